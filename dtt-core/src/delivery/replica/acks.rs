//! What other members have confirmed of this node's messages. Their Haves are the acknowledgments.

use std::num::NonZeroUsize;

use lru::LruCache;

use super::{index::Index, links::Links};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
    },
    wire::v2::replication::{Have, MAX_PARTS},
};

/// Pairs of a session and a peer that are remembered.
const MAX_ACKS: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

#[derive(Debug)]
pub(super) struct Acks(LruCache<(SessionId, PeerId), Ack>);

#[derive(Debug, Default)]
pub(super) struct Ack {
    pub(super) is_keeper: bool,
    pub(super) confirmed: Ranges,
    /// Also what it has trimmed, or forgotten in a restart.
    pub(super) ever: Ranges,
    pub(super) declined: Ranges,
    /// The peer has other messages under the same numbers, so it confirms nothing.
    pub(super) conflicts: bool,
}

impl Acks {
    pub(super) fn new() -> Self {
        Self(LruCache::sparse(MAX_ACKS))
    }

    pub(super) fn entry(&mut self, id: SessionId, peer: PeerId) -> &mut Ack {
        self.0.get_or_insert_mut((id, peer), Ack::default)
    }

    /// Returns whether the Have conflicts with this node's messages.
    pub(super) fn note(&mut self, peer: PeerId, is_keeper: bool, have: &Have, index: &Index) -> bool {
        let ack = self.entry(have.id, peer);
        if ack.conflicts || index.conflicts_with(have) {
            *ack = Ack { conflicts: true, ..Ack::default() };
            return true;
        }
        let published = Ranges::of(0, index.sessions.get(&have.id).map_or(0, |it| it.proven));
        let earlier = if ack.is_keeper == is_keeper { &ack.ever } else { &Ranges::default() };
        let ever = have.confirmed.with(&have.trimmed).within(&published).with(earlier).newest(MAX_PARTS);
        *ack = Ack {
            is_keeper,
            confirmed: have.confirmed.within(&published),
            ever,
            declined: have.declined.clone(),
            conflicts: false,
        };
        if let Some(log) = &index.store.log {
            log.note_confirmed(&have.id, &ack.ever, is_keeper);
        }
        false
    }

    /// Whether so many keepers hold a message. With 0: whether it was ever confirmed for good.
    pub(super) fn is_stored(&self, (id, number): (SessionId, u64), stores: usize, index: &Index) -> bool {
        let mut keepers = self.of(id).filter(|ack| ack.is_keeper);
        if stores > 0 {
            return keepers.filter(|ack| ack.confirmed.contains(number)).count() >= stores;
        }
        keepers.any(|ack| ack.ever.contains(number))
            || index.store.logged(&id, |it| it.annex.confirmed.contains(number))
    }

    /// The same, but with 0 a member's delivery counts too, if no keeper can be reached that would store the message.
    pub(super) fn confirm(&self, (id, number): (SessionId, u64), stores: usize, index: &Index, links: &Links) -> bool {
        let declines = |peer: &PeerId| self.0.peek(&(id, *peer)).is_some_and(|ack| ack.declined.contains(number));
        let may_be_stored = links
            .iter()
            .any(|(peer, link)| link.is_connecting() || link.is_synced && link.keeper.is_some() && !declines(peer));
        let is_delivered = self.of(id).any(|ack| ack.ever.contains(number))
            || index.store.logged(&id, |it| it.annex.delivered.contains(number));
        self.is_stored((id, number), stores, index) || stores == 0 && !may_be_stored && is_delivered
    }

    fn of(&self, id: SessionId) -> impl Iterator<Item = &Ack> {
        self.0.iter().filter(move |((of, _), _)| *of == id).map(|(_, ack)| ack)
    }
}
