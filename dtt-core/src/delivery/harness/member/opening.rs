//! Moves the frames of the streams that a member opens.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;

use super::{Effect, Member};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        now::Now,
        ranges::Ranges,
    },
    delivery::{
        harness::packet::{self, Request, Response, Stream},
        replica::{Arrival, Opener, TaskId, WantEnd},
        timers,
    },
    wire::v2::replication::{Frame, Update, Want, WatchRequest},
};

#[derive(Debug)]
pub(super) struct Task {
    id: TaskId,
    kind: Kind,
    /// What has come, and waits for the replica or the log to take it.
    unread: VecDeque<Response>,
    /// When the task fails unless a frame comes.
    timeout_at: Option<Duration>,
    /// A canceled watch is still read until this time.
    dropped_at: Option<Duration>,
}

#[derive(Debug)]
enum Kind {
    Watch(Opener),
    Want { sessions: BTreeMap<SessionId, Ranges>, timeout: Duration, has_payloads: bool },
}

impl Task {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.timeout_at.filter(|_| self.unread.is_empty()).into_iter().chain(self.dropped_at).min()
    }
}

impl Member {
    /// Adds a frame to this member's watch of a peer, as if the peer had sent it.
    pub fn inject(&mut self, now: Now, peer: &PeerId, frame: Vec<u8>) {
        let is_watch = |task: &&mut Task| task.id.peer == *peer && matches!(task.kind, Kind::Watch(_));
        if let Some(task) = self.tasks.values_mut().rfind(is_watch) {
            task.unread.push_back(Response::Frame(frame.into()));
        }
        self.input(now, |_| ());
    }

    pub(super) fn open_watch(&mut self, id: TaskId, is_neighbor: bool) {
        let (opener, watch) = self.apply(|replica| Opener::new(replica, id, is_neighbor));
        self.request(id.peer, self.stream_of(id), Request::Watch(watch.to_bytes()));
        self.add_task(id, Kind::Watch(opener), timers::RECONCILE_TIMEOUT);
    }

    pub(super) fn follow_up(&mut self, id: TaskId, request: WatchRequest) {
        let Some(Task { kind: Kind::Watch(opener), timeout_at, .. }) = self.tasks.get_mut(&id.number) else { return };
        if request == WatchRequest::Round {
            *timeout_at = Some(self.now.mono + timers::RECONCILE_TIMEOUT);
        }
        let follow_up = opener.request(request);
        self.request(id.peer, self.stream_of(id), Request::FollowUp(follow_up));
    }

    pub(super) fn open_want(&mut self, id: TaskId, sessions: BTreeMap<SessionId, Ranges>, timeout: Duration) {
        let want = Want {
            sessions: sessions.clone().into_iter().collect(),
            max_payload: self.max_payload,
            partial: vec![],
            max_bytes: None,
            reads_short_form: false,
        };
        self.request(id.peer, self.stream_of(id), Request::Want(want.to_bytes()));
        self.add_task(id, Kind::Want { sessions, timeout, has_payloads: true }, timeout);
    }

    fn add_task(&mut self, id: TaskId, kind: Kind, timeout: Duration) {
        let timeout_at = Some(self.now.mono + timeout);
        self.tasks.insert(id.number, Task { id, kind, unread: VecDeque::new(), timeout_at, dropped_at: None });
    }

    pub(super) fn cancel_task(&mut self, number: u64) {
        match self.tasks.get_mut(&number) {
            Some(Task { kind: Kind::Watch(_), dropped_at, .. }) => {
                *dropped_at = Some(self.now.mono + timers::FINAL_HAVE_WAIT);
            }
            _ => _ = self.tasks.remove(&number),
        }
    }

    pub(super) fn reset_tasks(&mut self, peer: PeerId) {
        for task in self.tasks.values_mut().filter(|task| task.id.peer == peer) {
            task.unread.push_back(Response::Reset);
        }
    }

    pub(super) fn take_response(&mut self, from: PeerId, stream: Stream, response: Response) {
        match self.tasks.get_mut(&stream.1).filter(|_| stream.0 == self.first_session) {
            Some(task) => task.unread.push_back(response),
            None if matches!(response, Response::Frame(_)) => self.request(from, stream, Request::Cancel),
            None => {}
        }
    }

    pub(super) fn poll_tasks(&mut self) {
        let now = self.now.mono;
        let has_work = |task: &&Task| !task.unread.is_empty() || task.deadline().is_some_and(|at| at <= now);
        let numbers: Vec<u64> = self.tasks.values().filter(has_work).map(|task| task.id.number).collect();
        for number in numbers {
            let Some(mut task) = self.tasks.remove(&number) else { continue };
            let Some(end) = self.poll_task(&mut task) else {
                self.tasks.insert(number, task);
                continue;
            };
            match task.kind {
                Kind::Watch(_) => self.apply(|replica| replica.watch_ended(task.id)),
                Kind::Want { .. } => self.apply(|replica| replica.want_ended(task.id, end)),
            }
            if end != WantEnd::Complete {
                self.request(task.id.peer, self.stream_of(task.id), Request::Cancel);
            }
        }
    }

    /// Returns how the task has ended, if it has.
    fn poll_task(&mut self, task: &mut Task) -> Option<WantEnd> {
        while self.may_read(task)
            && let Some(response) = task.unread.pop_front()
        {
            let is_valid = match response {
                Response::Frame(frame) => self.read_frame(task, frame).is_some(),
                Response::End => return Some(WantEnd::Complete),
                Response::Reset => false,
            };
            if !is_valid {
                return Some(WantEnd::Failed);
            }
        }
        task.deadline().is_some_and(|at| at <= self.now.mono).then_some(WantEnd::Failed)
    }

    fn may_read(&self, task: &Task) -> bool {
        match task.kind {
            Kind::Watch(_) => self.replica.takes_haves(&task.id.peer),
            Kind::Want { .. } => true,
        }
    }

    /// `None` if the frame is malformed.
    fn read_frame(&mut self, task: &mut Task, frame: Bytes) -> Option<()> {
        let id = task.id;
        match &mut task.kind {
            Kind::Watch(opener) => {
                let update = Update::from_bytes(&frame)?;
                if let Some(follow_up) = self.apply(|replica| opener.take(replica, update)).ok()? {
                    self.request(id.peer, self.stream_of(id), Request::FollowUp(follow_up));
                }
                task.timeout_at = opener.awaits_response().then(|| self.now.mono + timers::RECONCILE_TIMEOUT);
            }
            Kind::Want { has_payloads, .. } if frame.is_empty() => *has_payloads = false,
            Kind::Want { sessions, timeout, has_payloads } => {
                let mut message = packet::verified(&id.peer, frame)?;
                let fetched = Effect::Fetched(message.id, message.number);
                if !sessions.get_mut(&message.id).is_some_and(|numbers| numbers.remove(message.number)) {
                    return Some(());
                }

                if let Some(payload) = message.payload.filter(|it| *has_payloads && it.length <= self.max_payload) {
                    message = message.complete(packet::content_of(&payload));
                }
                if self.take(message, Arrival::Response(id)) {
                    self.effects.push_back(fetched);
                }
                task.timeout_at = Some(self.now.mono + *timeout);
            }
        }
        Some(())
    }

    fn stream_of(&self, task: TaskId) -> Stream {
        (self.first_session, task.number)
    }
}
