//! The serving side of control requests.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, Weak},
};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use iroh::EndpointId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{
    handlers::{FindTopic, Handlers},
    request::{MAX_REQUEST, ResponseBody},
};
use crate::{
    base::{
        connection::{RecvStream, SendStream},
        silence::unless_silent,
        sync::Unpoisoned,
        task,
        time::{sleep, timeout},
    },
    peers::{
        established::Established,
        framing::{Frames, StreamError, frames, read_frame, write_response_frame},
        manager::Peers,
        nat_traversal::forwarding::Forwarder,
        stream_auth::{Header, Proofs},
        timers,
    },
    wire::v2::Forwarding,
};

/// Streams of a connection that are read before they have proven membership. Further ones wait in QUIC, where they cost little.
const MAX_UNAUTHENTICATED: usize = 64;
/// Open requests of one topic on a connection. A member needs far fewer, and further ones are reset.
const MAX_PER_TOPIC: usize = 1024;
/// Keep-alives and probes should not count as sending, so a connection has to send this many times the least progress.
const BUSY_FACTOR: u64 = 32;

/// Serves the control requests on a connection until it ends.
pub(crate) async fn serve_control(peers: &Peers, find_topic: FindTopic, established: &Established, proofs: &Proofs) {
    let peers = peers.clone();
    let proofs = proofs.clone();
    let connection = &established.connection;
    let forwarder = Forwarder::new(peers.clone(), find_topic.clone(), established, proofs.clone());
    let responder = Arc::new(Responder {
        peers,
        find_topic,
        proofs,
        forwarder,
        established: established.clone(),
        peer: connection.remote_id(),
        open: Mutex::default(),
    });

    let unproven = Arc::new(Semaphore::new(MAX_UNAUTHENTICATED));
    // Streams are accepted in the order in which the peer has opened them.
    let mut stream_number = 0;
    while let Some((send, receive)) = connection.accept_bi().await {
        stream_number += 1;
        established.confirm();
        let Ok(permit) = unproven.clone().acquire_owned().await else { return };

        let responder = responder.clone();
        let open_stream = responder.peers.usage().stream(connection);
        task::spawn(async move {
            let _open_stream = open_stream;
            let mut send = Some(send);
            if let Err(error) = responder.respond(stream_number, &mut send, receive, permit).await {
                tracing::debug!(target: "dtt::node", %error, "a control request was not served");
                if let Some(send) = &mut send {
                    send.reset();
                }
            }
        });
    }
}

/// The serving side of one connection.
struct Responder {
    peers: Peers,
    find_topic: FindTopic,
    proofs: Proofs,
    forwarder: Forwarder,
    established: Established,
    peer: EndpointId,
    /// The topics with open requests, by the address of their [`Handlers`].
    open: Mutex<HashMap<usize, Weak<OpenRequests>>>,
}

/// The open requests of one topic on a connection.
struct OpenRequests {
    capacity: Semaphore,
    /// For each kind that replaces earlier requests, the number of its newest stream.
    newest_streams: Mutex<BTreeMap<u8, u64>>,
}

impl OpenRequests {
    /// Runs the handler of a request that replaces earlier ones.
    ///
    /// Packet loss or the scheduler can delay a request past its replacement. Such a request gets an empty response.
    /// A serial number orders only the requests of one run, and only while the newer one is open, so the order of the streams counts too.
    fn run_if_newest(
        &self,
        kind: u8,
        stream_number: u64,
        handler: impl FnOnce() -> Result<ResponseBody, StreamError>,
    ) -> Result<ResponseBody, StreamError> {
        let mut newest_streams = self.newest_streams.lock().unpoisoned();
        let newest = newest_streams.entry(kind).or_default();
        if stream_number < *newest {
            return Ok(stream::empty().boxed());
        }

        // The handler runs under the lock, or a newer request could overtake this one after the check.
        *newest = stream_number;
        handler()
    }
}

impl Responder {
    /// Serves one request, if the peer is a member of a topic that is open here. After an error, what is left in `stream` is reset.
    async fn respond(
        &self,
        stream_number: u64,
        stream: &mut Option<SendStream>,
        receive: RecvStream,
        unproven: OwnedSemaphorePermit,
    ) -> Result<(), StreamError> {
        let mut frames = frames(receive, MAX_REQUEST);
        let header = Header::try_from(&self.read_opening(&mut frames).await?[..]).or(Err(StreamError::Malformed))?;
        let topic = (self.find_topic)(&header, &self.proofs).ok_or(StreamError::Unauthenticated)?;
        let open = self.open_requests(&topic.handlers);
        let _permit = open.capacity.try_acquire().or(Err(StreamError::Refused("too many open requests")))?;
        drop(unproven);

        let request = self.read_opening(&mut frames).await?;
        if let Some(admission) = topic.auth.admission_of(&request) {
            admission.check(self.peer).await?;
            *stream = stream.take().map(|send| admission.guard(self.peer, send, &mut frames));
        }
        if let Some(request) = Forwarding::from_bytes(&request)
            && let Some(send) = stream.take()
        {
            return Box::pin(self.forwarder.answer(request, &header, send, frames)).await;
        }

        let handler = topic.handlers.find(&request)?;
        let policy = handler.policy;
        let run = || handler.run(&self.established.connection, &request, frames);
        let mut response =
            if policy.replaces_earlier { open.run_if_newest(handler.kind, stream_number, run)? } else { run()? };
        if policy.is_subscription {
            // An end, since a node of 0.1.12 takes a reset to mean that this node does not know the request.
            response = response.take_until(self.expiry(topic.auth.number())).boxed();
            response = response.take_until(self.established.replaced()).boxed();
        }

        let _in_use = policy.keeps_connection.then(|| self.peers.usage().request(self.peer));
        let _unrepeatable = policy.has_side_effects.then(|| self.peers.usage().unrepeatable(self.peer));
        let Some(send) = stream else { return Ok(()) };
        let connection = &self.established.connection;
        // A program's request cannot be repeated, and its connection may have only a small share of a weak link.
        let (factor, arrival_limit) =
            if policy.has_side_effects { (1, policy.frame_timeout) } else { (BUSY_FACTOR, timers::FRAME_TIMEOUT) };
        let sent_bytes = || connection.counters().sent_bytes / factor;
        while let Some(frame) = response.next().await {
            let frame = frame.ok_or(StreamError::Refused("the handler gave up"))?;
            if let Err(error) = write_response_frame(sent_bytes, send, &frame, policy.frame_timeout).await {
                stream.take_if(|_| policy.has_side_effects);
                return Err(error);
            }
        }

        // The response counts as given when it has arrived. A topic that closes waits for that of a subscription.
        let mut arrived = send.finish();
        if policy.is_subscription {
            arrived = Box::pin(self.peers.clone().elicit_ack(self.peer, arrived));
        }
        // If the peer cancels the request, QUIC discards the unsent rest only while this task holds the stream.
        let _ = unless_silent(arrival_limit, sent_bytes, timeout(timers::MAX_SLOW_WAIT, arrived)).await;
        Ok(())
    }

    /// The first frames are small, but may wait behind the bulk data of the peer's other streams.
    async fn read_opening(&self, frames: &mut Frames) -> Result<Bytes, StreamError> {
        let received = || self.established.connection.counters().received_bytes;
        unless_silent(timers::BULK_FRAME_TIMEOUT, received, read_frame(frames, timers::MAX_SLOW_WAIT)).await?
    }

    /// Waits until the peer has no valid proof for a topic. It polls, because the wall clock may jump.
    ///
    /// A later stream's proof counts too, so that the peer need not subscribe again.
    fn expiry(&self, auth: u64) -> impl Future<Output = ()> + use<> {
        let find_topic = self.find_topic.clone();
        let proofs = self.proofs.clone();

        async move {
            loop {
                sleep(timers::SUBSCRIPTION_CHECK_INTERVAL).await;
                if proofs.newest(auth).is_none_or(|header| find_topic(&header, &proofs).is_none()) {
                    return;
                }
            }
        }
    }

    fn open_requests(&self, topic: &Arc<Handlers>) -> Arc<OpenRequests> {
        let key = Arc::as_ptr(topic).addr();
        let mut open = self.open.lock().unpoisoned();
        if let Some(requests) = open.get(&key).and_then(Weak::upgrade) {
            return requests;
        }

        let capacity = Semaphore::new(MAX_PER_TOPIC);
        let requests = Arc::new(OpenRequests { capacity, newest_streams: Mutex::default() });
        open.retain(|_, requests| requests.strong_count() > 0);
        open.insert(key, Arc::downgrade(&requests));
        requests
    }
}
