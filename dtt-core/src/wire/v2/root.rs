use std::fmt;

use argon2::{Algorithm, Argon2, Block, Params, Version};
use hkdf::Hkdf;
use iroh_base::EndpointId;
use rand::Rng;
use sha2::{Digest, Sha256};
use zeroize::{Zeroize, Zeroizing};

use crate::{
    base::{
        error::{Error, Result},
        random,
    },
    wire::expand::{expand, expand_bytes},
};

/// What one stretching costs: memory in KiB, and passes over it (one lane). OWASP's figures for Argon2id.
const MEMORY_KIB: u32 = 19_456;
const PASSES: u32 = 2;

/// glibc keeps freed blocks of up to 32 MiB in its heap, and returns larger ones to the system. The surplus is never touched.
const RESERVED_KIB: usize = 33 << 10;

/// The root of a topic: 32 secret bytes, from which all its ids and keys follow. Zeroized on drop.
///
/// Whoever holds the root is a member. It comes from a name and a secret ([`Root::from_secret`]), from a
/// [`super::Ticket`], or from nothing ([`Root::random`]). The root of a managed topic also names its owner, and admits nobody.
#[derive(Clone, PartialEq, Eq)]
pub struct Root(Zeroizing<[u8; 32]>, pub(super) Option<EndpointId>);

impl Root {
    /// The root of a name and a secret, both any bytes. Another name or another secret is another topic.
    ///
    /// People type secrets, and a guess can be tried against the DHT. So the secret is stretched with Argon2id: one
    /// call needs 19 MiB of memory and tens of milliseconds. Do not call it on a thread that must not wait.
    ///
    /// Fails if the secret is empty, as an unset variable is, if it has 4 GiB or more, or if there is no memory.
    pub fn from_secret(name: &[u8], secret: &[u8]) -> Result<Self> {
        if secret.is_empty() {
            let problem = "it is empty, so whoever knows the topic's name could join; give a secret, or join a public \
                           topic by its ticket (Ticket.public_topic)";
            return Err(Error::argument("secret", problem));
        }
        Self::derive(name, secret)
    }

    /// The root of the public topic with this name, which has the empty secret. It costs as much as [`Root::from_secret`].
    pub(super) fn public_topic(name: &[u8]) -> Result<Self> {
        Self::derive(name, b"")
    }

    fn derive(name: &[u8], secret: &[u8]) -> Result<Self> {
        let stretched = stretch(name, secret)?;
        let length = (name.len() as u64).to_le_bytes();
        let input = Zeroizing::new([&length[..], name, &*stretched].concat());
        let (mut root, _) = Hkdf::<Sha256>::extract(Some(b"dtt/2"), &input);
        let this = Self(Zeroizing::new(root.into()), None);
        root.as_mut_slice().zeroize();
        Ok(this)
    }

    /// A new root that nobody else has, for a topic that is shared by ticket. It is random, so it is not stretched.
    pub fn random() -> Self {
        let mut root = Zeroizing::new([0; 32]);
        random::rng().fill_bytes(&mut *root);
        Self(root, None)
    }

    /// Takes 32 bytes that are a root already.
    pub fn from_bytes(bytes: &[u8; 32]) -> Self {
        Self(Zeroizing::new(*bytes), None)
    }

    /// The 32 bytes. They are as secret as the secret.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// 32 bytes for one purpose. No ordinary topic has the keys of a managed one.
    pub(super) fn expand(&self, label: &str) -> Zeroizing<[u8; 32]> {
        match &self.1 {
            Some(owner) => expand_bytes(&self.0, &[b"managed", &owner.as_bytes()[..], label.as_bytes()].concat()),
            None => expand(&self.0, label),
        }
    }

    pub(crate) fn owner(&self) -> Option<EndpointId> {
        self.1
    }
}

/// Shows nothing.
impl fmt::Debug for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Root")
    }
}

fn stretch(name: &[u8], secret: &[u8]) -> Result<Zeroizing<[u8; 32]>> {
    let length = (name.len() as u64).to_le_bytes();
    let salt = Sha256::new().chain_update(b"dtt/2 stretch").chain_update(length).chain_update(name).finalize();
    let params = Params::new(MEMORY_KIB, PASSES, 1, Some(32)).expect("constants within Argon2's limits");

    let mut out = Zeroizing::new([0; 32]);
    let mut memory = Vec::new();
    memory
        .try_reserve_exact(RESERVED_KIB)
        .map_err(|error| Error::Internal(format!("the secret could not be stretched: {error}")))?;
    memory.resize(params.block_count(), Block::new());

    let hashed = Argon2::new(Algorithm::Argon2id, Version::V0x13, params).hash_password_into_with_memory(
        secret,
        &salt[..16],
        &mut *out,
        &mut memory,
    );
    memory.iter_mut().zeroize();

    hashed.map_err(|error| match error {
        argon2::Error::PwdTooLong => {
            Error::argument("secret", format!("{} bytes, the limit is {} bytes", secret.len(), argon2::MAX_PWD_LEN))
        }
        other => Error::Internal(format!("the secret could not be stretched: {other}")),
    })?;
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_secret_both_decide_and_neither_runs_into_the_other() {
        let root = |name: &[u8], secret: &[u8]| Root::from_secret(name, secret).unwrap();
        let base = root(b"name", b"secret");
        assert_eq!(base, root(b"name", b"secret"));
        assert_ne!(base, root(b"names", b"ecret"));
        assert_ne!(base, root(b"nam", b"esecret"));
        assert_ne!(base, root(b"other", b"secret"));
        assert_ne!(base, Root::public_topic(b"name").unwrap());
        assert_ne!(Root::random(), Root::random());
    }

    #[test]
    fn a_root_is_not_shown() {
        assert_eq!(format!("{:?}", Root::from_bytes(&[0xAB; 32])), "Root");
    }
}
