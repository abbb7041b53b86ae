//! Requests of other members to this node's program, and its answers.

use std::{
    collections::HashMap,
    fmt,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
};

use bytes::{Bytes, BytesMut};
use futures_util::{
    FutureExt, Stream, StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    control::{Call, KeepOpen},
    timers,
    window::Windows,
};
use crate::{
    base::{
        error::{Error, Result},
        silence::ByteProgress,
        sync::Unpoisoned,
        task::Spawner,
        time::{Instant, timeout, timeout_at},
    },
    peers::{FollowUp, Handlers},
    stats::Counter,
    wire::v2::Reply,
};

/// Requests that are answered at once: of one member, and in all.
const MAX_PER_MEMBER: usize = 64;
const MAX_RUNNING: usize = 512;
/// Bytes of concurrent requests, as multiples of the largest one: per member, and in total.
const BYTES_FACTOR_PER_MEMBER: usize = 8;
const BYTES_FACTOR: usize = 32;
/// The capacity of the program's stream. Further requests wait outside it, where they are dropped as soon as their member gives up.
const QUEUE_CAPACITY: usize = 8;
/// Bytes in one frame of an answer.
const FRAME_BYTES: usize = 1 << 18;

/// A request of another member.
///
/// The first call of [`Request::answer`] or [`Request::refuse`] counts. If the request is dropped without either, the member is told that
/// the program gave no answer. Once the topic is closed, only an answer still counts: otherwise the member gets `LOST`.
///
/// A request counts toward the limit of concurrent requests until it is answered or refused, or the member gives up. Keeping this value
/// for longer blocks nothing.
pub struct Request {
    /// The member that asks. Its connection proves it.
    pub author: EndpointId,
    /// What it asks.
    pub content: Bytes,
    reply: Mutex<Option<oneshot::Sender<Answer>>>,
    ended: CancellationToken,
    limit: usize,
}

/// What the program answers, or why it refuses.
type Answer = std::result::Result<Bytes, Reply>;

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("author", &self.author)
            .field("bytes", &self.content.len())
            .finish_non_exhaustive()
    }
}

impl Request {
    /// Answers. It takes at most [`crate::Topic::max_message_size`] bytes, and fails with `CLOSED` if the request has been answered, or if the member
    /// no longer waits.
    pub fn answer(&self, content: impl Into<Bytes>) -> Result<()> {
        let content = content.into();
        if content.len() > self.limit {
            return Err(Error::TooLarge { size: content.len(), limit: self.limit });
        }
        self.reply(Ok(content))
    }

    /// Refuses. The member gets an error with this reason, of which it sees the first 1,024 bytes.
    pub fn refuse(&self, reason: impl Into<String>) -> Result<()> {
        self.reply(Err(Reply::Refused(reason.into())))
    }

    /// Refuses for lack of capacity. The member gets `BUSY`, which promises that nothing was done and that it may try again.
    pub fn refuse_as_busy(&self) -> Result<()> {
        self.reply(Err(Reply::Busy))
    }

    /// Whether an answer would still go anywhere: it has not been answered, and the member waits.
    pub fn is_open(&self) -> bool {
        self.reply.lock().unpoisoned().as_ref().is_some_and(|reply| !reply.is_closed())
    }

    /// Waits until the request is no longer open: the member has timed out, canceled or gone, this node has closed, or the request has been
    /// answered. A handler selects on it to stop work that nobody waits for.
    pub fn closed(&self) -> impl Future<Output = ()> + Send + use<> {
        self.ended.clone().cancelled_owned()
    }

    fn reply(&self, answer: Answer) -> Result<()> {
        let reply = self.reply.lock().unpoisoned().take();
        reply.and_then(|reply| reply.send(answer).ok()).ok_or(Error::Closed("the request"))
    }
}

/// The requests of other members, as they come. It is a [`Stream`], and ends when the topic is closed. It does not keep the topic open.
pub struct Requests {
    waiting: mpsc::Receiver<Request>,
    consumer: watch::Receiver<Consumer>,
}

impl fmt::Debug for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Requests").field("waiting", &self.waiting.len()).finish_non_exhaustive()
    }
}

impl Requests {
    /// The next request; `None` when the topic is closed, or when the program takes the requests elsewhere.
    pub async fn next(&mut self) -> Option<Request> {
        self.waiting.recv().await
    }

    /// Whether the topic is closed. If the stream has ended and the topic is open, the program takes the requests elsewhere.
    pub fn is_closed(&self) -> bool {
        matches!(*self.consumer.borrow(), Consumer::Closed)
    }
}

/// No handler has seen the requests that are still queued. So their members get `BUSY`, which lets them ask again or ask another member.
impl Drop for Requests {
    fn drop(&mut self) {
        if self.is_closed() {
            return;
        }
        self.waiting.close();
        while let Ok(request) = self.waiting.try_recv() {
            // The member may have given up.
            let _ = request.refuse_as_busy();
        }
    }
}

impl Stream for Requests {
    type Item = Request;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Request>> {
        self.waiting.poll_recv(cx)
    }
}

/// Who takes the requests of a topic's members.
#[derive(Debug)]
enum Consumer {
    Nobody,
    Program(mpsc::Sender<Request>),
    Closed,
}

/// Serves the requests of a topic's members, within the limits.
#[derive(Debug)]
pub(crate) struct RequestServer {
    limit: usize,
    pub(crate) windows: Arc<Windows>,
    consumer: watch::Sender<Consumer>,
    /// Where handlers run. A program may set one on any thread.
    pub(super) runtime: Spawner,
    running: Arc<Mutex<Running>>,
    /// The requests whose answers have not arrived at their members. It is closed when the topic begins to close.
    unfinished: TaskTracker,
    pub(crate) answered: Counter,
    pub(crate) refused: Counter,
}

/// How many requests run, and how many bytes they have: of each member.
type Running = HashMap<EndpointId, (usize, usize)>;

/// A running request's share of the limits.
#[derive(Debug)]
struct Permit {
    running: Arc<Mutex<Running>>,
    member: EndpointId,
    bytes: usize,
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut running = self.running.lock().unpoisoned();
        if let Some((count, bytes)) = running.get_mut(&self.member) {
            *count -= 1;
            *bytes -= self.bytes;
            if *count == 0 {
                running.remove(&self.member);
            }
        }
    }
}

impl RequestServer {
    /// Request and answer have at most `limit` bytes.
    pub(crate) fn new(limit: usize, windows: Arc<Windows>) -> Self {
        Self {
            limit,
            windows,
            consumer: watch::Sender::new(Consumer::Nobody),
            runtime: Spawner::current(),
            running: Arc::default(),
            unfinished: TaskTracker::new(),
            answered: Counter::default(),
            refused: Counter::default(),
        }
    }

    pub(crate) fn register(self: &Arc<Self>, handlers: &mut Handlers) {
        handlers.register(self, Self::answer);
        handlers.register(self, |_, _, KeepOpen, _| stream::iter([Bytes::from_static(KeepOpen::RESPONSE)]));
    }

    /// From now on, the requests come here. An earlier stream of them ends.
    pub(crate) fn take(&self) -> Requests {
        let (sender, requests) = mpsc::channel(QUEUE_CAPACITY);
        self.consumer.send_if_modified(|consumer| {
            let is_open = !matches!(consumer, Consumer::Closed);
            if is_open {
                *consumer = Consumer::Program(sender);
            }
            is_open
        });
        Requests { waiting: requests, consumer: self.consumer.subscribe() }
    }

    /// Takes no further requests, and waits until the members have the answers to those that were taken.
    pub(crate) async fn drain(&self) {
        self.unfinished.close();
        self.unfinished.wait().await;
    }

    fn is_draining(&self) -> bool {
        self.unfinished.is_closed()
    }

    pub(crate) fn is_closed(&self) -> bool {
        matches!(*self.consumer.borrow(), Consumer::Closed)
    }

    /// The topic is closed.
    pub(crate) fn close(&self) {
        self.consumer.send_replace(Consumer::Closed);
    }

    /// The frames of the answer to a request of `length` bytes, which come from `more`.
    pub(crate) fn answer(
        self: Arc<Self>,
        member: EndpointId,
        Call(length): Call,
        more: FollowUp,
    ) -> BoxStream<'static, Bytes> {
        // Counted before the check, so that a drain that begins in between waits for it.
        let token = self.unfinished.token();
        let is_taken = !self.is_draining();
        let unfinished = is_taken.then_some(token);

        let serving = self.windows.serving();
        let answer = async move {
            // Afterward the handler waits for nothing, however long its response takes to arrive.
            let _serving = serving;
            let answer =
                if is_taken { self.call_handler(member, length, more).await } else { Some(Err(Reply::NotTaken)) };
            match answer {
                Some(Ok(content)) => {
                    self.answered.add(1);
                    frames(content)
                }
                Some(Err(reply)) => {
                    self.refused.add(1);
                    vec![reply.to_bytes().into()]
                }
                None => Vec::new(),
            }
        };

        // The stream is dropped when its last frame has been acknowledged.
        answer.into_stream().flat_map(stream::iter).inspect(move |_| _ = unfinished.as_ref()).boxed()
    }

    /// `None` if the member no longer waits, or if closing has interrupted the program.
    async fn call_handler(&self, author: EndpointId, length: u64, mut more: FollowUp) -> Option<Answer> {
        let Some(length) = usize::try_from(length).ok().filter(|length| *length <= self.limit) else {
            return Some(Err(Reply::TooLarge { limit: self.limit as u64 }));
        };
        // Only this future holds the capacity, so nothing that the program keeps can block it.
        let Some(_permit) = self.admit(author, length) else { return Some(Err(Reply::Busy)) };

        let mut content = BytesMut::new();
        let mut deadline = Instant::now() + timers::BODY_TIMEOUT;
        let mut counted = ByteProgress::default();
        while content.len() < length {
            let Ok(part) = timeout_at(deadline, more.next()).await else {
                tracing::debug!(target: "dtt::topic", "a request body timed out");
                return None;
            };
            let part = part??;
            content.extend_from_slice(&part);

            // An empty part says that a long frame is still arriving, or may be waiting behind other streams.
            if counted.advances(content.len() as u64) || part.is_empty() {
                deadline = Instant::now() + timers::BODY_TIMEOUT;
            }
        }
        if content.len() > length {
            return None;
        }

        // Dropped after `answer`, so whoever it wakes finds the request closed.
        let ended = CancellationToken::new();
        let _ends = ended.clone().drop_guard();
        let (reply, answer) = oneshot::channel();
        let reply = Mutex::new(Some(reply));
        let request = Request { author, content: content.freeze(), reply, ended, limit: self.limit };

        let answer = async {
            if !self.dispatch(request).await {
                return Some(Err(Reply::NotTaken));
            }
            let answer = answer.await.unwrap_or_else(|_| Err(Reply::Refused("the program gave no answer".to_owned())));
            // Closing cancels handlers, perhaps after they have acted. That is no refusal.
            let is_interrupted = matches!(answer, Err(Reply::Refused(_))) && self.is_closed();
            (!is_interrupted).then_some(answer)
        };
        let mut more = more.filter(|part| std::future::ready(!part.as_ref().is_some_and(Bytes::is_empty)));
        tokio::select! {
            biased;
            answer = answer => answer,
            // The member has no use for the answer anymore. Its stream has no other frames.
            _ = more.next() => None,
        }
    }

    /// Hands a request to the program. Returns false if nobody takes it.
    async fn dispatch(&self, request: Request) -> bool {
        let mut consumer = self.consumer.subscribe();
        let takes = |consumer: &Consumer| match consumer {
            Consumer::Program(program) => !program.is_closed(),
            Consumer::Nobody => false,
            Consumer::Closed => true,
        };

        loop {
            let program = match timeout(timers::HANDLER_WAIT, consumer.wait_for(takes)).await {
                Ok(Ok(consumer)) => match &*consumer {
                    Consumer::Program(program) => program.clone(),
                    _ => return false,
                },
                _ => return false,
            };

            // While the stream is full, the topic may close, or the program may take the requests elsewhere.
            tokio::select! {
                biased;
                Ok(slot) = program.reserve() => {
                    slot.send(request);
                    return true;
                }
                _ = consumer.changed() => {}
                () = program.closed() => {}
            }
        }
    }

    fn admit(&self, member: EndpointId, length: usize) -> Option<Permit> {
        let mut running = self.running.lock().unpoisoned();
        let (all, all_bytes) = running.values().fold((0, 0), |(all, bytes), of| (all + of.0, bytes + of.1));
        let (count, bytes) = running.get(&member).copied().unwrap_or_default();
        let has_capacity = all < MAX_RUNNING
            && count < MAX_PER_MEMBER
            && bytes + length <= BYTES_FACTOR_PER_MEMBER * self.limit
            && all_bytes + length <= BYTES_FACTOR * self.limit;
        if !has_capacity {
            return None;
        }

        running.insert(member, (count + 1, bytes + length));
        Some(Permit { running: self.running.clone(), member, bytes: length })
    }
}

/// An answer, in frames.
fn frames(content: Bytes) -> Vec<Bytes> {
    let first = Reply::Answer(content.len() as u64).to_bytes().into();
    let starts = (0..content.len()).step_by(FRAME_BYTES);
    let parts = starts.map(|start| content.slice(start..content.len().min(start + FRAME_BYTES)));
    std::iter::once(first).chain(parts).collect()
}

#[cfg(test)]
mod tests {
    use iroh::SecretKey;

    use super::*;

    /// An empty request that has arrived. Dropping the first part abandons it, and the second one is its answer.
    fn ask(incoming: &Arc<RequestServer>) -> (oneshot::Sender<()>, BoxStream<'static, Bytes>) {
        let (waits, gives_up) = oneshot::channel::<()>();
        let more = gives_up.map(|_| None).into_stream().boxed();
        (waits, incoming.clone().answer(SecretKey::from_bytes(&[1; 32]).public(), Call(0), more))
    }

    fn poll<T>(future: impl Future<Output = T>) -> Option<T> {
        tokio::task::unconstrained(future).now_or_never()
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_may_be_slow_but_not_trickle() {
        for (part, is_handled) in [(1000, true), (999, false)] {
            let incoming = Arc::new(RequestServer::new(100_000, Arc::default()));
            let mut requests = incoming.take();
            let slow_part = move |_| async move {
                crate::base::time::sleep(timers::BODY_TIMEOUT - std::time::Duration::from_secs(1)).await;
                Some(Bytes::from(vec![0; part]))
            };
            let more = stream::iter(0..10).then(slow_part).chain(stream::pending()).boxed();
            let mut answer = incoming.answer(SecretKey::from_bytes(&[1; 32]).public(), Call(10 * part as u64), more);
            let has_reached_handler = tokio::select! {
                Some(_) = requests.next() => true,
                _ = answer.next() => false,
            };
            assert_eq!(has_reached_handler, is_handled);
        }
    }

    #[tokio::test]
    async fn a_sign_of_progress_after_the_content_does_not_end_a_request() {
        let incoming = Arc::new(RequestServer::new(100, Arc::default()));
        let mut requests = incoming.take();
        let more = stream::iter([Some(Bytes::new())]).chain(stream::pending()).boxed();
        let mut answer = incoming.answer(SecretKey::from_bytes(&[1; 32]).public(), Call(0), more);
        assert_eq!(poll(answer.next()), None);
        assert!(requests.next().await.unwrap().is_open());
    }

    #[tokio::test]
    async fn a_request_that_the_program_keeps_frees_its_capacity_when_it_ends() {
        let incoming = Arc::new(RequestServer::new(100, Arc::default()));
        let (mut requests, mut kept) = (incoming.take(), Vec::new());
        for number in 0..10 * MAX_PER_MEMBER {
            let (waits, mut answer) = ask(&incoming);
            assert_eq!(poll(answer.next()), None, "request {number} is accepted");
            let request = requests.next().await.unwrap();
            assert_eq!(poll(request.closed()), None);
            match number % 3 {
                0 => request.answer("yes").unwrap(),
                1 => request.refuse("no").unwrap(),
                _ => drop(waits),
            }
            answer.count().await;
            assert!(!request.is_open());
            assert_eq!(poll(request.closed()), Some(()));
            kept.push(request);
        }
        assert!(incoming.running.lock().unpoisoned().is_empty());
    }

    #[tokio::test]
    async fn open_requests_are_limited_and_abandoned_ones_do_not_pile_up() {
        let incoming = Arc::new(RequestServer::new(100, Arc::default()));
        let requests = incoming.take();
        for _ in 0..10 {
            let mut open: Vec<_> = (0..MAX_PER_MEMBER).map(|_| ask(&incoming)).collect();
            assert!(open.iter_mut().all(|(_, answer)| poll(answer.next()).is_none()));
            let (_waits, mut answer) = ask(&incoming);
            assert_eq!(answer.next().await.unwrap()[..], Reply::Busy.to_bytes()[..]);
            for (waits, answer) in open {
                drop(waits);
                assert_eq!(answer.count().await, 0);
            }
        }
        assert_eq!(requests.waiting.len(), QUEUE_CAPACITY);
    }

    #[tokio::test]
    async fn a_request_behind_a_full_stream_goes_to_the_next_stream() {
        let incoming = Arc::new(RequestServer::new(100, Arc::default()));
        let _unread = incoming.take();
        let mut open: Vec<_> = (0..=QUEUE_CAPACITY).map(|_| ask(&incoming)).collect();
        assert!(open.iter_mut().all(|(_, answer)| poll(answer.next()).is_none()));
        let mut requests = incoming.take();
        assert_eq!(poll(open[QUEUE_CAPACITY].1.next()), None);
        assert!(requests.next().await.unwrap().is_open());
    }
}
