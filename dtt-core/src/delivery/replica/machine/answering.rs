//! The answers to `confirm` and `sync`, and `HistoryEnd`. Each rests on the ledger or on a catch-up.

use super::{ConfirmCall, Replica, SyncCall};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::{
        replica::{
            catch_up::{CatchUp, Scope},
            index::Phase,
            io::{Action, CallId, Outbox, Output, TaskId},
            ledger::{self, Evidence, State},
            links::{Subject, Upload},
            session::History,
        },
        timers::{self, ms},
    },
};

impl Replica {
    /// Answers `call` when so many keepers have stored a message of this node. Returns false if there is no such message.
    pub(crate) fn confirm(&mut self, call: CallId, session: u64, number: u64, stores: usize) -> bool {
        let candidates = [true, false].map(|signed| SessionId { session, signed, ..self.index.own });
        let Some(id) = candidates.into_iter().find(|id| number < ledger::published_end(&self.index, id)) else {
            return false;
        };
        let confirm = ConfirmCall { since: self.now, id, number, stores };
        if self.is_confirmed(&confirm) {
            self.actions.push_back(Action::Answer(call, true));
            return true;
        }
        self.confirms.insert(call, confirm);
        self.renew_watches(|link| link.is_connected() && link.own_from > Some(session));
        true
    }

    /// Answers `call` when this node has caught up anew, and when each of the returned messages is confirmed or stranded.
    pub(crate) fn sync(&mut self, call: CallId) -> Outbox {
        let outbox = ledger::unanswered(&self.index);
        let mut unstored = outbox.clone();
        unstored.retain(|(id, numbers)| !self.evidence().unstored(id, numbers).is_empty());
        let oldest = unstored.first().map_or(u64::MAX, |(id, _)| id.session);
        let catch_up = CatchUp::new(self.links.tick(), Scope::Messages);
        self.syncs.insert(call, SyncCall { catch_up, since: self.now, unstored });
        self.renew_watches(|link| link.is_connected() && link.own_from > Some(oldest));
        outbox
    }

    /// The program has got the answer of a `sync`, so no later call answers for these messages.
    pub(crate) fn note_answered(&mut self, outbox: &Outbox) {
        ledger::note_answered(&mut self.index, outbox);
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

    /// The first of this node's sessions for which a watch has to bring acknowledgments.
    pub(super) fn own_from(&self) -> u64 {
        let confirms = self.confirms.values().map(|confirm| confirm.id);
        let syncs = self.syncs.values().filter_map(|sync| sync.unstored.first()).map(|(id, _)| *id);
        let last = ledger::last_logged(&self.index).map(|(id, _)| id);
        confirms.chain(syncs).chain(last).map(|id| id.session).fold(self.index.own.session, u64::min)
    }

    pub(super) fn evidence(&self) -> Evidence<'_> {
        Evidence {
            now: self.now,
            ledger: &self.ledger,
            index: &self.index,
            links: &self.links,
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
        if has_met && needs_keepers || self.demand.awaits_keepers {
            self.directory.link_to_all(self.now, &mut self.links);
        }
        if is_asking {
            let found = self.links.peers(|link| !link.is_neighbor && link.is_source() && link.is_connected());
            for peer in found.into_iter().chain(self.links.required.clone()) {
                self.links.need(self.now, peer);
            }
        }
        let keepers = self.directory.others().filter(|_| self.demand.follows_keepers);
        for peer in keepers.chain(self.demand.writers.iter().copied()) {
            self.links.open(peer);
        }
    }

    /// Asks the sources that a catch-up waits for. A link runs one round at a time, and the calls that wait share the next one.
    pub(super) fn begin_rounds(&mut self) {
        let sources = self.sources();
        let mut due = Vec::new();
        for (peer, link) in self.links.remote().filter(|(_, link)| link.is_reconciled() && link.round.is_none()) {
            if !link.has_searched || self.message_catch_ups().any(|it| it.awaits(&sources, peer, link)) {
                due.push(*peer);
            }
        }
        for peer in due {
            self.begin_round(peer);
        }
    }

    fn begin_round(&mut self, peer: PeerId) {
        let round = self.links.clock();
        let uploaded = self.links.uploaded;
        let link = self.links.open(peer);
        if let (Some(number), Some(_)) = (link.watch, link.search) {
            link.round = Some(round);
            self.actions.push_back(Action::Round(TaskId { peer, number }));
            return;
        }
        // An earlier release needs a new watch for each round. That would discard the end of an upload which an earlier call waits for.
        let is_uploading = link.upload == Upload::Awaited && uploaded < link.answered(Subject::Messages);
        if !is_uploading {
            self.renew_watch(peer);
        }
    }

    pub(super) fn answer_confirms(&mut self) {
        let mut confirms = std::mem::take(&mut self.confirms);
        confirms.retain(|call, confirm| {
            let is_confirmed = self.is_confirmed(confirm);
            if is_confirmed {
                self.actions.push_back(Action::Answer(*call, true));
            }
            !is_confirmed
        });
        self.confirms = confirms;
    }

    fn is_confirmed(&mut self, &ConfirmCall { since, id, number, stores }: &ConfirmCall) -> bool {
        let message = Ranges::of(number, number + 1);
        let evidence = self.evidence();
        let is_stored = match stores {
            0 => evidence.unstored(&id, &message).is_empty(),
            _ => evidence.stores(&id, number) >= stores,
        };
        if is_stored {
            return true;
        }
        self.turn_to_keepers(since, &id, &message, stores.max(1));
        self.evidence().confirms(&id, number, stores)
    }

    /// Opens links to the listed keepers, if too few neighbors would store the messages, or if the neighbors are slow to. So the lack of a
    /// keeper enters no answer before the listed ones were tried.
    fn turn_to_keepers(&mut self, since: Millis, id: &SessionId, numbers: &Ranges, stores: usize) {
        let patience = ms(timers::FAR_WAIT).min(ms(self.index.config.gap_wait()) / 4);
        let evidence = self.evidence();
        let is_meeting_keeper =
            self.links.any_remote(|link| link.is_neighbor && link.is_keeper() && link.is_connecting());
        let has_willing = is_meeting_keeper || evidence.willing_neighbors(id, numbers) >= stores;
        if !has_willing || self.now >= since + patience || evidence.state(id, numbers) != State::Pending && stores == 1
        {
            self.directory.link_to_all(self.now, &mut self.links);
        }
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
    fn answer_of(&mut self, sync: &mut SyncCall) -> Option<bool> {
        let stranded = self.count_stranded(sync);
        let has_uploaded = self.links.uploaded >= sync.catch_up.since;
        let is_uploading = !has_uploaded && self.keep_uploads_open();
        let has_caught_up = self.index.phase > Phase::Joining && sync.catch_up.has_ended(&self.index, &self.sources());
        let stranded = stranded.filter(|_| has_caught_up && !is_uploading)?;
        self.report_forgotten(&sync.catch_up);
        if stranded > 0 {
            tracing::warn!(target: "dtt::topic", "no reachable member takes {stranded} messages of this node");
        }
        let is_upload_partial = !has_uploaded && self.links.upload_broke_off >= sync.catch_up.since;
        Some(stranded == 0 && !is_upload_partial && !sync.catch_up.is_partial(&self.links))
    }

    /// How many of a call's messages no reachable member would take. `None` while a message is pending.
    fn count_stranded(&mut self, sync: &mut SyncCall) -> Option<u64> {
        while sync.unstored.pop_if(|(id, numbers)| self.evidence().unstored(id, numbers).is_empty()).is_some() {}
        let mut stranded = 0;
        // The newest message is confirmed last, so a call that has to wait looks at one session.
        for (id, numbers) in sync.unstored.iter().rev() {
            let unstored = self.evidence().unstored(id, numbers);
            if unstored.is_empty() {
                continue;
            }
            self.turn_to_keepers(sync.since, id, &unstored, 1);
            match self.evidence().state(id, &unstored) {
                State::Pending => return None,
                State::Stranded => stranded += self.evidence().undelivered(id, &unstored).count(),
                State::Stored | State::Delivered => {}
            }
        }
        Some(stranded)
    }

    /// Keeps the links open on which a keeper is taking this node's messages. Returns whether there is any.
    fn keep_uploads_open(&mut self) -> bool {
        let keepers = self.links.peers(|link| link.upload == Upload::Awaited);
        for keeper in &keepers {
            self.links.need(self.now, *keeper);
        }
        !keepers.is_empty()
    }

    /// Sends `HistoryEnd` to the live subscribers and to the readers of the log, when their catch-ups have ended.
    pub(super) fn end_histories(&mut self) {
        if self.index.phase == Phase::Joining {
            return;
        }
        if let Some(mut history) = self.history.take() {
            let has_heard_all = history.has_heard_all(&self.sources());
            let state = if has_heard_all { History::Fetching } else { History::Collecting };
            // The gaps that have waited for the sources are judged again.
            if std::mem::replace(&mut self.index.window.history, state) != state {
                self.run_by(self.now);
            }
            if history.has_ended(&self.index, &self.sources()) {
                self.index.outputs.extend(history.is_partial(&self.links).then_some(Output::Lagged));
                self.index.outputs.push_back(Output::HistoryEnd);
                self.index.window.history = History::Ended;
                self.index.enter(self.now, Phase::Live);
            } else {
                self.history = Some(history);
            }
        }
        if let Some((mut history, log)) = self.log_history.take().zip(self.index.store.log.clone()) {
            if history.has_ended(&self.index, &self.sources()) {
                self.report_forgotten(&history);
                log.mark_caught_up(history.is_partial(&self.links));
            } else {
                self.log_history = Some(history);
            }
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
