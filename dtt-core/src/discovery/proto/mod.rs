//! The state machine of one topic. It decides what to do next for bootstrap, publishing and both merges.
//!
//! It touches no socket and no clock: inputs and the time go in, actions and the next deadline come out, and its
//! randomness follows from a seed. A driver carries the actions out; a simulator can run thousands of trackers.
//!
//! ```
//! use std::time::Duration;
//! use dtt_core::{Protocol, TopicConfig, tracker::{Action, Input, Now, Tracker}};
//!
//! let start = Now { mono: Duration::ZERO, unix: Duration::from_secs(1_750_000_000) };
//! let config = TopicConfig::builder().protocol(Protocol::V1).build();
//! let mut tracker = Tracker::new([1; 32], &config, 7, start);
//! let lookups: Vec<u64> = std::iter::from_fn(|| tracker.next_action())
//!     .filter_map(|action| match action { Action::Lookup { slot } => Some(slot), _ => None })
//!     .collect();
//! assert_eq!(lookups, [start.minute(), start.minute() - 1]);
//! tracker.handle(start, Input::NeighborUp([2; 32]));
//! assert!(tracker.is_joined());
//! ```

mod bootstrap;
mod dial_back;
mod io;
mod merge;
mod neighbors;
mod partition;
mod policy;
mod publisher;
mod shared;
mod slots;
mod spare;
mod times;
mod window;

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use rand::{SeedableRng, rngs::StdRng};

use crate::{config::TopicConfig, discovery::timers, gossip::NeighborKind, wire::v2::Epoch};
use bootstrap::Bootstrap;
use dial_back::DialBack;
use merge::Merges;
use neighbors::Neighbors;
use partition::Lost;
use publisher::Publisher;
use shared::{Core, Writer};
use slots::Slots;
use spare::Spare;
use times::Times;
use window::MessageWindow;

pub use io::{Action, Footprint, Input, JoinReason, MessageHash, SeenRecord, TopicState};

pub use crate::base::{ids::PeerId, now::Now};

/// The state machine of one topic.
#[derive(Debug)]
pub struct Tracker {
    core: Core,
    bootstrap: Bootstrap,
    publisher: Publisher,
    spare: Spare,
    merges: Merges,
    lost: Lost,
    dial_back: DialBack,
    last: Now,
    /// Whether no DHT node answered the last lookup.
    silent: bool,
    /// Whether the neighbors may be only other newcomers.
    is_searching: bool,
    paused: bool,
}

impl Tracker {
    /// The upper limit of [`Tracker::footprint`].
    pub const MAX_FOOTPRINT: Footprint = Footprint {
        peers: bootstrap::FOOTPRINT + partition::FOOTPRINT + dial_back::FOOTPRINT + neighbors::FOOTPRINT,
        records: slots::FOOTPRINT,
        heard: window::FOOTPRINT,
        named: merge::FOOTPRINT,
    };

    /// A tracker that begins to look for neighbors at once. Equal seeds and inputs give equal actions.
    pub fn new(me: PeerId, config: &TopicConfig, seed: u64, now: Now) -> Self {
        let mut core = Core {
            me,
            config: config.clone(),
            rng: StdRng::seed_from_u64(seed),
            neighbors: Neighbors::default(),
            leaves: BTreeSet::new(),
            hosts: BTreeSet::new(),
            times: Times::of(config.protocol()),
            slots: Slots::new(config.dht_config().get_timeout()),
            window: MessageWindow::default(),
            actions: VecDeque::new(),
            writer: None,
            poll: None,
            is_weak: false,
            skips_merges: false,
            epoch: None,
        };

        core.actions.push_back(Action::State(TopicState::LookingUp));
        let mut bootstrap = Bootstrap::default();
        bootstrap.start(&mut core, now);
        let publisher = Publisher::new(&core, now);

        Self {
            core,
            bootstrap,
            publisher,
            spare: Spare::new(now),
            merges: Merges::default(),
            lost: Lost::default(),
            dial_back: DialBack::default(),
            last: now,
            silent: false,
            is_searching: false,
            paused: false,
        }
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.notice_clock_jump(now);

        let core = &mut self.core;
        match input {
            Input::NeighborUp(peer) => self.add_neighbor(now, peer, NeighborKind::Member),
            Input::NeighborDown(peer) => self.neighbor_down(now, peer),
            Input::Unreachable(peer) => {
                self.bootstrap.unreachable(core, peer, now);
                if core.neighbors.former(now).any(|former| *former == peer) {
                    self.publisher.neighbor_is_gone(core, now);
                }
                self.advance(now);
            }
            Input::Received(hash) => core.window.received(hash, now),
            Input::Sent(hash) => core.window.sent(hash, now),
            Input::Missed => self.restart_comparison(),
            Input::Record(record) => self.record(now, record),
            Input::LookupDone { slot, answered } => {
                core.slots.done(slot, answered, now);
                self.notice_silence(now, answered);
                let core = &mut self.core;
                self.publisher.looked(core, now, slot);
                self.spare.looked(slot);
                self.advance(now);
            }
            Input::StoreDone { slot, stored } => {
                match core.writer.take() {
                    Some(Writer::Spare) => self.spare.store_done(now, stored),
                    Some(Writer::Publisher) | None => self.publisher.store_done(core, now, slot, stored),
                }
                if stored {
                    self.dial_back.stored(now);
                    self.dial_back.plan(core, now);
                }
                self.advance_spare(now);
            }
            Input::AddressChanged => {
                self.publisher.address_changed(core, now);
                self.spare.address_changed(now);
                self.advance(now);
            }
            Input::NetworkChanged => self.network_changed(now),
            Input::Paused => self.pause(),
            Input::Resumed => {
                self.paused = false;
                self.network_changed(now);
            }
        }
    }

    /// Sets how often the slot is read for newcomers that cannot reach this node or its neighbors; `None` if they can. It counts from
    /// the next input on. In version 1 it has no use: most DHT nodes would not take a newcomer's record.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(super) fn set_poll_interval(&mut self, interval: Option<Duration>) {
        self.core.poll = interval.filter(|_| self.core.times.newest_wins());
    }

    /// A node on a weak link looks for no further neighbors in its own swarm.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(super) fn set_own_link(&mut self, is_weak: bool, skips_merges: bool) {
        self.core.is_weak = is_weak;
        self.core.skips_merges = skips_merges;
    }

    /// The swarm's epoch, and its age. One that cannot be renewed shows no partition.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(super) fn set_epoch(&mut self, now: Now, epoch: Epoch, age: Duration) {
        self.core.epoch = epoch.next(0).map(|_| (epoch, now.unix.saturating_sub(age)));
    }

    /// While a node with neighbors searches for further members, it stores no record. A record that names only newcomers would replace
    /// the one that leads to the swarm.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(super) fn set_searching(&mut self, now: Now, is_searching: bool) {
        self.is_searching = is_searching;
        self.advance(now);
    }

    /// Whether the store in progress is for the spare slot.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(super) fn is_storing_spare(&self) -> bool {
        self.core.writer == Some(Writer::Spare)
    }

    /// A former neighbor has neither left nor evicted this node, but stopped responding.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(super) fn neighbor_failed(&mut self, now: Now, peer: PeerId) {
        if self.core.neighbors.former(now).any(|former| *former == peer) {
            self.lost.add(&mut self.core, now, peer);
        }
    }

    /// Does everything that is due. Call it at [`Tracker::next_deadline`]. Calls at other times do no harm.
    pub fn handle_timeout(&mut self, now: Now) {
        self.notice_clock_jump(now);
        self.advance(now);
    }

    /// The next action, if there is one.
    pub fn next_action(&mut self) -> Option<Action> {
        self.core.actions.pop_front()
    }

    /// When to call [`Tracker::handle_timeout`], on the clock of [`Now::mono`].
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.paused {
            return None;
        }
        let deadlines = [
            self.bootstrap.deadline(),
            self.publisher.deadline(),
            self.spare.deadline(),
            self.merges.deadline(),
            self.lost.deadline(),
            self.dial_back.deadline(),
            self.core.slots.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Whether there is a neighbor.
    pub fn is_joined(&self) -> bool {
        self.core.is_joined()
    }

    /// Whether there is no neighbor although records were found: they name nodes that are gone, or never were.
    pub fn is_misled(&self) -> bool {
        !self.is_joined() && self.bootstrap.records_led_nowhere()
    }

    /// Whether the tracker is paused, see [`Input::Paused`].
    pub fn is_paused(&self) -> bool {
        self.paused
    }

    /// The current neighbors, in the order in which they came.
    pub fn neighbors(&self) -> &[PeerId] {
        &self.core.neighbors
    }

    /// Hashes of the last messages that were received, oldest first. The next record will name them.
    pub fn last_message_hashes(&self) -> impl Iterator<Item = &MessageHash> {
        self.core.window.last()
    }

    /// How much is remembered. It never exceeds [`Tracker::MAX_FOOTPRINT`], whatever comes in.
    pub fn footprint(&self) -> Footprint {
        Footprint {
            peers: self.bootstrap.footprint()
                + self.lost.footprint()
                + self.dial_back.footprint()
                + self.core.neighbors.footprint(),
            records: self.core.slots.footprint(),
            heard: self.core.window.footprint(),
            named: self.merges.footprint(),
        }
    }

    /// Whether this node is the leaf of a full member.
    fn is_hosted(&self) -> bool {
        !self.core.hosts.is_empty()
    }

    /// [`Input::NeighborUp`] for any kind of neighbor.
    pub(super) fn add_neighbor(&mut self, now: Now, peer: PeerId, kind: NeighborKind) {
        self.notice_clock_jump(now);
        let was_joined = self.is_joined();
        let is_own_leaf = kind.is_leaf() && !self.core.config.delivery().publish_only();
        let is_new = if is_own_leaf { self.core.leaves.insert(peer) } else { self.core.neighbors.add(peer, now) };
        if !is_new {
            return;
        }
        self.lost.neighbor_up(peer);
        if !was_joined {
            let led_nowhere = self.bootstrap.records_led_nowhere();
            self.bootstrap.stop(&mut self.core, now);
            self.publisher.joined(&mut self.core, now, led_nowhere);
            self.merges.joined(&mut self.core, now);
            self.core.actions.push_back(Action::State(TopicState::Joined));
        }
        if kind.is_host() {
            self.core.hosts.insert(peer);
            self.merges.stop();
            self.lost = Lost::default();
        }
        self.publisher.neighbor_up(&mut self.core, now, peer);
        self.dial_back.plan(&mut self.core, now);
    }

    fn neighbor_down(&mut self, now: Now, peer: PeerId) {
        let was_joined = self.is_joined();
        let was_host = self.core.hosts.remove(&peer);
        if self.core.leaves.remove(&peer) {
            self.core.neighbors.note_former_leaf(peer);
        }
        self.bootstrap.has_left(peer, now);
        if let Some(since) = self.core.neighbors.remove(&peer, now) {
            self.lost.neighbor_down(&mut self.core, now, peer, since);
        }
        if was_host && self.is_joined() && !self.is_hosted() {
            self.merges.joined(&mut self.core, now);
        }
        if was_joined && !self.is_joined() {
            self.core.actions.push_back(Action::State(TopicState::Alone));
            self.merges.stop();
            self.restart_comparison();
            self.publisher.alone(&self.core, now, &peer);
            self.spare.alone(now);
            if !self.paused {
                self.bootstrap.resume(&mut self.core, now);
            }
            self.advance(now);
        }
    }

    fn record(&mut self, now: Now, record: SeenRecord) {
        let core = &mut self.core;
        let own = record.publisher == core.me;
        let looked_for =
            if own { core.slots.saw_own(&record) } else { core.slots.add(record.clone(), now, &mut core.rng) };
        if !looked_for {
            return;
        }
        if !own {
            self.lost.record(core, &record);
        }
        if !own && !self.paused {
            self.dial_back.record(core, now, &record);
        }
        self.bootstrap.record(&mut self.core, now, &record);
        self.advance(now);
    }

    /// Starts the comparison of records again. Messages from a time when this node did not listen are unknown here, and
    /// are no sign of a split.
    fn restart_comparison(&mut self) {
        self.core.window.restart_comparison();
        self.merges.restart_comparison();
    }

    fn network_changed(&mut self, now: Now) {
        self.restart_comparison();
        self.publisher.address_changed(&mut self.core, now);
        self.spare.network_changed(now);
        if !self.core.is_joined() && !self.paused {
            self.bootstrap.start(&mut self.core, now);
        }
        self.advance(now);
    }

    fn pause(&mut self) {
        self.paused = true;
        self.core.slots.give_up();
        self.core.writer = None;
        self.core.actions.retain(|action| matches!(action, Action::State(_)));
    }

    fn advance(&mut self, now: Now) {
        let core = &mut self.core;
        core.slots.expire(now, core.times);
        if !self.paused {
            self.bootstrap.advance(core, now);
            let is_trying =
                if core.is_joined() { self.is_searching } else { self.bootstrap.is_trying(now, self.silent) };
            self.publisher.advance(core, now, is_trying, self.bootstrap.records_led_nowhere());
            self.merges.advance(core, now);
            self.lost.advance(core, now);
            self.dial_back.advance(core, now);
        }
        // A clock that was set back has left records of "future" slots. Every record that is of no use now is forgotten.
        core.slots.forget_old(now, core.times);
        self.advance_spare(now);
    }

    fn advance_spare(&mut self, now: Now) {
        let has_only_newcomers = self.is_joined() && self.is_searching;
        let is_in_charge = !self.paused && !has_only_newcomers && self.publisher.is_in_charge(&self.core, now);
        self.spare.advance(&mut self.core, now, is_in_charge);
    }

    /// If the network comes late, or comes back, the things that waited for an answer are done at once.
    fn notice_silence(&mut self, now: Now, answered: bool) {
        let is_back = std::mem::replace(&mut self.silent, !answered) && answered;
        if is_back && self.bootstrap.dht_is_back(&self.core, now) {
            self.publisher.dht_is_back(&self.core, now);
            self.spare.network_changed(now);
        }
    }

    fn notice_clock_jump(&mut self, now: Now) {
        let mono = now.mono.saturating_sub(self.last.mono);
        let unix = now.unix.saturating_sub(self.last.unix);
        let back = self.last.unix.saturating_sub(now.unix);
        self.last = now;
        if unix > mono + timers::CLOCK_JUMP_THRESHOLD || back > timers::CLOCK_JUMP_THRESHOLD {
            self.network_changed(now);
        }
    }
}
