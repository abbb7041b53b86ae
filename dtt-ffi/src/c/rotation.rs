//! Secret rotations: the application's own, by callback, and the default one.

use std::{ffi::c_void, panic::resume_unwind, sync::Arc};

use dtt_core::{RotationHandle, SecretRotation};
use dtt_embed::Foreign;

use super::{
    entry::entry,
    error::dtt_error_t,
    handle::{self, Userdata},
    status::dtt_status_t,
};

/// Derives the 32-byte encryption seed of a topic's records for one minute (unix time / 60), from the topic's id (32
/// bytes) and the hash of its secret (32 bytes), and writes it to `seed`. All members must derive the same seed.
///
/// On a version 2 topic the seed holds for half an hour, and `unix_minute` is its first minute. The id and the hash both
/// follow from the name and the secret. The seed also decides where the records stand, and who is let in.
///
/// Several threads of the library may call it at once, once per minute and slot. It must be quick, must not throw, and
/// must not call dtt functions that take a handle. The pointers are valid during the call. `secret_hash` and `seed` are
/// secrets.
pub type dtt_rotation_t = Option<
    extern "C" fn(userdata: *mut c_void, topic_id: *const u8, unix_minute: u64, secret_hash: *const u8, seed: *mut u8),
>;

/// A rotation that is not NULL.
type Derive = extern "C" fn(*mut c_void, *const u8, u64, *const u8, *mut u8);

pub(super) struct CallbackRotation {
    derive: Derive,
    userdata: Arc<Foreign<Userdata>>,
    /// Both pointers. They do not change as long as a topic uses them.
    identity: u128,
}

impl CallbackRotation {
    pub(super) fn new(derive: Derive, userdata: Userdata) -> Self {
        let identity = (derive as usize as u128) << 64 | userdata.pointer() as usize as u128;
        Self { derive, userdata: Arc::new(userdata.into_foreign()), identity }
    }
}

impl SecretRotation for CallbackRotation {
    fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32] {
        let derive = self.derive;
        let seed = self.userdata.call(move |userdata| {
            let mut seed = [0; 32];
            derive(
                userdata.pointer(),
                topic_hash.as_ptr(),
                unix_minute,
                initial_secret_hash.as_ptr(),
                seed.as_mut_ptr(),
            );
            seed
        });
        // If a rotation unwinds, the engine closes its topic. A panic would also write to stderr.
        seed.unwrap_or_else(|| resume_unwind(Box::new("a secret rotation cannot be called")))
    }

    fn identity(&self) -> Option<u128> {
        Some(self.identity)
    }
}

/// The default rotation, which a rotation of your own can use. Writes 32 bytes to `seed`. Any thread, also inside a
/// rotation. DTT_OK, DTT_NULL, DTT_BAD_LENGTH.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_rotation_default(
    topic_id: *const u8,
    topic_id_len: usize,
    unix_minute: u64,
    secret_hash: *const u8,
    secret_hash_len: usize,
    seed: *mut u8,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::array(topic_id, topic_id_len, "topic_id")?;
        let secret = handle::array(secret_hash, secret_hash_len, "secret_hash")?;
        handle::put(seed, &RotationHandle::default().derive(topic, unix_minute, secret), "seed")
    })
}
