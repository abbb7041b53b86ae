//! A slow processor that all machines share, as the nodes of a test or of a small server do. Tasks take turns in the order of their waking.

use std::{
    collections::{HashSet, VecDeque},
    future::poll_fn,
    sync::{Arc, Mutex},
    task::{Poll, Waker},
    time::Duration,
};

use tokio::{
    sync::Notify,
    task,
    time::{Instant, sleep_until},
};

use super::lock;

/// The resolution of tokio's timers.
const RESOLUTION: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
pub(crate) struct Processor {
    state: Mutex<State>,
    queued: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// What one poll of a task takes. `None` if it takes no time.
    turn: Option<Duration>,
    /// The tasks that wait, each with the number of turns that its work takes.
    queue: VecDeque<(task::Id, Waker, u32)>,
    waiting: HashSet<task::Id>,
    granted: HashSet<task::Id>,
    turns: u64,
}

impl Processor {
    /// From now on, each poll of a task takes this long.
    #[allow(dead_code, reason = "only scripted scenarios do this")]
    pub(crate) fn slow_down(self: &Arc<Self>, turn: Duration) {
        lock(&self.state).turn = Some(turn);
        tokio::spawn(self.clone().schedule(turn));
    }

    /// The work of all machines so far.
    #[allow(dead_code, reason = "only scripted scenarios count work")]
    pub(crate) fn turns(&self) -> u64 {
        lock(&self.state).turns
    }

    /// Whether the calling task may do work of so many turns now. If not, the waker is called when it may.
    pub(super) fn may_run(&self, waker: &Waker, turns: u32) -> bool {
        let mut state = lock(&self.state);
        if let Some(id) = task::try_id().filter(|_| state.turn.is_some())
            && !state.granted.remove(&id)
        {
            if state.waiting.insert(id) {
                state.queue.push_back((id, waker.clone(), turns));
                self.queued.notify_one();
            }
            return false;
        }
        state.turns += u64::from(turns);
        true
    }

    /// Work of QUIC, which the simulation does not run.
    pub(super) async fn work(self: &Arc<Self>, turns: u32) {
        if lock(&self.state).turn.is_none() {
            return;
        }
        // A task of its own, since the caller's task uses up each turn that it is granted.
        let this = self.clone();
        let turn = poll_fn(move |cx| if this.may_run(cx.waker(), turns) { Poll::Ready(()) } else { Poll::Pending });
        tokio::spawn(turn).await.expect("it does not panic");
    }

    async fn schedule(self: Arc<Self>, turn: Duration) {
        let mut free_at = Instant::now();
        loop {
            let next = lock(&self.state).queue.pop_front();
            let Some((id, waker, turns)) = next else {
                self.queued.notified().await;
                free_at = free_at.max(Instant::now());
                continue;
            };
            free_at += turn * turns;
            if free_at >= Instant::now() + RESOLUTION {
                sleep_until(free_at).await;
            }
            let mut state = lock(&self.state);
            state.waiting.remove(&id);
            state.granted.insert(id);
            waker.wake();
        }
    }
}
