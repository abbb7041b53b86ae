//! Pages that are well-formed and wrong, as after a write that the disk has lost.

use std::fs;

use super::{
    pages::{pages_of, zero_page},
    *,
};
use crate::store::backup;

const AUTHOR: SessionId = SessionId { author: [1; 32], session: 1, signed: false };
const SIZE: usize = 1 << 20;
const COUNT: u64 = 120;

/// Writes a log in two runs. Returns the file after the first.
async fn written_twice(folder: &Folder) -> Vec<u8> {
    let log = folder.open(SIZE).await;
    log.records().put(&[("list", Some(b"old"))]).unwrap();
    add_all(&log, AUTHOR, 0..COUNT / 2, 0);
    log.close().await.unwrap();
    let older = fs::read(folder.file()).unwrap();

    let log = folder.open(SIZE).await;
    log.records().put(&[("list", Some(b"new"))]).unwrap();
    add_all(&log, AUTHOR, COUNT / 2..COUNT, 0);
    log.close().await.unwrap();
    older
}

fn page_of(file: &[u8], table: &str, number: usize) -> Vec<u8> {
    file[pages_of(file, table)[number]..][..4096].to_vec()
}

fn replace_page(folder: &Folder, table: &str, number: usize, content: &[u8]) {
    let mut file = fs::read(folder.file()).unwrap();
    let start = pages_of(&file, table)[number];
    file[start..][..4096].copy_from_slice(content);
    fs::write(folder.file(), file).unwrap();
}

pub(super) fn list(log: &Log) -> Option<Vec<u8>> {
    log.records().get("list").unwrap().map(|list| list.to_vec())
}

fn is_rebuilt(folder: &Folder) -> bool {
    folder.0.join("log.damaged").exists()
}

#[tokio::test(start_paused = true)]
async fn an_older_or_foreign_root_of_any_table_costs_no_message_and_no_record() {
    let folder = Folder::new("stale-roots");
    let older = written_twice(&folder).await;
    let intact = folder.files();

    for table in ["dtt log", "entries", "places", "sessions", "records", "copies"] {
        for source in BTreeSet::from([table, "entries", "records"]) {
            folder.restore(&intact);
            replace_page(&folder, table, 0, &page_of(&older, source, 0));

            let log = folder.open(SIZE).await;
            assert!(log.add(message(AUTHOR, COUNT)));
            let log = reopened(&folder, log).await;

            assert!(is_rebuilt(&folder), "{source} in {table}");
            assert_eq!(read_and_missed(&log).await, (Vec::from_iter(0..=COUNT), vec![]), "{source} in {table}");
            assert_eq!(list(&log).unwrap(), b"new", "{source} in {table}");
            log.close().await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_record_never_stands_in_for_a_lost_one() {
    let folder = Folder::new("stale-record");
    let older = written_twice(&folder).await;
    for table in ["records", "copies"] {
        replace_page(&folder, table, 0, &page_of(&older, table, 0));
    }

    let log = folder.open(SIZE).await;
    assert_eq!((list(&log), log.health().damaged), (None, 1));
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn one_wrong_bit_in_a_page_is_corrected_without_a_rebuild() {
    let folder = Folder::new("corrected");
    written_twice(&folder).await;
    let log = folder.open(SIZE).await;
    log.records().put(&[("large", Some(&[0; 3000]))]).unwrap();
    log.close().await.unwrap();

    let intact = folder.files();
    assert!(pages_of(&intact["log"], "records").len() > 2, "it has a branch");

    // The kind, the number of rows, an offset or a child's checksum, and what follows.
    for offset in [0, 2, 8, 30] {
        let mut file = intact["log"].clone();
        for table in ["dtt log", "topics", "sessions", "records", "copies"] {
            for page in pages_of(&intact["log"], table) {
                file[page + offset] ^= 4;
            }
        }
        fs::write(folder.file(), file).unwrap();

        let log = folder.open(SIZE).await;
        assert_eq!((list(&log).unwrap(), log.health().damaged), (b"new".to_vec(), 0), "{offset}");
        assert_eq!(check(&log.reader()).await.messages, COUNT, "{offset}");
        assert!(!is_rebuilt(&folder), "{offset}");
        log.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn wrong_bits_in_one_copy_of_the_index_lose_nothing() {
    let folder = Folder::new("index-bit");
    written_twice(&folder).await;
    let mut page = page_of(&folder.files()["log"], "sessions", 0);
    page[100] ^= TWO_BITS;
    replace_page(&folder, "sessions", 0, &page);

    let log = folder.open(SIZE).await;
    assert!(is_rebuilt(&folder));
    assert_eq!((log.status().borrow().lagged_at, log.health().damaged), (None, 0));
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_has_lost_its_name_and_later_its_metadata_is_still_found() {
    let folder = Folder::new("name-and-metadata");
    written_twice(&folder).await;

    for table in ["topics", "dtt log"] {
        zero_page(&folder, table, 0);
        let log = folder.open(SIZE).await;
        assert_eq!(read_and_missed(&log).await, (Vec::from_iter(0..COUNT), vec![]), "{table}");
        log.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_and_a_check_meet_the_same_stale_leaves() {
    let folder = Folder::new("stale-leaves");
    let older = written_twice(&folder).await;
    let intact = folder.files();

    for (table, number) in [("entries", 8), ("places", 2)] {
        folder.restore(&intact);
        replace_page(&folder, table, number, &page_of(&older, "entries", 3));
        let damaged = folder.files();

        let log = folder.open(SIZE).await;
        assert!(!is_rebuilt(&folder), "opening reads only the ends of {table}");
        let checked = check(&log.reader()).await;
        assert!(is_rebuilt(&folder), "{table}");
        assert_eq!(checked.messages + checked.damaged, COUNT, "{table}");
        log.close().await.unwrap();

        folder.restore(&damaged);
        let log = folder.open(SIZE).await;
        backup(&log, &folder.0.join("copy")).await.unwrap();
        assert!(is_rebuilt(&folder), "{table}");
        log.close().await.unwrap();

        let copy = open(&folder.0.join("copy"), &root(1)).await;
        assert_eq!(check(&copy.reader()).await, checked, "{table}");
        copy.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_open_log_notices_that_the_disk_has_lost_its_write_and_restores_the_record_from_memory() {
    let folder = Folder::new("lost-write");
    let older = written_twice(&folder).await;
    let log = folder.open(SIZE).await;
    log.records().put(&[("list", Some(b"newest"))]).unwrap();

    // More than redb's cache holds.
    let fill = |writing: &redb::WriteTransaction| {
        let mut filler = writing.open_table(redb::TableDefinition::<&[u8], &[u8]>::new("filler"))?;
        for number in 0..2500u32 {
            filler.insert(&number.to_be_bytes()[..], &[0; 4000][..])?;
        }
        Ok(())
    };
    log.file.with(|tables| tables.database.checkpoint(fill)).unwrap();
    check(&log.reader()).await;
    settle().await;

    for table in ["records", "copies"] {
        replace_page(&folder, table, 0, &page_of(&older, table, 0));
    }
    check(&log.reader()).await;
    assert!(is_rebuilt(&folder));

    let log = reopened(&folder, log).await;
    assert_eq!((list(&log).unwrap(), log.health().damaged), (b"newest".to_vec(), 0));
    log.close().await.unwrap();
}
