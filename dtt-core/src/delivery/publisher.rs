//! Numbers, signs, stores and sends the messages of this node.

use std::{
    iter::zip,
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use futures_util::future::poll_immediate;
use iroh::EndpointId;
use iroh_gossip::proto::Scope;

use super::{
    batching::Batcher,
    gate::Gate,
    joint_calls::{Accepted, Gathered, JointCall, JointCalls},
    replica::Replica,
    service::Delivery,
    session::least_session,
    timers,
};
use crate::{
    base::{
        clock::unix_ms,
        error::{Error, Result},
        ids::SessionId,
        probe,
        sync::Unpoisoned,
        time::timeout,
    },
    config::TopicConfig,
    gossip::{MAX_PUSH, Membership, OnSent, Permit, Sender, frame::max_content},
    store::{Log, Stored},
    wire::{
        TopicId,
        v2::{Author, Detached, Envelope},
    },
};

#[derive(Debug)]
pub(crate) struct Publisher {
    pub(crate) delivery: Arc<Delivery>,
    author: Mutex<Author>,
    topic: TopicId,
    key: SigningKey,
    own: SessionId,
    /// The option `delivery.batch_signatures`, unless the messages are unsigned.
    shares_signatures: bool,
    /// Locked after `author`.
    joint_calls: Arc<JointCalls>,
    /// How long the first message may wait for a neighbor's index. Only a key that outlasts its process can repeat a session.
    session_check: Option<Duration>,
    /// The most bytes of content that fit into an envelope.
    pub(crate) max_inline: usize,
}

impl Publisher {
    /// Begins a session that is later than `earlier`.
    pub(crate) fn new(
        gate: Gate,
        key: SigningKey,
        earlier: Option<u64>,
        config: &TopicConfig,
        max_message_size: usize,
        log: Option<Arc<Log>>,
        membership: Arc<Membership>,
    ) -> Self {
        let topic = gate.topic;
        let signed = !config.unsigned_messages();
        let id = key.verifying_key().to_bytes();
        let session = least_session(unix_ms(), log.as_ref().and_then(|log| log.last_session(&id)));
        let author = Author::new(topic, key.clone(), signed, session, earlier);
        let own = SessionId { author: id, session: author.session(), signed };

        // The replica tells the other members how much this log keeps.
        let in_force = log.as_ref().map_or_else(|| config.clone(), |log| log.config_in_force(config));
        let replica = Replica::new(topic, key.clone(), own, &in_force, log.clone().map(|log| log as _));
        let delivery = Delivery::new(replica, log, gate, &key, config.delivery(), membership).into();
        let overhead = if signed { Envelope::OVERHEAD } else { Envelope::UNSIGNED_OVERHEAD };
        Self {
            delivery,
            topic,
            key,
            own,
            shares_signatures: signed && config.delivery().batch_signatures(),
            joint_calls: Arc::default(),
            session_check: None,
            author: author.into(),
            max_inline: max_content(max_message_size).saturating_sub(overhead),
        }
    }

    /// Has the first message wait for the first neighbor's index, within a part of the call's `limit`.
    pub(crate) fn check_session(&mut self, limit: Duration) {
        self.session_check = Some(timers::RECENT_WAIT.min(limit / 4));
    }

    /// The most bytes of content in a message to the swarm.
    pub(crate) fn max_size(&self) -> usize {
        self.max_inline.max(self.delivery.payloads.max())
    }

    /// Hands a message to the gossip layer when that and the log have capacity.
    pub(crate) async fn publish(
        &self,
        sender: &Sender,
        content: Bytes,
        scope: Scope,
        on_sent: OnSent,
    ) -> Result<Accepted> {
        let Delivery { payloads, log, .. } = &*self.delivery;
        if matches!(scope, Scope::Swarm) {
            if let Some(limit) = self.session_check.filter(|_| self.delivery.replica().awaits_first_index()) {
                // A conflict that shows later still ends the session.
                let _ = Box::pin(timeout(limit, self.delivery.until(|replica| !replica.awaits_first_index()))).await;
            }

            let has_room =
                |replica: &Replica| content.len() <= self.max_inline || replica.has_room_for_payload(content.len());
            self.delivery.until(|replica| replica.may_publish() && has_room(replica)).await;
        }
        let payload = (content.len() > self.max_inline).then(|| payloads.load(&content));
        if let Some(log) = log.as_ref().filter(|_| matches!(scope, Scope::Swarm)) {
            log.wait_for_capacity().await?;
            log.ensure_room(content.len()).await?;
        }
        let has_room_for_proof =
            matches!(scope, Scope::Swarm) && content.len() + Envelope::MAX_PROOF <= self.max_inline;
        let shares_signature = self.shares_signatures && has_room_for_proof;

        // A caller that gives up while it waits has used no number.
        let permit = self.reserve(sender, scope, shares_signature.then_some(content.len())).await?;
        if let Some(batcher) = self.delivery.batcher.as_ref().filter(|_| has_room_for_proof) {
            let (session, number) = self.defer(batcher, content, permit, on_sent);
            return Ok(Accepted::Published(session, number));
        }
        if shares_signature {
            return Ok(Accepted::Gathered(self.joint_calls.add(content, permit, on_sent)));
        }

        let (envelope, (session, number)) =
            self.send(&content, payload, scope, |message| match payload.filter(|_| content.len() <= MAX_PUSH) {
                Some(payload) => {
                    let delivery = self.delivery.clone();
                    let on_push = move |to: EndpointId| {
                        delivery.payloads.served.add(1);
                        delivery.payload_taken(to.as_bytes(), &payload);
                    };
                    permit.push(&message, &content, Box::new(on_push));
                }
                None => permit.send(message),
            })?;
        on_sent(envelope);
        Ok(Accepted::Published(session, number))
    }

    /// Waits for room in gossip's queue. `shared` is the length of a message that shares its signature.
    async fn reserve(&self, sender: &Sender, scope: Scope, shared: Option<usize>) -> Result<Permit> {
        let mut reserving = pin!(sender.reserve(scope, shared));
        if let Some(permit) = poll_immediate(&mut reserving).await {
            return permit;
        }
        // The gathered calls may hold all the room, and a Rust program need not poll those while it awaits this one.
        self.end_joint_calls();
        reserving.await
    }

    /// Builds the next envelope and sends it under the lock, so that messages leave in sequence. Returns it with its sequence number.
    /// `payload` describes the content if that is detached.
    fn send(
        &self,
        content: &Bytes,
        payload: Option<Detached>,
        scope: Scope,
        transmit: impl FnOnce(Bytes),
    ) -> Result<(Bytes, (u64, u64))> {
        let neighbors_only = matches!(scope, Scope::Neighbors);
        let mut author = self.author.lock().unpoisoned();
        self.delivery.sign_drafts();
        self.publish_gathered(&mut author);
        self.renew_session(&mut author);

        let session = author.session();
        let number = author.next();
        let message = match payload {
            Some(payload) => author.say_detached(&payload, unix_ms()),
            None => author.say(content, unix_ms(), neighbors_only),
        };

        if !neighbors_only {
            let stored = Stored::new(&message, content, false);
            if let Some(log) = &self.delivery.log {
                log.publish(stored.clone()).inspect_err(|_| author.take_back())?;
            }
            self.delivery.update(|replica| replica.publish(SessionId { session, ..self.own }, number, stored));
        }
        transmit(message.clone());
        Ok((message, (session, number)))
    }

    /// Whether a gathered message should let further calls begin. A message is part of a burst if the log is still writing an earlier one.
    pub(crate) fn expects_more_calls(&self) -> bool {
        self.joint_calls.should_yield() && self.delivery.log.as_ref().is_some_and(|log| log.has_pending_entries())
    }

    /// Publishes a gathered message together with those of the other calls that are pending. Returns its session and number.
    pub(crate) fn finish(&self, mut gathered: Gathered) -> Result<(u64, u64)> {
        if let Some(outcome) = gathered.outcome() {
            return outcome;
        }
        // Another call may be publishing the message just now. It holds the lock until it has answered.
        let mut author = self.author.lock().unpoisoned();
        if let Some(outcome) = gathered.outcome() {
            return outcome;
        }
        self.publish_gathered(&mut author);
        gathered.outcome().unwrap_or(Err(Error::Closed("the topic")))
    }

    /// Publishes the messages that have gathered, without waiting for their calls to go on.
    pub(crate) fn end_joint_calls(&self) {
        self.publish_gathered(&mut self.author.lock().unpoisoned());
    }

    /// Signs and journals the messages that have gathered, hands them to gossip, and answers their calls.
    fn publish_gathered(&self, author: &mut Author) {
        let calls = self.joint_calls.take_all();
        let Some(log) = self.delivery.log.as_ref().filter(|_| !calls.is_empty()) else { return };
        self.renew_session(author);

        let sent_ms = unix_ms();
        let drafts: Vec<_> = calls.iter().map(|call| (author.draft(sent_ms), call.content.clone())).collect();
        let envelopes = Envelope::sign_all(&self.topic, &self.key, &drafts);
        let stored: Vec<_> = zip(&envelopes, &calls).map(|(it, call)| Stored::new(it, &call.content, false)).collect();
        if let Err(error) = log.publish_all(&stored) {
            for call in calls {
                author.take_back();
                // The caller may have stopped waiting.
                let _ = call.caller.send(Err(error.clone()));
            }
            return;
        }

        self.delivery.gate.counters.sent.add(calls.len() as u64);
        let id = SessionId { session: author.session(), ..self.own };
        self.delivery.update(|replica| {
            for ((head, _), message) in zip(&drafts, stored) {
                replica.publish(id, head.number, message);
            }
        });
        for (call, (envelope, (head, _))) in zip(calls, zip(envelopes, drafts)) {
            let JointCall { permit, on_sent, caller, .. } = call;
            permit.send(envelope.clone());
            on_sent(envelope);
            let _ = caller.send(Ok((head.session, head.number)));
        }
    }

    /// Numbers a message that is signed when its turn comes.
    fn defer(&self, batcher: &Batcher, content: Bytes, permit: Permit, on_sent: OnSent) -> (u64, u64) {
        let mut author = self.author.lock().unpoisoned();
        self.renew_session(&mut author);
        let head = author.draft(unix_ms());
        let delivery = self.delivery.clone();
        batcher.push(head, content);
        // The replica has to know of a new session before a Have can tell of a conflict again.
        if head.number == 0 {
            delivery.sign_drafts();
        }
        permit.defer(Box::new(move || delivery.take_signed().inspect(|envelope| on_sent(envelope.clone()))));
        (head.session, head.number)
    }

    /// Begins another session if a peer has other messages under this one's numbers, as after a restored snapshot, or if another process
    /// has published with this log meanwhile. Otherwise members would drop the next messages, or get them out of order.
    fn renew_session(&self, author: &mut Author) {
        let log = self.delivery.log.as_ref();
        let id = &self.own.author;
        let is_superseded = log.is_some_and(|log| log.take_reopened() && log.last_session(id) > Some(author.session()));
        if self.delivery.replica().take_conflict() || is_superseded {
            probe::reached("session_renewed");
            let last = log.and_then(|log| log.last_session(id)).max(Some(author.session()));
            *author = Author::new(self.topic, self.key.clone(), self.own.signed, least_session(unix_ms(), last), last);
        }
    }
}
