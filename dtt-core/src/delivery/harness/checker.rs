//! Holds what members tell their programs against `docs/reference/guarantees.md`. It sees only events, answers and disks, and panics on a fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{event::Event, log::MemoryLog};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    config::DeliveryConfig,
};

pub(crate) type MessageId = (SessionId, u64);

/// For so long after a connection has ended, a member may not have noticed that, or not have dialed again.
const RECOVERY: Millis = 3000;

/// The options that the guarantees depend on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Profile {
    id: PeerId,
    /// Whether its confirmations count.
    confirms: bool,
    in_order: bool,
    wants_history: bool,
    history: usize,
    max_payload: usize,
    trims: bool,
}

impl Profile {
    pub(super) fn of(id: PeerId, delivery: &DeliveryConfig, log: Option<usize>) -> Self {
        Self {
            id,
            confirms: !delivery.publish_only(),
            in_order: delivery.in_order(),
            wants_history: delivery.history() > 0 || !delivery.history_age().is_zero(),
            history: delivery.history(),
            max_payload: delivery.max_payload(),
            trims: log.is_some_and(|messages| messages < usize::MAX),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Call {
    Confirm(MessageId, usize),
    Sync,
}

/// How often the runs have reached what the rules are about.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tally {
    pub(crate) fetched: u64,
    pub(crate) gaps: u64,
    pub(crate) late: u64,
    pub(crate) lags: u64,
    pub(crate) history_ends: u64,
    pub(crate) confirmed: u64,
    pub(crate) confirmed_twice: u64,
    pub(crate) synced: u64,
    pub(crate) not_synced: u64,
}

/// What a live subscriber or the reader of a log has got.
#[derive(Debug, Default)]
struct Reader {
    events: Vec<Event>,
    delivered: BTreeSet<MessageId>,
    reported: BTreeMap<SessionId, Ranges>,
    has_lagged: bool,
}

#[derive(Debug)]
struct Process {
    started: Millis,
    /// When its first neighbor came.
    connected: Option<Millis>,
    live: Reader,
    /// Whether `HistoryEnd` has come to the live subscriber, and to the reader of the log.
    has_history: bool,
    has_log_history: bool,
    calls: BTreeMap<u64, (Millis, Call, Vec<MessageId>)>,
    /// Its messages that no `sync` has answered for.
    unanswered: Vec<MessageId>,
}

#[derive(Debug)]
struct Disk {
    owner: usize,
    log: Arc<MemoryLog>,
    reader: Reader,
    stored_at: BTreeMap<MessageId, Millis>,
    /// The start of the first process that has caught up.
    started: Option<Millis>,
    /// When its last process stopped. `None` while one runs.
    stopped: Option<Millis>,
}

#[derive(Debug)]
struct Node {
    profile: Profile,
    process: Option<Process>,
    disk: Option<usize>,
}

#[derive(Debug, Clone, Copy)]
struct Published {
    at: Millis,
    author: usize,
    size: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Checker {
    pub(crate) tally: Tally,
    pub(crate) answers: BTreeMap<u64, bool>,
    /// Once a member has lied, only the guarantees hold that do not assume correct members.
    pub(crate) has_faulty_member: bool,
    nodes: Vec<Node>,
    /// Also those that were replaced.
    disks: Vec<Disk>,
    /// The pairs of neighbors, each with the time since which their connection has been steady.
    links: BTreeMap<(usize, usize), Millis>,
    published: BTreeMap<MessageId, Published>,
    /// The messages that a member without a log has delivered.
    delivered: BTreeSet<MessageId>,
    calls: u64,
}

impl Reader {
    fn accounts_for(&self, message: &MessageId) -> bool {
        self.delivered.contains(message) || self.was_told_of(message) || self.has_lagged
    }

    fn was_told_of(&self, (id, number): &MessageId) -> bool {
        self.reported.get(id).is_some_and(|reported| reported.contains(*number))
    }

    /// Guarantees 1 and 2, and that a report names no message which the reader has had.
    fn read(&mut self, name: &str, event: Event, in_order: bool) {
        match event {
            Event::Message { id, number, is_late } => {
                let later = (id, number)..=(SessionId { session: u64::MAX, ..id }, u64::MAX);
                let overtaker = self.delivered.range(later).next().filter(|_| in_order && !is_late).copied();
                assert!(self.delivered.insert((id, number)), "{name} gets {event:?} twice");
                assert!(overtaker.is_none(), "{name} gets {event:?} after {overtaker:?}");
                assert!(is_late || !self.was_told_of(&(id, number)), "{name} gets {event:?} after its gap");
            }
            Event::Gap { id, first, end } => {
                let had = self.delivered.range((id, first)..(id, end)).next();
                assert!(had.is_none(), "{name} gets {event:?}, and has had {had:?}");
                let reported = self.reported.entry(id).or_default();
                assert!(reported.within(&Ranges::of(first, end)).is_empty(), "{name} gets a part of {event:?} twice");
                reported.insert_range(first, end);
            }
            Event::Lagged => self.has_lagged = true,
            Event::HistoryEnd => {}
        }
        self.events.push(event);
    }
}

/// What happens in the swarm.
impl Checker {
    pub(super) fn add(&mut self, profile: Profile) {
        self.nodes.push(Node { profile, process: None, disk: None });
    }

    pub(super) fn new_log(&mut self, owner: usize, log: Arc<MemoryLog>) {
        self.nodes[owner].disk = Some(self.disks.len());
        let reader = Reader::default();
        self.disks.push(Disk { owner, log, reader, stored_at: BTreeMap::new(), started: None, stopped: None });
    }

    pub(super) fn started(&mut self, now: Millis, at: usize) {
        let node = &mut self.nodes[at];
        node.process = Some(Process {
            started: now,
            connected: None,
            live: Reader::default(),
            has_history: false,
            has_log_history: false,
            calls: BTreeMap::new(),
            unanswered: Vec::new(),
        });
        if let Some(disk) = node.disk {
            self.disks[disk].stopped = None;
        }
    }

    pub(super) fn stopped(&mut self, now: Millis, at: usize) {
        self.nodes[at].process = None;
        if let Some(disk) = self.nodes[at].disk {
            self.disks[disk].stopped = Some(now);
        }
    }

    pub(super) fn linked(&mut self, now: Millis, one: usize, other: usize) {
        self.links.insert(pair(one, other), now);
        for at in [one, other] {
            self.process_mut(at).connected.get_or_insert(now);
        }
    }

    /// Returns whether the two were neighbors.
    pub(super) fn unlinked(&mut self, one: usize, other: usize) -> bool {
        self.links.remove(&pair(one, other)).is_some()
    }

    /// The streams between two members have ended. Returns whether the two are neighbors.
    pub(super) fn disturbed(&mut self, now: Millis, one: usize, other: usize) -> bool {
        self.links.get_mut(&pair(one, other)).map(|since| *since = now + RECOVERY).is_some()
    }

    pub(super) fn are_linked(&self, one: usize, other: usize) -> bool {
        self.links.contains_key(&pair(one, other))
    }

    pub(super) fn published(&mut self, now: Millis, author: usize, message: MessageId, size: usize) {
        self.published.insert(message, Published { at: now, author, size });
        self.process_mut(author).unanswered.push(message);
    }

    /// The messages of a member's key, from all of its processes.
    pub(super) fn messages_of(&self, author: usize) -> Vec<MessageId> {
        self.published.iter().filter(|(_, it)| it.author == author).map(|(message, _)| *message).collect()
    }

    /// Returns the number of the call, if the member runs.
    pub(super) fn called(&mut self, now: Millis, at: usize, call: Call) -> Option<u64> {
        let process = self.nodes[at].process.as_mut()?;
        self.calls += 1;
        process.calls.insert(self.calls, (now, call, process.unanswered.clone()));
        Some(self.calls)
    }

    pub(super) fn refused(&mut self, at: usize, number: u64) {
        let Some((_, Call::Confirm(message, _), _)) = self.process_mut(at).calls.remove(&number) else { return };
        let is_of_this_process = self.published.get(&message).is_some_and(|it| it.at >= self.process(at).started);
        assert!(!is_of_this_process, "{at} does not know its own {message:?}");
    }

    pub(super) fn cancel_calls(&mut self, at: usize) -> Vec<u64> {
        let calls = self.nodes[at].process.as_mut().map(|process| std::mem::take(&mut process.calls));
        calls.unwrap_or_default().into_keys().collect()
    }

    pub(super) fn read_live(&mut self, now: Millis, at: usize, event: Event) {
        let name = format!("at {now} ms, the live subscriber of {at}");
        let Node { profile, disk, .. } = self.nodes[at];
        self.check_event(&name, event);
        self.process_mut(at).live.read(&name, event, profile.in_order);
        match event {
            Event::Message { id, number, .. } if disk.is_none() && profile.confirms => {
                self.delivered.insert((id, number));
            }
            Event::HistoryEnd => {
                let had_history = std::mem::replace(&mut self.process_mut(at).has_history, true);
                assert!(profile.wants_history && !had_history, "{name} gets HistoryEnd without waiting for it");
                self.check_history_end(&name, at, |message| self.history_accounts_for(at, message));
            }
            _ => {}
        }
    }

    pub(super) fn read_log(&mut self, now: Millis, at: usize, event: Event) {
        let name = format!("at {now} ms, the log of {at}");
        let Node { profile, disk: Some(disk), .. } = self.nodes[at] else { panic!("{name} does not exist") };
        let started = self.process(at).started;
        self.check_event(&name, event);
        let disk = &mut self.disks[disk];
        disk.reader.read(&name, event, profile.in_order);
        match event {
            Event::Message { id, number, .. } => _ = disk.stored_at.insert((id, number), now),
            Event::HistoryEnd => {
                disk.started.get_or_insert(started);
                let had_history = std::mem::replace(&mut self.process_mut(at).has_log_history, true);
                assert!(!had_history, "{name} gets HistoryEnd twice");
                self.check_history_end(&name, at, |message| self.log_accounts_for(at, message));
            }
            _ => {}
        }
    }

    pub(super) fn answered(&mut self, now: Millis, at: usize, number: u64, answer: bool) {
        let open = self.process_mut(at).calls.remove(&number);
        let Some((since, call, messages)) = open else { panic!("{at} answers call {number}, which is not open") };
        self.answers.insert(number, answer);
        let name = format!("at {now} ms, {call:?} of {at} from {since} ms");
        match call {
            Call::Confirm(message, stores) => {
                assert!(answer, "{name} is false");
                self.tally.confirmed += 1;
                self.tally.confirmed_twice += u64::from(stores > 1);
                assert!(self.has_faulty_member || self.is_confirmed(now, &message, stores), "{name} has no evidence");
            }
            Call::Sync => {
                self.tally.synced += u64::from(answer);
                self.tally.not_synced += u64::from(!answer);
                if answer && !self.has_faulty_member {
                    self.check_sync(&name, now, at, since, &messages);
                }
                self.process_mut(at).unanswered.retain(|message| !messages.contains(message));
            }
        }
    }

    /// The events of a member's present live subscriber, and of the reader of its log.
    #[cfg(test)]
    pub(crate) fn events(&self, at: usize) -> (&[Event], &[Event]) {
        (&self.process(at).live.events, self.disk(at).map_or(&[], |disk| &disk.reader.events))
    }

    fn process(&self, at: usize) -> &Process {
        self.nodes[at].process.as_ref().expect("the member runs")
    }

    fn process_mut(&mut self, at: usize) -> &mut Process {
        self.nodes[at].process.as_mut().expect("the member runs")
    }

    fn disk(&self, at: usize) -> Option<&Disk> {
        self.nodes[at].disk.map(|disk| &self.disks[disk])
    }
}

/// The rules.
impl Checker {
    fn check_event(&mut self, name: &str, event: Event) {
        let last = match event {
            Event::Message { id, number, is_late } => {
                self.tally.late += u64::from(is_late);
                (id, number)
            }
            Event::Gap { id, end, .. } => {
                self.tally.gaps += 1;
                (id, end - 1)
            }
            Event::Lagged => return self.tally.lags += 1,
            Event::HistoryEnd => return self.tally.history_ends += 1,
        };
        assert!(self.has_faulty_member || self.published.contains_key(&last), "{name} gets the invented {event:?}");
    }

    /// The disks of other keepers that have ever had a message.
    fn stores_of(&self, message: &MessageId) -> impl Iterator<Item = &Disk> {
        self.disks.iter().filter(move |disk| {
            let profile = self.nodes[disk.owner].profile;
            profile.confirms && profile.id != message.0.author && disk.stored_at.contains_key(message)
        })
    }

    /// One store counts forever. Several add up only if their keepers are online together.
    fn is_confirmed(&self, now: Millis, message: &MessageId, stores: usize) -> bool {
        let is_stored = self.stores_of(message).next().is_some();
        let online = self.stores_of(message).filter(|disk| disk.stopped.is_none_or(|at| now < at + RECOVERY));
        match stores {
            0 => is_stored || self.delivered.contains(message),
            1 => is_stored,
            _ => online.map(|disk| disk.owner).collect::<BTreeSet<_>>().len() >= stores,
        }
    }

    fn check_sync(&self, name: &str, now: Millis, at: usize, since: Millis, messages: &[MessageId]) {
        for message in messages {
            assert!(self.is_confirmed(now, message, 0), "{name} is true, and nobody has {message:?}");
        }
        match self.disk(at) {
            Some(_) => self.check_caught_up(name, at, since, |message| self.log_accounts_for(at, message)),
            None => self.check_caught_up(name, at, since, |message| self.live_accounts_for(at, message)),
        }
    }

    fn check_history_end(&self, name: &str, at: usize, accounts_for: impl Fn(&MessageId) -> bool) {
        if self.has_faulty_member {
            return;
        }
        // Other members can also open links to a keeper that has no neighbor.
        let may_be_visited = self.disk(at).is_some() && self.nodes[at].profile.confirms;
        match self.process(at).connected {
            Some(connected) => self.check_caught_up(name, at, connected, accounts_for),
            None => assert!(may_be_visited, "{name} gets HistoryEnd while it is alone"),
        }
    }

    /// A member that has caught up has, or has reported, what the logs of its steady neighbors have held all the while.
    fn check_caught_up(&self, name: &str, at: usize, since: Millis, accounts_for: impl Fn(&MessageId) -> bool) {
        for other in 0..self.nodes.len() {
            let is_steady = self.links.get(&pair(at, other)).is_some_and(|linked| *linked <= since);
            let Some(disk) = self.disk(other).filter(|_| is_steady) else { continue };
            for (message, _) in disk.stored_at.iter().filter(|(_, stored_at)| **stored_at <= since) {
                let is_lacking = disk.log.holds(&message.0, message.1) && !accounts_for(message);
                assert!(!is_lacking, "{name} has caught up without {message:?}, which {other} holds");
            }
        }
    }

    /// A live subscriber is owed what others publish after its join.
    fn live_accounts_for(&self, at: usize, message: &MessageId) -> bool {
        let process = self.process(at);
        let published = self.published[message];
        published.author == at || published.at <= process.started || process.live.accounts_for(message)
    }

    /// The history has what others published before the join. Only a history that is long enough for all messages is checked.
    fn history_accounts_for(&self, at: usize, message: &MessageId) -> bool {
        let process = self.process(at);
        let published = self.published[message];
        let is_whole = self.nodes[at].profile.history >= self.published.len();
        !is_whole || published.author == at || published.at >= process.started || process.live.accounts_for(message)
    }

    fn log_accounts_for(&self, at: usize, (id, number): &MessageId) -> bool {
        self.disk(at).is_some_and(|disk| disk.log.has_decided(id, *number) || disk.reader.has_lagged)
    }

    /// What has to hold once all members have run and been connected for minutes.
    pub(crate) fn check_end(&self, now: Millis) {
        if self.has_faulty_member {
            return;
        }
        for (at, node) in self.nodes.iter().enumerate() {
            let process = self.process(at);
            assert!(process.has_history || !node.profile.wants_history, "{at} gets no HistoryEnd");
            assert!(process.has_log_history || node.disk.is_none(), "the log of {at} gets no HistoryEnd");
            for (since, call, _) in process.calls.values() {
                assert!(!self.is_due(call), "at {now} ms, {call:?} of {at} from {since} ms has no answer");
            }
            for (message, published) in &self.published {
                self.check_accounted(at, message, published);
            }
        }
    }

    /// Whether a call has to have ended.
    fn is_due(&self, call: &Call) -> bool {
        let Call::Confirm(message @ (id, number), stores) = call else { return true };
        let holders = self.stores_of(message).filter(|disk| disk.stopped.is_none() && disk.log.holds(id, *number));
        holders.count() >= *stores.max(&1)
    }

    /// Guarantees 3 and 4.
    fn check_accounted(&self, at: usize, message: &MessageId, published: &Published) {
        let (id, number) = message;
        let is_held = |other: usize| {
            let is_asked = self.nodes[other].profile.confirms || other == published.author;
            self.disk(other).is_some_and(|disk| is_asked && disk.log.holds(id, *number))
        };
        let is_in_a_log = (0..self.nodes.len()).any(is_held);
        let is_known = is_in_a_log || published.at >= self.process(published.author).started;
        let has_later = |reader: &Reader| reader.delivered.range(*message..=(*id, u64::MAX)).next().is_some();
        if is_known || has_later(&self.process(at).live) {
            assert!(self.live_accounts_for(at, message), "{at} never hears of {message:?}, {published:?}");
        }
        let Some(disk) = self.disk(at) else { return };
        let is_owed_to_log = is_known && disk.started.is_some_and(|started| published.at > started);
        if is_owed_to_log || has_later(&disk.reader) {
            assert!(disk.reader.accounts_for(message), "the log of {at} never hears of {message:?}, {published:?}");
        }
        let profile = self.nodes[at].profile;
        if is_in_a_log && !profile.trims && published.size <= profile.max_payload {
            assert!(disk.log.holds(id, *number), "the log of {at} never gets {message:?}, {published:?}");
        }
    }

    /// For a message that was published while all was well.
    pub(crate) fn check_delivered_to_all(&self, message: &MessageId) {
        let author = self.published[message].author;
        for at in (0..self.nodes.len()).filter(|at| *at != author) {
            assert!(self.process(at).live.delivered.contains(message), "{at} does not get the last {message:?}");
        }
    }
}

fn pair(one: usize, other: usize) -> (usize, usize) {
    (one.min(other), one.max(other))
}
