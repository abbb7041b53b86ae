//! Not for programs: XChaCha20-Poly1305 for the logs of dtt-core.
//!
//! The library's cipher is generic, so it gets the optimization level of the crate that calls it. dtt-core is optimized for size, which
//! turns vector instructions into function calls. These calls are not generic and are never inlined, so they keep this crate's level.
#![doc(hidden)]

use std::fmt;

use chacha20poly1305::{AeadInOut, KeyInit, XChaCha20Poly1305};

pub type Nonce = [u8; 24];
pub type Tag = [u8; 16];

/// A key, which is erased when it is dropped.
pub struct Cipher(XChaCha20Poly1305);

impl Cipher {
    pub fn new(key: &[u8; 32]) -> Self {
        Self(XChaCha20Poly1305::new(key.into()))
    }

    /// Encrypts `content` in place. `None` if it exceeds the cipher's limit of 256 GiB.
    #[inline(never)]
    pub fn seal(&self, nonce: &Nonce, associated_data: &[u8], content: &mut [u8]) -> Option<Tag> {
        let tag = self.0.encrypt_inout_detached(nonce.into(), associated_data, content.into());
        tag.ok().map(Into::into)
    }

    /// Decrypts `content` in place. Returns false if the tag does not match.
    #[inline(never)]
    #[must_use]
    pub fn open(&self, nonce: &Nonce, associated_data: &[u8], content: &mut [u8], tag: &Tag) -> bool {
        self.0.decrypt_inout_detached(nonce.into(), associated_data, content.into(), tag.into()).is_ok()
    }
}

/// Shows nothing.
impl fmt::Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cipher")
    }
}
