//! The opener's side of a watch: which peers are watched, what their frames change, and what they are asked.

use std::collections::BTreeMap;

use super::{Arrival, Handle, Keeper, Machine};
use crate::{
    base::ids::PeerId,
    values::proto::{
        calls::Goal,
        feed::Form,
        link::{Failure, Link, LinkState, OpenWatch, Purpose},
        table::KEY_OVERHEAD,
    },
    wire::v2::values::{Request, Status, Update, WatchValues, Write},
};

/// A reconciliation that brings more winners announces the rest by the table's digest. The watchers of a newcomer mostly have them all.
const MAX_ANNOUNCED: usize = 64;
/// Members that are watched only because they have asked for it.
const MAX_WATCHED_BACK: usize = 64;

impl Machine {
    pub(crate) fn set_neighbor(&mut self, peer: PeerId, is_neighbor: bool) {
        if is_neighbor {
            self.neighbors.insert(peer);
            // The new neighbor may be the way to keepers that were cut off.
            self.retry_unreachable();
        } else {
            self.neighbors.remove(&peer);
        }
        self.is_changed = true;
    }

    /// `has_directory`: whether a present neighbor has said which keepers there are.
    pub(crate) fn set_keepers(&mut self, keepers: &[Keeper], has_directory: bool) {
        let has_returned = |keeper: &Keeper| !keeper.is_suspected && self.keepers.get(&keeper.peer) == Some(&true);
        if keepers.iter().any(has_returned) {
            self.retry_unreachable();
        }
        let keepers = keepers.iter().map(|keeper| (keeper.peer, keeper.is_suspected)).collect();
        self.is_changed |= self.keepers != keepers || self.has_directory != has_directory;
        self.keepers = keepers;
        self.has_directory = has_directory;
    }

    /// Ends the backoff of the keepers that could not be reached.
    pub(super) fn retry_unreachable(&mut self) {
        self.links.retain(|_, link| link.purpose.is_neighbor || link.state != LinkState::Unreachable);
    }

    /// A paused node watches only its neighbors.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        self.is_changed = true;
    }

    /// From now on, this node keeps the whole table.
    pub(crate) fn follow(&mut self) {
        self.is_changed |= !self.follows;
        self.follows = true;
    }

    /// The links, each of which needs a task.
    pub(crate) fn links(&self) -> impl Iterator<Item = Handle> {
        self.links.iter().map(|(peer, link)| Handle { peer: *peer, number: link.number })
    }

    /// Whether links to keepers are open that nothing needs now. The driver ends that after some time.
    pub(crate) fn is_lingering(&self) -> bool {
        self.is_lingering && !self.needs_keepers()
    }

    pub(crate) fn stop_lingering(&mut self) {
        self.is_lingering = false;
        self.is_changed = true;
    }

    /// Whether a neighbor of an earlier release may be all that connects this node to the other members.
    pub(crate) fn has_unsupported_neighbor(&self) -> bool {
        self.links.values().any(|link| link.purpose.is_neighbor && link.state == LinkState::Unsupported)
    }

    /// Opens the links that are needed, and closes the others.
    pub(super) fn maintain_links(&mut self) {
        let purposes = |machine: &Self| {
            let purpose = |is_neighbor, wants_watch| Purpose {
                is_neighbor,
                watch: WatchValues { follows: machine.follows, wants_watch },
            };
            let mut purposes = BTreeMap::new();
            if !machine.is_paused {
                let asking = machine.feeds.iter().filter(|(_, feed)| feed.watch.wants_watch && machine.follows);
                purposes.extend(asking.take(MAX_WATCHED_BACK).map(|(peer, _)| (*peer, purpose(false, false))));
            }
            if machine.is_lingering {
                purposes.extend(machine.keepers.keys().map(|peer| (*peer, purpose(false, true))));
            }
            purposes.extend(machine.neighbors.iter().map(|peer| (*peer, purpose(true, false))));
            purposes
        };
        // Whether keepers are needed depends on the links to the neighbors.
        self.set_links(purposes(self));
        let is_lingering = (self.is_lingering || self.needs_keepers()) && !self.is_paused;
        if std::mem::replace(&mut self.is_lingering, is_lingering) != is_lingering {
            self.set_links(purposes(self));
        }

        let room = self.room();
        for link in self.links.values_mut() {
            link.watch.needs_round |= link.watch.needs_room.is_some_and(|bytes| bytes <= room);
        }
        // A reconciliation has to end before it shows that everything fits.
        let is_full = |link: &Link| link.watch.needs_room.is_some() || self.was_full && link.watch.is_in_round();
        let is_full = self.links.values().any(is_full);
        if std::mem::replace(&mut self.was_full, is_full) != is_full {
            self.send_status();
        }
        if !self.links.values().any(|link| link.watch.fetched > MAX_ANNOUNCED && link.watch.is_in_round()) {
            self.announce_digest();
        }
    }

    fn set_links(&mut self, purposes: BTreeMap<PeerId, Purpose>) {
        self.links.retain(|peer, link| purposes.get(peer) == Some(&link.purpose));
        for (peer, purpose) in purposes {
            if !self.links.contains_key(&peer) {
                let number = self.next_number();
                self.links.insert(peer, Link::new(number, purpose));
            }
        }
    }

    /// The request of a link's next watch, and whether the peer is a neighbor. `None` if no further watch is due.
    pub(crate) fn begin_watch(&mut self, handle: Handle) -> Option<(WatchValues, bool)> {
        let epoch = self.epoch;
        // A neighbor that is upgraded shows that by watching this node. A keeper does not.
        let link =
            self.link(handle).filter(|link| link.state != LinkState::Unsupported || !link.purpose.is_neighbor)?;
        link.watch.opened_in = epoch;
        Some((link.purpose.watch, link.purpose.is_neighbor))
    }

    /// Whether the peer has responded to the link's present watch.
    pub(crate) fn has_responded(&mut self, handle: Handle) -> bool {
        self.link(handle).is_some_and(|link| link.status().is_some())
    }

    pub(crate) fn watch_ended(&mut self, handle: Handle, failure: Failure) {
        let is_watching_us = self.feeds.contains_key(&handle.peer);
        let Some(link) = self.link(handle) else { return };
        let is_reset = failure == Failure::Reset && link.status().is_none() && !is_watching_us;
        link.state = match (is_reset, link.was_reset) {
            (true, true) => LinkState::Unsupported,
            // The peer may have joined just after its reset.
            (true, false) => link.state,
            // Every watch ends after some time, so the peer counts as out of reach only when the next one has failed too.
            (false, _) if link.watch.fresh_in.is_some() => LinkState::Dialing,
            (false, _) => LinkState::Unreachable,
        };
        link.was_reset = is_reset;
        link.watch = OpenWatch::default();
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
            Update::Digests(digests) => return link.watch.compare(&digests, &self.table),
            Update::Synced => return link.watch.note_synced(),
            Update::Acks(acks) => self.note_acks(handle, acks),
            Update::Changes(_) | Update::Records(_) => return false,
        }
        true
    }

    fn note_status(&mut self, handle: Handle, status: Status) {
        let epoch = self.epoch;
        let has_news = status.digest.is_some() && status.digest != self.table.digest();
        let Some(link) = self.links.get_mut(&handle.peer) else { return };
        let before = link.status();
        link.state = LinkState::Connected(status);
        if before.map(|before| before.role) != Some(status.role) {
            link.watch.forget_acks();
            for call in self.calls.values() {
                link.watch.ask(&call.writes);
            }
        }
        link.watch.needs_round |= has_news && before.is_none_or(|before| before.digest != status.digest);
        if before.is_none() && !has_news {
            let opened_in = link.watch.opened_in;
            link.watch.needs_round = opened_in < epoch;
            self.note_reconciled(handle, opened_in);
        }
    }

    fn note_offers(&mut self, handle: Handle, offers: Vec<Write>) {
        // The table has no room for more keys than this.
        let max_offers = 2 * self.limit / KEY_OVERHEAD;
        for offer in offers {
            if self.table.covers(&offer) {
                continue;
            }
            let Some(link) = self.link(handle) else { return };
            if (link.watch.offer_count() as u64) < max_offers {
                link.watch.note_offer(offer);
            } else {
                self.decline(handle, self.room() + 1);
            }
        }
    }

    /// What the peer is asked next.
    pub(crate) fn next_request(&mut self, handle: Handle) -> Option<Request> {
        self.link(handle)?.status()?;
        // The link is taken out, so that it can look at the others.
        let mut link = self.links.remove(&handle.peer)?;
        let mut request = link.watch.next_verdicts().or_else(|| self.begin_round(&mut link));
        if request.is_none() {
            let is_coming = |write: &Write| self.links.values().any(|other| other.watch.is_fetching(write));
            request = link.watch.next_want(&self.table, is_coming).or_else(|| link.watch.next_confirm());
        }
        let ended = link.watch.end_round();
        self.links.insert(handle.peer, link);
        let Some(epoch) = ended else { return request };
        self.note_reconciled(handle, epoch);
        request.or_else(|| self.next_request(handle))
    }

    fn begin_round(&self, link: &mut Link) -> Option<Request> {
        if !link.watch.needs_round || link.watch.is_in_round() {
            return None;
        }
        if !link.purpose.watch.follows {
            let key = |goal| if let Goal::LookUp(key) = goal { Some(key) } else { None };
            link.watch.begin_lookup(self.epoch, self.calls.values().filter_map(|call| key(call.goal)));
            return None;
        }
        // A newcomer gets the table from one peer. Afterward, its digest mostly equals those of the others.
        if self.links.values().any(|other| other.watch.is_downloading()) {
            return None;
        }
        let is_download = self.table.is_empty() && link.status().is_some_and(|status| status.digest.is_some());
        link.watch.begin_comparing(self.epoch, is_download);
        Some(Request::Reconcile(self.table.digest()))
    }

    fn note_reconciled(&mut self, handle: Handle, epoch: u64) {
        let Some(link) = self.link(handle) else { return };
        link.watch.fresh_in = Some(epoch);
        let has_declined = link.watch.needs_room.is_some();
        self.has_reconciled |= link.purpose.watch.follows;
        for call in self.calls.values_mut().filter(|call| call.epoch <= epoch) {
            call.has_source = true;
            call.has_declined |= has_declined;
        }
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
            link.watch.needs_room = Some(link.watch.needs_room.map_or(bytes, |least| least.min(bytes)));
        }
    }

    pub(super) fn link(&mut self, handle: Handle) -> Option<&mut Link> {
        self.links.get_mut(&handle.peer).filter(|link| link.number == handle.number)
    }
}
