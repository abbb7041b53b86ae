//! Random numbers, all from the system's own generator.
//!
//! A thread's generator (`rand::rng`) is copied by a fork. Two children of one process would then make the same keys and tickets.

use iroh_base::SecretKey;
use rand::{
    RngExt,
    distr::{Distribution, StandardUniform},
    rand_core::UnwrapErr,
    rngs::SysRng,
};

/// The system's generator. It panics if the system has no random numbers, as every other generator does when it starts.
pub(crate) fn rng() -> UnwrapErr<SysRng> {
    UnwrapErr(SysRng)
}

/// Any value of a type, each as likely as the others.
pub(crate) fn any<T>() -> T
where
    StandardUniform: Distribution<T>,
{
    rng().random()
}

/// A new secret key for a node.
///
/// Programs that fork need this one: `SecretKey::generate` uses the thread's generator, and gives the same key to two children.
pub fn generate_secret_key() -> SecretKey {
    SecretKey::from_bytes(&any())
}

/// Reseeds this thread's generator, which dependencies such as iroh use for keys.
#[cfg(feature = "net")]
pub(crate) fn reseed() {
    // Without random numbers from the system, the endpoint's own key cannot be made either.
    let _ = rand::rng().reseed();
}
