//! One topic's link to one peer: the send queue, the outgoing stream and the incoming streams.

mod pieces;

use std::{
    collections::VecDeque,
    io,
    task::{Context, Poll, Waker, ready},
};

use bytes::{Buf, Bytes};
use futures_util::{FutureExt, future::BoxFuture};
use iroh::EndpointId;
use iroh_gossip::proto::TopicId;

use super::{
    access::Access,
    flow::Flow,
    frame::{self, Incoming, Message},
    short_frames, timers,
};
use crate::{
    base::{
        congestion::Congestion,
        connection::{SendStream, WriteError},
        time::Instant,
    },
    peers::{Direction, Established, Peers, StreamPermit, framed, poll_frame, stream_auth},
    stats::Counter,
    wire::v2::{Period, short_form::PreviousEnvelope},
};

/// Queued bytes, not counting forwarded messages, at which this node's broadcasts wait.
const MAX_OWN_BYTES: usize = 64 * 1024;
/// Queued bytes at which the other neighbors are no longer read.
const MAX_FORWARDED_BYTES: usize = 1024 * 1024;
/// Beyond this, the peer requests more than it reads, and is dropped at once.
const MAX_QUEUED_BYTES: usize = 4 * 1024 * 1024;
/// The least that a congested peer must read per `STALL_TIMEOUT`.
const MIN_PROGRESS_BYTES: usize = 32 * 1024;
/// Streams in a row that a peer may refuse, and streams that it may have open on a connection.
const MAX_REFUSALS: u32 = 3;
const MAX_STREAMS: usize = 64;

/// A stream that has carried an essential frame ends before more than this many bytes of other frames follow.
const MAX_UNWITHDRAWABLE_BYTES: usize = 4096;

/// What a frame's loss would mean.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Kind {
    /// Nothing repairs its loss: it concerns membership, or is a message to the neighbors.
    #[default]
    Essential,
    Repairable,
    /// It is repairable too, and has another author.
    Forwarded,
}

/// The state of the outgoing stream.
enum SendState {
    None,
    Connecting(BoxFuture<'static, Option<Established>>),
    Opening(BoxFuture<'static, Option<SendStream>>),
    Open(SendStream),
    /// The stream has ended. The future is ready when the peer has received all of it.
    Ended(BoxFuture<'static, ()>),
    /// The connection has ended, and `Link::ended` is about to say so.
    Broken,
}

pub(super) struct Link {
    topic: TopicId,
    access: Access,
    /// The period of the stream's proof, on a v2 topic, and whether another stream has to follow.
    period: Option<Period>,
    renews: bool,
    /// The last period for which the peer has proven that it is a member, and since when that proof has been expired.
    proven: Option<Period>,
    unproven_since: Option<Instant>,
    peer: EndpointId,
    /// Woken when [`Link::poll_message`] or [`Link::poll_send`] may get further.
    waker: Waker,
    state: SendState,
    /// Ready when the connection in use has ended. The value tells whether the peer may still be there.
    ended: Option<BoxFuture<'static, bool>>,
    /// Ready when a newer connection has replaced the one in use.
    replaced: Option<BoxFuture<'static, ()>>,
    /// Whether the stream ends after the present message, and goes on over that newer connection.
    moves: bool,
    queue: VecDeque<(Bytes, Kind)>,
    /// The bytes that the stream has taken since its last essential frame. `None` if it has had none, and so may be reset.
    since_essential: Option<usize>,
    /// When a stream last ended for that reason.
    separated_at: Option<Instant>,
    /// The bytes that the connection had sent when the peer last counted as reading.
    sent_bytes: u64,
    /// Bytes in the queue, and those of forwarded messages among them.
    queued: usize,
    forwarded: usize,
    /// The last message that was not sent because the peer lagged.
    last_skipped: Option<Bytes>,
    pub(super) flow: Flow,
    pub(super) shares_epochs: bool,
    /// The count of the last broadcast that it was sent, and with how many bytes.
    pub(super) last_broadcast: (u64, usize),
    /// Whether the queue has been full since it was last empty.
    has_overflowed: bool,
    /// The unsent rest of the stream's header, and of the queue's first message.
    header: Bytes,
    message: Bytes,
    /// Whether the peer has said that it reads short frames, and what the stream's next one refers to.
    reads_short_frames: bool,
    previous: PreviousEnvelope,
    /// Whether the stream ends when everything has been sent.
    is_last: bool,
    /// Whether this node leaves the topic, and so waits for the end of the stream.
    pub(super) is_leaving: bool,
    /// Since when the queue has made no progress, since when it has been congested, and the bytes written since the latter.
    blocked_since: Option<Instant>,
    congested_since: Option<Instant>,
    taken: usize,
    refusals: u32,
    incoming: Vec<Incoming>,
    /// The size of the last result of [`Link::take_partial_frame`].
    partial_bytes: usize,
    /// What had come of a frame when its stream failed.
    pub(super) interrupted: Option<Bytes>,
    read_permit: Option<StreamPermit>,
    write_permit: Option<StreamPermit>,
}

impl Link {
    pub(super) fn new(topic: TopicId, access: Access, peer: EndpointId, waker: Waker) -> Self {
        Self {
            topic,
            access,
            period: None,
            renews: false,
            proven: None,
            unproven_since: None,
            peer,
            waker,
            state: SendState::None,
            ended: None,
            replaced: None,
            moves: false,
            queue: VecDeque::new(),
            since_essential: None,
            separated_at: None,
            sent_bytes: 0,
            queued: 0,
            forwarded: 0,
            last_skipped: None,
            flow: Flow::default(),
            has_overflowed: false,
            shares_epochs: false,
            last_broadcast: (0, 0),
            header: Bytes::new(),
            message: Bytes::new(),
            reads_short_frames: false,
            previous: PreviousEnvelope::default(),
            is_last: false,
            is_leaving: false,
            blocked_since: None,
            congested_since: None,
            taken: 0,
            refusals: 0,
            incoming: Vec::new(),
            partial_bytes: 0,
            interrupted: None,
            read_permit: None,
            write_permit: None,
        }
    }

    pub(super) fn send(&mut self, message: Bytes) {
        self.enqueue(message, Kind::Essential);
    }

    /// Sends a frame that may be withdrawn: a message of this node to the swarm, or a frame that maintains the tree.
    pub(super) fn send_repairable(&mut self, message: Bytes) {
        self.enqueue(message, Kind::Repairable);
    }

    pub(super) fn set_flow(&mut self, flow: Flow, peers: &Peers) {
        self.flow = flow;
        if flow == Flow::Paused && self.withdraw() {
            self.refusals = 0;
            if !self.reopen(peers) {
                self.connect(peers);
            }
        }
    }

    /// Drops the frames that the peer can do without. Returns whether the stream was reset, so that QUIC neither sends nor repeats them.
    fn withdraw(&mut self) -> bool {
        let mut is_reset = false;
        if let SendState::Open(stream) = &mut self.state
            && self.since_essential.is_none()
            && !self.is_last
        {
            stream.reset();
            self.message.clear();
            is_reset = true;
        }

        // A frame that has begun has to end.
        let begun = if self.message.is_empty() { None } else { self.queue.pop_front() };
        self.queue.retain(|(_, kind)| *kind == Kind::Essential);
        if let Some(begun) = begun {
            self.queue.push_front(begun);
        }

        let forwarded = self.queue.iter().filter(|(_, kind)| *kind == Kind::Forwarded);
        self.forwarded = forwarded.map(|(frame, _)| frame.len()).sum();
        self.queued = self.queue.iter().map(|(frame, _)| frame.len()).sum();
        self.blocked_since = self.blocked_since.filter(|_| self.queued > 0);
        self.congested_since = self.congested_since.filter(|_| self.queued >= MAX_OWN_BYTES);
        is_reset
    }

    /// Whether the next frame begins another stream, so that it can be withdrawn without the loss of an essential frame.
    ///
    /// Each stream has a window of its own, so frequent new streams would let this node overrun a peer that has stopped reading.
    fn needs_separation(&self) -> bool {
        let (Some((frame, kind)), Some(written)) = (self.queue.front(), self.since_essential) else { return false };
        let is_bulk = *kind != Kind::Essential && written + frame.len() > MAX_UNWITHDRAWABLE_BYTES;
        let is_allowed = || self.separated_at.is_none_or(|at| at.elapsed() > timers::STALL_TIMEOUT);
        is_bulk && self.flow == Flow::Buffered && !self.is_last && is_allowed()
    }

    /// Sends another author's message. Those do not hold this node's broadcasts up, or a fast author would starve all forwarders.
    pub(super) fn forward(&mut self, message: Bytes) {
        self.forwarded += message.len();
        self.enqueue(message, Kind::Forwarded);
    }

    fn enqueue(&mut self, message: Bytes, kind: Kind) {
        self.queued += message.len();
        let is_still_draining = self.has_overflowed && !self.queue.is_empty();
        self.has_overflowed = is_still_draining || self.queued >= MAX_FORWARDED_BYTES;
        self.queue.push_back((message, kind));
        self.is_last = false;
        self.blocked_since.get_or_insert_with(Instant::now);
        if self.queued >= MAX_OWN_BYTES && !self.lags() && self.congested_since.is_none() {
            self.congested_since = Some(Instant::now());
            self.taken = 0;
        }
    }

    /// Skips an application message for a lagging peer. The last skipped one is sent when it recovers, so that it sees the gap
    /// without Haves.
    pub(super) fn skip(&mut self, message: Bytes) {
        self.last_skipped = (self.flow == Flow::Blocking).then_some(message);
    }

    /// Watches the connection, since the peer is a neighbor now. If the connection is gone already, the link dials, and
    /// it ends if that fails.
    pub(super) fn keep(&mut self, peers: &Peers) {
        self.is_last = false;
        if matches!(self.state, SendState::None | SendState::Ended(_)) && !self.moves {
            self.connect(peers);
        }
    }

    fn connect(&mut self, peers: &Peers) {
        self.drop_stream();
        let peers = peers.clone();
        let peer = self.peer;
        let access = self.access.clone();
        self.state = SendState::Connecting(async move { access.connect(&peers, peer).await }.boxed());
    }

    /// Finishes the stream once the queue is drained.
    pub(super) fn finish(&mut self) {
        self.is_last = true;
        self.renews = false;
    }

    /// Begins another stream after the present message, if the proof of this one is of another period: an earlier one, or a later
    /// one if the clock was ahead.
    pub(super) fn renew(&mut self, unix_seconds: u64) {
        let is_open = matches!(self.state, SendState::Opening(_) | SendState::Open(_)) && !self.is_last;
        self.renews = is_open && self.period.is_some_and(|period| period != Period::at(unix_seconds));
    }

    /// Whether the peer's proof has been expired for longer than the grace period. Drops its streams with expired proofs.
    pub(super) fn is_unproven(&mut self, unix_seconds: u64) -> bool {
        let is_over = |period: Option<Period>| period.is_some_and(|period| stream_auth::is_over(period, unix_seconds));
        let is_unproven = is_over(self.proven);
        if is_unproven && self.unproven_since.get_or_insert_with(Instant::now).elapsed() < timers::PROOF_GRACE_PERIOD {
            return false;
        }
        self.unproven_since = None;
        // The stream after a dropped one has not been polled yet.
        if self.incoming.extract_if(.., |incoming| is_over(incoming.period)).count() > 0 {
            self.waker.wake_by_ref();
        }
        if is_unproven {
            self.proven = None;
        }
        is_unproven
    }

    /// Whether the peer has stopped reading, and no longer applies backpressure. That requires a topic with retransmission.
    pub(super) fn lags(&self) -> bool {
        self.access.retransmits() && self.blocked_since.is_some_and(|since| since.elapsed() > timers::LAG_TIMEOUT)
    }

    /// Whether the peer gets no messages to the swarm, and has to fetch them.
    pub(super) fn skips(&self) -> bool {
        let is_buffer_overrun = self.flow == Flow::Buffered && self.has_overflowed && self.is_unsent();
        self.lags() || self.flow.is_fetching() || is_buffer_overrun
    }

    /// Bytes that wait to be sent.
    pub(super) fn queued(&self) -> usize {
        self.queued
    }

    /// The same without the part of the first message that has been sent.
    pub(super) fn unsent(&self) -> usize {
        let begun = self.queue.front().filter(|_| !self.message.is_empty());
        self.queued - begun.map_or(0, |(first, _)| first.len().saturating_sub(self.message.len()))
    }

    pub(super) fn is_unsent(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(super) fn can_broadcast(&self) -> bool {
        self.queued - self.forwarded < MAX_OWN_BYTES || self.lags()
    }

    /// Whether the slowest neighbor's queue allows a broadcast. Messages to neighbors cannot be fetched, so they fill even one that skips.
    pub(super) fn allows_broadcast(&self) -> bool {
        let may_queue_more = self.flow != Flow::Blocking && self.queued < 2 * MAX_FORWARDED_BYTES;
        self.can_broadcast() || may_queue_more
    }

    pub(super) fn can_forward(&self) -> bool {
        self.queued < MAX_FORWARDED_BYTES || self.skips()
    }

    /// Whether the queue exceeds its hard limit.
    pub(super) fn is_overfull(&self) -> bool {
        self.queued > MAX_QUEUED_BYTES
    }

    /// Whether the peer has read little or nothing for too long. Call it regularly, since it also starts the next measurement.
    pub(super) fn is_stalled(&mut self) -> bool {
        // On a slow link, the rest of the stream takes long to arrive. The peer's reader has no part in that.
        if self.moves && matches!(self.state, SendState::Ended(_)) {
            self.congested_since = self.congested_since.map(|_| Instant::now());
            return false;
        }

        let is_long = |since: Option<Instant>| since.is_some_and(|since| since.elapsed() > timers::STALL_TIMEOUT);
        let is_congested = is_long(self.congested_since);
        let is_slow = is_congested
            && (self.taken < MIN_PROGRESS_BYTES || (self.taken < MAX_FORWARDED_BYTES && !self.can_forward()));
        if is_congested {
            self.congested_since = Some(Instant::now());
            self.taken = 0;
        }
        is_slow || is_long(self.blocked_since)
    }

    /// Whether a peer that [is stalled](Link::is_stalled) may only be behind a slow link. If so, the next measurement begins.
    ///
    /// QUIC grants credit in steps of 187 kB, and such a link can need more than `STALL_TIMEOUT` for one step. A peer that lags delays
    /// nobody, so it stays a neighbor while its connection carries data.
    pub(super) fn excuse_slow_link(&mut self, peers: &Peers) -> bool {
        let Some(established) = peers.connection_to(&self.peer).filter(|_| self.lags()) else { return false };
        let sent_bytes = established.connection.counters().sent_bytes;
        let is_sending = sent_bytes >= std::mem::replace(&mut self.sent_bytes, sent_bytes) + MIN_PROGRESS_BYTES as u64;
        let has_queue = self.is_congested(peers);
        if is_sending && has_queue {
            self.blocked_since = Some(Instant::now() - timers::LAG_TIMEOUT);
        }
        is_sending && has_queue
    }

    pub(super) fn is_congested(&self, peers: &Peers) -> bool {
        let delays = peers.connection_to(&self.peer).and_then(|established| established.connection.delays());
        delays.is_some_and(|delays| delays.congestion() == Congestion::Congested)
    }

    /// Whether the link waits for the peer to allow another stream. The peer may allow fewer streams than there are
    /// topics.
    pub(super) fn waits_for_a_stream(&self) -> bool {
        matches!(self.state, SendState::Opening(_))
    }

    pub(super) fn is_dialing(&self) -> bool {
        matches!(self.state, SendState::Connecting(_))
    }

    /// Whether something was sent to the peer that it may still answer.
    pub(super) fn has_begun(&self) -> bool {
        let is_opening_to_send = self.queued > 0 && matches!(self.state, SendState::Opening(_));
        matches!(self.state, SendState::Open(_)) || is_opening_to_send || self.moves
    }

    /// Whether nothing is in progress in either direction.
    pub(super) fn is_unused(&self) -> bool {
        matches!(self.state, SendState::None) && self.queue.is_empty() && self.incoming.is_empty()
    }

    /// Handles a stream that the peer opened. Returns false if the peer has too many.
    ///
    /// The streams of a connection are read one after the other, since the peer ends one before it opens the next. Otherwise a `Disconnect`
    /// on one stream could be taken for the response to a `Join` on the next.
    pub(super) fn receive_from(&mut self, mut incoming: Incoming, max_message_size: usize) -> bool {
        if self.incoming.iter().filter(|other| other.connection == incoming.connection).count() >= MAX_STREAMS {
            return false;
        }
        incoming.frames.decoder_mut().set_max_frame_length(self.access.max_frame(max_message_size));
        self.proven = self.proven.max(incoming.period);
        self.read_permit = self.access.permit(self.peer, Direction::Read);
        let key = |incoming: &Incoming| (incoming.connection, incoming.stream);
        let at = self.incoming.partition_point(|other| key(other) < key(&incoming));
        // There is hardly ever a second stream. A plain insert would allocate four.
        self.incoming.reserve_exact(1);
        self.incoming.insert(at, incoming);
        true
    }

    pub(super) fn take_incoming(&mut self) -> Vec<Incoming> {
        std::mem::take(&mut self.incoming)
    }

    /// Drops the queue and the outgoing stream.
    pub(super) fn reset(&mut self) {
        self.queue.clear();
        self.last_skipped = None;
        self.queued = 0;
        self.forwarded = 0;
        self.blocked_since = None;
        self.congested_since = None;
        self.drop_stream();
        self.refusals = 0;
        // The peer may come back with another version.
        self.reads_short_frames = false;
    }

    /// The next message of the peer. If the peer sends something that is not a message, its connection is closed.
    pub(super) fn poll_message(&mut self, peers: &Peers, max_message_size: usize, received: &Counter) -> Poll<Message> {
        let cx = &mut Context::from_waker(&self.waker);
        if let Some(permit) = &self.read_permit
            && !ready!(permit.poll(cx))
        {
            self.incoming.clear();
        }

        let mut at = 0;
        while at < self.incoming.len() {
            let incoming = &mut self.incoming[at];
            let connection = incoming.connection;
            let next = match incoming.first.take() {
                Some(first) => Poll::Ready(Some(Ok(first))),
                None => poll_frame(&mut incoming.frames, |bytes| received.add(bytes), cx),
            };
            pieces::fit_read_buffer(incoming.frames.read_buffer_mut(), next.is_ready());

            let previous = &mut incoming.previous;
            let restore = |frame| short_frames::restore(frame, previous).ok_or(io::ErrorKind::InvalidData.into());
            let next = next.map(|next| next.map(|frame| frame.and_then(restore)));
            match next {
                Poll::Ready(Some(Ok(frame))) => match frame::decode(&frame, self.access.max_received(max_message_size))
                {
                    // The sender has a larger `max_message_size`. Replication fetches the message.
                    Some(message) if frame::is_oversized(&message, frame.len(), max_message_size) => {
                        let bytes = frame.len();
                        tracing::debug!(target: "dtt::topic", bytes, "a frame above max_message_size is skipped");
                        continue;
                    }
                    Some(message) => {
                        self.reads_short_frames = frame::reads_short_frames(&frame).unwrap_or(self.reads_short_frames);
                        return Poll::Ready(message);
                    }
                    None => peers.refuse(&self.peer, connection),
                },
                Poll::Ready(Some(Err(error))) if error.kind() == io::ErrorKind::InvalidData => {
                    peers.refuse(&self.peer, connection);
                }
                Poll::Ready(Some(Err(error))) => {
                    tracing::debug!(target: "dtt::topic", peer = %self.peer.fmt_short(), %error, "a gossip stream failed");
                    self.interrupted = Some(incoming.frames.read_buffer_mut().split().freeze());
                }
                Poll::Ready(None) => {}
                Poll::Pending => {
                    at += self.incoming[at..].iter().take_while(|other| other.connection == connection).count();
                    continue;
                }
            }
            self.incoming.remove(at);
        }
        Poll::Pending
    }

    /// What has come of the next message. `None` if that is as much as at the last call.
    pub(super) fn take_partial_frame(&mut self) -> Option<&[u8]> {
        let buffers = self.incoming.iter().map(|incoming| &incoming.frames.read_buffer()[..]);
        let partial = buffers.max_by_key(|buffer| buffer.len()).unwrap_or_default();
        (std::mem::replace(&mut self.partial_bytes, partial.len()) != partial.len()).then_some(partial)
    }

    /// Writes the queue. Ready when the peer can no longer be reached.
    pub(super) fn poll_send(&mut self, peers: &Peers) -> Poll<()> {
        let waker = self.waker.clone();
        let cx = &mut Context::from_waker(&waker);
        loop {
            if let Some(Poll::Ready(is_there)) = self.ended.as_mut().map(|ended| ended.poll_unpin(cx))
                && !(is_there && self.reopen(peers))
            {
                return Poll::Ready(());
            }

            if self.replaced.take_if(|replaced| replaced.poll_unpin(cx).is_ready()).is_some() {
                self.moves = true;
            }

            match &mut self.state {
                SendState::None if self.queue.is_empty() => return Poll::Pending,
                SendState::None => self.connect(peers),
                SendState::Connecting(connection) => match ready!(connection.poll_unpin(cx)) {
                    Some(established) => self.open(established, peers),
                    None => return Poll::Ready(()),
                },
                SendState::Opening(stream) => match ready!(stream.poll_unpin(cx)) {
                    Some(stream) => self.state = SendState::Open(stream),
                    None => self.state = SendState::Broken,
                },
                SendState::Open(..) => match ready!(self.poll_write(cx)) {
                    Ok(()) if self.renews && !self.moves && !self.reopen(peers) => return Poll::Ready(()),
                    Ok(()) if self.is_leaving => self.elicit_ack(peers),
                    Ok(()) => {}
                    Err(_) if self.write_permit.as_ref().is_some_and(|it| it.poll(cx) == Poll::Ready(false)) => {
                        return Poll::Ready(());
                    }
                    // The peer wants no more of this stream.
                    Err(WriteError::Stopped) if self.reopen(peers) => {}
                    Err(WriteError::Stopped) => return Poll::Ready(()),
                    Err(WriteError::Lost) => self.state = SendState::Broken,
                },
                SendState::Broken => return Poll::Pending,
                SendState::Ended(_) if !self.queue.is_empty() && !self.moves => self.drop_stream(),
                SendState::Ended(acknowledged) => {
                    // The peer reads two connections side by side, so a stream that moves must not overtake its first part.
                    ready!(acknowledged.poll_unpin(cx));
                    if !self.moves || self.is_last {
                        self.drop_stream();
                    } else if !self.reopen(peers) {
                        return Poll::Ready(());
                    }
                }
            }
        }
    }

    /// Writes until nothing waits. Ready when the stream has ended or cannot go on.
    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), WriteError>> {
        loop {
            // The header goes out at once, since the peer's later streams wait for it.
            if let Some(permit) = self.write_permit.as_ref().filter(|_| self.header.is_empty())
                && !ready!(permit.poll(cx))
            {
                return Poll::Ready(Err(WriteError::Stopped));
            }

            if self.header.is_empty() && self.message.is_empty() {
                pieces::join_first_frames(&mut self.queue);
                if self.needs_separation() {
                    self.separated_at = Some(Instant::now());
                    self.renews = true;
                }
                if self.renews || self.moves {
                    break;
                }
                match self.queue.front() {
                    Some((front, kind)) => {
                        self.message = match self.reads_short_frames {
                            true => short_frames::shorten(front, &mut self.previous),
                            false => front.clone(),
                        };
                        let written = self.since_essential.map(|written| written.saturating_add(front.len()));
                        self.since_essential = if *kind == Kind::Essential { Some(0) } else { written };
                    }
                    None if self.is_last => break,
                    None => return Poll::Pending,
                }
            }

            let SendState::Open(stream) = &mut self.state else { return Poll::Pending };
            let is_message = self.header.is_empty();
            let part = if is_message { &mut self.message } else { &mut self.header };
            let written = ready!(stream.poll_write(cx, part))?;
            part.advance(written);
            self.taken += written;
            self.refusals = 0;

            if is_message && self.message.is_empty() {
                let (sent, kind) = self.queue.pop_front().unwrap_or_default();
                self.queued -= sent.len();
                if kind == Kind::Forwarded {
                    self.forwarded -= sent.len();
                }
                if let Some(last) = self.last_skipped.take() {
                    self.queued += last.len();
                    self.queue.push_back((last, Kind::Repairable));
                }
                self.congested_since = self.congested_since.filter(|_| self.queued >= MAX_OWN_BYTES);
            }
            // A header alone makes nobody wait.
            self.blocked_since = (self.queued > 0).then(Instant::now);
        }

        if let SendState::Open(mut stream) = std::mem::replace(&mut self.state, SendState::None) {
            self.state = SendState::Ended(stream.finish());
        }
        Poll::Ready(Ok(()))
    }

    fn elicit_ack(&mut self, peers: &Peers) {
        self.state = match std::mem::replace(&mut self.state, SendState::None) {
            SendState::Ended(acknowledged) => {
                SendState::Ended(peers.clone().elicit_ack(self.peer, acknowledged).boxed())
            }
            state => state,
        };
    }

    /// Begins another stream on an established connection. Returns false if there is none, or if the peer refuses streams.
    fn reopen(&mut self, peers: &Peers) -> bool {
        self.refusals += 1;
        let established = peers.connection_to(&self.peer).filter(|_| self.refusals < MAX_REFUSALS);
        self.drop_stream();
        let Some(established) = established else { return false };
        self.open(established, peers);
        true
    }

    fn open(&mut self, established: Established, peers: &Peers) {
        let connection = established.connection.clone();
        self.replaced = Some(established.replaced().boxed());
        self.ended = Some(established.ended().boxed());
        self.write_permit = self.access.permit(self.peer, Direction::Write);
        self.renews = false;

        let Some((header, period)) = self.access.header(&self.topic, &connection, peers) else {
            self.state = SendState::Broken;
            return;
        };
        self.header = framed(&header);
        self.message = Bytes::new();
        self.previous = PreviousEnvelope::default();
        self.period = period;
        self.since_essential = None;
        if peers.own_link().may_slow_down(&connection) {
            self.state_weakness();
        }

        let stream = async move { connection.open_uni().await };
        self.state = SendState::Opening(stream.boxed());
    }

    /// A join is queued before its dial, and only that dial's handshake shows that this node's link may be weak.
    fn state_weakness(&mut self) {
        for (frame, _) in self.queue.iter_mut().filter(|(_, kind)| *kind == Kind::Essential) {
            if let Some(join) = frame::as_weak_join(frame) {
                self.queued = self.queued - frame.len() + join.len();
                *frame = join;
            }
        }
    }

    fn drop_stream(&mut self) {
        self.state = SendState::None;
        self.ended = None;
        self.replaced = None;
        self.moves = false;
    }
}

#[cfg(test)]
mod tests;
