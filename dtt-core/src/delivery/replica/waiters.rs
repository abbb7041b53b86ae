//! Calls and events that wait until the replica has caught up, or until a message is confirmed.

use tokio::sync::oneshot;

use super::{
    acks::Acks,
    index::{Index, Phase},
    links::{Link, Links},
    session::Session,
};
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::timers::{self, ms},
    events::Event,
};

#[derive(Debug)]
pub(super) struct Waiters {
    calls: Vec<Call>,
    /// Until live subscribers have got `HistoryEnd`, and until those with a cursor have.
    history_end: Option<Barrier>,
    log_end: Option<Barrier>,
}

#[derive(Debug)]
struct Call {
    since: Millis,
    barrier: Option<Barrier>,
    /// Messages of this node, and how many keepers have to hold them.
    messages: Vec<(SessionId, u64)>,
    stores: usize,
    done: oneshot::Sender<()>,
}

impl Waiters {
    pub(super) fn new(index: &Index) -> Self {
        let [history_end, log_end] = [index.wants_history(), index.has_log()].map(|it| it.then(Barrier::default));
        Self { calls: Vec::new(), history_end, log_end }
    }

    pub(super) fn sync(&mut self, now: Millis, messages: Vec<(SessionId, u64)>, done: oneshot::Sender<()>) {
        self.calls.push(Call { since: now, barrier: Some(Barrier::default()), messages, stores: 0, done });
    }

    pub(super) fn confirm(&mut self, now: Millis, message: (SessionId, u64), stores: usize, done: oneshot::Sender<()>) {
        self.calls.push(Call { since: now, barrier: None, messages: vec![message], stores, done });
    }

    pub(super) fn has_calls(&self) -> bool {
        !self.calls.is_empty()
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = (SessionId, u64)> {
        self.open_calls().flat_map(|call| call.messages.iter().copied())
    }

    fn open_calls(&self) -> impl Iterator<Item = &Call> {
        self.calls.iter().filter(|call| !call.done.is_closed())
    }

    /// Whether a call lacks confirmations that the neighbors cannot give, or are slow to give.
    pub(super) fn need_keepers(&self, now: Millis, index: &Index, links: &Links, acks: &Acks) -> bool {
        let near = links.values().filter(|link| link.is_neighbor && link.keeper.is_some()).count();
        self.open_calls().any(|call| {
            call.messages.iter().any(|message| !acks.is_stored(*message, call.stores, index))
                && (near < call.stores.max(1) || now >= call.since + ms(timers::FAR_WAIT))
        })
    }

    /// Ends the waits that are over, and returns the calls among them.
    pub(super) fn run(
        &mut self,
        now: Millis,
        index: &mut Index,
        links: &Links,
        acks: &Acks,
    ) -> Vec<oneshot::Sender<()>> {
        self.calls.retain(|call| !call.done.is_closed());
        let has_joined = index.phase > Phase::Joining;
        let is_informed = has_joined
            && links.iter().any(|(peer, link)| link.is_synced && *peer != index.own.author)
            && !links.values().any(Link::is_connecting);
        let is_caught_up = |barrier: &mut Barrier| barrier.is_passed(is_informed, index, links, Session::end);
        let is_done = |call: &mut Call| {
            call.barrier.as_mut().is_none_or(is_caught_up)
                && call.messages.iter().all(|message| acks.confirm(*message, call.stores, index, links))
        };
        let done: Vec<Call> = self.calls.extract_if(.., is_done).collect();
        if let Some(log) = &index.store.log {
            for (id, number) in done.iter().flat_map(|call| &call.messages) {
                log.note_confirmed(id, &Ranges::of(*number, number + 1), true);
            }
            if self.log_end.take_if(is_caught_up).is_some() {
                log.mark_caught_up();
            }
        }
        let replayed = |it: &Session| Some(it.replay_end(&index.window)).filter(|end| *end > it.floor).unwrap_or(0);
        if self.history_end.take_if(|barrier| barrier.is_passed(has_joined, index, links, replayed)).is_some() {
            index.events.push_back(Event::HistoryEnd);
            index.enter(now, Phase::Live);
        }
        done.into_iter().map(|call| call.done).collect()
    }
}

/// The ends of the sessions that were incomplete when the links had said what they have. Later messages do not hold it up.
#[derive(Debug, Default)]
struct Barrier(Option<Vec<(SessionId, u64)>>);

impl Barrier {
    fn is_passed(&mut self, is_informed: bool, index: &Index, links: &Links, end: impl Fn(&Session) -> u64) -> bool {
        if is_informed && self.0.is_none() {
            self.0 = Some(index.active.iter().map(|id| (*id, end(&index.sessions[id]))).collect());
        }
        let Some(targets) = &mut self.0 else { return false };
        targets.retain(|(id, end)| {
            index.sessions.get(id).is_some_and(|session| {
                let is_offered = || {
                    let wanted = index.lacking(id, |_| true).within(&Ranges::of(0, *end));
                    links.values().any(|link| link.is_credible() && !link.offered(id, &wanted).is_empty())
                };
                session.waiting.range(..end).next().is_some()
                    || session.gap().is_some_and(|(first, ..)| first < *end)
                    || is_offered()
            })
        });
        targets.is_empty()
    }
}
