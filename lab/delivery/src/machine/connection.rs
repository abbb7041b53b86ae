//! A connection as QUIC gives it to the engine: reliable and in order, as long as its two processes reach each other. Otherwise packets
//! wait, until it times out.

use std::{
    collections::VecDeque,
    fmt,
    future::poll_fn,
    io,
    pin::Pin,
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Buf, Bytes};
use dtt_core::{
    EndpointId,
    simulation::{
        Closed, Connection, Counters, Delays, Path, RecvStream, SendStream, Sink, Transport, WeakTransport, WriteError,
        tunnel_address,
    },
};
use futures_util::{FutureExt, future::BoxFuture};
use iroh::TransportAddr;
use tokio::{
    io::{AsyncRead, ReadBuf},
    sync::{Notify, oneshot, watch},
    time::{Instant, Sleep, sleep_until, timeout},
};

use super::{
    lock,
    network::{Socket, Status},
    stream::{Inbound, Pipe, WINDOW},
    tampering::Rewriter,
    weak_link::{Line, PACKET, Unsent},
};

/// iroh's idle timeout of a path.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The time between the probes of a silent peer. It doubles in QUIC, but only their presence matters here.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// 100 Mbit/s.
const PER_BYTE: Duration = Duration::from_nanos(80);
/// Bytes that a stream sends in one turn on a slow link. QUIC puts small writes into one packet, so those of one instant share a turn.
const TURN: usize = 4800;

type SharedPipe = Arc<Mutex<Pipe>>;

enum Packet {
    OpenUni(u64, SharedPipe),
    OpenBi(SharedPipe, SharedPipe),
    Data(SharedPipe, Bytes),
    End(SharedPipe, bool),
    Stop(SharedPipe),
    Datagram(Bytes),
    /// It names the time at which the newest acknowledged packet was sent.
    Ack(Instant),
    Close(Bytes),
}

/// What one end of a connection has, also after its handles are gone.
struct Side {
    socket: Arc<Socket>,
    is_tunneled: bool,
    /// What a packet takes beside the network's delay.
    distance: Duration,
    id: EndpointId,
    /// Its number among the contacts of the network.
    contact: usize,
    /// Packets on their way here, each with the times of its sending and of its arrival.
    in_flight: Mutex<VecDeque<(Instant, Instant, Packet)>>,
    round_trips: Mutex<RoundTrips>,
    sent: Notify,
    /// The bytes and ends of streams that wait at the other end for a weak link, by the address of their pipe.
    unsent: Mutex<Unsent<usize, Packet>>,
    written: Notify,
    closed: watch::Sender<Option<Closed>>,
    counters: Mutex<Counters>,
    pipes: Mutex<Vec<Weak<Mutex<Pipe>>>>,
    uni: Inbound<(u64, SharedPipe)>,
    bi: Inbound<(SharedPipe, SharedPipe)>,
    datagrams: Inbound<Bytes>,
}

/// What one end has measured.
#[derive(Default)]
struct RoundTrips {
    /// When the last acknowledgment came, and its round trip.
    latest: Option<(Instant, Duration)>,
    /// The average of the time that weak links have added.
    smoothed_queue: Duration,
    last_sent: Option<Instant>,
    unanswered_since: Option<Instant>,
}

/// The handle of one end. Its streams hold it, too.
pub(super) struct End {
    this: Weak<Self>,
    id: usize,
    is_client: bool,
    own: Arc<Side>,
    peer: Arc<Side>,
}

impl fmt::Debug for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {}", self.id)
    }
}

impl Side {
    fn is_closed(&self) -> bool {
        self.closed.borrow().is_some()
    }

    fn end(&self, reason: Closed) {
        if !self.is_closed() {
            self.socket.network.close_contact(self.contact);
            self.closed.send_replace(Some(reason));
            lock(&self.pipes).iter().filter_map(Weak::upgrade).for_each(|pipe| lock(&pipe).wake());
        }
    }

    fn weak_lines(&self, from: &Self) -> Vec<Arc<Line>> {
        self.socket.network.weak_lines(from.socket.machine, self.socket.machine)
    }

    /// Takes a packet that the other end has written.
    fn accept(&self, from: &Self, packet: Packet) {
        if self.weak_lines(from).is_empty() {
            return self.enqueue(from, packet);
        }

        let mut unsent = lock(&self.unsent);
        match packet {
            Packet::Data(pipe, mut bytes) => {
                let packets = unsent.of_stream(address_of(&pipe));
                // QUIC fills a packet with several writes.
                if let Some(Packet::Data(_, last)) = packets.back_mut() {
                    let added = bytes.split_to(bytes.len().min(PACKET - last.len()));
                    *last = [&last[..], &added].concat().into();
                }
                while !bytes.is_empty() {
                    packets.push_back(Packet::Data(pipe.clone(), bytes.split_to(bytes.len().min(PACKET))));
                }
            }
            Packet::End(ref pipe, true) => unsent.of_stream(address_of(pipe)).push_back(packet),
            Packet::End(ref pipe, false) => {
                unsent.discard(&address_of(pipe));
                self.enqueue(from, packet);
            }
            _ => self.enqueue(from, packet),
        }
        self.written.notify_one();
    }

    /// Moves the streams' packets of `from` onto the weak links as those have room.
    async fn transmit(self: Arc<Self>, from: Arc<Self>) {
        let mut changed = self.socket.network.changed.subscribe();
        loop {
            if lock(&self.unsent).is_empty() {
                self.written.notified().await;
                continue;
            }
            // QUIC goes on probing a peer that acknowledges nothing.
            let is_reached = |(): &()| self.socket.reaches(&from.socket, self.is_tunneled);
            while timeout(PROBE_INTERVAL, changed.wait_for(is_reached)).await.is_err() {
                lock(&from.counters).sent += 1;
            }
            for line in self.weak_lines(&from) {
                line.wait_for_room().await;
            }
            let packet = lock(&self.unsent).pop();
            if let Some(packet) = packet {
                self.enqueue(&from, packet);
            }
        }
    }

    /// Sends a packet of the other end.
    fn enqueue(&self, from: &Self, packet: Packet) {
        let size = if let Packet::Data(_, bytes) = &packet { bytes.len() as u32 } else { 0 };
        let mut counters = lock(&from.counters);
        counters.sent += u64::from(matches!(packet, Packet::Data(..) | Packet::End(..) | Packet::Datagram(_)));
        counters.stream += u64::from(matches!(packet, Packet::Data(..) | Packet::End(..)));
        counters.datagrams += u64::from(matches!(packet, Packet::Datagram(_)));

        counters.sent_bytes += u64::from(size);
        if matches!(packet, Packet::Data(..) | Packet::End(..) | Packet::Datagram(_)) {
            let mut round_trips = lock(&from.round_trips);
            round_trips.last_sent = Some(Instant::now());
            round_trips.unanswered_since.get_or_insert_with(Instant::now);
        }

        let mut passed_at = Instant::now();
        // QUIC has no packet that only opens a stream.
        if !matches!(packet, Packet::OpenUni(..) | Packet::OpenBi(..)) {
            for line in self.weak_lines(from) {
                passed_at = line.occupy(passed_at, size as usize);
            }
        }

        let mut in_flight = lock(&self.in_flight);
        let hops = if self.is_tunneled { 2 } else { 1 };
        let earliest = passed_at + self.distance + (0..hops).map(|_| self.socket.network.latency()).sum::<Duration>();
        let at = in_flight.back().map_or(earliest, |(_, last, _)| earliest.max(*last)) + PER_BYTE * size;
        in_flight.push_back((Instant::now(), at, packet));
        self.sent.notify_one();
    }

    /// Carries the packets of `from` here.
    async fn carry(self: Arc<Self>, from: Arc<Self>) {
        let network = &self.socket.network;
        let mut changed = network.changed.subscribe();
        while !self.is_closed() {
            if !self.socket.reaches(&from.socket, self.is_tunneled) {
                if lock(&self.socket.state).status != Status::Killed {
                    network.note_failure(network.begin_attempt(), self.socket.machine, from.id);
                }
                let since = Instant::now();
                let healed = changed.wait_for(|()| self.socket.reaches(&from.socket, self.is_tunneled));
                let has_healed = timeout(IDLE_TIMEOUT, healed).await.is_ok();
                network.note_silence(self.socket.machine, from.id, since);
                if !has_healed {
                    return self.end(Closed::Lost);
                }
            }
            let next = lock(&self.in_flight).front().map(|(_, at, _)| *at);
            match next {
                Some(at) if at > Instant::now() => sleep_until(at).await,
                Some(_) => {
                    network.processor.work(1).await;
                    self.take_packets(&from);
                }
                None if from.is_closed() => return self.end(Closed::Lost),
                None => tokio::select! {
                    () = self.sent.notified() => {}
                    _ = changed.changed() => {}
                },
            }
        }
    }

    fn take_packets(&self, from: &Self) {
        let (now, mut to_acknowledge) = (Instant::now(), None);
        loop {
            let Some((sent_at, _, packet)) = lock(&self.in_flight).pop_front_if(|(_, at, _)| *at <= now) else {
                break;
            };
            let mut counters = lock(&self.counters);
            if matches!(packet, Packet::Data(..) | Packet::End(..) | Packet::Datagram(_)) {
                to_acknowledge = Some(sent_at);
                counters.received += 1;
                counters.stream += u64::from(!matches!(packet, Packet::Datagram(_)));
            }
            let change = |pipe: &SharedPipe, change: &dyn Fn(&mut Pipe)| {
                change(&mut lock(pipe));
                lock(pipe).wake();
            };
            match packet {
                Packet::OpenUni(number, pipe) => self.uni.push((number, pipe)),
                Packet::OpenBi(receive, send) => self.bi.push((send, receive)),
                Packet::Data(pipe, bytes) => {
                    counters.received_bytes += bytes.len() as u64;
                    lock(&self.socket.state).received += bytes.len() as u64;
                    change(&pipe, &|pipe| pipe.chunks.push_back(bytes.clone()));
                }
                Packet::End(pipe, is_finished) => {
                    change(&pipe, &|pipe| pipe.end = Some(is_finished));
                    drop(counters);
                    from.enqueue(self, Packet::Stop(pipe));
                }
                Packet::Stop(pipe) => {
                    lock(&from.unsent).discard(&address_of(&pipe));
                    change(&pipe, &|pipe| pipe.is_stopped = true);
                }
                Packet::Datagram(bytes) => self.datagrams.push(bytes),
                Packet::Ack(sent_at) => {
                    counters.acks += 1;
                    self.note_ack(from, sent_at);
                }
                Packet::Close(reason) => return self.end(Closed::ByPeer(reason)),
            }
        }
        if let Some(sent_at) = to_acknowledge {
            from.enqueue(self, Packet::Ack(sent_at));
        }
    }

    fn note_ack(&self, from: &Self, sent_at: Instant) {
        let mut round_trips = lock(&self.round_trips);
        let is_answered = round_trips.last_sent <= Some(sent_at);
        round_trips.unanswered_since = (!is_answered).then(Instant::now);

        // After an outage, QUIC measures with a new packet. Here the old ones arrive, so only the present queues count.
        let lines = self.weak_lines(from).into_iter().chain(from.weak_lines(self));
        let longest_queue: Duration = lines.map(|line| line.full_queue()).sum();
        let queue = sent_at.elapsed().saturating_sub(self.least_round_trip()).min(longest_queue);
        round_trips.latest = Some((Instant::now(), self.least_round_trip() + queue));
        round_trips.smoothed_queue = (round_trips.smoothed_queue * 7 + queue) / 8;
    }

    fn least_round_trip(&self) -> Duration {
        2 * self.distance + self.socket.network.delay * if self.is_tunneled { 4 } else { 2 }
    }
}

impl End {
    /// The client's end and the server's.
    pub(super) fn pair(ends: [(Arc<Socket>, EndpointId); 2], is_tunneled: bool) -> [Arc<Self>; 2] {
        let id = ends[0].0.network.next_id();
        let distance = ends[0].0.network.distance(ends[0].0.machine, ends[1].0.machine);
        let machines = [ends[0].0.machine, ends[1].0.machine];
        let [client, server] = ends.map(|(socket, id)| {
            let peer = if socket.machine == machines[0] { machines[1] } else { machines[0] };
            Arc::new(Side {
                contact: socket.network.open_contact(socket.machine, peer),
                socket,
                is_tunneled,
                distance,
                id,
                in_flight: Mutex::default(),
                round_trips: Mutex::default(),
                sent: Notify::new(),
                unsent: Mutex::default(),
                written: Notify::new(),
                closed: watch::Sender::new(None),
                counters: Mutex::default(),
                pipes: Mutex::default(),
                uni: Inbound::default(),
                bi: Inbound::default(),
                datagrams: Inbound::default(),
            })
        });
        [(true, client.clone(), server.clone()), (false, server, client)].map(|(is_client, own, peer)| {
            tokio::spawn(own.clone().carry(peer.clone()));
            let ends = futures_util::future::select(closed(&own), closed(&peer));
            tokio::spawn(futures_util::future::select(ends, own.clone().transmit(peer.clone()).boxed()).map(drop));
            Arc::new_cyclic(|this| Self { this: this.clone(), id, is_client, own, peer })
        })
    }

    /// The handshake measures the first round trip, of which weak links have taken this much.
    pub(super) fn set_first_queue(&self, queue: Duration) {
        lock(&self.own.round_trips).smoothed_queue = queue;
    }

    fn send(&self, packet: Packet) {
        if !self.own.is_closed() {
            self.peer.accept(&self.own, packet);
        }
    }

    fn close_with(&self, reason: &[u8]) {
        self.send(Packet::Close(Bytes::copy_from_slice(reason)));
        self.own.end(Closed::Locally);
    }

    fn half(&self, pipe: SharedPipe) -> Half {
        let mut pipes = lock(&self.own.pipes);
        pipes.retain(|pipe| pipe.strong_count() > 0);
        pipes.push(Arc::downgrade(&pipe));
        Half { end: self.this.upgrade().expect("somebody calls it"), pipe }
    }

    fn writer(&self, pipe: SharedPipe, request: Option<SharedPipe>) -> SendStream {
        let is_response = request.as_ref().is_some_and(|request| !Arc::ptr_eq(request, &pipe));
        let rewriter = lock(&self.own.socket.state).tamper.clone().map(|tamper| Rewriter::new(tamper, is_response));
        lock(&pipe).has_wrong_header = rewriter.as_ref().is_some_and(|it| it.place.has_wrong_header);
        Box::new(Writer { half: self.half(pipe), has_ended: false, request, rewriter, turn: None, admission: None })
    }

    fn reader(&self, pipe: SharedPipe) -> RecvStream {
        Box::new(Reader(self.half(pipe)))
    }

    async fn unless_closed<T>(&self, next: impl Future<Output = Option<T>>) -> Option<T> {
        tokio::select! {
            biased;
            next = next => next,
            _ = self.closed() => None,
        }
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.close_with(b"");
    }
}

impl Transport for End {
    fn id(&self) -> usize {
        self.id
    }

    fn remote_id(&self) -> EndpointId {
        self.peer.id
    }

    fn is_client(&self) -> bool {
        self.is_client
    }

    fn is_gossip(&self) -> bool {
        true
    }

    fn export_secret(&self, label: &[u8], context: &[u8]) -> Option<[u8; 32]> {
        Some(blake3::hash(&[&self.id.to_le_bytes(), label, context].concat()).into())
    }

    fn open_uni(&self) -> BoxFuture<'_, Option<SendStream>> {
        let pipe = SharedPipe::default();
        self.send(Packet::OpenUni(self.own.socket.network.next_id() as u64, pipe.clone()));
        std::future::ready((!self.own.is_closed()).then(|| self.writer(pipe, None))).boxed()
    }

    fn open_bi(&self) -> BoxFuture<'_, Option<(SendStream, RecvStream)>> {
        let (send, receive) = (SharedPipe::default(), SharedPipe::default());
        self.send(Packet::OpenBi(send.clone(), receive.clone()));
        std::future::ready(
            (!self.own.is_closed()).then(|| (self.writer(send.clone(), Some(send)), self.reader(receive))),
        )
        .boxed()
    }

    fn accept_uni(&self) -> BoxFuture<'_, Option<(u64, RecvStream)>> {
        let next = self.unless_closed(self.own.uni.pop());
        next.map(|next| next.map(|(number, pipe)| (number, self.reader(pipe)))).boxed()
    }

    fn accept_bi(&self) -> BoxFuture<'_, Option<(SendStream, RecvStream)>> {
        let next = self.unless_closed(self.own.bi.pop());
        next.map(|next| next.map(|(send, receive)| (self.writer(send, Some(receive.clone())), self.reader(receive))))
            .boxed()
    }

    fn send_datagram(&self, datagram: Bytes) -> bool {
        lock(&self.own.socket.network.state).traffic.datagrams += 1;
        self.send(Packet::Datagram(datagram));
        !self.own.is_closed()
    }

    fn read_datagram(&self) -> BoxFuture<'_, Option<Bytes>> {
        self.unless_closed(self.own.datagrams.pop()).boxed()
    }

    fn close(&self, _code: u32, reason: &[u8]) {
        self.close_with(reason);
    }

    fn close_reason(&self) -> Option<Closed> {
        self.own.closed.borrow().clone()
    }

    fn closed(&self) -> BoxFuture<'_, Closed> {
        closed(&self.own)
    }

    fn counters(&self) -> Counters {
        *lock(&self.own.counters)
    }

    fn delays(&self) -> Option<Delays> {
        let round_trips = lock(&self.own.round_trips);
        let (acknowledged_at, latest) = round_trips.latest?;
        let unanswered = round_trips.unanswered_since.map_or(Duration::ZERO, |since| since.elapsed());
        Some(Delays { least: self.own.least_round_trip(), latest, age: acknowledged_at.elapsed(), unanswered })
    }

    fn paths(&self) -> Vec<Path> {
        let (socket, is_tunneled) = (&self.peer.socket, self.peer.is_tunneled);
        vec![Path {
            remote: if is_tunneled { tunnel_address(&self.peer.id) } else { TransportAddr::Ip(socket.address()) },
            selected: None,
            round_trip: self.own.least_round_trip() + lock(&self.own.round_trips).smoothed_queue,
        }]
    }

    fn downgrade(&self) -> Box<dyn WeakTransport> {
        Box::new(WeakEnd(self.this.clone()))
    }
}

fn address_of(pipe: &SharedPipe) -> usize {
    Arc::as_ptr(pipe).addr()
}

fn closed(side: &Side) -> BoxFuture<'static, Closed> {
    let mut closed = side.closed.subscribe();
    async move { closed.wait_for(Option::is_some).await.ok().and_then(|it| it.clone()).unwrap_or(Closed::Lost) }.boxed()
}

#[derive(Debug)]
struct WeakEnd(Weak<End>);

impl WeakTransport for WeakEnd {
    fn upgrade(&self) -> Option<Connection> {
        Some(self.0.upgrade()?)
    }

    fn closed(&self) -> BoxFuture<'static, ()> {
        futures_util::future::OptionFuture::from(self.0.upgrade().map(|end| closed(&end.own))).map(drop).boxed()
    }
}

#[derive(Debug)]
struct Half {
    end: Arc<End>,
    pipe: SharedPipe,
}

#[derive(Debug)]
struct Writer {
    half: Half,
    has_ended: bool,
    /// The direction of a control stream that has its request.
    request: Option<SharedPipe>,
    rewriter: Option<Rewriter>,
    turn: Option<Turn>,
    /// Set while the stream waits for room on a slow link.
    admission: Option<oneshot::Receiver<()>>,
}

/// A stream's last turn on a slow link.
#[derive(Debug)]
struct Turn {
    began: Instant,
    bytes: usize,
    passed: Pin<Box<Sleep>>,
}

impl Writer {
    fn send(&mut self, bytes: &[u8]) {
        let Half { end, pipe } = &self.half;
        lock(pipe).note_written(bytes);
        let kind = self.request.as_ref().and_then(|request| lock(request).request_kind());
        let bytes = if let Some(rewriter) = &mut self.rewriter {
            rewriter.write(kind, bytes)
        } else {
            let traffic = &mut lock(&end.own.socket.network.state).traffic;
            match (&self.request, kind) {
                (None, _) => traffic.gossip += bytes.len(),
                (Some(request), _) if lock(request).has_wrong_header => traffic.leaked += bytes.len(),
                (_, Some(3)) => traffic.presence += bytes.len(),
                (_, Some(12)) => traffic.values += bytes.len(),
                (_, Some(0 | 1 | 4 | 6..=8 | 14)) => traffic.replication += bytes.len(),
                _ => {}
            }
            bytes.to_vec()
        };
        if !bytes.is_empty() {
            lock(pipe).unread += bytes.len();
            end.send(Packet::Data(pipe.clone(), bytes.into()));
        }
    }

    fn end(&mut self, is_finished: bool) {
        if !std::mem::replace(&mut self.has_ended, true) {
            self.half.end.send(Packet::End(self.half.pipe.clone(), is_finished));
        }
    }
}

impl Sink for Writer {
    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize, WriteError>> {
        let began = Instant::now();
        let mut used = 0;
        match &mut self.turn {
            Some(turn) if turn.began == began && turn.bytes < TURN => used = turn.bytes,
            Some(turn) => ready!(turn.passed.as_mut().poll(cx)),
            None => {}
        }
        let Half { end, pipe: shared } = &self.half;
        let mut pipe = lock(shared);
        let mut taken = bytes.len().min(WINDOW.saturating_sub(pipe.unread));
        match () {
            () if end.own.is_closed() => return Poll::Ready(Err(WriteError::Lost)),
            () if pipe.is_stopped => return Poll::Ready(Err(WriteError::Stopped)),
            () if taken == 0 => return pipe.wait(cx.waker()),
            () => drop(pipe),
        }
        let (own, peer) = (&end.own.socket, &end.peer.socket);
        if let Some(link) = own.network.slow_link_between(own.machine, peer.machine) {
            if used == 0 && self.admission.is_none() {
                self.admission = link.clone().wait_for_room();
            }
            if let Some(admission) = &mut self.admission {
                ready!(admission.poll_unpin(cx)).expect("the link admits every stream");
                self.admission = None;
            }
            taken = taken.min(TURN - used);
            let passed = link.occupy(taken);
            self.turn = Some(Turn { began, bytes: used + taken, passed: Box::pin(sleep_until(passed)) });
        }
        self.send(&bytes[..taken]);
        Poll::Ready(Ok(taken))
    }

    fn finish(&mut self) -> BoxFuture<'static, ()> {
        self.end(true);
        let (end, pipe) = (self.half.end.clone(), self.half.pipe.clone());
        poll_fn(move |cx| {
            let mut pipe = lock(&pipe);
            if pipe.is_stopped || end.own.is_closed() { Poll::Ready(()) } else { pipe.wait(cx.waker()) }
        })
        .boxed()
    }

    fn reset(&mut self) {
        self.end(false);
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.end(true);
    }
}

#[derive(Debug)]
struct Reader(Half);

impl AsyncRead for Reader {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let pipe = &mut *lock(&self.0.pipe);
        match (pipe.chunks.front_mut(), pipe.end) {
            (_, Some(false)) => return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            (Some(chunk), _) => {
                let taken = chunk.len().min(out.remaining());
                out.put_slice(&chunk[..taken]);
                chunk.advance(taken);
                pipe.chunks.pop_front_if(|chunk| chunk.is_empty());
                pipe.unread -= taken;
                pipe.wake();
            }
            (None, Some(true)) => {}
            (None, None) if self.0.end.own.is_closed() => return Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
            (None, None) => return pipe.wait(cx.waker()),
        }
        Poll::Ready(Ok(()))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if lock(&self.0.pipe).end.is_none() {
            self.0.end.send(Packet::Stop(self.0.pipe.clone()));
        }
    }
}
