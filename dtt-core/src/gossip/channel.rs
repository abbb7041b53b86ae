//! The channels of a topic's gossip driver: instructions and broadcasts go in, events come out.

use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use bytes::Bytes;
use futures_util::Stream;
use iroh::{EndpointAddr, EndpointId};
use iroh_gossip::{api::Event, proto::Scope};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use super::flow::Flow;
use super::{frame::Incoming, hyparview::Role, neighborhood::Neighborhood, validation::Validator};
use crate::{
    base::{
        error::{Error, Result},
        time::Instant,
    },
    peers::failure_detector::Verdict,
    wire::v2::Epoch,
};

/// The queue of broadcasts that wait for the topic's task has this many places. It holds 32 ordinary broadcasts.
const QUEUE_PLACES: usize = 32 * PLACES_OF_BROADCAST as usize;
const PLACES_OF_BROADCAST: u32 = 8;
/// A message that shares its signature takes a place for each such part. So more small messages share one, and no more bytes wait.
const PLACE_BYTES: usize = 512;

/// A message to publish.
pub(crate) struct Broadcast {
    pub(super) content: Content,
    pub(crate) scope: Scope,
    /// Set if a payload follows the envelope.
    pub(super) on_push: Option<OnPush>,
    pub(super) _places: OwnedSemaphorePermit,
}

pub(super) enum Content {
    Ready(Bytes),
    Deferred(Deferred),
}

/// Makes a message when gossip is ready to send it.
pub(crate) type Deferred = Box<dyn FnOnce() -> Option<Bytes> + Send>;

/// Called with a message's bytes as gossip gets them.
pub(crate) type OnSent = Box<dyn FnOnce(Bytes) + Send>;

/// Called with each neighbor to which a payload is pushed.
pub(crate) type OnPush = Box<dyn Fn(EndpointId) + Send>;

/// The channel that events go to.
pub(crate) type EventSender = mpsc::Sender<Event>;

/// An instruction to the driver.
#[derive(Debug)]
pub(crate) enum Instruction {
    Subscribe(u64, EventSender, Option<Arc<dyn Validator>>),
    Unsubscribe(u64),
    Join(Vec<EndpointId>),
    Stream(Box<Incoming>),
    OwnAddress(EndpointAddr),
    Verdict(Verdict),
    /// The largest payload that neighbors may push.
    MaxPush(usize),
    Role(Role),
    Preferences(BTreeMap<EndpointId, u8>),
    Flow(EndpointId, Flow),
}

/// The driver's ends of the channels.
pub(crate) struct Inbox {
    pub(super) controls: mpsc::UnboundedReceiver<Instruction>,
    pub(super) broadcasts: mpsc::UnboundedReceiver<Broadcast>,
    /// The epoch of a v2 topic that has had a neighbor, and since when it is the current one.
    pub(super) epoch: watch::Sender<Option<(Epoch, Instant)>>,
    pub(super) neighborhood: watch::Sender<Neighborhood>,
}

/// A handle to a topic's gossip driver. Cheap to clone. It does not keep the subscription alive.
#[derive(Debug, Clone)]
pub(crate) struct Sender {
    control: mpsc::UnboundedSender<Instruction>,
    broadcasts: mpsc::UnboundedSender<Broadcast>,
    places: Arc<Semaphore>,
    pub(super) epoch: watch::Receiver<Option<(Epoch, Instant)>>,
    pub(crate) neighborhood: watch::Receiver<Neighborhood>,
}

impl Sender {
    pub(crate) fn new() -> (Self, Inbox) {
        let (control, controls) = mpsc::unbounded_channel();
        let (sender, broadcasts) = mpsc::unbounded_channel();
        let places = Arc::new(Semaphore::new(QUEUE_PLACES));
        let epoch = watch::Sender::new(None);
        let neighborhood = watch::Sender::default();
        let this = Self {
            control,
            broadcasts: sender,
            places,
            epoch: epoch.subscribe(),
            neighborhood: neighborhood.subscribe(),
        };
        (this, Inbox { controls, broadcasts, epoch, neighborhood })
    }

    /// Queues a broadcast. It waits while a slow neighbor applies backpressure.
    pub(crate) async fn broadcast(&self, content: Bytes, scope: Scope) -> Result<()> {
        self.reserve(scope, None).await?.send(content);
        Ok(())
    }

    /// Reserves capacity for a broadcast, so that the message can be numbered when it is sure to be sent.
    /// `shared` is the length of a message that shares its signature.
    pub(crate) async fn reserve(&self, scope: Scope, shared: Option<usize>) -> Result<Permit> {
        let parts = shared.and_then(|length| u32::try_from(length.div_ceil(PLACE_BYTES)).ok());
        let count = parts.map_or(PLACES_OF_BROADCAST, |parts| parts.clamp(1, PLACES_OF_BROADCAST));

        // A driver that ends drops its queue, which frees the places.
        let places = self.places.clone().acquire_many_owned(count).await.ok();
        let places = places.filter(|_| !self.broadcasts.is_closed()).ok_or(Error::Closed("the topic"))?;
        Ok(Permit { queue: self.broadcasts.clone(), places, scope })
    }

    /// Asks peers to be neighbors.
    pub(crate) fn join(&self, peers: Vec<EndpointId>) {
        self.control(Instruction::Join(peers));
    }

    /// Lets neighbors push payloads of up to this many bytes.
    pub(crate) fn set_max_push(&self, bytes: usize) {
        self.control(Instruction::MaxPush(bytes));
    }

    pub(crate) fn set_role(&self, role: Role) {
        self.control(Instruction::Role(role));
    }

    pub(super) fn set_preferences(&self, preferences: BTreeMap<EndpointId, u8>) {
        self.control(Instruction::Preferences(preferences));
    }

    pub(crate) fn set_flow(&self, neighbor: EndpointId, flow: Flow) {
        self.control(Instruction::Flow(neighbor, flow));
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.control.is_closed()
    }

    /// Sends an instruction, which is dropped if the driver has ended.
    pub(crate) fn control(&self, control: Instruction) {
        let _ = self.control.send(control);
    }

    /// Offers a stream to the topic. Returns the stream if the topic is gone.
    pub(crate) fn offer(&self, incoming: Incoming) -> Option<Incoming> {
        match self.control.send(Instruction::Stream(Box::new(incoming))) {
            Err(mpsc::error::SendError(Instruction::Stream(incoming))) => Some(*incoming),
            _ => None,
        }
    }
}

/// Capacity for a broadcast.
pub(crate) struct Permit {
    queue: mpsc::UnboundedSender<Broadcast>,
    places: OwnedSemaphorePermit,
    scope: Scope,
}

impl Permit {
    pub(crate) fn send(self, content: Bytes) {
        self.enqueue(Content::Ready(content), None);
    }

    pub(crate) fn defer(self, make: Deferred) {
        self.enqueue(Content::Deferred(make), None);
    }

    /// Sends a detached envelope, with its payload to the neighbors that take it.
    pub(crate) fn push(self, envelope: &[u8], payload: &[u8], on_push: OnPush) {
        let content = [envelope, payload].concat().into();
        self.enqueue(Content::Ready(content), Some(on_push));
    }

    fn enqueue(self, content: Content, on_push: Option<OnPush>) {
        // The driver may have ended since the reservation.
        let _ = self.queue.send(Broadcast { content, scope: self.scope, on_push, _places: self.places });
    }
}

/// The events of a topic. This node is a member as long as the subscription is held.
#[derive(Debug)]
pub(crate) struct Subscription {
    id: u64,
    sender: Sender,
    events: mpsc::Receiver<Event>,
}

impl Subscription {
    /// A number for a subscription, and its channel with capacity for `capacity` events.
    pub(crate) fn channel(capacity: usize) -> (u64, EventSender, mpsc::Receiver<Event>) {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let (sender, events) = mpsc::channel(capacity);
        (NEXT.fetch_add(1, Ordering::Relaxed), sender, events)
    }

    pub(crate) fn new(id: u64, sender: Sender, events: mpsc::Receiver<Event>) -> Self {
        Self { id, sender, events }
    }
}

impl Stream for Subscription {
    type Item = Event;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        self.events.poll_recv(cx)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.sender.control(Instruction::Unsubscribe(self.id));
    }
}
