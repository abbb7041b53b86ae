//! Members as processes, and who of them has heard whom, and when.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::Result;

use super::Place;
use crate::Process;

/// One member, and what it has heard.
#[derive(Debug)]
struct Member {
    process: Process,
    /// No other living member has it.
    seat: usize,
    started: Instant,
    joined: Option<Instant>,
    heard: BTreeMap<String, Vec<Instant>>,
    missed: u64,
}

/// Members of one topic.
#[derive(Debug)]
pub struct Swarm {
    program: PathBuf,
    topic: String,
    pause: Duration,
    members: BTreeMap<String, Member>,
    started: usize,
    // Dropped last: members run there.
    place: Place,
}

impl Swarm {
    /// A swarm without any member yet. `program` is started with `hearing member` and the arguments of [`super::be_member`].
    pub fn new(program: &Path, place: Place, pause: Duration) -> Self {
        Self { program: program.into(), topic: "0".into(), pause, members: BTreeMap::new(), started: 0, place }
    }

    /// Kills all members and goes on with another topic.
    pub fn begin_anew(&mut self) {
        self.members.clear();
        self.topic = self.started.to_string();
    }

    /// Starts a member, and returns its name.
    pub fn start(&mut self) -> Result<String> {
        self.start_saying(self.pause)
    }

    /// Starts a member that only listens.
    pub fn start_listener(&mut self) -> Result<String> {
        self.start_saying(Duration::ZERO)
    }

    fn start_saying(&mut self, pause: Duration) -> Result<String> {
        let name = format!("m{}", self.started);
        self.started += 1;
        let seat = (0..).find(|seat| self.members.values().all(|member| member.seat != *seat)).unwrap_or_default();
        let mut command = self.place.command(&self.program, seat)?;
        command.args(["hearing", "member", &self.place.bootstrap(), &self.topic, &name]);
        command.arg(pause.as_millis().to_string());
        let process = Process::start(command, &name)?;
        let member = Member { process, seat, started: Instant::now(), joined: None, heard: BTreeMap::new(), missed: 0 };
        self.members.insert(name.clone(), member);
        Ok(name)
    }

    /// Kills a member: it says no goodbye.
    pub fn kill(&mut self, name: &str) {
        self.members.remove(name);
    }

    /// The names of all living members.
    pub fn names(&self) -> Vec<String> {
        self.members.keys().cloned().collect()
    }

    /// Lets time pass, and takes in what the members print.
    pub fn listen(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        loop {
            for member in self.members.values_mut() {
                while let Some(line) = member.process.line(Duration::ZERO)? {
                    match line.text.split_once(' ') {
                        Some(("heard" | "replayed", name)) => {
                            member.heard.entry(name.into()).or_default().push(line.at)
                        }
                        Some(("missed", count)) => member.missed += count.parse::<u64>()?,
                        _ => member.joined = Some(line.at),
                    }
                }
            }
            if Instant::now() >= end {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// When the last of the living members joined. `None` if one of them has not.
    pub fn last_joined(&self) -> Option<Instant> {
        self.members.values().map(|member| member.joined).collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    /// How many messages these members were told that they have missed.
    pub fn missed(&self, names: &[String]) -> u64 {
        names.iter().map(|name| self.members[name].missed).sum()
    }

    /// How long each of these members did not hear another of them, at the most: in the middle, or until now.
    pub fn longest_silence(&self, names: &[String]) -> Duration {
        let silences = self.pairs(names).map(|(listener, speaker)| {
            let heard = self.heard(listener, speaker);
            let last = heard.last().copied().unwrap_or(self.members[listener].started);
            heard.windows(2).map(|pair| pair[1] - pair[0]).fold(last.elapsed(), Duration::max)
        });
        silences.max().unwrap_or_default()
    }

    /// How long after `since` somebody who lives was deaf to another one last.
    pub fn deaf_until(&self, since: Instant) -> Duration {
        let (patience, names) = (self.pause * 2 + self.place.lateness(), self.names());
        let ends = self.pairs(&names).map(|(listener, speaker)| {
            let heard = self.heard(listener, speaker);
            let begin = self.members[listener].started.max(self.members[speaker].started);
            let Some(first) = heard.first().copied() else { return Instant::now() };
            let gaps = heard.windows(2).filter(|pair| pair[1] - pair[0] > patience).map(|pair| pair[1]);
            let now = Instant::now();
            let still = heard.last().filter(|last| now - **last > patience).map(|_| now);
            // What was before does not count.
            let is_newcomer = begin >= since;
            gaps.chain(still).chain(is_newcomer.then_some(first)).max().unwrap_or(since)
        });
        ends.max().map_or(Duration::ZERO, |end| end.saturating_duration_since(since))
    }

    /// Who is deaf to whom now, for the text of an error.
    pub fn deaf(&self) -> String {
        let names = self.names();
        let is_deaf = |listener: &str, speaker: &str| {
            self.heard(listener, speaker).last().is_none_or(|last| last.elapsed() > self.pause * 3)
        };
        let pairs = self.pairs(&names).filter(|(listener, speaker)| is_deaf(listener, speaker));
        pairs.map(|(listener, speaker)| format!("{listener} to {speaker}")).collect::<Vec<_>>().join(", ")
    }

    /// Whether every living member has heard every other one.
    pub fn all_have_heard_all(&self) -> bool {
        let names = self.names();
        self.pairs(&names).all(|(listener, speaker)| !self.heard(listener, speaker).is_empty())
    }

    /// When the last pair of living members heard each other for the first time.
    pub fn last_first_heard(&self) -> Option<Instant> {
        let names = self.names();
        let first = self.pairs(&names).map(|(listener, speaker)| self.heard(listener, speaker).first().copied());
        first.collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    fn heard(&self, listener: &str, speaker: &str) -> &[Instant] {
        self.members[listener].heard.get(speaker).map_or(&[], |heard| heard)
    }

    fn pairs<'a>(&self, names: &'a [String]) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        names.iter().flat_map(move |one| {
            names.iter().filter(move |other| *other != one).map(move |other| (one.as_str(), other.as_str()))
        })
    }
}
