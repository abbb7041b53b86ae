//! Questions of one member to another, and their answers, on the connection that gossip uses.
//!
//! Each question has a stream of its own, in both directions. The stream begins with the proof that every stream of a
//! private topic begins with (`door.rs`), so whoever is no member learns nothing. Then comes the question in one frame, and
//! in further frames what the asker adds to it later. The answer is a sequence of frames.

use std::{
    collections::HashMap,
    future,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, stream};
use iroh::EndpointId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::{
    Answer, Answers, Query,
    client::{self, STEP, put_frame, write_frame},
};
use crate::{
    base::{
        connection::{Connection, RecvStream, SendStream},
        sync::Unpoisoned,
        task,
        time::{Instant, sleep, timeout, timeout_at},
    },
    gossip::{Frames, Topics, frame},
    peers::{
        manager::Peers,
        nat_traversal::{forwarding::Forwarder, tunneling},
        stream_auth::{Door, Proofs},
    },
    wire::v2::{Card, Forwarding, Question},
};

/// How long the other side may take for a piece of a payload: several members may wait for it at the end of a slow uplink.
const PIECE: Duration = Duration::from_secs(30);
/// The same for a card. Where nobody comes or goes, there is none. Whoever reads the cards goes on or stops earlier.
const MEMBERS: Duration = Duration::from_secs(3600);
/// A member that pauses for this long while it sends a payload has to show that it is still there: see `silence.rs`.
const PAUSES: Duration = Duration::from_secs(1);
/// How long a member that is asked for messages, and is no neighbor, may take to answer a dial.
const DIAL: Duration = Duration::from_secs(2);
/// The largest frame of an answer about a payload: the hashes of all pieces. Requests and their answers have frames of this size.
pub(crate) const MAX_FRAME: usize = 1 << 18;
/// The most frames of an answer.
const MAX_FRAMES: usize = 1 << 17;
/// Streams of a connection that are read before they have proven membership. Further ones wait in QUIC, where they cost little.
const UNPROVEN: usize = 64;
/// Open questions of one topic on a connection. A member needs far fewer, and further ones are reset.
const PER_TOPIC: usize = 1024;

/// The longest frame of an answer, and how long each may take.
fn limits(query: &Query, max_message_size: usize) -> (usize, Duration) {
    let Query::Question(question) = query else { return (Question::MAX_BYTES, STEP) };
    match question {
        Question::Messages(_) => (max_message_size, STEP),
        Question::Payload(_) | Question::Request(_) | Question::Log(_) => (MAX_FRAME, PIECE),
        Question::Has { .. } => (1, STEP),
        Question::Members(_) => (Card::MAX_BYTES, MEMBERS),
    }
}

/// Opens a stream to a member and sends the question. Returns the stream for what is added to it, and the frames of the answer.
pub(crate) async fn open(
    peers: &Peers,
    connection: &Connection,
    door: &Door,
    question: &Query,
    max_frame: usize,
) -> Option<(SendStream, Frames)> {
    // Earlier releases allow few streams. A request waits for one as long as its caller does.
    let patience = if matches!(question, Query::Question(Question::Request(_))) { Duration::MAX } else { STEP };
    client::open(peers, connection, door, &question.to_bytes()?, patience, max_frame).await
}

/// Asks a peer. A neighbor is connected already, and only neighbors are asked for members. A frame of messages has at most
/// `max_message_size` bytes. What comes from `more` is added to the question while somebody reads the answer. The answer ends with
/// its last frame, or when the connection ends.
pub(crate) async fn ask(
    peers: &Peers,
    peer: EndpointId,
    door: &Door,
    question: &Query,
    more: mpsc::UnboundedReceiver<Bytes>,
    max_message_size: usize,
) -> Option<Answer> {
    let (max_frame, patience) = limits(question, max_message_size);
    let connection = match (peers.connection_to(&peer), question) {
        (Some(standing), _) => standing.connection,
        (None, Query::Keepers(_) | Query::Question(Question::Members(_))) => return None,
        (None, _) => timeout(DIAL, tunneling::connect_or_tunnel(peers, peer, door)).await.ok()??.connection,
    };
    let (send, frames) = open(peers, &connection, door, question, max_frame).await?;
    let is_payload = matches!(question, Query::Question(Question::Payload(_)));
    // A stream that is dropped ends.
    let first = (frames, Some((send, more)), peers.clone());
    let answer = stream::unfold(Some(first), move |state| async move {
        let (mut frames, mut question, peers) = state?;
        let mut until = Instant::now() + patience;
        loop {
            let added = async {
                match &mut question {
                    Some((_, more)) => more.recv().await,
                    None => future::pending().await,
                }
            };
            let added = tokio::select! {
                frame = timeout_at(until, frames.next()) => {
                    return match frame {
                        Ok(Some(Ok(frame))) => Some((Some(frame.freeze()), Some((frames, question, peers)))),
                        Ok(None) => None,
                        _ => Some((None, None)),
                    };
                }
                added = added => added,
                () = sleep(PAUSES), if is_payload => {
                    peers.probe(&peer, PAUSES);
                    continue;
                }
            };
            until = Instant::now() + patience;
            match (added, &mut question) {
                (Some(frame), Some((send, more))) => {
                    let mut bytes = BytesMut::new();
                    put_frame(&mut bytes, &frame);
                    while let Ok(frame) = more.try_recv() {
                        put_frame(&mut bytes, &frame);
                    }
                    // The answer may be complete without it.
                    if timeout(STEP, send.write_all(&bytes)).await != Ok(Ok(())) {
                        question = None;
                    }
                }
                _ => question = None,
            }
        }
    });
    let limited = answer.take(MAX_FRAMES).enumerate().map(|(count, frame)| frame.filter(|_| count + 1 < MAX_FRAMES));
    Some(limited.boxed())
}

/// Answers the questions on a connection until it ends.
pub(crate) async fn answer_all(peers: &Peers, topics: &Topics, connection: &Connection, proofs: &Proofs) {
    let (peers, topics, proofs) = (peers.clone(), topics.clone(), proofs.clone());
    let forwarder = Forwarder::new(peers.clone(), topics.clone(), connection, proofs.clone());
    let responder =
        Arc::new(Responder { peers, topics, proofs, forwarder, peer: connection.remote_id(), open: Mutex::default() });
    let unproven = Arc::new(Semaphore::new(UNPROVEN));
    while let Some((send, receive)) = connection.accept_bi().await {
        let Ok(permit) = unproven.clone().acquire_owned().await else { return };
        let responder = responder.clone();
        task::spawn(async move {
            let mut send = Some(send);
            if responder.answer(&mut send, receive, permit).await.is_none() {
                send.iter_mut().for_each(|send| send.reset());
            }
        });
    }
}

/// The answering side of one connection.
struct Responder {
    peers: Peers,
    topics: Topics,
    proofs: Proofs,
    forwarder: Forwarder,
    peer: EndpointId,
    /// The capacity of each topic with open questions, by the address of its [`Answers`].
    open: Mutex<HashMap<usize, Weak<Semaphore>>>,
}

impl Responder {
    /// Answers one question, if the peer is a member of a topic that is open here. A tunnel takes the stream.
    async fn answer(
        &self,
        send: &mut Option<SendStream>,
        receive: RecvStream,
        unproven: OwnedSemaphorePermit,
    ) -> Option<()> {
        let mut frames = frame::frames(receive, Question::MAX_BYTES);
        let header = timeout(STEP, frames.next()).await.ok()??.ok()?;
        let header = header.as_ref().try_into().ok()?;
        let answers = self.topics.answers(header, &self.proofs)?;
        let _permit = self.admit(&answers)?;
        drop(unproven);
        let question = timeout(STEP, frames.next()).await.ok()??.ok()?;
        if let Some(request) = Forwarding::from_bytes(&question) {
            return Box::pin(self.forwarder.answer(request, header, send.take()?, frames)).await;
        }
        let (question, send) = (Query::from_bytes(&question)?, send.as_mut()?);
        let (_, patience) = limits(&question, 0);
        let is_request = matches!(question, Query::Question(Question::Request(_)));
        if is_request {
            frames.decoder_mut().set_max_frame_length(MAX_FRAME);
        }
        let is_use = is_request || matches!(question, Query::Question(Question::Has { .. }));
        let _open = is_use.then(|| self.peers.neighborhood().request(self.peer));
        let serving = is_request.then(|| self.peers.windows().serving());
        let more = frames.map(|frame| frame.ok().map(BytesMut::freeze)).boxed();
        let mut answer = answers.answer(self.peer, question, more).fuse();
        let first = answer.next().await;
        // The handler waits for nothing anymore, however long its answer takes to arrive.
        drop(serving);
        let mut answer = stream::iter(first).chain(answer);
        while let Some(frame) = answer.next().await {
            if write_frame(send, &frame?, patience).await.is_none() {
                // A reset would say that no handler has run. The asker knows by its length that the answer is incomplete.
                return is_request.then_some(());
            }
        }
        // The answer counts as given when it has arrived.
        let _ = timeout(STEP, send.finish()).await;
        Some(())
    }

    fn admit(&self, topic: &Arc<dyn Answers>) -> Option<OwnedSemaphorePermit> {
        let (key, mut open) = (Arc::as_ptr(topic).addr(), self.open.lock().unpoisoned());
        let capacity = open.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let capacity = Arc::new(Semaphore::new(PER_TOPIC));
            open.retain(|_, capacity| capacity.strong_count() > 0);
            open.insert(key, Arc::downgrade(&capacity));
            capacity
        });
        capacity.try_acquire_owned().ok()
    }
}
