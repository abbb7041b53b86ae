//! Pieces that follow their envelope when it is read from a log, which saves two round trips for each payload.
//!
//! No hashes come with them, so only the whole payload can be verified, and none of it is served before that.

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt};
use tokio::sync::watch;

use super::{Payloads, payload::Parts};
use crate::{
    base::ranges::Ranges,
    config::MAX_PAYLOAD,
    store::{Begun, Stored},
    wire::v2::Detached,
};

/// The result of reading a payload during a log sync.
pub(crate) enum Transfer {
    Whole(Bytes),
    /// Incomplete, but a retry will make progress.
    Part,
    /// It is larger than this node takes, and was skipped.
    TooLarge,
    Wrong,
}

/// The pieces that are sent: those that the receiver has not named.
fn lacking(payload: &Detached, partials: &[Begun]) -> Ranges {
    let named = partials.iter().find(|download| download.root == payload.root);
    Ranges::of(0, payload.pieces()).without(named.map_or(&Ranges::default(), |download| &download.pieces))
}

fn offset(payload: &Detached, piece: u64) -> usize {
    payload.length.min(piece * Detached::PIECE as u64) as usize
}

/// A message in frames of at most `max_frame` bytes.
pub(crate) fn frames(message: Stored, max_frame: usize, partials: &[Begun]) -> Vec<Bytes> {
    let payload = message.detached();
    let mut frames = vec![message.envelope];
    let Some((payload, content)) = payload.zip(message.payload) else { return frames };
    for (first, end) in lacking(&payload, partials).iter() {
        let end = offset(&payload, end).min(content.len());
        let starts = (offset(&payload, first)..end).step_by(max_frame);
        frames.extend(starts.map(|start| content.slice(start..end.min(start + max_frame))));
    }
    frames
}

/// Reads the payload behind an envelope. `partials` has the partial downloads that this node listed in its request.
pub(crate) async fn read(
    payloads: &Payloads,
    frames: &mut (impl Stream<Item = Bytes> + Unpin),
    payload: &Detached,
    partials: &[Begun],
    limit: usize,
) -> Transfer {
    if payload.length > MAX_PAYLOAD {
        return Transfer::Wrong;
    }

    let lacking = lacking(payload, partials);
    let is_accepted = payload.length <= limit as u64;
    let is_resumed = lacking.count() < payload.pieces();

    let parts = watch::Sender::new(Parts::none(payload));
    let mut has_progress = false;
    let transfer = async {
        let mut buffer = BytesMut::new();
        for number in lacking.iter().flat_map(|(first, end)| first..end) {
            let length = offset(payload, number + 1) - offset(payload, number);
            while buffer.len() < length {
                let Some(frame) = frames.next().await else { return false };
                buffer.extend_from_slice(&frame);
            }
            let piece = buffer.split_to(length).freeze();
            if is_accepted {
                has_progress |= parts.send_if_modified(|parts| parts.add(number as usize, piece));
            }
        }
        if is_accepted && is_resumed {
            payloads.unfinished.restore(payload, &parts, |_, _| true).await;
        }
        true
    };

    let is_done = if is_accepted { payloads.unfinished.run(payload, &parts, transfer).await } else { transfer.await };
    if !is_done {
        return if has_progress { Transfer::Part } else { Transfer::Wrong };
    }
    if !is_accepted {
        return Transfer::TooLarge;
    }

    parts.send_modify(Parts::join);
    let content = parts.borrow().whole.clone();
    match content.filter(|content| Detached::of(content).0 == *payload) {
        Some(content) => Transfer::Whole(content),
        // A stored piece may be the corrupt one. Those are being deleted, so a later request downloads everything.
        None if is_resumed => Transfer::Part,
        None => Transfer::Wrong,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ranges::Ranges;
    use crate::wire::v2::{Envelope, Head};

    #[test]
    fn the_pieces_that_a_receiver_names_are_left_out() {
        let whole: Bytes = (0..1u32 << 19).flat_map(u32::to_le_bytes).skip(5).collect();
        let (payload, _) = Detached::of(&whole);
        let envelope = Envelope::claim(&[1; 32], &Head { detached: true, ..Head::default() }, &payload.to_bytes());
        let message = Stored::new(&envelope, &whole, false);
        let download = Begun { root: payload.root, pieces: Ranges::of_all([(0, 1), (2, 3), (127, 128)]) };
        let rest = frames(message.clone(), 100_000, &[download]);
        assert!(rest[0] == envelope && rest.iter().all(|frame| frame.len() <= 100_000));
        let pieces = |first, end| &whole[first * Detached::PIECE..end * Detached::PIECE];
        assert_eq!(rest[1..].concat(), [pieces(1, 2), pieces(3, 127)].concat());
        assert_eq!(frames(message, 100_000, &[])[1..].concat(), whole);
    }
}
