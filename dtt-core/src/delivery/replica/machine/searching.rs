//! Begins and ends the search, and visits the members that it waits for.

use super::Replica;
use crate::{
    base::ids::PeerId,
    delivery::replica::{
        io::{Action, SearchEvent},
        links::Reason,
    },
    discovery::findings::Findings,
    wire::v2::replication::SearchStatus,
};

impl Replica {
    pub(crate) fn set_findings(&mut self, findings: &Findings) {
        if self.directory.contacts != findings.contacts {
            self.directory.contacts.clone_from(&findings.contacts);
            self.run_by(self.now);
        }

        if self.search.update(findings, self.has_neighbors()) && !self.is_paused {
            self.search.begin(self.now, self.index.own.author);
            self.actions.push_back(Action::Search(SearchEvent::Began));
            for peer in self.links.peers(|link| link.is_reconciled()) {
                self.search.note_tried(peer);
            }
        }
        if self.search.is_running() {
            self.run_by(self.now);
        }
    }

    pub(super) fn run_search(&mut self) {
        let Some(deadline) = self.search.deadline() else { return };
        // A witness may have reconciled before the lookup has failed.
        let witness = self.links.remote().find_map(|(peer, link)| {
            let (said_at, status) = link.rounds().search.filter(|_| link.is_reconciled())?;
            self.search.is_witness(said_at, status).then_some((*peer, status))
        });
        if witness.is_some() || self.search.is_due_to_end(self.now) {
            return self.end_search(witness);
        }
        self.run_by(deadline);
        // Until there is a neighbor, discovery dials these members. In an established swarm, that neighbor is a witness.
        if self.has_reconciled_neighbor() {
            for member in self.search.untried() {
                self.links.open(member).await_reconciliation(Reason::Search);
            }
        }
    }

    pub(super) fn end_search(&mut self, witness: Option<(PeerId, SearchStatus)>) {
        if !self.search.is_running() {
            return;
        }
        self.search.end(self.now, witness.map(|(_, status)| status));
        let is_distant = |peer: &PeerId| self.links.get(peer).is_none_or(|link| !link.is_neighbor());
        let witness = witness.map(|(peer, _)| peer).filter(is_distant);
        self.actions.push_back(Action::Search(SearchEvent::Ended { distant_witness: witness }));
        self.watchers.wake_all();
    }
}
