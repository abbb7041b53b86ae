//! The answers to `confirm`. A keeper without a link is first asked about the one message, which gossip is bringing to it.

use bytes::Bytes;

use super::{ConfirmCall, Replica};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        sync_report::SyncOutcome,
    },
    delivery::replica::{
        confirmation::{Quorum, State},
        decline::Decline,
        io::{Action, CallId, TaskId},
        ledger::{self, Query},
    },
    store::Stored,
    wire::v2::replication::Have,
};

impl Replica {
    /// Answers `call` when so many keepers have stored a message of this node. Returns false if there is no such message.
    pub(crate) fn confirm(&mut self, call: CallId, session: u64, number: u64, stores: usize) -> bool {
        let Some(id) = self.session_of(session, number) else { return false };
        self.note_wait();
        let mut confirm = ConfirmCall { since: self.now, id, number, stores, query: None };
        if self.is_confirmed(call, &mut confirm) {
            self.actions.push_back(Action::Answer(call, SyncOutcome::Complete));
            return true;
        }
        self.confirms.insert(call, confirm);
        self.renew_watches(|link| link.omits_acks_of(session));
        true
    }

    /// The session in which this node has published a message, if it has.
    fn session_of(&self, session: u64, number: u64) -> Option<SessionId> {
        let candidates = [true, false].map(|signed| SessionId { session, signed, ..self.index.own });
        candidates.into_iter().find(|id| number < ledger::published_end(&self.index, id))
    }

    /// The connected keepers that have declined a message of this node.
    pub(crate) fn declines(&self, session: u64, number: u64) -> Vec<Decline> {
        let Some(id) = self.session_of(session, number) else { return Vec::new() };
        let envelope = self.index.store.memory.get(&id, number);
        // A payload that fits into its envelope is within every limit.
        let size = envelope.map(|it| Stored::new(it, &Bytes::new(), false).detached().map_or(0, |it| it.length));

        let mut declines = Vec::new();
        for (keeper, link) in self.links.active_remote() {
            let has_declined = link.ack(&id).is_some_and(|ack| ack.declined.contains(number));
            if has_declined && let Some(capacity) = link.capacity() {
                declines.push(Decline { keeper: *keeper, max_payload: capacity.max_payload, size });
            }
        }
        declines
    }

    /// A keeper has answered [`Action::AwaitStored`], or has failed to.
    pub(crate) fn query_ended(&mut self, task: TaskId, have: Option<Have>) {
        self.run_by(self.now);
        let call = self.queries.remove(&task.peer);
        let Some(confirm) = call.and_then(|call| self.confirms.get_mut(&call)) else { return };
        let Some(have) = have.filter(|have| have.id == confirm.id) else { return };
        self.ledger.note(self.now, &mut self.index, (task.peer, true), None, &have);
        // Only a watch tells whether the keeper's log can hold a piece's whole file.
        let is_piece = self.index.store.logged(&have.id, |session| session.pieces(|_| true).contains(confirm.number));
        if self.ledger.has_conflict(have.id, task.peer) {
            self.has_conflict |= have.id == self.index.own;
        } else if have.confirmed.contains(confirm.number) && !is_piece {
            confirm.query.get_or_insert_default().stored_by.insert(task.peer);
        }
    }

    pub(super) fn answer_confirms(&mut self) {
        let mut confirms = std::mem::take(&mut self.confirms);
        confirms.retain(|call, confirm| {
            let is_confirmed = self.is_confirmed(*call, confirm);
            if is_confirmed {
                self.actions.push_back(Action::Answer(*call, SyncOutcome::Complete));
            }
            !is_confirmed
        });
        self.confirms = confirms;
    }

    fn is_confirmed(&mut self, call: CallId, confirm: &mut ConfirmCall) -> bool {
        let ConfirmCall { since, id, number, stores, .. } = *confirm;
        let message = Ranges::of(number, number + 1);
        let quorum = Quorum::of(stores);
        let query = confirm.query.clone().unwrap_or_default();
        let state = self.evidence().state_with(&id, &message, quorum, &query);
        if state == State::Stored {
            return true;
        }

        if self.needs_distant_keepers(since, &id, &message, stores.max(1)) {
            if self.awaits_queries(call, confirm) {
                return false;
            }
            // From now on, only the keepers that are connected count.
            confirm.query.get_or_insert_default().stored_by.clear();
            self.directory.link_to_all(self.now, &mut self.links);
        }
        // The new links can only take a confirmation back.
        state.is_confirmed() && self.evidence().state(&id, &message, quorum).is_confirmed()
    }

    /// Asks the keepers without a link, once. Returns whether their answers are worth waiting for.
    fn awaits_queries(&mut self, call: CallId, confirm: &mut ConfirmCall) -> bool {
        let until = confirm.since + self.neighbor_patience();
        if self.now >= until || self.is_paused {
            return false;
        }
        let keepers: Vec<PeerId> = self.directory.unsuspected().filter(|it| self.links.get(it).is_none()).collect();
        // Calls that overlap share a watch, which costs less than a request for each.
        if confirm.query.is_none() && !keepers.iter().any(|keeper| self.queries.contains_key(keeper)) {
            // Without a keeper to ask, the linked ones need not show that they were running at this time.
            let began = if keepers.is_empty() { 0 } else { self.links.tick() };
            confirm.query = Some(Query { began, ..Query::default() });
            for keeper in keepers {
                let task = self.new_task(keeper);
                self.queries.insert(keeper, call);
                self.actions.push_back(Action::AwaitStored { task, id: confirm.id, number: confirm.number });
            }
        }
        let is_asking = self.queries.values().any(|other| *other == call);
        if is_asking {
            self.run_by(until);
        }
        is_asking
    }
}
