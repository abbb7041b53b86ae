//! What this node gets on a private topic: messages by gossip, answers to its questions, and payloads. [`Talk`](crate::talk::Talk)
//! puts all of it into order, and says what to ask for.

mod incomplete;

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    iter,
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
use tokio::sync::mpsc;
use tokio_util::sync::DropGuard;

use self::incomplete::Incomplete;
use super::{
    control::GetMessages,
    proto::Action,
    service::Delivery,
    sync::{LONG_ANSWER, Synced},
    timers,
    verifier::{Verified, Verifier, Way, is_cached},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        time::{Instant, Timer, sleep},
    },
    dht::Dht,
    events::{Event, Gap, Message},
    gossip::Sender,
    peers::{Control, Response},
    stats::{Refusal, TopicCounters},
    store::Stored,
    wire::v2::{Envelope, Wanted},
};

/// The driver of a private topic has one.
pub(crate) struct DeliveryDriver {
    delivery: Arc<Delivery>,
    verifier: Verifier,
    control: Control,
    sender: Sender,
    counters: Arc<TopicCounters>,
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
    timer: Timer,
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

impl DeliveryDriver {
    pub(crate) fn new(
        delivery: Arc<Delivery>,
        verifier: Verifier,
        control: Control,
        sender: Sender,
        counters: Arc<TopicCounters>,
        dht: Dht,
        synced: mpsc::Receiver<Synced>,
    ) -> Self {
        let inbox = Self {
            delivery,
            verifier,
            control,
            sender,
            counters,
            dht,
            answers: SelectAll::new(),
            payloads: FuturesUnordered::new(),
            incomplete: BTreeMap::new(),
            incomplete_of: HashMap::new(),
            fetches: 0,
            synced,
            events: VecDeque::new(),
            has_dropped: false,
            timer: Timer::after(timers::MAX_IDLE),
            is_full: false,
        };
        inbox.tell_max_push();
        inbox
    }

    /// Whether a former neighbor is no member anymore.
    pub(crate) fn is_former_member(&self, peer: &EndpointId) -> bool {
        self.control.auth.is_former_member(peer)
    }

    /// Verifies the signatures of messages that are about to be taken in.
    pub(crate) fn verify_ahead(&self, events: &[api::Event]) -> impl Future<Output = ()> + use<> {
        let (talk, signatures) = (self.delivery.talk(), self.verifier.signatures.clone());
        let is_new = |bytes: &Bytes| !is_cached(bytes, |voice, number, bytes| talk.has_cached(voice, number, bytes));
        let envelope = |event: &api::Event| match event {
            api::Event::Received(message) => Some(Envelope::without_payload(&message.content)),
            _ => None,
        };
        let batch: Vec<_> = events.iter().filter_map(envelope).filter(is_new).collect();
        async move { signatures.verify(&batch).await }
    }

    /// Takes in a message from the gossip layer. Returns its envelope, unless it is refused.
    pub(crate) fn receive(&mut self, message: api::Message) -> Option<Bytes> {
        let envelope = Envelope::without_payload(&message.content);
        let taken = self.take(message.delivered_from, message.content, Way::Live(message.scope));
        taken.inspect_err(|refusal| self.counters.message_refused(*refusal)).is_ok().then_some(envelope)
    }

    /// Takes in a message from a peer. Returns how long ago it was sent, by its author's clock.
    pub(crate) fn take(&mut self, from: EndpointId, bytes: Bytes, way: Way) -> Result<Duration, Refusal> {
        let is_known = |voice: &SessionId, number, bytes: &Bytes| self.delivery.talk().has_cached(voice, number, bytes);
        let envelope = Envelope::without_payload(&bytes);
        let pushed = bytes.slice(envelope.len()..);
        let verified = self.verifier.verify_unless(from, envelope, way, is_known)?;
        let taken = self.take_verified(from, verified, pushed, way);
        self.carry_out();
        taken
    }

    /// Whether messages are taken from the gossip layer. While they are not, the neighbors wait for a slow disk, or for a slow member
    /// behind this one.
    pub(crate) fn takes_messages(&self) -> bool {
        !self.is_full && self.disk_keeps_up()
    }

    /// A paused node takes no payloads.
    fn tell_max_push(&self) {
        let bytes = if self.delivery.membership.is_paused() { 0 } else { self.delivery.payloads.max() };
        self.sender.set_max_push(bytes);
    }

    fn disk_keeps_up(&self) -> bool {
        self.delivery.log.as_ref().is_none_or(|log| log.has_capacity() || log.is_failing())
    }

    fn take_verified(
        &mut self,
        from: EndpointId,
        verified: Verified,
        pushed: Bytes,
        way: Way,
    ) -> Result<Duration, Refusal> {
        let Verified { heard, mut message, payload } = verified;
        let log = self.delivery.log.as_ref().filter(|_| way != Way::Live(DeliveryScope::Neighbors));
        if log.is_some_and(|log| log.is_failing() && !log.has_capacity()) {
            self.has_dropped = true;
            return Ok(Duration::MAX);
        }
        let (voice, number, sent_ms) = (heard.voice, heard.number, heard.sent_ms);
        let (mut talk, now) = (self.delivery.talk(), self.delivery.clock.now());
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

    pub(crate) fn neighbor_changed(&self, peer: PeerId, is_neighbor: bool) {
        self.delivery.keepers.neighbor(peer, is_neighbor);
        let mut talk = self.delivery.talk();
        if !is_neighbor {
            talk.neighbor_down(&peer);
        } else if !self.delivery.membership.is_paused() {
            // A paused node asks nobody. It does so later.
            talk.neighbor_up(self.delivery.clock.now(), peer);
            self.delivery.changed.notify_one();
        }
    }

    /// Gives up everything that would send packets of its own accord.
    pub(crate) fn pause(&mut self) {
        self.tell_max_push();
        self.delivery.keepers.sync_with_all();
        self.answers.clear();
        self.payloads.clear();
        self.delivery.talk().pause();
    }

    /// Asks the neighbors for what was missed since [`DeliveryDriver::pause`], and fetches the payloads that were left.
    pub(crate) fn resume(&mut self) {
        self.tell_max_push();
        self.delivery.keepers.sync_with_all();
        let neighbors = self.delivery.membership.neighbor_ids();
        self.delivery.talk().resume(self.delivery.clock.now(), neighbors);
        self.delivery.changed.notify_one();
        self.incomplete_of.clear();
        std::mem::take(&mut self.incomplete).into_values().for_each(|(incomplete, _)| self.fetch(incomplete));
    }

    /// Waits until there may be something to tell. Returns a message that came as an answer, if it is new.
    pub(crate) async fn next(&mut self, takes_messages: bool) -> Option<Bytes> {
        if !takes_messages && !self.is_full || !self.disk_keeps_up() {
            // Nothing is given up meanwhile.
            OptionFuture::from(self.delivery.log.as_ref().map(|log| log.flush())).await;
            return None;
        }
        let mut status = self.delivery.log.as_ref().filter(|log| !log.has_capacity()).map(|log| log.status());
        let has_room = status.is_none();
        if has_room && std::mem::take(&mut self.has_dropped) {
            self.delivery.keepers.sync_with_all();
        }
        let takes_stored = has_room && self.delivery.talk().takes_stored();
        // Nobody is asked during a pause, so nothing is given up either.
        let deadline = if self.delivery.membership.is_paused() { None } else { self.delivery.talk().next_deadline() };
        let deadline = deadline.map_or_else(|| Instant::now() + timers::MAX_IDLE, |at| self.delivery.clock.instant(at));
        // A timer that fires a little early is cheaper than one that is set again for every message.
        if self.timer.is_elapsed() || deadline < self.timer.deadline() {
            self.timer.reset(deadline);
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
            () = self.delivery.changed.notified() => None,
            () = self.delivery.payloads.wait_for_push_capacity(|| self.delivery.membership.neighbor_ids()), if self.is_full => {
                self.is_full = false;
                None
            }
            () = &mut self.timer, if !self.delivery.membership.is_paused() && has_room => {
                self.delivery.talk().handle_timeout(self.delivery.clock.now());
                None
            }
        }
    }

    fn take_synced(&mut self, synced: Synced) {
        let now = self.delivery.clock.now();
        match synced {
            Synced::Cached(peer, verified) => {
                let is_new = self.take_verified(peer, *verified, Bytes::new(), Way::Repaired).is_ok();
                self.counters.repaired.add(is_new.into());
            }
            Synced::Stored(peer, verified, content) => {
                let (Verified { heard, message, payload }, Some(log)) = (*verified, &self.delivery.log) else { return };
                if let Some((payload, content)) = payload.zip(content.as_ref()) {
                    self.complete_fetch(payload, content);
                }
                let replayed = self.delivery.talk().was_away(heard.sent_ms);
                let message = content.map(|content| Message { content, replayed, ..message });
                // It was given up, or its entry is damaged.
                if let Some(message) = message.as_ref().filter(|_| heard.number < log.next(&heard.voice)) {
                    log.add(Stored::new(&message.envelope, &message.content, true));
                }
                let size = heard.bytes.len() + message.as_ref().map_or(0, |message| message.content.len());
                self.delivery.talk().hear_stored(now, *peer.as_bytes(), heard, message.map(|message| (message, size)));
            }
            Synced::End => self.delivery.talk().end_backlog(now),
            Synced::Consulted(consult) => self.delivery.talk().consulted(now, &consult),
            Synced::Barrier(reached) => drop(reached),
        }
        self.carry_out();
    }

    fn take_answer(&mut self, Answer { peer, way, greets, message }: Answer) -> Option<Bytes> {
        let Some(bytes) = message else {
            self.delivery.talk().answered(self.delivery.clock.now(), *peer.as_bytes(), way == Way::Replayed);
            return None;
        };
        match self.take(peer, bytes.clone(), way) {
            Ok(age) => {
                if way == Way::Repaired {
                    self.counters.repaired.add(1);
                }
                if greets && age < timers::FORWARD_AGE {
                    self.hand_on(bytes.clone());
                }
                Some(bytes)
            }
            // Gossip was faster.
            Err(Refusal::Repeated) => None,
            Err(refusal) => {
                self.counters.message_refused(refusal);
                None
            }
        }
    }

    /// Hands a message on that came from a new neighbor, if there are others: it may come from another part of the swarm. Whoever
    /// has it already drops it. If there is no room now, the others ask for it later.
    fn hand_on(&self, message: Bytes) {
        if self.delivery.membership.neighbors().len() > 1
            && let Some(Ok(room)) = self.sender.reserve(Scope::Swarm).now_or_never()
        {
            room.send(message);
        }
    }

    /// What there is to tell, up to `most` events.
    pub(crate) fn take_events(&mut self, most: usize) -> Vec<Event> {
        self.carry_out();
        self.events.drain(..most.min(self.events.len())).collect()
    }

    /// Stores what has its turn, and asks the questions that are due. This follows each message, so that the log's index is up to date
    /// for the next one.
    fn carry_out(&mut self) {
        let delivery = self.delivery.clone();
        let actions: Vec<_> = {
            let mut talk = delivery.talk();
            iter::from_fn(|| talk.next_action()).collect()
        };
        for action in actions {
            match action {
                Action::Deliver { message, is_live, is_late } => {
                    if let Some(log) = delivery.log.as_ref().filter(|_| message.scope != DeliveryScope::Neighbors) {
                        log.add(Stored::new(&message.envelope, &message.content, message.replayed));
                    }
                    if is_live {
                        // Two members may send the same history. It counts once.
                        self.counters.replayed.add(message.replayed.into());
                        self.events.push_back(Event::Received(Message { late: is_late, ..message }));
                    }
                }
                Action::Gap { voice, first, end, live_from } => {
                    if let Some(log) = &delivery.log {
                        log.abandon(&voice, first, end);
                        delivery.keepers.sync_with_all();
                    }
                    self.events.extend(Gap::new(&voice, first.max(live_from), end).map(Event::Gap));
                }
                Action::HistoryEnd => self.events.push_back(Event::HistoryEnd),
                Action::Ask { peer, wanted } => self.ask(peer, wanted),
                Action::Consult(consult) => delivery.keepers.consult(consult),
                Action::Sync(peer) => delivery.keepers.sync_with(peer),
                Action::News => delivery.log.iter().for_each(|log| log.needs_sync.notify_one()),
            }
        }
    }

    fn ask(&mut self, peer: PeerId, wanted: Wanted) {
        let Ok(peer) = EndpointId::from_bytes(&peer) else { return };
        let is_history = wanted.last > 0 || wanted.last_ms > 0;
        if self.delivery.membership.is_paused() {
            return self.delivery.talk().pause();
        }
        let way = if is_history { Way::Replayed } else { Way::Repaired };
        let (control, greets) = (self.control.clone(), wanted.greets);
        let messages = async move {
            stream::iter(control.call(peer, &GetMessages(wanted), None).await).flat_map(Response::frames)
        };
        let messages = messages.into_stream().flatten().take_until(sleep(timers::MAX_ANSWER_TIME));
        // Several members may be sending the same backlog. Anti-entropy fetches the rest of it, from one at a time.
        let (delivery, mut bytes) = (self.delivery.clone(), 0);
        let messages = messages.take_while(move |message| {
            bytes += message.len();
            let is_long = bytes > LONG_ANSWER && !is_history;
            if is_long {
                delivery.keepers.sync_with(*peer.as_bytes());
            }
            future::ready(!is_long)
        });
        let messages = messages.map(Some).chain(stream::once(future::ready(None)));
        self.answers.push(messages.map(move |message| Answer { peer, way, greets, message }).boxed());
    }
}
