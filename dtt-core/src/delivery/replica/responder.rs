//! The stages of a watch on the responder's side. A driver only moves its frames, and waits.

use std::{
    sync::{Arc, Mutex},
    task::Waker,
    time::Duration,
};

use super::{
    io::{Reconciler, TaskId, Urgency, Wakeup},
    machine::Replica,
};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned},
    delivery::timers,
    wire::v2::replication::{Frame, Hello, Update, Watch, WatchRequest},
};

/// What the driver of a [`Responder`] does next.
#[derive(Debug)]
pub(crate) enum Step {
    Send(Update),
    /// Waits for a follow-up, for news, or until this time on the replica's clock.
    Wait(Duration),
    End,
}

#[derive(Debug)]
pub(crate) struct Responder {
    pub(crate) task: TaskId,
    news: Arc<News>,
    stage: Stage,
    /// Whether the opener has asked for a round that has not begun.
    is_round_due: bool,
    /// When the changes that have been collected are sent, and the earliest time for a batch that is not urgent.
    send_at: Option<Duration>,
    next_batch: Duration,
    /// When the [deferred](Urgency::Deferred) changes are sent, if any are left by then.
    deferred_until: Option<Duration>,
    ends_at: Duration,
}

#[derive(Debug)]
enum Stage {
    Greeting(Hello, Reconciler),
    Comparing(Reconciler),
    AwaitingVerdicts {
        reconciler: Reconciler,
        until: Duration,
    },
    /// Sends all that the opener lacks, and then ends the round.
    InRound,
    EndingRound,
    SendingBatch,
    Idle,
}

/// Whether the replica has something new for the opener.
#[derive(Debug, Default)]
struct News(Mutex<(Option<Urgency>, Option<Waker>)>);

impl Wakeup for News {
    fn wake(&self, urgency: Urgency) {
        let (pending, waker) = &mut *self.0.lock().unpoisoned();
        *pending = Some(urgency).max(*pending);
        if let Some(waker) = waker.take() {
            waker.wake();
        }
    }
}

impl Responder {
    pub(crate) fn new(replica: &mut Replica, peer: PeerId, watch: &Watch) -> Self {
        let news = Arc::new(News::default());
        let (task, hello, reconciler) = replica.add_watcher(peer, watch, news.clone());
        Self {
            task,
            news,
            stage: Stage::Greeting(hello, reconciler),
            is_round_due: false,
            send_at: None,
            deferred_until: None,
            next_batch: replica.elapsed(),
            ends_at: replica.elapsed() + timers::WATCH_LIFETIME,
        }
    }

    /// Whether [`Responder::next`] is due before the time that it has named. If not, the waker is woken when that changes.
    pub(crate) fn has_news(&self, waker: &Waker) -> bool {
        let (pending, registered) = &mut *self.news.0.lock().unpoisoned();
        *registered = Some(waker.clone());
        pending.is_some()
    }

    /// During the first round, a follow-up has the opener's verdicts. Afterward, it is a [`WatchRequest`].
    pub(crate) fn take_follow_up(&mut self, replica: &mut Replica, frame: &[u8]) {
        self.stage = match std::mem::replace(&mut self.stage, Stage::Idle) {
            Stage::AwaitingVerdicts { mut reconciler, .. } => {
                reconciler.narrow(frame);
                Stage::Comparing(reconciler)
            }
            stage => {
                if let Some(WatchRequest::SetAckMode(mode)) = WatchRequest::from_bytes(frame) {
                    replica.set_ack_mode(self.task, mode);
                } else {
                    self.is_round_due = true;
                    replica.watcher_calls(self.task.peer);
                }
                stage
            }
        };
    }

    pub(crate) fn next(&mut self, replica: &mut Replica) -> Step {
        let now = replica.elapsed();
        let urgency = self.news.0.lock().unpoisoned().0.take();
        match urgency {
            Some(Urgency::Immediate) => self.send_at = Some(now),
            Some(Urgency::Batched) => _ = self.send_at.get_or_insert(self.next_batch.max(now + timers::HAVE_INTERVAL)),
            Some(Urgency::Deferred) => self.deferred_until = Some(now + timers::MAX_HAVE_DELAY),
            None => {}
        }
        loop {
            let stage = std::mem::replace(&mut self.stage, Stage::Idle);
            if let Some(step) = self.advance(replica, stage) {
                return step;
            }
        }
    }

    /// Carries a stage out, and sets the next one unless that is `Idle`. `None` if the next one follows at once.
    fn advance(&mut self, replica: &mut Replica, stage: Stage) -> Option<Step> {
        let now = replica.elapsed();
        match stage {
            Stage::Greeting(hello, reconciler) => {
                self.stage = Stage::Comparing(reconciler);
                Some(Step::Send(Update::Hello(hello)))
            }
            Stage::Comparing(reconciler) => {
                let digests = reconciler.digests();
                if digests.is_empty() {
                    replica.reconciled(self.task, reconciler);
                    self.begin_round(replica);
                    return None;
                }
                self.stage = Stage::AwaitingVerdicts { reconciler, until: now + timers::RECONCILE_TIMEOUT };
                Some(Step::Send(Update::Digests(digests)))
            }
            Stage::AwaitingVerdicts { until, .. } => {
                self.stage = stage;
                Some(if now < until { Step::Wait(until) } else { Step::End })
            }
            Stage::InRound => {
                let (update, has_more) = replica.next_update(self.task).unzip();
                self.stage = if has_more == Some(true) { Stage::InRound } else { Stage::EndingRound };
                update.map(Step::Send)
            }
            Stage::EndingRound => {
                self.stage = Stage::SendingBatch;
                Some(Step::Send(Update::Synced(Some(replica.search_status()))))
            }
            Stage::SendingBatch => {
                self.send_at = None;
                self.deferred_until = None;
                let (update, has_more) = replica.next_update(self.task)?;
                if let Update::Haves(haves, ..) = &update {
                    self.next_batch = self.next_batch.max(now + timers::HAVE_PACING.delay(haves.len() as u32 - 1));
                }
                if has_more {
                    self.stage = Stage::SendingBatch;
                }
                Some(Step::Send(update))
            }
            Stage::Idle => self.leave_idle(replica),
        }
    }

    fn leave_idle(&mut self, replica: &mut Replica) -> Option<Step> {
        let now = replica.elapsed();
        // The watch was replaced, or the topic is closing. It sends what is left, and then ends.
        if !replica.is_watched_by(self.task) {
            return Some(replica.next_update(self.task).map_or(Step::End, |(update, _)| Step::Send(update)));
        }
        if now >= self.ends_at {
            return Some(Step::End);
        }

        // A round that the opener has asked for includes what this node's search finds.
        if self.is_round_due && !replica.is_searching() {
            self.is_round_due = false;
            self.begin_round(replica);
            return None;
        }

        if self.next_deadline() <= now {
            self.stage = Stage::SendingBatch;
            return None;
        }
        if let Some((update, has_more)) = replica.next_acks(self.task) {
            self.send_at = self.send_at.filter(|_| has_more);
            return Some(Step::Send(update));
        }
        Some(Step::Wait(self.next_deadline()))
    }

    fn next_deadline(&self) -> Duration {
        [self.send_at, self.deferred_until].into_iter().flatten().fold(self.ends_at, Duration::min)
    }

    fn begin_round(&mut self, replica: &mut Replica) {
        replica.list_itself();
        self.stage = Stage::InRound;
    }
}
