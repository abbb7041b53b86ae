use std::{
    fmt,
    sync::{Arc, LazyLock},
};

use super::hash32;

/// Derives the encryption seed of a topic's records for one minute.
///
/// All members of a topic must derive the same seeds. Implementations are called from any thread, once per minute and
/// slot. They must be quick and must not panic.
///
/// A seed must depend on all three arguments. Topics with equal seeds would merge, so a node refuses to join the second one.
pub trait SecretRotation: Send + Sync {
    /// The 32-byte seed for this topic (32-byte id), unix minute, and hash of the initial secret (32 bytes).
    fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32];

    /// What this rotation has in common with others that derive the same seeds. A topic that is open with one of them can be
    /// joined again with another one. Without an identity, only the very same [`RotationHandle`] and its clones can do that.
    fn identity(&self) -> Option<u128> {
        None
    }
}

/// The rotation of everyone who sets none: a hash over topic, minute (big-endian) and secret hash.
#[derive(Debug, Clone, Copy, Default)]
pub struct DefaultSecretRotation;

impl SecretRotation for DefaultSecretRotation {
    fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32] {
        hash32(&[&topic_hash, &unix_minute.to_be_bytes(), &initial_secret_hash])
    }
}

impl<R: SecretRotation + ?Sized> SecretRotation for Arc<R> {
    fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32] {
        (**self).derive(topic_hash, unix_minute, initial_secret_hash)
    }

    fn identity(&self) -> Option<u128> {
        (**self).identity()
    }
}

/// A shared rotation: the default one, or one that the program provides.
///
/// ```
/// use dtt_core::{DefaultSecretRotation, RotationHandle, SecretRotation};
///
/// /// Replaces the secret from a minute on.
/// struct Change {
///     minute: u64,
///     next_secret_hash: [u8; 32],
/// }
/// impl SecretRotation for Change {
///     fn derive(&self, topic: [u8; 32], minute: u64, secret_hash: [u8; 32]) -> [u8; 32] {
///         let secret_hash = if minute < self.minute { secret_hash } else { self.next_secret_hash };
///         DefaultSecretRotation.derive(topic, minute, secret_hash)
///     }
/// }
/// let rotation = RotationHandle::new(Change { minute: 60, next_secret_hash: [5; 32] });
/// assert_eq!(rotation.derive([0; 32], 90, [9; 32]), DefaultSecretRotation.derive([0; 32], 90, [5; 32]));
/// ```
#[derive(Clone)]
pub struct RotationHandle(Arc<dyn SecretRotation>);

impl RotationHandle {
    /// Wraps a rotation that the program provides.
    pub fn new(rotation: impl SecretRotation + 'static) -> Self {
        Self(Arc::new(rotation))
    }

    /// Derives a seed with the wrapped rotation.
    pub fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32] {
        self.0.derive(topic_hash, unix_minute, initial_secret_hash)
    }

    /// Whether both are the very same rotation object, or have the same identity.
    #[cfg(feature = "net")]
    pub(crate) fn same(&self, other: &Self) -> bool {
        self.is_same_object(other) || self.0.identity().is_some_and(|one| other.0.identity() == Some(one))
    }

    #[cfg(feature = "net")]
    pub(crate) fn is_same_object(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Default for RotationHandle {
    fn default() -> Self {
        static DEFAULT: LazyLock<RotationHandle> = LazyLock::new(|| RotationHandle::new(DefaultSecretRotation));
        DEFAULT.clone()
    }
}

impl fmt::Debug for RotationHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RotationHandle")
    }
}
