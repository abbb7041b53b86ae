//! Retained values in a log's files.

use ed25519_dalek::SigningKey;

use super::*;
use crate::{
    store::{RowState, ValueRow, backup},
    wire::{TopicId, v2::values::Record},
};

const SIZE: usize = 1 << 20;

fn row(key: &str, version: u64) -> ValueRow {
    let record =
        Record::sign(&TopicId::new("topic"), &SigningKey::from_bytes(&[1; 32]), version, 0, key, Some(&[7; 999]));
    ValueRow { record, state: RowState::Unconfirmed }
}

/// The highest version of each key in a log, and the log's problems.
async fn versions(path: &Path) -> (Vec<(String, u64)>, String) {
    let log = open(path, &root(1)).await;
    let rows = BTreeSet::from_iter(
        log.values().take_loaded().iter().map(|it| (it.record.key().into(), it.record.rank().version)),
    );
    let problems = check(&log.reader()).await.problems.join("; ");
    assert_eq!(log.health().damaged > 0, !problems.is_empty());
    log.close().await.unwrap();
    (BTreeMap::from_iter(rows).into_iter().collect(), problems)
}

#[tokio::test(start_paused = true)]
async fn a_leftover_in_the_journal_replaces_no_newer_value() {
    let folder = Folder::new("values-journal");
    let log = folder.open(SIZE).await;
    settle().await;
    log.values().publish(row("key", 1)).unwrap();
    let journal = folder.files()["log-wal0"].clone();
    log.values().put(row("key", 2));
    log.flush().await.unwrap();
    settle().await;
    let mut files = folder.files();
    log.close().await.unwrap();
    files.insert("log-wal0".into(), journal);
    folder.restore(&files);
    for _ in 0..2 {
        assert_eq!(versions(&folder.file()).await, (vec![("key".into(), 2)], String::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn values_behind_damage_in_the_redo_log_are_salvaged_and_the_loss_is_reported() {
    let folder = Folder::new("values-salvage");
    let log = folder.open(SIZE).await;
    for key in ["a", "b", "c"] {
        log.values().put(row(key, 1));
        log.flush().await.unwrap();
    }
    settle().await;
    let mut files = folder.files();
    log.close().await.unwrap();
    let redo = files.get_mut("log-wal").unwrap();
    let middle = redo.len() / 2;
    redo[middle] ^= 1;
    folder.restore(&files);
    let (versions, problems) = versions(&folder.file()).await;
    assert_eq!(versions, [("a".into(), 1), ("c".into(), 1)]);
    assert!(problems.contains("log-wal is damaged"), "{problems}");
}

#[tokio::test(start_paused = true)]
async fn a_backup_has_the_values_in_secret_and_a_damaged_one_is_reported() {
    let folder = Folder::new("values-backup");
    let (log, copy) = (folder.open(SIZE).await, folder.0.join("copy"));
    log.values().publish(row("a secret key", 1)).unwrap();
    backup(&log, &copy).await.unwrap();
    let (_, sealed) = log.file.with(|tables| tables.rows(Kind::Value, &[])).unwrap().remove(0);
    log.close().await.unwrap();
    let mut file = std::fs::read(&copy).unwrap();
    assert!(!file.windows(6).any(|it| it == b"secret"));
    assert_eq!(versions(&copy).await, (vec![("a secret key".into(), 1)], String::new()));
    let at = file.windows(sealed.len()).position(|it| it == sealed).unwrap();
    file[at + 50] ^= TWO_BITS;
    std::fs::write(&copy, file).unwrap();
    assert_eq!(
        versions(&copy).await,
        (vec![], "1 values cannot be read; messages may be lost: its table of values and records was damaged".into())
    );
}

#[tokio::test(start_paused = true)]
async fn values_count_as_used_space_until_they_are_deleted() {
    const SLACK: u64 = 256 << 10;
    let folder = Folder::new("values-space");
    let rows = Vec::from_iter((0..600).map(|key| row(&key.to_string(), 1)));
    let is_compacted = || {
        let mut tables = Tables::open(&folder.file(), &folder.file()).unwrap();
        let before = folder.files();
        assert!(before["log"].len() as u64 > 2 * SLACK);
        tables.shrink(SLACK).unwrap();
        folder.files() != before
    };
    let log = folder.open(SIZE).await;
    for row in &rows {
        log.values().put(row.clone());
    }
    log.close().await.unwrap();
    assert!(!is_compacted());

    let log = folder.open(SIZE).await;
    for row in &rows[1..] {
        log.values().remove(row.key());
    }
    log.flush().await.unwrap();
    settle().await;
    // Closing would cut the free space off the file's end.
    let killed = folder.files();
    log.close().await.unwrap();
    folder.restore(&killed);
    assert!(is_compacted());
}

#[tokio::test(start_paused = true)]
async fn a_damaged_page_of_values_is_reported_and_costs_only_its_own() {
    let folder = Folder::new("values-pages");
    let log = folder.open(SIZE).await;
    for key in 0..30 {
        log.values().put(row(&key.to_string(), 1));
    }
    log.close().await.unwrap();
    let intact = folder.files();
    for (page, left) in [(0, 30..31), (5, 27..30)] {
        folder.restore(&intact);
        pages::zero_page(&folder, "records", page);
        let (versions, problems) = versions(&folder.file()).await;
        assert!(left.contains(&versions.len()) && problems.contains("table of values"), "{versions:?}: {problems}");
    }
}
