//! The messages and values of a removed writer that stay valid. It could sign others under the same numbers, so they are named by content.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    base::{ids::PeerId, random},
    store::Log,
    wire::v2::{
        access::{Hash, MAX_MANIFEST, ManifestId},
        values::Record,
    },
};

/// The writer does not know the salt when it signs, so it cannot prepare a collision.
type Fingerprint = [u8; 16];

/// A salt, and sorted fingerprints.
#[derive(Debug, Clone)]
pub(super) struct Manifest {
    pub(super) id: ManifestId,
    pub(super) bytes: Bytes,
}

/// The id names the bytes.
impl PartialEq for Manifest {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Manifest {
    fn of(salt: &Hash, sorted: &[Fingerprint]) -> Self {
        let bytes = [salt, sorted.as_flattened()].concat();
        Self { id: ManifestId { count: sorted.len() as u32, hash: blake3::hash(&bytes).into() }, bytes: bytes.into() }
    }

    /// `None` if the bytes are not those that the id names.
    pub(super) fn new(id: ManifestId, bytes: Vec<u8>) -> Option<Self> {
        (blake3::hash(&bytes) == id.hash).then(|| Self { id, bytes: bytes.into() })
    }

    pub(super) fn size(id: &ManifestId) -> usize {
        size_of::<Hash>() + id.count.min(MAX_MANIFEST) as usize * size_of::<Fingerprint>()
    }

    pub(super) fn contains(&self, envelope: &[u8]) -> bool {
        self.bytes
            .split_first_chunk()
            .is_some_and(|(salt, rest)| rest.as_chunks().0.binary_search(&fingerprint(salt, envelope)).is_ok())
    }

    /// That of an author's messages in a log, and of its values. `None` if the log cannot be written or read.
    pub(super) async fn of_log(log: &Arc<Log>, author: &PeerId, values: &[Record]) -> Option<Self> {
        log.flush().await.inspect_err(|error| tracing::debug!(target: "dtt::topic", %error, "no manifest")).ok()?;
        let held = log.index(|held| {
            held.sessions
                .iter()
                .filter(|(id, _)| id.author == *author)
                .map(|(id, it)| (*id, it.numbers.clone()))
                .collect()
        });

        let mut serving = log.reader().serve(held);
        let mut builder = Builder::new();
        loop {
            let messages;
            (messages, serving) = serving.next().await?;
            if messages.is_empty() {
                // A full manifest keeps what was added last.
                for record in values {
                    builder.add(record.bytes());
                }
                return Some(builder.finish());
            }
            for message in &messages {
                builder.add(&message.envelope);
            }
        }
    }
}

/// Keeps the messages that were added last.
pub(super) struct Builder(Hash, VecDeque<Fingerprint>);

impl Builder {
    pub(super) fn new() -> Self {
        Self(random::any(), Default::default())
    }

    pub(super) fn add(&mut self, envelope: &[u8]) {
        if self.1.len() == MAX_MANIFEST as usize {
            self.1.pop_front();
        }
        self.1.push_back(fingerprint(&self.0, envelope));
    }

    pub(super) fn finish(mut self) -> Manifest {
        let sorted = self.1.make_contiguous();
        sorted.sort_unstable();
        Manifest::of(&self.0, sorted)
    }
}

/// Adds to a manifest until it is full. Members take the manifest with the greater count for the newer one, so nothing is ever taken out.
pub(super) struct Amendment {
    base: Option<ManifestId>,
    salt: Hash,
    fingerprints: BTreeSet<Fingerprint>,
}

impl Amendment {
    pub(super) fn new(base: Option<&Manifest>) -> Self {
        let (salt, rest) = base.and_then(|it| it.bytes.split_first_chunk()).unzip();
        Self {
            base: base.map(|it| it.id),
            salt: salt.copied().unwrap_or_else(random::any),
            fingerprints: rest.unwrap_or_default().as_chunks().0.iter().copied().collect(),
        }
    }

    pub(super) fn add(&mut self, envelope: &[u8]) {
        if self.fingerprints.len() < MAX_MANIFEST as usize {
            self.fingerprints.insert(fingerprint(&self.salt, envelope));
        }
    }

    /// The manifest that it replaces, and the new one. `None` if nothing was added.
    pub(super) fn finish(self) -> Option<(Option<ManifestId>, Manifest)> {
        let has_grown = self.fingerprints.len() > self.base.map_or(0, |id| id.count as usize);
        has_grown.then(|| (self.base, Manifest::of(&self.salt, &Vec::from_iter(self.fingerprints))))
    }
}

fn fingerprint(salt: &Hash, envelope: &[u8]) -> Fingerprint {
    let hash = blake3::keyed_hash(salt, envelope);
    std::array::from_fn(|at| hash.as_bytes()[at])
}
