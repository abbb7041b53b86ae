//! This node's own card, and which changes make a new one.
//!
//! The neighbors change all the time, even in a swarm that stands. If each change made a new card, a large topic would never be quiet.
//! So a card may name a member that is no neighbor anymore, and new neighbors are not named if a chain leads to them anyway. What
//! matters is told at once: that a neighbor is gone, or that no chain leads to one.
//!
//! A neighbor that goes is asked whether it is still there, and answers with its card. If it does not, this node says in its own card that
//! it has lost it, and whoever still names it does so no longer.

use std::{collections::BTreeMap, time::Duration};

use super::{CARDLESS, Members, Output, reach::Reached};
use crate::{base::ids::PeerId, wire::v2::Card};

/// Changes that come within this time make one new card.
const GATHER: Duration = Duration::from_millis(100);
/// A neighbor that goes has this time to answer.
pub(super) const SIGN_OF_LIFE: Duration = Duration::from_secs(1);
/// Names of former neighbors that are still there go out of the card after so long, and up to three times as long. Until then, a part of
/// the swarm that was cut off may seem to be there.
const OUTDATED: Duration = Duration::from_secs(3);
/// In a topic of more members than this, it takes so long for each further one. Otherwise all together would make more than one new card a
/// second.
const FEW: u32 = 100;
const OUTDATED_PER_MEMBER: Duration = Duration::from_secs(1);
/// Two running processes with one key supersede each other's cards at most this often.
const SUPERSEDE: Duration = Duration::from_secs(10);
/// The most lost neighbors that a card names.
const MAX_LOST: usize = 8;

/// The last cards of members that went without a word: session and number.
pub(super) type Lost = BTreeMap<PeerId, (u64, u64)>;

/// Whether a member has said nothing since it was lost.
pub(super) fn is_lost(lost: &Lost, card: &Card) -> bool {
    lost.get(&card.member).is_some_and(|last| (card.session, card.number) <= *last)
}

impl Members {
    /// Changes what this node says of itself.
    pub fn describe(&mut self, now: Duration, change: impl FnOnce(&mut Card)) {
        let before = self.own.clone();
        change(&mut self.own);
        if self.own != before {
            self.own_changes.get_or_insert(now + GATHER);
        }
    }

    /// A member has become a neighbor.
    pub fn neighbor_up(&mut self, now: Duration, peer: PeerId) {
        self.missing.remove(&peer);
        if self.neighbors.insert(peer) {
            self.neighbors_changed(now);
            self.readers.is_neighbor(&peer, Some(self.reads_from(now, &peer)));
            if self.is_wanted(now) {
                self.outputs.push_back(Output::Ask(peer, self.wanted - now));
            }
        }
    }

    /// A member is no neighbor anymore.
    pub fn neighbor_down(&mut self, now: Duration, peer: &PeerId) {
        if !self.neighbors.remove(peer) {
            return;
        }
        self.neighbors_changed(now);
        self.readers.is_neighbor(peer, None);
        let card = self.cards.get(peer).map(|known| &known.card).filter(|card| !card.left && card.lost.is_some());
        if let Some(card) = card.filter(|_| self.is_wanted(now)) {
            self.missing.insert(*peer, (now + SIGN_OF_LIFE, card.session, card.number));
            self.outputs.push_back(Output::Ask(*peer, self.wanted - now));
        }
    }

    fn neighbors_changed(&mut self, now: Duration) {
        self.own.neighbors = self.neighbors.iter().take(Card::MAX_NEIGHBORS).copied().collect();
        self.look_soon(now);
    }

    /// Who was lost, as all cards say.
    pub(super) fn lost(&self) -> Lost {
        let mut all = Lost::new();
        for (id, session, number) in self.cards.values().flat_map(|known| known.card.lost.iter().flatten()) {
            let last = all.entry(*id).or_default();
            *last = (*last).max((*session, *number));
        }
        all
    }

    /// Others know a later session of this node: that of an earlier process, whose clock was ahead. Like an incarnation number in SWIM,
    /// the session of the cards moves past it.
    pub(super) fn supersede(&mut self, now: Duration, session: u64) {
        self.own.session = session.saturating_add(1);
        if self.own_changes.is_none() {
            let at = now.max(self.supersedes);
            (self.own_changes, self.supersedes) = (Some(at), at + SUPERSEDE);
        }
    }

    /// Makes a new card of this node.
    pub(super) fn publish(&mut self, now: Duration) {
        (self.own_changes, self.names_change, self.published) = (None, None, now);
        self.own.number += 1;
        let card = std::sync::Arc::new(self.own.clone());
        let bytes = card.sign(&self.topic, &self.key);
        self.spread(now, card, bytes, None);
    }

    /// Looks whether the present neighbors make a new card, and when. Returns when to look again.
    pub(super) fn look_at_names(&mut self, now: Duration, reached: &Reached, lost: &Lost) -> Option<Duration> {
        for (id, (_, session, number)) in self.missing.extract_if(.., |_, (until, ..)| *until <= now) {
            let lost = self.own.lost.get_or_insert_default();
            lost.retain(|(known, ..)| *known != id);
            lost.truncate(MAX_LOST - 1);
            lost.insert(0, (id, session, number));
        }
        if let Some((session, _)) =
            lost.get(&self.own.member).filter(|last| **last > (self.own.session, self.own.number))
        {
            self.supersede(now, *session);
        }
        let said = self.cards.get(&self.own.member)?.card.clone();
        let has_no_card = |id: &PeerId| self.cardless.get(id).is_some_and(|since| now >= *since + CARDLESS);
        // Earlier versions go by the names alone.
        let goes_by_names = |card: &Card| card.lost.is_none() || is_lost(lost, card);
        let is_gone = |id: &PeerId| self.cards.get(id).is_none_or(|known| goes_by_names(&known.card));
        let mut outdated = said.neighbors.iter().filter(|id| !self.own.neighbors.contains(id)).peekable();
        let is_outdated = outdated.peek().is_some();
        let mut new = self.own.neighbors.iter().filter(|id| !said.neighbors.contains(id));
        let matters = said.lost != self.own.lost
            || is_lost(lost, &self.own)
            || is_outdated && self.own.neighbors.is_empty()
            || outdated.any(is_gone)
            || new.any(|id| reached.unnamed.contains(id) && (self.cards.contains_key(id) || has_no_card(id)));
        self.names_change = if matters {
            Some(self.names_change.map_or(now + GATHER, |planned| planned.min(now + GATHER)))
        } else {
            // Each member takes another time, so that they do not change their cards together.
            let share = 1.0 + f64::from(self.own.member[0]) / 128.0;
            let further = (self.cards.len() as u32).saturating_sub(FEW);
            let pause = OUTDATED.max(OUTDATED_PER_MEMBER * further).mul_f64(share);
            is_outdated.then_some((self.published + pause).max(now))
        };
        self.missing.values().map(|(until, ..)| *until).min()
    }
}
