//! Damage to the structure of a log's file, and its repair.

use std::fs;

use super::*;
use crate::store::{
    backup,
    files::schema::{Change, ENTRIES, METADATA, POSITIONS, Record, RowChange, SESSIONS},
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
            assert!(name == "log.damaged" && kept == files["log"], "{page:?}: {name}");
        }
    }
}

/// The fifth byte of the list says where the first name ends. A wrong bit there hides both the metadata and the entries.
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

/// Where the pages of a table begin: the root, and then the others in the order of their keys.
pub(super) fn pages_of(file: &[u8], table: &str) -> Vec<usize> {
    let commit = Commit::read(file).unwrap().unwrap();
    let tables = BTreeMap::from_iter(commit.user_tables(&mut Walk::default()).unwrap());
    let mut walk = Walk::default();
    commit.rows::<std::io::Error>(tables[table], &mut walk, |_, _| Ok(())).unwrap();
    walk.pages.iter().map(|page| page.start as usize).collect()
}

/// Zeroes a page of a table.
pub(super) fn zero_page(folder: &Folder, table: &str, number: usize) {
    let mut file = fs::read(folder.file()).unwrap();
    let start = pages_of(&file, table)[number];
    file[start..][..4096].fill(0);
    fs::write(folder.file(), file).unwrap();
}

/// The position of each message that can be read, by its number.
async fn cursors(log: &Arc<Log>) -> BTreeMap<u64, u64> {
    let mut cursors = BTreeMap::new();
    for (position, entry) in log.reader().read(0, 0, log.last()).await.unwrap().entries {
        if let Some(Entry::Message(message)) = entry {
            assert_eq!(cursors.insert(message.id().unwrap().1, position), None);
        }
    }
    cursors
}

#[tokio::test(start_paused = true)]
async fn a_page_number_behind_the_file_costs_no_message() {
    let folder = Folder::new("page-numbers");
    let [_, intact] = written(&folder).await;
    let mut file = intact["log"].clone();
    let root = pages_of(&file, "entries")[0];
    let keys = usize::from(file[root + 2]);
    assert!(file[root] == 2 && keys > 8, "the root is a branch");
    file[root + 8 + 16 * (keys + 1) + 8 * (keys / 2) + 2] ^= 8;
    fs::write(folder.file(), &file).unwrap();
    let log = folder.open(SIZE).await;
    assert_eq!(read_and_missed(&log).await, (Vec::from_iter(0..COUNT), vec![]));
    log.close().await.unwrap();
    assert_eq!(folder.names(), ["log", "log.damaged"]);
}

#[tokio::test(start_paused = true)]
async fn lost_messages_return_to_their_cursors_and_one_original_is_kept() {
    let folder = Folder::new("rebuilt");
    written(&folder).await;
    let log = folder.open(SIZE).await;
    let before = cursors(&log).await;
    log.close().await.unwrap();
    for page in [8, 18] {
        zero_page(&folder, "entries", page);
        let log = folder.open(SIZE).await;
        let (read, missed) = read_and_missed(&log).await;
        assert!((1..=4).contains(&missed.len()) && read.len() + missed.len() == COUNT as usize, "{missed:?}");
        assert_eq!(log.health().damaged, missed.len() as u64);
        let log = reopened(&folder, log).await;
        for number in missed {
            assert!(log.add(message(AUTHOR, number)));
        }
        let log = reopened(&folder, log).await;
        assert_eq!(cursors(&log).await, before);
        assert_eq!(log.health().bytes, size_of_messages(COUNT as usize) as u64);
        log.close().await.unwrap();
        assert_eq!(folder.names(), ["log", "log.damaged"]);
    }
    folder.open(SIZE).await.delete().await.unwrap();
    assert_eq!(folder.names(), ["log"]);
}

#[tokio::test(start_paused = true)]
async fn trimming_repairs_the_damage_that_it_meets_and_no_trimmed_message_returns() {
    let folder = Folder::new("trimming-damage");
    let [_, intact] = written(&folder).await;
    let mut wrong_branch = intact.clone();
    let file = wrong_branch.get_mut("log").unwrap();
    let root = pages_of(file, "entries")[0];
    let keys = usize::from(file[root + 2]);
    // The first byte of the sixth key. A scan still finds all entries, and a search does not.
    let end_at = root + 8 + 24 * (keys + 1) + 4 * 4;
    let key = root + u32::from_le_bytes(*file[end_at..].first_chunk().unwrap()) as usize;
    file[key] ^= 1;
    zero_page(&folder, "entries", 8);
    for files in [folder.files(), wrong_branch] {
        folder.restore(&files);
        let log = folder.open(size_of_messages(20)).await;
        let expected = (Vec::from_iter(COUNT - 19..COUNT), Vec::from_iter(0..COUNT - 19));
        assert_eq!(read_and_missed(&log).await, expected);
        log.close().await.unwrap();
        zero_page(&folder, "entries", 0);
        let log = folder.open(SIZE).await;
        assert_eq!(read_and_missed(&log).await, expected);
        assert_eq!(log.health().bytes, size_of_messages(19) as u64);
        log.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn other_topics_lose_nothing_intact_and_learn_of_their_losses_without_reading() {
    let folder = Folder::new("other-topics");
    for topic in 1..=3 {
        let log = open(&folder.file(), &root(topic)).await;
        add_all(&log, AUTHOR, 0..30, 0);
        log.close().await.unwrap();
    }
    let intact = folder.files();
    let count = |log: &Log| log.index(|held| held.sessions[&AUTHOR].numbers.count());
    for table in ["entries", "topics", "sessions"] {
        folder.restore(&intact);
        zero_page(&folder, table, 0);
        // The new topic must not get the number of another one.
        for (topic, end) in [(4, 0), (1, 30), (2, 30), (3, 30)] {
            let log = open(&folder.file(), &root(topic)).await;
            assert_eq!(read_and_missed(&log).await, (Vec::from_iter(0..end), vec![]), "{table}, topic {topic}");
            log.close().await.unwrap();
        }
    }
    folder.restore(&intact);
    let leaves = pages_of(&intact["log"], "entries").len();
    for sixths in [5, 3, 1] {
        zero_page(&folder, "entries", leaves * sixths / 6);
    }
    let reading = open(&folder.file(), &root(1)).await;
    let idle = open(&folder.file(), &root(2)).await;
    settle().await;
    assert_eq!(count(&idle), 30);
    read_and_missed(&reading).await;
    settle().await;
    let later = open(&folder.file(), &root(3)).await;
    for log in [reading, idle, later] {
        assert!((26..30).contains(&count(&log)), "{}", count(&log));
        log.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_kill_at_any_write_of_a_repair_loses_nothing() {
    let folder = Folder::new("killed-repair");
    let log = folder.open(SIZE).await;
    add_all(&log, AUTHOR, 0..12, 0);
    log.close().await.unwrap();
    zero_page(&folder, "entries", 2);
    // The redo log and the journal each have a message, too.
    let log = folder.open(SIZE).await;
    add_all(&log, AUTHOR, 12..13, 0);
    settle().await;
    log.publish(message(AUTHOR, 13)).unwrap();
    assert!(!folder.names().contains(&"log.damaged".to_owned()));
    let read =
        async { assert!(log.reader().in_snapshot(|snapshot| snapshot.read(0..=u64::MAX, |_, _| true)).unwrap()) };
    let states = kills::states_during(&folder, read).await;
    let expected = read_and_missed(&log).await;
    assert!(states.len() > 10 && expected.0.ends_with(&[12, 13]) && !expected.1.is_empty(), "{expected:?}");
    log.close().await.unwrap();
    for (number, state) in states.iter().enumerate() {
        folder.restore(state);
        let log = folder.open(SIZE).await;
        assert_eq!(read_and_missed(&log).await, expected, "write {number}");
        assert_eq!(log.status().borrow().lagged_at, None, "write {number}");
        log.close().await.unwrap();
        assert_eq!(folder.names(), ["log", "log.damaged"], "write {number}");
    }
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_killed_log_that_is_moved_and_damaged_finds_its_side_files() {
    let folder = Folder::new("moved-damage");
    let [killed, _] = written(&folder).await;
    // Writing keeps the database's inode.
    for (name, bytes) in killed {
        fs::write(folder.0.join(name), bytes).unwrap();
    }
    zero_page(&folder, "topics", 0);
    let moved = folder.0.join("moved");
    fs::rename(folder.file(), &moved).unwrap();
    let log = open(&moved, &root(1)).await;
    assert_eq!(read_and_missed(&log).await, (Vec::from_iter(0..COUNT), vec![]));
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_backup_repairs_the_damage_that_it_meets() {
    let folder = Folder::new("backup-damage");
    written(&folder).await;
    zero_page(&folder, "entries", 8);
    let log = folder.open(SIZE).await;
    backup(&log, &folder.0.join("copy")).await.unwrap();
    let copy = open(&folder.0.join("copy"), &root(1)).await;
    assert_eq!(read_and_missed(&copy).await, read_and_missed(&log).await);
    copy.close().await.unwrap();
    log.close().await.unwrap();
    assert_eq!(folder.names(), ["copy", "log", "log.damaged"]);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_entry_causes_no_rebuild() {
    let folder = Folder::new("one-entry");
    let [_, intact] = written(&folder).await;
    let mut file = intact["log"].clone();
    file[pages_of(&intact["log"], "entries")[8] + 500] ^= 1;
    fs::write(folder.file(), file).unwrap();
    let log = folder.open(SIZE).await;
    let (served, _) = log.reader().serve([(AUTHOR, Ranges::of(0, COUNT))].into()).next().await.unwrap();
    assert_eq!((served.len() as u64, read_and_missed(&log).await.1.len()), (COUNT - 1, 1));
    log.close().await.unwrap();
    folder.open(1).await.close().await.unwrap();
    assert_eq!(folder.names(), ["log"]);
}

#[tokio::test(start_paused = true)]
async fn a_message_without_its_entry_and_its_position_is_taken_again_after_readers_are_told() {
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
    assert_eq!(log.status().borrow().lagged_at, Some(log.last()));
    let log = reopened(&folder, log).await;
    let session = log.index(|held| held.session(&AUTHOR).cloned()).unwrap();
    assert_eq!(session.numbers, Ranges::of_all([(0, 1), (2, 3)]));
    assert!(entries(&log, 0).await.contains(&None));
    assert!(log.add(message(AUTHOR, 1)));
    assert_eq!(read_and_missed(&log).await.0, [0, 2, 1]);
    log.close().await.unwrap();
}

/// The rebuilt index has gaps for messages that a reader may have had. A second loss in the same file must not move the report behind those.
#[tokio::test(start_paused = true)]
async fn readers_are_told_of_a_lost_index_before_its_gaps_even_if_entries_are_lost_too() {
    let folder = Folder::new("lost-index-and-rows");
    let log = folder.open(SIZE).await;
    let other = session_id(9, 1);
    for (id, number) in [(other, 0), (other, 2), (AUTHOR, 0), (AUTHOR, 1), (AUTHOR, 2)] {
        assert!(log.add(message(id, number)));
    }
    log.close().await.unwrap();
    let last = log.last();
    let position = (last - 1).to_be_bytes();
    let name = log.name_of(&other);
    let tables = Tables::open(&folder.file(), &folder.file()).unwrap();
    let remove = |writing: &redb::WriteTransaction| {
        writing.open_table(SESSIONS)?.retain(|key, _| !key.windows(name.len()).any(|part| part == name))?;
        writing.open_table(ENTRIES)?.retain(|key, _| !key[4..].starts_with(&position))?;
        writing.open_table(POSITIONS)?.retain(|_, value| value != position)?;
        let rebuilt = RowChange::new(METADATA, Record::Rebuilt.key(&log.file.topic), Some(Vec::new()));
        Change::Rows(vec![rebuilt]).apply(writing)
    };
    tables.database.checkpoint(remove).unwrap();
    drop(tables);

    let log = folder.open(SIZE).await;
    assert!(log.last() > last && !log.reader().holds(AUTHOR, 1).await);
    assert_eq!(log.status().borrow().lagged_at, Some(last));
}
