//! The opener's side of a watch: what a peer's frames change, and what the peer is asked. The link table decides which peers are watched.

use std::collections::BTreeSet;

use super::{Arrival, Effect, Handle, Machine, Report};
use crate::{
    delivery::{Demand, LinkView, OpenLink, Stamp},
    values::proto::{
        calls::Goal,
        feed::Form,
        interest::Interest,
        link::{Link, LinkState, OpenWatch},
    },
    wire::v2::values::{Rank, Request, Status, Update, WatchValues, Write},
};

/// A reconciliation that brings more winners announces the rest by the table's digest. The watchers of a newcomer mostly have them all.
const MAX_ANNOUNCED: usize = 64;
/// Members that are watched only because they have asked for it.
const MAX_WATCHED_BACK: usize = 64;

impl Machine {
    pub(crate) fn set_links(&mut self, view: &LinkView) {
        if self.view != *view {
            self.view = view.clone();
            let open: BTreeSet<_> = view.links.iter().map(|link| link.peer).collect();
            self.links.retain_keys(|peer| open.contains(peer));
            self.opened_for = None;
            self.is_changed = true;
        }
    }

    /// Whether this leaf may be all that connects another member to one that follows the table. Its hosts are connected without it.
    fn must_forward(&self) -> bool {
        let neighbors = || self.view.links.iter().filter(|link| link.is_neighbor);
        let follows = |link: &OpenLink| self.feeds.get(&link.peer).is_some_and(|feed| feed.watch.follows);
        neighbors().count() >= 2 && neighbors().any(|link| !link.kind.is_host() && follows(link))
    }

    pub(crate) fn interest(&self) -> &Interest {
        &self.interest
    }

    pub(crate) fn follows_all(&self) -> bool {
        self.interest == Interest::All || self.must_forward()
    }

    fn follows(&self) -> bool {
        self.interest != Interest::OwnKeys || self.must_forward()
    }

    /// The program reads values. From now on, this node follows all that `values.keys` allows.
    pub(crate) fn follow(&mut self) {
        if self.interest == Interest::OwnKeys {
            self.interest = Interest::All;
            self.is_changed = true;
        }
    }

    /// Whether a round that does not cover the whole table has to fetch this leaf's own keys.
    fn refreshes(&self) -> bool {
        let is_called_for = || self.calls.values().any(|call| matches!(call.goal, Goal::Refresh(_)));
        !self.own_keys.is_empty() && (self.interest != Interest::OwnKeys || is_called_for())
    }

    /// The links, each of which needs a task.
    pub(crate) fn links(&self) -> impl Iterator<Item = Handle> {
        self.links.iter().map(|(peer, link)| Handle { peer: *peer, number: link.number })
    }

    /// [`Machine::links`] changes only with this number.
    pub(crate) fn links_revision(&self) -> u64 {
        self.links_revision
    }

    pub(super) fn report_demand(&mut self) {
        let writers = self.feeds.active().filter(|(_, feed)| feed.watch.wants_watch && self.follows_all());
        let demand = Demand {
            awaits_keepers: self.awaits_keepers(),
            awaits_named_keepers: self.awaits_named_keepers(),
            adds_up_keepers: self.adds_up_keepers(),
            writers: writers.take(MAX_WATCHED_BACK).map(|(peer, _)| *peer).collect(),
        };
        if self.demand != demand {
            self.demand = demand.clone();
            self.effects.push(Effect::Report(Report::Demand(demand)));
        }
    }

    /// Opens a watch on each link of the link table.
    fn open_links(&mut self) {
        let filters = if self.follows_all() { Vec::new() } else { self.interest.filters().to_vec() };
        let has_writes_for_keepers = self.awaits_keepers() || self.awaits_named_keepers();
        let wanted = WatchValues {
            follows: self.follows(),
            wants_watch: has_writes_for_keepers,
            filters,
            serial: None,
            wants_receipts: self.wants_receipts,
        };
        if self.opened_for.as_ref() == Some(&wanted) {
            return;
        }
        self.opened_for = Some(wanted.clone());
        self.links_revision += 1;

        for open in self.view.links.clone() {
            let link = self.links.get(&open.peer).filter(|link| link.generation == open.generation);
            // The request ends with this node's need, or two keepers would keep each other's links open for good.
            let has_asked = open.is_needed && link.is_some_and(|link| link.request.wants_watch);
            let wants_watch = open.is_listed && !open.is_neighbor && (has_writes_for_keepers || has_asked);
            let request = WatchValues { wants_watch, ..wanted.clone() };
            if link.is_none_or(|link| link.request != request) {
                let link = Link::new(self.next_number(), &open, request);
                self.links.insert(open.peer, link);
            } else if link.is_some_and(|link| link.is_neighbor != open.is_neighbor)
                && let Some(link) = self.links.get_mut(&open.peer)
            {
                link.is_neighbor = open.is_neighbor;
            }
        }
    }

    pub(super) fn maintain_links(&mut self) {
        self.open_links();
        let room = self.room();
        for (_, link) in self.links.active_mut() {
            link.watch.needs_round |= link.watch.needs_room.is_some_and(|bytes| bytes <= room);
        }
        // A reconciliation has to end before it shows that everything fits.
        let is_full = |link: &Link| {
            let may_still_be_full = self.was_full && link.watch.is_in_round();
            link.watch.needs_room.is_some() || may_still_be_full
        };
        let is_full = self.links.active().any(|(_, link)| is_full(link));
        if std::mem::replace(&mut self.was_full, is_full) != is_full {
            self.has_unlisted_declines &= is_full;
            self.send_status();
        }
        if !self.links.active().any(|(_, link)| link.watch.fetched > MAX_ANNOUNCED && link.watch.is_in_round()) {
            self.announce_digest();
        }
    }

    /// The request of a link's watch. `None` if the link has been replaced, or if its watch is over.
    pub(crate) fn begin_watch(&mut self, handle: Handle) -> Option<WatchValues> {
        let stamp = self.stamp;
        let link = self.link(handle).filter(|link| link.state == LinkState::Requested)?;
        link.watch.opened_in = stamp;
        Some(link.request.clone())
    }

    pub(crate) fn watch_ended(&mut self, handle: Handle) {
        let Some(link) = self.link(handle) else { return };
        link.watch = OpenWatch::default();
        link.state = LinkState::Ended;
        let report = Report::WatchEnded { peer: handle.peer, generation: link.generation };
        self.effects.push(Effect::Report(report));
        self.is_changed = true;
    }

    /// Whether the peer owes a frame.
    pub(crate) fn awaits_response(&mut self, handle: Handle) -> bool {
        self.link(handle).is_some_and(|link| link.status().is_none() || link.watch.awaits_response())
    }

    /// Takes in a frame other than records. Returns false if it breaks the protocol.
    pub(crate) fn update(&mut self, handle: Handle, update: Update) -> bool {
        self.is_changed = true;
        let Some(link) = self.links.get_mut(&handle.peer).filter(|link| link.number == handle.number) else {
            return false;
        };
        match update {
            Update::Status(status) => self.note_status(handle, status),
            _ if link.status().is_none() => return false,
            Update::Offers(offers) => self.note_offers(handle, offers),
            Update::Answered => return link.watch.note_answered(),
            Update::Digests(digests) => {
                let table = self.table.select(link.filters());
                return link.watch.compare(&digests, &table);
            }
            Update::Synced => return link.watch.note_synced(),
            Update::Acks(acks, declined) => {
                link.watch.note_declined_writes(declined);
                self.note_acks(handle, acks);
            }
            Update::Changes(_) | Update::Records(_) => return false,
        }
        true
    }

    fn note_status(&mut self, handle: Handle, status: Status) {
        let stamp = self.stamp;
        let has_keys_to_fetch = self.refreshes() || !self.lookups.is_empty();
        let before = self.links.get(&handle.peer).and_then(Link::status);
        let has_new_role = before.map(|before| before.role) != Some(status.role);
        let wanted_receipts = if has_new_role { self.wanted_receipts() } else { Vec::new() };
        let Some(link) = self.links.get_mut(&handle.peer) else { return };
        link.state = LinkState::Connected(status);
        let differs = status.digest.is_some() && status.digest != self.table.select(link.filters()).digest();
        // The digest of a filtered watch says nothing of other keys.
        let may_have_other_keys = has_keys_to_fetch && !link.filters().is_empty();
        let has_news = differs || may_have_other_keys;
        if has_new_role {
            link.watch.forget_acks();
            link.watch.ask(&wanted_receipts);
            for call in self.calls.values() {
                link.watch.ask(&call.writes);
            }
        }
        link.watch.needs_round |= has_news && before.is_none_or(|before| before.digest != status.digest);
        if before.is_none() && !has_news {
            let opened_in = link.watch.opened_in;
            link.watch.needs_round = opened_in < stamp;
            self.note_reconciled(handle, opened_in);
        }
        if has_new_role {
            self.relay_requests_to(handle.peer);
        }
    }

    fn note_offers(&mut self, handle: Handle, offers: Vec<Write>) {
        let max_offers = self.max_keys();
        for offer in offers {
            if self.table.covers(&offer) {
                continue;
            }
            let Some(link) = self.link(handle) else { return };
            if link.watch.offer_count() < max_offers {
                link.watch.note_offer(offer);
            } else {
                self.decline(handle, self.room() + 1);
                self.note_unlisted_decline();
            }
        }
    }

    /// What the peer is asked next.
    pub(crate) fn next_request(&mut self, handle: Handle) -> Option<Request> {
        self.link(handle)?.status()?;
        // The link is taken out, so that it can look at the others.
        let mut link = self.links.remove(&handle.peer)?;
        let mut request = link.watch.next_verdicts().or_else(|| self.begin_round(&mut link));
        request = request.or_else(|| link.watch.next_refresh());
        if request.is_none() {
            let is_coming = |write: &Write| self.links.active().any(|(_, other)| other.watch.is_fetching(write));
            let needed_room = link.watch.needs_room;
            request = link.watch.next_want(&self.table, is_coming, |write| self.lacking_room(write));
            request = request.or_else(|| link.watch.next_confirm());
            self.is_changed |= link.watch.needs_room != needed_room;
        }
        let ended = link.watch.end_round();
        self.links.insert(handle.peer, link);
        let Some(round) = ended else { return request };
        self.note_reconciled(handle, round);
        request.or_else(|| self.next_request(handle))
    }

    fn begin_round(&self, link: &mut Link) -> Option<Request> {
        if !link.watch.needs_round || link.watch.is_in_round() {
            return None;
        }
        if !link.request.follows {
            self.fetch_own_keys(link);
            link.watch.begin_fetching(self.stamp);
            return None;
        }
        // A newcomer gets the table from one peer. Afterward, its digest mostly equals those of the others.
        if self.links.active().any(|(_, other)| other.watch.is_downloading()) {
            return None;
        }
        if !link.filters().is_empty() {
            self.fetch_own_keys(link);
        }
        // Without a digest, the peer would send all its records, also those that had no room.
        let digest = self.table.select(link.filters()).digest().or((!self.too_large.is_empty()).then_some(0));
        let is_download = digest.is_none() && link.status().is_some_and(|status| status.digest.is_some());
        link.watch.begin_comparing(self.stamp, is_download);
        Some(Request::Reconcile(digest))
    }

    /// Adds the keys to a round that this leaf is about to write, or has written.
    fn fetch_own_keys(&self, link: &mut Link) {
        link.watch.look_up(self.lookups.values().copied());
        if self.refreshes() {
            link.watch.refresh(self.own_keys.iter().map(|key| (*key, self.table.rank(key).unwrap_or(Rank::LOWEST))));
        }
    }

    fn note_reconciled(&mut self, handle: Handle, round: Stamp) {
        let Some(link) = self.link(handle) else { return };
        let report = Report::Reconciled { peer: handle.peer, generation: link.generation, round, table: link.table() };
        if link.watch.needs_room.is_some() {
            self.declined_in = self.declined_in.max(round);
        }
        self.reconciled = self.reconciled.max(round);
        self.effects.push(Effect::Report(report));
        self.is_changed = true;
    }

    pub(super) fn reconcile_again(&mut self) {
        for link in self.links.values_mut() {
            link.watch.needs_round = true;
        }
        self.is_changed = true;
    }

    /// How a new winner is announced. Watchers may well have one that was fetched, so they get only its rank.
    pub(super) fn form_of(&mut self, from: Handle, arrival: Arrival) -> Option<Form> {
        if arrival == Arrival::Pushed {
            return Some(Form::Whole);
        }
        let Some(link) = self.link(from).filter(|link| link.watch.is_in_round()) else { return Some(Form::Offer) };
        link.watch.fetched += 1;
        if link.watch.fetched <= MAX_ANNOUNCED {
            return Some(Form::Offer);
        }
        self.has_unannounced = true;
        None
    }

    /// The table has no room for a record that needs so many bytes. The peer is asked again when it has.
    pub(super) fn decline(&mut self, from: Handle, bytes: u64) {
        self.declined += 1;
        self.is_changed = true;
        if let Some(link) = self.link(from) {
            link.watch.note_declined(bytes);
        }
    }

    pub(crate) fn has_link(&self, handle: Handle) -> bool {
        self.links.get(&handle.peer).is_some_and(|link| link.number == handle.number)
    }

    pub(super) fn link(&mut self, handle: Handle) -> Option<&mut Link> {
        self.links.get_mut(&handle.peer).filter(|link| link.number == handle.number)
    }
}
