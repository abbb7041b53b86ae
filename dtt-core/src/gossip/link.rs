//! The link between one topic on this node and one peer: messages that wait to be sent, and the streams on which the
//! peer sends.

use std::{
    collections::VecDeque,
    io,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Buf, Bytes};
use futures_util::{FutureExt, StreamExt, future::BoxFuture};
use iroh::EndpointId;
use iroh_gossip::proto::TopicId;

use super::{
    frame::{self, Incoming, Message},
    plumtree::MAX_PUSH,
};
use crate::{
    base::{
        connection::{SendStream, WriteError},
        time::Instant,
    },
    peers::{Established, Peers, StreamAuth, framed, stream_auth, tunneling},
    wire::v2::Period,
};

/// A peer that has taken nothing for this long is not waited for. QUIC grants credit in eighths of the stream window, so that is also
/// one that takes less than 52 kB/s. With the time between two checks, it is less than the default `broadcast_timeout`.
const LAGS: Duration = Duration::from_secs(3);
/// Bytes that may wait for a peer, beside forwarded messages. If there are more, this node's own broadcasts wait too.
const BROADCASTS: usize = 64 * 1024;
/// Bytes that may wait for a neighbor. If there are more, nothing is taken from the other neighbors: their messages are
/// what waits.
const FORWARDED: usize = 1024 * 1024;
/// If more bytes than this wait, the peer has asked for more than it takes, and it is let go at once.
const MOST: usize = 4 * 1024 * 1024;
/// A peer that takes too little for this long is let go. QUIC notices a dead node much earlier.
const STALLED: Duration = Duration::from_secs(30);
/// Fewer bytes than this in that time are too little, if a lot waits.
const LITTLE: usize = 32 * 1024;
/// How long a peer whose proof counts no more may take to prove anew that it is a member. This time does not pass while
/// the computer sleeps: two processes that wake up together renew their streams first.
const UNPROVEN: Duration = Duration::from_secs(if cfg!(test) { 5 } else { 120 });
/// Streams in a row that a peer may refuse, and streams that it may have open on a connection.
const REFUSALS: u32 = 3;
const STREAMS: usize = 64;

/// How messages get to the peer.
enum Way {
    None,
    Connecting(BoxFuture<'static, Option<Established>>),
    Opening(BoxFuture<'static, Option<SendStream>>),
    Open(SendStream),
    /// The stream has ended. The future is ready when the peer has received all of it.
    Ended(BoxFuture<'static, ()>),
    /// The connection has ended, and `Link::ended` is about to say so.
    Broken,
}

pub(crate) struct Link {
    topic: TopicId,
    /// A private topic has one.
    auth: Option<StreamAuth>,
    /// The period of the stream's proof, if the topic is private, and whether another stream has to follow.
    period: Option<Period>,
    renews: bool,
    /// The last period for which the peer has proven that it is a member, and since when that counts no more.
    proven: Option<Period>,
    unproven_since: Option<Instant>,
    peer: EndpointId,
    way: Way,
    /// Ready when the connection in use has ended. The value tells whether the peer may still be there.
    ended: Option<BoxFuture<'static, bool>>,
    /// Each message, and whether it is forwarded.
    queue: VecDeque<(Bytes, bool)>,
    /// Bytes in the queue, and those of forwarded messages among them.
    queued: usize,
    forwarded: usize,
    /// The last message that was not sent because the peer lagged.
    left_out: Option<Bytes>,
    /// The unsent rest of the stream's header, and of the queue's first message.
    header: Bytes,
    message: Bytes,
    /// Whether the stream ends when everything has been sent.
    is_last: bool,
    /// Since when something waits; since when so much waits that others wait for this peer; and bytes that the peer has
    /// taken since the latter.
    waits_since: Option<Instant>,
    delays_since: Option<Instant>,
    taken: usize,
    refusals: u32,
    incoming: Vec<Incoming>,
}

impl Link {
    pub(crate) fn new(topic: TopicId, auth: Option<StreamAuth>, peer: EndpointId) -> Self {
        Self {
            topic,
            auth,
            period: None,
            renews: false,
            proven: None,
            unproven_since: None,
            peer,
            way: Way::None,
            ended: None,
            queue: VecDeque::new(),
            queued: 0,
            forwarded: 0,
            left_out: None,
            header: Bytes::new(),
            message: Bytes::new(),
            is_last: false,
            waits_since: None,
            delays_since: None,
            taken: 0,
            refusals: 0,
            incoming: Vec::new(),
        }
    }

    pub(crate) fn send(&mut self, message: Bytes) {
        self.enqueue(message, false);
    }

    /// Sends another author's message. Those do not hold this node's broadcasts up, or a fast author would silence all forwarders.
    pub(crate) fn forward(&mut self, message: Bytes) {
        self.forwarded += message.len();
        self.enqueue(message, true);
    }

    fn enqueue(&mut self, message: Bytes, is_forwarded: bool) {
        self.queued += message.len();
        self.queue.push_back((message, is_forwarded));
        self.is_last = false;
        self.waits_since.get_or_insert_with(Instant::now);
        if self.queued >= BROADCASTS && !self.lags() && self.delays_since.is_none() {
            (self.delays_since, self.taken) = (Some(Instant::now()), 0);
        }
    }

    /// Does not send a message of a program, since the peer lags. The peer gets the last one of them when it takes something
    /// again: its number shows how many the peer lacks.
    pub(crate) fn leave_out(&mut self, message: Bytes) {
        self.left_out = Some(message);
    }

    /// Watches the connection, since the peer is a neighbor now. If the connection is gone already, the link dials, and
    /// it ends if that fails.
    pub(crate) fn keep(&mut self, peers: &Peers) {
        self.is_last = false;
        if matches!(self.way, Way::None | Way::Ended(_)) {
            self.connect(peers);
        }
    }

    fn connect(&mut self, peers: &Peers) {
        self.lose_way();
        let (peers, peer, auth) = (peers.clone(), self.peer, self.auth.clone());
        self.way = Way::Connecting(async move { tunneling::connect(&peers, peer, auth.as_ref()).await }.boxed());
    }

    /// Ends the stream after what waits: the topic has nothing more to say to the peer.
    pub(crate) fn finish(&mut self) {
        (self.is_last, self.renews) = (true, false);
    }

    /// Begins another stream after the present message, if the proof of this one is of another period: an earlier one, or a later
    /// one if the clock was ahead.
    pub(crate) fn renew(&mut self, unix_seconds: u64) {
        let stands = matches!(self.way, Way::Opening(_) | Way::Open(_)) && !self.is_last;
        self.renews = stands && self.period.is_some_and(|period| period != Period::at(unix_seconds));
    }

    /// Whether the peer has not proven for too long that it is a member. Drops its streams whose proofs are too old.
    pub(crate) fn is_unproven(&mut self, unix_seconds: u64) -> bool {
        let is_over = |period: Option<Period>| period.is_some_and(|period| stream_auth::is_over(period, unix_seconds));
        let is_unproven = is_over(self.proven);
        if is_unproven && self.unproven_since.get_or_insert_with(Instant::now).elapsed() < UNPROVEN {
            return false;
        }
        self.unproven_since = None;
        self.incoming.retain(|incoming| !is_over(incoming.period));
        if is_unproven {
            self.proven = None;
        }
        is_unproven
    }

    /// Whether the peer takes nothing at all, and nobody waits for it anymore. A member of a private topic notices what it
    /// missed, and asks for it.
    pub(crate) fn lags(&self) -> bool {
        self.auth.as_ref().is_some_and(StreamAuth::repairs)
            && self.waits_since.is_some_and(|since| since.elapsed() > LAGS)
    }

    /// Bytes that wait to be sent.
    pub(crate) fn queued(&self) -> usize {
        self.queued
    }

    /// The same without the part of the first message that has been sent.
    pub(crate) fn unsent(&self) -> usize {
        let begun = self.queue.front().filter(|_| !self.message.is_empty());
        self.queued - begun.map_or(0, |(first, _)| first.len().saturating_sub(self.message.len()))
    }

    pub(crate) fn is_unsent(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(crate) fn has_room_for_broadcasts(&self) -> bool {
        self.queued - self.forwarded < BROADCASTS || self.lags()
    }

    pub(crate) fn has_room_for_others(&self) -> bool {
        self.queued < FORWARDED || self.lags()
    }

    /// Whether the peer has asked for more than it takes.
    pub(crate) fn is_overfull(&self) -> bool {
        self.queued > MOST
    }

    /// Whether the peer has taken nothing, or very little, for long. The member has to ask this regularly: an answer
    /// may begin a new period.
    pub(crate) fn is_stalled(&mut self) -> bool {
        let is_long = |since: Option<Instant>| since.is_some_and(|since| since.elapsed() > STALLED);
        let delays = is_long(self.delays_since);
        let takes_little = delays && (self.taken < LITTLE || (self.taken < FORWARDED && !self.has_room_for_others()));
        if delays {
            (self.delays_since, self.taken) = (Some(Instant::now()), 0);
        }
        takes_little || is_long(self.waits_since)
    }

    /// Whether the link waits for the peer to allow another stream. The peer may allow fewer streams than there are
    /// topics.
    pub(crate) fn waits_for_a_stream(&self) -> bool {
        matches!(self.way, Way::Opening(_))
    }

    /// Whether something was sent to the peer that it may still answer.
    pub(crate) fn has_begun(&self) -> bool {
        matches!(self.way, Way::Open(_)) || self.queued > 0 && matches!(self.way, Way::Opening(_))
    }

    /// Whether nothing is under way in either direction.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.way, Way::None) && self.queue.is_empty() && self.incoming.is_empty()
    }

    /// Takes in a stream that the peer opened. Returns false if the peer has too many.
    ///
    /// The streams of a connection are read one after the other, since the peer ends one before it opens the next.
    /// Otherwise a farewell on one stream could be taken for an answer to a greeting on the next.
    pub(crate) fn receive_from(&mut self, mut incoming: Incoming, max_message_size: usize) -> bool {
        if self.incoming.iter().filter(|other| other.connection == incoming.connection).count() >= STREAMS {
            return false;
        }
        if self.auth.is_some() {
            incoming.frames.decoder_mut().set_max_frame_length(max_message_size + MAX_PUSH);
        }
        self.proven = self.proven.max(incoming.period);
        let key = |incoming: &Incoming| (incoming.connection, incoming.stream);
        let at = self.incoming.partition_point(|other| key(other) < key(&incoming));
        // There is hardly ever a second stream. A plain insert would make room for four.
        self.incoming.reserve_exact(1);
        self.incoming.insert(at, incoming);
        true
    }

    pub(crate) fn take_incoming(&mut self) -> Vec<Incoming> {
        std::mem::take(&mut self.incoming)
    }

    /// Drops what waits, and the stream.
    pub(crate) fn reset(&mut self) {
        self.queue.clear();
        self.left_out = None;
        (self.queued, self.forwarded, self.waits_since, self.delays_since) = (0, 0, None, None);
        self.lose_way();
        self.refusals = 0;
    }

    /// The next message of the peer. If the peer sends something that is not a message, its connection is closed.
    pub(crate) fn poll_message(
        &mut self,
        peers: &Peers,
        max_message_size: usize,
        cx: &mut Context<'_>,
    ) -> Poll<Message> {
        let mut at = 0;
        while at < self.incoming.len() {
            let incoming = &mut self.incoming[at];
            let connection = incoming.connection;
            let next = match incoming.first.take() {
                Some(first) => Poll::Ready(Some(Ok(first))),
                None => incoming.frames.poll_next_unpin(cx),
            };
            match next {
                Poll::Ready(Some(Ok(frame))) => match frame::decode(&frame, max_message_size) {
                    Some(message) => return Poll::Ready(message),
                    None => peers.refuse(&self.peer, connection),
                },
                Poll::Ready(Some(Err(error))) if error.kind() == io::ErrorKind::InvalidData => {
                    peers.refuse(&self.peer, connection);
                }
                Poll::Ready(Some(Err(_)) | None) => {}
                Poll::Pending => {
                    at += self.incoming[at..].iter().take_while(|other| other.connection == connection).count();
                    continue;
                }
            }
            self.incoming.remove(at);
        }
        Poll::Pending
    }

    /// Sends what waits. Ready when the peer can no longer be reached.
    pub(crate) fn poll_send(&mut self, peers: &Peers, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            if let Some(Poll::Ready(is_there)) = self.ended.as_mut().map(|ended| ended.poll_unpin(cx))
                && !(is_there && self.reopen(peers))
            {
                return Poll::Ready(());
            }
            match &mut self.way {
                Way::None if self.queue.is_empty() => return Poll::Pending,
                Way::None => self.connect(peers),
                Way::Connecting(connection) => match ready!(connection.poll_unpin(cx)) {
                    Some(established) => self.open(established, peers),
                    None => return Poll::Ready(()),
                },
                Way::Opening(stream) => match ready!(stream.poll_unpin(cx)) {
                    Some(stream) => self.way = Way::Open(stream),
                    None => self.way = Way::Broken,
                },
                Way::Open(..) => match ready!(self.poll_write(cx)) {
                    Ok(()) if self.renews && !self.reopen(peers) => return Poll::Ready(()),
                    Ok(()) => {}
                    // The peer wants no more of this stream.
                    Err(WriteError::Stopped) if self.reopen(peers) => {}
                    Err(WriteError::Stopped) => return Poll::Ready(()),
                    Err(_) => self.way = Way::Broken,
                },
                Way::Broken => return Poll::Pending,
                Way::Ended(_) if !self.queue.is_empty() => self.lose_way(),
                Way::Ended(acknowledged) => {
                    ready!(acknowledged.poll_unpin(cx));
                    self.lose_way();
                }
            }
        }
    }

    /// Writes until nothing waits. Ready when the stream has ended or cannot go on.
    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), WriteError>> {
        let Way::Open(stream) = &mut self.way else { return Poll::Pending };
        loop {
            if self.header.is_empty() && self.message.is_empty() {
                if self.renews {
                    break;
                }
                match self.queue.front() {
                    Some((front, _)) => self.message = front.clone(),
                    None if self.is_last => break,
                    None => return Poll::Pending,
                }
            }
            let is_message = self.header.is_empty();
            let part = if is_message { &mut self.message } else { &mut self.header };
            let written = ready!(stream.poll_write(cx, part))?;
            part.advance(written);
            self.taken += written;
            self.refusals = 0;
            if is_message && self.message.is_empty() {
                let (sent, is_forwarded) = self.queue.pop_front().unwrap_or_default();
                self.queued -= sent.len();
                self.forwarded -= if is_forwarded { sent.len() } else { 0 };
                if let Some(last) = self.left_out.take() {
                    self.queued += last.len();
                    self.queue.push_back((last, false));
                }
                self.delays_since = self.delays_since.filter(|_| self.queued >= BROADCASTS);
            }
            // A header alone makes nobody wait.
            self.waits_since = (self.queued > 0).then(Instant::now);
        }
        if let Way::Open(mut stream) = std::mem::replace(&mut self.way, Way::None) {
            self.way = Way::Ended(stream.finish());
        }
        Poll::Ready(Ok(()))
    }

    /// Begins another stream on a connection that stands. Returns false if there is none, or if the peer refuses
    /// streams.
    fn reopen(&mut self, peers: &Peers) -> bool {
        self.refusals += 1;
        let established = peers.connection_to(&self.peer).filter(|_| self.refusals < REFUSALS);
        self.lose_way();
        let reopens = established.is_some();
        established.into_iter().for_each(|established| self.open(established, peers));
        reopens
    }

    fn open(&mut self, established: Established, peers: &Peers) {
        let connection = established.connection.clone();
        self.ended = Some(established.ended().boxed());
        self.renews = false;
        self.period = self.auth.is_some().then(|| Period::at(peers.unix_seconds()));
        let header = match (&self.auth, self.period) {
            (Some(auth), Some(period)) => auth.header(&connection, peers.endpoint().id(), period),
            _ => Some(*self.topic.as_bytes()),
        };
        let Some(header) = header else {
            self.way = Way::Broken;
            return;
        };
        (self.header, self.message) = (framed(&header), Bytes::new());
        let stream = async move { connection.open_uni().await };
        self.way = Way::Opening(stream.boxed());
    }

    fn lose_way(&mut self) {
        (self.way, self.ended) = (Way::None, None);
    }
}

#[cfg(test)]
mod tests;
