//! The answers to `confirm` and `sync`, and `HistoryEnd`. Each rests on the ledger or on a catch-up.

use super::{ConfirmCall, Replica, SyncCall};
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::{
        replica::{
            catch_up::{CatchUp, Scope},
            index::Phase,
            io::{Action, CallId, Output},
            ledger::{self, Evidence, State},
            links::Upload,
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

    /// Answers `call` when this node has caught up anew, and when each of its unanswered messages is confirmed or stranded.
    pub(crate) fn sync(&mut self, call: CallId) {
        self.reconcile_again();
        if self.has_weaker_neighbor {
            self.visit_keepers();
        }
        let messages = ledger::unanswered(&self.index);
        let catch_up = CatchUp::new(self.now, Scope::Everything);
        let mut sync = SyncCall { catch_up, unstored: messages.clone(), messages, has_uploaded: false };
        sync.unstored.retain(|(id, numbers)| !self.evidence().unstored(id, numbers).is_empty());
        self.syncs.insert(call, sync);
    }

    /// The caller has stopped waiting. A `sync` that ends in this way has answered for nothing.
    pub(crate) fn cancel(&mut self, call: CallId) {
        self.confirms.remove(&call);
        self.syncs.remove(&call);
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
            is_paused: self.is_paused,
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
        let is_uploading = !sync.has_uploaded && self.keep_uploads_open();
        let has_caught_up =
            self.index.phase > Phase::Joining && sync.catch_up.has_ended(&self.index, &self.links, &self.directory);
        let stranded = stranded.filter(|_| has_caught_up && !is_uploading)?;
        self.record_catch_up(&sync.catch_up);
        ledger::note_answered(&mut self.index, &sync.messages);
        if stranded > 0 {
            tracing::warn!(target: "dtt::topic", "no reachable member takes {stranded} messages of this node");
        }
        Some(stranded == 0 && !sync.catch_up.is_partial())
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
            self.turn_to_keepers(sync.catch_up.began, id, &unstored, 1);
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
        if let Some(history) = &self.history {
            let has_heard_all = history.has_heard_all(&self.links, &self.directory);
            let state = if has_heard_all { History::Fetching } else { History::Collecting };
            // The gaps that have waited for the sources are judged again.
            if std::mem::replace(&mut self.index.window.history, state) != state {
                self.run_by(self.now);
            }
        }
        let has_ended = |catch_up: &mut CatchUp| catch_up.has_ended(&self.index, &self.links, &self.directory);
        let history = self.history.take_if(has_ended);
        let log_history = self.log_history.take_if(has_ended);
        if let Some(history) = history {
            self.index.outputs.extend(history.is_partial().then_some(Output::Lagged));
            self.index.outputs.push_back(Output::HistoryEnd);
            self.index.window.history = History::Ended;
            self.index.enter(self.now, Phase::Live);
        }
        if let Some((catch_up, log)) = log_history.zip(self.index.store.log.clone()) {
            self.record_catch_up(&catch_up);
            log.mark_caught_up(catch_up.is_partial());
        }
    }

    /// Tells the log how far it has caught up, and whether that has revealed a loss.
    fn record_catch_up(&mut self, catch_up: &CatchUp) {
        let Some(log) = &self.index.store.log else { return };
        if catch_up.has_missed_sessions() {
            log.append_lag();
        }
        if catch_up.has_keeper() {
            self.index.window.log_caught_up = self.index.window.log_caught_up.max(catch_up.began);
            log.note_catch_up(self.to_unix(self.index.window.log_caught_up));
        }
    }
}
