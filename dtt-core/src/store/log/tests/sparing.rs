//! The default age, and limits that a file has saved. `lab/delivery` has the default size, which it can make small.

use super::*;
use crate::{
    config::LogConfigBuilder,
    store::{LogIndex, proto::Receipts},
};

const DAY: Duration = Duration::from_secs(24 * 3600);

async fn open_with(folder: &Folder, limits: LogConfigBuilder) -> Arc<Log> {
    let config = limits.path(Some(folder.file())).build();
    Log::open(&config, TopicKeys::new(root(1), None).log_key()).await.unwrap().unwrap()
}

/// Lets so many days pass for the log's entries, and then lets the writer trim.
async fn age_by(log: &Arc<Log>, days: u32) {
    log.flush().await.unwrap();
    log.lock().progress.open_ms += (DAY * days).as_millis() as u64;
    log.next_step().await;
}

fn held(log: &Log, id: SessionId) -> Ranges {
    log.index(|held| held.sessions[&id].numbers.clone())
}

#[tokio::test]
async fn the_default_age_spares_only_own_messages_without_an_answer() {
    let (folder, own, other) = (Folder::new("spared"), session_id(1, 1), session_id(2, 1));
    let log = open_with(&folder, LogConfig::builder()).await;
    for number in 0..10 {
        log.publish(message(own, number)).unwrap();
        assert!(log.add(message(other, number)));
    }
    let (stored, delivered, refused) = (Ranges::of(2, 3), Ranges::of(3, 4), Ranges::of(9, 10));
    let receipts = Receipts { answered: Some(2), stored, delivered, refused };
    log.update_receipts(&own, &mut |known| *known = receipts.clone());

    age_by(&log, 91).await;
    assert_eq!([held(&log, own), held(&log, other)], [Ranges::of(4, 9), Ranges::default()]);

    log.update_receipts(&own, &mut |known| known.stored = Ranges::of(0, 10));
    log.next_step().await;
    assert_eq!((held(&log, own), log.health().bytes), (Ranges::default(), 0));
    log.close().await.unwrap();
}

#[tokio::test]
async fn each_given_limit_trims_unconfirmed_messages_and_leaves_the_other_default_sparing() {
    let (folder, own) = (Folder::new("given"), session_id(1, 1));
    let log = open_with(&folder, LogConfig::builder().size(size_of_messages(20))).await;
    (0..30).for_each(|number| log.publish(message(own, number)).unwrap());
    age_by(&log, 91).await;
    assert!((19..=20).contains(&held(&log, own).count()) && held(&log, own).end() == Some(30));
    log.ensure_room(1000).await.unwrap();
    log.close().await.unwrap();

    let log = open_with(&folder, LogConfig::builder().keep(DAY * 90)).await;
    assert_eq!(held(&log, own), Ranges::default());
    log.close().await.unwrap();
}

#[tokio::test]
async fn whoever_gives_no_limit_gets_the_highest_that_a_program_has_given() {
    let (folder, author) = (Folder::new("saved"), session_id(1, 1));
    let log = open_with(&folder, LogConfig::builder().keep(DAY * 365)).await;
    assert!(log.add(message(author, 0)));
    age_by(&log, 100).await;
    log.close().await.unwrap();

    for limits in [LogConfig::builder(), LogConfig::builder().keep(DAY * 200).size(1 << 30)] {
        let log = open_with(&folder, limits).await;
        assert_eq!(held(&log, author), Ranges::of(0, 1));
        log.close().await.unwrap();
    }

    let log = open_with(&folder, LogConfig::builder()).await;
    assert_eq!((Duration::from_millis(log.keep_ms), log.size), (DAY * 365, 1 << 30));
    age_by(&log, 266).await;
    assert_eq!(held(&log, author), Ranges::default());
    log.close().await.unwrap();
}
