//! Logs in real files: locks, sizes, released formats, damage, and a process that is killed. `lab/delivery/tests/service` has the rest.
#![cfg(target_os = "linux")]

use std::{
    io::Write,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Child, Stdio},
    time::{Duration, Instant},
};

use dtt_core::{
    DhtConfig, Event, Events, JoinOptions, LogConfig, Message, Node, RotationHandle, SecretRotation, Testnet,
    TimeoutConfig, Topic, TopicConfig,
};
use futures_util::StreamExt;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::common::*;

const NAME: &str = "remembering";
/// The test that starts processes from its own program, and what it tells them: the DHT, and a folder.
const KILLED: &str = "persistence::a_member_that_is_killed_again_and_again_loses_nothing_and_hears_nothing_twice";
const BOOTSTRAP: &str = "DTT_TEST_BOOTSTRAP";
const FOLDER: &str = "DTT_TEST_FOLDER";

/// A folder that goes with the test.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("dtt-log-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn options(testnet: &Testnet, path: Option<&Path>) -> JoinOptions {
    with_log(testnet.dht_config(), path)
}

fn with_log(dht: DhtConfig, path: Option<&Path>) -> JoinOptions {
    let forever = Duration::from_secs(36_500 * 24 * 3600);
    let log = LogConfig::builder().path(path.map(Path::to_path_buf)).keep(forever).build();
    JoinOptions::default().config(TopicConfig::builder().dht_config(dht).log(log).build())
}

async fn member(testnet: &Testnet, path: &Path) -> (Node, Topic) {
    let node = node(testnet).await;
    let topic = node.join(NAME, SECRET, options(testnet, Some(path))).await.unwrap();
    (node, topic)
}

/// Reports each call, and blocks it until the receiver of the reports is dropped.
struct Blocks(tokio::sync::mpsc::UnboundedSender<()>);

impl SecretRotation for Blocks {
    fn derive(&self, _: [u8; 32], _: u64, secret_hash: [u8; 32]) -> [u8; 32] {
        let _ = self.0.send(());
        tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(self.0.closed()));
        secret_hash
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_rotation_does_not_keep_a_log_open() {
    let (testnet, folder) = (Testnet::new().unwrap(), Folder::new("blocked"));
    let (node, (reports, mut calls)) = (node(&testnet).await, tokio::sync::mpsc::unbounded_channel());
    let options = options(&testnet, Some(&folder.file("log"))).rotation(RotationHandle::new(Blocks(reports)));
    let _topic = node.join(NAME, SECRET, options).await.unwrap();
    calls.recv().await;
    within(JOIN, node.close()).await.unwrap();
    assert_eq!(std::fs::read_dir(&folder.0).unwrap().count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_is_shared_by_topics_and_by_no_other_process() {
    let (testnet, folder) = (Testnet::new().unwrap(), Folder::new("shared"));
    let (path, node) = (folder.file("all"), node(&testnet).await);
    let join = |name: &'static str| node.join(name, SECRET, options(&testnet, Some(&path)));
    let (one, two) = (join("one").await.unwrap(), join("two").await.unwrap());
    one.broadcast("one").await.unwrap();
    two.broadcast("two").await.unwrap();
    for (topic, text) in [(&one, "one"), (&two, "two")] {
        let message = next_message(&mut topic.subscribe_after(0).unwrap()).await;
        assert_eq!((&message.content[..], message.origin.unwrap().author), (text.as_bytes(), node.id()));
    }
    one.close().await.unwrap();
    let again = join("one").await.unwrap();
    assert_eq!(&next_message(&mut again.subscribe_after(0).unwrap()).await.content[..], b"one");
    let file = std::fs::read(&path).unwrap();
    assert!(!file.windows(3).any(|part| part == b"one") && !file.windows(32).any(|part| part == node.id().as_bytes()));

    let other = crate::common::node(&testnet).await;
    let error = other.join("one", SECRET, options(&testnet, Some(&path))).await.unwrap_err().to_string();
    assert!(error.contains("another node of this process has the topic's log in it; close that"), "{error}");

    let refused = |path: PathBuf| {
        let (node, testnet) = (&node, &testnet);
        async move { node.join("three", SECRET, options(testnet, Some(&path))).await.unwrap_err().to_string() }
    };
    std::fs::write(folder.file("foreign"), [7; 5000]).unwrap();
    let error = refused(folder.file("foreign")).await;
    assert!(error.starts_with("log.path: ") && error.ends_with("it is no log, or it is damaged"), "{error}");
    assert_eq!(std::fs::read(folder.file("foreign")).unwrap(), [7; 5000], "it is as it was");
    let error = refused(folder.file("none/log")).await;
    assert!(error.contains("none/log: ") && error.contains("No such file"), "{error}");
    let error = refused(folder.0.clone()).await;
    assert!(error.contains("directory"), "{error}");
}

/// Another process with a log, which runs one of these tests and is told the DHT and the folder.
fn start(test: &str, testnet: &Testnet, folder: &Folder) -> Child {
    let mut command = this_program();
    command.args([test, "--exact", "--nocapture"]).stdout(Stdio::null());
    command.env(BOOTSTRAP, testnet.bootstrap().join(",")).env(FOLDER, &folder.0).spawn().unwrap()
}

/// Dealing with a message and saving its cursor are one step here: a line of a file.
async fn be_killed(bootstrap: &str, folder: &Path) {
    let bootstrap: Vec<String> = bootstrap.split(',').map(str::to_owned).collect();
    let node = Node::spawn(Testnet::node_config_for(&bootstrap).build()).await.unwrap();
    let (log, done) = (folder.join("log"), folder.join("done"));
    let topic = node.join(NAME, SECRET, with_log(Testnet::dht_config_for(&bootstrap), Some(&log))).await.unwrap();
    let lines = std::fs::read_to_string(&done).unwrap_or_default();
    let cursor = lines.lines().last().map_or(0, |line| line.split(' ').next_back().unwrap().parse().unwrap());
    let mut file = std::fs::File::options().create(true).append(true).open(&done).unwrap();
    let mut events = topic.subscribe_after(cursor).unwrap();
    loop {
        let message = next_message(&mut events).await;
        let line = format!("{} {}\n", String::from_utf8_lossy(&message.content), message.cursor.unwrap());
        file.write_all(line.as_bytes()).unwrap();
    }
}

#[test]
fn a_member_that_is_killed_again_and_again_loses_nothing_and_hears_nothing_twice() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    if let (Ok(bootstrap), Ok(folder)) = (std::env::var(BOOTSTRAP), std::env::var(FOLDER)) {
        return runtime.block_on(be_killed(&bootstrap, Path::new(&folder)));
    }
    // `make soak` asks for 200.
    let cycles: u32 = std::env::var("DTT_CYCLES").map_or(15, |cycles| cycles.parse().unwrap());
    let folder = Folder::new("killed");
    runtime.block_on(async {
        let testnet = Testnet::new().unwrap();
        let (_a, one) = member(&testnet, &folder.file("a")).await;
        let start = || start(KILLED, &testnet, &folder);
        let dealt_with = || std::fs::read_to_string(folder.file("done")).unwrap_or_default();
        let mut said = 0u32;
        for cycle in 0..cycles {
            let mut child = start();
            let life = Duration::from_millis(rand::random_range(0..600));
            let end = Instant::now() + life;
            // Now and then it lives until it has heard something new.
            let before = dealt_with().len();
            while Instant::now() < end || cycle % 3 == 0 && dealt_with().len() == before {
                one.broadcast(said.to_string()).await.unwrap();
                said += 1;
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
            child.kill().unwrap();
            child.wait().unwrap();
        }
        let mut child = start();
        until("it has heard everything", async || dealt_with().lines().count() >= said as usize).await;
        child.kill().unwrap();
        child.wait().unwrap();
        let done = dealt_with();
        let numbers: Vec<u32> = done.lines().map(|line| line.split(' ').next().unwrap().parse().unwrap()).collect();
        let wrong = numbers.iter().zip(0..).position(|(number, expected)| *number != expected);
        let around = wrong.map(|wrong| &numbers[wrong.saturating_sub(3)..numbers.len().min(wrong + 5)]);
        assert_eq!((around, numbers.len()), (None, said as usize));
        println!("{cycles} cycles, {said} messages");
    });
}

/// All events of a queue that ends by itself.
async fn all(events: Events) -> Vec<Event> {
    within(60, events.collect()).await
}

fn messages(events: Vec<Event>) -> Vec<Message> {
    events
        .into_iter()
        .filter_map(|event| if let Event::Received(message) = event { Some(message) } else { None })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_log_reports_what_it_has_trimmed_and_its_file_stays_small() {
    const SIZE: usize = 1 << 20;
    let (testnet, folder) = (Testnet::new().unwrap(), Folder::new("full"));
    let log = LogConfig::builder().path(Some(folder.file("a"))).size(SIZE).build();
    // The publisher waits for commits, and an unoptimized build encrypts for seconds in each.
    let timeouts = TimeoutConfig::builder().broadcast_timeout(Duration::from_secs(120)).build();
    let config = TopicConfig::builder().dht_config(testnet.dht_config()).log(log).timeouts(timeouts);
    let options = JoinOptions::default().config(config.build());
    let a = node(&testnet).await;
    let topic = a.join(NAME, SECRET, options.clone()).await.unwrap();
    let mut last = None;
    for _ in 0..3000 {
        last = Some(topic.post(vec![0; 2100]).await.unwrap());
    }
    topic.close().await.unwrap();
    let topic = a.join(NAME, SECRET, options).await.unwrap();
    let events = all(topic.stored_after(0).unwrap()).await;
    let Event::Missed { author, session, first, count } = events[0] else { panic!("{:?}", events[0]) };
    assert_eq!((author, session, first), (a.id(), last.unwrap().session, 0));
    let numbers: Vec<u64> = messages(events).iter().map(|message| message.origin.unwrap().number).collect();
    assert_eq!(numbers, (count..3000).collect::<Vec<_>>());
    assert!(numbers.len() > 400 && topic.stats().stored_bytes <= SIZE as u64, "{} messages", numbers.len());
    let file = std::fs::metadata(folder.file("a")).unwrap();
    assert!(file.blocks() * 512 < (4 * SIZE + (4 << 20)) as u64, "{} blocks", file.blocks());
}

/// Each message keeps its cursor, also after the migration and a further start.
#[tokio::test(flavor = "multi_thread")]
async fn logs_of_0_1_0_3_open_whole() {
    let (testnet, folder) = (Testnet::new().unwrap(), Folder::new("released"));
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/0.1.0-3/data");
    let listed: serde_json::Value = serde_json::from_slice(&std::fs::read(data.join("logs.json")).unwrap()).unwrap();
    let (node, mut topics) = (node(&testnet).await, 0);
    for (file, listed) in listed["files"].as_object().unwrap() {
        std::fs::copy(data.join(file), folder.file(file)).unwrap();
        for listed in listed["topics"].as_array().unwrap().iter().flat_map(|topic| [topic; 2]) {
            let [name, secret] = ["name", "secret"].map(|key| listed[key].as_str().unwrap());
            let topic = node.join(name, secret, options(&testnet, Some(&folder.file(file)))).await.unwrap();
            let expected = listed["events"].as_array().unwrap().iter().filter(|event| event["event"] == "received");
            let expected: Vec<_> =
                expected.map(|it| (it["cursor"].as_u64(), it["sha256"].as_str().unwrap().to_owned())).collect();
            let read =
                |message: &Message| (message.cursor, data_encoding::HEXLOWER.encode(&Sha256::digest(&message.content)));
            assert_eq!(
                messages(all(topic.stored_after(0).unwrap()).await).iter().map(read).collect::<Vec<_>>(),
                expected
            );
            let rest = all(topic.stored_after(expected[0].0.unwrap()).unwrap()).await;
            assert_eq!(rest.len(), expected.len() - 1, "{name}: a saved cursor gets the rest, and no other event");
            topic.close().await.unwrap();
            topics += 1;
        }
        assert_eq!(std::fs::metadata(folder.file(file)).unwrap().mode() & 0o777, 0o600);
    }
    assert_eq!(topics, 8);
}

/// The last messages of `killed.log` are only in its journal, and get their cursors when that is replayed. 0.1.0-4 wrote format 2.
/// 0.1.0-5 wrote format 3, with five messages only in the redo log. 0.1.6 wrote format 5, whose side files have headers.
#[tokio::test(flavor = "multi_thread")]
async fn logs_of_later_releases_open_whole() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let list = std::fs::read_to_string(released.join("releases.txt")).unwrap();
    let versions = list.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split(' ').next());
    let with_logs: Vec<_> =
        versions.filter(|version| released.join(version).join("data/killed.log").exists()).collect();
    assert!(with_logs.len() >= 6, "{with_logs:?}");
    for version in with_logs {
        println!("the logs of {version}");
        listed_logs_open_whole(version).await;
    }
}

async fn listed_logs_open_whole(version: &str) {
    let (testnet, folder) = (Testnet::new().unwrap(), Folder::new(version));
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../tests/released/{version}/data"));
    for entry in std::fs::read_dir(&data).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_file()) {
        std::fs::copy(entry.path(), folder.0.join(entry.file_name())).unwrap();
    }
    let listed: Vec<Value> = serde_json::from_slice(&std::fs::read(data.join("logs.json")).unwrap()).unwrap();
    assert_eq!(listed.len(), 5);
    let node = node(&testnet).await;
    for listed in listed {
        let [file, name, secret] = ["file", "name", "secret"].map(|key| listed[key].as_str().unwrap());
        let mut expected = listed["events"].as_array().unwrap().clone();
        for start in ["first", "second"] {
            let topic = node.join(name, secret, options(&testnet, Some(&folder.file(file)))).await.unwrap();
            let read =
                async |cursor| all(topic.stored_after(cursor).unwrap()).await.iter().map(describe).collect::<Vec<_>>();
            let events = read(0).await;
            for (expected, event) in expected.iter_mut().zip(&events) {
                if expected["cursor"] == "journal" {
                    expected["cursor"] = event["cursor"].as_u64().unwrap().into();
                }
            }
            assert_eq!(events, expected, "{name}, {start} start");
            for (index, event) in events.iter().enumerate() {
                if let Some(cursor) = event["cursor"].as_u64() {
                    assert_eq!(read(cursor).await, events[index + 1..], "{name}, after {cursor}");
                }
            }
            topic.close().await.unwrap();
        }
    }
}

/// An event as `logs.json` of a release lists it.
fn describe(event: &Event) -> Value {
    match event {
        Event::Received(message) => {
            let origin = message.origin.unwrap();
            json!({
                "cursor": message.cursor,
                "author": origin.author.to_string(),
                "session": origin.session,
                "number": origin.number,
                "sha256": data_encoding::HEXLOWER.encode(&Sha256::digest(&message.content)),
            })
        }
        Event::Missed { author, first, count, .. } => {
            json!({ "author": author.to_string(), "first": first, "count": count })
        }
        other => panic!("{other:?}"),
    }
}

/// A log that was written with format 1 opens for good.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_of_format_1_opens_for_good() {
    let (testnet, folder) = (Testnet::new().unwrap(), Folder::new("format"));
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/log-1");
    let author = dtt_core::SecretKey::from_bytes(&[7; 32]);
    let said = [b"first".to_vec(), b"second".to_vec(), vec![3; 5000]];
    std::fs::copy(data, folder.file("log")).unwrap();
    let (_node, topic) = member(&testnet, &folder.file("log")).await;
    let mut events = topic.subscribe_after(0).unwrap();
    for (content, number) in said.iter().zip(0..) {
        let message = next_message(&mut events).await;
        let origin = message.origin.unwrap();
        assert_eq!((&message.content[..], origin.author, origin.number), (&content[..], author.public(), number));
        assert!(origin.signed && message.replayed);
    }
}

/// Whatever a disk does to the file: the log opens or says what is wrong, and the topic goes on.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_log_is_an_error_or_works() {
    let (testnet, folder) = (Testnet::new().unwrap(), Folder::new("damaged"));
    let whole = std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/log-1")).unwrap();
    let (node, path) = (node(&testnet).await, folder.file("log"));
    let mut rng = rand::rngs::StdRng::seed_from_u64(7);
    let (mut opened, mut refused) = (0, 0);
    for round in 0..60 {
        let mut file = whole.clone();
        if round % 4 == 0 {
            file.truncate(rng.random_range(1..whole.len()));
        }
        for _ in 0..rng.random_range(1..40) {
            let at = rng.random_range(0..file.len());
            file[at] ^= 1 << rng.random_range(0..8);
        }
        std::fs::write(&path, &file).unwrap();
        match within(60, node.join(NAME, SECRET, options(&testnet, Some(&path)))).await {
            Ok(topic) => {
                opened += 1;
                topic.broadcast("more").await.unwrap();
                let mut events = topic.subscribe_after(0).unwrap();
                let _ = tokio::time::timeout(Duration::from_millis(50), events.next_batch(9)).await;
                within(60, topic.close()).await.unwrap();
            }
            Err(error) => {
                refused += 1;
                assert!(error.to_string().starts_with("log.path: "), "{error}");
            }
        }
    }
    println!("{opened} opened, {refused} refused");
    assert!(opened > 0 && refused > 0);
}
