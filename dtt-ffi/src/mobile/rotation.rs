//! Secret rotations that an application brings.

use std::sync::Arc;

use dtt_core::{RotationHandle, unix_minute};
use dtt_embed::Foreign;
use tokio::{runtime::Handle, task::block_in_place};

use super::{
    call::Outcome,
    error::{RawError, RotationError},
    ids::{TopicId, array},
};

/// Derives the encryption seed of a topic's records for one minute, instead of the default rotation.
///
/// On a version 2 topic a seed holds for half an hour, and the minute is its first one. There the seed also decides where the
/// records stand and who is let in.
///
/// All members of a topic must derive the same seed. Several threads of the library may call it at once, once per
/// minute and slot. Be quick, and call nothing of this library except `defaultRotation`.
#[uniffi::export(foreign)]
pub trait SecretRotation: Send + Sync {
    /// Returns the seed (32 bytes) of this topic and minute (unix time / 60), from the hash of its secret (32 bytes).
    /// Both the hash and the seed are secrets. If a rotation fails, its topic is closed.
    ///
    /// Joining first tries the rotation with a hash of zeros. If it fails, joining fails with the same reason. If a
    /// version 2 topic is joined by its name, this first call gets the id that follows from the name alone.
    fn derive(&self, topic: TopicId, unix_minute: u64, secret_hash: Vec<u8>) -> Result<Vec<u8>, RotationError>;
}

/// The default rotation, which a rotation of your own can use.
#[uniffi::export]
pub fn default_rotation(topic: TopicId, unix_minute: u64, secret_hash: Vec<u8>) -> Outcome<Vec<u8>> {
    let secret_hash = array(&secret_hash, "secret_hash")?;
    Ok(RotationHandle::default().derive(topic.parse()?.hash(), unix_minute, secret_hash).to_vec())
}

/// An application's rotation, as the engine may hold it.
pub(super) type ForeignRotation = Foreign<Arc<dyn SecretRotation>>;

struct Adapter {
    rotation: Arc<ForeignRotation>,
    /// Each time the application passes the same object, it is another one here.
    number: u64,
}

impl Adapter {
    fn try_derive(&self, topic: [u8; 32], unix_minute: u64, secret_hash: [u8; 32]) -> Outcome<[u8; 32]> {
        let topic = (&dtt_core::TopicId::from_hash(&topic)).into();
        let derive = || self.rotation.call(move |rotation| rotation.derive(topic, unix_minute, secret_hash.to_vec()));
        // It may take long, so the thread's other tasks move to other threads.
        let seed = if Handle::try_current().is_ok() { block_in_place(derive) } else { derive() };
        let seed = seed.ok_or_else(|| dtt_embed::Error::System("no thread can call the rotation".to_owned()))?;
        let seed = seed.map_err(|error| RawError::argument("rotation", format!("it failed: {error}")))?;
        array(&seed, "rotation")
    }
}

impl dtt_core::SecretRotation for Adapter {
    fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32] {
        self.try_derive(topic_hash, unix_minute, initial_secret_hash).unwrap_or_else(|error| {
            tracing::error!(target: "dtt::rotation", %error, "a secret rotation failed; its topic is closed");
            // If a rotation unwinds, the engine closes its topic, and nothing else. A panic would also write to stderr.
            std::panic::resume_unwind(Box::new("a secret rotation failed"))
        })
    }

    fn identity(&self) -> Option<u128> {
        Some(self.number.into())
    }
}

/// Makes the engine's handle to a foreign rotation, after a trial.
pub(super) fn handle(rotation: ForeignRotation, number: u64, topic: &dtt_core::TopicId) -> Outcome<RotationHandle> {
    let rotation = Adapter { rotation: Arc::new(rotation), number };
    rotation.try_derive(topic.hash(), unix_minute(0), [0; 32])?;
    Ok(RotationHandle::new(rotation))
}
