//! Signs a message only when gossip takes it, together with all that are queued by then.

use std::{collections::VecDeque, sync::Mutex};

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use super::service::Delivery;
use crate::{
    base::{ids::SessionId, sync::Unpoisoned},
    store::Stored,
    wire::v2::{Envelope, Head},
};

#[derive(Debug)]
pub(super) struct Batcher {
    key: SigningKey,
    /// What gossip has not taken yet. Locked before `drafts`, which stays open while a batch is signed.
    signed: Mutex<VecDeque<Bytes>>,
    drafts: Mutex<Vec<(Head, Bytes)>>,
    /// The envelope that was signed last.
    pub(super) last: Mutex<Bytes>,
}

impl Batcher {
    pub(super) fn new(key: SigningKey) -> Self {
        Self { key, signed: Mutex::default(), drafts: Mutex::default(), last: Mutex::default() }
    }

    pub(super) fn push(&self, head: Head, content: Bytes) {
        self.drafts.lock().unpoisoned().push((head, content));
    }

    /// The envelope of the oldest message that was pushed and not taken.
    pub(super) fn take(&self, delivery: &Delivery) -> Option<Bytes> {
        let next = || self.signed.lock().unpoisoned().pop_front();
        next().or_else(|| {
            self.flush(delivery);
            next()
        })
    }

    /// Signs all drafts, and adds them to the replica.
    pub(super) fn flush(&self, delivery: &Delivery) {
        let mut signed = self.signed.lock().unpoisoned();
        let drafts = std::mem::take(&mut *self.drafts.lock().unpoisoned());
        let envelopes = Envelope::sign_all(&delivery.gate.topic, &self.key, &drafts);
        let Some(last) = envelopes.last() else { return };
        self.last.lock().unpoisoned().clone_from(last);
        delivery.update(|replica| {
            for ((head, content), envelope) in drafts.iter().zip(&envelopes) {
                let id = SessionId { session: head.session, ..replica.own() };
                replica.publish(id, head.number, Stored::new(envelope, content, false));
            }
        });
        signed.extend(envelopes);
    }
}
