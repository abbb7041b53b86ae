//! The state machine of a version 2 topic's member list.
//!
//! Presence runs on demand. When an application wants the list, its node subscribes to its neighbors' presence records
//! ([`crate::wire::v2::Card`]), and they subscribe to theirs. Each new record then crosses each link once.
//!
//! There are no heartbeats. Each record lists its member's neighbors, and neighbors detect each other's failure. A member is present if it
//! is reachable in that graph (`reach.rs`). So a killed member drops out, and so does the whole far side of a partition.
//!
//! Like the [`tracker`](crate::tracker), it touches no socket and no clock.

mod leaf;
mod own;
mod reach;
mod readers;
#[cfg(feature = "net")]
pub(super) mod servers;

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use super::timers;
use crate::{
    base::ids::PeerId,
    wire::{TopicId, v2::Card as PresenceRecord},
};
use reach::{FurtherNeighbors, Reached};
use readers::Readers;

/// The most members that are remembered.
const MAX_MEMBERS: usize = 10_000;

/// A member of the topic, as it is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: PeerId,
    /// Its presence record. `None` if its version of this library has no presence.
    pub card: Option<Arc<PresenceRecord>>,
}

impl Member {
    /// Whether a program sees no difference.
    #[cfg(feature = "net")]
    pub(super) fn has_same_fields(&self, other: &Self) -> bool {
        visible_fields(&self.card) == visible_fields(&other.card)
    }
}

/// An output of the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Subscribe to a neighbor's records for this long, or renew the subscription.
    Ask(PeerId, Duration),
    /// A member has joined.
    Joined(Member),
    /// A member's session, nick or status has changed.
    Changed(Member),
    /// A member has left, or cannot be reached by anyone.
    Left(Member),
}

/// A member's latest record.
#[derive(Debug)]
struct Entry {
    record: Arc<PresenceRecord>,
    bytes: Bytes,
    /// Since when there is a record of this session.
    since: Duration,
    /// Whether its member may be running a session with a lower number, and has to see this record.
    is_disputed: bool,
}

/// A member as it was last reported to the application.
#[derive(Debug)]
struct Reported {
    record: Option<Arc<PresenceRecord>>,
    /// Since when it has been unreachable.
    lost: Option<Duration>,
}

/// The members of one topic.
#[derive(Debug)]
pub struct Members {
    topic: TopicId,
    key: SigningKey,
    /// The draft of this node's next record.
    own: PresenceRecord,
    /// When it is published because of changed fields, and when because of changed neighbors.
    fields_due: Option<Duration>,
    neighbors_due: Option<Duration>,
    /// The further neighbors at its last record.
    published_further: Vec<[u8; 4]>,
    /// When it made its last record.
    published: Duration,
    /// When it may again make a record because another one had a later session.
    supersedes: Duration,
    records: BTreeMap<PeerId, Entry>,
    neighbors: BTreeSet<PeerId>,
    /// The neighbors that have taken this node as their leaf.
    hosts: BTreeSet<PeerId>,
    is_quiet: bool,
    /// Until when this node's own program uses the records.
    used_until: Duration,
    /// The neighbors without a subscription that have to see their own records.
    returned: BTreeSet<PeerId>,
    /// The result of the last reachability check.
    reached: Reached,
    /// Former neighbors that were probed: the deadline, and the session and number of their last record.
    missing: BTreeMap<PeerId, (Duration, u64, u64)>,
    readers: Readers,
    /// Until when somebody wants the list.
    wanted: Duration,
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    wanted_since: Duration,
    /// Whether the local application watches for changes.
    watches: bool,
    reported: BTreeMap<PeerId, Reported>,
    /// Since when members are named that have no record.
    recordless: BTreeMap<PeerId, Duration>,
    recompute_at: Option<Duration>,
    recomputed_at: Duration,
    last_record_at: Duration,
    outputs: VecDeque<Output>,
}

impl Members {
    /// A member that begins this session.
    pub fn new(topic: TopicId, key: SigningKey, session: u64) -> Self {
        let own = PresenceRecord { member: key.verifying_key().to_bytes(), session, ..PresenceRecord::default() };
        Self {
            topic,
            key,
            own,
            fields_due: None,
            neighbors_due: None,
            published_further: Vec::new(),
            published: Duration::ZERO,
            supersedes: Duration::ZERO,
            records: BTreeMap::new(),
            neighbors: BTreeSet::new(),
            hosts: BTreeSet::new(),
            is_quiet: false,
            used_until: Duration::ZERO,
            returned: BTreeSet::new(),
            reached: Reached::default(),
            missing: BTreeMap::new(),
            readers: Readers::default(),
            wanted: Duration::ZERO,
            wanted_since: Duration::ZERO,
            watches: false,
            reported: BTreeMap::new(),
            recordless: BTreeMap::new(),
            recompute_at: None,
            recomputed_at: Duration::ZERO,
            last_record_at: Duration::ZERO,
            outputs: VecDeque::new(),
        }
    }

    /// Publishes this node's final record.
    pub fn leave(&mut self, now: Duration) {
        self.own.left = true;
        if self.is_wanted(now) {
            self.publish(now);
            self.readers.end_pauses();
        }
    }

    /// Whether this node has left the topic.
    pub fn has_left(&self) -> bool {
        self.own.left
    }

    /// Starts reporting changes to the application.
    pub fn watch(&mut self, now: Duration) {
        self.subscribe(now);
        if !std::mem::replace(&mut self.watches, true) {
            self.recomputed_at = Duration::ZERO;
            self.recompute_soon(now);
        }
    }

    /// Collects records for one lease, without reporting changes.
    pub(crate) fn subscribe(&mut self, now: Duration) {
        self.used_until = now + timers::LEASE;
        self.want(now, self.used_until);
    }

    /// For how much longer the records of this peer are wanted, if it is a neighbor.
    #[cfg(feature = "net")]
    pub(super) fn wanted_of(&self, now: Duration, peer: &PeerId) -> Option<Duration> {
        (self.is_wanted(now) && !self.is_quiet && self.neighbors.contains(peer)).then(|| self.wanted - now)
    }

    /// Whether anybody wants the list.
    pub fn is_wanted(&self, now: Duration) -> bool {
        now < self.wanted
    }

    /// Extends the lease. The neighbors' leases are renewed, unless the extension is small.
    fn want(&mut self, now: Duration, until: Duration) {
        self.update_quiet(now);
        let was_wanted = self.is_wanted(now);
        if was_wanted && until < self.wanted + timers::MIN_LEASE_EXTENSION {
            return;
        }
        self.wanted = until;
        if !was_wanted {
            self.wanted_since = now;
            self.publish(now);
        }
        if !self.is_quiet && until >= now + timers::MIN_LEASE {
            self.ask_neighbors(now);
        }
    }

    fn ask_neighbors(&mut self, now: Duration) {
        let asks = self.neighbors.iter().map(|peer| Output::Ask(*peer, self.wanted - now));
        self.outputs.extend(asks);
    }

    /// Adds a peer's subscription with this lease. Returns its id.
    pub fn begins_to_read(&mut self, now: Duration, peer: PeerId, wanted: Duration) -> u64 {
        let until = now + wanted.min(timers::LEASE);
        self.note_asked(now);
        self.want(now, until);
        let from = self.reads_from(now, &peer);
        let is_neighbor = self.neighbors.contains(&peer);
        let reader = self.readers.add(peer, until, self.records.keys().copied(), from, is_neighbor);
        self.readers.renew(reader, until, self.own.member);
        if self.records.get(&peer).is_some_and(|entry| entry.is_disputed) {
            self.readers.send_back(&peer);
        }
        reader
    }

    /// When a reader gets what it may have read elsewhere.
    fn reads_from(&self, now: Duration, peer: &PeerId) -> Duration {
        // A leaf that has been quiet has no other source.
        let record = self.records.get(peer).filter(|entry| entry.record.neighbors != [self.own.member]);
        let is_settled = record.is_some_and(|entry| now >= entry.since + timers::SETTLED_AFTER);
        if is_settled && self.reached.members.contains(peer) {
            now + timers::FULL_SYNC_DELAYS[usize::from(self.own.member < *peer)]
        } else {
            now
        }
    }

    /// Renews a subscription, and resends this node's record as a sign of life.
    pub fn goes_on_reading(&mut self, now: Duration, reader: u64, wanted: Duration) {
        let until = now + wanted.min(timers::LEASE);
        self.note_asked(now);
        self.want(now, until);
        self.readers.renew(reader, until, self.own.member);
    }

    /// Ends a subscription.
    pub fn stops_reading(&mut self, reader: u64) {
        self.readers.remove(reader);
    }

    /// The next records for a reader, and when to poll again. `None` if its subscription has ended.
    pub fn next_cards(&mut self, now: Duration, reader: u64) -> Option<(Vec<Bytes>, Duration)> {
        let (members, later) = self.readers.next(now, reader, self.records.len())?;
        let records = members.into_iter().filter_map(|member| self.records.get(&member));
        Some((records.map(|entry| entry.bytes.clone()).collect(), later))
    }

    /// Verifies and stores a received record. Returns it if it was new.
    pub fn take(&mut self, now: Duration, from: PeerId, bytes: Bytes) -> Option<Arc<PresenceRecord>> {
        let record = PresenceRecord::claimed(&bytes)?;
        let is_of_another_process = record.member == self.own.member
            && !self.own.replaces(&record)
            && self.records.get(&record.member).is_none_or(|own| own.bytes != bytes);
        if is_of_another_process && record.is_signed(&self.topic, &bytes) {
            self.supersede(now, record.session);
        }
        if !self.is_new(&record) {
            self.is_known_by(now, &from, &record);
            return None;
        }
        record.is_signed(&self.topic, &bytes).then(|| self.take_signed(now, from, record.into(), bytes))?
    }

    /// Handles a record that is not new. A peer that sends the current one need not be sent it.
    fn is_known_by(&mut self, now: Duration, from: &PeerId, record: &PresenceRecord) {
        if record.member == *from {
            self.missing.remove(from);
            // It has restarted with a clock that is behind.
            if let Some(entry) = self.records.get_mut(from).filter(|entry| entry.record.session > record.session) {
                entry.since = now;
                entry.is_disputed = true;
                self.readers.has_begun(from);
            }
            // With such a clock, it may also repeat a session. If its record was only overtaken, it ignores this one.
            if self.records.get(from).is_some_and(|entry| *entry.record != *record) {
                return self.send_back(from);
            }
        }
        if self.records.get(&record.member).is_some_and(|entry| !entry.record.replaces(record)) {
            self.readers.has_read(from, &record.member);
        }
    }

    /// Like [`Members::take`], for a record whose signature the caller has verified.
    pub fn take_signed(
        &mut self,
        now: Duration,
        from: PeerId,
        record: Arc<PresenceRecord>,
        bytes: Bytes,
    ) -> Option<Arc<PresenceRecord>> {
        let has_capacity = self.records.contains_key(&record.member) || self.records.len() < MAX_MEMBERS;
        if !self.is_new(&record) || !(has_capacity || self.forget_one()) {
            self.is_known_by(now, &from, &record);
            return None;
        }
        if record.member == from {
            self.missing.remove(&from);
        }
        self.spread(now, record.clone(), bytes, Some(&from));
        Some(record)
    }

    fn is_new(&self, record: &PresenceRecord) -> bool {
        let entry = self.records.get(&record.member);
        record.member != self.own.member && entry.is_none_or(|entry| record.replaces(&entry.record))
    }

    fn spread(&mut self, now: Duration, record: Arc<PresenceRecord>, bytes: Bytes, from: Option<&PeerId>) {
        let before = self.records.get(&record.member).filter(|entry| entry.record.session == record.session);
        let since = before.map_or(now, |entry| entry.since);
        if before.is_none() {
            self.readers.has_begun(&record.member);
        }
        // The record that it replaces may be the one of the running process.
        let is_disputed = before.is_none() && self.records.contains_key(&record.member) && from != Some(&record.member);
        if is_disputed {
            self.send_back(&record.member);
        }
        self.readers.has_new(&record.member, from);
        self.recordless.remove(&record.member);
        self.records.insert(record.member, Entry { record, bytes, since, is_disputed });
        self.last_record_at = now;
        self.recompute_soon(now);
    }

    /// Evicts the record of an absent member. Returns false if there is none.
    fn forget_one(&mut self) -> bool {
        let gone = self.records.keys().find(|id| !self.reported.contains_key(*id) && **id != self.own.member).copied();
        gone.is_some_and(|id| self.records.remove(&id).is_some())
    }

    /// Schedules a reachability check. Its cost, and so its delay, grows with the number of members.
    fn recompute_soon(&mut self, now: Duration) {
        self.recompute_by(
            now + timers::RECOMPUTE_DELAY + timers::RECOMPUTE_DELAY_PER_MEMBER * self.records.len() as u32,
        );
    }

    fn recompute_by(&mut self, at: Duration) {
        self.recompute_at = Some(self.recompute_at.map_or(at, |planned| planned.min(at)));
    }

    /// The next time at which [`Members::handle_timeout`] has something to do.
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.wanted.is_zero() {
            return None;
        }
        let ends = if self.watches { self.wanted - timers::LEASE / 2 } else { self.wanted };
        self.fields_due.into_iter().chain(self.neighbors_due).chain(self.recompute_at).chain([ends]).min()
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Duration) {
        if self.watches && now >= self.wanted - timers::LEASE / 2 {
            self.want(now, now + timers::LEASE);
        }
        if !self.is_wanted(now) {
            self.fields_due = None;
            self.neighbors_due = None;
            self.recompute_at = None;
            return self.forget_all();
        }
        if self.fields_due.into_iter().chain(self.neighbors_due).any(|at| at <= now) {
            self.publish(now);
        }
        if self.recompute_at.is_some_and(|at| at <= now) {
            self.recompute_at = None;
            self.recompute(now);
        }
    }

    /// Nobody wants the list anymore.
    fn forget_all(&mut self) {
        self.wanted = Duration::ZERO;
        self.records.clear();
        self.reported.clear();
        self.recordless.clear();
        self.missing.clear();
        self.readers.clear();
    }

    /// Recomputes which members are reachable.
    fn recompute(&mut self, now: Duration) {
        self.recomputed_at = now;
        let lost = self.lost();
        let records = self.records.iter().map(|(id, entry)| (id, &*entry.record)).collect();
        let further = self.further_neighbors();
        let reached =
            reach::reached(&self.own.member, &self.neighbors, &records, &further, |record| own::is_lost(&lost, record));

        self.recordless.retain(|id, _| reached.recordless.contains(id));
        for id in &reached.recordless {
            self.recordless.entry(*id).or_insert(now);
        }
        let named = self.check_neighbor_list(now, &reached, &lost);
        let waits = self.recordless.values().map(|since| *since + timers::RECORD_WAIT).filter(|until| now < *until);
        if let Some(at) = named.into_iter().chain(waits).min() {
            self.recompute_by(at);
        }

        // Without a watcher, the list is needed only to choose records to evict.
        if self.watches || self.records.len() >= MAX_MEMBERS / 2 {
            self.report(now, &reached);
        }
        self.reached = reached;
    }

    fn further_neighbors(&self) -> FurtherNeighbors {
        let mut all = FurtherNeighbors::new();
        for (id, entry) in
            self.records.iter().filter(|(_, it)| it.record.neighbors.len() == PresenceRecord::MAX_NEIGHBORS)
        {
            for prefix in PresenceRecord::further_neighbors(&entry.bytes) {
                let first: PeerId = std::array::from_fn(|at| prefix.get(at).copied().unwrap_or(0));
                let matching = self.records.range(first..).map(|(id, _)| *id).take_while(|id| id.starts_with(&prefix));
                all.entry(*id).or_default().extend(matching);
            }
        }
        all
    }

    /// Reports joins, changes and departures.
    fn report(&mut self, now: Duration, reached: &Reached) {
        let mut present: BTreeMap<PeerId, Option<Arc<PresenceRecord>>> = BTreeMap::new();
        let is_recordless =
            |id: &PeerId| now >= self.recordless[id] + timers::RECORD_WAIT || self.reported.contains_key(id);
        present.extend(reached.recordless.iter().filter(|id| is_recordless(id)).map(|id| (*id, None)));
        let records = reached.members.iter().filter_map(|id| Some((*id, Some(self.records.get(id)?.record.clone()))));
        present.extend(records);

        for (id, record) in &present {
            let member = || Member { id: *id, card: record.clone() };
            match self.reported.get_mut(id) {
                None => {
                    self.outputs.push_back(Output::Joined(member()));
                    self.reported.insert(*id, Reported { record: record.clone(), lost: None });
                }
                Some(reported) => {
                    reported.lost = None;
                    if visible_fields(record) != visible_fields(&reported.record) {
                        self.outputs.push_back(Output::Changed(member()));
                    }
                    reported.record.clone_from(record);
                }
            }
        }

        let mut gone = Vec::new();
        let mut again: Option<Duration> = None;
        for (id, reported) in self.reported.iter_mut().filter(|(id, _)| !present.contains_key(*id)) {
            let has_left = self.records.get(id).is_some_and(|entry| entry.record.left);
            let lost = *reported.lost.get_or_insert(now);
            let deadline = lost + timers::UNREACHABLE_GRACE_PERIOD;
            if has_left || now >= deadline {
                gone.push(*id);
            } else {
                again = Some(again.map_or(deadline, |again| again.min(deadline)));
            }
        }
        for id in gone {
            let record = self.reported.remove(&id).and_then(|reported| reported.record);
            self.outputs.push_back(Output::Left(Member { id, card: record }));
        }

        if !self.watches {
            self.outputs.retain(|output| matches!(output, Output::Ask(..)));
        }
        if let Some(at) = again {
            self.recompute_by(at);
        }
    }

    /// The members that are there, without this node.
    pub fn list(&self) -> Vec<Member> {
        self.reported.iter().map(|(id, reported)| Member { id: *id, card: reported.record.clone() }).collect()
    }

    /// Whether everybody whom a member names is listed, and nothing new has come for a moment. In a large swarm, the check of the last
    /// records comes later than that.
    pub fn is_complete(&self, now: Duration) -> bool {
        let waits = self.recordless.values().any(|since| now < *since + timers::RECORD_WAIT);
        !self.neighbors.is_empty()
            && !waits
            && now >= self.last_record_at + timers::COMPLETE_AFTER
            && self.recomputed_at >= self.last_record_at
            && self.recompute_at.is_none_or(|at| at > now + timers::COMPLETE_AFTER)
    }

    /// A member's advertised addresses.
    pub fn address(&self, member: &PeerId) -> Option<&[u8]> {
        self.records.get(member).map(|entry| &entry.record.address[..]).filter(|address| !address.is_empty())
    }

    /// Whether a member has left, or was lost by a neighbor and has published no record since.
    #[cfg(feature = "net")]
    pub(crate) fn is_gone(&self, member: &PeerId) -> bool {
        let is_lost = |record| !self.reached.members.contains(member) && own::is_lost(&self.lost(), record);
        self.records.get(member).is_some_and(|entry| entry.record.left || is_lost(&entry.record))
    }

    /// Whether a member is present, and a dial to it crosses a weak link at either end.
    #[cfg(feature = "net")]
    pub(crate) fn is_behind_weak_link(&self, member: &PeerId) -> bool {
        let is_weak = self.own.is_weak || self.records.get(member).is_some_and(|entry| entry.record.is_weak);
        is_weak && self.has_witness(member)
    }

    /// Whether a present member lists this one as its neighbor. A weak member's own record may be seconds behind.
    #[cfg(feature = "net")]
    pub(crate) fn has_witness(&self, member: &PeerId) -> bool {
        let mut present = self.reached.members.iter().filter_map(|id| self.records.get(id));
        present.any(|entry| entry.record.neighbors.contains(member))
    }

    /// Whether a neighbor, or a member that a present one names, has no record here. Its record could name further members.
    #[cfg(feature = "net")]
    pub(crate) fn lacks_records(&self) -> bool {
        !self.recordless.is_empty()
    }

    #[cfg(feature = "net")]
    pub(crate) fn is_own_link_weak(&self) -> bool {
        self.own.is_weak
    }

    /// The next output.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }
}

/// What a program sees of a record.
fn visible_fields(record: &Option<Arc<PresenceRecord>>) -> Option<(u64, &str, &[u8])> {
    record.as_ref().map(|record| (record.session, &record.nick[..], &record.status[..]))
}
