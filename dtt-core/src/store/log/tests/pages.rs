//! Damage to the structure of a log's file: redb's own tables, and the numbers of pages.

use std::fs;

use super::*;
use crate::store::{
    files::schema::{ENTRIES, POSITIONS},
    formats::pages::{Commit, Walk},
};

const AUTHOR: SessionId = SessionId { author: [1; 32], session: 1, signed: false };
const SIZE: usize = 1 << 20;
const COUNT: u64 = 120;

/// A log whose commits have freed pages: the files of a process that was killed, and those after closing.
async fn written(folder: &Folder) -> [Files; 2] {
    let log = folder.open(SIZE).await;
    for number in 0..COUNT {
        assert!(log.add(message(AUTHOR, number)));
        if number % 30 == 9 {
            log.flush().await.unwrap();
            log.file.with(|tables| tables.database.checkpoint(|_| Ok(()))).unwrap();
        }
    }
    log.flush().await.unwrap();
    settle().await;
    let killed = folder.files();
    log.close().await.unwrap();
    [killed, folder.files()]
}

#[tokio::test(start_paused = true)]
async fn a_wrong_bit_in_any_of_redbs_own_pages_costs_no_message_and_the_original_is_kept() {
    let folder = Folder::new("system-pages");
    for intact in written(&folder).await {
        let walk = Commit::read(&intact["log"][..]).unwrap().unwrap().walk_system_tables().unwrap();
        assert!(!walk.has_damage && walk.pages.len() >= 3, "{walk:?}");
        for page in walk.pages {
            let mut files = intact.clone();
            files.get_mut("log").unwrap()[page.start as usize + 20] ^= 1;
            folder.restore(&files);
            let log = folder.open(SIZE).await;
            assert!(log.add(message(AUTHOR, COUNT)));
            assert_eq!(read_and_missed(&log).await, (Vec::from_iter(0..=COUNT), vec![]), "{page:?}");
            log.close().await.unwrap();
            let [_, (name, kept)] = <[_; 2]>::try_from(Vec::from_iter(folder.files())).unwrap();
            assert!(name.starts_with("log.damaged-") && kept == files["log"], "{page:?}: {name}");
        }
    }
}

/// Seed 9731587. The fifth byte of the list says where the first name ends. A wrong bit there hides both the metadata and the entries.
#[tokio::test(start_paused = true)]
async fn a_log_with_a_wrong_bit_in_its_list_of_tables_is_refused_and_left_as_it_is() {
    let folder = Folder::new("list-of-tables");
    let config = LogConfig::builder().path(Some(folder.file())).build();
    for intact in written(&folder).await {
        let mut walk = Walk::default();
        Commit::read(&intact["log"][..]).unwrap().unwrap().user_tables(&mut walk).unwrap();
        for offset in (4..400).step_by(7) {
            let mut files = intact.clone();
            files.get_mut("log").unwrap()[walk.pages[0].start as usize + offset] ^= 1;
            folder.restore(&files);
            let Err(error) = Log::open(&config, TopicKeys::new(root(1), None).log_key()).await else {
                panic!("the log opens with a wrong bit in byte {offset}");
            };
            let error = error.to_string();
            assert!(error.contains("log.path") && error.contains("it is damaged"), "byte {offset}: {error}");
            assert!(folder.files() == files, "byte {offset}: the files have changed");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_number_behind_the_file_costs_only_the_entries_of_that_page() {
    let folder = Folder::new("page-numbers");
    let [_, intact] = written(&folder).await;
    let commit = Commit::read(&intact["log"][..]).unwrap().unwrap();
    let (_, entries) = commit
        .user_tables(&mut Walk::default())
        .unwrap()
        .into_iter()
        .find(|it| it.0 == redb::TableHandle::name(&ENTRIES))
        .unwrap();
    let mut walk = Walk::default();
    commit.rows::<std::io::Error>(entries, &mut walk, |_, _| Ok(())).unwrap();
    let mut file = intact["log"].clone();
    let root = walk.pages[0].start as usize;
    let keys = usize::from(file[root + 2]);
    assert!(file[root] == 2 && keys > 8, "the root is a branch");
    file[root + 8 + 16 * (keys + 1) + 8 * (keys / 2) + 2] ^= 8;
    // The second time, the file is also rebuilt.
    let system_page = commit.walk_system_tables().unwrap().pages[0].start as usize;
    for system_bit in [0, 1] {
        file[system_page + 20] ^= system_bit;
        fs::write(folder.file(), &file).unwrap();
        let log = folder.open(SIZE).await;
        let (read, missed) = read_and_missed(&log).await;
        assert!((1..=4).contains(&missed.len()) && read.len() + missed.len() == COUNT as usize, "{read:?} {missed:?}");
        log.close().await.unwrap();
    }
}

/// Otherwise the log would confirm the message for good, and its author's `sync` would wait for a keeper to take it.
#[tokio::test(start_paused = true)]
async fn a_message_without_its_entry_and_its_position_is_no_longer_held_once_a_peer_has_asked_for_it() {
    let folder = Folder::new("lost-rows");
    let log = folder.open(SIZE).await;
    (0..3).for_each(|number| assert!(log.add(message(AUTHOR, number))));
    log.close().await.unwrap();
    let position = (log.last() - 1).to_be_bytes();
    let tables = Tables::open(&folder.file(), &folder.file()).unwrap();
    let remove = |writing: &redb::WriteTransaction| {
        writing.open_table(ENTRIES)?.retain(|key, _| !key[4..].starts_with(&position))?;
        Ok(writing.open_table(POSITIONS)?.retain(|_, value| value != position)?)
    };
    tables.database.checkpoint(remove).unwrap();
    drop(tables);
    let log = folder.open(SIZE).await;
    for number in 0..3 {
        assert_eq!(log.reader().holds(AUTHOR, number).await, number != 1);
    }
    assert_eq!(log.health().damaged, 1);
    let log = reopened(&folder, log).await;
    let session = log.index(|held| held.session(&AUTHOR).cloned()).unwrap();
    assert_eq!(session.numbers, Ranges::of_all([(0, 1), (2, 3)]));
    assert_eq!(session.never_taken(), Ranges::of(1, 2));
    log.close().await.unwrap();
}
