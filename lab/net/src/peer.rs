//! A peer's process, and what it has printed.

use std::{
    collections::{BTreeSet, HashMap},
    net::Ipv4Addr,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};

use crate::{
    Host, Process, World,
    ways::Change,
    world::{log_to, program},
};

/// How long a program has to start.
const START_LIMIT: Duration = Duration::from_secs(20);

/// The implementation that a peer runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// dtt with its defaults, without services beside the DHT.
    Ours,
    /// The same with version 1 of the protocol.
    V1,
    /// The published peer implementation.
    Theirs,
}

impl Kind {
    /// Whether it is dtt, in either version. Only dtt has targets.
    pub fn is_ours(self) -> bool {
        self != Self::Theirs
    }

    /// Its name in the report.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ours => "dtt",
            Self::V1 => "dtt, version 1",
            Self::Theirs => "peer 0.3.5",
        }
    }

    /// The word for it in command lines and file names.
    pub fn word(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::V1 => "v1",
            Self::Theirs => "theirs",
        }
    }
}

/// The services that a peer uses beside the DHT.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Services {
    /// Nothing.
    #[default]
    None,
    /// A relay server, by its URL.
    Relay(String),
    /// The default services: iroh's public ones, which cannot be reached from the lab.
    Public,
}

impl Services {
    fn argument(&self) -> &str {
        match self {
            Self::None => "none",
            Self::Relay(url) => url,
            Self::Public => "public",
        }
    }
}

/// A peer on a host of its own. Its process ends when this is dropped.
#[derive(Debug)]
pub struct Peer {
    kind: Kind,
    index: u8,
    services: Services,
    options: Vec<String>,
    process: Process,
    host: Host,
    /// The time from the line to join until the first neighbor, as the peer itself measured it.
    joined: Option<Duration>,
    neighbors: BTreeSet<u8>,
    /// The neighbors that came and went, in order.
    changes: Vec<Change>,
    heard: HashMap<String, Instant>,
    /// The last number of each author's session.
    numbers: HashMap<(u8, u64), u64>,
    /// What came out of order, came twice, or was told as missed.
    faults: Vec<(Instant, Fault)>,
    /// How often others have fetched a payload from it, as it said last.
    served: Option<u64>,
    /// Its answer to the last question.
    answer: Option<String>,
}

/// What must not happen to the messages of a private topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A message came after a later one of its author.
    Disordered,
    /// A message came twice.
    Repeated,
    /// So many messages could not be had, and the peer was told.
    Missed(u64),
}

impl Peer {
    /// Starts a peer on a new host. It waits for the line to join.
    pub fn start(world: &World, kind: Kind, index: u8) -> Result<Self> {
        Self::start_with(world, kind, index, Services::None)
    }

    /// Starts a peer on a new host, with these services.
    pub fn start_with(world: &World, kind: Kind, index: u8, services: Services) -> Result<Self> {
        Self::start_on(world.host(Ipv4Addr::new(10, 77, 2, index))?, kind, index, services)
    }

    /// Starts a dtt peer on a new host, with options of the node as KEY=VALUE.
    pub fn start_with_options(world: &World, index: u8, options: &[&str]) -> Result<Self> {
        Self::start_on_with_options(world.host(Ipv4Addr::new(10, 77, 2, index))?, index, options)
    }

    /// Starts a dtt peer on a given host, with options of the node as KEY=VALUE.
    pub fn start_on_with_options(host: Host, index: u8, options: &[&str]) -> Result<Self> {
        let options = options.iter().copied().map(str::to_owned).collect();
        Self::begin(host, Kind::Ours, index, Services::None, options)
    }

    /// Starts a peer on a given host, with these services.
    pub fn start_on(host: Host, kind: Kind, index: u8, services: Services) -> Result<Self> {
        Self::begin(host, kind, index, services, Vec::new())
    }

    fn begin(host: Host, kind: Kind, index: u8, services: Services, options: Vec<String>) -> Result<Self> {
        let process = process(&host, kind, index, &services, &options)?;
        Ok(Self {
            kind,
            index,
            services,
            options,
            process,
            host,
            joined: None,
            neighbors: BTreeSet::new(),
            changes: Vec::new(),
            heard: HashMap::new(),
            numbers: HashMap::new(),
            faults: Vec::new(),
            served: None,
            answer: None,
        })
    }

    /// The number from which its key follows.
    pub fn index(&self) -> u8 {
        self.index
    }

    /// The implementation that it runs.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The host that it runs on.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// The host that it runs on, for changes.
    pub fn host_mut(&mut self) -> &mut Host {
        &mut self.host
    }

    /// Kills the process without a farewell.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Makes it leave, and waits until its process has ended.
    pub fn leave(&mut self) -> Result<()> {
        self.process.say("leave")?;
        self.process.ended()
    }

    /// How it found its first neighbor, as [`dtt_core::FirstNeighbors`] shows it.
    pub fn found_by(&mut self) -> Result<String> {
        self.ask("found")
    }

    /// Asks a dtt peer for its `address` or its `paths`, whether it has `stored` a record, `why` it is alone,
    /// what the `doctor` says, or how a `request INDEX BYTES` ends.
    pub fn ask(&mut self, question: &str) -> Result<String> {
        self.answer = None;
        self.process.say(question)?;
        loop {
            self.read()?;
            if let Some(answer) = self.answer.take() {
                return Ok(answer);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Gives it another key, which it uses from its next start on.
    pub fn take_key(&mut self, index: u8) {
        self.index = index;
    }

    /// Starts the process again, on the same host with the same key. It waits for the line to join.
    pub fn restart(&mut self) -> Result<()> {
        self.process = process(&self.host, self.kind, self.index, &self.services, &self.options)?;
        self.joined = None;
        self.neighbors.clear();
        self.changes.clear();
        self.heard.clear();
        self.numbers.clear();
        self.faults.clear();
        Ok(())
    }

    /// Tells it to join. The peer's clock starts.
    pub fn join(&mut self, topic: &str) -> Result<()> {
        self.process.say(&format!("join {topic}"))
    }

    /// Makes it broadcast a text without line breaks.
    pub fn say(&mut self, text: &str) -> Result<()> {
        self.process.say(&format!("say {text}"))
    }

    /// Makes it broadcast a text with so many bytes behind it.
    pub fn fill(&mut self, text: &str, bytes: usize) -> Result<()> {
        self.process.say(&format!("fill {bytes} {text}"))
    }

    /// How often others have fetched a payload from it.
    pub fn served(&mut self) -> Result<u64> {
        self.served = None;
        self.process.say("served")?;
        loop {
            self.read()?;
            if let Some(served) = self.served {
                return Ok(served);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// How long it took to join; `None` if it has not joined yet.
    pub fn joined(&mut self) -> Result<Option<Duration>> {
        self.read()?;
        Ok(self.joined)
    }

    /// Its current neighbors.
    pub fn neighbors(&mut self) -> Result<&BTreeSet<u8>> {
        self.read()?;
        Ok(&self.neighbors)
    }

    /// The neighbors that came and went since its start, in order.
    pub(crate) fn changes(&mut self) -> Result<&[Change]> {
        self.read()?;
        Ok(&self.changes)
    }

    /// When it first received a text.
    pub fn heard(&mut self, text: &str) -> Result<Option<Instant>> {
        self.read()?;
        Ok(self.heard.get(text).copied())
    }

    /// What went wrong with messages since its start, in order.
    pub(crate) fn faults(&mut self) -> Result<&[(Instant, Fault)]> {
        self.read()?;
        Ok(&self.faults)
    }

    /// When its first neighbor came.
    pub fn first_neighbor(&mut self) -> Result<Option<Instant>> {
        Ok(self.changes()?.first().map(|change| change.at))
    }

    /// Reads what it has printed so far.
    fn read(&mut self) -> Result<()> {
        while let Some(line) = self.process.line(Duration::ZERO)? {
            let (word, rest) = line.text.split_once(' ').unwrap_or((&line.text, ""));
            match word {
                "joined" => self.joined = Some(Duration::from_secs_f64(rest.parse()?)),
                "up" | "down" => {
                    self.change(Change { at: line.at, peer: self.index, neighbor: rest.parse()?, up: word == "up" })
                }
                "heard" => self.hear(line.at, rest)?,
                "missed" => self.faults.push((line.at, Fault::Missed(rest.parse()?))),
                "served" => self.served = Some(rest.parse()?),
                "answer" => self.answer = Some(rest.to_owned()),
                _ => anyhow::bail!("{} printed {:?}", self.process.name(), line.text),
            }
        }
        Ok(())
    }

    /// Notes a message: who wrote it, if it says that, and its text.
    fn hear(&mut self, at: Instant, said: &str) -> Result<()> {
        let (origin, text) = said.split_once(' ').context("a message without its origin")?;
        if let [author, session, number] = origin.split('/').collect::<Vec<_>>()[..] {
            let (voice, number) = ((author.parse()?, session.parse()?), number.parse()?);
            let last = self.numbers.entry(voice).or_insert(number);
            if self.heard.contains_key(text) {
                self.faults.push((at, Fault::Repeated));
            } else if number < *last {
                self.faults.push((at, Fault::Disordered));
            }
            *last = number.max(*last);
        }
        self.heard.entry(text.to_owned()).or_insert(at);
        Ok(())
    }

    fn change(&mut self, change: Change) {
        if change.up {
            self.neighbors.insert(change.neighbor);
        } else {
            self.neighbors.remove(&change.neighbor);
        }
        self.changes.push(change);
    }
}

fn process(host: &Host, kind: Kind, index: u8, services: &Services, options: &[String]) -> Result<Process> {
    let mut command = host.namespace().command(program());
    command.args(["peer", kind.word(), &index.to_string(), services.argument()]).args(options);
    log_to(&mut command, &format!("{}-{index}-{}", kind.word(), host.namespace().name()))?;
    let mut process = Process::start(command, format!("{} {index}", kind.name()))?;
    process.wait_for("ready", START_LIMIT).context("is dtt-lab-net built?")?;
    Ok(process)
}
