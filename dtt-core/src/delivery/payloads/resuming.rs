//! With a log, the pieces of a large payload are stored as they come. A transfer goes on where the last one ended, also after a restart,
//! and whichever request brought the pieces.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::payload::Parts;
use crate::{
    store::{Downloads, Log},
    wire::v2::Detached,
};

/// Pieces that are written at once: 1 MiB.
const WRITE_BATCH: usize = 64;

/// Runs a transfer that adds to `parts`. If it succeeds, the stored pieces are deleted.
pub(super) async fn run(
    log: Option<&Arc<Log>>,
    payload: &Detached,
    parts: &watch::Sender<Parts>,
    transfer: impl Future<Output = bool>,
) -> bool {
    let Some(log) = log.filter(|_| Downloads::keeps_pieces(payload)) else { return transfer.await };

    let ended = CancellationToken::new();
    let mut changes = parts.subscribe();
    let mut stored = 0;
    let take = |stored: &mut usize| {
        let parts = parts.borrow();
        let new = &parts.received[*stored..];
        *stored = parts.received.len();
        new.iter().filter_map(|it| Some((u64::from(*it), parts.pieces[*it as usize].clone()?))).collect()
    };

    let transfer = async {
        let _ends = ended.clone().drop_guard();
        transfer.await
    };
    let verify_stored = async {
        let mut changes = parts.subscribe();
        let hashes = async { changes.wait_for(|it| !it.hashes.is_empty()).await.ok().map(|it| it.hashes.clone()) };
        if let Some(hashes) = ended.run_until_cancelled(hashes).await.flatten() {
            restore(log, payload, parts, |number, piece| payload.has_piece(&hashes, number, piece)).await;
        }
    };

    let store = async {
        loop {
            let batch = async {
                changes.wait_for(|it| it.received.len() >= stored + WRITE_BATCH && !it.are_whole()).await.is_ok()
            };
            if ended.run_until_cancelled(batch).await != Some(true) {
                break;
            }
            log.downloads().keep_pieces(payload, take(&mut stored)).await;
        }
    };

    let (is_done, (), ()) = tokio::join!(transfer, verify_stored, store);
    if is_done {
        log.downloads().forget_pieces(payload).await;
    } else {
        log.downloads().keep_pieces(payload, take(&mut stored)).await;
    }
    is_done
}

/// Adds the stored pieces that pass a test.
pub(super) async fn restore(
    log: &Arc<Log>,
    payload: &Detached,
    parts: &watch::Sender<Parts>,
    is_valid: impl Fn(usize, &[u8]) -> bool,
) {
    for (number, piece) in log.downloads().pieces(payload).await {
        parts.send_if_modified(|parts| is_valid(number as usize, &piece) && parts.add(number as usize, piece));
    }
}
