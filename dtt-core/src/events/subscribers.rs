//! A topic's subscribers, and the state that a new one begins with.

use std::sync::{Arc, Mutex, MutexGuard, Weak};

use tokio::sync::{Notify, watch};

use super::{
    event::Event,
    feed::Feed,
    history::{HistoryLimits, HistoryLog, Source},
    queue::Queue,
};
use crate::{
    base::{sync::Unpoisoned, time::Instant},
    discovery::TopicState,
    gossip::Membership,
    stats::TopicStats,
    transport::DuplicateKey,
};

#[derive(Debug)]
pub(crate) struct Subscribers {
    inner: Mutex<Inner>,
    status: watch::Sender<Status>,
    capacity: usize,
    history: Option<HistoryLimits>,
    membership: Arc<Membership>,
    duplicate_key: Option<DuplicateKey>,
}

#[derive(Debug)]
struct Inner {
    subscribers: Vec<Arc<Queue>>,
    /// It fills one of those queues: that of the subscriber which resumes.
    feed: Option<Arc<dyn Feed>>,
    /// The queues of the cursors that read the history. The log fills them.
    cursors: Vec<Weak<Queue>>,
    /// Whether the history that the program asked for is over.
    has_history: bool,
    /// Events that were missed by subscribers that are gone.
    lagged: u64,
}

/// A topic's lifecycle state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Open(TopicState),
    /// The topic is closed for new calls, and its queues are about to close. A caller that waits for the end still
    /// waits.
    Closing,
    Closed,
}

impl Subscribers {
    pub(crate) fn new(
        capacity: usize,
        history: Option<HistoryLimits>,
        membership: Arc<Membership>,
        duplicate_key: Option<DuplicateKey>,
    ) -> Self {
        let inner = Mutex::new(Inner {
            subscribers: Vec::new(),
            feed: None,
            cursors: Vec::new(),
            has_history: false,
            lagged: 0,
        });
        Self {
            inner,
            status: watch::Sender::new(Status::Open(TopicState::LookingUp)),
            capacity,
            history,
            membership,
            duplicate_key,
        }
    }

    /// A new queue. It begins with the present state and neighbors, and the end of the history if that is over, so that no
    /// subscriber starts without them.
    pub(crate) fn subscribe(&self) -> Arc<Queue> {
        self.fill(Queue::new(self.capacity))
    }

    /// A new queue with a filter.
    pub(crate) fn subscribe_to(&self, filter: fn(&Event) -> bool) -> Arc<Queue> {
        self.fill(Queue::filtered(self.capacity, filter))
    }

    /// A new queue for somebody who may never read it.
    pub(crate) fn subscribe_unclaimed(&self) -> Arc<Queue> {
        self.fill(Queue::unclaimed(self.capacity))
    }

    /// A new queue for a subscriber with a cursor. The history is fetched at that subscriber's pace too.
    pub(crate) fn cursor_queue(&self) -> Arc<Queue> {
        let queue = Queue::new(self.capacity);
        let mut inner = self.lock();
        if let Some(limits) = self.history.clone().filter(|_| !inner.has_history) {
            queue.begin_history(limits, Source::Cursor);
            inner.cursors.retain(|queue| queue.strong_count() > 0);
            inner.cursors.push(Arc::downgrade(&queue));
        }
        queue
    }

    fn fill(&self, queue: Arc<Queue>) -> Arc<Queue> {
        let mut inner = self.lock();
        inner.remove_dropped();
        match *self.status.borrow() {
            Status::Closing | Status::Closed => queue.close(),
            Status::Open(state) => {
                let mut events = vec![Event::StateChanged(state)];
                events.extend(self.membership.neighbors().into_iter().map(Event::NeighborUp));
                events.extend(inner.has_history.then_some(Event::HistoryEnd));
                events.extend(self.is_key_in_use().then_some(Event::KeyInUse));
                queue.push(&events);
                if let Some(limits) = self.history.clone().filter(|_| !inner.has_history) {
                    queue.begin_history(limits, Source::Live);
                }
                inner.subscribers.push(queue.clone());
            }
        }
        queue
    }

    /// Hands events to every subscriber. Queues that nobody holds anymore are dropped.
    pub(crate) fn publish(&self, events: &[Event]) {
        let mut inner = self.lock();
        inner.remove_dropped();
        for event in events {
            match event {
                // Under the lock, so that a new queue has each neighbor exactly once.
                Event::NeighborUp(peer) => self.membership.set_neighbor(*peer, true),
                Event::NeighborDown(peer) => self.membership.set_neighbor(*peer, false),
                Event::StateChanged(state) => drop(self.status.send_replace(Status::Open(*state))),
                Event::HistoryEnd => inner.has_history = true,
                _ => {}
            }
        }

        let push = |queue: &Arc<Queue>| match &inner.feed {
            Some(feed) if Arc::ptr_eq(feed.queue(), queue) => feed.offer(events),
            _ => queue.push(events),
        };
        let wakers: Vec<_> = inner.subscribers.iter().filter_map(push).collect();
        drop(inner);
        for waker in wakers {
            waker.wake();
        }
    }

    /// From now on, the feed gets the events for its queue.
    pub(crate) fn set_feed(&self, feed: Arc<dyn Feed>) {
        self.lock().feed = Some(feed);
    }

    /// `None` if no subscriber resumes, or if that subscriber has ended.
    pub(crate) fn feed(&self) -> Option<Arc<dyn Feed>> {
        self.lock().feed.clone()
    }

    /// Whether this many events would make a reader miss something although it has kept up so far.
    pub(crate) fn would_overrun(&self, events: usize) -> bool {
        self.lock().subscribers.iter().any(|queue| queue.would_overrun(events))
    }

    /// How many bytes of a history the slowest reader has room for. `None` if nobody is reading one.
    pub(crate) fn history_room(&self, is_sync_waiting: bool) -> Option<usize> {
        self.history.as_ref()?;
        let mut inner = self.lock();
        inner.remove_dropped();

        let others_wait = is_sync_waiting || inner.subscribers.iter().any(|queue| queue.awaits_history());
        let now = Instant::now();
        let queues = inner.subscribers.iter().cloned().chain(inner.cursors.iter().filter_map(Weak::upgrade));
        // Each one is asked, so that the times of several stalled readers run side by side.
        queues.filter_map(|queue| queue.history_room(others_wait, now)).min()
    }

    /// Lets the queues leave unread messages of a history in this log.
    pub(crate) fn set_history_log(&self, log: impl HistoryLog + 'static) {
        if let Some(history) = &self.history {
            history.log.get_or_init(|| Box::new(log));
        }
    }

    /// Whether the readers have so much of a history before them that none waits for the rest.
    pub(crate) fn have_enough_history(&self) -> bool {
        let inner = self.lock();
        let has_unread = inner.subscribers.iter().any(|queue| queue.has_unread_history());
        has_unread && !inner.subscribers.iter().any(|queue| queue.awaits_history())
    }

    /// Set if the topic has a history and a log. It is notified when one of the [`Subscribers::queues`] needs messages from the log.
    pub(crate) fn needs_load(&self) -> Option<Arc<Notify>> {
        self.history.as_ref()?.needs_load.clone()
    }

    pub(crate) fn queues(&self) -> Vec<Arc<Queue>> {
        self.lock().subscribers.clone()
    }

    /// Ends every subscription and releases the gossip topic.
    pub(crate) fn close(&self) {
        let queues = {
            let mut inner = self.lock();
            self.membership.close();
            // Set before the queues end: a reader whose queue ends finds the topic closed.
            self.status.send_replace(Status::Closing);
            inner.feed = None;
            std::mem::take(&mut inner.subscribers)
        };
        for queue in &queues {
            queue.close();
        }
        // Set after the queues have ended: a caller that waits for the end finds every queue closed.
        self.status.send_replace(Status::Closed);
    }

    /// Whether another process uses the node's key, as far as is known.
    pub(super) fn is_key_in_use(&self) -> bool {
        self.duplicate_key.as_ref().is_some_and(DuplicateKey::is_in_use)
    }

    pub(crate) fn status(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    pub(crate) fn fill_stats(&self, stats: &mut TopicStats) {
        let mut inner = self.lock();
        inner.remove_dropped();
        let read: Vec<_> = inner.subscribers.iter().filter(|queue| !queue.is_unclaimed()).collect();
        stats.neighbors = self.membership.neighbors().len() as u64;
        stats.subscribers = read.len() as u64;
        stats.queue_depth = read.iter().map(|queue| queue.depth()).max().unwrap_or(0) as u64;
        stats.lagged = inner.lagged + read.iter().map(|queue| queue.total_missed()).sum::<u64>();
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unpoisoned()
    }
}

impl Inner {
    /// Drops queues that nobody holds anymore.
    fn remove_dropped(&mut self) {
        let ended = self.feed.take_if(|feed| feed.queue().is_closed());
        let lagged = &mut self.lagged;
        self.subscribers.retain(|queue| {
            // The topic keeps a feed whose subscriber has ended, since a binding may still mark that subscriber's last events.
            let has_ended = ended.as_ref().is_some_and(|feed| Arc::ptr_eq(feed.queue(), queue));
            let held = Arc::strong_count(queue) > 1 && !has_ended;
            if !held && !queue.is_unclaimed() {
                *lagged += queue.total_missed();
            }
            held
        });
    }
}
