//! The publisher's ledger: which of this node's messages other members have stored or delivered.
//!
//! It has two kinds of facts. The store's receipts only grow, and a log keeps them. A link's acknowledgments say what its peer has now, and
//! end with the watch. A message's state is derived from both each time that a call asks.

use std::collections::BTreeSet;

use super::{
    confirmation::{self, Facts, Quorum, State},
    directory::Directory,
    index::{Index, sessions_of},
    io::{Stamp, UnansweredMessages},
    links::{Ack, Link, Links},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    config::TopicConfig,
    delivery::timers::ms,
    discovery::findings::PeerKind,
    wire::v2::replication::Have,
};

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The peers that have other messages under the numbers of one of this node's sessions. They confirm nothing of that session.
    conflicts: BTreeSet<(SessionId, PeerId)>,
    /// Whether the options say that this node's messages are meant for a keeper.
    expects_keeper: bool,
    /// The option `log.outbox`.
    pub(super) is_outbox: bool,
}

impl Ledger {
    pub(super) fn new(config: &TopicConfig) -> Self {
        let is_outbox = config.log().outbox();
        Self { is_outbox, expects_keeper: is_outbox || !config.delivery().keepers().is_empty(), ..Self::default() }
    }

    pub(super) fn has_conflict(&self, id: SessionId, peer: PeerId) -> bool {
        self.conflicts.contains(&(id, peer))
    }

    /// Takes in a peer's Have of a session of this node. `link` is `None` if the watch has ended meanwhile.
    pub(super) fn note(
        &mut self,
        now: Millis,
        index: &mut Index,
        (peer, is_keeper): (PeerId, bool),
        link: Option<&mut Link>,
        have: &Have,
    ) {
        let id = have.id;
        let log_size = link.as_deref().and_then(Link::capacity).map(|capacity| capacity.log_size);
        let mut watch = link.and_then(Link::watch_mut);
        if index.conflicts_with(have) {
            self.conflicts.insert((id, peer));
        }
        if self.has_conflict(id, peer) {
            if let Some(watch) = watch {
                watch.acks.remove(&id);
            }
            return;
        }
        let end = published_end(index, &id);
        // A log that has lost messages of this node fetches them again. Their acknowledgments are dropped now, and need a new watch then.
        if let Some(watch) = watch.as_deref_mut().filter(|_| have.marks.iter().any(|(known, _)| *known > end)) {
            watch.own_from = watch.own_from.map(|first| first.max(id.session.saturating_add(1)));
        }
        let published = Ranges::of(0, end);
        if published.is_empty() {
            return;
        }

        let unheld = if is_keeper { note_unheld_pieces(index, have, log_size) } else { Ranges::default() };
        let acknowledged = have.confirmed.with(&have.trimmed).within(&published).without(&unheld);
        record(index, id, is_keeper, &acknowledged);
        if is_keeper && !have.declined.is_empty() {
            let declined = have.declined.within(&published);
            index.store.update_receipts(&id, |receipts| receipts.refused = receipts.refused.with(&declined));
        }

        if let Some(watch) = watch {
            let ack = watch.acks.entry(id).or_default();
            ack.update(now, have, &published);
            ack.decline_pieces(unheld);
        }
    }
}

/// The pieces of those files that a keeper cannot hold as a whole, whatever it acknowledges. It trims the first pieces for the last ones.
/// Without a watch, the keeper's `log_size` is unknown, and no piece counts.
fn note_unheld_pieces(index: &Index, have: &Have, log_size: Option<u64>) -> Ranges {
    let unheld = index.store.logged(&have.id, |session| {
        let too_large = session.pieces(|file| Some(file.needed_log_size()) > log_size);
        // A log that was made larger since does not take back what it has trimmed.
        let trimmed = session.pieces(|file| file.has_met_small_keeper).within(&have.trimmed);
        too_large.with(&trimmed.without(&session.annex.receipts.stored))
    });
    if let Some((log, log_size)) = index.store.log.as_ref().zip(log_size).filter(|_| !unheld.is_empty()) {
        log.note_keeper_size(&have.id, log_size);
    }
    unheld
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
pub(super) fn unanswered(index: &Index) -> UnansweredMessages {
    let mut starts = index.store.answered();
    // Earlier releases recorded no answers, and their `sync` covered only the last message.
    if let Some((id, end)) = last_logged(index) {
        starts.entry(id).or_insert(end - 1);
    }
    let ranges = starts.into_iter().map(|(id, first)| (id, Ranges::of(first, published_end(index, &id))));
    let mut unanswered: UnansweredMessages = ranges.filter(|(_, numbers)| !numbers.is_empty()).collect();
    unanswered.sort_unstable_by_key(|(id, _)| (id.session, *id));
    unanswered
}

/// Records that a `sync` has answered for these messages.
pub(super) fn note_answered(index: &mut Index, messages: &[(SessionId, Ranges)]) {
    for (id, numbers) in messages {
        index.store.update_receipts(id, |receipts| receipts.answered = receipts.answered.max(numbers.end()));
    }
}

/// Takes [`note_answered`] back.
pub(super) fn note_unanswered(index: &mut Index, messages: &[(SessionId, Ranges)]) {
    for (id, numbers) in messages {
        index.store.update_receipts(id, |receipts| receipts.answered = receipts.answered.min(numbers.first()));
    }
}

/// Those of the numbers that a peer has not acknowledged on the present watch.
pub(super) fn unacknowledged(link: &Link, id: &SessionId, numbers: &Ranges) -> Ranges {
    match link.ack(id) {
        Some(ack) => numbers.without(&ack.confirmed).without(&ack.trimmed),
        None => numbers.clone(),
    }
}

/// The keepers without a link that have confirmed a message. Each of them was listed before the query, so each was running at its stamp.
#[derive(Debug, Clone, Default)]
pub(super) struct Query {
    pub(super) began: Stamp,
    pub(super) stored_by: BTreeSet<PeerId>,
}

/// All facts about this node's messages at one moment. Leaves acknowledge nothing, so idle links add none.
pub(super) struct Evidence<'a> {
    pub(super) now: Millis,
    pub(super) ledger: &'a Ledger,
    pub(super) index: &'a Index,
    pub(super) links: &'a Links,
    pub(super) directory: &'a Directory,
    /// Whether this node is no keeper, and its ticket marks one.
    pub(super) needs_keeper: bool,
    pub(super) is_searching: bool,
    pub(super) is_paused: bool,
}

impl Evidence<'_> {
    /// Those of the numbers that no keeper has stored.
    pub(super) fn unstored(&self, id: &SessionId, numbers: &Ranges) -> Ranges {
        let open = self.index.store.read_receipts(id, |receipts| numbers.without(&receipts.stored));
        self.without_acks(id, open, true)
    }

    /// Those of the numbers that no member has delivered. A delivery counts for nothing if the ticket marks a keeper.
    pub(super) fn undelivered(&self, id: &SessionId, numbers: &Ranges) -> Ranges {
        if self.needs_keeper {
            return numbers.clone();
        }
        let open = self.index.store.read_receipts(id, |receipts| numbers.without(&receipts.delivered));
        // A reader without a log must not hide that the keeper is too small for a file.
        self.without_acks(id, open, false).with(&self.unheld_pieces(id, numbers))
    }

    /// Those of the numbers that belong to a file which a linked keeper cannot hold.
    fn unheld_pieces(&self, id: &SessionId, numbers: &Ranges) -> Ranges {
        if self.index.store.logged(id, |session| session.annex.files.is_empty()) {
            return Ranges::default();
        }
        let acks = self.links.active_remote().filter_map(|(_, link)| link.ack(id));
        Ranges::of_all(acks.flat_map(|ack| ack.unheld_pieces.iter())).within(numbers)
    }

    /// Those of the numbers that no named keeper acknowledges. A receipt does not say whose it is, so only the present watches count.
    fn unstored_by_named(&self, id: &SessionId, numbers: &Ranges) -> Ranges {
        let mut open = numbers.clone();
        for keeper in &self.links.required {
            if let Some(link) = self.links.get(keeper).filter(|link| link.is_keeper()) {
                open = unacknowledged(link, id, &open);
            }
        }
        open
    }

    /// Those of the numbers that no member has whose word counts for `sync`.
    pub(super) fn unconfirmed(&self, id: &SessionId, numbers: &Ranges) -> Ranges {
        if self.links.required.is_empty() {
            self.undelivered(id, &self.unstored(id, numbers))
        } else {
            self.unstored_by_named(id, numbers)
        }
    }

    /// Whether a named keeper may have any of the numbers, or may still get one from this node or from another keeper.
    fn may_ever_store(&self, keeper: &PeerId, id: &SessionId, numbers: &Ranges) -> bool {
        let Some(link) = self.links.get(keeper).filter(|link| link.is_keeper() && link.is_reconciled()) else {
            return true;
        };
        if self.ledger.has_conflict(*id, *keeper) {
            return false;
        }
        if self.may_take(link, id, numbers) {
            return true;
        }

        let mut obtainable = Ranges::default();
        for (_, other) in self.links.active_remote().filter(|(_, other)| other.is_keeper()) {
            if let Some(ack) = other.ack(id) {
                obtainable = obtainable.with(&ack.confirmed);
            }
        }
        match link.ack(id) {
            Some(ack) => obtainable = obtainable.with(&ack.unwritten()).without(&ack.declined),
            None if !link.accepts(id) => return false,
            None => {}
        }
        self.may_find_keeper() || !numbers.within(&obtainable).is_empty()
    }

    /// Removes what the linked keepers, or else the other linked members, acknowledge. A log keeps no receipt of a session that it has
    /// lost and is fetching again, and a watch does not repeat its acknowledgments.
    fn without_acks(&self, id: &SessionId, mut open: Ranges, among_keepers: bool) -> Ranges {
        for (_, link) in self.links.active_remote() {
            if open.is_empty() {
                break;
            }
            if link.is_keeper() == among_keepers {
                open = unacknowledged(link, id, &open);
            }
        }
        open
    }

    pub(super) fn state(&self, id: &SessionId, numbers: &Ranges, quorum: Quorum) -> State {
        self.state_with(id, numbers, quorum, &Query::default())
    }

    /// The keepers of the query have just confirmed the messages, and count as connected.
    pub(super) fn state_with(&self, id: &SessionId, numbers: &Ranges, quorum: Quorum, query: &Query) -> State {
        probe::reached("index step");
        let unstored = self.unstored(id, numbers);
        confirmation::judge(&Messages { evidence: self, id, numbers, unstored, query }, quorum)
    }

    /// A paused node dials nobody, but its neighbors still pass its messages on to the keepers.
    pub(super) fn is_offline(&self) -> bool {
        self.is_paused && !self.links.any_remote(Link::is_neighbor)
    }

    pub(super) fn may_find_keeper(&self) -> bool {
        let has_possible_keeper = || !self.is_offline() && self.links.any_active(Link::may_be_keeper);
        self.is_searching || has_possible_keeper()
    }

    /// How many neighbors are keepers that have declined none of the numbers.
    pub(super) fn willing_neighbors(&self, id: &SessionId, numbers: &Ranges) -> usize {
        let is_willing = |(peer, link): &(&PeerId, &Link)| {
            let has_declined = link.ack(id).is_some_and(|ack| !ack.declined.within(numbers).is_empty());
            link.is_neighbor()
                && link.is_reconciled()
                && link.is_keeper()
                && !has_declined
                && !self.ledger.has_conflict(*id, **peer)
        };
        self.links.active_remote().filter(is_willing).count()
    }

    /// Whether a reconciled keeper, or else another reconciled member, may still take any of the numbers.
    fn would_take(&self, id: &SessionId, numbers: &Ranges, among_keepers: bool) -> bool {
        self.links.active_remote().any(|(peer, link)| {
            link.is_reconciled()
                && !link.is_leaf()
                && link.is_keeper() == among_keepers
                && !self.ledger.has_conflict(*id, *peer)
                && self.may_take(link, id, numbers)
        })
    }

    fn may_take(&self, link: &Link, id: &SessionId, numbers: &Ranges) -> bool {
        let silent = Ack::default();
        let ack = link.ack(id).unwrap_or(&silent);
        let open = numbers.without(&ack.declined);
        let Some(last) = open.end().map(|end| end - 1) else { return false };
        let is_recent = |at: Millis| self.now < at + ms(self.index.config.gap_wait());
        let published_at = self.index.sessions.get(id).and_then(|session| session.timeline.time_of(last));
        let may_be_in_transit = link.reconciled_at().is_some_and(is_recent) || published_at.is_some_and(is_recent);
        let logged = self.index.store.logged(id, |it| it.numbers.clone());
        let may_refuse = !link.accepts(id);
        // A keeper also takes what it has given up, as long as somebody can send it.
        let may_still_fetch = || !may_refuse && !open.within(&logged).is_empty();
        // A keeper has settled a message as soon as it has received that message, and confirms it only after the next commit.
        let awaits_commit = || !open.within(&ack.unwritten()).is_empty();
        if link.is_keeper() && (may_be_in_transit || may_still_fetch() || awaits_commit()) {
            return true;
        }
        let unsettled = open.without(&Ranges::of(0, ack.settled));
        if may_be_in_transit || ack.advanced_at.is_some_and(is_recent) {
            // A member that reads nothing settles a message before the confirmation of a reader comes back to it.
            return !unsettled.is_empty() || link.only_relays();
        }
        // The peer waits for these numbers, and this node can still send them. A keeper wants even those that it has not heard of yet.
        let wants_all = link.is_keeper() && !may_refuse;
        let awaited = if wants_all { unsettled } else { unsettled.within(&Ranges::of(0, ack.end)) };
        !awaited.within(&logged.with(&self.index.store.memory.numbers(id))).is_empty()
    }
}

/// Some messages of one session.
struct Messages<'a> {
    evidence: &'a Evidence<'a>,
    id: &'a SessionId,
    numbers: &'a Ranges,
    unstored: Ranges,
    query: &'a Query,
}

impl Messages<'_> {
    fn undelivered(&self) -> Ranges {
        self.evidence.undelivered(self.id, &self.unstored)
    }

    /// The links to the keepers that acknowledge all of the messages.
    fn linked_stores(&self) -> impl Iterator<Item = (&PeerId, &Link)> {
        let links = self.evidence.links.active_remote();
        links.filter(|(_, link)| link.is_keeper() && unacknowledged(link, self.id, self.numbers).is_empty())
    }
}

impl Facts for Messages<'_> {
    fn is_stored(&self) -> bool {
        self.unstored.is_empty()
    }

    fn has_connected_store(&self) -> bool {
        !self.query.stored_by.is_empty() || self.linked_stores().next().is_some()
    }

    /// Keepers have separate logs if they were running together: when the newest of them was met, or when the query began.
    fn separate_stores(&self) -> usize {
        let Query { began, stored_by } = self.query;
        let newest = self.evidence.links.newest_keeper_met_at();
        let linked = self.linked_stores().filter(|(_, link)| link.has_separate_log(newest));
        let unqueried = self.linked_stores().filter(|(peer, _)| !stored_by.contains(*peer));
        let beside_query = unqueried.filter(|(_, link)| link.was_running_at(*began));
        linked.count().max(stored_by.len() + beside_query.count())
    }

    fn counts_earlier_store(&self) -> bool {
        !self.evidence.links.any_active(|link| {
            let is_dialed = link.is_connecting() && (link.is_neighbor() || !self.evidence.is_paused);
            let is_connected_keeper = link.is_connected() && link.is_keeper();
            is_dialed || is_connected_keeper
        })
    }

    fn has_named_keepers(&self) -> bool {
        !self.evidence.links.required.is_empty()
    }

    fn is_stored_by_named(&self) -> bool {
        self.evidence.unstored_by_named(self.id, self.numbers).is_empty()
    }

    fn may_be_stored_by_named(&self) -> bool {
        let open = self.evidence.unstored_by_named(self.id, self.numbers);
        self.evidence.links.required.iter().any(|keeper| self.evidence.may_ever_store(keeper, self.id, &open))
    }

    fn awaits_absent_keeper(&self) -> bool {
        let Evidence { ledger, index, links, directory, .. } = self.evidence;
        let logged = index.store.logged(self.id, |it| it.numbers.clone());
        if !ledger.expects_keeper || self.undelivered().within(&logged).is_empty() {
            return false;
        }

        let has_absent_keeper = directory.known(PeerKind::Keeper).any(|keeper| !links.is_reconciled(&keeper));
        // Only a keeper can decline an outbox's message, whether or not the outbox has ever heard of a keeper.
        let is_id_reused = ledger.conflicts.iter().any(|(id, _)| id == self.id);
        let awaits_first_keeper = ledger.is_outbox && !links.has_reconciled_keeper() && !is_id_reused;
        has_absent_keeper || awaits_first_keeper || directory.is_ticket_unanswered(links)
    }

    fn may_be_stored(&self) -> bool {
        self.evidence.may_find_keeper() || self.evidence.would_take(self.id, &self.unstored, true)
    }

    fn needs_keeper(&self) -> bool {
        self.evidence.needs_keeper
    }

    fn reaches_keeper(&self) -> bool {
        self.evidence.links.has_reconciled_keeper()
    }

    fn is_delivered(&self) -> bool {
        self.undelivered().is_empty()
    }

    fn may_be_delivered(&self) -> bool {
        self.evidence.links.any_active(Link::is_connecting)
            || self.evidence.would_take(self.id, &self.undelivered(), false)
    }

    /// A member that reads nothing counts only if it has passed on the confirmation of a later message. The reader behind that member
    /// has then skipped these messages.
    fn is_isolated(&self) -> bool {
        let end = self.undelivered().end();
        let leads_to_reader = |link: &Link| link.ack(self.id).is_some_and(|ack| ack.confirmed.end() > end);
        !self.evidence.links.any_active(|link| link.can_acknowledge() && (!link.only_relays() || leads_to_reader(link)))
    }
}
