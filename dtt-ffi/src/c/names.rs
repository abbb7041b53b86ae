//! The names that admins have given to the keys of a managed topic.

use std::{
    ffi::{CString, c_char},
    ptr::null,
};

use dtt_core::EndpointId;

use super::{
    entry::{entry, peek},
    error::dtt_error_t,
    handle::{self, Opaque, Out},
    status::dtt_status_t,
    topic::dtt_topic_t,
};

/// The named keys of a managed topic at one time, in the order of the keys. The list never changes, and any thread may read it.
pub struct dtt_names_t(Vec<(EndpointId, CString)>);

impl Opaque for dtt_names_t {
    const NAME: &'static str = "dtt_names_t";
}

/// Lists the names that admins have given to keys, removed ones included. Several keys may have the same name. It asks no other member, and
/// fails like dtt_topic_access. Free the list with dtt_names_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_names(
    topic: *const dtt_topic_t,
    out: *mut *mut dtt_names_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let names = handle::borrow(topic, "topic")?.topic.access()?.names;
        out.give(dtt_names_t(
            names.into_iter().map(|(key, name)| (key, CString::new(name).unwrap_or_default())).collect(),
        ));
        Ok(())
    })
}

/// The number of keys in a list. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_names_count(names: *const dtt_names_t) -> usize {
    peek(0, || Ok(handle::borrow(names, "names")?.0.len()))
}

/// The key at this place, from 0 on: DTT_ID_LEN bytes that are valid as long as the list. NULL after the last one. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_names_id(names: *const dtt_names_t, index: usize) -> *const u8 {
    peek(null(), || Ok(handle::borrow(names, "names")?.0.get(index).map_or(null(), |(key, _)| key.as_bytes().as_ptr())))
}

/// The name of the key at this place, in UTF-8. It is valid as long as the list. NULL after the last one. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_names_name(names: *const dtt_names_t, index: usize) -> *const c_char {
    peek(null(), || Ok(handle::borrow(names, "names")?.0.get(index).map_or(null(), |(_, name)| name.as_ptr())))
}

/// Frees a list of names. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_names_free(names: *mut dtt_names_t) {
    drop(handle::take(names));
}
