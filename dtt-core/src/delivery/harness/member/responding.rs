//! Moves the frames of the streams that a member serves.

use std::{collections::BTreeMap, task::Waker, time::Duration};

use bytes::Bytes;

use super::Member;
use crate::{
    base::ids::PeerId,
    delivery::{
        harness::packet::{Request, Response, Stream},
        replica::{Responder, Step},
    },
    wire::v2::replication::{Frame, Want, Watch},
};

#[derive(Debug)]
pub(super) struct Feed {
    responder: Responder,
    due_at: Duration,
}

impl Feed {
    pub(super) fn deadline(&self) -> Duration {
        self.due_at
    }
}

impl Member {
    pub(super) fn take_request(&mut self, peer: PeerId, stream: Stream, request: Request) {
        match request {
            Request::Watch(bytes) => match Watch::from_bytes(&bytes) {
                Some(watch) => {
                    let responder = self.apply(|replica| Responder::new(replica, peer, &watch));
                    self.serve(stream, responder);
                }
                None => self.respond(peer, stream, Response::Reset),
            },
            Request::Want(bytes) => match Want::from_bytes(&bytes) {
                Some(want) => self.serve_want(peer, stream, want),
                None => self.respond(peer, stream, Response::Reset),
            },
            Request::FollowUp(frame) => {
                if let Some(Feed { mut responder, .. }) = self.feeds.remove(&(peer, stream)) {
                    self.apply(|replica| responder.take_follow_up(replica, &frame));
                    self.serve(stream, responder);
                }
            }
            Request::Cancel => {
                if let Some(feed) = self.feeds.remove(&(peer, stream)) {
                    self.replica.remove_watcher(feed.responder.task);
                }
            }
        }
    }

    /// Sends a watch's frames until it waits or ends.
    fn serve(&mut self, stream: Stream, mut responder: Responder) {
        let peer = responder.task.peer;
        loop {
            match self.apply(|replica| responder.next(replica)) {
                Step::Send(update) => {
                    assert!(update.is_valid(), "a replica sends a frame that its peers refuse: {update:?}");
                    self.respond(peer, stream, Response::Frame(update.to_bytes().into()));
                }
                Step::Wait(until) => {
                    self.feeds.insert((peer, stream), Feed { responder, due_at: self.started + until });
                    return;
                }
                Step::End => {
                    self.replica.remove_watcher(responder.task);
                    return self.respond(peer, stream, Response::End);
                }
            }
        }
    }

    pub(super) fn poll_feeds(&mut self) {
        let now = self.now.mono;
        let has_work = |feed: &Feed| feed.due_at <= now || feed.responder.has_news(Waker::noop());
        while let Some(key) = self.feeds.iter().find(|(_, feed)| has_work(feed)).map(|(key, _)| *key)
            && let Some(feed) = self.feeds.remove(&key)
        {
            self.serve(key.1, feed.responder);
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
        let retained = self.replica.read_backlog(&peer, &mut wanted);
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
