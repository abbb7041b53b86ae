//! Replication with earlier releases, which send no Haves. Requests 0, 4 and 5 are served from the same index and store. In place of
//! a watch, this node pulls from such a peer periodically, and the scheduler asks it blindly.

use std::{collections::BTreeMap, future::ready, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        time::{Instant, sleep, timeout_at},
    },
    delivery::{Client, Delivery, Fallback, Fetched, GetMessages, HasMessage, inline},
    peers::{ControlRequest, FollowUp, Handlers, MAX_FRAME, Policy, Response, ResponseBody, StreamError},
    store::{Begun, Day, Has, Log, Stored, from_frame, to_frames},
    wire::v2::{
        Detached, Known, Question, Wanted,
        replication::{Capacity, GetHave, Hello},
    },
};

/// How often such a peer is pulled from while the topic is active, and at least.
const PULL_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_PULL_INTERVAL: Duration = Duration::from_secs(60);
/// How often it is asked for the acknowledgments that calls wait for.
const ACK_INTERVAL: Duration = Duration::from_millis(500);
/// How long each frame of a pull, and each list, may take.
const PULL_TIMEOUT: Duration = Duration::from_secs(30);
/// Sessions in a pull, and ranges of each session in a pull and in any request 0.
const MAX_SESSIONS: usize = 100;
const MAX_PULLED_RANGES: usize = 4;
const MAX_RANGES: usize = 16;
/// Messages that such a peer is asked about at once.
const CONCURRENT_POLLS: usize = 8;
const MAX_LIST_FRAMES: usize = 1024;

/// Compares logs, from this Unix time in milliseconds on.
struct CompareLogs(u64);

impl ControlRequest for CompareLogs {
    const KIND: u8 = 4;
    const NAME: &str = "log";
    const POLICY: Policy = Policy::BULK;

    fn encode(&self) -> Option<Vec<u8>> {
        Question::Log(self.0).to_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let Question::Log(body) = Question::from_bytes(bytes)? else { return None };
        Some(Self(body))
    }
}

impl Fallback for Client {
    fn register_legacy(delivery: &Arc<Delivery>, handlers: &mut Handlers) {
        handlers.register(delivery, |delivery, peer, GetMessages(wanted), _| {
            // Over the budget the response just ends, as earlier releases expect.
            let frames = later(ready(serve_messages(delivery, *peer.as_bytes(), &wanted)));
            frames.take_while(|frame| ready(frame.is_some()))
        });
        handlers.register(delivery, |delivery, peer, CompareLogs(since_ms), more| match delivery.log.clone() {
            Some(log) => later(serve_log(delivery, log, *peer.as_bytes(), since_ms, more)),
            None => stream::empty().boxed(),
        });
        handlers.register(delivery, |delivery, _, HasMessage { author, session, number }, _| {
            let request = GetHave { author, session, number };
            async move { Bytes::from(vec![delivery.confirming(request).await.is_some().into()]) }.into_stream()
        });
    }

    /// If such a peer gets a payload elsewhere, the backlog keeps it for the fixed time that it grants any silent neighbor.
    fn payload_taken(delivery: &Delivery, peer: &PeerId, payload: &Detached) {
        delivery.update(|replica| replica.payload_taken(peer, payload));
        delivery.acknowledged.notify_waiters();
    }

    async fn watch_legacy(&self) -> Result<(), StreamError> {
        let Self { delivery, control, peer, task, .. } = self;
        let clock = delivery.log.as_ref().filter(|_| control.auth.confirms_clock()).map(|log| (log, log.read_clock()));
        GetMessages::check_membership(control, *peer).await?;
        // A member that has joined between the two requests is not old.
        if knows_haves(self).await {
            return Err(StreamError::Ended);
        }
        if let Some((log, reading)) = clock {
            log.confirm_clock(reading);
        }

        let has_log = differing_days(self, u64::MAX, Vec::new()).await.is_ok();
        delivery.update(|replica| {
            replica.hello(
                *task,
                Hello {
                    keeper: has_log.then_some(Capacity::UNLIMITED),
                    forgotten: None,
                    sends_caught_up: false,
                    takes_ack_mode: false,
                    reports_downloads: false,
                    accepts_unsigned: false,
                },
                true,
            )
        });

        let mut pulled: Option<Instant> = None;
        loop {
            let is_active = || {
                !delivery.update(|replica| replica.younger_than(IDLE_PULL_INTERVAL.as_millis() as u64, 0)).is_empty()
            };
            if !delivery.membership.is_paused()
                && pulled.is_none_or(|at| {
                    let is_due_while_active = || at.elapsed() >= PULL_INTERVAL && is_active();
                    at.elapsed() >= IDLE_PULL_INTERVAL || is_due_while_active()
                })
            {
                match delivery.log.as_ref().filter(|_| has_log) {
                    Some(log) => pull_log(self, log).await?,
                    None => pull_messages(self, pulled.is_none()).await?,
                }
                self.fetched.send(Fetched::Synced(*task)).await.or(Err(StreamError::Stopped))?;
                pulled = Some(Instant::now());
            }

            // A round that brings acknowledgments makes room for the next messages.
            if !poll_acks(self, has_log).await {
                sleep(ACK_INTERVAL).await;
            }
        }
    }

    async fn want_legacy(&self, mut sessions: BTreeMap<SessionId, Ranges>, limit: Duration) -> Result<(), StreamError> {
        let wanted = Wanted {
            sessions: sessions
                .iter()
                .map(|(id, numbers)| known(id, numbers.clone().coarsened(MAX_RANGES), None))
                .collect(),
            ..Wanted::default()
        };
        let response = self.control.call(self.peer, &GetMessages(wanted), None).await?;
        self.read(response.boxed(), 0, &[], limit, false, |it| {
            sessions.get_mut(&it.id).is_some_and(|numbers| numbers.remove(it.number))
        })
        .await
    }
}

/// Asks the peer about the messages that calls wait for. Returns whether it has any of them.
async fn poll_acks(client: &Client, is_keeper: bool) -> bool {
    let awaited = client.delivery.replica().awaited(&client.task.peer);
    let ask = |(id, number): (SessionId, u64)| async move {
        let request = HasMessage { author: id.author, session: id.session, number };
        let has_it = request.ask(&client.control, client.peer).await.unwrap_or(false);
        if has_it {
            client.delivery.update(|replica| replica.acknowledged(client.task, is_keeper, (id, number)));
        }
        has_it
    };
    let answers: Vec<bool> = stream::iter(awaited).map(ask).buffer_unordered(CONCURRENT_POLLS).collect().await;
    answers.contains(&true) && client.delivery.replica().is_watching(client.task)
}

async fn knows_haves(client: &Client) -> bool {
    match client.control.call(client.peer, &GetHave { author: [0; 32], session: 0, number: 0 }, None).await {
        Ok(mut response) => response.next().await.is_none(),
        Err(_) => false,
    }
}

fn known(id: &SessionId, missing: Ranges, next: Option<u64>) -> Known {
    Known {
        author: id.author,
        session: id.session,
        signed: id.signed,
        missing: missing.iter().map(|(first, end)| (first, end - first)).collect(),
        next,
    }
}

/// Request 0, for all that the peer has in memory and this node lacks.
async fn pull_messages(client: &Client, greets: bool) -> Result<(), StreamError> {
    let ((positions, age_ms), last) =
        client.delivery.update(|replica| (replica.positions(MAX_SESSIONS), replica.history_wanted()));
    let since_ms = if client.delivery.log.is_some() && greets { u64::MAX } else { age_ms };
    let sessions = positions
        .into_iter()
        .map(|(id, missing, end)| known(&id, missing.newest(MAX_PULLED_RANGES), Some(end)))
        .collect();
    let response = client
        .control
        .call(
            client.peer,
            &GetMessages(Wanted { sessions, since_ms, last: if greets { last } else { 0 }, last_ms: 0, greets }),
            None,
        )
        .await?;
    client.read(response.boxed(), 0, &[], PULL_TIMEOUT, false, |_| true).await
}

/// The first half of request 4. It fails if the peer has no log.
async fn differing_days(
    client: &Client,
    since_ms: u64,
    own: Vec<Day>,
) -> Result<(Vec<u32>, mpsc::UnboundedSender<Bytes>, Response), StreamError> {
    let (more, follow_up) = mpsc::unbounded_channel();
    send(&more, to_frames(own));
    let mut response = client.control.call(client.peer, &CompareLogs(since_ms), Some(follow_up)).await?;
    let days = list(&mut response.by_ref().map(Result::ok)).await.ok_or(StreamError::Ended)?;
    Ok((days, more, response))
}

async fn pull_log(client: &Client, log: &Log) -> Result<(), StreamError> {
    let (days, more, response) = differing_days(client, log.since_ms(), log.index(|held| held.days())).await?;
    if days.is_empty() {
        return Ok(());
    }
    let partials = client.partials();
    send(&more, to_frames(log.index(|held| held.of_days(&days).collect::<Vec<_>>())));
    send(&more, to_frames(&partials));
    client.read(response.boxed(), u64::MAX, &partials, PULL_TIMEOUT, false, |_| true).await
}

/// If the stream has failed, its response says so.
fn send(more: &mpsc::UnboundedSender<Bytes>, frames: Vec<Vec<u8>>) {
    for frame in frames {
        let _ = more.send(frame.into());
    }
}

/// The response to request 0.
fn serve_messages(delivery: Arc<Delivery>, peer: PeerId, request: &Wanted) -> Option<ResponseBody> {
    let permit = delivery.admit(peer)?;
    let (mut wanted, history) = delivery.update(|replica| {
        (replica.younger_than(request.since_ms, 0), replica.younger_than(request.last_ms, request.last.into()))
    });
    for known in &request.sessions {
        let missing = known.missing.iter().map(|(first, count)| (*first, first.saturating_add(*count)));
        wanted.insert(
            SessionId { author: known.author, session: known.session, signed: known.signed },
            Ranges::of_all(missing.chain(known.next.map(|next| (next, u64::MAX)))),
        );
    }
    for (id, numbers) in history {
        let all = wanted.entry(id).or_default();
        *all = all.with(&numbers);
    }
    let (logged, cached) = delivery.read(peer, wanted, None, |message| vec![message.envelope]);
    Some(logged.chain(cached).inspect(move |_| _ = Arc::as_ptr(&permit)).boxed())
}

/// The response to request 4.
async fn serve_log(
    delivery: Arc<Delivery>,
    log: Arc<Log>,
    peer: PeerId,
    since_ms: u64,
    mut more: FollowUp,
) -> Option<ResponseBody> {
    let permit = delivery.admit(peer)?;
    let theirs: Vec<Day> = list(&mut more).await?;
    let days = log.index(|held| held.differs(&theirs));
    let first = stream::iter(to_frames(&days)).map(|frame| Some(Bytes::from(frame)));
    if days.is_empty() {
        return Some(first.boxed());
    }

    let rest = async move {
        let theirs = list::<Has>(&mut more)
            .await?
            .into_iter()
            .filter_map(|it| Some(Has { numbers: it.numbers.checked()?, ..it }))
            .collect();
        let partials: Vec<Begun> = list::<Begun>(&mut more)
            .await?
            .into_iter()
            .filter_map(|it| Some(Begun { pieces: it.pieces.checked()?, ..it }))
            .collect();

        let frames = move |message: Stored| {
            let is_recent = message.read().is_some_and(|it| it.head.sent_ms >= since_ms);
            if is_recent { inline::frames(message, MAX_FRAME, &partials) } else { Vec::new() }
        };
        let wanted = log.index(|held| held.wanted(&days, theirs));
        // What the disk has not taken is left out, and the response then ends as incomplete.
        let end = log.flush().await.is_err().then_some(None);
        Some(delivery.read(peer, wanted, None, frames).0.chain(stream::iter(end)).boxed())
    };
    Some(first.chain(later(rest)).inspect(move |_| _ = Arc::as_ptr(&permit)).boxed())
}

/// A response that may fail before it begins.
fn later(response: impl Future<Output = Option<ResponseBody>> + Send + 'static) -> ResponseBody {
    response.map(|response| response.unwrap_or_else(|| stream::iter([None]).boxed())).into_stream().flatten().boxed()
}

/// A list that comes in frames. `None` if there is none, or if it is too long or too slow.
async fn list<T: DeserializeOwned>(frames: &mut (impl Stream<Item = Option<Bytes>> + Unpin)) -> Option<Vec<T>> {
    let mut list = Vec::new();
    let deadline = Instant::now() + PULL_TIMEOUT;
    for _ in 0..MAX_LIST_FRAMES {
        let frame = timeout_at(deadline, frames.next())
            .await
            .unwrap_or_default()?
            .filter(|frame| frame.len() <= Question::MAX_BYTES)?;
        let part: Vec<T> = from_frame(&frame)?;
        if part.is_empty() {
            return Some(list);
        }
        list.extend(part);
    }
    None
}
