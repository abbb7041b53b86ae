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

    /// Brings the one view that the values have up to date. Returns whether it has changed.
    pub(crate) fn update_link_view(&mut self, view: &mut LinkView) -> bool {
        let may_find_keeper = self.search.is_running()
            || self.links.any_active(Link::may_be_keeper)
            || self.directory.others().any(|keeper| self.links.get(&keeper).is_none());
        let mut has_changed = std::mem::replace(&mut view.may_find_keeper, may_find_keeper) != may_find_keeper;
        let deactivated = std::mem::take(&mut self.links.deactivated);
        for peer in self.links.active_remote().map(|(peer, _)| peer).chain(&deactivated) {
            match (view.links.binary_search_by_key(peer, |link| link.peer), self.open_link(peer)) {
                (Ok(at), Some(link)) if view.links[at] == link => continue,
                (Err(_), None) => continue,
                (Ok(at), Some(link)) => view.links[at] = link,
                (Ok(at), None) => _ = view.links.remove(at),
                (Err(at), Some(link)) => view.links.insert(at, link),
            }
            has_changed = true;
        }
        has_changed
    }

    fn open_link(&self, peer: &PeerId) -> Option<OpenLink> {
        let link = self.links.get(peer)?;
        let is_open = (link.failing.is_none() || link.carries_only_values) && (link.is_neighbor || !self.is_paused);
        is_open.then(|| OpenLink {
            peer: *peer,
            generation: link.generation,
            is_neighbor: link.is_neighbor,
            is_host: link.kind == NeighborKind::Host,
            is_listed: !link.is_neighbor && self.directory.get(peer).is_some(),
            is_needed: !link.is_neighbor && link.is_needed(self.now),
        })
    }

    #[cfg(test)]
    pub(crate) fn link_view(&mut self) -> LinkView {
        self.links.deactivated.extend(self.links.by_peer.idle().map(|(peer, _)| *peer));
        let mut view = LinkView::default();
        self.update_link_view(&mut view);
        view
    }
}
