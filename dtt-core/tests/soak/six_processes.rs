//! Real processes that are stopped and killed get what the others published, in order. It takes minutes: `make soak`.

use std::{
    collections::HashMap,
    io::{BufRead, BufReader},
    process::{Child, ChildStdout, Command, Stdio},
    time::{Duration, Instant},
};

use dtt_core::{DeliveryConfig, EndpointId, Error, Event, JoinOptions, Node, Testnet, TopicConfig};
use rand::RngExt;

use crate::common::*;

const NAME: &str = "delivery";
/// The test that starts processes from its own program, and the variables that it sets for them.
const SPEAKERS: &str = "six_processes::six_processes_that_are_stopped_and_killed_hear_everything_in_order";
const BOOTSTRAP: &str = "DTT_TEST_BOOTSTRAP";
const SECONDS: &str = "DTT_TEST_SECONDS";

/// What one process heard of each session: the next number, and what was missed.
#[derive(Debug, Default)]
struct Record {
    next: HashMap<(EndpointId, u64), u64>,
    received: u64,
    missed: u64,
    /// Numbers that came out of order or twice, or are missing although nobody said so.
    wrong: u64,
}

impl Record {
    fn take(&mut self, event: Event) {
        match event {
            Event::Received(message) => {
                let origin = message.origin.expect("it is a private topic");
                let next = self.next.entry((origin.author, origin.session)).or_insert(origin.number);
                if *next != origin.number {
                    println!("wrong: {} of {} instead of {next}", origin.number, origin.author.fmt_short());
                    self.wrong += 1;
                }
                *next = origin.number + 1;
                self.received += 1;
            }
            Event::Missed { author, first, count, .. } => {
                println!("missed {count} of {author} from {first}");
                self.missed += count;
                // Only one session of an author speaks at a time.
                let sessions = self.next.iter_mut().filter(|((by, _), next)| *by == author && **next == first);
                sessions.for_each(|(_, next)| *next += count);
            }
            Event::Lagged(missed) => panic!("the reader was too slow: {missed:?}"),
            _ => {}
        }
    }
}

/// `make soak` asks for five minutes.
#[test]
fn six_processes_that_are_stopped_and_killed_hear_everything_in_order() {
    if let Ok(bootstrap) = std::env::var(BOOTSTRAP) {
        return runtime().block_on(speak(&bootstrap));
    }
    let seconds: u64 = std::env::var("DTT_SECONDS").map_or(25, |seconds| seconds.parse().unwrap());
    let testnet = Testnet::with_nodes(8).unwrap();
    let start = Instant::now();
    let speaker = || Speaker::start(&testnet, seconds.saturating_sub(start.elapsed().as_secs()));
    let mut speakers: Vec<Speaker> = (0..6).map(|_| speaker()).collect();
    std::thread::sleep(Duration::from_secs(5));
    let (mut rng, mut stopped, mut killed) = (rand::rng(), 0, false);
    while start.elapsed() < Duration::from_secs(seconds.saturating_sub(11)) {
        let place = rng.random_range(0..speakers.len());
        // First, so that its successor has time to join.
        if !killed {
            killed = true;
            speakers[place] = speaker();
            continue;
        }
        speakers[place].signal("-STOP");
        std::thread::sleep(Duration::from_millis(rng.random_range(1_000..10_000)));
        speakers[place].signal("-CONT");
        stopped += 1;
        std::thread::sleep(Duration::from_millis(rng.random_range(0..1_000)));
    }
    let reports: Vec<Report> = speakers.iter_mut().map(Speaker::report).collect();
    let sum = |of: fn(&Report) -> u64| reports.iter().map(of).sum::<u64>();
    println!(
        "{} s, {stopped} stops, one kill: {} messages heard, {} repaired, {} missed and told, {} wrong",
        start.elapsed().as_secs(),
        sum(|report| report.received),
        sum(|report| report.repaired),
        sum(|report| report.missed),
        sum(|report| report.wrong),
    );
    assert_eq!(sum(|report| report.wrong), 0);
    assert!(stopped > 0 && killed);
    // What the killed process had not sent yet is gone with it.
    let lives = |id: &String| reports.iter().any(|report| report.id == *id);
    let missed = reports.iter().flat_map(|report| &report.missed_of).filter(|(author, _)| lives(author));
    assert_eq!(missed.collect::<Vec<_>>(), []);
    assert!(reports.iter().filter(|report| report.said > 0).count() >= 4, "too few have joined in time");
    // To the last message, everybody heard everybody else who is still there.
    for report in &reports {
        // A process that joined too late has said nothing.
        for other in reports.iter().filter(|other| other.id != report.id && other.said > 0 && report.said > 0) {
            let heard = report.heard.get(&other.id);
            assert_eq!(heard, Some(&other.said), "of {} at {}", other.id, report.id);
        }
    }
}

/// What a process tells at its end.
#[derive(Debug, Default)]
struct Report {
    id: String,
    said: u64,
    received: u64,
    repaired: u64,
    missed: u64,
    wrong: u64,
    missed_of: HashMap<String, u64>,
    /// The next number of each author.
    heard: HashMap<String, u64>,
}

struct Speaker {
    process: Child,
    output: BufReader<ChildStdout>,
}

impl Speaker {
    fn start(testnet: &Testnet, seconds: u64) -> Self {
        let mut process = this_program()
            .args(["--exact", SPEAKERS, "--nocapture"])
            .env(BOOTSTRAP, testnet.bootstrap().join(","))
            .env(SECONDS, seconds.to_string())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        Self { process, output }
    }

    fn signal(&self, signal: &str) {
        let done = Command::new("kill").args([signal, &self.process.id().to_string()]).status().unwrap();
        assert!(done.success());
    }

    fn report(&mut self) -> Report {
        let mut report = Report::default();
        for line in (&mut self.output).lines().map_while(Result::ok) {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words[..] {
                ["wrong:", ..] => println!("{line}"),
                ["missed", count, "of", author, ..] => {
                    *report.missed_of.entry(author.to_owned()).or_default() += count.parse::<u64>().unwrap();
                }
                ["heard", who, next] => drop(report.heard.insert(who.to_owned(), next.parse().unwrap())),
                ["report", id, said, received, repaired, missed, wrong] => {
                    let number = |word: &str| word.parse().unwrap();
                    (report.id, report.said) = (id.to_owned(), number(said));
                    (report.received, report.repaired) = (number(received), number(repaired));
                    (report.missed, report.wrong) = (number(missed), number(wrong));
                }
                _ => {}
            }
        }
        assert!(self.process.wait().unwrap().success() && !report.id.is_empty(), "a process ended early");
        report
    }
}

impl Drop for Speaker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The other side of [`Speaker`]: it says a hundred messages a second, and listens for a while longer.
async fn speak(bootstrap: &str) {
    let seconds: u64 = std::env::var(SECONDS).unwrap().parse().unwrap();
    let end = Instant::now() + Duration::from_secs(seconds);
    let bootstrap: Vec<String> = bootstrap.split(',').map(str::to_owned).collect();
    let node = Node::spawn(Testnet::node_config_for(&bootstrap).build()).await.unwrap();
    // The log holds what is said within a minute. A process may be stopped for ten seconds, with a message that only it has.
    let config = Testnet::dht_config_for(&bootstrap);
    let delivery = DeliveryConfig::builder().log_size(16 << 20).gap_wait(Duration::from_secs(15)).build();
    let config = TopicConfig::builder().dht_config(config).delivery(delivery).event_capacity(1 << 16).build();
    let topic = node.join(NAME, SECRET, JoinOptions::default().config(config)).await.unwrap();
    let mut events = topic.subscribe();
    within(JOIN, topic.joined()).await.unwrap();
    let speaker = {
        let topic = topic.clone();
        tokio::spawn(async move {
            let mut said = 0;
            while Instant::now() < end {
                match topic.broadcast(format!("message {said}")).await {
                    Ok(()) => said += 1,
                    // The process may have been stopped for longer than a broadcast may take. The message has no number yet.
                    Err(Error::Timeout { .. }) => continue,
                    Err(error) => panic!("{error}"),
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            said
        })
    };
    let mut record = Record::default();
    // A neighbor is asked every ten seconds for what is missing at the end.
    let listens = tokio::time::sleep_until((end + Duration::from_secs(35)).into());
    tokio::pin!(listens);
    loop {
        tokio::select! {
            event = events.next() => record.take(event.unwrap()),
            () = &mut listens => break,
        }
    }
    let said: u64 = speaker.await.unwrap();
    for ((author, _), next) in &record.next {
        println!("heard {author} {next}");
    }
    let Record { received, missed, wrong, .. } = record;
    println!("report {} {said} {received} {} {missed} {wrong}", node.id(), topic.stats().repaired);
    node.close().await.unwrap();
    std::process::exit(0);
}
