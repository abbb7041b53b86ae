//! The ready-made rotation that changes a topic's secret at a certain time.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use dtt_core::{RotationHandle, SecretSchedule};
use dtt_embed::runtime;

use super::{
    entry::{Fault, entry, release},
    error::dtt_error_t,
    handle::{self, Opaque, Out},
    join_options::{change, dtt_join_options_t},
    status::dtt_status_t::{self, DTT_INVALID_ARGUMENT},
};

/// A rotation that changes the secret of a topic at a certain time: "this secret from that time on". With it, a member can be thrown
/// out: dtt_schedule_change.
pub struct dtt_schedule_t {
    schedule: Arc<SecretSchedule>,
    /// Topics compare it.
    rotation: RotationHandle,
}

impl Opaque for dtt_schedule_t {
    const NAME: &'static str = "dtt_schedule_t";
}

/// Makes a schedule without any change: the topic's own secret counts. Free it with dtt_schedule_free. Any thread. DTT_OK, DTT_NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_schedule_new(out: *mut *mut dtt_schedule_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        let schedule = Arc::new(SecretSchedule::new());
        Out::new(out, "out")?.give(dtt_schedule_t { rotation: RotationHandle::new(schedule.clone()), schedule });
        Ok(())
    })
}

/// From the unix time `from_ms` on, members need this secret: `secret_len` bytes. It counts from the first half hour that begins then
/// or later. `begins_ms` gets that time.
///
/// All members make the same changes, in time. Whoever lacks one is no member from then on: it finds nobody, and the others let it go
/// within a quarter of an hour. A program that starts again makes all changes before it joins, those of the past as well. While the
/// topic is joined, a change has to be so early that no member has computed a key for its time: an hour is enough. Otherwise this
/// returns DTT_INVALID_ARGUMENT. The call takes some tens of milliseconds. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL,
/// DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_schedule_change(
    schedule: *mut dtt_schedule_t,
    from_ms: u64,
    secret: *const u8,
    secret_len: usize,
    begins_ms: *mut u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (this, begins_ms) = (handle::borrow(schedule, "schedule")?, Out::new(begins_ms, "begins_ms")?);
        let secret = zeroize::Zeroizing::new(handle::bytes(secret, secret_len, "secret")?.to_vec());
        let (schedule, from) = (this.schedule.clone(), UNIX_EPOCH.checked_add(Duration::from_millis(from_ms)));
        let from =
            from.ok_or_else(|| Fault::new(DTT_INVALID_ARGUMENT, "from_ms: it is too late for the system's clock"))?;
        let begins = runtime::run(move || async move { schedule.change(from, &secret) })??;
        begins_ms.set(begins.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64));
        Ok(())
    })
}

/// Sets a schedule as the secret rotation of topics that are joined with these options. They keep what they need of it, so it can be
/// freed. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_schedule(
    options: *mut dtt_join_options_t,
    schedule: *const dtt_schedule_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        let rotation = handle::borrow(schedule, "schedule")?.rotation.clone();
        settings.engine = settings.engine.clone().rotation(rotation);
        // The schedule replaces a callback, which later joins must not hold.
        settings.rotation = None;
        Ok(())
    })
}

/// Frees a schedule. Topics that use it go on. NULL is fine. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_schedule_free(schedule: *mut dtt_schedule_t) {
    release(|| drop(handle::take(schedule)));
}
