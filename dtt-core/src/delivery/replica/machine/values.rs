//! The link table as retained values use it. Each link carries a watch of the peer's values too, and their rounds enter the same
//! catch-ups. So "reachable" and "caught up" mean the same for messages and for values.

use super::Replica;
use crate::{
    base::ids::PeerId,
    delivery::replica::{
        catch_up::{CatchUp, Scope},
        io::{Action, CallId, Demand, LinkView, OnPartial, OpenLink, Stamp},
        links::{Link, Subject},
    },
    gossip::NeighborKind,
};

impl Replica {
    /// Answers `call` when the node has caught up on values. A round counts if its stamp is the returned one, or later.
    pub(crate) fn catch_up_values(&mut self, call: CallId, on_partial: OnPartial) -> Stamp {
        let since = self.links.tick();
        self.value_calls.insert(call, CatchUp::new(since, Scope::Values(on_partial)));
        self.run_by(self.now);
        since
    }

    pub(super) fn answer_value_calls(&mut self) {
        let mut calls = std::mem::take(&mut self.value_calls);
        let mut answers = Vec::new();
        let sources = self.sources();
        calls.retain(|call, catch_up| {
            let has_ended = catch_up.has_heard_all(&sources);
            if has_ended {
                answers.push(Action::Answer(*call, !catch_up.is_partial(&self.links)));
            }
            !has_ended
        });
        self.actions.extend(answers);
        self.value_calls = calls;
    }

    /// The table has all that a peer had at this stamp.
    pub(crate) fn values_reconciled(&mut self, peer: PeerId, generation: Stamp, round: Stamp) {
        if self.links.get(&peer).is_some_and(|link| link.generation == generation) {
            self.links.note_answer(peer, Subject::Values, round);
            self.run_by(self.now);
        }
    }

    /// The watch of a peer's values has ended. That ends the link's other watch too, and both begin again after the link's backoff.
    pub(crate) fn values_watch_ended(&mut self, peer: PeerId, generation: Stamp) {
        let Some(link) = self.links.get(&peer).filter(|link| link.generation == generation) else { return };
        let has_other_ended = link.carries_only_values;
        let other = link.watch;
        self.links.begin_generation(&peer);
        self.run_by(self.now);
        if !has_other_ended {
            self.actions.extend(other.map(Action::Cancel));
            self.begin_backoff(peer);
        }
    }

    pub(crate) fn set_demand(&mut self, demand: Demand) {
        self.demand = demand;
        self.run_by(self.now);
    }

    pub(crate) fn link_view(&self) -> LinkView {
        let is_open =
            |link: &Link| (link.failing.is_none() || link.carries_only_values) && (link.is_neighbor || !self.is_paused);
        let mut links = Vec::new();
        for (peer, link) in self.links.remote().filter(|(_, link)| is_open(link)) {
            links.push(OpenLink {
                peer: *peer,
                generation: link.generation,
                is_neighbor: link.is_neighbor,
                is_host: link.kind == NeighborKind::Host,
                is_listed: self.directory.get(peer).is_some(),
                is_needed: link.is_needed(self.now),
            });
        }
        let may_find_keeper = self.search.is_running()
            || self.links.any_remote(Link::may_be_keeper)
            || self.directory.others().any(|keeper| self.links.get(&keeper).is_none());
        LinkView { links, may_find_keeper }
    }
}
