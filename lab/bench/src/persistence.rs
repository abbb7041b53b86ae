//! What a topic's log costs, and how fast members catch up: `dtt-lab-bench log`.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use dtt_core::{Event, Events, JoinOptions, LogConfig, Node, Testnet, Topic, TopicConfig};
use tokio::{task::JoinSet, time::sleep};

const LOGGED: u32 = 100_000;
const SIZE: usize = 200;
const AWAY: u32 = 10_000;
const MANY: u32 = 1_000_000;
/// Messages by which a delay is measured.
const PROBES: u32 = 200;
const PAUSE: Duration = Duration::from_millis(5);

/// The log of a member in a folder of its own.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn options(dht: dtt_core::DhtConfig, path: Option<PathBuf>) -> JoinOptions {
    let log = LogConfig::builder().path(path).size(1 << 30).build();
    JoinOptions::default().config(TopicConfig::builder().dht_config(dht).log(log).build())
}

async fn member(testnet: &Testnet, path: Option<PathBuf>) -> Result<(Node, Topic)> {
    let node = Node::spawn(testnet.node_config()).await?;
    let topic = node.join("log", b"secret", options(testnet.dht_config(), path)).await?;
    Ok((node, topic))
}

async fn say(topic: &Topic, count: u32) -> Result<()> {
    for _ in 0..count {
        topic.broadcast(vec![7; SIZE]).await?;
    }
    Ok(())
}

/// Takes so many messages, and checks that those of an author come in their order, once.
async fn hear(events: &mut Events, count: u32) -> Result<u64> {
    let (mut last, mut cursor) = (std::collections::HashMap::new(), 0);
    let mut heard = 0;
    while heard < count {
        match events.next().await.context("the topic has closed")? {
            Event::Received(message) => {
                let origin = message.origin.context("a message without an author")?;
                let before = last.insert((origin.author, origin.session), origin.number);
                ensure!(
                    before.is_none_or(|before| before < origin.number),
                    "a message came twice, or in the wrong order"
                );
                (heard, cursor) = (heard + 1, message.cursor.unwrap_or_default());
            }
            Event::Missed { count, .. } => anyhow::bail!("{count} messages are missing"),
            _ => {}
        }
    }
    Ok(cursor)
}

/// The median delay of messages from one member to another.
async fn delay(from: &Topic, to: &Topic) -> Result<f64> {
    let (mut events, mut delays) = (to.subscribe_beside(), Vec::new());
    for probe in 0..PROBES {
        let said = Instant::now();
        from.broadcast(probe.to_le_bytes().to_vec()).await?;
        while !matches!(events.next().await.context("closed")?, Event::Received(message) if message.content[..] == probe.to_le_bytes())
        {
        }
        delays.push(said.elapsed().as_secs_f64() * 1e3);
        sleep(PAUSE).await;
    }
    Ok(crate::median::median(delays))
}

async fn newcomer(folder: &Folder) -> Result<()> {
    let testnet = Testnet::new()?;
    let mut members = Vec::new();
    for name in ["a", "b", "c"] {
        members.push(member(&testnet, Some(folder.0.join(name))).await?);
    }
    for (_, topic) in &members {
        topic.joined().await?;
    }
    // In one task, the first author would keep the others from running.
    let mut authors = JoinSet::new();
    for (at, (_, topic)) in members.iter().cloned().enumerate() {
        authors.spawn(async move { say(&topic, LOGGED / 3 + u32::from(at == 0)).await });
    }
    authors.join_all().await.into_iter().collect::<Result<()>>()?;
    for (_, topic) in &members {
        hear(&mut topic.subscribe_after(0)?, LOGGED).await?;
    }
    let usual = delay(&members[0].1, &members[1].1).await?;
    let begin = Instant::now();
    let (_fourth, topic) = member(&testnet, Some(folder.0.join("d"))).await?;
    let mut events = topic.subscribe_after(0)?;
    let (heard, meanwhile) = tokio::join!(
        async {
            hear(&mut events, LOGGED).await?;
            anyhow::Ok(begin.elapsed().as_secs_f64())
        },
        delay(&members[0].1, &members[1].1)
    );
    println!("| a newcomer gets {LOGGED} messages | {:.1} s | 20 s |", heard?);
    println!("| delay of new messages meanwhile, and before | {:.2} ms, {usual:.2} ms | 2 times |", meanwhile?);
    Ok(())
}

async fn away(folder: &Folder) -> Result<()> {
    let testnet = Testnet::new()?;
    let (author, one) = member(&testnet, Some(folder.0.join("e"))).await?;
    let (_stays, two) = member(&testnet, Some(folder.0.join("f"))).await?;
    let (leaves, three) = member(&testnet, Some(folder.0.join("g"))).await?;
    tokio::try_join!(one.joined(), two.joined(), three.joined())?;
    say(&one, 10).await?;
    let cursor = hear(&mut three.subscribe_after(0)?, 10).await?;
    leaves.close().await?;
    say(&one, AWAY).await?;
    hear(&mut two.subscribe_after(0)?, AWAY + 10).await?;
    author.close().await?;
    let begin = Instant::now();
    let (_back, three) = member(&testnet, Some(folder.0.join("g"))).await?;
    let mut events = three.subscribe_after(cursor)?;
    three.joined().await?;
    let joined = begin.elapsed().as_secs_f64();
    hear(&mut events, AWAY).await?;
    let all = begin.elapsed().as_secs_f64();
    println!(
        "| who was away gets {AWAY} messages of an author who has left, after joining ({joined:.1} s) | {:.1} s | 3 s |",
        all - joined
    );
    Ok(())
}

/// Messages a second.
async fn throughput(paths: [Option<PathBuf>; 2]) -> Result<f64> {
    let testnet = Testnet::new()?;
    let [first, second] = paths;
    let ((_a, one), (_b, two)) = (member(&testnet, first).await?, member(&testnet, second).await?);
    tokio::try_join!(one.joined(), two.joined())?;
    let mut events = two.subscribe();
    let begin = Instant::now();
    let (said, heard) = tokio::join!(say(&one, LOGGED), hear(&mut events, LOGGED));
    said?;
    heard?;
    Ok(f64::from(LOGGED) / begin.elapsed().as_secs_f64())
}

async fn many(folder: &Folder) -> Result<()> {
    let testnet = Testnet::new()?;
    let path = folder.0.join("many");
    {
        let (node, topic) = member(&testnet, Some(path.clone())).await?;
        say(&topic, MANY).await?;
        node.close().await?;
    }
    let size = std::fs::metadata(&path)?.len() as f64 / 1e6;
    let (_other, other) = member(&testnet, None).await?;
    let start = |path: &Path| {
        let child = Command::new(std::env::current_exe()?)
            .args(["log-start", &testnet.bootstrap().join(",")])
            .arg(path)
            .output()?;
        let text = String::from_utf8(child.stdout)?;
        let numbers: Vec<f64> = text.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        ensure!(numbers.len() == 2, "the start failed: {}", String::from_utf8_lossy(&child.stderr));
        Ok((numbers[0], numbers[1]))
    };
    let (empty, full) = tokio::task::block_in_place(|| {
        let (mut empty, mut full) = (Vec::new(), Vec::new());
        for run in 0..5 {
            empty.push(start(&folder.0.join(format!("empty{run}")))?);
            full.push(start(&path)?);
        }
        anyhow::Ok((empty, full))
    })?;
    drop(other);
    let median = |runs: &[(f64, f64)], of: fn(&(f64, f64)) -> f64| crate::median::median(runs.iter().map(of).collect());
    let (time, memory) = (|run: &(f64, f64)| run.0, |run: &(f64, f64)| run.1);
    println!(
        "| a log of {MANY} messages ({size:.0} MB): start until joined, more than with an empty one | {:.2} s | 0.5 s |",
        median(&full, time) - median(&empty, time)
    );
    println!(
        "| its memory, more than with an empty one | {:.1} MB | 20 MB |",
        median(&full, memory) - median(&empty, memory)
    );
    Ok(())
}

/// A process that joins with a log. Prints the seconds that it took, and its memory in MB.
pub(crate) async fn start(bootstrap: &str, path: &str) -> Result<()> {
    let dht = Testnet::dht_config_for(&bootstrap.split(',').map(str::to_owned).collect::<Vec<_>>());
    let config = dtt_core::NodeConfig::builder()
        .relays(dtt_core::Relays::Disabled)
        .address_lookups(dtt_core::AddressLookups::Disabled);
    let begin = Instant::now();
    let node = Node::spawn(config.build()).await?;
    let topic = node.join("log", b"secret", options(dht, Some(path.into()))).await?;
    topic.joined().await?;
    let seconds = begin.elapsed().as_secs_f64();
    sleep(Duration::from_secs(1)).await;
    let status = std::fs::read_to_string("/proc/self/status")?;
    let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
    println!("{seconds} {}", memory.trim().trim_end_matches(" kB").parse::<f64>()? / 1e3);
    node.close().await?;
    Ok(())
}

pub(crate) async fn run() -> Result<()> {
    let folder = Folder(std::env::temp_dir().join(format!("dtt-bench-log-{}", std::process::id())));
    std::fs::create_dir_all(&folder.0)?;
    println!("| log | measured | must |\n|---|--:|--:|");
    newcomer(&folder).await?;
    away(&folder).await?;
    let (mut with, mut without) = (Vec::new(), Vec::new());
    for run in 0..5 {
        with.push(throughput([Some(folder.0.join(format!("h{run}"))), Some(folder.0.join(format!("i{run}")))]).await?);
        without.push(throughput([None, None]).await?);
    }
    let (with, without) = (crate::median::median(with), crate::median::median(without));
    println!("| messages a second with a log and without | {with:.0}, {without:.0}: {:.2} | 0.8 |", with / without);
    many(&folder).await
}
