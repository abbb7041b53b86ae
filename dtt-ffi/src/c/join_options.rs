//! How a topic is joined.

use std::{
    ffi::{c_char, c_void},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use dtt_core::{JoinOptions, parse, sync::Unpoisoned};
use dtt_embed::join_target::Joining;

use super::{
    config::dtt_config_t,
    entry::{Fault, Outcome, entry, release},
    error::dtt_error_t,
    handle::{self, Opaque, Out, Userdata, dtt_destructor_t},
    ids::DTT_ID_LEN,
    requests::{Handler, dtt_request_callback_t},
    rotation::{OwnRotation, dtt_rotation_t},
    status::dtt_status_t::{self, *},
};

/// How a topic is joined. An option that is not set has its default. A function that takes these options copies them,
/// so you can change and free them right after the call. Any thread may call the setters. Each returns DTT_OK,
/// DTT_NULL, DTT_BAD_HANDLE, or what its own description names.
pub struct dtt_join_options_t(Mutex<Settings>);

/// The engine's options, and what follows its join.
#[derive(Clone, Default)]
pub(super) struct Settings {
    pub(super) engine: JoinOptions,
    pub(super) joining: Joining,
    pub(super) handler: Option<Handler>,
    /// It takes the place of a schedule in `engine`.
    pub(super) rotation: Option<OwnRotation>,
}

impl Opaque for dtt_join_options_t {
    const NAME: &'static str = "dtt_join_options_t";
}

impl dtt_join_options_t {
    pub(super) fn options(&self) -> MutexGuard<'_, Settings> {
        self.0.lock().unpoisoned()
    }
}

fn set(
    options: *mut dtt_join_options_t,
    error: *mut *mut dtt_error_t,
    set: impl FnOnce(JoinOptions) -> Result<JoinOptions, Fault>,
) -> dtt_status_t {
    change(options, error, |settings| {
        settings.engine = set(settings.engine.clone())?;
        Ok(())
    })
}

pub(super) fn change(
    options: *mut dtt_join_options_t,
    error: *mut *mut dtt_error_t,
    change: impl FnOnce(&mut Settings) -> Outcome,
) -> dtt_status_t {
    entry(error, || {
        let mut options = handle::borrow(options, "options")?.options();
        let mut changed = options.clone();
        change(&mut changed)?;
        let before = std::mem::replace(&mut *options, changed);
        drop(options);
        // The last step, since a callback's destructor may use these options again.
        drop(before);
        Ok(())
    })
}

/// Makes options with all defaults. Free them with dtt_join_options_free. Any thread. DTT_OK, DTT_NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_new(
    out: *mut *mut dtt_join_options_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        Out::new(out, "out")?.give(dtt_join_options_t(Mutex::default()));
        Ok(())
    })
}

/// Frees options. NULL is fine. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_free(options: *mut dtt_join_options_t) {
    release(|| drop(handle::take(options)));
}

/// Makes joining wait for a first neighbor. If none comes within this time, joining returns DTT_TIMEOUT and closes the
/// topic. The first member of a topic has nobody to find, so it always runs into this limit. If any member may be the
/// first, join without this option and call dtt_topic_wait_joined, which leaves the topic open. Default: joining
/// returns at once.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_timeout_ms(
    options: *mut dtt_join_options_t,
    value: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        settings.joining.timeout = Some(Duration::from_millis(value));
        Ok(())
    })
}

/// Sets options of this topic. They are copied. Options that are not set have the node's values. If there is a secret
/// key or an option that only a node has, the call returns DTT_INVALID_ARGUMENT, and the message names it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_config(
    options: *mut dtt_join_options_t,
    config: *const dtt_config_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    set(options, error, |options| Ok(options.options(handle::borrow(config, "config")?.held().of_topic()?)))
}

/// Sets a secret rotation of your own: see dtt_rotation_t. All members of the topic must use the same rotation. On one
/// node, the same callback with the same `userdata` counts as the same rotation.
///
/// Topics that are joined with these options use the callback and `userdata`. When the last of these topics and the
/// options are gone, the library calls `destructor` (which may be NULL) with `userdata`, exactly once. If this function
/// fails, it does not call the destructor.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_rotation(
    options: *mut dtt_join_options_t,
    rotation: dtt_rotation_t,
    userdata: *mut c_void,
    destructor: dtt_destructor_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        let derive = rotation.ok_or_else(|| Fault::new(DTT_NULL, "rotation: it is NULL"))?;
        settings.rotation = Some(OwnRotation::new(derive, Userdata::new(userdata, destructor)));
        Ok(())
    })
}

/// Sets the nick that this node joins with: see dtt_topic_set_nick. It is copied. Joining checks its length. This can also return
/// DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_nick(
    options: *mut dtt_join_options_t,
    nick: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        settings.joining.nick = Some(handle::text(nick, "nick")?.to_owned());
        Ok(())
    })
}

/// Sets the status that this node joins with: see dtt_topic_set_status. It is copied. Joining checks its length. This can also return
/// DTT_BAD_LENGTH.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_status(
    options: *mut dtt_join_options_t,
    status: *const u8,
    length: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        settings.joining.status = Some(handle::bytes(status, length, "status")?.to_vec());
        Ok(())
    })
}

/// Sets one more folder in which a member of a managed topic keeps the access list, beside its log and its `state_dir`. Any number of
/// processes and keys may share it. The path is copied. This can also return DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_access_dir(
    options: *mut dtt_join_options_t,
    path: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        settings.joining.access_dir = Some(handle::text(path, "path")?.into());
        Ok(())
    })
}

/// Names the member (DTT_ID_LEN bytes) that may supply the access list to a log that has messages but has lost its list. The topic's owner
/// always may. Name only a member that knows of every removal. With its own id, a node goes on without a list. This can also return
/// DTT_INVALID_ARGUMENT and DTT_BAD_LENGTH.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_access_source(
    options: *mut dtt_join_options_t,
    member: *const u8,
    member_len: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        let member = handle::array::<DTT_ID_LEN>(member, member_len, "member")?;
        settings.joining.access_source = Some(parse::endpoint_id(&member)?);
        Ok(())
    })
}

/// Sets the callback that answers requests once the join has succeeded: see dtt_topic_on_request.
///
/// When neither these options nor a topic that was joined with them has the callback anymore, the library calls `destructor` (which may
/// be NULL) with `userdata`, exactly once. If this function fails, it does not call the destructor.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_join_options_set_on_request(
    options: *mut dtt_join_options_t,
    callback: dtt_request_callback_t,
    userdata: *mut c_void,
    destructor: dtt_destructor_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    change(options, error, |settings| {
        settings.handler = Some(Handler::new(callback, userdata, destructor)?);
        Ok(())
    })
}
