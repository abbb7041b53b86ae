//! Signs a message only when gossip takes it, together with all that are queued by then.
//!
//! If each caller signed its own message, a burst would leave at the pace of signing, and every few messages would wake both nodes.

use std::{collections::VecDeque, sync::Mutex};

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use super::replica::Replica;
use crate::{
    base::{ids::SessionId, sync::Unpoisoned},
    store::Stored,
    wire::{
        TopicId,
        v2::{Envelope, Head},
    },
};

#[derive(Debug)]
pub(super) struct Batcher {
    topic: TopicId,
    key: SigningKey,
    /// Whether the messages of a batch share one signature, which the earliest versions refuse.
    shares_signatures: bool,
    /// What gossip has not taken yet. Locked before `drafts`, which stays open while a batch is signed.
    signed: Mutex<VecDeque<Bytes>>,
    drafts: Mutex<Vec<(Head, Bytes)>>,
}

impl Batcher {
    pub(super) fn new(topic: TopicId, key: SigningKey, shares_signatures: bool) -> Self {
        Self { topic, key, shares_signatures, signed: Mutex::default(), drafts: Mutex::default() }
    }

    pub(super) fn push(&self, head: Head, content: Bytes) {
        self.drafts.lock().unpoisoned().push((head, content));
    }

    /// The envelope of the oldest message that was signed and not taken.
    pub(super) fn take(&self) -> Option<Bytes> {
        self.signed.lock().unpoisoned().pop_front()
    }

    /// Signs all drafts. `update` applies the input that adds them to the replica.
    pub(super) fn flush(&self, update: impl FnOnce(&dyn Fn(&mut Replica))) {
        let mut signed = self.signed.lock().unpoisoned();
        let drafts = std::mem::take(&mut *self.drafts.lock().unpoisoned());
        if drafts.is_empty() {
            return;
        }

        let envelopes = self.sign(&drafts);
        update(&|replica| {
            for ((head, content), envelope) in drafts.iter().zip(&envelopes) {
                let id = SessionId { session: head.session, ..replica.own() };
                replica.publish(id, head.number, Stored::new(envelope, content, false));
            }
        });
        signed.extend(envelopes);
    }

    fn sign(&self, drafts: &[(Head, Bytes)]) -> Vec<Bytes> {
        if self.shares_signatures {
            return Envelope::sign_all(&self.topic, &self.key, drafts);
        }
        drafts.iter().map(|(head, content)| Envelope::sign(&self.topic, &self.key, head, content)).collect()
    }
}
