//! The keys of recent authors, so that a message or a value need not decompress its author's key again.

use std::{num::NonZeroUsize, sync::Mutex};

use ed25519_dalek::VerifyingKey;
use iroh::EndpointId;
use lru::LruCache;

use crate::base::{ids::PeerId, sync::Unpoisoned};

/// Authors whose decompressed keys are cached.
pub(super) const MAX_AUTHORS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// Decompressing a key costs a tenth as much as verifying a signature, and more than all else in reading a value.
#[derive(Debug)]
pub(crate) struct AuthorKeys(Mutex<LruCache<PeerId, VerifyingKey>>);

impl AuthorKeys {
    pub(crate) fn new() -> Self {
        Self(LruCache::sparse(MAX_AUTHORS).into())
    }

    /// `None` if these bytes are no key.
    pub(crate) fn get(&self, author: &PeerId) -> Option<VerifyingKey> {
        self.0.lock().unpoisoned().try_get_or_insert(*author, || VerifyingKey::from_bytes(author)).ok().copied()
    }

    pub(crate) fn id(&self, author: &PeerId) -> Option<EndpointId> {
        self.get(author).map(EndpointId::from_verifying_key)
    }
}
