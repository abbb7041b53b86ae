//! The first subscriber of a topic with a log, which goes on where the last run has stopped.
//!
//! That subscriber has two sources. The live events are those of every other subscriber, and wait for no disk. The log also has what the
//! last run has left unhandled, what was published while the node was down, and what a slow reader has no room for. `merge` joins both
//! sources in the order of the log, and `owed` decides which entries the subscriber gets. For example:
//!
//! | what happens | live event | the log | the subscriber gets |
//! |---|---|---|---|
//! | The last run was killed while it handled 7. | | has 7 behind the resume point | 7, from the file |
//! | The node fetches 8, which was published while it was down. | | gets 8 | 8, from the log's cache |
//! | Gossip brings 9. | 9 | gets 9 | the live 9 |
//! | The disk is full, and gossip brings 10. | 10 | | the live 10 |
//! | The disk has room again, and the node fetches 10 once more. | | gets 10 | nothing |

mod merge;
mod owed;
mod survey;
mod waiting;

use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    task::Waker,
    time::Duration,
};

use iroh::EndpointId;
use tokio::sync::Notify;

use self::merge::{Merge, Need};
use super::timers::{self, ms};
use crate::{
    base::{sync::Unpoisoned, time::sleep},
    config::TopicConfig,
    events::{Event, Feed, Queue, Subscribers},
    store::Log,
};

#[derive(Debug)]
pub(crate) struct Resumer {
    log: Arc<Log>,
    queue: Arc<Queue>,
    merge: Mutex<Merge>,
    /// Notified when the merge needs room in the queue, or entries from the file.
    is_stuck: Notify,
    is_claimed: AtomicBool,
    /// The option `delivery.recent`.
    recent: Duration,
}

impl Resumer {
    /// Is called before the topic has had an event. `None` if the options have no subscriber resume by itself.
    pub(crate) fn start(
        log: &Arc<Log>,
        subscribers: &Subscribers,
        config: &TopicConfig,
        own: EndpointId,
    ) -> Option<Arc<Self>> {
        if config.log().reader().is_some() || config.log().ignores_resume_point() {
            return None;
        }

        let queue = subscribers.subscribe_unclaimed();
        let merge = Merge::new(log.clone(), queue.clone(), own, config.event_capacity());
        let resumer = Arc::new(Self {
            log: log.clone(),
            queue,
            merge: merge.into(),
            is_stuck: Notify::new(),
            is_claimed: false.into(),
            recent: config.delivery().recent(),
        });
        subscribers.set_feed(resumer.clone());

        // A history arrives whether or not the program has subscribed yet, and an author's backlog has to come before it.
        if resumer.queue.has_history() {
            log.reader().run(resumer.clone().follow());
        }
        Some(resumer)
    }

    /// Gives the queue to the program's first subscriber. Returns false if that has happened before.
    pub(crate) fn claim(self: &Arc<Self>) -> bool {
        if self.is_claimed.swap(true, Ordering::SeqCst) {
            return false;
        }

        self.queue.claim();
        let (first_cursor, wants_history) = {
            let mut merge = self.lock();
            (merge.claim(), merge.wants_history())
        };
        if let Some(cursor) = first_cursor {
            self.log.create_resume_point(cursor, ms(self.recent));
        }

        // The program has no reader yet that could be woken.
        self.step(|_| {});
        if !wants_history {
            self.log.reader().run(self.clone().follow());
        }
        true
    }

    /// Goes on with the merge whenever that has had to stop, until the queue closes. A program that only publishes reads no backlog.
    async fn follow(self: Arc<Self>) {
        let work = async {
            loop {
                let need = self.lock().need();
                let reader = match need {
                    Need::Nothing => {
                        self.is_stuck.notified().await;
                        continue;
                    }
                    Need::Room => tokio::select! {
                        biased;
                        is_open = self.queue.wait_for_room() => if is_open { self.step(|_| {}) } else { return },
                        // A live event may need entries from the file before there is room.
                        () = self.is_stuck.notified() => continue,
                    },
                    Need::Entries { resumed_at, after, last } => self.read(resumed_at, after, last).await,
                };
                if let Some(reader) = reader {
                    reader.wake();
                }
            }
        };
        tokio::select! {
            biased;
            () = self.queue.closed() => {}
            () = Box::pin(work) => {}
        }
    }

    async fn read(&self, resumed_at: u64, after: u64, last: u64) -> Option<Waker> {
        let batch = self.log.reader().read(resumed_at, after, last).await;
        if let Some(batch) = batch {
            let before = self.log.resume_point();
            let reader = self.step(|merge| merge.take_batch(after, batch));
            // The program may have handled the live copies of these entries already, as of those that another process has fetched during a
            // suspension. The log has nothing to write then, so no commit would save the point.
            if self.log.resume_point() != before {
                self.log.journal_resume_point();
            }
            return reader;
        }

        if let Some(reader) = self.step(|merge| merge.note_unreadable()) {
            reader.wake();
        }
        sleep(timers::LOG_READ_BACKOFF).await;
        None
    }

    /// Gives the merge an input, and lets it fill the queue.
    fn step(&self, input: impl FnOnce(&mut Merge)) -> Option<Waker> {
        let mut merge = self.lock();
        input(&mut merge);
        let reader = merge.run();
        if merge.need() != Need::Nothing {
            self.is_stuck.notify_one();
        }

        // The merge may have passed entries that gave no event, such as this node's own. The next commit saves that soon enough.
        if let Some(cursor) = merge.take_handled_position() {
            self.log.advance_resume_point(cursor);
        }
        reader
    }

    fn lock(&self) -> MutexGuard<'_, Merge> {
        self.merge.lock().unpoisoned()
    }
}

impl Feed for Resumer {
    fn queue(&self) -> &Arc<Queue> {
        &self.queue
    }

    fn offer(&self, events: &[Event]) -> Option<Waker> {
        self.step(|merge| merge.offer(events))
    }

    fn log_end(&self) -> u64 {
        self.log.last()
    }

    fn settle(&self, log_end: u64) -> Option<Waker> {
        self.step(|merge| merge.settle(log_end))
    }

    fn note_handled(&self, count: u64) {
        let handled = {
            let mut merge = self.lock();
            merge.note_handled(count);
            merge.take_handled_position()
        };
        // Without the lock, since the topic's task must not wait for the disk.
        if handled.is_some_and(|cursor| self.log.advance_resume_point(cursor)) {
            self.log.journal_resume_point();
        }
    }
}
