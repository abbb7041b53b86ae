//! The opener's side of a watch: which peers are watched, and what their frames change.

use std::collections::BTreeSet;

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        timeline::Millis,
    },
    delivery::{
        replica::{
            index::{Index, Phase, age, sessions_of},
            io::{Action, Output, Summary, TaskId},
            ledger,
            links::{Link, LinkState, Subject, Upload},
            session::Slot,
            watchers,
        },
        timers::{self, ms},
    },
    gossip::NeighborKind,
    wire::v2::replication::{Have, Hello, MAX_AUTHORS, SearchStatus, Update, Watch},
};

impl Replica {
    /// The request that begins a watch, and the summary that the responder's digests are compared with.
    pub(crate) fn begin_watch(&mut self, task: TaskId, is_neighbor: bool) -> (Watch, Summary) {
        let has_log = self.index.has_log();
        let own_from = self.own_from();
        // A responder sends the sessions of this key anyway. Those of earlier keys are sent because the digests differ without them.
        let needs_receipts = |id: &SessionId| {
            id.session >= own_from && id.author != self.index.own.author && self.index.store.has_published(id)
        };
        let only_authors = (!self.takes_messages()).then(|| {
            let earlier = self.index.sessions.keys().filter(|id| needs_receipts(id));
            Vec::from_iter(earlier.map(|id| id.author).collect::<BTreeSet<_>>())
        });
        let only_authors = only_authors.filter(|authors| authors.len() <= MAX_AUTHORS);
        // A leaf that takes no messages has only its own to offer.
        let is_of_leaf = self.links.get(&task.peer).is_some_and(|link| link.kind == NeighborKind::Leaf);
        let compared = if is_of_leaf {
            self.index.sessions.range(sessions_of(task.peer, 0))
        } else {
            self.index.sessions.range(..)
        };
        let compared = compared.map(|(id, _)| id).filter(|id| only_authors.is_none() && !needs_receipts(id));
        let summary = watchers::summary(&self.index, has_log, compared);
        let since = (self.index.window.since - ms(timers::RELAY_HORIZON)).min(self.index.log_reach());
        let mut watch = Watch {
            has_log,
            horizon_ms: age(self.now, since),
            history: self.history_wanted(),
            own_from,
            is_neighbor,
            digest: summary.digest(),
            own_end: ledger::last_logged(&self.index).map(|(id, end)| (id.session, end)),
            only_authors,
            ack_mode: self.ack_mode,
        };
        let round = self.links.clock();
        if let Some(link) = self.watched(task) {
            link.own_from = Some(own_from);
            link.ack_mode = Some(watch.ack_mode);
            link.round = Some(round);
            // The search needs the directory of each member that it reaches.
            watch.is_neighbor |= link.is_found;
        }
        (watch, summary)
    }

    /// How many of the newest messages a peer is asked for.
    pub(crate) fn history_wanted(&self) -> u32 {
        if self.startup.lacks_history() { self.index.config.history() as u32 } else { 0 }
    }

    /// Takes in a frame of a watch. The last Haves of a watch that has ended still enter the ledger and the index.
    pub(crate) fn update(&mut self, task: TaskId, is_keeper: bool, update: Update) {
        match update {
            Update::Hello(hello) => self.hello(task, hello, false),
            Update::Digests(_) => {}
            Update::Haves(haves) => {
                self.evict();
                for have in &haves {
                    self.take_have(task, is_keeper, have);
                }
            }
            Update::Keepers(advertisements, suspected) => self.merge_directory(advertisements, suspected),
            Update::Synced(search) => self.note_round(task, search),
            Update::CaughtUp => self.note_upload(task),
        }
        self.run_by(self.now);
    }

    /// A peer has responded, and so has accepted this node's clock.
    pub(crate) fn hello(&mut self, task: TaskId, hello: Hello, is_legacy: bool) {
        let own_from = self.own_from();
        // The time of the newest session that the peer has dropped, if this node does not know that session.
        let forgotten = hello.forgotten.filter(|_| self.takes_messages());
        let is_known = |id, end| self.index.sessions.get(&id).is_some_and(|it| it.has_ages_until(end));
        let forgotten = forgotten.filter(|(id, end, _)| !is_known(*id, *end));
        let forgotten = forgotten.map(|(id, _, age)| (id, self.now - age as Millis));
        let window = self.index.window;
        // This holds for a watch that has ended too, since its last Haves still enter the index.
        if let Some((id, at)) = forgotten
            && at > window.met.max(window.since)
            && self.reported_lag.replace(id) != Some(id)
        {
            self.index.outputs.push_back(Output::Lagged);
        }
        let stamp = self.links.tick();
        let Some(link) = self.watched(task) else { return };
        link.state = LinkState::Reconciling;
        link.failing = None;
        link.failed_at = 0;
        link.carries_only_values = false;
        if link.is_found {
            link.source_since.get_or_insert(stamp);
        }
        link.keeper = hello.keeper;
        link.is_legacy = is_legacy;
        link.ack_mode = link.ack_mode.filter(|_| hello.takes_ack_mode);
        link.forgotten_at = forgotten.map(|(_, at)| at);
        link.upload = if hello.sends_caught_up && link.is_keeper() { Upload::Awaited } else { Upload::Untracked };
        link.allow_another_try();
        if is_legacy {
            // Such a peer is asked about each message.
            link.own_from = None;
        }
        let misses_a_call = link.own_from > Some(own_from);
        self.retain_messages_for(task.peer);
        self.is_mixed |= hello.keeper.is_none();
        self.directory.expire(self.unix_ms());
        if misses_a_call {
            self.renew_watch(task.peer);
        }
        self.run_by(self.now);
    }

    fn note_round(&mut self, task: TaskId, search: Option<SearchStatus>) {
        let now = self.now;
        let stamp = self.links.tick();
        let Some(link) = self.watched(task) else { return };
        let Some(round) = link.round.take() else { return };
        let is_first = !link.is_reconciled();
        // A responder begins a later round only when its search has ended.
        link.has_searched = !is_first || search != Some(SearchStatus::Running);
        link.search = search.map(|status| (now, status));
        if link.met_at == 0 {
            link.met_at = stamp;
        }
        if is_first {
            link.state = LinkState::Reconciled;
            link.reconciled_at = now;
            link.is_due = false;
            link.needed_at = Some(now);
            self.search.note_tried(task.peer);
            self.startup.peer_reconciled(now, &mut self.index, &self.links);
        }
        self.links.note_answer(task.peer, Subject::Messages, round);
    }

    /// A keeper has said that it has taken all of this node's messages that the log holds.
    fn note_upload(&mut self, task: TaskId) {
        let Some(link) = self.watched(task).filter(|link| link.upload == Upload::Awaited) else { return };
        link.upload = Upload::Complete;
        self.links.note_keeper_facts(task.peer);
    }

    fn take_have(&mut self, task: TaskId, is_keeper: bool, have: &Have) {
        let now = self.now;
        let id = have.id;
        self.index.backlog.acknowledge(now, &task.peer, id, have.settled);
        if id.author == self.index.own.author || self.index.store.has_published(&id) {
            let link = self.links.get_mut(&task.peer).filter(|link| link.watch == Some(task.number));
            self.ledger.note(now, &mut self.index, (task.peer, is_keeper), link, have);
            self.has_conflict |= id == self.index.own && self.ledger.has_conflict(id, task.peer);
        }
        if id == self.index.own && is_keeper && !self.ledger.has_conflict(id, task.peer) {
            self.watchers.skip_stored(&task.peer, have, &self.index);
        }
        if id == self.index.own || !id.signed && !self.accepts_unsigned || !self.takes_messages() {
            return;
        }
        let mut is_from_before_meeting = false;
        if let Some(link) = self.watched(task) {
            link.claims.insert(id);
            let offer = link.offers.entry(id).or_default();
            let newly_held = have.held.without(&offer.held);
            offer.failed = offer.failed.without(&newly_held);
            offer.held = have.held.clone();
            offer.settled = have.settled;
            offer.unlogged = have.trimmed.with(&have.declined);
            is_from_before_meeting = !link.is_reconciled();
        }
        self.is_mixed |= have.author_has_log == Some(false);
        // Gossip does not bring what a peer had before the two met.
        let request_at = if is_from_before_meeting { now } else { now + ms(timers::REORDER_WAIT) };
        self.index.learn(now, have, is_keeper, request_at);
        if is_from_before_meeting && let Some(session) = self.index.sessions.get_mut(&id) {
            session.gossiped_at.take_if(|at| now - *at > ms(timers::REORDER_WAIT));
        }
    }

    /// Whether the scheduler keeps up with a peer's Haves.
    pub(crate) fn takes_haves(&self, peer: &PeerId) -> bool {
        let Some(link) = self.links.get(peer) else { return true };
        !link.is_overloaded() && (self.index.phase == Phase::Joining || !link.is_backlogged())
    }

    pub(crate) fn watch_ended(&mut self, task: TaskId) {
        let Some(link) = self.watched(task) else { return };
        if link.is_reconciled() {
            link.carries_only_values = true;
            link.forget_answer_on_messages();
        } else {
            self.links.begin_generation(&task.peer);
        }
        self.begin_backoff(task.peer);
    }

    /// The watch of a peer's messages has ended, or is given up.
    pub(super) fn begin_backoff(&mut self, peer: PeerId) {
        let now = self.now;
        self.links.note_interruption(&peer);
        let link = self.links.open(peer);
        // What the peer still offered has to be fetched when it is back.
        link.is_due |= !link.backlog.is_empty();
        let before = link.state;
        self.drop_offers(peer);
        let link = self.links.open(peer);
        // Every watch ends after some time, so a peer has failed only when the next watch has ended too.
        if before != LinkState::Reconciled {
            link.failed_at = link.generation;
        }
        let is_retried = before == LinkState::Reconciled && link.is_keeper();
        link.end_watch(if is_retried { LinkState::Dialing } else { LinkState::Unreachable });
        link.failing = Some((link.failing.map_or(now, |(first, _)| first), now));
        if before == LinkState::Dialing {
            self.suspect(peer);
        }
        self.search.note_tried(peer);
        self.run_by(now);
    }

    /// Forgets what a peer has offered. The sessions that have counted on the peer note the loss.
    pub(super) fn drop_offers(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let is_broken = |id: &SessionId| link.has_promised(id, &self.index.lacking(id, Slot::is_complete));
        let broken: Vec<SessionId> = link.offers.keys().copied().filter(is_broken).collect();
        link.clear_offers();
        for id in broken {
            self.index.break_offer(self.now, id);
        }
    }

    /// The link whose present watch is this task.
    pub(super) fn watched(&mut self, task: TaskId) -> Option<&mut Link> {
        self.links.get_mut(&task.peer).filter(|link| link.watch == Some(task.number))
    }

    /// Opens the watches that are needed, and closes the others.
    pub(super) fn maintain_links(&mut self) {
        let now = self.now;
        let is_steady = |link: &Link| link.is_neighbor && link.watch.is_some() && link.want.is_none();
        for peer in self.links.active_peers(|link| !is_steady(link) && (link.is_neighbor || !self.is_paused)) {
            let is_listed = self.directory.get(&peer).is_some();
            let is_demanded = self.demand.writers.contains(&peer) || self.demand.follows_keepers && is_listed;
            let link = self.links.open(peer);
            if link.want.is_some() {
                link.needed_at = Some(now);
            }
            let is_in_use = link.is_needed(now)
                || link.is_connecting()
                || link.is_reconciled() && !link.backlog.is_empty()
                || !link.is_neighbor && offers_incomplete(link, &self.index);
            if !(link.is_neighbor || is_in_use || is_demanded || link.is_due && is_listed) {
                self.close_link(peer);
                continue;
            }
            let is_neighbor = link.is_neighbor;
            if link.watch.is_none() {
                let watch_at = link.watch_at(now);
                if now < watch_at {
                    self.run_by(watch_at);
                    continue;
                }
                let task = self.new_task(peer);
                let round = self.links.clock();
                let link = self.links.open(peer);
                link.watch = Some(task.number);
                link.round = Some(round);
                self.actions.push_back(Action::Watch { task, is_neighbor });
            }
            if !is_neighbor {
                self.run_by(now + ms(timers::LINK_LINGER));
            }
        }
    }

    pub(super) fn close_link(&mut self, peer: PeerId) {
        self.drop_offers(peer);
        self.restart(peer);
        self.links.remove(&peer);
    }

    /// Ends a link's tasks and its backoff. The next run begins another watch.
    pub(super) fn restart(&mut self, peer: PeerId) {
        self.cancel_want(&peer);
        self.links.begin_generation(&peer);
        self.renew_watch(peer);
    }

    /// Begins the watch of a peer's messages anew. The peer's earlier answers still count.
    pub(super) fn renew_watch(&mut self, peer: PeerId) {
        self.links.note_interruption(&peer);
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.failing = None;
        self.actions.extend(link.end_watch(LinkState::Dialing).map(Action::Cancel));
        self.run_by(self.now);
    }

    /// Begins these watches anew, which shows what their peers have now.
    pub(super) fn renew_watches(&mut self, condition: impl Fn(&Link) -> bool) {
        for peer in self.links.peers(condition) {
            self.renew_watch(peer);
        }
        self.run_by(self.now);
    }

    pub(crate) fn reconcile_again(&mut self) {
        self.renew_watches(|link| link.state != LinkState::Unreachable);
    }
}

/// Whether a peer offers a message whose payload is being fetched. If that fetch fails, the link has to remember it. Otherwise, the same offer
/// would come with the next link, and keep the gap open for good.
fn offers_incomplete(link: &Link, index: &Index) -> bool {
    link.claims.iter().any(|id| {
        let incomplete = index.sessions.get(id).map(|session| session.arrived(|slot| !slot.is_complete()));
        incomplete.zip(link.offers.get(id)).is_some_and(|(numbers, offer)| !numbers.within(&offer.held).is_empty())
    })
}
