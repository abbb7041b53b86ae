//! What this node gets on a private topic: messages by gossip, answers to its questions, and payloads. [`Talk`](crate::talk::Talk)
//! puts all of it into order, and says what to ask for.

use std::{
    collections::{BTreeMap, HashMap, VecDeque, hash_map::Entry},
    iter,
    pin::Pin,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{self, BoxFuture, OptionFuture},
    stream::{self, BoxStream, FuturesUnordered, SelectAll},
};
use iroh::EndpointId;
use iroh_gossip::{
    api,
    proto::{DeliveryScope, Scope},
};
use tokio::{
    sync::mpsc,
    time::{Instant, Sleep, sleep, sleep_until},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    outbox::Outbox,
    sync::Synced,
    verifier::{Verified, Verifier, Way, is_cached},
};
use crate::{
    net::{
        dht::Dht,
        gossip::{Door, Gossip},
        log::{Log, Stored},
        stats::Refusal,
        topic::{
            events::Event,
            hub::Hub,
            messages::{Gap, Message},
            payloads::{MAX_OFFERED, coming, source::Around},
        },
    },
    talk::{Action, Settled, Voice},
    timers,
    tracker::PeerId,
    wire::v2::{Detached, Envelope, Question, Wanted},
};

/// Payloads of one author, and of all, that may wait to be fetched. Those of one author are fetched a few at a time, so
/// that no other author waits for what does not exist.
const MAX_WAITING: usize = 3 * MAX_WAITING_OF_ONE;
/// An author may send so many at once.
const MAX_WAITING_OF_ONE: usize = MAX_OFFERED;

/// The driver of a private topic has one.
pub(in crate::net::topic) struct Inbox {
    outbox: Arc<Outbox>,
    verifier: Verifier,
    gossip: Gossip,
    door: Door,
    hub: Arc<Hub>,
    dht: Dht,
    answers: SelectAll<BoxStream<'static, Answer>>,
    payloads: FuturesUnordered<BoxFuture<'static, (u64, Option<Bytes>)>>,
    /// The messages whose payloads are being fetched, each with a number. The fetching ends when its guard is dropped.
    incomplete: BTreeMap<u64, (Incomplete, DropGuard)>,
    /// How many of them each author has.
    incomplete_of: HashMap<PeerId, usize>,
    fetches: u64,
    /// What anti-entropy brings.
    synced: mpsc::Receiver<Synced>,
    /// What has its turn, and is in the log already.
    events: VecDeque<Event>,
    /// Whether messages were dropped since the disk takes none.
    has_dropped: bool,
    timer: Pin<Box<Sleep>>,
    is_paused: bool,
    /// Whether so many pushed payloads wait for neighbors that fetch them that no more are taken.
    is_full: bool,
}

/// A part of an answer.
struct Answer {
    peer: EndpointId,
    way: Way,
    /// Whether the peer has just become a neighbor.
    greets: bool,
    /// `None` at its end.
    message: Option<Bytes>,
}

/// A message whose payload has to be fetched.
struct Incomplete {
    voice: Voice,
    number: u64,
    payload: Detached,
    message: Message,
}

impl Inbox {
    pub(in crate::net::topic) fn new(
        outbox: Arc<Outbox>,
        verifier: Verifier,
        gossip: Gossip,
        door: Door,
        hub: Arc<Hub>,
        dht: Dht,
        synced: mpsc::Receiver<Synced>,
    ) -> Self {
        let inbox = Self {
            outbox,
            verifier,
            gossip,
            door,
            hub,
            dht,
            answers: SelectAll::new(),
            payloads: FuturesUnordered::new(),
            incomplete: BTreeMap::new(),
            incomplete_of: HashMap::new(),
            fetches: 0,
            synced,
            events: VecDeque::new(),
            has_dropped: false,
            timer: Box::pin(sleep_until(Instant::now() + timers::MAX_IDLE)),
            is_paused: false,
            is_full: false,
        };
        inbox.tell_max_push();
        inbox
    }

    /// Whether a former neighbor is no member anymore.
    pub(in crate::net::topic) fn is_former_member(&self, peer: &EndpointId) -> bool {
        self.door.is_former_member(peer)
    }

    /// Verifies the signatures of messages that are about to be taken in.
    pub(in crate::net::topic) fn verify_ahead(&self, events: &[api::Event]) -> impl Future<Output = ()> + use<> {
        let (talk, signatures) = (self.outbox.talk(), self.verifier.signatures.clone());
        let is_new = |bytes: &Bytes| !is_cached(bytes, |voice, number, bytes| talk.has_cached(voice, number, bytes));
        let envelope = |event: &api::Event| match event {
            api::Event::Received(message) => Some(Envelope::without_payload(&message.content)),
            _ => None,
        };
        let batch: Vec<_> = events.iter().filter_map(envelope).filter(is_new).collect();
        async move { signatures.verify(&batch).await }
    }

    /// Takes in a message from a peer. Returns how long ago it was sent, by its author's clock.
    pub(in crate::net::topic) fn take(
        &mut self,
        from: EndpointId,
        bytes: Bytes,
        way: Way,
    ) -> Result<Duration, Refusal> {
        let is_known = |voice: &Voice, number, bytes: &Bytes| self.outbox.talk().has_cached(voice, number, bytes);
        let envelope = Envelope::without_payload(&bytes);
        let pushed = bytes.slice(envelope.len()..);
        let verified = self.verifier.verify_unless(from, envelope, way, is_known)?;
        let taken = self.take_verified(from, verified, pushed, way);
        self.carry_out();
        taken
    }

    /// Whether messages are taken from the gossip layer. While they are not, the neighbors wait for a slow disk, or for a slow member
    /// behind this one.
    pub(in crate::net::topic) fn takes_messages(&self) -> bool {
        !self.is_full && self.disk_keeps_up()
    }

    /// A paused node takes no payloads.
    fn tell_max_push(&self) {
        let bytes = if self.is_paused { 0 } else { self.outbox.payloads.max() };
        self.hub.sender().iter().for_each(|sender| sender.set_max_push(bytes));
    }

    fn disk_keeps_up(&self) -> bool {
        self.outbox.log.as_ref().is_none_or(|log| log.has_room() || log.is_failing())
    }

    fn take_verified(
        &mut self,
        from: EndpointId,
        verified: Verified,
        pushed: Bytes,
        way: Way,
    ) -> Result<Duration, Refusal> {
        let Verified { heard, mut message, payload } = verified;
        let log = self.outbox.log.as_ref().filter(|_| way != Way::Live(DeliveryScope::Neighbors));
        if log.is_some_and(|log| log.is_failing() && !log.has_room()) {
            self.has_dropped = true;
            return Ok(Duration::MAX);
        }
        let (voice, number, sent_ms) = (heard.voice, heard.number, heard.sent_ms);
        let (mut talk, now) = (self.outbox.talk(), self.outbox.clock.now());
        message.replayed = match way {
            Way::Live(_) => false,
            Way::Replayed => talk.is_old(sent_ms),
            Way::Repaired => log.is_some() && talk.was_away(sent_ms),
        };
        let (whole, incomplete) = match payload {
            Some(payload) => (None, Some(Incomplete { voice, number, payload, message })),
            None => (Some(message), None),
        };
        let is_new = match (way, whole) {
            (Way::Live(DeliveryScope::Neighbors), Some(message)) => {
                talk.hear_direct(now, voice, number, sent_ms, message)
            }
            (Way::Replayed, whole) => talk.replay(heard, whole),
            (_, whole) => talk.hear(now, *from.as_bytes(), heard, whole),
        };
        // What is said just after a node has come may reach it as an answer first, and is new all the same.
        let was_answer = matches!(way, Way::Live(_)) && talk.is_newcomer(now);
        if !(is_new || was_answer) {
            return Err(Refusal::Repeated);
        }
        drop(talk);
        if let Some(incomplete) = incomplete.filter(|_| is_new) {
            self.complete(incomplete, pushed);
        }
        Ok(now.unix.saturating_sub(Duration::from_millis(sent_ms)))
    }

    pub(in crate::net::topic) fn neighbor_changed(&self, peer: PeerId, is_neighbor: bool) {
        self.outbox.keepers.neighbor(peer, is_neighbor);
        let mut talk = self.outbox.talk();
        if !is_neighbor {
            talk.neighbor_down(&peer);
        } else if !self.is_paused {
            // A paused node asks nobody. It does so later.
            talk.neighbor_up(self.outbox.clock.now(), peer);
            self.outbox.changed.notify_one();
        }
    }

    /// Gives up everything that would send packets of its own accord.
    pub(in crate::net::topic) fn pause(&mut self) {
        self.is_paused = true;
        self.tell_max_push();
        self.outbox.keepers.set_paused(true);
        self.answers.clear();
        self.payloads.clear();
        self.outbox.talk().pause();
    }

    /// Asks the neighbors for what was missed since [`Inbox::pause`], and fetches the payloads that were left.
    pub(in crate::net::topic) fn resume(&mut self) {
        self.is_paused = false;
        self.tell_max_push();
        self.outbox.keepers.set_paused(false);
        let neighbors = self.hub.neighbor_ids();
        self.outbox.talk().resume(self.outbox.clock.now(), neighbors);
        self.outbox.changed.notify_one();
        self.incomplete_of.clear();
        std::mem::take(&mut self.incomplete).into_values().for_each(|(incomplete, _)| self.fetch(incomplete));
    }

    /// Waits until there may be something to tell. Returns a message that came as an answer, if it is new.
    pub(in crate::net::topic) async fn next(&mut self, takes_messages: bool) -> Option<Bytes> {
        if !takes_messages && !self.is_full || !self.disk_keeps_up() {
            // Nothing is given up meanwhile.
            OptionFuture::from(self.outbox.log.as_ref().map(|log| log.flush())).await;
            return None;
        }
        let mut status = self.outbox.log.as_ref().filter(|log| !log.has_room()).map(|log| log.status());
        let has_room = status.is_none();
        if has_room && std::mem::take(&mut self.has_dropped) {
            self.outbox.keepers.sync_with_all();
        }
        let takes_stored = has_room && self.outbox.talk().takes_stored();
        // Nobody is asked during a pause, so nothing is given up either.
        let deadline = if self.is_paused { None } else { self.outbox.talk().next_deadline() };
        let deadline = deadline.map_or_else(|| Instant::now() + timers::MAX_IDLE, |at| self.outbox.clock.instant(at));
        // A timer that fires a little early is cheaper than one that is set again for every message.
        if self.timer.is_elapsed() || deadline < self.timer.deadline() {
            self.timer.as_mut().reset(deadline);
        }
        tokio::select! {
            Some(answer) = self.answers.next() => self.take_answer(answer),
            Some((number, content)) = self.payloads.next() => {
                self.end_fetch(number, content);
                None
            }
            Some(synced) = self.synced.recv(), if takes_stored => {
                self.take_synced(synced);
                None
            }
            Some(_) = OptionFuture::from(status.as_mut().map(|status| status.changed())) => None,
            () = self.outbox.changed.notified() => None,
            () = self.outbox.payloads.room_for_pushed(|| self.hub.neighbor_ids()), if self.is_full => {
                self.is_full = false;
                None
            }
            () = &mut self.timer, if !self.is_paused && has_room => {
                self.outbox.talk().handle_timeout(self.outbox.clock.now());
                None
            }
        }
    }

    fn take_synced(&mut self, synced: Synced) {
        let now = self.outbox.clock.now();
        match synced {
            Synced::Cached(peer, verified) => {
                let is_new = self.take_verified(peer, *verified, Bytes::new(), Way::Repaired).is_ok();
                self.hub.counters.repaired.add(is_new.into());
            }
            Synced::Stored(peer, verified, content) => {
                let (Verified { heard, message, .. }, Some(log)) = (*verified, &self.outbox.log) else { return };
                let replayed = self.outbox.talk().was_away(heard.sent_ms);
                let message = content.map(|content| Message { content, replayed, ..message });
                // It was given up, or its entry is damaged.
                if let Some(message) = message.as_ref().filter(|_| heard.number < log.next(&heard.voice)) {
                    log.add(Stored::new(&message.envelope, &message.content, true));
                }
                let size = heard.bytes.len() + message.as_ref().map_or(0, |message| message.content.len());
                self.outbox.talk().hear_stored(now, *peer.as_bytes(), heard, message.map(|message| (message, size)));
            }
            Synced::Consulted(consult) => self.outbox.talk().consulted(now, &consult),
            Synced::Barrier(reached) => drop(reached),
        }
        self.carry_out();
    }

    fn take_answer(&mut self, Answer { peer, way, greets, message }: Answer) -> Option<Bytes> {
        let Some(bytes) = message else {
            self.outbox.talk().answered(self.outbox.clock.now(), *peer.as_bytes(), way == Way::Replayed);
            return None;
        };
        match self.take(peer, bytes.clone(), way) {
            Ok(age) => {
                if way == Way::Repaired {
                    self.hub.counters.repaired.add(1);
                }
                if greets && age < timers::FORWARD_AGE {
                    self.hand_on(bytes.clone());
                }
                Some(bytes)
            }
            // Gossip was faster.
            Err(Refusal::Repeated) => None,
            Err(refusal) => {
                self.hub.counters.message_refused(refusal);
                None
            }
        }
    }

    /// Hands a message on that came from a new neighbor, if there are others: it may come from another part of the swarm. Whoever
    /// has it already drops it. If there is no room now, the others ask for it later.
    fn hand_on(&self, message: Bytes) {
        let Some(sender) = self.hub.sender().ok().filter(|_| self.hub.neighbors().len() > 1) else { return };
        if let Some(Ok(room)) = sender.room(Scope::Swarm).now_or_never() {
            room.send(message);
        }
    }

    /// What there is to tell, up to `most` events.
    pub(in crate::net::topic) fn take_events(&mut self, most: usize) -> Vec<Event> {
        self.carry_out();
        self.events.drain(..most.min(self.events.len())).collect()
    }

    /// Stores what has its turn, and asks the questions that are due. This follows each message, so that the log's index is up to date
    /// for the next one.
    fn carry_out(&mut self) {
        let outbox = self.outbox.clone();
        let actions: Vec<_> = {
            let mut talk = outbox.talk();
            iter::from_fn(|| talk.next_action()).collect()
        };
        for action in actions {
            match action {
                Action::Deliver { message, is_live, is_late } => {
                    if let Some(log) = outbox.log.as_ref().filter(|_| message.scope != DeliveryScope::Neighbors) {
                        log.add(Stored::new(&message.envelope, &message.content, message.replayed));
                    }
                    if is_live {
                        // Two members may send the same history. It counts once.
                        self.hub.counters.replayed.add(message.replayed.into());
                        self.events.push_back(Event::Received(Message { late: is_late, ..message }));
                    }
                }
                Action::Gap { voice, first, end, live_from } => {
                    if let Some(log) = &outbox.log {
                        log.abandon(&voice, first, end);
                        outbox.keepers.sync_with_all();
                    }
                    self.events.extend(Gap::new(&voice, first.max(live_from), end).map(Event::Gap));
                }
                Action::HistoryEnd => self.events.push_back(Event::HistoryEnd),
                Action::Ask { peer, wanted } => self.ask(peer, wanted),
                Action::Consult(consult) => outbox.keepers.consult(consult),
            }
        }
    }

    fn ask(&mut self, peer: PeerId, wanted: Wanted) {
        let Ok(peer) = EndpointId::from_bytes(&peer) else { return };
        let is_history = wanted.last > 0 || wanted.last_ms > 0;
        if self.is_paused {
            return self.outbox.talk().pause();
        }
        let way = if is_history { Way::Replayed } else { Way::Repaired };
        let (gossip, door, greets) = (self.gossip.clone(), self.door.clone(), wanted.greets);
        let messages = async move {
            // Nothing is added to the question.
            let (_, more) = mpsc::unbounded_channel();
            let frames = gossip.ask(peer, &door, &Question::Messages(wanted), more).await;
            frames.unwrap_or_else(|| stream::empty().boxed())
        };
        let messages = messages.into_stream().flatten().take_until(sleep(timers::MAX_ANSWER_TIME));
        let messages = messages.map(Some).chain(stream::once(future::ready(None)));
        self.answers.push(messages.map(move |message| Answer { peer, way, greets, message }).boxed());
    }

    fn end_fetch(&mut self, number: u64, content: Option<Bytes>) {
        let Some((incomplete, _)) = self.incomplete.remove(&number) else { return };
        if let Entry::Occupied(mut count) = self.incomplete_of.entry(incomplete.voice.author) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        self.fetched(incomplete, content);
    }

    /// The payload of a message has come, or cannot be had.
    fn fetched(&self, incomplete: Incomplete, content: Option<Bytes>) {
        let Incomplete { voice, number, message, payload } = incomplete;
        if content.is_none() && payload.length <= self.outbox.payloads.max() as u64 {
            return self.outbox.talk().fetch_failed(self.outbox.clock.now(), &voice, number);
        }
        let message = content.map(|content| {
            let size = content.len();
            (Message { content, ..message }, size)
        });
        self.outbox.talk().fetched(self.outbox.clock.now(), &voice, number, message);
    }

    /// Gives up the last payload of the author with the most, if that is more than `waiting`. So nobody takes all the room.
    fn make_room(&mut self, waiting: usize) -> bool {
        let most = self.incomplete_of.iter().map(|(author, count)| (*count, *author)).max();
        let Some((_, author)) = most.filter(|(count, _)| *count > waiting + 1) else { return false };
        let last = self.incomplete.iter().rev().find(|(_, (incomplete, _))| incomplete.voice.author == author);
        last.map(|(number, _)| *number).into_iter().for_each(|last| self.end_fetch(last, None));
        true
    }

    /// Takes the payload that came with a message, or fetches it.
    fn complete(&mut self, incomplete: Incomplete, pushed: Bytes) {
        let (payloads, neighbors) = (&self.outbox.payloads, self.hub.neighbor_ids());
        if !payloads.take_pushed(incomplete.voice.author, incomplete.payload, &pushed, &neighbors) {
            return self.fetch(incomplete);
        }
        self.is_full = !payloads.takes_pushed(&neighbors);
        self.fetched(incomplete, Some(pushed));
    }

    /// Fetches a payload, after a pause at the earliest, from the node that delivered the message, and from other neighbors.
    fn fetch(&mut self, incomplete: Incomplete) {
        let (outbox, gossip, door) = (self.outbox.clone(), self.gossip.clone(), self.door.clone());
        let (hub, dht) = (self.hub.clone(), self.dht.clone());
        let author = incomplete.voice.author;
        let waiting = self.incomplete_of.get(&author).copied().unwrap_or(0);
        let has_room = self.incomplete.len() < MAX_WAITING || self.make_room(waiting);
        if waiting >= MAX_WAITING_OF_ONE || !has_room {
            return self.fetched(incomplete, None);
        }
        let (first, payload, number) = (incomplete.message.delivered_from, incomplete.payload, self.fetches);
        let author_id = incomplete.message.origin.map(|origin| origin.author).filter(|id| *id != gossip.id());
        self.fetches += 1;
        *self.incomplete_of.entry(author).or_default() += 1;
        let stop = CancellationToken::new();
        self.incomplete.insert(number, (incomplete, stop.clone().drop_guard()));
        if self.is_paused {
            return;
        }
        let fetch = async move {
            let begin = Instant::now();
            let around = || {
                let mut neighbors = hub.neighbors();
                // Without any neighbor, this node may be offline: the fetching waits.
                let first = Some(first).filter(|first| neighbors.remove(first) || !neighbors.is_empty());
                let mut neighbors: Vec<_> = first.into_iter().chain(neighbors).map(|peer| *peer.as_bytes()).collect();
                if !neighbors.is_empty() && begin.elapsed() > timers::PAYLOAD_FAR_WAIT {
                    let keepers = outbox.keepers.reachable().into_iter();
                    neighbors.extend(keepers.filter(|keeper| !neighbors.contains(keeper)).collect::<Vec<_>>());
                }
                Around {
                    neighbors,
                    author: author_id.map(|_| author),
                    author_is_responsive: author_id.is_some_and(|author| gossip.is_responsive(&author)),
                    author_left: door.has_left(&author),
                    is_online: dht.is_reached(),
                }
            };
            let ask = |peer: PeerId, more| {
                let (gossip, door, outbox) = (gossip.clone(), door.clone(), outbox.clone());
                async move {
                    let answer =
                        gossip.ask(EndpointId::from_bytes(&peer).ok()?, &door, &Question::Payload(payload), more).await;
                    outbox.keepers.set_reachable(peer, answer.is_some());
                    answer
                }
            };
            let fetch = outbox.payloads.fetch(author, payload, around, ask);
            match &outbox.log {
                Some(log) if Log::keeps_pieces(&payload) => coming::keep(log, &outbox.payloads, &payload, fetch).await,
                _ => fetch.await,
            }
        };
        let fetch = async move { (number, stop.run_until_cancelled_owned(fetch).await.flatten()) };
        self.payloads.push(fetch.boxed());
    }
}
