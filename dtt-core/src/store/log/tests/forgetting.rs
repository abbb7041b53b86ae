//! A log with more trimmed sessions than it remembers.

use std::sync::Arc;

use super::{Folder, entries, reopened, session_id};
use crate::{
    base::clock::unix_ms,
    store::{Entry, Log, LogIndex, Stored, log::trimming::MAX_EMPTY_SESSIONS},
    wire::v2::{Envelope, Head},
};

const LIMIT: u64 = MAX_EMPTY_SESSIONS as u64;
const MINUTE: u64 = 60_000;

fn message(session: u64, number: u64, sent_ms: u64) -> Stored {
    let envelope = Envelope::claim(&[1; 32], &Head { session, number, sent_ms, ..Head::default() }, &[7; 1000]);
    Stored::new(&envelope, &envelope, false)
}

/// Stores and trims one message in each of so many sessions, and opens the log again. The sessions begin a millisecond apart, and each
/// message is stamped a second after that.
async fn after_sessions(folder: &Folder, first: u64, count: u64, is_clock_confirmed: bool) -> Arc<Log> {
    let log = folder.open(1).await;
    if is_clock_confirmed {
        log.confirm_clock(log.read_clock());
    }
    for session in first..first + count {
        log.append_message(message(session, 0, session + 1000), unix_ms().saturating_sub(session) as i64);
    }
    reopened(folder, log).await
}

fn is_lagged(log: &Log) -> bool {
    log.status().borrow().lagged_at.is_some()
}

#[tokio::test]
async fn only_old_sessions_are_forgotten_until_there_are_twice_as_many() {
    let cases = [
        (31, LIMIT, true, LIMIT),
        (31, LIMIT + 1, true, LIMIT),
        (31, LIMIT + 1, false, LIMIT + 1),
        (20, 2 * LIMIT, true, 2 * LIMIT),
        (20, 2 * LIMIT + 1, true, 2 * LIMIT),
    ];
    for (minutes, count, is_clock_confirmed, remembered) in cases {
        let folder = Folder::new("forgotten-sessions");
        let log = after_sessions(&folder, unix_ms() - minutes * MINUTE, count, is_clock_confirmed).await;
        let entries = entries(&log, 0).await;
        // A cursor is told of an unknown loss in place of the forgotten sessions.
        assert_eq!(
            (entries.contains(&None), entries.iter().flatten().count() as u64),
            (remembered < count, remembered)
        );
        log.close().await.unwrap();
    }
}

#[tokio::test]
async fn a_forgotten_message_is_not_stored_again_however_young_it_seems() {
    let (folder, first) = (Folder::new("forgotten-message"), unix_ms() - 60 * MINUTE);
    let log = after_sessions(&folder, first, LIMIT + 1, true).await;
    let last = log.last();
    log.append_message(message(first, 0, first + 1000), 0);
    assert_eq!((log.last(), is_lagged(&log)), (last, true));
    log.append_message(message(first, 1, first + 1001), 0);
    assert!(log.last() > last, "a later message of the same session is new");
    log.close().await.unwrap();
}

#[tokio::test]
async fn no_gap_names_a_message_that_may_be_forgotten() {
    let (folder, first) = (Folder::new("forgotten-gap"), unix_ms() - 60 * MINUTE);
    let log = after_sessions(&folder, first, LIMIT + 1, true).await;
    log.close().await.unwrap();
    let log = folder.open(1 << 20).await;
    let (last, old, new) = (log.last(), session_id(1, first), session_id(2, first + 1001));
    log.append_gap(&new, 0, 2);
    assert!(!is_lagged(&log));
    log.append_gap(&old, 0, 2);
    assert!(is_lagged(&log));
    let resumed = message(first, 2, unix_ms());
    log.append_message(resumed.clone(), 0);
    log.append_gap(&old, 0, 4);
    let gap = |session_id, first, end| Some(Entry::Gap { session_id, first, end });
    // The author has later sessions.
    let resumed = Some(Entry::Message(Stored { late: true, ..resumed }));
    assert_eq!(entries(&log, last).await, [gap(new, 0, 2), resumed, gap(old, 3, 4)]);
    log.close().await.unwrap();
}

#[tokio::test]
async fn sessions_from_the_future_do_not_make_the_log_refuse_new_messages() {
    let folder = Folder::new("forgotten-future");
    let log = after_sessions(&folder, unix_ms() + 600 * MINUTE, 2 * LIMIT + 1, true).await;
    let (last, soon) = (log.last(), unix_ms() + MINUTE);
    log.append_message(message(soon, 0, soon), 0);
    assert!(log.last() > last);
    let (.., horizon) = log.coverage().forgotten.unwrap();
    assert_eq!([horizon - 1, horizon].map(|now| log.coverage().horizon(now)), [None, Some(horizon)]);
    log.close().await.unwrap();
}
