//! How a topic's messages are named and sealed in the log on disk. Nobody else reads it.

use std::fmt;

use dtt_seal::{Cipher, Nonce, Tag};
use rand::Rng;
use zeroize::Zeroizing;

use super::expand::{expand, expand_short};
use crate::base::random;

/// The name of a topic's log, the names of its sessions, and the key of its messages. All of them follow from the topic's secret, so
/// the file tells nobody else which topic it belongs to, nor who speaks in it.
pub(crate) struct LogKey {
    name: [u8; 16],
    names: Zeroizing<[u8; 32]>,
    cipher: Cipher,
}

impl LogKey {
    pub(super) fn new(seed: &[u8; 32]) -> Self {
        let cipher = Cipher::new(&expand(seed, "seal"));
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
        let mut nonce = Nonce::default();
        random::rng().fill_bytes(&mut nonce);

        let mut sealed = Vec::with_capacity(size_of::<Nonce>() + content.len() + size_of::<Tag>());
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(content);
        let tag = self.cipher.seal(&nonce, place, &mut sealed[size_of::<Nonce>()..]);
        sealed.extend_from_slice(&tag.expect("a message is far below the limit of the cipher"));
        sealed
    }

    /// `None` if this is damaged, or stood at another place.
    pub(crate) fn open(&self, place: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_first_chunk()?;
        let (ciphertext, tag) = rest.split_last_chunk()?;
        let mut content = ciphertext.to_vec();
        self.cipher.open(nonce, place, &mut content, tag).then_some(content)
    }
}

/// Shows nothing.
impl fmt::Debug for LogKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogKey")
    }
}
