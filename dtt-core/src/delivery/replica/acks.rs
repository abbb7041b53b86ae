//! What other members have confirmed of this node's messages. Their Haves are the acknowledgments.

use std::num::NonZeroUsize;

use lru::LruCache;

use super::{index::Index, links::Links};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
    },
    wire::v2::replication::Have,
};

/// Pairs of a session and a peer that are remembered.
const MAX_ACKS: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

#[derive(Debug)]
pub(super) struct Acks(LruCache<(SessionId, PeerId), Ack>);

#[derive(Debug, Default)]
pub(super) struct Ack {
    pub(super) is_keeper: bool,
    pub(super) confirmed: Ranges,
    pub(super) trimmed: Ranges,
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
        *ack = Ack {
            is_keeper,
            confirmed: have.confirmed.within(&published),
            trimmed: have.trimmed.within(&published),
            declined: have.declined.clone(),
            conflicts: false,
        };
        if let Some(log) = index.store.log.as_ref().filter(|_| is_keeper) {
            log.note_confirmed(&have.id, &ack.confirmed.with(&ack.trimmed));
        }
        false
    }

    /// Whether so many keepers hold a message. With 0: whether a keeper has stored it or, if none can be reached that would, a member has
    /// delivered it.
    pub(super) fn confirm(&self, (id, number): (SessionId, u64), stores: usize, index: &Index, links: &Links) -> bool {
        let acks = || self.0.iter().filter(|((of, _), _)| *of == id).map(|(_, ack)| ack);
        if stores > 0 {
            return acks().filter(|ack| ack.is_keeper && ack.confirmed.contains(number)).count() >= stores;
        }
        let is_stored =
            acks().any(|ack| ack.is_keeper && (ack.confirmed.contains(number) || ack.trimmed.contains(number)));
        let declines = |peer: &PeerId| self.0.peek(&(id, *peer)).is_some_and(|ack| ack.declined.contains(number));
        let may_be_stored = links.iter().any(|(peer, link)| {
            link.is_connecting() && !link.is_neighbor || link.is_synced && link.keeper.is_some() && !declines(peer)
        });
        is_stored
            || index.store.logged(&id, |it| it.annex.confirmed.contains(number))
            || !may_be_stored && acks().any(|ack| ack.confirmed.contains(number))
    }
}
