//! How a topic's messages are named and sealed in the log on disk. Nobody else reads it.

use std::fmt;

use chacha20poly1305::{
    KeyInit, XChaCha20Poly1305, XNonce,
    aead::{Aead, Payload},
};
use rand::Rng;
use zeroize::Zeroizing;

use super::expand::{expand, expand_short};
use crate::base::random;

const NONCE: usize = 24;

/// The name of a topic's log, the names of its sessions, and the key of its messages. All of them follow from the topic's secret, so
/// the file tells nobody else which topic it belongs to, nor who speaks in it.
pub(crate) struct LogKey {
    name: [u8; 16],
    names: Zeroizing<[u8; 32]>,
    cipher: XChaCha20Poly1305,
}

impl LogKey {
    pub(super) fn new(seed: &[u8; 32]) -> Self {
        let cipher = XChaCha20Poly1305::new((&*expand(seed, "seal")).into());
        Self { name: expand_short(seed, b"name"), names: expand(seed, "sessions"), cipher }
    }

    pub(crate) fn name(&self) -> [u8; 16] {
        self.name
    }

    /// The name of a session.
    pub(crate) fn name_of(&self, author: &[u8; 32], session: u64, signed: bool) -> [u8; 16] {
        let mut hasher = blake3::Hasher::new_keyed(&self.names);
        hasher.update(author).update(&session.to_le_bytes()).update(&[signed.into()]);
        *hasher.finalize().as_bytes().first_chunk().expect("32 bytes are more than 16")
    }

    /// Seals what stands at a place: nonce ‖ ciphertext ‖ tag, 40 bytes more.
    pub(crate) fn seal(&self, place: &[u8], content: &[u8]) -> Vec<u8> {
        let mut nonce = [0; NONCE];
        random::rng().fill_bytes(&mut nonce);
        let payload = Payload { msg: content, aad: place };
        let sealed =
            self.cipher.encrypt(&XNonce::from(nonce), payload).expect("a message is far below the limit of the cipher");
        [&nonce[..], &sealed].concat()
    }

    /// `None` if this is damaged, or stood at another place.
    pub(crate) fn open(&self, place: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE>()?;
        self.cipher.decrypt(&XNonce::from(*nonce), Payload { msg: sealed, aad: place }).ok()
    }
}

/// Shows nothing.
impl fmt::Debug for LogKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogKey")
    }
}
