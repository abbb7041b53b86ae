//! This node's watch of a peer's table: what the peer offers and acknowledges. Both are mere claims, so they end with the watch.

use std::collections::{BTreeMap, VecDeque};

use super::table::Table;
use crate::{
    base::reconcile::Summary,
    delivery::{OpenLink, Stamp, TableKind},
    wire::v2::{
        filter::Filter,
        values::{Coverage, Digest, KeyHash, MAX_NAMED, Rank, Request, Role, Status, WatchValues, Write},
    },
};

/// Stands for whatever the peer has of a key.
const ANY_RANK: Rank = Rank { version: u64::MAX, hash: [0xFF; 16] };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkState {
    Requested,
    Connected(Status),
    /// The watch has ended, and the link table has yet to begin the link anew.
    Ended,
}

#[derive(Debug, Default)]
enum Round {
    #[default]
    Idle,
    /// The peer is saying where the tables differ. The summary is made when it is first needed.
    Comparing { stamp: Stamp, is_download: bool, summary: Option<Summary<KeyHash>> },
    /// The peer has said that, and some of its offers have not come yet.
    Fetching { stamp: Stamp },
}

#[derive(Debug, Clone, Copy)]
struct Offer {
    rank: Rank,
    /// Whether the reconciliation waits for it.
    is_owed: bool,
}

#[derive(Debug)]
pub(super) struct Link {
    pub(super) number: u64,
    pub(super) generation: Stamp,
    pub(super) is_neighbor: bool,
    /// A change begins another watch.
    pub(super) request: WatchValues,
    pub(super) state: LinkState,
    pub(super) watch: OpenWatch,
}

/// What lasts as long as one watch.
#[derive(Debug, Default)]
pub(super) struct OpenWatch {
    /// The stamp of the last catch-up that had begun when the watch was requested.
    pub(super) opened_in: Stamp,
    pub(super) needs_round: bool,
    round: Round,
    /// The winners that the present reconciliation has brought.
    pub(super) fetched: usize,
    /// Set if records were declined. The smallest of them needs so many bytes.
    pub(super) needs_room: Option<u64>,
    offers: BTreeMap<KeyHash, Offer>,
    want: Option<BTreeMap<KeyHash, Offer>>,
    verdicts: Option<Vec<u8>>,
    /// The highest rank of each key that the peer was asked to acknowledge, and that it has acknowledged.
    asked: BTreeMap<KeyHash, Rank>,
    acks: BTreeMap<KeyHash, Rank>,
    /// The highest rank of each key that the peer has declined.
    declined: BTreeMap<KeyHash, Rank>,
    unasked: VecDeque<Write>,
    /// The ranks of its own keys that this leaf has stated.
    tracked: BTreeMap<KeyHash, Rank>,
    refresh: Refresh,
}

/// The part of a leaf's round that fetches newer values of its own keys.
#[derive(Debug, Default, PartialEq, Eq)]
enum Refresh {
    #[default]
    Idle,
    /// These ranks have to be stated first.
    Due(Vec<Write>),
    Requested,
}

impl Link {
    pub(super) fn new(number: u64, link: &OpenLink, request: WatchValues) -> Self {
        Self {
            number,
            generation: link.generation,
            is_neighbor: link.is_neighbor,
            request,
            state: LinkState::Requested,
            watch: OpenWatch::default(),
        }
    }

    pub(super) fn status(&self) -> Option<Status> {
        if let LinkState::Connected(status) = self.state { Some(status) } else { None }
    }

    pub(super) fn table(&self) -> TableKind {
        match self.status() {
            Some(Status { coverage: Some(Coverage::Filtered), .. }) => TableKind::Filtered,
            Some(Status { role: Role::Passive, .. }) => TableKind::OfLeaf,
            _ => TableKind::Whole,
        }
    }

    /// The filters that the peer applies.
    pub(super) fn filters(&self) -> &[Filter] {
        &self.request.filters
    }

    /// Whether the peer has yet to respond, or the link table has yet to decide about the link.
    pub(super) fn is_pending(&self) -> bool {
        matches!(self.state, LinkState::Requested | LinkState::Ended)
    }

    /// Whether the peer has responded, and nothing is to be asked of it or fetched from it.
    pub(super) fn is_idle(&self) -> bool {
        let watch = &self.watch;
        self.status().is_some() && !watch.has_work() && !watch.awaits_response() && watch.needs_room.is_none()
    }

    pub(super) fn has_role(&self, role: Role) -> bool {
        self.status().is_some_and(|status| status.role == role)
    }

    /// Whether the peer has this role, and has not declined a write.
    pub(super) fn would_take(&self, role: Role, write: &Write) -> bool {
        self.has_role(role) && !self.declines(write)
    }

    /// A full table still takes a write that needs no more room, so a peer names the writes that it declines. After too many of them,
    /// it declines all writes at once.
    pub(super) fn declines(&self, (key, rank): &Write) -> bool {
        let is_named = self.watch.declined.get(key) >= Some(rank);
        self.status().is_some_and(|status| status.is_full && (is_named || !status.names_declined))
    }

    /// Whether the peer is a keeper that has a write on its disk.
    pub(super) fn has_stored(&self, (key, rank): &Write) -> bool {
        self.status().is_some_and(|status| status.role == Role::Keeper) && self.watch.acks.get(key) >= Some(rank)
    }
}

impl OpenWatch {
    pub(super) fn is_in_round(&self) -> bool {
        !matches!(self.round, Round::Idle)
    }

    /// Whether the peer is sending its whole table.
    pub(super) fn is_downloading(&self) -> bool {
        matches!(self.round, Round::Comparing { is_download: true, .. })
    }

    pub(super) fn awaits_response(&self) -> bool {
        matches!(self.round, Round::Comparing { .. }) || self.want.is_some()
    }

    pub(super) fn has_work(&self) -> bool {
        self.needs_round || self.is_in_round() || !self.offers.is_empty() || !self.unasked.is_empty()
    }

    pub(super) fn offer_count(&self) -> usize {
        self.offers.len()
    }

    /// Whether this very write is on its way.
    pub(super) fn is_fetching(&self, (key, rank): &Write) -> bool {
        self.want.as_ref().and_then(|want| want.get(key)).is_some_and(|offer| offer.rank == *rank)
    }

    pub(super) fn begin_comparing(&mut self, stamp: Stamp, is_download: bool) {
        self.begin(Round::Comparing { stamp, is_download, summary: None });
    }

    /// Begins a round that compares no tables.
    pub(super) fn begin_fetching(&mut self, stamp: Stamp) {
        self.begin(Round::Fetching { stamp });
    }

    /// The round fetches whatever the peer has of these keys.
    pub(super) fn look_up(&mut self, keys: impl Iterator<Item = KeyHash>) {
        self.offers.extend(keys.map(|key| (key, Offer { rank: ANY_RANK, is_owed: true })));
    }

    /// The round fetches what beats these writes. It names only those that have changed since the last round.
    pub(super) fn refresh(&mut self, writes: impl Iterator<Item = Write>) {
        let mut changed = Vec::new();
        for (key, rank) in writes {
            if self.tracked.insert(key, rank) != Some(rank) {
                changed.push((key, rank));
            }
        }
        self.refresh = Refresh::Due(changed);
    }

    pub(super) fn next_refresh(&mut self) -> Option<Request> {
        let Refresh::Due(writes) = &mut self.refresh else { return None };
        if !writes.is_empty() {
            return Some(Request::Track(writes.split_off(writes.len().saturating_sub(MAX_NAMED))));
        }
        if self.want.is_some() {
            return None;
        }
        self.want = Some(BTreeMap::new());
        self.refresh = Refresh::Requested;
        Some(Request::Refresh)
    }

    fn begin(&mut self, round: Round) {
        self.round = round;
        self.needs_round = false;
        self.needs_room = None;
        self.fetched = 0;
    }

    /// Returns false if no digests are expected.
    pub(super) fn compare(&mut self, digests: &[Digest], table: &Table) -> bool {
        let Round::Comparing { summary, .. } = &mut self.round else { return false };
        let summary = summary.get_or_insert_with(|| table.summary());
        self.verdicts = Some(digests.iter().map(|digest| summary.differs(digest).into()).collect());
        true
    }

    /// Returns false if no reconciliation is under way.
    pub(super) fn note_synced(&mut self) -> bool {
        let Round::Comparing { stamp, .. } = self.round else { return false };
        // A change that was offered earlier may be one of the differences.
        for offer in self.offers.values_mut().chain(self.want.iter_mut().flat_map(BTreeMap::values_mut)) {
            offer.is_owed = true;
        }
        self.round = Round::Fetching { stamp };
        true
    }

    /// Ends the reconciliation if all that it waits for has come. Returns its stamp.
    pub(super) fn end_round(&mut self) -> Option<Stamp> {
        let Round::Fetching { stamp } = self.round else { return None };
        let mut offers = self.want.iter().flat_map(BTreeMap::values).chain(self.offers.values());
        if self.refresh != Refresh::Idle || offers.any(|offer| offer.is_owed) {
            return None;
        }
        self.round = Round::Idle;
        Some(stamp)
    }

    pub(super) fn note_offer(&mut self, (key, rank): Write) {
        self.offers.entry(key).and_modify(|offer| offer.rank = rank).or_insert(Offer { rank, is_owed: false });
    }

    /// Returns false if no Want is open. The response has the peer's present winners, whichever ranks it had offered.
    pub(super) fn note_answered(&mut self) -> bool {
        if self.refresh == Refresh::Requested {
            self.refresh = Refresh::Idle;
        }
        self.want.take().is_some()
    }

    /// The table has no room for a record that needs so many bytes.
    pub(super) fn note_declined(&mut self, bytes: u64) {
        self.needs_room = Some(self.needs_room.map_or(bytes, |least| least.min(bytes)));
    }

    /// Requests the offers that beat the table, apart from those that another peer is sending. An offer that is known to lack room is
    /// declined without a request.
    pub(super) fn next_want(
        &mut self,
        table: &Table,
        is_coming: impl Fn(&Write) -> bool,
        lacking_room: impl Fn(&Write) -> Option<u64>,
    ) -> Option<Request> {
        if self.want.is_some() {
            return None;
        }

        let is_due = |key: &KeyHash, offer: &mut Offer| {
            let write = (*key, offer.rank);
            table.covers(&write) || !is_coming(&write)
        };
        let mut want = BTreeMap::new();
        let mut declined = Vec::new();
        for (key, offer) in self.offers.extract_if(.., is_due) {
            let write = (key, offer.rank);
            if table.covers(&write) {
                continue;
            }
            if let Some(bytes) = lacking_room(&write) {
                declined.push(bytes);
                continue;
            }
            want.insert(key, offer);
            if want.len() == MAX_NAMED {
                break;
            }
        }

        for bytes in declined {
            self.note_declined(bytes);
        }
        self.want = Some(want).filter(|want| !want.is_empty());
        Some(Request::Want(self.want.as_ref()?.keys().copied().collect()))
    }

    pub(super) fn next_verdicts(&mut self) -> Option<Request> {
        self.verdicts.take().map(Request::Verdicts)
    }

    pub(super) fn ask(&mut self, writes: &[Write]) {
        for (key, rank) in writes {
            if self.asked.get(key) < Some(rank) {
                self.asked.insert(*key, *rank);
                self.unasked.push_back((*key, *rank));
            }
        }
    }

    pub(super) fn next_confirm(&mut self) -> Option<Request> {
        let count = self.unasked.len().min(MAX_NAMED);
        (count > 0).then(|| Request::Confirm(self.unasked.drain(..count).collect()))
    }

    /// Returns false if this node has not asked for the acknowledgment.
    pub(super) fn note_ack(&mut self, (key, rank): Write) -> bool {
        let was_asked = self.asked.get(&key) >= Some(&rank);
        if was_asked && self.acks.get(&key) < Some(&rank) {
            self.acks.insert(key, rank);
        }
        was_asked
    }

    /// Writes that this node has not asked about are ignored.
    pub(super) fn note_declined_writes(&mut self, writes: Vec<Write>) {
        for (key, rank) in writes {
            if self.asked.get(&key) >= Some(&rank) && self.declined.get(&key) < Some(&rank) {
                self.declined.insert(key, rank);
            }
        }
    }

    /// The peer has another role, so its earlier acknowledgments no longer count.
    pub(super) fn forget_acks(&mut self) {
        self.asked.clear();
        self.acks.clear();
    }
}
