//! What an outbox offers of its runs under earlier keys.
//!
//! Offering all of them would make each run cost more than the one before. So it offers those that are unconfirmed, and asks each keeper
//! about a sample of the others. A keeper that lacks one has lost its log, or is new, and is offered all.

use std::collections::BTreeSet;

use super::Replica;
use crate::{
    base::ids::{PeerId, SessionId},
    delivery::replica::{index::sessions_of, io::Urgency, ledger, links::Link},
    wire::v2::replication::{MAX_AUTHORS, hash64},
};

impl Replica {
    /// The newest sessions of earlier keys that an outbox still offers. Only an acknowledgment ends that, and no call may ever ask for one.
    pub(super) fn offered_earlier_runs(&self) -> BTreeSet<SessionId> {
        if self.takes_messages() {
            return BTreeSet::new();
        }

        let mut offered = Vec::new();
        for (id, session) in &self.index.sessions {
            if id.author != self.index.own.author && self.index.offers_to_logs(id, session) {
                offered.push(*id);
            }
        }

        // The other half of the request's authors is left to the calls.
        offered.sort_unstable_by_key(|id| id.session);
        offered.into_iter().rev().take(MAX_AUTHORS / 2).collect()
    }

    /// The newest confirmed run, and one that the present key picks. The second one finds what an interrupted upload has left.
    pub(super) fn sample_earlier_runs(&self) -> Vec<SessionId> {
        // A request for an old session also brings the Haves of all later ones of the present key.
        let own = self.index.own;
        let has_lasting_key = self.index.sessions.range(sessions_of(own.author, 0)).any(|(id, _)| *id != own);
        if self.takes_messages() || has_lasting_key {
            return Vec::new();
        }

        // A keeper may refuse unsigned messages.
        let runs: Vec<SessionId> = self.confirmed_earlier_runs().filter(|id| id.signed).collect();
        let Some(newest) = runs.iter().max_by_key(|id| id.session) else { return Vec::new() };
        let picked = hash64(&own.author) % runs.len() as u64;
        vec![*newest, runs[picked as usize]]
    }

    /// Those that the log still holds.
    fn confirmed_earlier_runs(&self) -> impl Iterator<Item = SessionId> {
        let index = &self.index;
        let unoffered = index.sessions.iter().filter(|(id, session)| !index.offers_to_logs(id, session));
        unoffered.map(|(id, _)| *id).filter(|id| index.store.has_published(id) && !index.store.held(id).is_empty())
    }

    /// Whether the peer is a keeper that has neither stored nor declined a part of the sample.
    pub(super) fn lacks_earlier_runs(&self, link: &Link) -> bool {
        let sends_acks = link.is_keeper() && link.is_reconciled() && !link.is_legacy();
        let Some(watch) = link.watch().filter(|watch| sends_acks && !watch.has_other_host) else { return false };

        watch.sample.iter().any(|id| {
            let mut lacking = ledger::unacknowledged(link, id, &self.index.store.held(id));
            if let Some(ack) = link.ack(id) {
                lacking = lacking.without(&ack.declined);
            }
            !lacking.is_empty()
        })
    }

    /// It needs the watches in both directions, which begin in either order.
    pub(super) fn offer_lacking_runs(&mut self, peer: &PeerId) {
        if !self.links.get(peer).is_some_and(|link| self.lacks_earlier_runs(link)) {
            return;
        }

        let runs: Vec<SessionId> = self.confirmed_earlier_runs().collect();
        if let Some(watcher) = self.watchers.of_peer(peer) {
            watcher.queue(runs);
            watcher.wake(Urgency::Immediate);
        }
    }
}
