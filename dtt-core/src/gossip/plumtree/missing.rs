//! Messages that were announced and have not come, and when to ask for them.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use super::{
    message::{Id, MAX_PUSH},
    seen::{Key, key},
};
use crate::{base::congestion::slow_time, gossip::timers};

/// Further announcements are ignored.
const MAX_MISSING: usize = 1 << 15;
const MAX_ANNOUNCERS: usize = 8;

#[derive(Debug)]
pub(super) struct Missing<P> {
    messages: HashMap<Key, Announced<P>>,
    /// Messages before their first graft, and after it.
    queues: [Queue; 2],
    /// Bytes of the largest payload that was pushed lately, and when. An announcement does not include the size of its message.
    pushed: (u32, Duration),
}

#[derive(Debug)]
struct Announced<P> {
    id: Id,
    /// Who has announced it, with its round there, and how many of them were asked.
    by: Vec<(P, u16)>,
    asked: usize,
}

/// Announcements overtake the messages that wait on a busy link. So, like TCP's retransmission timer, the timeout starts again whenever
/// the first message of the queue arrives.
#[derive(Debug)]
struct Queue {
    timeout: Duration,
    waiting: VecDeque<(Key, Duration)>,
    progress: Duration,
}

impl Queue {
    fn new(timeout: Duration) -> Self {
        Self { timeout, waiting: VecDeque::new(), progress: Duration::ZERO }
    }

    fn deadline(&self) -> Option<Duration> {
        self.waiting.front().map(|(_, since)| self.progress.max(*since) + self.timeout)
    }
}

impl<P: Copy + Eq> Missing<P> {
    pub(super) fn new() -> Self {
        Self {
            messages: HashMap::new(),
            queues: [timers::GRAFT_WAIT, timers::GRAFT_RETRY].map(Queue::new),
            pushed: (0, Duration::ZERO),
        }
    }

    pub(super) fn announced(&mut self, now: Duration, id: Id, by: P, round: u16) {
        if let Some(known) = self.messages.get_mut(&key(&id)) {
            if known.by.len() < MAX_ANNOUNCERS && known.by.iter().all(|(peer, _)| *peer != by) {
                known.by.push((by, round));
            }
        } else if self.queues.iter().map(|queue| queue.waiting.len()).sum::<usize>() < MAX_MISSING {
            self.messages.insert(key(&id), Announced { id, by: vec![(by, round)], asked: 0 });
            self.queues[0].waiting.push_back((key(&id), now));
        }
    }

    /// Adapts the graft timeout to the size of a pushed payload, even a duplicate.
    pub(super) fn note_payload(&mut self, now: Duration, payload: usize) {
        let payload = payload.min(MAX_PUSH) as u32;
        if payload >= self.pushed.0 || now >= self.pushed.1 + timers::GRAFT_PERIOD {
            self.pushed = (payload, now);
            self.queues[0].timeout = timers::GRAFT_WAIT + slow_time(payload as usize);
        }
    }

    /// A message has come. Returns whether this peer was asked for it.
    pub(super) fn arrived(&mut self, now: Duration, id: &Id, from: P) -> bool {
        let Some(announced) = self.messages.remove(&key(id)) else { return false };
        for queue in &mut self.queues {
            while queue.waiting.front().is_some_and(|(key, _)| !self.messages.contains_key(key)) {
                queue.waiting.pop_front();
                queue.progress = now;
            }
        }
        announced.by[..announced.asked].iter().any(|(peer, _)| *peer == from)
    }

    /// A peer can no longer be asked.
    pub(super) fn forget(&mut self, gone: P) {
        for announced in self.messages.values_mut() {
            if let Some(index) = announced.by.iter().position(|(peer, _)| *peer == gone) {
                announced.by.remove(index);
                announced.asked -= usize::from(index < announced.asked);
            }
        }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.queues.iter().filter_map(Queue::deadline).min()
    }

    /// Pops the next overdue graft: the announcing peer, the message id, and the announced round.
    pub(super) fn next_due(&mut self, now: Duration) -> Option<(P, Id, u16)> {
        loop {
            let due = self.queues.iter_mut().find(|queue| queue.deadline().is_some_and(|at| at <= now))?;
            let (key, _) = due.waiting.pop_front()?;
            let Some(announced) = self.messages.get_mut(&key) else { continue };
            let Some((peer, round)) = announced.by.get(announced.asked).copied() else {
                self.messages.remove(&key);
                continue;
            };
            announced.asked += 1;
            self.queues[1].waiting.push_back((key, now));
            return Some((peer, announced.id, round));
        }
    }
}
