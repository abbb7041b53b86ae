//! Several machines with queues between them, for tests and the fuzzer. The caller decides which frame moves when.
//!
//! Each member has a link to its neighbors and to the peers that its machine demands. The real link table is tested with the replica.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use super::{Answer, Arrival, Change, Effect, Goal, Handle, Interest, Machine, Report, TableFull};
use crate::{
    base::ids::PeerId,
    delivery::{Demand, LinkView, OpenLink, Stamp},
    gossip::NeighborKind,
    store::{RowKey, RowState, ValueRow},
    wire::{
        TopicId,
        v2::{
            replication::Frame,
            values::{Record, Request, Role, Update, hash_key},
        },
    },
};

pub(super) const LIMIT: u64 = 16 << 20;
/// More rounds than this mean that the traffic never ends.
const MAX_ROUNDS: usize = 5000;

#[derive(Debug)]
pub(super) struct Member {
    pub(super) machine: Machine,
    key: SigningKey,
    pub(super) id: PeerId,
    role: Role,
    limit: u64,
    pub(super) clock_us: u64,
    /// What a keeper has written, and what its disk has of that.
    pub(super) rows: BTreeMap<RowKey, ValueRow>,
    pub(super) disk: BTreeMap<RowKey, ValueRow>,
    pub(super) is_disk_stalled: bool,
    pub(super) is_cut_off: bool,
    /// A removed writer, and its records that stay valid.
    manifest: Option<(PeerId, Vec<Record>)>,
    pub(super) changes: Vec<Change>,
    neighbors: BTreeSet<PeerId>,
    demand: Demand,
    /// How often the link to each peer has failed, and the stamp of the last round that the peer has completed.
    generations: BTreeMap<PeerId, Stamp>,
    pub(super) rounds: BTreeMap<PeerId, Stamp>,
}

/// One watch, from its opener to its responder.
#[derive(Debug)]
struct Stream {
    link: Handle,
    feed: Handle,
    requests: VecDeque<Request>,
    updates: VecDeque<Update>,
}

#[derive(Debug, Default)]
pub(super) struct Swarm {
    pub(super) members: Vec<Member>,
    streams: BTreeMap<(usize, usize), Stream>,
    /// The stamp of the last catch-up.
    stamp: Stamp,
    /// The bytes of all frames that each member has got, and the number of watches that each has opened.
    pub(super) received: BTreeMap<usize, usize>,
    pub(super) opened: BTreeMap<usize, usize>,
}

impl Swarm {
    pub(super) fn add(&mut self, role: Role, limit: u64) -> usize {
        let key = SigningKey::from_bytes(&[self.members.len() as u8 + 1; 32]);
        self.members.push(Member {
            machine: Machine::new(limit, role, interest_of(role)),
            id: key.verifying_key().to_bytes(),
            key,
            role,
            limit,
            clock_us: 1_800_000_000_000_000,
            rows: BTreeMap::new(),
            disk: BTreeMap::new(),
            is_disk_stalled: false,
            is_cut_off: false,
            manifest: None,
            changes: Vec::new(),
            neighbors: BTreeSet::new(),
            demand: Demand::default(),
            generations: BTreeMap::new(),
            rounds: BTreeMap::new(),
        });
        self.members.len() - 1
    }

    pub(super) fn with<T>(&mut self, at: usize, input: impl FnOnce(&mut Machine) -> T) -> T {
        let (result, _) = self.members[at].machine.apply(input);
        loop {
            self.carry_out(at);
            let view = self.link_view(at);
            let (_, is_changed) = self.members[at].machine.apply(|machine| machine.set_links(&view));
            if !is_changed {
                return result;
            }
        }
    }

    fn carry_out(&mut self, at: usize) {
        let member = &mut self.members[at];
        for effect in member.machine.take_effects() {
            match effect {
                Effect::Put(row) => drop(member.rows.insert(row.key(), row)),
                Effect::Remove(key) => drop(member.rows.remove(&key)),
                Effect::Notify(change) => member.changes.push(change),
                Effect::Report(Report::Reconciled { peer, round, .. }) => _ = member.rounds.insert(peer, round),
                Effect::Report(Report::WatchEnded { peer, .. }) => *member.generations.entry(peer).or_default() += 1,
                Effect::Report(Report::Demand(demand)) => member.demand = demand,
            }
        }
    }

    fn link_view(&self, at: usize) -> LinkView {
        let Member { id, neighbors, demand, generations, is_cut_off, .. } = &self.members[at];
        let mut view = LinkView::default();
        for other in self.members.iter().filter(|other| other.id != *id && !other.is_cut_off && !is_cut_off) {
            let is_neighbor = neighbors.contains(&other.id);
            let is_listed = other.role == Role::Keeper;
            let is_needed = is_listed && demand.awaits_keepers;
            if is_neighbor || is_needed || demand.writers.contains(&other.id) {
                let generation = generations.get(&other.id).copied().unwrap_or(0);
                view.links.push(OpenLink {
                    peer: other.id,
                    generation,
                    is_neighbor,
                    is_keeper: false,
                    has_separate_log: true,
                    kind: NeighborKind::Member,
                    is_listed,
                    is_needed,
                });
            } else {
                view.may_find_keeper |= is_listed;
            }
        }
        view
    }

    pub(super) fn set_neighbors(&mut self, one: usize, other: usize, are_neighbors: bool) {
        for (at, peer) in [(one, other), (other, one)] {
            let peer = self.members[peer].id;
            if are_neighbors {
                self.members[at].neighbors.insert(peer);
            } else {
                self.members[at].neighbors.remove(&peer);
            }
            self.with(at, |_| ());
        }
    }

    pub(super) fn sign(&self, at: usize, version: u64, key: &str, content: Option<&[u8]>) -> Record {
        Record::sign(&TopicId::new("topic"), &self.members[at].key, version, 0, key, content)
    }

    pub(super) fn write(&mut self, at: usize, key: &str, content: Option<&[u8]>) -> Result<Record, TableFull> {
        let member = &self.members[at];
        let record = self.sign(at, member.machine.next_version(&hash_key(key), member.clock_us), key, content);
        member.machine.check_room(&record)?;
        let row = ValueRow { record: record.clone(), state: RowState::Unconfirmed };
        self.members[at].rows.insert(row.key(), row);
        self.with(at, |machine| machine.write(record.clone()));
        Ok(record)
    }

    /// The process ends. The next one has what the disk has, and no neighbors.
    pub(super) fn restart(&mut self, at: usize) {
        for other in (0..self.members.len()).filter(|other| *other != at) {
            self.set_neighbors(at, other, false);
            self.end((at, other));
            self.end((other, at));
        }
        let member = &mut self.members[at];
        member.machine = Machine::new(member.limit, member.role, interest_of(member.role));
        member.rows = member.disk.clone();
        member.changes.clear();
        member.demand = Demand::default();
        let rows = member.rows.values().cloned().collect();
        self.with(at, |machine| machine.load(rows));
        self.review(at);
    }

    pub(super) fn flush(&mut self, at: usize) {
        let member = &mut self.members[at];
        member.disk = member.rows.clone();
    }

    /// The member learns of a removal, or of a larger manifest.
    pub(super) fn install(&mut self, at: usize, removed: usize, manifest: &[Record]) {
        self.members[at].manifest = Some((self.members[removed].id, manifest.to_vec()));
        self.review(at);
    }

    fn review(&mut self, at: usize) {
        let manifest = self.members[at].manifest.clone();
        self.with(at, |machine| machine.review(|it| is_void(&manifest, it), |it| !is_void(&manifest, it)));
    }

    /// Moves frames until nothing moves.
    pub(super) fn settle(&mut self) {
        let pairs =
            Vec::from_iter((0..self.members.len()).flat_map(|at| (0..self.members.len()).map(move |it| (at, it))));
        for _ in 0..MAX_ROUNDS {
            if pairs.iter().filter(|pair| self.step(**pair)).count() == 0 {
                return;
            }
        }
        panic!("the traffic never ends");
    }

    /// The answer of a call once nothing moves.
    pub(super) fn call(&mut self, at: usize, goal: Goal) -> Option<Answer> {
        let call = self.with(at, |machine| machine.begin_call(goal));
        self.settle();
        let answer = self.members[at].machine.answer(call);
        self.with(at, |machine| machine.end_call(call));
        answer
    }

    /// Returns the catch-up's stamp.
    pub(super) fn begin_catch_up(&mut self, at: usize, key: Option<&str>) -> Stamp {
        self.stamp = self.stamp.max(1) + 1;
        let stamp = self.stamp;
        self.with(at, |machine| machine.begin_catch_up(stamp, key.map(hash_key)));
        stamp
    }

    /// `None` until the member has a link, and each of its links has completed a round for the catch-up.
    pub(super) fn caught_up(&self, at: usize, stamp: Stamp) -> Option<Answer> {
        let Member { machine, rounds, .. } = &self.members[at];
        let has_answered = |link: Handle| rounds.get(&link.peer) >= Some(&stamp);
        (machine.links().next().is_some() && machine.links().all(has_answered)).then(|| machine.caught_up(stamp))
    }

    /// The answer of a catch-up once nothing moves.
    pub(super) fn catch_up(&mut self, at: usize, key: Option<&str>) -> Option<Answer> {
        let stamp = self.begin_catch_up(at, key);
        self.settle();
        self.with(at, |machine| machine.end_catch_up(stamp));
        self.caught_up(at, stamp)
    }

    /// Moves one frame in each direction of a watch. Returns whether anything has happened.
    pub(super) fn step(&mut self, pair @ (opener, responder): (usize, usize)) -> bool {
        // The caller may have cut a member off.
        self.with(opener, |_| ());
        let peer = self.members[responder].id;
        let link = self.members[opener].machine.links().find(|link| link.peer == peer);
        let Some(&Stream { link: open, feed, .. }) = self.streams.get(&pair) else {
            return link.is_some_and(|link| self.open(pair, link));
        };
        if link != Some(open) {
            self.end(pair);
            return true;
        }

        let requests = self.with(opener, |machine| Vec::from_iter(std::iter::from_fn(|| machine.next_request(open))));
        let mut has_moved = self.flush_for_acks(responder);
        let Some(mut stream) = self.streams.remove(&pair) else { return false };
        stream.requests.extend(requests);
        if let Some(request) = stream.requests.pop_front() {
            let request = self.transmit(responder, &request);
            self.with(responder, |machine| machine.request(feed, request));
            has_moved = true;
        }

        let mut is_open = true;
        if stream.updates.is_empty() {
            let updates = self.with(responder, |machine| machine.next_updates(feed));
            is_open = updates.is_some();
            stream.updates.extend(updates.into_iter().flatten());
        }
        if let Some(update) = stream.updates.pop_front() {
            let update = self.transmit(opener, &update);
            is_open = self.take(opener, open, update);
            has_moved = true;
        }

        self.streams.insert(pair, stream);
        if !is_open {
            self.end(pair);
        }
        has_moved || !is_open
    }

    /// Adds a frame that the responder of a watch has made up.
    pub(super) fn inject_update(&mut self, pair: (usize, usize), update: Update) {
        self.streams.entry(pair).and_modify(|stream| stream.updates.push_back(update));
    }

    pub(super) fn inject_request(&mut self, pair: (usize, usize), request: Request) {
        self.streams.entry(pair).and_modify(|stream| stream.requests.push_back(request));
    }

    fn flush_for_acks(&mut self, at: usize) -> bool {
        let Some(serial) = self.members[at].machine.flush_due().filter(|_| !self.members[at].is_disk_stalled) else {
            return false;
        };
        self.flush(at);
        self.with(at, |machine| machine.flushed(serial));
        true
    }

    fn transmit<F: Frame>(&mut self, to: usize, frame: &F) -> F {
        let bytes = frame.to_bytes();
        *self.received.entry(to).or_default() += bytes.len();
        F::from_bytes(&bytes).expect("a frame keeps the limits of its format")
    }

    fn take(&mut self, at: usize, link: Handle, update: Update) -> bool {
        let (records, arrival) = match update {
            Update::Changes(records) => (records, Arrival::Pushed),
            Update::Records(records) => (records, Arrival::Fetched),
            other => return self.with(at, |machine| machine.update(link, other)),
        };

        let Member { manifest, clock_us, .. } = &self.members[at];
        let is_accepted = |bytes: Bytes| Record::decode(bytes).filter(|it| !is_void(manifest, it));
        let records = records.into_iter().filter_map(is_accepted).collect();
        let clock_us = *clock_us;
        self.with(at, |machine| machine.receive(link, records, arrival, clock_us));
        true
    }

    fn open(&mut self, pair @ (opener, responder): (usize, usize), link: Handle) -> bool {
        let Some(watch) = self.with(opener, |machine| machine.begin_watch(link)) else { return false };
        *self.opened.entry(opener).or_default() += 1;
        let peer = self.members[opener].id;
        let feed = self.with(responder, |machine| machine.add_feed(peer, watch));
        self.streams.insert(pair, Stream { link, feed, requests: VecDeque::new(), updates: VecDeque::new() });
        true
    }

    /// Breaks a watch.
    pub(super) fn end(&mut self, pair @ (opener, responder): (usize, usize)) {
        if let Some(Stream { link, feed, .. }) = self.streams.remove(&pair) {
            self.with(opener, |machine| machine.watch_ended(link));
            self.with(responder, |machine| machine.remove_feed(feed));
        }
    }
}

fn is_void(manifest: &Option<(PeerId, Vec<Record>)>, record: &Record) -> bool {
    manifest.as_ref().is_some_and(|(removed, named)| record.author() == *removed && !named.contains(record))
}

pub(super) fn interest_of(role: Role) -> Interest {
    if role == Role::Passive { Interest::OwnKeys } else { Interest::All }
}
