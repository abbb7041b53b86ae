//! Verifies the signatures of queued messages, on several cores. A signature is two thirds of what a small message costs its receiver.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use ed25519_dalek::VerifyingKey;
use futures_util::future::join_all;

use crate::{
    base::{sync::Unpoisoned, task},
    wire::{
        TopicId,
        v2::{Envelope, Unsigned},
    },
};

/// Fewer messages are not worth waking another thread.
const PER_TASK: usize = 8;

/// The messages of the last batch whose signatures are valid. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Signatures {
    topic: TopicId,
    valid: Arc<Mutex<VecDeque<Bytes>>>,
}

impl Signatures {
    pub(crate) fn new(topic: TopicId) -> Self {
        Self { topic, valid: Arc::default() }
    }

    /// Verifies a batch if that is quicker than one by one. What is not valid, or is no envelope at all, is left to be refused later.
    pub(crate) async fn verify(&self, batch: &[Bytes]) {
        let tasks = task::parallelism().min(batch.len() / PER_TASK);
        let mut valid = VecDeque::new();
        if tasks > 1 {
            let spawn = |part: &[Bytes]| task::spawn(only_valid(self.topic, part.to_vec()));
            let parts = join_all(batch.chunks(batch.len().div_ceil(tasks)).map(spawn)).await;
            valid.extend(parts.into_iter().flatten().flatten());
        }
        *self.valid.lock().unpoisoned() = valid;
    }

    /// Whether these very bytes were found valid. Call it in the order of their batch.
    pub(crate) fn take(&self, bytes: &Bytes) -> bool {
        let mut valid = self.valid.lock().unpoisoned();
        valid.iter().position(|valid| valid == bytes).map(|index| drop(valid.drain(..=index))).is_some()
    }
}

async fn only_valid(topic: TopicId, mut messages: Vec<Bytes>) -> Vec<Bytes> {
    let mut last: Option<VerifyingKey> = None;
    messages.retain(|bytes| {
        let key = |author: &[u8; 32]| {
            last = last.filter(|last| last.as_bytes() == author).or_else(|| VerifyingKey::from_bytes(author).ok());
            last
        };
        Envelope::decode_by(&topic, bytes.clone(), Unsigned::Refuse, key).is_ok()
    });
    messages
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;

    use super::*;
    use crate::wire::v2::Head;

    #[tokio::test(flavor = "multi_thread", worker_threads = 3)]
    async fn exactly_the_valid_messages_of_a_batch_need_no_second_verification() {
        let (topic, other) = (TopicId::from_hash(&[1; 32]), TopicId::from_hash(&[2; 32]));
        let message = |number: u64| {
            let (key, head) = (SigningKey::from_bytes(&[(number / 7) as u8; 32]), Head { number, ..Head::default() });
            match number % 5 {
                1 => Envelope::sign(&other, &key, &head, b"elsewhere"),
                3 => Envelope::claim(key.verifying_key().as_bytes(), &head, b"unsigned"),
                _ => Envelope::sign(&topic, &key, &head, b"valid"),
            }
        };
        let (signatures, batch) = (Signatures::new(topic), (0..50).map(message).collect::<Vec<_>>());
        signatures.verify(&batch).await;
        for (number, bytes) in batch.iter().enumerate() {
            let mut forged = bytes.to_vec();
            forged[Envelope::UNSIGNED_OVERHEAD] ^= 1;
            assert!(!signatures.take(&forged.into()));
            assert_eq!(signatures.take(bytes), ![1, 3].contains(&(number % 5)), "{number}");
        }
    }
}
