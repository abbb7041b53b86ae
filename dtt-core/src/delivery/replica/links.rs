//! The link table: the peers whose messages and values this node watches. It has each link's state and backoff, what the peer offers and
//! acknowledges, and which rounds the peer has answered.
//!
//! A *round* is a reconciliation. When a round is complete, this node knows all that the peer had when the round began.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{io::Stamp, order::ByStart};
use crate::{
    base::{
        active_map::ActiveMap,
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::{self, ms},
    gossip::NeighborKind,
    wire::v2::replication::{AckMode, Capacity, Have, MAX_PARTS, SearchStatus},
};

/// After so many fruitless requests in a row, a peer's offers no longer keep a gap open.
const MAX_STRIKES: u32 = 3;

/// Beyond either limit, the Haves of a link are not read.
const MAX_BACKLOG: usize = 2048;
const MAX_CLAIMS: usize = 16_384;

/// How far the watch of a peer has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum LinkState {
    #[default]
    Dialing,
    /// The peer has responded, and is sending the entries in which the two indexes differ.
    Reconciling,
    /// This node knows the peer's index, and follows its changes.
    Reconciled,
    /// The last watch has failed. No answer waits for the peer until it responds again.
    Unreachable,
}

/// What a round reconciles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    Messages,
    Values,
}

/// What the keepers have done about one subject. These facts outlast the links.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct KeeperFacts {
    /// When the latest round began that a keeper has completed, and the same among the keepers in `delivery.keepers`.
    pub(super) keeper_answered: Stamp,
    required_answered: Stamp,
    /// When a keeper last stopped in the middle of its first round.
    pub(super) keeper_broke_off: Stamp,
}

/// Whether a keeper has taken all of this node's messages that this node's log holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Upload {
    /// The peer does not say so, or there is nothing to take.
    #[default]
    Untracked,
    Awaited,
    Complete,
}

#[derive(Debug, Default)]
pub(super) struct Link {
    pub(super) is_neighbor: bool,
    pub(super) kind: NeighborKind,
    /// Whether the search has opened the link.
    pub(super) is_found: bool,
    /// Since when the peer is a source of catch-ups even without a log: as a neighbor, or as a member that the search has reached.
    pub(super) source_since: Option<Stamp>,
    /// Changes when the link fails or begins anew.
    pub(super) generation: Stamp,
    /// Whether the peer's index has to be seen once more, although the peer is no neighbor.
    pub(super) is_due: bool,
    /// When a gap or a call last waited for this peer.
    pub(super) needed_at: Option<Millis>,
    pub(super) state: LinkState,
    /// The number of the watch under way.
    pub(super) watch: Option<u64>,
    /// The watch acknowledges this node's sessions from this one on. `None` until the request is made.
    pub(super) own_from: Option<u64>,
    pub(super) reconciled_at: Millis,
    /// The times of the first and the last of the watches that have ended in a row.
    pub(super) failing: Option<(Millis, Millis)>,
    /// Set if the peer is a keeper.
    pub(super) keeper: Option<Capacity>,
    /// An earlier release sends no Haves, so it may hold anything.
    pub(super) is_legacy: bool,
    /// When the newest session published that the peer has dropped, if this node has never heard of that session.
    pub(super) forgotten_at: Option<Millis>,

    /// When the round of messages began that is under way.
    pub(super) round: Option<Stamp>,
    /// For each [`Subject`], when the latest round began that the peer has completed.
    pub(super) answered: [Stamp; 2],
    /// When the peer completed its first round of messages.
    pub(super) met_at: Stamp,
    /// When a watch last failed before the peer had reconciled.
    pub(super) failed_at: Stamp,
    /// What the peer last said of its search, and when. A peer that says nothing of it takes no follow-up.
    pub(super) search: Option<(Millis, SearchStatus)>,
    /// Whether the peer has completed a round after its search.
    pub(super) has_searched: bool,
    /// The peer has ended a reconciled watch of its messages, and the watch of its values goes on. A closing peer still hands values over.
    pub(super) carries_only_values: bool,

    /// What the peer has said of this node's sessions on the present watch.
    pub(super) acks: BTreeMap<SessionId, Ack>,
    /// The mode that the peer was last sent. `None` if its release knows none.
    pub(super) ack_mode: Option<AckMode>,
    pub(super) upload: Upload,

    pub(super) offers: BTreeMap<SessionId, Offer>,
    /// The offers that belong to active sessions, and those among them with messages that are still to be fetched.
    pub(super) claims: BTreeSet<SessionId>,
    pub(super) backlog: BTreeSet<SessionId>,
    /// The sessions that the next Wants to this peer ask for.
    pub(super) queue: ByStart,
    pub(super) want: Option<OpenWant>,
    /// Wants in a row that did not reach their end.
    pub(super) timeouts: u32,
    /// Wants in a row that brought nothing.
    pub(super) strikes: u32,
    /// When the next Want may begin.
    pub(super) want_at: Millis,
    /// When the failed offers count again, and how often they have.
    pub(super) retry_at: Option<Millis>,
    pub(super) retries: u32,
}

#[derive(Debug, Default)]
pub(super) struct Offer {
    pub(super) held: Ranges,
    pub(super) settled: u64,
    /// The numbers that the peer was asked for, and did not send.
    pub(super) failed: Ranges,
    /// The numbers that the peer's log has trimmed or declined. Only its memory can have them.
    pub(super) unlogged: Ranges,
}

#[derive(Debug)]
pub(super) struct OpenWant {
    pub(super) number: u64,
    /// The messages that have not come yet.
    pub(super) sessions: BTreeMap<SessionId, Ranges>,
    pub(super) has_progress: bool,
}

/// What a peer has said of one of this node's sessions. The fields are those of a [`Have`].
#[derive(Debug, Default)]
pub(super) struct Ack {
    pub(super) confirmed: Ranges,
    pub(super) trimmed: Ranges,
    pub(super) declined: Ranges,
    pub(super) end: u64,
    pub(super) settled: u64,
    /// When `settled` last rose.
    pub(super) advanced_at: Option<Millis>,
}

impl Ack {
    /// Takes in a Have. Numbers that this node has not `published` are ignored.
    pub(super) fn update(&mut self, now: Millis, have: &Have, published: &Ranges) {
        let fields = [
            (&mut self.confirmed, &have.confirmed),
            (&mut self.trimmed, &have.trimmed),
            (&mut self.declined, &have.declined),
        ];
        for (known, said) in fields {
            // A field at the wire's limit may be one page of a longer list. A shorter field is the whole truth.
            let is_page = said.parts() == MAX_PARTS;
            let said = said.within(published);
            *known = if is_page { known.with(&said) } else { said };
        }
        self.end = have.marks.iter().map(|(end, _)| *end).max().unwrap_or(0);
        if have.settled > self.settled {
            self.advanced_at = Some(now);
        }
        self.settled = have.settled;
    }

    /// Whether the peer has stored or delivered a message.
    pub(super) fn covers(&self, number: u64) -> bool {
        self.confirmed.contains(number) || self.trimmed.contains(number)
    }
}

impl Link {
    /// Those of the `wanted` numbers that the peer is worth asking for.
    pub(super) fn offered(&self, id: &SessionId, wanted: &Ranges) -> Ranges {
        match self.offers.get(id) {
            _ if self.failing.is_some() => Ranges::default(),
            Some(offer) if self.is_legacy => wanted.without(&offer.failed),
            Some(offer) => wanted.within(&offer.held).without(&offer.failed),
            None if self.is_legacy => wanted.clone(),
            None => Ranges::default(),
        }
    }

    /// Whether the peer has said that it holds any of these numbers, and has not taken that back.
    pub(super) fn has_promised(&self, id: &SessionId, numbers: &Ranges) -> bool {
        !self.is_legacy && !self.offered(id, numbers).is_empty()
    }

    pub(super) fn is_fetching(&self, id: &SessionId) -> bool {
        self.want.as_ref().is_some_and(|want| want.sessions.contains_key(id))
    }

    pub(super) fn is_credible(&self) -> bool {
        self.strikes < MAX_STRIKES
    }

    /// The peer has answered a new watch. Its strikes may be from an outage, so its next offer counts.
    pub(super) fn allow_another_try(&mut self) {
        self.strikes = self.strikes.min(MAX_STRIKES - 1);
    }

    pub(super) fn is_backlogged(&self) -> bool {
        self.backlog.len() >= probe::limit("link_backlog", MAX_BACKLOG)
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.claims.len() >= MAX_CLAIMS
    }

    /// Whether the peer has yet to say what it holds, and has not failed to.
    pub(super) fn is_connecting(&self) -> bool {
        matches!(self.state, LinkState::Dialing | LinkState::Reconciling)
    }

    pub(super) fn is_reconciled(&self) -> bool {
        self.state == LinkState::Reconciled
    }

    /// Whether the peer has responded to the present watch.
    pub(super) fn is_connected(&self) -> bool {
        matches!(self.state, LinkState::Reconciling | LinkState::Reconciled)
    }

    pub(super) fn is_keeper(&self) -> bool {
        self.keeper.is_some()
    }

    /// Whether the peer is being dialed or is reconciling, and is not known to lack a log.
    pub(super) fn may_be_keeper(&self) -> bool {
        self.is_connecting() && (self.is_keeper() || self.met_at == 0)
    }

    /// Whether the peer is a leaf of this node that takes no messages, has reconciled, and has not failed since.
    pub(super) fn is_healthy_leaf(&self) -> bool {
        let is_leaf = self.is_neighbor && self.kind == NeighborKind::Leaf && !self.is_keeper() && !self.is_legacy;
        is_leaf && self.is_reconciled() && self.failing.is_none() && self.strikes == 0 && self.timeouts == 0
    }

    /// Whether the peer is a healthy leaf that offers nothing, and is being asked nothing.
    fn is_idle(&self) -> bool {
        let has_offers = !self.offers.is_empty() || !self.claims.is_empty() || !self.backlog.is_empty();
        let has_requests = self.want.is_some() || !self.queue.is_empty() || self.retry_at.is_some();
        self.is_healthy_leaf() && self.has_searched && self.round.is_none() && !has_offers && !has_requests
    }

    pub(super) fn is_source(&self) -> bool {
        self.is_keeper() || self.source_since.is_some()
    }

    pub(super) fn answered(&self, subject: Subject) -> Stamp {
        self.answered[subject as usize]
    }

    pub(super) fn forget_answer_on_messages(&mut self) {
        self.answered[Subject::Messages as usize] = 0;
        self.met_at = 0;
        self.search = None;
        self.has_searched = false;
    }

    /// A newcomer's answer counts only when its own search has ended.
    pub(super) fn has_answered(&self, subject: Subject, since: Stamp) -> bool {
        self.has_searched && self.answered(subject) >= since
    }

    pub(super) fn is_needed(&self, now: Millis) -> bool {
        self.needed_at.is_some_and(|at| now < at + ms(timers::LINK_LINGER))
    }

    /// When the next watch may begin.
    pub(super) fn watch_at(&self, now: Millis) -> Millis {
        let Some((first, last)) = self.failing else { return now };
        let delay = timers::LINK_BACKOFF.after_failing_for(Duration::from_millis((last - first) as u64 / 4));
        last + ms(if self.is_neighbor || self.is_needed(now) { delay.min(timers::URGENT_LINK_BACKOFF) } else { delay })
    }

    /// Ends the watch, and returns its number. Its acknowledgments end with it, since the next watch may reach another log.
    pub(super) fn end_watch(&mut self, state: LinkState) -> Option<u64> {
        self.state = state;
        self.own_from = None;
        self.round = None;
        self.acks.clear();
        self.upload = Upload::Untracked;
        self.watch.take()
    }

    pub(super) fn clear_offers(&mut self) {
        self.offers.clear();
        self.claims.clear();
        self.backlog.clear();
    }

    /// The peer was asked for these numbers, and has not sent them.
    pub(super) fn fail(&mut self, now: Millis, id: SessionId, numbers: &Ranges) {
        let offer = self.offers.entry(id).or_default();
        offer.failed = offer.failed.with(numbers);
        // Memory does not get back what it has dropped, but a disk or a rate limit recovers.
        let may_be_logged = !numbers.without(&offer.unlogged).is_empty();
        if self.is_keeper() && may_be_logged || self.is_legacy {
            self.retry_at.get_or_insert(now + ms(timers::OFFER_BACKOFF.delay(self.retries)));
        }
    }
}

/// The links by peer. A node with a log also has a link to itself, since live subscribers get messages from the log after a restart.
#[derive(Debug)]
pub(super) struct Links {
    own: PeerId,
    pub(super) by_peer: ActiveMap<PeerId, Link>,
    /// The links that were closed or set aside since the values last got their view.
    pub(super) deactivated: BTreeSet<PeerId>,
    /// The option `delivery.keepers`. It is empty if it names this node.
    pub(super) required: Vec<PeerId>,
    clock: Stamp,
    facts: [KeeperFacts; 2],
    /// When the latest round began that a keeper has completed with a complete [`Upload`].
    pub(super) uploaded: Stamp,
    /// When a watch last ended with an awaited [`Upload`].
    pub(super) upload_broke_off: Stamp,
}

impl Links {
    /// The clock's first reading.
    pub(super) const START: Stamp = 1;

    pub(super) fn new(own: PeerId, has_log: bool, required: Vec<PeerId>) -> Self {
        let mut by_peer = ActiveMap::default();
        if has_log {
            by_peer.insert(own, Link { state: LinkState::Reconciled, ..Link::default() });
        }
        Self {
            own,
            by_peer,
            deactivated: BTreeSet::new(),
            required: if required.contains(&own) { Vec::new() } else { required },
            clock: Self::START,
            facts: Default::default(),
            uploaded: 0,
            upload_broke_off: 0,
        }
    }

    pub(super) fn clock(&self) -> Stamp {
        self.clock
    }

    /// A stamp that is later than all earlier ones.
    pub(super) fn tick(&mut self) -> Stamp {
        self.clock += 1;
        self.clock
    }

    pub(super) fn facts(&self, subject: Subject) -> KeeperFacts {
        self.facts[subject as usize]
    }

    /// Whether one of the keepers in `delivery.keepers` has answered, if that option names any.
    pub(super) fn has_required_answer(&self, subject: Subject, since: Stamp) -> bool {
        self.required.is_empty() || self.facts(subject).required_answered >= since
    }

    /// A peer has completed the round that began at this stamp.
    pub(super) fn note_answer(&mut self, peer: PeerId, subject: Subject, round: Stamp) {
        let answered = &mut self.open(peer).answered[subject as usize];
        *answered = round.max(*answered);
        self.note_keeper_facts(peer);
    }

    /// Copies a keeper's answers into the facts that outlast its link.
    pub(super) fn note_keeper_facts(&mut self, peer: PeerId) {
        let Some(link) = self.by_peer.get(&peer).filter(|link| link.is_keeper()) else { return };
        for (facts, answered) in self.facts.iter_mut().zip(link.answered) {
            facts.keeper_answered = facts.keeper_answered.max(answered);
            if self.required.contains(&peer) {
                facts.required_answered = facts.required_answered.max(answered);
            }
        }
        if link.upload == Upload::Complete && link.is_reconciled() {
            self.uploaded = self.uploaded.max(link.answered(Subject::Messages));
        }
    }

    /// The watch of a peer's messages is about to end. Notes what a keeper leaves unfinished.
    pub(super) fn note_interruption(&mut self, peer: &PeerId) {
        let Some(link) = self.by_peer.get(peer).filter(|link| link.is_keeper()) else { return };
        if link.state == LinkState::Reconciling {
            self.facts[Subject::Messages as usize].keeper_broke_off = self.clock;
        }
        if link.upload == Upload::Awaited {
            self.upload_broke_off = self.clock;
        }
    }

    /// Forgets a link's answers, since its next watches may reach another process. That ends the watch of the peer's values.
    pub(super) fn begin_generation(&mut self, peer: &PeerId) {
        let generation = self.tick();
        let Some(link) = self.by_peer.get_mut(peer) else { return };
        let is_connected = link.is_connected() || link.carries_only_values;
        if link.is_keeper() && is_connected && link.answered(Subject::Values) == 0 {
            self.facts[Subject::Values as usize].keeper_broke_off = generation;
        }
        link.generation = generation;
        link.carries_only_values = false;
        link.answered[Subject::Values as usize] = 0;
        link.forget_answer_on_messages();
    }

    pub(super) fn get(&self, peer: &PeerId) -> Option<&Link> {
        self.by_peer.get(peer)
    }

    pub(super) fn get_mut(&mut self, peer: &PeerId) -> Option<&mut Link> {
        self.by_peer.get_mut(peer)
    }

    /// The link to a peer, which is made if there is none.
    pub(super) fn open(&mut self, peer: PeerId) -> &mut Link {
        self.by_peer.get_or_insert_with(peer, || {
            self.clock += 1;
            Link { generation: self.clock, ..Link::default() }
        })
    }

    /// Opens a link, or keeps it open, because something waits for the peer.
    pub(super) fn need(&mut self, now: Millis, peer: PeerId) {
        self.open(peer).needed_at = Some(now);
    }

    pub(super) fn remove(&mut self, peer: &PeerId) {
        self.by_peer.remove(peer);
        self.deactivated.insert(*peer);
    }

    pub(super) fn set_idle_aside(&mut self) {
        self.by_peer.set_aside(|peer, link| {
            let is_idle = link.is_idle();
            if is_idle {
                self.deactivated.insert(*peer);
            }
            is_idle
        });
    }

    /// All links, the local one included, apart from some that are [idle](Link::is_idle).
    pub(super) fn active(&self) -> impl Iterator<Item = &Link> {
        self.by_peer.active().map(|(_, link)| link)
    }

    pub(super) fn active_mut(&mut self) -> impl Iterator<Item = &mut Link> {
        self.by_peer.active_mut().map(|(_, link)| link)
    }

    pub(super) fn active_remote(&self) -> impl Iterator<Item = (&PeerId, &Link)> {
        self.by_peer.active().filter(|(peer, _)| **peer != self.own)
    }

    /// [`Links::peers`] for a condition that no idle link meets.
    pub(super) fn active_peers(&self, condition: impl Fn(&Link) -> bool) -> Vec<PeerId> {
        self.active_remote().filter(|(_, link)| condition(link)).map(|(peer, _)| *peer).collect()
    }

    /// [`Links::any_remote`] for a condition that no idle link meets.
    pub(super) fn any_active(&self, condition: impl Fn(&Link) -> bool) -> bool {
        self.active_remote().any(|(_, link)| condition(link))
    }

    /// The links to other members.
    pub(super) fn remote(&self) -> impl Iterator<Item = (&PeerId, &Link)> {
        self.by_peer.iter().filter(|(peer, _)| **peer != self.own)
    }

    /// The other members whose links meet a condition.
    pub(super) fn peers(&self, condition: impl Fn(&Link) -> bool) -> Vec<PeerId> {
        self.remote().filter(|(_, link)| condition(link)).map(|(peer, _)| *peer).collect()
    }

    pub(super) fn any_remote(&self, condition: impl Fn(&Link) -> bool) -> bool {
        self.remote().any(|(_, link)| condition(link))
    }
}
