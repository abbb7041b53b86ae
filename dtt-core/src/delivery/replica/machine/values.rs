//! The link table as retained values use it. Each link carries a watch of the peer's values too, and their rounds enter the same
//! catch-ups. So "reachable" and "caught up" mean the same for messages and for values.

use super::Replica;
use crate::{
    base::{ids::PeerId, sync_report::SyncOutcome, timeline::Millis},
    config::DeliveryConfig,
    delivery::replica::{
        catch_up::{CatchUp, Scope},
        io::{Action, CallId, Demand, LinkView, OpenLink, Purpose, Replayed, Stamp, TableKind},
        links::Links,
    },
};

/// The first catch-up on the whole table. What it brings has the flag `replayed`.
#[derive(Debug, Default)]
pub(super) enum Replay {
    /// The node is a leaf, whose rounds have covered only its own keys.
    #[default]
    NotBegun,
    /// The program reads no values, so the catch-up opens no link. Otherwise each join would dial all keepers.
    Unobserved {
        catch_up: CatchUp,
        began: Millis,
    },
    Observed {
        catch_up: CatchUp,
        began: Millis,
    },
    Ended(Replayed),
}

impl Replay {
    const SCOPE: Scope = Scope::Values(Purpose::Replay);

    pub(super) fn new(config: &DeliveryConfig) -> Self {
        if config.publish_only() {
            Self::NotBegun
        } else {
            Self::Unobserved { catch_up: CatchUp::new(Links::START, Self::SCOPE), began: 0 }
        }
    }

    pub(super) fn observed(&self) -> Option<&CatchUp> {
        if let Self::Observed { catch_up, .. } = self { Some(catch_up) } else { None }
    }
}

impl Replica {
    /// Answers `call` when the node has caught up on values. A round counts if its stamp is the returned one, or later.
    pub(crate) fn catch_up_values(&mut self, call: CallId, purpose: Purpose) -> Stamp {
        let since = self.links.tick();
        let scope = Scope::Values(purpose);
        // A write only looks its key up, and must not be slow for as long as some keeper sleeps.
        let catch_up =
            if purpose == Purpose::Write { CatchUp::new(since, scope) } else { self.catch_up_for_call(since, scope) };
        self.value_calls.insert(call, catch_up);
        self.run_by(self.now);
        since
    }

    /// The program reads values. Returns the stamp of a catch-up that begins for this.
    pub(crate) fn observe_values(&mut self) -> Option<Stamp> {
        let mut begun = None;
        self.replay = match std::mem::take(&mut self.replay) {
            Replay::NotBegun => {
                let since = self.links.tick();
                begun = Some(since);
                Replay::Observed { catch_up: CatchUp::new(since, Replay::SCOPE), began: self.now }
            }
            Replay::Unobserved { catch_up, began } | Replay::Observed { catch_up, began } => {
                Replay::Observed { catch_up, began }
            }
            ended @ Replay::Ended(_) => ended,
        };
        self.run_by(self.now);
        begun
    }

    pub(super) fn answer_value_calls(&mut self) {
        let mut replay = std::mem::take(&mut self.replay);
        let mut calls = std::mem::take(&mut self.value_calls);
        let mut answers = Vec::new();
        let sources = self.sources();
        if let Replay::Unobserved { catch_up, began } | Replay::Observed { catch_up, began } = &mut replay
            && catch_up.has_ended(&self.index, &sources)
        {
            let replayed = if catch_up.may_lack_old_values(&sources) {
                Replayed::WrittenBefore(self.to_unix(*began) as u64)
            } else {
                Replayed::None
            };
            if !catch_up.has_unreached_contact(&sources) {
                self.note_whole_table();
            }
            replay = Replay::Ended(replayed);
        }
        for (call, catch_up) in calls.extract_if(.., |_, catch_up| catch_up.has_ended(&self.index, &sources)) {
            let lacks_keeper = catch_up.is_partial(&self.links) || catch_up.leaves_absence_open(&sources);
            if !lacks_keeper && !catch_up.has_unreached_contact(&sources) {
                self.note_whole_table();
            }
            let outcome = if lacks_keeper { SyncOutcome::KeeperLost } else { SyncOutcome::Complete };
            answers.push(Action::Answer(call, outcome));
        }
        self.actions.extend(answers);
        self.value_calls = calls;
        self.replay = replay;
    }

    /// This node knows of nobody who has further values. A keeper may answer from its own table from now on, also after a restart.
    fn note_whole_table(&self) {
        if let Some(log) = self.index.store.log.as_ref().filter(|_| self.is_keeper()) {
            log.note_caught_up_on_values();
        }
    }

    /// Whether a round with this keeper counts as a catch-up. While a named member is silent, an unnamed keeper may be as new as this one.
    fn stands_for_named_members(&self, keeper: &PeerId) -> bool {
        let mut named = self.links.required.clone();
        named.extend(self.directory.ticket_members().map(|member| member.id));
        named.contains(keeper) || named.iter().all(|member| self.links.is_reconciled(member))
    }

    /// The table has all that a peer had at this stamp.
    pub(crate) fn values_reconciled(&mut self, peer: PeerId, generation: Stamp, round: Stamp, table: TableKind) {
        if let Some(link) = self.links.get_mut(&peer).filter(|link| link.generation() == generation) {
            link.end_round_of_values(round, table);
            if link.is_keeper() && self.stands_for_named_members(&peer) {
                self.note_whole_table();
            }
            self.links.note_keeper_facts(peer);
            self.run_by(self.now);
        }
    }

    /// The watch of a peer's values has ended. That ends the link's other watch too, and both begin again after the link's backoff.
    pub(crate) fn values_watch_ended(&mut self, peer: PeerId, generation: Stamp) {
        let Some(link) = self.links.get(&peer).filter(|link| link.generation() == generation) else { return };
        if !link.carries_only_values() {
            self.actions.extend(link.watch_number().map(Action::Cancel));
            self.begin_backoff(peer);
        }
        self.links.begin_generation(&peer);
        self.run_by(self.now);
    }

    pub(crate) fn set_demand(&mut self, demand: Demand) {
        self.demand = demand;
        self.run_by(self.now);
    }

    /// Brings the one view that the values have up to date. Returns whether it has changed.
    pub(crate) fn update_link_view(&mut self, view: &mut LinkView) -> bool {
        let before = (view.may_find_keeper, view.is_isolated, view.needs_keeper, view.replayed);
        let evidence = self.evidence();
        let has_untried_keeper = self.directory.others().any(|keeper| self.links.get(&keeper).is_none());
        let can_try_keeper = || has_untried_keeper && !evidence.is_offline();
        view.may_find_keeper = evidence.may_find_keeper() || can_try_keeper();
        view.is_isolated = self.links.is_isolated();
        view.needs_keeper = self.needs_keeper();
        view.replayed = self.replayed();
        view.named_keepers.clone_from(&self.links.required);
        let mut has_changed = before != (view.may_find_keeper, view.is_isolated, view.needs_keeper, view.replayed);
        let deactivated = std::mem::take(&mut self.links.deactivated);
        let newest_keeper = self.links.newest_keeper_met_at();
        for peer in self.links.active_remote().map(|(peer, _)| peer).chain(&deactivated) {
            match (view.links.binary_search_by_key(peer, |link| link.peer), self.open_link(peer, newest_keeper)) {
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

    fn replayed(&self) -> Replayed {
        match &self.replay {
            Replay::Ended(replayed) => *replayed,
            // The contact that it waits for may be gone for good, and the leaves' new writes must not look old meanwhile.
            Replay::Observed { catch_up, began }
                if self.links.required.is_empty() && catch_up.has_heard_all_leaves(&self.links) =>
            {
                Replayed::WrittenBefore(self.to_unix(*began) as u64)
            }
            _ => Replayed::All,
        }
    }

    fn open_link(&self, peer: &PeerId, newest_keeper_met_at: Stamp) -> Option<OpenLink> {
        let link = self.links.get(peer)?;
        let is_open = (!link.is_failing() || link.carries_only_values()) && (link.is_neighbor() || !self.is_paused);
        // The watch of the values would make the very dial that the watch of the messages has put off.
        let is_postponed = link.watch().is_none() && self.postpones_dial(peer);
        let is_named = self.links.required.contains(peer) || self.expected_keepers().any(|keeper| keeper == *peer);
        (is_open && !is_postponed).then(|| OpenLink {
            peer: *peer,
            generation: link.generation(),
            is_neighbor: link.is_neighbor(),
            is_keeper: link.is_keeper(),
            has_separate_log: link.has_separate_log(newest_keeper_met_at),
            kind: link.kind(),
            is_listed: !link.is_neighbor() && (self.directory.get(peer).is_some() || is_named),
            is_needed: !link.is_neighbor() && link.is_needed(self.now),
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
