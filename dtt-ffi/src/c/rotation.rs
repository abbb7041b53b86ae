//! Secret rotations: the application's own, by callback, and the default one.

use std::{
    ffi::c_void,
    panic::resume_unwind,
    sync::{Arc, Mutex, Weak},
};

use dtt_core::{JoinOptions, RotationHandle, SecretRotation, generate_secret_key};
use dtt_embed::{Foreign, Unpoisoned, ending::Registration, in_callback};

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

type SharedUserdata = Arc<Foreign<Userdata>>;

/// A rotation by callback, as the options of a join have it.
#[derive(Clone)]
pub(super) struct OwnRotation {
    handle: RotationHandle,
    userdata: SharedUserdata,
    pub(super) registration: Arc<Registration>,
}

impl OwnRotation {
    pub(super) fn new(derive: Derive, mut userdata: Userdata) -> Self {
        let identity = (derive as usize as u128) << 64 | userdata.pointer() as usize as u128;
        let after_close = Arc::new(Mutex::new(None));
        let to_empty = Arc::downgrade(&after_close);
        let registration = userdata.register_with_stop(move || release_after_close(&to_empty));

        let userdata = Arc::new(userdata.into_foreign());
        *after_close.lock().unpoisoned() = Some(userdata.clone());
        let rotation =
            CallbackRotation { derive, userdata: Arc::downgrade(&userdata), _after_close: after_close, identity };
        Self { handle: RotationHandle::new(rotation), userdata, registration: Arc::new(registration) }
    }

    /// Adds this rotation to the other options of a join. An open topic never loses the callback.
    pub(super) fn over(&self, options: JoinOptions) -> JoinOptions {
        options.rotation(self.handle.clone()).hold_while_open(self.userdata.clone())
    }
}

/// The engine's rotation. It can outlive its topic by many seconds, since each stream and each dial has the topic's keys.
struct CallbackRotation {
    derive: Derive,
    /// The options, an open topic and a running call each keep the callback.
    userdata: Weak<Foreign<Userdata>>,
    /// Keeps the callback for a topic that has begun to close, until a thread waits for that callback.
    _after_close: Arc<Mutex<Option<SharedUserdata>>>,
    /// Both pointers. They do not change as long as a topic is open.
    identity: u128,
}

fn release_after_close(after_close: &Weak<Mutex<Option<SharedUserdata>>>) {
    let userdata = after_close.upgrade().and_then(|after_close| after_close.lock().unpoisoned().take());
    if let Some(userdata) = userdata {
        userdata.release_in_background();
    }
}

impl SecretRotation for CallbackRotation {
    fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32] {
        // Only a topic that closes can find the callback released. That topic still has the keys of its neighbors' streams, and hands
        // over its last messages with them. Unwinding would end the handover, so any further keys are ones that nobody else has.
        let Some(userdata) = self.userdata.upgrade() else { return generate_secret_key().to_bytes() };

        let derive = self.derive;
        let seed = userdata.call(move |userdata| {
            let mut seed = [0; 32];
            let (topic, secret) = (topic_hash.as_ptr(), initial_secret_hash.as_ptr());
            in_callback(|| derive(userdata.pointer(), topic, unix_minute, secret, seed.as_mut_ptr()));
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
