//! `make demo`: a DHT on loopback, and peers in separate processes. The peers know nothing but a name and a secret,
//! find each other, and receive each other's messages. The demo ends with 0 only if every peer has received messages of
//! every other one.
//!
//! usage: demo [NAME=COMMAND ...] [--acts]     (each peer's command; three Rust peers if there is none)
//!
//! With `--acts`, that meeting is only summed up. Processes of `demo-member` then show a kill, a return and a wrong secret.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::{ExitCode, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use dtt_core::Testnet;
use dtt_examples::{Usage, finish};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdin, Command},
    sync::mpsc,
};

/// Ends a demo that hangs. Every step waits for an event.
const LIMIT: Duration = Duration::from_secs(300);
const SECRET: &str = "what the members share";
const ACTS: &str = "--acts";

/// How much of the peers' meeting is printed.
#[derive(Clone, Copy, PartialEq)]
enum Detail {
    EveryStep,
    Summary,
}

#[tokio::main]
async fn main() -> ExitCode {
    finish(run().await)
}

async fn run() -> Result<()> {
    let commands = commands()?;
    let testnet = Testnet::new()?;
    println!("A DHT of {} nodes runs on 127.0.0.1.", testnet.bootstrap().len());

    if !std::env::args_os().any(|argument| argument == ACTS) {
        println!(
            "{} processes start. Each knows the topic's name, a secret, and how to enter the DHT.\n",
            commands.len()
        );
        return meet(&commands, &testnet, Detail::EveryStep).await;
    }

    let start = Instant::now();
    println!("\n1. Processes find each other by a topic's name and a secret, with no broker.");
    meet(&commands, &testnet, Detail::Summary).await?;
    acts(&testnet).await?;

    println!("\nEvery act passed its check, in {:.1} s. Next, try: make test", start.elapsed().as_secs_f64());
    Ok(())
}

async fn meet(commands: &BTreeMap<String, Vec<String>>, testnet: &Testnet, detail: Detail) -> Result<()> {
    let start = Instant::now();
    let topic = format!("demo {}", std::process::id());

    let (tell, mut told) = mpsc::unbounded_channel();
    let mut peers = Vec::new();
    for (name, command) in commands {
        peers.push(Peer::start(name, command, &topic, SECRET, testnet.bootstrap(), tell.clone())?);
    }
    drop(tell);

    let names: BTreeSet<&String> = commands.keys().collect();
    let mut heard: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let complete = |heard: &BTreeMap<String, BTreeSet<String>>| {
        names.iter().all(|name| heard.get(*name).is_some_and(|others| others.len() == names.len() - 1))
    };
    if detail == Detail::EveryStep {
        println!("{:>9}  {:<8} ", "time", "peer");
    }
    let watch = async {
        while !complete(&heard) {
            let (name, line) = told.recv().await.context("a peer ended before it had heard all the others")?;
            if detail == Detail::EveryStep {
                println!("{:>6} ms  {name:<8} {}", start.elapsed().as_millis(), describe(&line));
            }
            if let Some(other) = line.strip_prefix("heard ")
                && *other != *name
                && names.contains(&other.to_owned())
            {
                heard.entry(name).or_default().insert(other.to_owned());
            }
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(LIMIT, watch)
        .await
        .with_context(|| format!("not every peer heard every other within {LIMIT:?}"))??;

    let millis = start.elapsed().as_millis();
    match detail {
        Detail::EveryStep => println!("\nEvery peer has heard every other after {millis} ms."),
        Detail::Summary => {
            let names: Vec<&str> = commands.keys().map(String::as_str).collect();
            println!("   {}: each has heard every other after {millis} ms", names.join(", "));
        }
    }

    for peer in peers {
        peer.end().await?;
    }
    Ok(())
}

async fn acts(testnet: &Testnet) -> Result<()> {
    let folder = Folder::create()?;
    let start = |name, secret| Member::start(name, secret, &folder.0, testnet);

    println!("2. sam, tess and uma share another topic. Each keeps a log on disk.");
    let mut sam = start("sam", SECRET)?;
    sam.expect("alone").await?;
    let mut tess = start("tess", SECRET)?;
    let mut uma = start("uma", SECRET)?;
    tess.searched().await?;
    uma.searched().await?;
    sam.tell("the pump is on", &mut [&mut tess, &mut uma]).await?;
    tess.tell("the tank is at 20 %", &mut [&mut sam, &mut uma]).await?;

    // It runs during all further acts, so that it has as much time to find the members as sam needs to return.
    let mut mallory = start("mallory", "a wrong guess")?;
    mallory.publish("turn the pump off").await?;

    println!("3. sam, the first member, is killed. The others go on.");
    sam.peer.child.kill().await?;
    let missed = ["the tank is at 60 %", "the tank is full"];
    for text in missed {
        tess.tell(text, &mut [&mut uma]).await?;
    }

    println!("4. sam starts again with its log, and gets what it missed, once and in order.");
    let mut sam = start("sam", SECRET)?;
    sam.searched().await?;
    for text in missed {
        hear("tess", text, &mut [&mut sam]).await?;
    }
    sam.tell("the pump is off", &mut [&mut tess, &mut uma]).await?;

    println!("5. mallory knows the topic's name, but has a wrong secret.");
    mallory.expect("alone").await?;
    uma.tell("the gate's code is 4711", &mut [&mut sam, &mut tess]).await?;
    tokio::try_join!(mallory.end(), sam.end(), tess.end(), uma.end())?;
    println!("   mallory found nobody, heard nothing, and was heard by nobody");
    Ok(())
}

/// Checks that this is the next message of each listener.
async fn hear(author: &str, text: &str, listeners: &mut [&mut Member]) -> Result<()> {
    let mut names = Vec::new();
    for listener in listeners {
        listener.expect(&format!("heard {author}: {text}")).await?;
        names.push(listener.peer.name.as_str());
    }

    println!("   {author:<4} -> {:<10} {text:?}", names.join(", "));
    Ok(())
}

/// A process of `demo-member`. Every line that it prints is checked.
struct Member {
    peer: Peer,
    lines: mpsc::UnboundedReceiver<(String, String)>,
}

impl Member {
    fn start(name: &str, secret: &str, folder: &Path, testnet: &Testnet) -> Result<Self> {
        let folder = folder.to_str().context("the path of the temporary folder is not UTF-8")?;
        let command = [beside("demo-member")?, folder.to_owned()];
        let (tell, lines) = mpsc::unbounded_channel();
        let peer = Peer::start(name, &command, "waterworks", secret, testnet.bootstrap(), tell)?;
        Ok(Self { peer, lines })
    }

    async fn line(&mut self) -> Result<String> {
        let name = &self.peer.name;
        match tokio::time::timeout(LIMIT, self.lines.recv()).await {
            Ok(Some((_, line))) => Ok(line),
            Ok(None) => bail!("{name} ended too early"),
            Err(_) => bail!("{name} reported nothing within {LIMIT:?}"),
        }
    }

    async fn expect(&mut self, expected: &str) -> Result<()> {
        let line = self.line().await?;
        ensure!(line == expected, "{} reported {line:?} instead of {expected:?}", self.peer.name);
        Ok(())
    }

    /// On a busy machine a first search may miss the others, and a later one finds them.
    async fn searched(&mut self) -> Result<()> {
        let line = self.line().await?;
        ensure!(line == "found" || line == "alone", "{} reported {line:?} before its search", self.peer.name);
        Ok(())
    }

    async fn publish(&mut self, text: &str) -> Result<()> {
        let written = self.peer.input.write_all(format!("{text}\n").as_bytes()).await;
        written.with_context(|| format!("{} takes no input", self.peer.name))
    }

    async fn tell(&mut self, text: &str, listeners: &mut [&mut Member]) -> Result<()> {
        self.publish(text).await?;
        hear(&self.peer.name, text, listeners).await
    }

    async fn end(mut self) -> Result<()> {
        self.peer.end().await?;
        if let Some((name, line)) = self.lines.recv().await {
            bail!("{name} also reported {line:?}");
        }
        Ok(())
    }
}

/// A temporary folder for the members' logs.
struct Folder(PathBuf);

impl Folder {
    fn create() -> Result<Self> {
        let nanos = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        let path = std::env::temp_dir().join(format!("dtt-demo-{}-{nanos}", std::process::id()));
        std::fs::create_dir(&path).with_context(|| format!("{} cannot be created", path.display()))?;
        Ok(Self(path))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// The path of a program next to this one.
fn beside(program: &str) -> Result<String> {
    let path = std::env::current_exe()?.with_file_name(program);
    Ok(path.to_str().context("the path of this program is not UTF-8")?.to_owned())
}

/// The commands of the peers: those that were given, or three times the program next to this one.
fn commands() -> Result<BTreeMap<String, Vec<String>>> {
    let mut commands = BTreeMap::new();
    let usage = || Usage("demo [NAME=COMMAND ...] [--acts]     (two peers at least)");
    for argument in std::env::args_os().skip(1).filter(|argument| argument != ACTS) {
        let argument = argument.into_string().map_err(|_| usage())?;
        let (name, command) = argument.split_once('=').ok_or_else(usage)?;
        // The path of a program may contain spaces.
        let words = if Path::new(command).is_file() { vec![command] } else { command.split_whitespace().collect() };
        commands.insert(name.to_owned(), words.into_iter().map(str::to_owned).collect());
    }
    if commands.is_empty() {
        let command = vec![beside("demo-peer")?];
        commands.extend(["alice", "bob", "carol"].map(|name| (name.to_owned(), command.clone())));
    }
    if commands.len() < 2 {
        return Err(usage().into());
    }
    Ok(commands)
}

fn describe(line: &str) -> String {
    match line.split_once(' ') {
        Some(("heard", name)) => format!("heard {name}"),
        _ => match line {
            "published" => "published its sealed record in the DHT".into(),
            "found" => "found a record and opened it".into(),
            "dialed" => "dialed the node that the record names".into(),
            "joined" => "joined: it has a neighbor".into(),
            other => other.into(),
        },
    }
}

struct Peer {
    name: String,
    child: Child,
    input: ChildStdin,
}

impl Peer {
    fn start(
        name: &str,
        command: &[String],
        topic: &str,
        secret: &str,
        bootstrap: &[String],
        tell: mpsc::UnboundedSender<(String, String)>,
    ) -> Result<Self> {
        let (program, arguments) = command.split_first().context("a peer's command is empty")?;
        let mut child = Command::new(program)
            .args(arguments)
            .args([name, topic, &bootstrap.join(",")])
            .env("DTT_DEMO_SECRET", secret)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("{program} does not start"))?;
        let input = child.stdin.take().context("no input")?;
        let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        let name = name.to_owned();
        tokio::spawn({
            let name = name.clone();
            async move {
                while let Ok(Some(line)) = lines.next_line().await {
                    let _ = tell.send((name.clone(), line));
                }
            }
        });
        Ok(Self { name, child, input })
    }

    /// Ends the peer's input. The peer then has to end by itself, without an error.
    async fn end(mut self) -> Result<()> {
        drop(self.input);
        let status = tokio::time::timeout(Duration::from_secs(60), self.child.wait())
            .await
            .with_context(|| format!("{} does not end", self.name))??;
        if !status.success() {
            bail!("{} ended with {status}", self.name);
        }
        Ok(())
    }
}
