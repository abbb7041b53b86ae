//! The directory of keepers: members with a log, whom others can ask although they are no neighbors.
//!
//! It has the signed advertisements with the highest versions, so merging ends and a quiet swarm sends nothing. A member that cannot
//! reach a listed keeper marks the entry as suspected. That tells displaced keepers when they are needed again.

use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::SigningKey;

use super::links::Links;
use crate::{
    base::{ids::PeerId, timeline::Millis},
    delivery::timers::{self, ms},
    discovery::findings::{Contact, PeerKind},
    wire::{
        TopicId,
        v2::{
            TOLERANCE,
            replication::{Advertisement, MAX_ADDRESS, MAX_KEEPERS},
        },
    },
};

/// A version lies at most twice the tolerance of clocks ahead, so a keeper can always outbid it.
const MAX_LEAD_MS: u64 = 2000 * TOLERANCE;

#[derive(Debug)]
pub(super) struct Directory {
    topic: TopicId,
    key: SigningKey,
    /// The highest version first.
    entries: Vec<Entry>,
    /// When this node last marked each keeper as suspected.
    marked_at: BTreeMap<PeerId, Millis>,
    /// Discovery's contacts. They include keepers without an entry.
    pub(super) contacts: Vec<Contact>,
    /// The keepers that this node's tickets mark.
    pub(super) marked: BTreeSet<PeerId>,
    /// This node's address, as it advertises it.
    pub(super) address: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) advertisement: Advertisement,
    pub(super) is_suspected: bool,
    /// Whether a member has seen the keeper leave cleanly, and takes that keeper for a visitor.
    pub(super) has_departed: bool,
    own_dial: OwnDial,
}

/// What this node has found out itself about an advertisement. Another member's failure may be due to that member's NAT.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OwnDial {
    Untried,
    /// Answers wait for it until this time, even if the keeper is suspected.
    Until(Millis),
    Succeeded,
    Failed,
    /// The keeper was a neighbor, and has said that it leaves.
    Needless,
}

impl Directory {
    pub(super) fn new(topic: TopicId, key: SigningKey) -> Self {
        Self {
            topic,
            key,
            entries: Vec::new(),
            marked_at: BTreeMap::new(),
            contacts: Vec::new(),
            marked: BTreeSet::new(),
            address: Vec::new(),
        }
    }

    pub(super) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(super) fn get(&self, keeper: &PeerId) -> Option<&Advertisement> {
        self.entries.iter().map(|entry| &entry.advertisement).find(|it| it.keeper == *keeper)
    }

    /// The listed keepers, without this node.
    pub(super) fn others(&self) -> impl Iterator<Item = PeerId> {
        self.other_entries().map(|entry| entry.advertisement.keeper)
    }

    /// Those of [`Directory::others`] that no member has failed to reach.
    pub(super) fn unsuspected(&self) -> impl Iterator<Item = PeerId> {
        self.other_entries().filter(|entry| !entry.is_suspected).map(|entry| entry.advertisement.keeper)
    }

    /// Whether this node's own dial of a listed keeper has succeeded, or still has time to.
    pub(super) fn may_answer_own_dial(&self, now: Millis, keeper: &PeerId) -> bool {
        let entry = self.entries.iter().find(|entry| entry.advertisement.keeper == *keeper);
        match entry.map(|entry| entry.own_dial) {
            Some(OwnDial::Succeeded) => true,
            Some(OwnDial::Until(deadline)) => now < deadline,
            Some(OwnDial::Untried | OwnDial::Failed | OwnDial::Needless) | None => false,
        }
    }

    pub(super) fn ticket_members(&self) -> impl Iterator<Item = &Contact> {
        self.contacts.iter().filter(|contact| contact.is_in_ticket)
    }

    /// A catch-up dials the keepers. Returns when the next wait for a suspected one ends.
    pub(super) fn note_dials(&mut self, now: Millis) -> Option<Millis> {
        for entry in self.entries.iter_mut().filter(|entry| entry.own_dial == OwnDial::Untried) {
            entry.own_dial = OwnDial::Until(now + ms(timers::SUSPECT_WAIT));
        }

        let deadline_of = |entry: &Entry| match entry.own_dial {
            OwnDial::Until(deadline) if entry.is_suspected && now < deadline => Some(deadline),
            _ => None,
        };
        self.other_entries().filter_map(deadline_of).min()
    }

    pub(super) fn note_response(&mut self, keeper: &PeerId) {
        self.set_own_dial(keeper, OwnDial::Succeeded);
    }

    pub(super) fn note_failure(&mut self, keeper: &PeerId) {
        if !self.has_left(keeper) {
            self.set_own_dial(keeper, OwnDial::Failed);
        }
    }

    pub(super) fn note_left(&mut self, keeper: &PeerId) {
        self.set_own_dial(keeper, OwnDial::Needless);
    }

    /// Whether a listed keeper has closed in order, and has neither responded nor advertised itself since.
    pub(super) fn has_left(&self, keeper: &PeerId) -> bool {
        self.entries.iter().any(|entry| entry.advertisement.keeper == *keeper && entry.own_dial == OwnDial::Needless)
    }

    fn set_own_dial(&mut self, keeper: &PeerId, own_dial: OwnDial) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.advertisement.keeper == *keeper) {
            entry.own_dial = own_dial;
        }
    }

    /// The listed keepers, and the contacts of this kind or a greater one.
    pub(super) fn known(&self, least: PeerKind) -> impl Iterator<Item = PeerId> {
        let contacts = self.contacts.iter().filter(move |contact| contact.kind >= least);
        contacts.map(|contact| contact.id).chain(self.others())
    }

    /// Whether the ticket names members, and none of them has answered.
    pub(super) fn is_ticket_unanswered(&self, links: &Links) -> bool {
        let has_answered = |member: &Contact| member.kind != PeerKind::Unknown || links.is_reconciled(&member.id);
        self.ticket_members().next().is_some() && !self.ticket_members().any(has_answered)
    }

    pub(super) fn other_entries(&self) -> impl Iterator<Item = &Entry> {
        let own = self.key.verifying_key().to_bytes();
        self.entries.iter().filter(move |entry| entry.advertisement.keeper != own)
    }

    pub(super) fn is_full(&self) -> bool {
        self.entries.len() >= MAX_KEEPERS
    }

    /// Whether so many entries count as alive that an unlisted keeper keeps quiet, once the directory is full.
    pub(super) fn has_enough_keepers(&self) -> bool {
        self.unsuspected().count() > MAX_KEEPERS / 2
    }

    /// Whether this node, if it is a keeper, has to advertise itself.
    pub(super) fn lacks_own_entry(&self) -> bool {
        match self.get(self.key.verifying_key().as_bytes()) {
            Some(listed) => listed.address != self.address,
            None => !self.is_full() || !self.has_enough_keepers(),
        }
    }

    /// Whether a member has failed to reach this node, or has seen it leave.
    pub(super) fn suspects_own_entry(&self) -> bool {
        let own = self.key.verifying_key().to_bytes();
        self.entries.iter().any(|entry| (entry.is_suspected || entry.has_departed) && entry.advertisement.keeper == own)
    }

    /// Opens links to the keepers, because something waits for them.
    pub(super) fn link_to_all(&self, now: Millis, links: &mut Links) {
        for keeper in self.others() {
            links.need(now, keeper);
        }
    }

    /// Returns whether the advertisement is new.
    pub(super) fn merge(&mut self, unix_ms: u64, new: &Advertisement) -> bool {
        let oldest = unix_ms.saturating_sub(ms(timers::ADVERTISEMENT_LIFETIME) as u64);
        let outranks_new = |it: &Advertisement| (it.version, it.keeper) > (new.version, new.keeper);
        let rank = self.entries.partition_point(|entry| outranks_new(&entry.advertisement));
        let is_new = (oldest..=unix_ms + MAX_LEAD_MS).contains(&new.version)
            && rank < MAX_KEEPERS
            && self.get(&new.keeper).is_none_or(|known| known.version < new.version)
            && new.verify(&self.topic);
        if is_new {
            self.entries.retain(|entry| entry.advertisement.keeper != new.keeper);
            let entry = Entry {
                advertisement: new.clone(),
                is_suspected: false,
                has_departed: false,
                own_dial: OwnDial::Untried,
            };
            self.entries.insert(rank, entry);
            self.entries.truncate(MAX_KEEPERS);
        }
        is_new
    }

    /// Takes in a peer's suspicion of one advertisement. Returns whether it is new.
    pub(super) fn merge_suspicion(&mut self, keeper: PeerId, version: u64) -> bool {
        let entry = self.entry_mut(keeper, version);
        entry.is_some_and(|entry| !std::mem::replace(&mut entry.is_suspected, true))
    }

    /// The same for a departure.
    pub(super) fn merge_departure(&mut self, keeper: PeerId, version: u64) -> bool {
        let entry = self.entry_mut(keeper, version);
        entry.is_some_and(|entry| !std::mem::replace(&mut entry.has_departed, true))
    }

    fn entry_mut(&mut self, keeper: PeerId, version: u64) -> Option<&mut Entry> {
        let is_named = |it: &Advertisement| (it.keeper, it.version) == (keeper, version);
        self.entries.iter_mut().find(|entry| is_named(&entry.advertisement))
    }

    /// This node has failed to reach a keeper. Returns whether that changes the directory.
    pub(super) fn suspect(&mut self, now: Millis, keeper: PeerId) -> bool {
        // Without this limit, a member that reaches nobody would make the keepers displace each other without end.
        self.marked_at.retain(|_, at| now < *at + ms(timers::SUSPICION_INTERVAL));
        let Some(version) = self.get(&keeper).map(|listed| listed.version) else { return false };
        let is_new = !self.marked_at.contains_key(&keeper) && self.merge_suspicion(keeper, version);
        if is_new {
            self.marked_at.insert(keeper, now);
        }
        is_new
    }

    /// Drops the entries that have expired, or lie too far ahead. Only a clock that a peer has just accepted decides that.
    pub(super) fn expire(&mut self, unix_ms: u64) {
        self.entries.retain(|entry| entry.advertisement.version + ms(timers::ADVERTISEMENT_LIFETIME) as u64 > unix_ms);
        self.entries.retain(|entry| entry.advertisement.version <= unix_ms + MAX_LEAD_MS);
    }

    /// Lists this node. Returns whether that changes the directory.
    pub(super) fn advertise(&mut self, unix_ms: u64) -> bool {
        let version = self.entries.first().map_or(0, |first| first.advertisement.version + 1).max(unix_ms);
        self.address.len() <= MAX_ADDRESS
            && self.merge(unix_ms, &Advertisement::sign(&self.topic, &self.key, version, self.address.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ed25519_dalek::SigningKey;

    #[test]
    fn forged_absurd_and_expired_advertisements_cannot_exclude_a_keeper() {
        const NOW: u64 = 1_800_000_000_000;
        const LATEST: u64 = NOW + 2000 * TOLERANCE;
        let (topic, key) = (TopicId::new("topic"), |seed| SigningKey::from_bytes(&[seed; 32]));
        let signed = |seed, version| Advertisement::sign(&topic, &key(seed), version, vec![1]);
        let mut directory = Directory::new(topic, key(0));
        for refused in [
            signed(1, u64::MAX),
            signed(1, LATEST + 1),
            signed(1, 5),
            Advertisement { address: vec![2], ..signed(1, NOW) },
        ] {
            assert!(!directory.merge(NOW, &refused));
        }
        assert!((1..=8).all(|seed| directory.merge(NOW, &signed(seed, LATEST))));
        assert!(!directory.merge(NOW, &signed(1, LATEST)));
        assert!(directory.advertise(NOW + 1));
        assert_eq!((directory.entries.len(), directory.others().count()), (8, 7));
        directory.expire(NOW + 2 * 86_400_000);
        assert!(directory.entries.is_empty());
    }
}
