//! The answers to `sync`, and `HistoryEnd`. Each rests on the ledger or on a catch-up.

use super::{Replica, SyncCall};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        sync_report::SyncOutcome,
        timeline::Millis,
    },
    delivery::{
        replica::{
            catch_up::{CatchUp, Scope},
            confirmation::{Quorum, State},
            index::Phase,
            io::{Action, CallId, Output, Stamp, TaskId, UnansweredMessages},
            ledger::{self, Evidence},
            links::{Link, Subject},
            session::History,
        },
        timers::{self, ms},
    },
    wire::v2::replication::WatchRequest,
};

impl Replica {
    /// Answers `call` when this node has caught up anew, and when each of the returned messages is confirmed or stranded.
    pub(crate) fn sync(&mut self, call: CallId) -> UnansweredMessages {
        let unanswered = ledger::unanswered(&self.index);
        if !unanswered.is_empty() {
            self.note_wait();
        }
        let mut unstored = unanswered.clone();
        unstored.retain(|(id, numbers)| !self.is_stored(id, numbers));
        let oldest = unstored.first().map_or(u64::MAX, |(id, _)| id.session);
        let stamp = self.links.tick();
        let catch_up = self.syncs_by_catch_up().then(|| self.catch_up_for_call(stamp, Scope::Messages));
        let session = self.index.own;
        let unacknowledged = self.index.store.logged(&session, |it| it.numbers.clone());
        let sync = SyncCall {
            catch_up,
            since: self.now,
            stamp,
            unstored,
            session,
            unacknowledged,
            has_met_lacking_keeper: false,
        };
        self.syncs.insert(call, sync);
        self.renew_watches(|link| link.omits_acks_of(oldest));
        unanswered
    }

    pub(crate) fn is_sync_waiting(&self) -> bool {
        !self.syncs.is_empty()
    }

    /// An outbox, `delivery.keepers` and a ticket that marks a keeper need the keepers' answers even if the node takes no messages.
    pub(crate) fn syncs_by_catch_up(&self) -> bool {
        self.takes_messages() || self.index.has_log() || !self.links.required.is_empty() || self.needs_keeper()
    }

    /// Whether `sync` needs no further receipt for these messages.
    fn is_stored(&self, id: &SessionId, numbers: &Ranges) -> bool {
        self.evidence().state(id, numbers, Quorum::Named) == State::Stored
    }

    /// A stamp for [`Replica::has_keeper_answered`].
    pub(crate) fn stamp(&mut self) -> Stamp {
        self.links.tick()
    }

    pub(crate) fn has_keeper_answered(&self, since: Stamp) -> bool {
        [Subject::Messages, Subject::Values].into_iter().any(|subject| self.links.has_keeper_answered(subject, since))
    }

    pub(crate) fn has_lost_keeper(&self, since: Stamp) -> bool {
        self.links.has_lost_keeper(Subject::Messages, since)
    }

    /// Whether a keeper has stored the newest message of the present session. `None` if there is none.
    pub(crate) fn is_newest_stored(&self) -> Option<bool> {
        let end = ledger::published_end(&self.index, &self.index.own);
        Some(self.evidence().unstored(&self.index.own, &Ranges::of(end.checked_sub(1)?, end)).is_empty())
    }

    /// The program has got the answer of a `sync`, so no later call answers for these messages.
    pub(crate) fn note_answered(&mut self, unanswered: &UnansweredMessages) {
        ledger::note_answered(&mut self.index, unanswered);
    }

    /// The program has not got that answer after all.
    pub(crate) fn note_unanswered(&mut self, unanswered: &UnansweredMessages) {
        ledger::note_unanswered(&mut self.index, unanswered);
    }

    /// The caller has stopped waiting.
    pub(crate) fn cancel(&mut self, call: CallId) {
        self.confirms.remove(&call);
        self.syncs.remove(&call);
        self.value_calls.remove(&call);
    }

    /// Whether some member has stored or delivered every message that no `sync` has answered for.
    pub(crate) fn has_receipts_for_all(&self) -> bool {
        let evidence = self.evidence();
        let has_receipt =
            |(id, numbers): &(SessionId, Ranges)| evidence.undelivered(id, &evidence.unstored(id, numbers)).is_empty();
        ledger::unanswered(&self.index).iter().all(has_receipt)
    }

    /// The first of this node's sessions for which a call may need acknowledgments.
    pub(super) fn own_from(&self) -> u64 {
        let confirms = self.confirms.values().map(|confirm| confirm.id);
        let syncs = self.syncs.values().map(|sync| sync.unstored.first().map_or(sync.session, |(id, _)| *id));
        let last = ledger::last_logged(&self.index).map(|(id, _)| id);
        confirms.chain(syncs).chain(last).map(|id| id.session).fold(self.index.own.session, u64::min)
    }

    pub(super) fn evidence(&self) -> Evidence<'_> {
        Evidence {
            now: self.now,
            ledger: &self.ledger,
            index: &self.index,
            links: &self.links,
            directory: &self.directory,
            needs_keeper: self.needs_keeper(),
            is_searching: self.search.is_running(),
            is_paused: self.is_paused,
        }
    }

    /// Opens the links that the catch-ups and the values wait for, and keeps them open.
    pub(super) fn link_to_sources(&mut self) {
        // The first neighbor has accepted this node's clock, which a watch needs.
        let has_met = self.index.window.connected <= self.now;
        let is_asking = has_met && self.catch_ups().any(CatchUp::is_asking);
        let sources = self.sources();
        let needs_keepers = self.catch_ups().any(|it| it.is_asking() && it.needs_listed_keepers(&sources));

        let must_ask_keepers = has_met && needs_keepers;
        if must_ask_keepers || self.demand.awaits_keepers {
            self.directory.link_to_all(self.now, &mut self.links);
        }
        if has_met
            && needs_keepers
            && let Some(deadline) = self.directory.note_dials(self.now)
        {
            self.run_by(deadline);
        }

        if is_asking {
            let is_source = |link: &Link| link.is_keeper() || link.source_for(Stamp::MAX).is_some();
            for peer in self.links.active_peers(|link| !link.is_neighbor() && is_source(link) && link.is_connected()) {
                self.links.need(self.now, peer);
            }
        }
        let call_needs_keepers = has_met && (!self.syncs.is_empty() || self.demand.awaits_named_keepers);
        if is_asking || call_needs_keepers {
            for keeper in self.named_keepers_to_ask() {
                self.links.need(self.now, keeper);
            }
        }

        if self.value_calls.values().any(CatchUp::needs_ticket_members) {
            for member in self.directory.ticket_members() {
                self.links.need(self.now, member.id);
            }
        }

        for peer in self.demand.writers.iter().copied() {
            self.links.open(peer);
        }
    }

    /// Asks the sources that a catch-up waits for, and the keepers that a confirmation cannot add up yet. A link runs one round at a
    /// time, and the calls that wait share the next one.
    pub(super) fn begin_rounds(&mut self) {
        let sources = self.sources();
        let mut due = Vec::new();
        // An idle link needs a round only for a catch-up that is still asking its members.
        let is_asking = self.message_catch_ups().any(CatchUp::is_asking);
        let links = self.links.active_remote().chain(self.links.by_peer.idle().take_while(|_| is_asking));
        let adds_up_keepers = self.demand.adds_up_keepers || self.confirms.values().any(|call| call.stores > 1);
        let queries = self.confirms.values().filter(|call| call.stores > 1).filter_map(|call| call.query.as_ref());
        let proof_since = queries.map(|query| query.began).fold(self.links.newest_keeper_met_at(), Stamp::max);
        for (peer, link) in links.filter(|(_, link)| link.is_reconciled() && !link.is_in_round()) {
            let may_share_log = adds_up_keepers && link.is_keeper() && link.answered(Subject::Messages) < proof_since;
            let is_awaited = || self.message_catch_ups().any(|it| it.awaits(&sources, peer, link));
            if !link.rounds().has_searched || may_share_log || is_awaited() {
                due.push(*peer);
            }
        }
        for peer in due {
            self.begin_round(peer);
        }
    }

    fn begin_round(&mut self, peer: PeerId) {
        let round = self.links.clock();
        if let Some(watch) = self.links.open(peer).watch_mut() {
            watch.round = Some(round);
            self.actions.push_back(Action::Request(TaskId { peer, number: watch.number }, WatchRequest::Round));
        }
    }

    /// Whether too few neighbors would store the messages, or the neighbors are slow to. The lack of a keeper enters no answer before the
    /// listed ones were tried.
    pub(super) fn needs_distant_keepers(&self, since: Millis, id: &SessionId, numbers: &Ranges, stores: usize) -> bool {
        let evidence = self.evidence();
        let is_meeting_keeper =
            self.links.any_active(|link| link.is_neighbor() && link.is_keeper() && link.is_connecting());
        let has_willing = is_meeting_keeper || evidence.willing_neighbors(id, numbers) >= stores;
        let is_slow = self.has_waited_in_vain(since);
        let is_single_store_decided = || evidence.state(id, numbers, Quorum::Any) != State::Pending && stores == 1;
        !has_willing || is_slow || is_single_store_decided()
    }

    /// How long gossip and the neighbors may take to get a message stored.
    pub(crate) fn neighbor_patience(&self) -> Millis {
        ms(timers::FAR_WAIT).min(ms(self.index.config.gap_wait()) / 4)
    }

    pub(super) fn answer_syncs(&mut self) {
        let mut syncs = std::mem::take(&mut self.syncs);
        syncs.retain(|call, sync| {
            let Some(answer) = self.answer_of(sync) else { return true };
            self.actions.push_back(Action::Answer(*call, answer));
            false
        });
        self.syncs = syncs;
    }

    /// `None` while the call has to wait.
    fn answer_of(&mut self, sync: &mut SyncCall) -> Option<SyncOutcome> {
        let stranded = self.count_stranded(sync);
        let is_uploaded = self.end_of_upload(sync);
        let has_kept_keeper = match &mut sync.catch_up {
            Some(catch_up) => self.end_of_catch_up(catch_up)?,
            None => sync.unstored.is_empty() || !self.links.has_lost_keeper(Subject::Messages, sync.stamp),
        };
        let is_complete = is_uploaded? && has_kept_keeper;
        let stranded = stranded?;
        if let Some(catch_up) = &sync.catch_up {
            self.report_forgotten(catch_up);
        }
        if stranded > 0 {
            tracing::warn!(target: "dtt::topic", "no reachable member takes {stranded} messages of this node");
            return Some(SyncOutcome::MessagesLost);
        }
        Some(if is_complete { SyncOutcome::Complete } else { SyncOutcome::KeeperLost })
    }

    /// `None` while the catch-up goes on. Otherwise, whether it is complete.
    fn end_of_catch_up(&self, catch_up: &mut CatchUp) -> Option<bool> {
        let has_ended = self.index.phase > Phase::Joining && catch_up.has_ended(&self.index, &self.sources());
        has_ended.then(|| !catch_up.is_partial(&self.links))
    }

    /// How many of a call's messages no reachable member would take. `None` while a message is pending.
    fn count_stranded(&mut self, sync: &mut SyncCall) -> Option<u64> {
        while sync.unstored.pop_if(|(id, numbers)| self.is_stored(id, numbers)).is_some() {}
        let mut stranded = 0;
        // The newest message is confirmed last, so a call that has to wait looks at one session.
        for (id, numbers) in sync.unstored.iter().rev() {
            let unstored = self.evidence().unstored(id, numbers);
            // A named keeper may still get from another keeper what this node no longer holds.
            let is_stranded = self.evidence().state(id, numbers, Quorum::Named) == State::Stranded;
            let needs_distant_store =
                || !unstored.is_empty() && self.needs_distant_keepers(sync.since, id, &unstored, 1);
            if is_stranded || needs_distant_store() {
                self.directory.link_to_all(self.now, &mut self.links);
            }
            match self.evidence().state(id, numbers, Quorum::Named) {
                State::Pending => {
                    if self.has_waited_in_vain(sync.since) {
                        self.ask_all_keepers();
                    }
                    return None;
                }
                State::Stranded => stranded += self.evidence().unconfirmed(id, numbers).count(),
                State::Stored | State::StoredEarlier | State::Delivered => {}
            }
        }
        Some(stranded)
    }

    /// Sends `HistoryEnd` to the live subscribers when their catch-up has ended.
    pub(super) fn end_live_history(&mut self) {
        let Some(mut history) = self.history.take_if(|_| self.index.phase > Phase::Joining) else { return };
        let has_heard_all = history.has_heard_all(&self.sources());
        let state = if has_heard_all { History::Fetching } else { History::Collecting };
        // The gaps that have waited for the sources are judged again.
        if self.index.window.history != state {
            self.index.window.history = state;
            self.run_by(self.now);
        }

        if history.has_ended(&self.index, &self.sources()) {
            if history.is_partial(&self.links) || self.startup.is_history_truncated(&self.index) {
                self.index.outputs.push_back(Output::Lagged);
            }
            self.index.outputs.push_back(Output::HistoryEnd);
            self.index.window.history = History::Ended;
            self.index.enter(self.now, Phase::Live);
        } else {
            self.history = Some(history);
        }
    }

    /// The same for the readers of the log.
    pub(super) fn end_log_history(&mut self) {
        let Some(mut history) = self.log_history.take_if(|_| self.index.phase > Phase::Joining) else { return };
        let Some(log) = self.index.store.log.clone() else { return };
        if history.has_ended(&self.index, &self.sources()) {
            self.report_forgotten(&history);
            log.mark_caught_up(history.is_partial(&self.links));
        } else {
            self.log_history = Some(history);
        }
    }

    /// Tells the log's readers if the sources have dropped a session that the log has missed, unless an earlier report covers that session.
    fn report_forgotten(&mut self, catch_up: &CatchUp) {
        let Some(log) = &self.index.store.log else { return };
        if catch_up.forgotten_at(&self.links) > Some(self.index.window.log_lagged) {
            log.append_lag();
            log.note_lag(self.to_unix(self.now));
            self.index.window.log_lagged = self.now;
        }
    }
}
