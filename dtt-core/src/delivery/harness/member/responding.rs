//! The streams that a member serves, as in `server`.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;

use super::Member;
use crate::{
    base::ids::PeerId,
    delivery::{
        harness::packet::{Request, Response, Stream},
        replica::{Reconciler, TaskId, Urgency, Wakeup},
        timers,
    },
    wire::v2::replication::{Frame, Update, Want, Watch},
};

/// The frames of one watch.
#[derive(Debug)]
pub(super) struct Feed {
    task: TaskId,
    wakeups: Arc<Wakeups>,
    /// Set while digests await the opener's verdicts.
    reconciler: Option<Reconciler>,
    /// When the changes that have been collected are sent, and the earliest time for the next batch.
    send_at: Option<Duration>,
    next_batch: Duration,
    ends_at: Duration,
}

impl Feed {
    pub(super) fn deadline(&self) -> Duration {
        self.send_at.map_or(self.ends_at, |at| at.min(self.ends_at))
    }
}

#[derive(Debug, Default)]
struct Wakeups {
    has_changed: AtomicBool,
    is_urgent: AtomicBool,
}

impl Wakeup for Wakeups {
    fn wake(&self, urgency: Urgency) {
        self.has_changed.store(true, Relaxed);
        self.is_urgent.fetch_or(urgency == Urgency::Immediate, Relaxed);
    }
}

impl Member {
    pub(super) fn take_request(&mut self, peer: PeerId, stream: Stream, request: Request) {
        match request {
            Request::Watch(bytes) => match Watch::from_bytes(&bytes) {
                Some(watch) => self.serve_watch(peer, stream, &watch),
                None => self.respond(peer, stream, Response::Reset),
            },
            Request::Want(bytes) => match Want::from_bytes(&bytes) {
                Some(want) => self.serve_want(peer, stream, want),
                None => self.respond(peer, stream, Response::Reset),
            },
            Request::Verdicts(verdicts) => {
                let Some(mut feed) = self.feeds.remove(&(peer, stream)) else { return };
                if let Some(mut reconciler) = feed.reconciler.take() {
                    reconciler.narrow(&verdicts);
                    self.reconcile(stream, &mut feed, reconciler);
                }
                self.feeds.insert((peer, stream), feed);
            }
            Request::Cancel => {
                if let Some(feed) = self.feeds.remove(&(peer, stream)) {
                    self.replica.remove_watcher(feed.task);
                }
            }
        }
    }

    fn serve_watch(&mut self, peer: PeerId, stream: Stream, watch: &Watch) {
        let now = self.now.mono;
        let wakeups = Arc::new(Wakeups::default());
        let (task, hello, reconciler) = self.apply(|replica| replica.add_watcher(peer, watch, wakeups.clone()));
        let ends_at = now + timers::WATCH_LIFETIME;
        let mut feed = Feed { task, wakeups, reconciler: None, send_at: None, next_batch: now, ends_at };
        self.send_update(peer, stream, &Update::Hello(hello));
        self.reconcile(stream, &mut feed, reconciler);
        self.feeds.insert((peer, stream), feed);
    }

    /// Sends the next digests, or else the entries that differ.
    fn reconcile(&mut self, stream: Stream, feed: &mut Feed, reconciler: Reconciler) {
        let task = feed.task;
        let digests = reconciler.digests();
        if !digests.is_empty() {
            feed.reconciler = Some(reconciler);
            return self.send_update(task.peer, stream, &Update::Digests(digests));
        }
        self.replica.reconciled(task, reconciler);
        self.send_updates(stream, task);
        self.send_update(task.peer, stream, &Update::Synced);
        self.send_batch(stream, feed);
    }

    /// Sends the frames that are ready. Returns the most Haves in one of them.
    fn send_updates(&mut self, stream: Stream, task: TaskId) -> usize {
        let mut most = 0;
        while let Some((update, has_more)) = self.apply(|replica| replica.next_update(task)) {
            if let Update::Haves(haves) = &update {
                most = most.max(haves.len());
            }
            self.send_update(task.peer, stream, &update);
            if !has_more {
                break;
            }
        }
        most
    }

    fn send_batch(&mut self, stream: Stream, feed: &mut Feed) {
        feed.send_at = None;
        if let Some(further) = self.send_updates(stream, feed.task).checked_sub(1) {
            feed.next_batch = feed.next_batch.max(self.now.mono + timers::HAVE_PACING.delay(further as u32));
        }
    }

    fn send_update(&mut self, peer: PeerId, stream: Stream, update: &Update) {
        assert!(update.is_valid(), "a replica sends a frame that its peers refuse: {update:?}");
        self.respond(peer, stream, Response::Frame(update.to_bytes().into()));
    }

    pub(super) fn poll_feeds(&mut self) {
        let now = self.now.mono;
        let has_work =
            |feed: &Feed| feed.deadline() <= now || feed.reconciler.is_none() && feed.wakeups.has_changed.load(Relaxed);
        let keys: Vec<_> = self.feeds.iter().filter(|(_, feed)| has_work(feed)).map(|(key, _)| *key).collect();
        for (peer, stream) in keys {
            let Some(mut feed) = self.feeds.remove(&(peer, stream)) else { continue };
            if feed.wakeups.has_changed.swap(false, Relaxed) {
                feed.send_at.get_or_insert(feed.next_batch.max(now + timers::HAVE_INTERVAL));
            }
            if feed.wakeups.is_urgent.swap(false, Relaxed) || feed.send_at.is_some_and(|at| at <= now) {
                self.send_batch(stream, &mut feed);
            }
            let goes_on = now < feed.ends_at && self.replica.is_watched_by(feed.task);
            self.feeds.insert((peer, stream), feed);
            if !goes_on {
                self.end_feed(peer, stream, Response::End);
            }
        }
    }

    pub(super) fn end_feed(&mut self, peer: PeerId, stream: Stream, end: Response) {
        self.take_request(peer, stream, Request::Cancel);
        self.respond(peer, stream, end);
    }

    fn serve_want(&mut self, peer: PeerId, stream: Stream, want: Want) {
        let mut wanted: BTreeMap<_, _> = want.sessions.into_iter().collect();
        let mut frames = self.log.as_ref().map(|log| log.read(&wanted)).unwrap_or_default();
        for (id, numbers) in &mut wanted {
            *numbers = numbers.without(&self.replica.store().durable(id));
        }
        let (retained, _) = self.replica.read_backlog(&peer, &mut wanted);
        self.replica.correct_offers(&peer, &wanted);
        frames.extend(retained.into_iter().map(|message| message.envelope));
        frames.push(Bytes::new());
        frames.extend(self.replica.store().memory.read(&wanted));
        for frame in frames {
            self.respond(peer, stream, Response::Frame(frame));
        }
        self.respond(peer, stream, Response::End);
    }
}
