//! What a topic knows of each peer: where it is known from, what it is, and how the last contact ended.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, VecDeque},
};

use iroh::{EndpointAddr, EndpointId};

use crate::{
    base::time::Instant,
    discovery::findings::{Contact, KnownKeeper, Origin, PeerKind},
    gossip::decode_address,
    wire::v2::Ticket,
};

/// Keepers have places of their own, so that no other peer displaces one. So do the peers of each origin.
const MAX_KEEPERS: usize = 16;
const MAX_PER_ORIGIN: usize = 32;
/// A node without a neighbor redials so many of the peers that its program has named last.
const LAST_NAMED: usize = 8;
/// Beside a listed keeper, no answer waits for one that has not been heard of for so many seconds. Its advertisement has expired by then.
pub(super) const KEEPER_LIFETIME: u64 = 24 * 3600;

#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(super) profile: Profile,
    pub(super) entries: BTreeMap<EndpointId, Entry>,
    /// The neighbors. A host has more leaves than the table has entries.
    pub(super) full_neighbors: BTreeSet<EndpointId>,
    pub(super) leaf_neighbors: BTreeSet<EndpointId>,
    /// The peers that the program has named last, the newest first.
    pub(super) last_named: VecDeque<EndpointId>,
    /// Counts the events, to order them.
    events: u64,
    /// The event by which a keeper was last lost.
    pub(super) keeper_lost: u64,
    /// How many of the program's calls wait for other members, and when the newest of them began.
    waiting_calls: usize,
    waits_since: Option<Instant>,
    /// Whether this node's own link is weak, so that one neighbor is enough.
    pub(crate) is_weak: bool,
    /// The peers on weak links. Such a peer would leave this node again after each join.
    pub(crate) weak_peers: Vec<EndpointId>,
    pub(crate) is_unsaved: bool,
}

/// What this node is.
#[derive(Debug, Clone, Default)]
pub(crate) struct Profile {
    pub(crate) kind: PeerKind,
    /// The option `delivery.keepers`.
    pub(crate) named_keepers: Vec<EndpointId>,
    /// A node dials any known peer while it has no neighbor, or fewer full ones than this.
    pub(crate) wanted_neighbors: usize,
}

#[derive(Debug)]
pub(super) struct Entry {
    /// Where it was reached, where the program or the local network has said that it is, and where it advertises itself. A ticket may name
    /// an address that the peer does not know of, such as a forwarded port.
    pub(super) reached_at: EndpointAddr,
    pub(super) named_at: Option<EndpointAddr>,
    pub(super) advertised_at: Option<EndpointAddr>,
    pub(super) origin: Origin,
    pub(super) is_in_ticket: bool,
    pub(super) kind: PeerKind,
    pub(super) listing: Listing,
    /// Whether it is a keeper that the directory suspects, or has dropped for newer ones. This outlasts a restart.
    pub(super) is_probably_gone: bool,
    /// Whether its last entry in the directory said that it has left cleanly.
    has_departed: bool,
    pub(super) last_contact: LastContact,
    /// The event by which it was last named or has last answered.
    pub(super) event: u64,
    /// When it was last a neighbor or has advertised itself, in Unix seconds.
    pub(super) seen: Option<u64>,
    pub(super) retry: Option<Retry>,
}

/// What the directory of keepers says of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Listing {
    Unlisted,
    Listed,
    Suspected,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastContact {
    /// There has been none in this run.
    None,
    Neighbor,
    /// It was alive: it has evicted or refused this node, or the other way around.
    Answered,
    /// It has fallen silent.
    Lost,
    /// It has said that it leaves.
    Closed,
    /// The same, before this node last started or changed its network. So it may have come back, and have dialed this node in vain.
    ClosedEarlier,
}

/// The dials of a peer since it has become worth dialing.
#[derive(Debug, Clone, Copy)]
pub(super) struct Retry {
    pub(super) since: Instant,
    pub(super) last_dial: Option<Instant>,
    /// The part of the next delay that is waited. The members that have lost a keeper together must not all join it at once.
    pub(super) jitter: f64,
}

impl Entry {
    /// The addresses that outlast a restart. The program names the others again.
    pub(super) fn own_address(&self) -> EndpointAddr {
        let advertised = self.advertised_at.iter().flat_map(|address| address.addrs.iter().cloned());
        self.reached_at.clone().with_addrs(advertised)
    }

    pub(super) fn address(&self) -> EndpointAddr {
        self.own_address().with_addrs(self.named_at.iter().flat_map(|address| address.addrs.iter().cloned()))
    }

    pub(super) fn has_closed(&self) -> bool {
        matches!(self.last_contact, LastContact::Closed | LastContact::ClosedEarlier)
    }

    /// Whether this node or another member has seen it close.
    pub(super) fn has_left(&self) -> bool {
        self.has_closed() || self.has_departed
    }

    /// The least one is displaced first, and dialed last.
    pub(super) fn worth(&self) -> impl Ord + use<> {
        let is_neighbor = self.last_contact == LastContact::Neighbor;
        let is_listed = self.listing != Listing::Unlisted;
        (
            !self.has_closed(),
            self.kind != PeerKind::Leaf,
            is_neighbor,
            !self.is_probably_gone,
            is_listed,
            self.seen,
            self.event,
        )
    }
}

/// Inputs.
impl Table {
    /// A topic begins to use the table. An earlier join of the same node may have left more than is saved.
    pub(crate) fn begin(&mut self, own: &EndpointId, profile: Profile) {
        self.profile = profile;
        self.full_neighbors.clear();
        self.leaf_neighbors.clear();
        self.last_named.clear();
        // A log may be a copy of another member's.
        self.entries.retain(|id, entry| id != own && entry.seen.is_some());

        for entry in self.entries.values_mut() {
            entry.is_in_ticket = false;
            entry.listing = Listing::Unlisted;
            entry.last_contact = if entry.has_closed() { LastContact::ClosedEarlier } else { LastContact::None };
            entry.retry = None;
        }
    }

    /// The program names peers. The first ones are the ticket's members, or take their place.
    pub(crate) fn add_named(&mut self, peers: Vec<EndpointAddr>) {
        let has_ticket = self.entries.values().any(|entry| entry.is_in_ticket);
        for (place, address) in peers.into_iter().enumerate() {
            self.last_named.retain(|id| *id != address.id);
            self.last_named.push_front(address.id);
            self.last_named.truncate(LAST_NAMED);

            let event = self.next_event();
            let entry = self.entry(address.id, Origin::Named);
            entry.is_in_ticket |= !has_ticket && place < Ticket::MAX_NODES;
            if !address.is_empty() {
                entry.named_at = Some(address);
            }

            if entry.last_contact != LastContact::Neighbor {
                entry.origin = Origin::Named;
                entry.last_contact = LastContact::None;
                entry.event = event;
                entry.retry = None;
            }
        }
        self.trim();
    }

    /// A managed topic has lost its access list, and may take this member's.
    pub(crate) fn add_supplier(&mut self, id: EndpointId) {
        self.entry(id, Origin::Named);
    }

    /// These members are on the local network now.
    pub(crate) fn set_nearby(&mut self, members: Vec<EndpointAddr>) {
        self.entries.retain(|id, entry| entry.origin != Origin::Lan || members.iter().any(|member| member.id == *id));
        for address in members.into_iter().take(MAX_PER_ORIGIN) {
            let entry = self.entry(address.id, Origin::Lan);
            if !entry.is_in_ticket {
                entry.named_at = Some(address);
            }
        }
    }

    /// The directory has changed.
    pub(crate) fn set_keepers(&mut self, listed: &[KnownKeeper]) {
        let event = self.next_event();
        for (id, entry) in &mut self.entries {
            if listed.iter().all(|keeper| keeper.id != *id.as_bytes()) {
                entry.listing = Listing::Unlisted;
                entry.is_probably_gone = entry.kind == PeerKind::Keeper;
            }
        }

        for keeper in listed {
            let Ok(id) = EndpointId::from_bytes(&keeper.id) else { continue };
            let entry = self.entry(id, Origin::Directory);
            if entry.origin == Origin::Lan {
                entry.origin = Origin::Directory;
            }
            entry.kind = PeerKind::Keeper;
            entry.advertised_at = decode_address(id, &keeper.address);
            entry.seen = entry.seen.max(Some(keeper.version / 1000));

            entry.is_probably_gone = keeper.is_suspected;
            entry.has_departed = keeper.has_departed;
            let was_suspected = entry.listing == Listing::Suspected;
            entry.listing = if keeper.is_suspected { Listing::Suspected } else { Listing::Listed };
            let seemed_alive = matches!(entry.last_contact, LastContact::None | LastContact::Answered);
            if keeper.is_suspected && !was_suspected && seemed_alive {
                entry.last_contact = LastContact::None;
                self.keeper_lost = event;
            }
        }
        self.trim();
    }

    pub(crate) fn add_neighbor(&mut self, address: EndpointAddr, kind: PeerKind, unix_seconds: u64) {
        let id = address.id;
        let neighbors = if kind == PeerKind::Leaf { &mut self.leaf_neighbors } else { &mut self.full_neighbors };
        neighbors.insert(id);

        let event = self.next_event();
        let entry = self.entry(id, Origin::Cached);
        entry.origin = Origin::Cached;
        // Only the directory tells a keeper from another full member.
        entry.kind = if kind == PeerKind::Leaf { kind } else { kind.max(entry.kind) };
        entry.last_contact = LastContact::Neighbor;
        entry.is_probably_gone = false;
        entry.has_departed = false;
        entry.event = event;
        entry.seen = Some(unix_seconds);

        self.set_address(address);
        self.trim();
    }

    pub(crate) fn remove_neighbor(&mut self, id: &EndpointId, end: LastContact, unix_seconds: u64) {
        let was_full_member = self.full_neighbors.remove(id);
        self.leaf_neighbors.remove(id);

        let event = self.next_event();
        if let Some(entry) = self.entries.get_mut(id) {
            entry.last_contact = end;
            entry.event = event;
            entry.seen = Some(unix_seconds);
            // A leaf that has another host comes and goes with each dial, which must not reset its backoff.
            if was_full_member || end != LastContact::Answered {
                entry.retry = None;
            }
            if entry.kind == PeerKind::Keeper && end != LastContact::Answered {
                self.keeper_lost = event;
            }
        }

        // A keeper's visitors come and go all day, and their leaving is no reason to try the others sooner.
        let is_news = end != LastContact::Closed || self.profile.kind != PeerKind::Keeper;
        if was_full_member && self.full_neighbors.is_empty() && is_news {
            self.reset_backoff();
        }
    }

    /// A peer has refused this leaf.
    pub(crate) fn note_refusal(&mut self, id: &EndpointId) {
        let event = self.next_event();
        if let Some(entry) = self.entries.get_mut(id).filter(|entry| entry.last_contact != LastContact::Neighbor) {
            entry.last_contact = LastContact::Answered;
            entry.event = event;
        }
    }

    pub(crate) fn set_address(&mut self, address: EndpointAddr) {
        if let Some(entry) = self.entries.get_mut(&address.id).filter(|_| !address.is_empty()) {
            entry.reached_at = address;
        }
    }

    /// This node was offline, or is at another address. So no peer may be able to dial it.
    pub(crate) fn note_new_network(&mut self) {
        for entry in self.entries.values_mut() {
            entry.retry = None;
            if entry.has_closed() {
                entry.last_contact = LastContact::ClosedEarlier;
            }
        }
    }

    /// A call begins to wait for other members. Returns whether that changes the plan.
    pub(crate) fn begin_call(&mut self, now: Instant) -> bool {
        self.waiting_calls += 1;
        self.waits_since = Some(now);
        self.awaits_neighbor_since().is_some()
    }

    pub(crate) fn end_call(&mut self) {
        self.waiting_calls -= 1;
        if self.waiting_calls == 0 {
            self.waits_since = None;
        }
    }

    /// Returns whether the peer had one.
    pub(crate) fn clear_backoff(&mut self, id: &EndpointId) -> bool {
        self.entries.get_mut(id).and_then(|entry| entry.retry.take()).is_some()
    }

    /// The failures so far may have been this node's own.
    pub(crate) fn reset_backoff(&mut self) {
        for entry in self.entries.values_mut() {
            let may_be_full_member = !entry.has_closed() && entry.kind != PeerKind::Leaf;
            if entry.is_in_ticket || entry.kind == PeerKind::Keeper || may_be_full_member {
                entry.retry = None;
            }
        }
    }

    pub(super) fn forget(&mut self, id: &EndpointId) {
        let Some(forgotten) = self.entries.remove(id).filter(|entry| entry.is_in_ticket) else { return };

        // A member of the ticket may get the present secret yet.
        let entry = self.entry(*id, Origin::Named);
        entry.is_in_ticket = true;
        entry.named_at = forgotten.named_at;
        entry.kind = forgotten.kind.min(PeerKind::FullMember);
        entry.last_contact = LastContact::Answered;
    }

    pub(super) fn entry(&mut self, id: EndpointId, origin: Origin) -> &mut Entry {
        self.entries.entry(id).or_insert_with(|| Entry {
            reached_at: EndpointAddr::new(id),
            named_at: None,
            advertised_at: None,
            origin,
            is_in_ticket: false,
            kind: PeerKind::Unknown,
            listing: Listing::Unlisted,
            is_probably_gone: false,
            has_departed: false,
            last_contact: LastContact::None,
            event: 0,
            seen: None,
            retry: None,
        })
    }

    fn next_event(&mut self) -> u64 {
        self.events += 1;
        self.events
    }

    pub(super) fn trim(&mut self) {
        self.keep_best(MAX_KEEPERS, |entry| entry.kind == PeerKind::Keeper);
        for origin in [Origin::Named, Origin::Cached] {
            self.keep_best(MAX_PER_ORIGIN, |entry| entry.kind != PeerKind::Keeper && entry.origin == origin);
        }
    }

    fn keep_best(&mut self, count: usize, competes: impl Fn(&Entry) -> bool) {
        let is_kept = |id: &EndpointId, entry: &Entry| self.is_named(id, entry) || self.last_named.contains(id);
        let rivals = self.entries.iter().filter(|(id, entry)| competes(entry) && !is_kept(id, entry));
        let mut ranked: Vec<_> = rivals.map(|(id, entry)| (Reverse(entry.worth()), *id)).collect();
        if ranked.len() <= count {
            return;
        }

        ranked.sort_unstable();
        for (_, id) in &ranked[count..] {
            self.entries.remove(id);
        }
    }
}

/// Queries.
impl Table {
    /// Whether the ticket or `delivery.keepers` names a peer.
    pub(super) fn is_named(&self, id: &EndpointId, entry: &Entry) -> bool {
        entry.is_in_ticket || self.profile.named_keepers.contains(id)
    }

    pub(crate) fn ticket_members(&self) -> Vec<EndpointId> {
        self.entries.iter().filter(|(_, entry)| entry.is_in_ticket).map(|(id, _)| *id).collect()
    }

    pub(crate) fn has_neighbors(&self) -> bool {
        !self.full_neighbors.is_empty() || !self.leaf_neighbors.is_empty()
    }

    /// When the newest call began, while calls wait and no neighbor could answer them. Other leaves are of no use to a leaf.
    pub(super) fn awaits_neighbor_since(&self) -> Option<Instant> {
        let lacks_host = self.profile.kind == PeerKind::Leaf && self.full_neighbors.is_empty();
        self.waits_since.filter(|_| lacks_host || !self.has_neighbors())
    }

    /// The best one comes first. A named peer counts as cached once it has been a neighbor.
    pub(crate) fn of_origin(&self, origin: Origin) -> Vec<EndpointAddr> {
        let mut entries: Vec<&Entry> = self.entries.values().filter(|entry| entry.origin == origin).collect();
        entries.sort_by_key(|entry| Reverse(entry.worth()));
        entries.into_iter().map(Entry::address).collect()
    }

    /// The peers that answers wait for.
    pub(crate) fn contacts(&self, unix_seconds: u64) -> Vec<Contact> {
        let has_listed_keeper = self.entries.values().any(|entry| entry.listing != Listing::Unlisted);
        let is_retired = |entry: &Entry| has_listed_keeper && entry.seen < unix_seconds.checked_sub(KEEPER_LIFETIME);

        let mut contacts = Vec::new();
        for (id, entry) in &self.entries {
            let is_current_keeper = || entry.kind == PeerKind::Keeper && !is_retired(entry);
            if entry.is_in_ticket || is_current_keeper() {
                contacts.push(Contact {
                    id: *id.as_bytes(),
                    kind: entry.kind,
                    is_in_ticket: entry.is_in_ticket,
                    has_left: entry.has_left(),
                });
            }
        }
        contacts
    }

    /// Among keepers, a leaf stays with the one for which this is greatest.
    pub(super) fn preference(&self, id: &EndpointId) -> u8 {
        if self.profile.named_keepers.contains(id) {
            return 2;
        }
        self.entries.get(id).is_some_and(|entry| entry.is_in_ticket).into()
    }

    /// The peers whose [`Table::preference`] is not 0.
    pub(crate) fn preferences(&self) -> BTreeMap<EndpointId, u8> {
        let in_ticket = self.ticket_members();
        in_ticket.iter().chain(&self.profile.named_keepers).map(|id| (*id, self.preference(id))).collect()
    }
}
