//! What the parts of a private topic share, and how this node publishes on it.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use iroh_gossip::proto::Scope;
use tokio::sync::Notify;

use super::{
    keepers::Keepers,
    payloads::Payloads,
    proto::{Settled, Talk},
    session::least_session,
};
use crate::{
    base::{
        clock::{MessageClock, unix_ms},
        error::Result,
        ids::Voice,
        random,
        sync::Unpoisoned,
    },
    config::TopicConfig,
    events::Message,
    presence::Presence,
    requests::Incoming,
    store::{Capacity, Log, Stored},
    wire::{
        TopicId,
        v2::{Author, Detached, Envelope},
    },
};

/// The topic's handles, its driver and the connections of its node share it.
#[derive(Debug)]
pub(crate) struct Outbox {
    signs: bool,
    author: Mutex<Author>,
    /// It keeps the last messages for others, and puts those that come in into order.
    talk: Mutex<Talk<Message>>,
    pub(crate) clock: MessageClock,
    /// Told when the driver may have questions to ask.
    pub(crate) changed: Notify,
    pub(crate) payloads: Payloads,
    /// Requests for this node's program.
    pub(crate) requests: Arc<Incoming>,
    /// The members, and what this node says of itself.
    pub(crate) presence: Arc<Presence>,
    /// What the topic remembers, if it has a log.
    pub(crate) log: Option<Arc<Log>>,
    /// The members with a log, and those with whom to compare logs.
    pub(crate) keepers: Keepers,
}

impl Outbox {
    /// Begins a session that is later than `earlier`. A gossip message has room for `room` bytes.
    pub(crate) fn new(
        topic: TopicId,
        key: SigningKey,
        earlier: Option<u64>,
        config: &TopicConfig,
        room: usize,
        log: Option<Arc<Log>>,
    ) -> Arc<Self> {
        let (clock, signs) = (MessageClock::start(), !config.unsigned_messages());
        let own = key.verifying_key().to_bytes();
        let session = least_session(unix_ms(), log.as_ref().and_then(|log| log.last_session(&own)));
        let author = Author::new(topic, key.clone(), signs, session, earlier);
        let own = Voice { author: own, session: author.session(), signed: signs };
        let max_payload = config.delivery().max_payload();
        let (size, keep) = (config.log().size() as u64, config.log().keep().as_secs());
        let capacity = Capacity { size, keep, max_payload: max_payload as u64 };
        let settled = log.clone().map(|log| log as Arc<dyn Settled>);
        Arc::new(Self {
            keepers: Keepers::new(own.author, log.is_some().then_some(capacity)),
            payloads: Payloads::new(max_payload).with_log(log.clone()),
            log,
            presence: Presence::new(topic, key, own.session).into(),
            signs,
            author: author.into(),
            talk: Talk::new(own, config.delivery(), random::any(), clock.now()).with_sessions(settled).into(),
            clock,
            changed: Notify::new(),
            requests: Incoming::new(max_payload.max(room.saturating_sub(overhead(signs)))).into(),
        })
    }

    /// The number of this node's session.
    pub(crate) fn session(&self) -> u64 {
        self.author.lock().unpoisoned().session()
    }

    /// How many bytes a message is larger than its content.
    pub(crate) fn overhead(&self) -> usize {
        overhead(self.signs)
    }

    /// Makes the next message and hands it on, before any other message gets its number. Returns its bytes and its number.
    /// `payload`: what the message says if its content is kept for others to fetch.
    pub(crate) fn send(
        &self,
        content: &Bytes,
        payload: Option<Detached>,
        scope: Scope,
        hand_on: impl FnOnce(Bytes),
    ) -> Result<(Bytes, u64)> {
        let neighbors_only = matches!(scope, Scope::Neighbors);
        let mut author = self.author.lock().unpoisoned();
        let number = author.next();
        let message = match payload {
            Some(payload) => author.say_detached(&payload, unix_ms()),
            None => author.say(content, unix_ms(), neighbors_only),
        };
        if !neighbors_only {
            if let Some(log) = &self.log {
                log.publish(Stored::new(&message, content, false)).inspect_err(|_| author.take_back())?;
            }
            let mut talk = self.talk();
            let deadline = talk.next_deadline();
            talk.say(self.clock.now(), number, message.clone());
            if talk.next_deadline() != deadline {
                self.changed.notify_one();
            }
        }
        hand_on(message.clone());
        Ok((message, number))
    }

    pub(crate) fn talk(&self) -> MutexGuard<'_, Talk<Message>> {
        self.talk.lock().unpoisoned()
    }
}

fn overhead(signs: bool) -> usize {
    if signs { Envelope::OVERHEAD } else { Envelope::UNSIGNED_OVERHEAD }
}

impl Settled for Log {
    fn next(&self, voice: &Voice) -> u64 {
        Log::next(self, voice)
    }

    fn is_caught_up(&self) -> bool {
        Log::is_caught_up(self)
    }
}
