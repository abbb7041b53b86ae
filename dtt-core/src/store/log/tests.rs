//! One log on a real disk. `lab/delivery` has logs in a swarm, and disks that fail.

mod downgrades;
mod files;
mod forgetting;
pub(crate) mod kills;
mod outages;
#[cfg(unix)]
mod ownership;
mod pages;
mod proofs;
mod sparing;
mod stale;
mod topics;
mod values;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use super::{check, reading::Batch, topic_log::Log};
use crate::{
    base::{ids::SessionId, ranges::Ranges},
    config::LogConfig,
    store::{
        files::{
            schema::{FORMAT, Kind, METADATA, SESSIONS},
            tables::Tables,
        },
        memory::entry::{Entry, Stored},
    },
    wire::v2::{Envelope, Head, Root, TopicKeys},
};

/// The content of a folder.
type Files = BTreeMap<String, Vec<u8>>;

fn files_in(folder: &Path) -> Files {
    let read = |path: PathBuf| Some((path.file_name()?.to_str()?.to_owned(), std::fs::read(path).ok()?));
    std::fs::read_dir(folder).unwrap().filter_map(|entry| read(entry.unwrap().path())).collect()
}

/// Opening a log would correct a single one.
const TWO_BITS: u8 = 0b11;

fn root(number: u8) -> Root {
    Root::from_bytes(&[number; 32])
}

/// Waits until the writer has nothing left to do. A paused clock advances only then.
async fn settle() {
    tokio::time::sleep(Duration::from_millis(1)).await;
}

async fn open(path: &Path, root: &Root) -> Arc<Log> {
    let config = LogConfig::builder().path(Some(path.to_owned())).build();
    Log::open(&config, TopicKeys::new(root.clone(), None).log_key()).await.unwrap().unwrap()
}

struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("dtt-log-unit-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap();
        Self(path.canonicalize().unwrap())
    }

    fn files(&self) -> Files {
        files_in(&self.0)
    }

    fn names(&self) -> Vec<String> {
        self.files().into_keys().collect()
    }

    /// Deletes all files, and makes these.
    fn restore(&self, files: &Files) {
        self.names().iter().for_each(|name| std::fs::remove_file(self.0.join(name)).unwrap());
        files.iter().for_each(|(name, bytes)| std::fs::write(self.0.join(name), bytes).unwrap());
    }

    /// The files of a process that is killed right after it has published these messages. The log has to be settled.
    fn with_journaled(&self, log: &Log, numbers: std::ops::Range<u64>) -> Files {
        numbers.for_each(|number| log.publish(message(session_id(1, 1), number)).unwrap());
        self.files()
    }

    fn file(&self) -> PathBuf {
        self.0.join("log")
    }

    async fn open(&self, size: usize) -> Arc<Log> {
        let config = LogConfig::builder().path(Some(self.file())).size(size).build();
        Log::open(&config, TopicKeys::new(Root::from_bytes(&[1; 32]), None).log_key()).await.unwrap().unwrap()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn session_id(author: u8, session: u64) -> SessionId {
    SessionId { author: [author; 32], session, signed: false }
}

fn message(session_id: SessionId, number: u64) -> Stored {
    let envelope = Envelope::claim(
        &session_id.author,
        &Head { session: session_id.session, number, ..Head::default() },
        &[7; 1000],
    );
    Stored::new(&envelope, &envelope, false)
}

/// Closing commits and trims.
async fn reopened(folder: &Folder, log: Arc<Log>) -> Arc<Log> {
    log.close().await.unwrap();
    folder.open(log.size as usize).await
}

async fn entries(log: &Arc<Log>, mut after: u64) -> Vec<Option<Entry>> {
    log.flush().await.unwrap();
    let mut all = Vec::new();
    while after < log.last() {
        let Batch { reached, entries, .. } = log.reader().read(0, after, log.last()).await.unwrap();
        all.extend(entries.into_iter().map(|(_, entry)| entry));
        after = reached;
    }
    all
}

#[tokio::test(start_paused = true)]
async fn the_first_commit_after_a_failed_recovery_succeeds() {
    let (folder, author) = (Folder::new("recovery"), session_id(1, 1));
    let log = folder.open(50_000).await;
    settle().await;
    log.file.fail();
    let redo = folder.0.join("log-wal");
    std::fs::rename(&redo, folder.0.join("aside")).unwrap();
    std::fs::create_dir(&redo).unwrap();
    log.file.recover();
    assert!(log.file.with(|_| Ok(())).is_err());
    std::fs::remove_dir(&redo).unwrap();
    std::fs::rename(folder.0.join("aside"), &redo).unwrap();
    assert!(log.add(message(author, 0)));
    let log = reopened(&folder, log).await;
    assert!(log.reader().holds(author, 0).await);
    log.close().await.unwrap();
}

#[tokio::test]
async fn a_repaired_entry_is_late_if_the_damaged_one_was() {
    let folder = Folder::new("late");
    let log = folder.open(1 << 20).await;
    // The second message comes after a later session of its author, and no gap has named it.
    let ids = [session_id(1, 2), session_id(1, 1)];
    let positions = ids.map(|id| {
        assert!(log.add(message(id, 0)));
        log.last()
    });

    let log = reopened(&folder, log).await;
    for (id, position) in ids.into_iter().zip(positions) {
        {
            let state = &mut *log.lock();
            let session = state.held.sessions.get_mut(&id).unwrap();
            session.numbers.remove(0);
            session.damaged.insert(position, 0);
        }
        assert!(log.add(message(id, 0)));
    }

    let log = reopened(&folder, log).await;
    let is_late = |entry| matches!(entry, Some(Entry::Message(Stored { late: true, .. })));
    assert_eq!(Vec::from_iter(entries(&log, 0).await.into_iter().map(is_late)), [false, true]);
    log.close().await.unwrap();
}

#[tokio::test]
async fn a_trimmed_entry_that_is_in_the_file_again_frees_no_room_a_second_time() {
    let (folder, author) = (Folder::new("come-back"), session_id(1, 1));
    let log = folder.open(20_000).await;
    log.add(message(author, 0));
    let log = reopened(&folder, log).await;
    // The index is as after the entry's removal, and the file as after the loss of that write.
    let position = log.last();
    {
        let state = &mut *log.lock();
        let session = state.held.sessions.get_mut(&author).unwrap();
        session.trim(0, 1, position);
        session.bytes = 0;
        state.metadata.bytes = 0;
    }

    (1..40).for_each(|number| assert!(log.add(message(author, number))));
    let log = reopened(&folder, log).await;
    let stored = entries(&log, 0).await.into_iter().flatten().filter(|entry| matches!(entry, Entry::Message(_)));
    assert_eq!(stored.map(|entry| entry.size() as u64).sum::<u64>(), log.health().bytes);
    log.close().await.unwrap();
}

#[tokio::test]
async fn a_chatty_author_does_not_push_out_a_quiet_one() {
    let (folder, quiet, chatty) = (Folder::new("quiet"), session_id(1, 1), session_id(2, 1));
    let log = folder.open(50_000).await;
    log.add(message(quiet, 0));
    (0..500).for_each(|number| assert!(log.add(message(chatty, number))));
    let log = reopened(&folder, log).await;
    assert!(log.health().bytes <= 50_000);
    assert!(
        log.reader().holds(quiet, 0).await
            && log.reader().holds(chatty, 499).await
            && !log.reader().holds(chatty, 0).await
    );
    let oldest = log.reader().page_start(log.last(), usize::MAX).await.unwrap();
    let count = log.index(|held| held.sessions.values().map(|session| session.numbers.count() as usize).sum());
    assert_eq!(
        log.reader().page_start(log.last(), count).await,
        Some(oldest),
        "a page counts what is there, not what was trimmed"
    );
    assert!(log.reader().page_start(log.last(), count - 1).await > Some(oldest));
    assert!(!log.add(message(chatty, 0)), "what was trimmed is not taken again");
    log.close().await.unwrap();
}

#[tokio::test]
async fn the_cursor_before_the_last_messages_counts_no_gaps() {
    let (folder, author) = (Folder::new("last"), session_id(1, 1));
    let (mut log, mut total) = (folder.open(1 << 20).await, 0);
    // First all messages wait for the disk, then some, then none.
    for added in [3, 3, 0] {
        for _ in 0..added {
            log.add(message(author, 2 * total));
            log.abandon(&author, 2 * total + 1, 2 * total + 2);
            total += 1;
        }
        for (count, early) in
            [0, 1, 2, 3, 4, 6, 7, u64::MAX].map(|count| (count, log.reader().cursor_before_messages(count)))
        {
            log.flush().await.unwrap();
            for cursor in [early, log.reader().cursor_before_messages(count)] {
                let found = entries(&log, cursor).await.into_iter().filter(|it| matches!(it, Some(Entry::Message(_))));
                assert_eq!(
                    (found.count() as u64, log.reader().has_cursor(cursor)),
                    (count.min(total), true),
                    "{count} of {total}"
                );
            }
        }
        assert!(log.lock().pending_messages.is_empty());
        log = reopened(&folder, log).await;
    }
    log.close().await.unwrap();
}

#[tokio::test]
async fn a_cursor_is_told_exactly_what_was_trimmed_behind_it() {
    let (folder, author) = (Folder::new("trimmed"), session_id(1, 1));
    let log = folder.open(20_000).await;
    (0..10).for_each(|number| assert!(log.add(message(author, number))));
    let cursor = log.last();
    (10..100).for_each(|number| assert!(log.add(message(author, number))));
    let log = reopened(&folder, log).await;
    let entries = entries(&log, cursor).await;
    let Some(Entry::Gap { first: 10, end, .. }) = entries[0] else { panic!("{:?}", entries[0]) };
    assert_eq!(
        entries[1..],
        (end..100).map(|number| Some(Entry::Message(message(author, number)))).collect::<Vec<_>>()
    );
    log.close().await.unwrap();
}

/// Two authors take turns, so each trimmed message needs a tombstone of its own. A session has at most 32.
#[tokio::test]
async fn beyond_the_limit_of_tombstones_no_trimmed_message_goes_unreported() {
    let authors = [session_id(1, 1), session_id(2, 1)];
    for (count, read) in [(30, 5), (200, 5), (200, 180)] {
        let folder = Folder::new("tombstones");
        let (log, mut cursor) = (folder.open(20_000).await, 0);
        for number in 0..count {
            authors.iter().for_each(|author| assert!(log.add(message(*author, number))));
            cursor = if number < read { log.last() } else { cursor };
        }
        let log = reopened(&folder, log).await;
        let mut reported = BTreeSet::new();
        for entry in entries(&log, cursor).await {
            match entry.unwrap() {
                Entry::Gap { session_id, first, end } => {
                    reported.extend((first..end).map(|number| (session_id, number)))
                }
                Entry::Message(message) => assert!(reported.insert(message.id().unwrap())),
            }
        }
        // Merged tombstones may name messages before the cursor, too.
        let first = if count - read > 32 { 0 } else { read };
        let expected = authors.iter().flat_map(|author| (first..count).map(move |number| (*author, number)));
        assert_eq!(reported, expected.collect(), "{count} messages, {read} read");
        log.close().await.unwrap();
    }
}

/// Flips bits in one copy of the only session's record.
fn damage_index(folder: &Folder, copy: usize) {
    let mut copies = Vec::new();
    let tables = Tables::open(&folder.file(), &folder.file()).unwrap();
    tables.sessions(&[0; 4], |_, sealed| copies.push(sealed.to_vec())).unwrap();
    drop(tables);
    let mut file = std::fs::read(folder.file()).unwrap();
    let offsets: Vec<usize> = (0..file.len()).filter(|at| file[*at..].starts_with(&copies[copy])).collect();
    // Equal copies are in one page, and pages that are no longer in use may have them, too.
    let equal = copies.iter().filter(|it| **it == copies[copy]).count();
    assert!(!offsets.is_empty() && offsets.len().is_multiple_of(equal));
    offsets.iter().skip(copy % equal).step_by(equal).for_each(|at| file[at + 30] ^= TWO_BITS);
    std::fs::write(folder.file(), file).unwrap();
}

#[tokio::test]
async fn flipped_bits_in_the_index_do_not_bring_trimmed_messages_back() {
    let (folder, author) = (Folder::new("index"), session_id(1, 1));
    let log = folder.open(1).await;
    (0..3).for_each(|number| assert!(log.add(message(author, number))));
    log.close().await.unwrap();
    // One copy after the other, so the first one has to be repaired meanwhile.
    for copy in 0..2 {
        damage_index(&folder, copy);
        let log = folder.open(1).await;
        assert!(!log.add(message(author, 1)), "copy {copy}");
        assert_eq!(entries(&log, 0).await, [Some(Entry::Gap { session_id: author, first: 0, end: 3 })]);
        assert_eq!(log.status().borrow().lagged_at, None);
        log.close().await.unwrap();
    }
}

#[tokio::test]
async fn readers_are_told_if_both_copies_of_the_index_are_damaged() {
    let folder = Folder::new("lost-index");
    let log = folder.open(1).await;
    (0..3).for_each(|number| assert!(log.add(message(session_id(1, 1), number))));
    log.close().await.unwrap();
    let last = log.last();
    (0..2).for_each(|copy| damage_index(&folder, copy));
    let log = folder.open(1).await;
    assert_eq!((log.status().borrow().lagged_at, log.health().damaged), (Some(last), 1));
    // The damaged copies are gone, so a reader that has passed the report does not get it again.
    assert!(log.add(message(session_id(2, 1), 0)));
    let log = reopened(&folder, log).await;
    assert_eq!((log.status().borrow().lagged_at, log.health().damaged), (Some(last), 0));
}

/// The file is as after a rebuild that could not read a page of the index.
#[tokio::test]
async fn readers_are_told_if_both_copies_of_a_sessions_record_are_gone() {
    let folder = Folder::new("absent-index");
    let log = folder.open(1).await;
    (1..3).for_each(|author| assert!(log.add(message(session_id(author, 1), 0))));
    log.close().await.unwrap();
    let (last, name) = (log.last(), log.name_of(&session_id(1, 1)));
    let tables = Tables::open(&folder.file(), &folder.file()).unwrap();
    let remove =
        |writing: &redb::WriteTransaction| Ok(writing.open_table(SESSIONS)?.retain(|key, _| !key.ends_with(&name))?);
    tables.database.checkpoint(remove).unwrap();
    drop(tables);
    let log = folder.open(1).await;
    assert_eq!((log.status().borrow().lagged_at, log.health().damaged), (Some(last), 1));
    assert!(!log.add(message(session_id(2, 1), 0)));
    let log = reopened(&folder, log).await;
    assert_eq!((log.status().borrow().lagged_at, log.health().damaged), (Some(last), 0));
}

#[tokio::test]
async fn a_confirmed_step_of_the_clock_makes_no_entry_older() {
    let folder = Folder::new("clock-step");
    let log = folder.open(1 << 20).await;
    // An earlier confirmation was 800 s behind the present clock.
    log.lock().confirmed_ms = Some(log.read_clock() - 800_000);
    assert!(log.add(message(session_id(1, 1), 0)));
    log.confirm_clock(log.read_clock());
    assert!(log.health().oldest.unwrap() < Duration::from_secs(400));
    log.close().await.unwrap();
}

#[tokio::test]
async fn what_waits_for_the_disk_has_a_bound() {
    for (size, bound) in
        [(1, 256 << 10), (4 << 20, 1 << 20), (12 << 20, 3 << 20), (64 << 20, 16 << 20), (1 << 30, 16 << 20)]
    {
        let folder = Folder::new("pending");
        let (log, content) = (folder.open(size).await, vec![7; 100_000]);
        // The writer task does not run meanwhile.
        let mut count = 0;
        while log.has_capacity() {
            let envelope = Envelope::claim(&[1; 32], &Head { session: 1, number: count, ..Head::default() }, &content);
            assert!(log.add(Stored::new(&envelope, &envelope, false)));
            count += 1;
        }
        assert_eq!(count, u64::div_ceil(bound, 100_200), "a log of {size} bytes");
        log.wait_for_capacity().await.unwrap();
        assert!(log.has_capacity());
        log.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn what_only_the_journal_has_is_recovered_up_to_a_torn_record() {
    let (folder, copy, author) = (Folder::new("journal"), Folder::new("journal-copy"), session_id(1, 1));
    let log = folder.open(1 << 20).await;
    settle().await;
    let mut files = folder.with_journaled(&log, 0..3);
    files.get_mut("log-wal0").unwrap().pop();
    copy.restore(&files);
    log.close().await.unwrap();
    assert!(!folder.0.join("log-wal0").exists());
    let log = copy.open(1 << 20).await;
    assert_eq!(
        [log.reader().holds(author, 0).await, log.reader().holds(author, 1).await, log.reader().holds(author, 2).await],
        [true, true, false]
    );
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_journal_keeps_a_message_that_came_during_a_commit() {
    let (folder, copy, author) = (Folder::new("during"), Folder::new("during-copy"), session_id(1, 1));
    let log = folder.open(1 << 20).await;
    settle().await;
    log.publish(message(author, 0)).unwrap();
    let writer = crate::store::log::writing::Writer { log: log.clone() };
    // The writer takes the first message, and then waits for the database.
    let hold_up = |_: &_| {
        let step = std::thread::spawn(move || writer.step());
        while !log.lock().unwritten.entries.is_empty() {
            std::thread::yield_now();
        }
        log.publish(message(author, 1)).unwrap();
        Ok(step)
    };
    log.file.with(|tables| tables.database.checkpoint(hold_up)).unwrap().join().unwrap();
    assert_eq!(log.status().borrow().on_disk + 1, log.last());
    copy.restore(&folder.files());
    log.close().await.unwrap();
    let log = copy.open(1 << 20).await;
    assert_eq!(read_and_missed(&log).await, (vec![0, 1], vec![]));
    log.close().await.unwrap();
}

#[tokio::test]
async fn a_file_whose_making_was_interrupted_opens() {
    let folder = Folder::new("unfinished");
    let mut unfinished = vec![0; 1 << 20];
    unfinished[9..200].fill(1);
    std::fs::write(folder.file(), unfinished).unwrap();
    folder.open(1 << 20).await.close().await.unwrap();
}

#[cfg(unix)]
#[tokio::test]
async fn the_files_are_for_their_owner_alone() {
    use std::os::unix::fs::PermissionsExt;
    let folder = Folder::new("mode");
    let log = folder.open(1 << 20).await;
    let files = std::fs::read_dir(&folder.0).unwrap();
    let modes: Vec<u32> = files.map(|file| file.unwrap().metadata().unwrap().permissions().mode() & 0o777).collect();
    assert_eq!(modes, [0o600; 3]);
    log.close().await.unwrap();
}

/// The numbers that a reader gets as messages, and as gaps.
async fn read_and_missed(log: &Arc<Log>) -> (Vec<u64>, Vec<u64>) {
    let (mut read, mut missed) = (Vec::new(), Vec::new());
    for entry in entries(log, 0).await.into_iter().flatten() {
        match entry {
            Entry::Message(message) => read.push(message.id().unwrap().1),
            Entry::Gap { first, end, .. } => missed.extend(first..end),
        }
    }
    (read, missed)
}

/// Unlike an entry, its key and its page are not authenticated.
#[tokio::test]
async fn a_damaged_key_or_page_hides_no_message_in_silence() {
    const COUNT: u64 = 16;
    const PAGE: usize = 4096;
    let (folder, author) = (Folder::new("keys"), session_id(1, 1));
    let log = folder.open(1 << 20).await;
    (0..COUNT).for_each(|number| assert!(log.add(message(author, number))));
    log.close().await.unwrap();
    let (whole, first) = (std::fs::read(folder.file()).unwrap(), log.last() + 1 - COUNT);
    for number in [0, 7, 8, COUNT - 1] {
        let key = [&[0; 4][..], &(first + number).to_be_bytes()].concat();
        // A leaf's first byte is 1.
        let is_key = |at: &usize| whole[at / PAGE * PAGE] == 1 && whole[*at..].starts_with(&key);
        let keys: Vec<usize> = (0..whole.len()).filter(is_key).collect();
        for byte in [0, 4, 5, 6, 10, 11].map(Some).into_iter().chain([None]) {
            let mut file = whole.clone();
            keys.iter().for_each(|at| file[byte.map_or(at / PAGE * PAGE, |byte| at + byte)] ^= 4);
            std::fs::write(folder.file(), file).unwrap();
            let log = folder.open(1 << 20).await;
            let (read, missed) = read_and_missed(&log).await;
            let case = format!("message {number}, byte {byte:?}: read {read:?}, missed {missed:?}");
            assert!(missed.contains(&number) && missed.len() <= 5, "{case}");
            assert_eq!(read, (0..COUNT).filter(|it| !missed.contains(it)).collect::<Vec<_>>(), "{case}");
            assert!(log.index(|held| held.session(&author).unwrap().wants(number)), "{case}");
            log.close().await.unwrap();
        }
    }
}

const HOUR: i64 = 3_600_000;

fn add_all(log: &Log, id: SessionId, numbers: std::ops::Range<u64>, age: i64) {
    numbers.for_each(|number| assert!(log.add_aged(Stored { replayed: true, ..message(id, number) }, age)));
}

fn size_of_messages(count: usize) -> usize {
    count * Entry::Message(message(session_id(1, 1), 0)).size()
}

#[tokio::test]
async fn a_full_log_keeps_an_old_backlog_and_trims_what_it_has_stored_before() {
    let new = session_id(1, 2);
    for old in [new, session_id(1, 1), session_id(2, 3)] {
        let folder = Folder::new("backlog");
        let log = folder.open(size_of_messages(40)).await;
        add_all(&log, new, 100..140, 0);
        add_all(&log, old, 0..20, HOUR);
        let log = reopened(&folder, log).await;

        let (read, missed) = read_and_missed(&log).await;
        assert_eq!(read, Vec::from_iter((122..140).chain(0..20)));
        assert_eq!(missed, Vec::from_iter(100..122));
        log.close().await.unwrap();
    }
}

#[tokio::test]
async fn only_a_full_log_stops_wanting_messages_and_only_those_before_a_trimmed_one_of_their_session() {
    for (capacity, wants) in [(40, false), (100, true)] {
        let (folder, author, interrupted) = (Folder::new("unwanted"), session_id(1, 2), session_id(1, 1));
        let log = folder.open(size_of_messages(capacity)).await;
        add_all(&log, interrupted, 0..2, HOUR);
        log.abandon(&interrupted, 2, 10);
        crate::store::LogIndex::date_gap(&*log, &interrupted, 10, HOUR);
        log.abandon(&author, 0, 100);
        add_all(&log, author, 100..150, 0);
        log.abandon(&author, 150, 151);
        let log = reopened(&folder, log).await;

        let session = log.index(|held| held.sessions[&author].clone());
        assert!((0..100).all(|number| session.wants(number) == wants && session.seen().contains(number) != wants));
        assert!(session.wants(150));
        assert!(log.index(|held| held.sessions[&interrupted].wants(2)), "the rest of an upload is still taken");
        log.close().await.unwrap();
    }
}

#[tokio::test]
async fn a_wrong_clock_does_not_change_what_a_full_log_trims() {
    for age in [100_000 * HOUR, -100_000 * HOUR] {
        let (folder, wrong, right) = (Folder::new("clock"), session_id(1, 1), session_id(2, 1));
        let log = folder.open(size_of_messages(40)).await;
        add_all(&log, wrong, 0..20, age);
        add_all(&log, right, 0..20, 0);
        add_all(&log, wrong, 20..30, age);
        let log = reopened(&folder, log).await;
        let held = log.index(|held| [wrong, right].map(|id| held.sessions[&id].numbers.clone()));
        assert_eq!(held, [Ranges::of(12, 30), Ranges::of(0, 20)]);
        log.close().await.unwrap();
    }
}

#[tokio::test]
async fn the_annex_survives_reopening() {
    let (folder, author) = (Folder::new("annex"), session_id(1, 1));
    let log = folder.open(1 << 20).await;
    add_all(&log, author, 0..3, HOUR);
    crate::store::LogIndex::update_receipts(&*log, &author, &mut |receipts| receipts.stored = Ranges::of(0, 2));
    let annex = log.index(|held| held.sessions[&author].annex.clone());
    assert_eq!((annex.timeline.end(), annex.last.unwrap().0, annex.receipts.stored.count()), (3, 2, 2));
    let log = reopened(&folder, log).await;
    assert_eq!(log.index(|held| held.sessions[&author].annex.clone()), annex);
    log.close().await.unwrap();
}

/// The copies are what a killed process leaves.
#[tokio::test(start_paused = true)]
async fn the_redo_log_is_replayed_only_onto_its_own_database() {
    let (folder, author) = (Folder::new("redo"), session_id(1, 1));
    let (log, mut copies) = (folder.open(1 << 20).await, Vec::new());
    for number in 0..300 {
        assert!(log.add(message(author, number)));
        log.flush().await.unwrap();
        if [9, 299].contains(&number) {
            settle().await;
            copies.push(folder.files());
        }
    }
    log.close().await.unwrap();
    assert_eq!(folder.names(), ["log"], "a closed log is one file");
    // A redo log that is older than its database looks like one that was not written since the last checkpoint.
    for (database, redo, counts) in [(0, 0, 10..11), (1, 1, 300..301), (0, 1, 1..290), (1, 0, 100..300)] {
        let mut files = copies[database].clone();
        files.insert("log-wal".into(), copies[redo]["log-wal"].clone());
        folder.restore(&files);
        let log = folder.open(1 << 20).await;
        let (read, missed) = read_and_missed(&log).await;
        assert!(counts.contains(&read.len()), "{database} {redo}: {}", read.len());
        assert_eq!([!missed.is_empty(), log.health().damaged > 0], [database < redo; 2]);
        assert!(read.is_sorted());
        assert!(
            BTreeSet::from_iter(missed.iter().chain(&read).copied())
                .into_iter()
                .eq(0..(missed.len() + read.len()) as u64)
        );
        log.close().await.unwrap();
    }
}
