//! What people do with files, done to a log's.

use std::fs;

use redb::ReadableTable;

use super::*;
use crate::store::{backup, formats::frames};

const AUTHOR: SessionId = SessionId { author: [1; 32], session: 1, signed: false };
const SIZE: usize = 1 << 20;

async fn add_flushed(log: &Log, numbers: std::ops::Range<u64>) {
    for number in numbers {
        assert!(log.add(message(AUTHOR, number)));
        log.flush().await.unwrap();
    }
}

/// What a killed process leaves: the messages 0 to 9 in the redo log, and 10 to 12 in the journal.
async fn killed(folder: &Folder) -> Files {
    let log = folder.open(SIZE).await;
    add_flushed(&log, 0..10).await;
    settle().await;
    let files = folder.with_journaled(&log, 10..13);
    log.close().await.unwrap();
    files
}

/// The log's messages, its missing ones, and its problems. Readers and statistics have to agree with those.
async fn verdict(path: &Path) -> (u64, u64, String) {
    let log = open(path, &root(1)).await;
    let found = check(&log.reader()).await;
    assert_eq!(log.status().borrow().lagged_at.is_some(), !found.problems.is_empty());
    assert_eq!(log.health().damaged > 0, found.missing > 0 || !found.problems.is_empty());
    log.close().await.unwrap();
    (found.messages, found.missing, found.problems.concat())
}

/// Flips a bit after one part in `share` of a side file's frames.
fn damage(file: &mut [u8], share: usize) {
    let at = frames::HEADER + (file.len() - frames::HEADER) / share;
    file[at] ^= 1;
}

/// A file's name has at most 255 bytes. That is enough for the suffix `-wal0`, but not for the second name of a moved side file.
#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_killed_log_with_the_longest_name_opens_in_its_place_and_after_a_move() {
    for (name_after_kill, case) in [("n".repeat(250), "long-name"), ("short".into(), "long-name-moved")] {
        let folder = Folder::new(case);
        let path = folder.0.join("n".repeat(250));
        let log = open(&path, &root(1)).await;
        add_flushed(&log, 0..10).await;
        settle().await;
        let killed = folder.with_journaled(&log, 10..13);
        log.close().await.unwrap();

        // Writing keeps the database's inode.
        for (name, bytes) in killed {
            fs::write(folder.0.join(name), bytes).unwrap();
        }
        let path_after_kill = folder.0.join(name_after_kill);
        fs::rename(&path, &path_after_kill).unwrap();
        assert_eq!(verdict(&path_after_kill).await, (13, 0, String::new()), "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_side_file_that_is_missing_foreign_or_damaged_is_reported() {
    let folder = Folder::new("side-files");
    let whole = killed(&folder).await;
    folder.restore(&Files::new());
    let other = killed(&folder).await;
    type Case<'a> = (&'a dyn Fn(&mut Files), u64, u64, &'a str, usize);
    let foreign = |files: &mut Files, name: &str| drop(files.insert(name.into(), other[name].clone()));
    let cases: [Case; 10] = [
        (&|_| (), 13, 0, "", 1),
        (&|files| drop(files.remove("log-wal")), 3, 10, "log-wal is missing", 1),
        (&|files| drop(files.remove("log-wal0")), 10, 0, "log-wal0 is missing", 1),
        (&|files| files.retain(|name, _| name == "log"), 0, 0, "log-wal is missing", 1),
        (&|files| foreign(files, "log-wal"), 3, 10, "log-wal is damaged, or of another log", 2),
        (&|files| foreign(files, "log-wal0"), 10, 0, "log-wal0 is damaged, or of another log", 2),
        (&|files| files.get_mut("log-wal").unwrap().truncate(5), 3, 10, "log-wal is damaged", 1),
        (&|files| files.get_mut("log-wal").unwrap()[0] ^= 1, 13, 0, "log-wal is damaged", 1),
        (
            &|files| files.get_mut("log-wal").unwrap()[first_message(&whole)] ^= 1,
            12,
            1,
            "log-wal is damaged, or newer",
            1,
        ),
        (&|files| damage(files.get_mut("log-wal0").unwrap(), 2), 12, 1, "", 1),
    ];
    for (number, (change, messages, missing, problem, left)) in cases.into_iter().enumerate() {
        let mut files = whole.clone();
        change(&mut files);
        folder.restore(&files);
        let found = verdict(&folder.file()).await;
        assert_eq!(
            (found.0, found.1, found.2.is_empty()),
            (messages, missing, problem.is_empty()),
            "{number}: {found:?}"
        );
        assert!(found.2.contains(problem), "{number}: {found:?}");
        assert_eq!(folder.names().len(), left, "{number}: a foreign file is kept, and no other");
        let log = folder.open(SIZE).await;
        assert_eq!(check(&log.reader()).await.problems.concat(), found.2, "{number}: the report lasts");
        log.close().await.unwrap();
    }
}

/// A place in the first record of the redo log that is long enough for a message.
fn first_message(files: &Files) -> usize {
    let file = &files["log-wal"];
    let records = frames::decode(frames::id_of(file).unwrap(), file, |body| Some(body.len()));
    records.iter().find(|record| record.value > 1000).unwrap().end - 100
}

#[tokio::test(start_paused = true)]
async fn a_closed_copy_that_is_put_back_beside_a_newer_redo_log_says_so() {
    let folder = Folder::new("put-back");
    folder.open(SIZE).await.close().await.unwrap();
    let closed = folder.files();
    let mut files = killed(&folder).await;
    files.remove("log-wal0");
    files.extend(closed);
    folder.restore(&files);
    let (messages, _, problem) = verdict(&folder.file()).await;
    assert!(messages == 0 && problem.contains("newer than the log"), "{problem}");
}

/// Otherwise the log would send messages from after a removal under an access list from before it.
#[tokio::test(start_paused = true)]
async fn an_open_copy_that_is_put_back_takes_no_message_from_after_a_change_of_its_records() {
    let folder = Folder::new("put-back-open");
    let log = folder.open(SIZE).await;
    log.records().put(&[("access", Some(b"a list"))]).unwrap();
    add_flushed(&log, 0..1).await;
    settle().await;
    let older = folder.files()["log"].clone();
    log.records().put(&[("access", Some(b"a removal"))]).unwrap();
    add_flushed(&log, 1..4).await;
    settle().await;
    let mut files = folder.files();
    log.close().await.unwrap();
    files.insert("log".into(), older);
    folder.restore(&files);

    let log = folder.open(SIZE).await;
    assert_eq!(log.records().get("access").unwrap().unwrap()[..], *b"a list");
    assert!((1..4).all(|number| !log.index(|held| held.contains(&AUTHOR, number))));
    assert!(check(&log.reader()).await.problems.concat().contains("log-wal is newer than the log"));
    log.close().await.unwrap();
    assert_eq!(folder.names().len(), 2, "the redo log is kept");
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_killed_log_recovers_by_any_path_and_a_copy_takes_nothing_from_it() {
    type Way = fn(PathBuf, PathBuf) -> std::io::Result<()>;
    let ways: [Way; 3] = [std::os::unix::fs::symlink, fs::hard_link, fs::rename];
    for (number, way) in ways.into_iter().enumerate() {
        let (folder, other) = (Folder::new("paths"), Folder::new("paths-other"));
        // Writing keeps the database's inode.
        killed(&folder).await.iter().for_each(|(name, bytes)| fs::write(folder.0.join(name), bytes).unwrap());
        fs::copy(folder.file(), other.0.join("copy")).unwrap();
        assert!(verdict(&other.0.join("copy")).await.2.contains("copy-wal is missing"));
        way(folder.file(), other.file()).unwrap();
        assert_eq!(verdict(&other.file()).await, (13, 0, String::new()), "way {number}");
        assert!(folder.names().iter().all(|name| name == "log") && other.names() == ["copy", "log"], "way {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_is_not_joined_after_a_kill_keeps_its_journal_and_its_report() {
    let (folder, copy) = (Folder::new("unjoined"), Folder::new("unjoined-copy"));
    let whole = killed(&folder).await;
    for (lost, expected) in [("", 13), ("log-wal", 3), ("log-wal0", 10)] {
        let mut files = whole.clone();
        files.remove(lost);
        folder.restore(&files);
        let other = open(&folder.file(), &root(2)).await;
        backup(&other, &copy.file()).await.unwrap();
        other.close().await.unwrap();
        for folder in [&folder, &copy] {
            assert_eq!(folder.names(), ["log"]);
            let (messages, _, problem) = verdict(&folder.file()).await;
            assert_eq!((messages, problem.is_empty()), (expected, lost.is_empty()), "{lost}: {problem}");
        }
    }
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_log_that_is_deleted_moved_or_overwritten_holds_nothing_and_touches_no_file() {
    let (folder, other) = (Folder::new("replaced"), Folder::new("replaced-other"));
    let foreign = killed(&other).await;
    let overwrite = || foreign.iter().for_each(|(name, bytes)| fs::write(folder.0.join(name), bytes).unwrap());
    let ways: [&dyn Fn(); 4] = [
        &|| fs::remove_file(folder.file()).unwrap(),
        &|| fs::rename(folder.file(), folder.0.join("moved")).unwrap(),
        &|| folder.restore(&foreign),
        &overwrite,
    ];
    for (number, way) in ways.into_iter().enumerate() {
        folder.restore(&Files::new());
        let log = folder.open(SIZE).await;
        add_flushed(&log, 0..3).await;
        settle().await;
        way();
        let files = folder.files();
        log.add(message(AUTHOR, 3));
        let error = log.flush().await.unwrap_err().to_string();
        assert!(error.contains("deleted, moved or replaced while the node ran"), "way {number}: {error}");
        assert_eq!(log.publish(message(AUTHOR, 4)).unwrap_err().to_string(), error);
        assert!(!log.add(message(AUTHOR, 5)) && !log.has_messages() && log.is_failing());
        assert!(!log.reader().holds(AUTHOR, 0).await && log.records().put(&[("name", Some(b""))]).is_err());
        log.close().await.unwrap_err();
        assert!(folder.files() == files, "way {number}");
    }
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn an_idle_log_notices_that_it_was_deleted() {
    let folder = Folder::new("idle");
    let log = folder.open(SIZE).await;
    add_flushed(&log, 0..1).await;
    settle().await;
    fs::remove_file(folder.file()).unwrap();
    tokio::time::sleep(Duration::from_secs(31)).await;
    assert_eq!(
        log.status().borrow().failure,
        Some(crate::store::files::error::StoreError::Replaced { was_suspended: false })
    );
    assert!(log.flush().await.is_err() && !log.has_messages());
    log.close().await.unwrap_err();
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_side_file_that_is_deleted_or_emptied_under_a_running_log_is_written_anew() {
    let (folder, copy) = (Folder::new("renewed"), Folder::new("renewed-copy"));
    let (log, mut count) = (folder.open(SIZE).await, 2);
    add_flushed(&log, 0..count).await;
    for name in ["log-wal", "log-wal0"] {
        for empties in [false, true] {
            settle().await;
            let path = folder.0.join(name);
            if empties { fs::write(path, b"") } else { fs::remove_file(path) }.unwrap();
            add_flushed(&log, count..count + 1).await;
            settle().await;
            copy.restore(&folder.with_journaled(&log, count + 1..count + 2));
            count += 2;
            assert_eq!(verdict(&copy.file()).await, (count, 0, String::new()), "{name}, emptied: {empties}");
        }
    }
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn records_outlast_trimming_deleting_a_lost_redo_log_and_one_damaged_copy() {
    let folder = Folder::new("records");
    let get =
        |log: &Log, name| log.records().get(name).map(|value| value.map(|it| it.to_vec())).map_err(|it| it.kind());
    let log = folder.open(1).await;
    log.records().put(&[("list", Some(b"one")), ("gone", Some(b""))]).unwrap();
    add_flushed(&log, 0..3).await;
    log.records().put(&[("list", Some(b"two")), ("gone", None)]).unwrap();
    settle().await;
    let alone = Files::from([("log".to_owned(), fs::read(folder.file()).unwrap())]);
    assert!(log.has_messages(), "trimmed ones count");
    log.close().await.unwrap();
    folder.restore(&alone);
    folder.open(1).await.delete().await.unwrap();
    let other = open(&folder.file(), &root(2)).await;
    assert_eq!(get(&other, "list"), Ok(None));
    other.close().await.unwrap();

    let tables = Tables::open(&folder.file(), &folder.file()).unwrap();
    let format = tables
        .database
        .begin_read()
        .unwrap()
        .open_table(METADATA)
        .unwrap()
        .get(FORMAT)
        .unwrap()
        .unwrap()
        .value()
        .to_vec();
    assert_eq!(format, [4], "earlier releases must refuse it");
    let sealed = tables.rows(Kind::Record, &[]).unwrap().remove(0).1;
    drop(tables);
    let kept = Ok(Some(b"two".to_vec()));
    for (damaged, expected) in [
        (&["records"][..], kept.clone()),
        (&["copies"], kept.clone()),
        (&["records"], kept),
        (&["records", "copies"], Ok(None)),
    ] {
        let mut file = fs::read(folder.file()).unwrap();
        for table in damaged {
            let page = pages::pages_of(&file, table)[0];
            let at = (page..file.len()).find(|at| file[*at..].starts_with(&sealed)).unwrap();
            file[at + 25] ^= TWO_BITS;
        }
        fs::write(folder.file(), file).unwrap();
        let log = folder.open(1).await;
        assert_eq!((get(&log, "list"), get(&log, "gone"), log.has_messages()), (expected, Ok(None), false));
        log.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn wrong_bits_in_the_table_of_topics_cost_no_message_and_no_record() {
    let folder = Folder::new("topics");
    for (topic, count) in [(1, 3), (2, 1)] {
        let log = open(&folder.file(), &root(topic)).await;
        log.records().put(&[("list", Some(&[topic]))]).unwrap();
        add_flushed(&log, 0..count).await;
        log.close().await.unwrap();
    }
    // The page has both names in their order, and then both numbers.
    let names = [1, 2].map(|topic| TopicKeys::new(root(topic), None).log_key().name());
    let (whole, rank) = (fs::read(folder.file()).unwrap(), usize::from(names[0] > names[1]));
    let (keys, name, number) = ([names[rank], names[1 - rank]].concat(), 16 * rank, 32 + 4 * rank);
    let places: Vec<usize> = (0..whole.len()).filter(|at| whole[*at..].starts_with(&keys)).collect();
    assert!(!places.is_empty());
    // The last one gives the topic the other topic's number.
    for byte in [name, name + 15, number, number + 3] {
        let mut file = whole.clone();
        for at in &places {
            file[at + byte] ^= 1;
            // The page's padding. A single wrong bit would be corrected.
            file[at / 4096 * 4096 + 1] ^= 1;
        }
        fs::write(folder.file(), file).unwrap();
        for (topic, count) in [(1, 3), (2, 1)] {
            let log = open(&folder.file(), &root(topic)).await;
            let list = log.records().get("list").unwrap().map(|list| list.to_vec());
            assert_eq!((check(&log.reader()).await.messages, list), (count, Some(vec![topic])), "byte {byte}");
            log.close().await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_page_keeps_no_intact_message_from_a_peer() {
    const COUNT: u64 = 16;
    const PAGE: usize = 4096;
    let folder = Folder::new("serving");
    let log = folder.open(SIZE).await;
    (0..COUNT).for_each(|number| assert!(log.add(message(AUTHOR, number))));
    log.close().await.unwrap();
    let (whole, position) = (fs::read(folder.file()).unwrap(), log.last() + 1 - COUNT + 7);
    // In leaves, whose first byte is 1.
    let find = |bytes: &[u8]| {
        let leaves = (0..whole.len()).step_by(PAGE).filter(|page| whole[*page] == 1);
        Vec::from_iter(leaves.flat_map(|page| page..page + PAGE).filter(|at| whole[*at..].starts_with(bytes)))
    };
    let pages = |places: Vec<usize>| Vec::from_iter(places.into_iter().map(|at| at / PAGE * PAGE));
    let key = find(&[&log.name_of(&AUTHOR)[..], &7u64.to_be_bytes()].concat());
    let value = find(&[position, position + 1].map(u64::to_be_bytes).concat());
    let cases = [
        ("the page of positions", pages(key.clone()), 0),
        ("a key in it", key, 16),
        ("a position, which is then another message's", value.clone(), 7),
        ("a position, which is then none", value, 0),
        ("a page of entries", pages(find(&[&[0; 4][..], &position.to_be_bytes()].concat())), 0),
    ];
    for (case, places, offset) in cases {
        let mut file = whole.clone();
        assert!(!places.is_empty(), "{case}");
        places.iter().for_each(|at| file[at + offset] ^= 4);
        fs::write(folder.file(), file).unwrap();
        let log = folder.open(SIZE).await;
        let (served, _) = log.reader().serve([(AUTHOR, Ranges::of(0, COUNT))].into()).next().await.expect(case);
        let served = Vec::from_iter(served.iter().map(|message| message.id().unwrap().1));
        assert_eq!(served.len() as u64 + log.health().damaged, COUNT, "{case}: {served:?}");
        assert!(served.len() >= 12, "{case}: a page has at most 4 entries, and {served:?} are left");
        assert_eq!(served, read_and_missed(&log).await.0, "{case}");
        log.close().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_trimmed_log_is_healthy_and_so_is_one_that_was_trimmed_past_a_loss() {
    let folder = Folder::new("healthy");
    let mut files = killed(&folder).await;
    files.remove("log-wal0");
    folder.restore(&files);
    let mut log = folder.open(size_of_messages(20)).await;
    for (end, problems) in [(25, 1), (60, 0)] {
        (10..end).for_each(|number| _ = log.add(message(AUTHOR, number)));
        log = reopened(&folder, log).await;
        let found = check(&log.reader()).await;
        assert_eq!((found.messages + found.trimmed, found.missing, found.problems.len()), (end, 0, problems));
        assert!(found.trimmed > 0 && found.bytes == 1000 * found.messages);
    }
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_backup_of_a_busy_log_is_closed_and_consistent() {
    let (folder, copy) = (Folder::new("busy"), Folder::new("busy-copy"));
    let log = folder.open(SIZE).await;
    log.records().put(&[("list", Some(b"one"))]).unwrap();
    (0..100).for_each(|number| log.publish(message(AUTHOR, number)).unwrap());
    fs::write(copy.0.join("log.partial"), b"of a killed process").unwrap();
    let (mut count, target) = (100, copy.file());
    for _ in 0..2 {
        let before = count;
        let publish = async {
            while count < 700 {
                log.publish(message(AUTHOR, count)).unwrap();
                count += 1;
                log.flush().await.unwrap();
            }
            std::future::pending().await
        };
        tokio::select! {
            written = backup(&log, &target) => written.unwrap(),
            () = publish => {}
        }
        assert_eq!(copy.names(), ["log"]);
        let (messages, missing, problem) = verdict(&target).await;
        assert_eq!(((before..=count).contains(&messages), missing, problem), (true, 0, String::new()));
    }
    let restored = copy.open(SIZE).await;
    assert_eq!(**restored.records().get("list").unwrap().unwrap(), *b"one");
    assert!(log.reader().has_cursor(restored.last()));
    for path in [folder.file(), folder.0.join("log-wal"), folder.0.join("log-wal7"), target] {
        let refused = backup(&log, &path).await;
        assert!(matches!(refused, Err(crate::Error::InvalidArgument { argument: "path", .. })), "{path:?}");
    }
    restored.close().await.unwrap();
    // Its lock is like that of another process.
    let locked = Tables::open(&copy.file(), &copy.file()).unwrap();
    assert!(backup(&log, &copy.file()).await.unwrap_err().to_string().contains("in use"));
    drop(locked);
    assert!(backup(&log, &copy.0.join("absent/log")).await.unwrap_err().to_string().contains("cannot be written"));
    log.close().await.unwrap();
    assert!(backup(&log, &copy.file()).await.is_err());
    assert_eq!([folder.names(), copy.names()], [["log"], ["log"]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_that_overlap_all_succeed_with_a_whole_copy() {
    let (folder, copy) = (Folder::new("overlap"), Folder::new("overlap-copy"));
    let log = folder.open(SIZE).await;
    add_flushed(&log, 0..20).await;
    let target = copy.file();
    for _ in 0..5 {
        for written in futures_util::future::join_all([(); 4].map(|()| backup(&log, &target))).await {
            written.unwrap();
        }
        assert_eq!(copy.names(), ["log"]);
        assert_eq!(verdict(&target).await, (20, 0, String::new()));
    }
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_backup_leaves_the_unfinished_copy_of_another_process_alone() {
    let (folder, copy) = (Folder::new("unfinished"), Folder::new("unfinished-copy"));
    let log = folder.open(SIZE).await;
    add_flushed(&log, 0..3).await;
    let in_use = "log.partial-00000000000000ab";
    let _locked = crate::store::files::database::open_alone(&copy.0.join(in_use)).unwrap();
    for name in ["log.partial-00000000000000cd", "log.partial-of-the-user"] {
        fs::write(copy.0.join(name), b"unlocked").unwrap();
    }
    backup(&log, &copy.file()).await.unwrap();
    assert_eq!(copy.names(), ["log", in_use, "log.partial-of-the-user"]);
    log.close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_lowered_size_gives_the_space_back_in_the_same_run() {
    let folder = Folder::new("lowered");
    let log = folder.open(64 << 20).await;
    for number in 0..12_000 {
        assert!(log.add(message(AUTHOR, number)));
    }
    log.close().await.unwrap();
    let bound = 4 * SIZE as u64 + (4 << 20);
    let length = || fs::metadata(folder.file()).unwrap().len();
    assert!(length() > bound);
    let log = folder.open(SIZE).await;
    settle().await;
    assert!(length() <= bound, "{} bytes", length());
    assert!(log.reader().holds(AUTHOR, 11_999).await);
    log.close().await.unwrap();
}

#[test]
fn nobody_waits_for_a_writer_whose_runtime_has_ended() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let folder = Folder::new("no-writer");
    let log = runtime().block_on(async {
        let log = folder.open(1 << 20).await;
        settle().await;
        log
    });
    log.publish(message(session_id(1, 1), 0)).unwrap();
    runtime().block_on(async {
        let end = async { (log.flush().await, log.close().await) };
        let (flushed, closed) = tokio::time::timeout(Duration::from_secs(1), end).await.unwrap();
        assert!(flushed.unwrap_err().to_string().contains("its writer has stopped") && closed.is_err());
        drop(log);
        assert_eq!(entries(&folder.open(1 << 20).await, 0).await.len(), 1);
    });
}

#[tokio::test]
async fn the_end_of_the_history_follows_its_unwritten_entries_when_another_process_takes_their_positions() {
    let folder = Folder::new("moved-history");
    let app = folder.open(1 << 20).await;
    app.set_suspended(true).await;
    assert!(app.add(message(session_id(1, 1), 0)));
    crate::store::LogIndex::mark_caught_up(&*app, false);

    let extension = folder.open(1 << 20).await;
    assert!(extension.add(message(session_id(2, 1), 0)));
    extension.close().await.unwrap();

    app.set_suspended(false).await;
    assert_eq!(app.status().borrow().caught_up.map(|it| it.position), Some(app.last()));
    app.close().await.unwrap();
}
