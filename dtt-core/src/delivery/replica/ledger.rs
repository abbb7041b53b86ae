//! The publisher's ledger: which of this node's messages other members have stored or delivered.
//!
//! It has two kinds of facts. The store's receipts only grow, and a log keeps them. A link's acknowledgments say what its peer has now, and
//! end with the watch. A message's state is derived from both each time that a call asks.

use std::collections::BTreeSet;

use super::{
    index::{Index, sessions_of},
    io::Outbox,
    links::{Ack, Link, Links},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::ms,
    wire::v2::replication::Have,
};

/// The state of some messages of this node. It is that of the message which is worst off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// A keeper has had them on its disk. Only this state is final.
    Stored,
    /// A member without a log has delivered them, and no reachable keeper would take them.
    Delivered,
    /// A reachable member may still take one of them.
    Pending,
    /// One of them is neither stored nor delivered, and no reachable member would take it.
    Stranded,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The peers that have other messages under the numbers of one of this node's sessions. They confirm nothing of that session.
    conflicts: BTreeSet<(SessionId, PeerId)>,
}

impl Ledger {
    pub(super) fn has_conflict(&self, id: SessionId, peer: PeerId) -> bool {
        self.conflicts.contains(&(id, peer))
    }

    /// Takes in a peer's Have of a session of this node. `link` is `None` if the watch has ended meanwhile.
    pub(super) fn note(
        &mut self,
        now: Millis,
        index: &mut Index,
        (peer, is_keeper): (PeerId, bool),
        mut link: Option<&mut Link>,
        have: &Have,
    ) {
        let id = have.id;
        if index.conflicts_with(have) {
            self.conflicts.insert((id, peer));
        }
        if self.has_conflict(id, peer) {
            if let Some(link) = link {
                link.acks.remove(&id);
            }
            return;
        }
        let end = published_end(index, &id);
        // A log that has lost messages of this node fetches them again. Their acknowledgments are dropped now, and need a new watch then.
        if let Some(link) = link.as_deref_mut().filter(|_| have.marks.iter().any(|(known, _)| *known > end)) {
            link.own_from = link.own_from.map(|first| first.max(id.session.saturating_add(1)));
        }
        let published = Ranges::of(0, end);
        if published.is_empty() {
            return;
        }
        record(index, id, is_keeper, &have.confirmed.with(&have.trimmed).within(&published));
        if let Some(link) = link {
            link.acks.entry(id).or_default().update(now, have, &published);
        }
    }
}

/// Records that a keeper has stored these messages, or that another member has delivered them.
pub(super) fn record(index: &mut Index, id: SessionId, is_keeper: bool, numbers: &Ranges) {
    index.store.update_receipts(&id, |receipts| {
        let known = if is_keeper { &mut receipts.stored } else { &mut receipts.delivered };
        *known = known.with(numbers);
    });
}

/// The number after this node's last message in a session.
pub(super) fn published_end(index: &Index, id: &SessionId) -> u64 {
    let proven = index.sessions.get(id).map_or(0, |session| session.positions.proven());
    proven.max(index.store.logged(id, |it| it.stored_end()))
}

/// The last message of this key that the log holds, as its session and the number after it.
pub(super) fn last_logged(index: &Index) -> Option<(SessionId, u64)> {
    index.store.read_log(|held| {
        let own = held.sessions.range(sessions_of(index.own.author, 0));
        own.rev().find_map(|(id, session)| Some((*id, session.numbers.end()?)))
    })
}

/// The messages that were published through this process or its log, under any key, and that no `sync` has answered for.
pub(super) fn unanswered(index: &Index) -> Outbox {
    let mut starts = index.store.answered();
    // Earlier releases recorded no answers, and their `sync` covered only the last message.
    if let Some((id, end)) = last_logged(index) {
        starts.entry(id).or_insert(end - 1);
    }
    let ranges = starts.into_iter().map(|(id, first)| (id, Ranges::of(first, published_end(index, &id))));
    let mut outbox: Outbox = ranges.filter(|(_, numbers)| !numbers.is_empty()).collect();
    outbox.sort_unstable_by_key(|(id, _)| (id.session, *id));
    outbox
}

/// Records that a `sync` has answered for these messages.
pub(super) fn note_answered(index: &mut Index, messages: &[(SessionId, Ranges)]) {
    for (id, numbers) in messages {
        index.store.update_receipts(id, |receipts| receipts.answered = receipts.answered.max(numbers.end()));
    }
}

/// All facts about this node's messages at one moment.
pub(super) struct Evidence<'a> {
    pub(super) now: Millis,
    pub(super) ledger: &'a Ledger,
    pub(super) index: &'a Index,
    pub(super) links: &'a Links,
    pub(super) is_searching: bool,
    pub(super) is_paused: bool,
}

impl Evidence<'_> {
    /// Those of the numbers that no keeper has stored.
    pub(super) fn unstored(&self, id: &SessionId, numbers: &Ranges) -> Ranges {
        let open = self.index.store.read_receipts(id, |receipts| numbers.without(&receipts.stored));
        self.without_acks(id, open, true)
    }

    /// Those of the numbers that no member has delivered.
    pub(super) fn undelivered(&self, id: &SessionId, numbers: &Ranges) -> Ranges {
        let open = self.index.store.read_receipts(id, |receipts| numbers.without(&receipts.delivered));
        self.without_acks(id, open, false)
    }

    /// Removes what the linked keepers, or else the other linked members, acknowledge. A log keeps no receipt of a session that it has
    /// lost and is fetching again, and a watch does not repeat its acknowledgments.
    fn without_acks(&self, id: &SessionId, mut open: Ranges, among_keepers: bool) -> Ranges {
        for (_, link) in self.links.remote() {
            if open.is_empty() {
                break;
            }
            if link.is_keeper() == among_keepers
                && let Some(ack) = link.acks.get(id)
            {
                open = open.without(&ack.confirmed).without(&ack.trimmed);
            }
        }
        open
    }

    pub(super) fn state(&self, id: &SessionId, numbers: &Ranges) -> State {
        probe::reached("index step");
        let unstored = self.unstored(id, numbers);
        if unstored.is_empty() {
            return State::Stored;
        }
        // A paused node dials nobody, but its neighbors still pass its messages on to the keepers.
        let is_offline = self.is_paused && !self.links.any_remote(|link| link.is_neighbor);
        let may_find_keeper = self.is_searching || !is_offline && self.links.any_remote(Link::may_be_keeper);
        if may_find_keeper || self.would_take(id, &unstored, true) {
            return State::Pending;
        }
        let undelivered = self.undelivered(id, &unstored);
        if undelivered.is_empty() {
            State::Delivered
        } else if !is_offline && self.links.any_remote(Link::is_connecting) || self.would_take(id, &undelivered, false)
        {
            State::Pending
        } else {
            State::Stranded
        }
    }

    /// The connected keepers that have stored a message in their present logs.
    pub(super) fn stored_by(&self, id: &SessionId, number: u64) -> impl Iterator<Item = PeerId> {
        let has_stored = move |link: &Link| link.is_keeper() && link.acks.get(id).is_some_and(|ack| ack.covers(number));
        self.links.remote().filter(move |(_, link)| has_stored(link)).map(|(peer, _)| *peer)
    }

    /// Whether `confirm` may return for a message.
    pub(super) fn confirms(&self, id: &SessionId, number: u64, stores: usize) -> bool {
        let message = Ranges::of(number, number + 1);
        if stores == 0 {
            return matches!(self.state(id, &message), State::Stored | State::Delivered);
        }
        let may_be_keeper = |link: &Link| {
            let is_dialed = link.is_connecting() && (link.is_neighbor || !self.is_paused);
            is_dialed || link.is_connected() && link.is_keeper()
        };
        let earlier_store_counts = stores == 1 && !self.links.any_remote(may_be_keeper);
        self.stored_by(id, number).count() >= stores || earlier_store_counts && self.unstored(id, &message).is_empty()
    }

    /// How many neighbors are keepers that have declined none of the numbers.
    pub(super) fn willing_neighbors(&self, id: &SessionId, numbers: &Ranges) -> usize {
        let is_willing = |(peer, link): &(&PeerId, &Link)| {
            let has_declined = link.acks.get(id).is_some_and(|ack| !ack.declined.within(numbers).is_empty());
            link.is_neighbor
                && link.is_reconciled()
                && link.is_keeper()
                && !has_declined
                && !self.ledger.has_conflict(*id, **peer)
        };
        self.links.remote().filter(is_willing).count()
    }

    /// Whether a reconciled keeper, or else another reconciled member, may still take any of the numbers.
    fn would_take(&self, id: &SessionId, numbers: &Ranges, among_keepers: bool) -> bool {
        self.links.remote().any(|(peer, link)| {
            link.is_reconciled()
                && link.is_keeper() == among_keepers
                && !self.ledger.has_conflict(*id, *peer)
                && self.may_take(link, id, numbers)
        })
    }

    fn may_take(&self, link: &Link, id: &SessionId, numbers: &Ranges) -> bool {
        let silent = Ack::default();
        let ack = link.acks.get(id).unwrap_or(&silent);
        let open = numbers.without(&ack.declined);
        let Some(last) = open.end().map(|end| end - 1) else { return false };
        let is_recent = |at: Millis| self.now < at + ms(self.index.config.gap_wait());
        let published_at = self.index.sessions.get(id).and_then(|session| session.timeline.time_of(last));
        let may_be_in_transit = is_recent(link.reconciled_at) || published_at.is_some_and(is_recent);
        let logged = self.index.store.logged(id, |it| it.numbers.clone());
        // A member that refuses unsigned messages never sends a Have for their session.
        let may_refuse = !id.signed && !link.acks.contains_key(id);
        // A keeper also takes what it has given up, as long as somebody can send it.
        if link.is_keeper() && (may_be_in_transit || !may_refuse && !open.within(&logged).is_empty()) {
            return true;
        }
        let unsettled = open.without(&Ranges::of(0, ack.settled));
        if may_be_in_transit || ack.advanced_at.is_some_and(is_recent) {
            return !unsettled.is_empty();
        }
        // The peer waits for these numbers, and this node can still send them. A keeper wants even those that it has not heard of yet.
        let wants_all = link.is_keeper() && !link.is_legacy && !may_refuse;
        let awaited = if wants_all { unsettled } else { unsettled.within(&Ranges::of(0, ack.end)) };
        !awaited.within(&logged.with(&self.index.store.memory.numbers(id))).is_empty()
    }
}
