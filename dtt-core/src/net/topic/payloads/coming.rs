//! Large payloads on their way into a log. What has come of them is kept, in case the program ends before the rest is here.

use std::{collections::HashMap, sync::Arc};

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt};

use super::Payloads;
use crate::{
    config::MAX_PAYLOAD,
    log::{Begun, Ranges},
    net::log::{AT_ONCE, Log},
    wire::v2::Detached,
};

/// Keeps what neighbors give of a payload while it is fetched. Returns the payload.
pub(in crate::net::topic) async fn keep(
    log: &Arc<Log>,
    payloads: &Payloads,
    payload: &Detached,
    fetch: impl Future<Output = Option<Bytes>>,
) -> Option<Bytes> {
    let keeping = async {
        let (mut parts, mut kept) = (payloads.coming(payload).await, 0);
        while parts.wait_for(|parts| parts.come.len() >= kept + AT_ONCE).await.is_ok() {
            let pieces = {
                let parts = parts.borrow();
                let come = parts.come[kept..].iter().take(AT_ONCE);
                come.filter_map(|number| Some((u64::from(*number), parts.pieces[*number as usize].clone()?))).collect()
            };
            kept += AT_ONCE;
            log.keep_pieces(payload, pieces).await;
        }
        std::future::pending().await
    };
    let content = tokio::select! {
        content = fetch => content,
        () = keeping => None,
    };
    if content.is_some() {
        log.forget_pieces(payload).await;
    }
    content
}

/// What became of a payload on its way out of another log.
pub(in crate::net::topic) enum Came {
    Whole(Bytes),
    /// The answer has ended in the middle. What came of it is kept.
    Part,
    /// It is larger than this node takes, and was skipped.
    TooLarge,
    Wrong,
}

/// The payload that follows a message out of another log. What this log had `begun` does not come again.
pub(in crate::net::topic) async fn payload(
    log: &Arc<Log>,
    frames: &mut (impl Stream<Item = Bytes> + Unpin),
    payload: &Detached,
    begun: &[Begun],
    limit: usize,
) -> Came {
    if payload.length > MAX_PAYLOAD {
        return Came::Wrong;
    }
    let there = begun.iter().find(|begun| begun.root == payload.root).map(|begun| &begun.pieces);
    if payload.length > limit as u64 {
        let pieces = Ranges::of(0, payload.pieces()).without(there.unwrap_or(&Ranges::default()));
        let offset = |piece: u64| payload.length.min(piece * Detached::PIECE as u64);
        let mut rest: u64 = pieces.iter().map(|(first, end)| offset(end) - offset(first)).sum();
        while rest > 0 {
            let Some(frame) = frames.next().await else { return Came::Wrong };
            rest = rest.saturating_sub(frame.len() as u64);
        }
        return Came::TooLarge;
    }
    let old = if there.is_some() { log.pieces(payload).await } else { Vec::new() };
    let mut old: HashMap<u64, Bytes> = old.into_iter().collect();
    let (mut content, mut come, mut new) = (BytesMut::new(), BytesMut::new(), Vec::new());
    let mut kept = 0;
    for number in 0..payload.pieces() {
        if there.is_some_and(|there| there.contains(number)) {
            content.extend_from_slice(&old.remove(&number).unwrap_or_default());
            continue;
        }
        let length = (payload.length - number * Detached::PIECE as u64).min(Detached::PIECE as u64) as usize;
        while come.len() < length {
            let Some(frame) = frames.next().await else {
                log.keep_pieces(payload, new).await;
                return if kept > 0 { Came::Part } else { Came::Wrong };
            };
            come.extend_from_slice(&frame);
        }
        let piece = come.split_to(length).freeze();
        content.extend_from_slice(&piece);
        if Log::keeps_pieces(payload) {
            kept += 1;
            new.push((number, piece));
        }
        if new.len() == AT_ONCE {
            log.keep_pieces(payload, std::mem::take(&mut new)).await;
        }
    }
    log.forget_pieces(payload).await;
    let content = content.freeze();
    match Detached::of(&content).0 == *payload {
        true => Came::Whole(content),
        // Perhaps it was a piece of the earlier run. Without those, all of it comes.
        false if there.is_some() => Came::Part,
        false => Came::Wrong,
    }
}
