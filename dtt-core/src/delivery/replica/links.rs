//! The peers whose indexes this node watches, with what each peer offers and acknowledges.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::order::ByStart;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::{self, ms},
    wire::v2::replication::{Capacity, Have, MAX_PARTS},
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
    /// Whether the peer has dropped a session that this node's log has never heard of.
    pub(super) has_forgotten: bool,

    /// What the peer has said of this node's sessions on the present watch.
    pub(super) acks: BTreeMap<SessionId, Ack>,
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

/// What a catch-up has to know of a peer that has reconciled.
#[derive(Debug, Clone, Copy)]
pub(super) struct Source {
    pub(super) is_keeper: bool,
    pub(super) has_forgotten: bool,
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

    pub(super) fn as_source(&self) -> Source {
        Source { is_keeper: self.is_keeper(), has_forgotten: self.has_forgotten }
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
    pub(super) by_peer: BTreeMap<PeerId, Link>,
}

impl Links {
    pub(super) fn new(own: PeerId, has_log: bool) -> Self {
        let local = has_log.then(|| (own, Link { state: LinkState::Reconciled, ..Link::default() }));
        Self { own, by_peer: local.into_iter().collect() }
    }

    pub(super) fn get(&self, peer: &PeerId) -> Option<&Link> {
        self.by_peer.get(peer)
    }

    pub(super) fn get_mut(&mut self, peer: &PeerId) -> Option<&mut Link> {
        self.by_peer.get_mut(peer)
    }

    /// The link to a peer, which is made if there is none.
    pub(super) fn open(&mut self, peer: PeerId) -> &mut Link {
        self.by_peer.entry(peer).or_default()
    }

    /// Opens a link, or keeps it open, because something waits for the peer.
    pub(super) fn need(&mut self, now: Millis, peer: PeerId) {
        self.open(peer).needed_at = Some(now);
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Link> {
        self.by_peer.values()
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
