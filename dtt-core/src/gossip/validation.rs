//! Validates messages before PlumTree sees them, so that a refused one is neither forwarded nor remembered as seen.

use std::{
    fmt::Debug,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use iroh::EndpointId;
use iroh_gossip::proto::DeliveryScope;

use super::{
    frame::{self, Message},
    plumtree::{Message as Tree, Output, Plumtree, Scope},
};
use crate::wire::v2::Envelope;

/// The limits of a batch, and so of how far it overfills the queues of readers and links.
const MAX_MESSAGES: usize = 64;
const MAX_BYTES: usize = 128 << 10;

/// A topic's check of incoming messages.
pub(crate) trait Validator: Debug + Send + Sync {
    /// One result for each candidate, in order. For a lone one, the future is ready at once.
    fn validate(self: Arc<Self>, batch: Vec<Candidate>) -> BoxFuture<'static, Vec<Validity>>;
}

#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) from: EndpointId,
    pub(crate) scope: DeliveryScope,
    pub(crate) envelope: Bytes,
    /// Empty unless it was pushed.
    pub(crate) payload: Bytes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Validity {
    Valid,
    /// The envelope goes on alone.
    WrongPayload,
    Refused,
}

pub(super) struct Received {
    pub(super) from: EndpointId,
    pub(super) message: Message,
    /// Whether validation was skipped, because another copy came first.
    pub(super) is_duplicate: bool,
}

/// Passes a message to the tree. A duplicate may only prune its link: the first copy may have been refused or forgotten since.
pub(super) fn admit(
    tree: &mut Plumtree<EndpointId>,
    now: Duration,
    from: EndpointId,
    message: Tree,
    is_duplicate: bool,
    out: &mut Vec<Output<EndpointId>>,
) {
    tree.expire(now);
    if !is_duplicate || tree.has_seen(&message) {
        tree.receive(now, from, message, out);
    }
}

/// The messages that were read and not yet handled, in order.
#[derive(Default)]
pub(super) struct Batch {
    validator: Option<Arc<dyn Validator>>,
    messages: Vec<(Received, Option<Candidate>)>,
    bytes: usize,
    running: Option<BoxFuture<'static, Vec<Validity>>>,
}

impl Batch {
    /// A topic may be reopened with other options, so a validation in progress starts over.
    pub(super) fn set_validator(&mut self, validator: Option<Arc<dyn Validator>>) {
        self.validator = validator;
        self.running = None;
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.running.is_none() && self.messages.len() < MAX_MESSAGES && self.bytes < MAX_BYTES
    }

    /// Adds a message, or returns it if it has nothing to wait for.
    pub(super) fn push(&mut self, from: EndpointId, message: Message, tree: &Plumtree<EndpointId>) -> Option<Received> {
        let mut candidate = None;
        let mut is_duplicate = false;
        let mut bytes = 0;
        if self.validator.is_some()
            && let Message::Tree(inner @ (Tree::Gossip(gossip) | Tree::Push(gossip))) = &message
        {
            let content = &gossip.content;
            let envelope = if frame::is_push(&message) { Envelope::without_payload(content) } else { content.clone() };
            // The id alone is only a claim.
            let is_copy = |(other, candidate): &(Received, Option<Candidate>)| {
                matches!(&other.message, Message::Tree(other) if other.swarm_id() == inner.swarm_id())
                    && candidate.as_ref().is_some_and(|it| it.envelope == envelope)
            };
            let has_queued_copy = || gossip.scope != Scope::Neighbors && self.messages.iter().any(is_copy);
            is_duplicate = tree.has_seen(inner) || has_queued_copy();

            let scope = frame::delivery_scope(gossip.scope);
            let payload = content.slice(envelope.len()..);
            candidate = (!is_duplicate).then_some(Candidate { from, scope, envelope, payload });
            bytes = content.len();
        }

        let received = Received { from, message, is_duplicate };
        if candidate.is_none() && self.messages.is_empty() {
            return Some(received);
        }
        self.bytes += bytes;
        self.messages.push((received, candidate));
        None
    }

    /// Validates what was added, and returns all that is not refused. Pending while the batch is empty.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Vec<Received>> {
        let Some(validator) = self.validator.as_ref().filter(|_| !self.messages.is_empty()) else {
            return Poll::Pending;
        };
        let candidates = self.messages.iter().filter_map(|(_, candidate)| candidate.clone());
        let running = self.running.get_or_insert_with(|| validator.clone().validate(candidates.collect()));
        let mut results = ready!(running.poll_unpin(cx)).into_iter();

        self.running = None;
        self.bytes = 0;
        let passed = std::mem::take(&mut self.messages).into_iter().filter_map(|(received, candidate)| {
            let validity = if candidate.is_some() { results.next()? } else { Validity::Valid };
            let message = match (validity, received.message) {
                (Validity::Refused, _) => return None,
                (Validity::WrongPayload, Message::Tree(message)) => Message::Tree(message.without_payload()),
                (_, message) => message,
            };
            Some(Received { message, ..received })
        });
        Poll::Ready(passed.collect())
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Mutex, task::Waker};

    use super::*;
    use crate::gossip::plumtree::Gossip;

    /// Accepts `real`, and records what it was asked.
    #[derive(Debug, Default)]
    struct Recorder(Mutex<Vec<Bytes>>);

    impl Validator for Recorder {
        fn validate(self: Arc<Self>, batch: Vec<Candidate>) -> BoxFuture<'static, Vec<Validity>> {
            self.0.lock().unwrap().extend(batch.iter().map(|it| it.envelope.clone()));
            let check = |it: &Candidate| if it.envelope == "real" { Validity::Valid } else { Validity::Refused };
            std::future::ready(batch.iter().map(check).collect()).boxed()
        }
    }

    fn gossip(id_of: &str, content: &str, scope: Scope) -> Message {
        let id: [u8; 32] = blake3::hash(id_of.as_bytes()).into();
        let bytes = postcard::to_vec(&(id, content, scope)).unwrap();
        Message::Tree(Tree::Gossip(postcard::from_bytes(&bytes).unwrap()))
    }

    #[test]
    fn forgeries_neither_pass_nor_shadow_a_message_and_copies_are_validated_once() {
        let [from, next] = [1, 2].map(|seed| iroh::SecretKey::from_bytes(&[seed; 32]).public());
        let (mut tree, mut batch, mut out) = (Plumtree::new(true, 4096), Batch::default(), Vec::new());
        let recorder = Arc::new(Recorder::default());
        batch.set_validator(Some(recorder.clone()));
        tree.neighbor_up(next, &mut out);
        let first = [("real", "forged"), ("bad", "bad"), ("bad", "bad"), ("real", "real"), ("real", "real")];
        let first = first.map(|(id, content)| gossip(id, content, Scope::Swarm(0)));
        let second = vec![gossip("real", "direct", Scope::Neighbors), gossip("real", "real", Scope::Swarm(0))];
        for messages in [Vec::from(first), second] {
            messages.into_iter().for_each(|message| assert!(batch.push(from, message, &tree).is_none()));
            let Poll::Ready(passed) = batch.poll(&mut Context::from_waker(Waker::noop())) else { panic!("it waits") };
            for Received { from, message, is_duplicate } in passed {
                let Message::Tree(message) = message else { panic!("{message:?}") };
                admit(&mut tree, Duration::ZERO, from, message, is_duplicate, &mut out);
            }
        }
        assert_eq!(*recorder.0.lock().unwrap(), ["forged", "bad", "real", "direct"]);
        let contents = out.into_iter().filter_map(|output| match output {
            Output::Send(_, Tree::Gossip(Gossip { content, .. })) | Output::Deliver(_, Gossip { content, .. }) => {
                Some(content)
            }
            Output::Send(..) => None,
        });
        assert_eq!(contents.collect::<Vec<_>>(), ["real", "real"], "forwarded once, and delivered once");
    }
}
