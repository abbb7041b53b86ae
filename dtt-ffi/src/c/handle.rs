//! The one place where pointers become Rust and Rust becomes pointers.
//!
//! Every function here trusts the caller: a pointer is NULL or points to what its type says, and nobody frees it during
//! the call. The functions check NULL, the alignment, and the tag that every handle begins with.

use std::{
    ffi::{CStr, CString, c_char, c_void},
    sync::atomic::{AtomicUsize, Ordering},
};

use dtt_embed::{
    Foreign,
    ending::{self, Registration, ReleaseNotice},
    signals::Mask,
};

use super::{
    fault::{Fault, Outcome},
    status::dtt_status_t::*,
};

/// A type that C sees as an opaque struct.
pub(super) trait Opaque: Sized + 'static {
    const NAME: &'static str;

    /// The tag of this type's handles: a hash of its name (FNV-1a), never zero.
    const TAG: usize = {
        let (name, mut hash, mut at) = (Self::NAME.as_bytes(), 0xCBF2_9CE4_8422_2325_u64, 0);
        while at < name.len() {
            hash = (hash ^ name[at] as u64).wrapping_mul(0x100_0000_01B3);
            at += 1;
        }
        hash as usize | 1
    };
}

/// A handle on the heap. C has its address.
#[repr(C)]
pub(super) struct Tagged<T> {
    /// Zero after it was freed.
    tag: AtomicUsize,
    value: T,
}

impl<T: Opaque> Tagged<T> {
    pub(super) fn new(value: T) -> Self {
        Self { tag: AtomicUsize::new(T::TAG), value }
    }

    /// A pointer for C, which is valid as long as this value.
    pub(super) fn view(&self) -> *const T {
        std::ptr::from_ref(self).cast()
    }
}

/// The handle behind a pointer. The caller promises that nobody frees it before the call is over.
pub(super) fn borrow<'a, T: Opaque>(pointer: *const T, argument: &str) -> Outcome<&'a T> {
    Ok(&find(pointer, argument)?.value)
}

/// The handle behind a pointer that may be NULL.
pub(super) fn borrow_optional<'a, T: Opaque>(pointer: *const T, argument: &str) -> Outcome<Option<&'a T>> {
    if pointer.is_null() { Ok(None) } else { borrow(pointer, argument).map(Some) }
}

/// Takes a handle back from C. `None` for NULL, and if the pointer is no such handle.
pub(super) fn take<T: Opaque>(pointer: *mut T) -> Option<Box<Tagged<T>>> {
    let found = find(pointer.cast_const(), "").ok()?;
    found.tag.compare_exchange(T::TAG, 0, Ordering::AcqRel, Ordering::Relaxed).ok()?;
    // SAFETY: `Out::give` has made it, and the tag says that nobody has taken it back.
    Some(unsafe { Box::from_raw(pointer.cast()) })
}

fn find<'a, T: Opaque>(pointer: *const T, argument: &str) -> Outcome<&'a Tagged<T>> {
    if pointer.is_null() {
        return Err(null(argument));
    }
    let wrong = || Fault::new(DTT_BAD_HANDLE, format!("{argument}: this is no {}, or it was freed", T::NAME));
    let tagged: *const Tagged<T> = pointer.cast();
    // Handles of all types begin with their tag, so reading it is sound even if the handle has another type.
    let tag: *const AtomicUsize = pointer.cast();
    if !tag.is_aligned() || !tagged.is_aligned() {
        return Err(wrong());
    }
    // SAFETY: not NULL and aligned. The caller promises that there is a handle of this library.
    if unsafe { &*tag }.load(Ordering::Acquire) != T::TAG {
        return Err(wrong());
    }
    // SAFETY: as above, and the tag says that it has this type.
    Ok(unsafe { &*tagged })
}

/// The place for a result.
pub(super) struct Out<T>(*mut T);

impl<T> Out<T> {
    pub(super) fn new(pointer: *mut T, argument: &str) -> Outcome<Self> {
        if pointer.is_null() { Err(null(argument)) } else { Ok(Self(pointer)) }
    }

    pub(super) fn set(self, value: T) {
        // SAFETY: not NULL; the caller promises that it may be written to.
        unsafe { self.0.write(value) }
    }
}

impl<T: Opaque> Out<*mut T> {
    /// Makes a handle and gives it to C, which frees it.
    pub(super) fn give(self, value: T) {
        self.set(into_pointer(value));
    }
}

/// Makes a handle that C frees.
pub(super) fn into_pointer<T: Opaque>(value: T) -> *mut T {
    Box::into_raw(Box::new(Tagged::new(value))).cast()
}

impl Out<*mut c_char> {
    /// Gives a text to C, which frees it with `dtt_string_free`.
    pub(super) fn give_text(self, text: String) {
        self.set(CString::new(text).unwrap_or_default().into_raw());
    }
}

/// Takes a text back from C, and frees it.
pub(super) fn take_text(text: *mut c_char) -> Option<CString> {
    // SAFETY: not NULL; the caller promises that it comes from `give_text`.
    (!text.is_null()).then(|| unsafe { CString::from_raw(text) })
}

/// The caller's room for `count` results. NULL is fine if `count` is 0.
pub(super) fn room<'a, T: Copy>(pointer: *mut T, count: usize, argument: &str) -> Outcome<&'a mut [T]> {
    check_slice(pointer.cast_const(), count, argument)?;
    if count == 0 {
        return Ok(&mut []);
    }
    // SAFETY: not NULL, aligned and not longer than memory; the caller promises that it may be written to.
    Ok(unsafe { std::slice::from_raw_parts_mut(pointer, count) })
}

/// Writes 32 bytes, or any other fixed number.
pub(super) fn put<const N: usize>(pointer: *mut u8, value: &[u8; N], argument: &str) -> Outcome {
    room(pointer, N, argument)?.copy_from_slice(value);
    Ok(())
}

/// Bytes of the caller. NULL is fine if there are none.
pub(super) fn bytes<'a>(pointer: *const u8, length: usize, argument: &str) -> Outcome<&'a [u8]> {
    check_slice(pointer, length, argument)?;
    if length == 0 {
        return Ok(&[]);
    }
    // SAFETY: not NULL and not longer than memory; the caller promises that it may be read.
    Ok(unsafe { std::slice::from_raw_parts(pointer, length) })
}

/// Bytes of the caller, whose number has to be exact.
pub(super) fn array<const N: usize>(pointer: *const u8, length: usize, argument: &str) -> Outcome<[u8; N]> {
    let given = if pointer.is_null() { return Err(null(argument)) } else { bytes(pointer, length, argument) };
    given.ok().and_then(|bytes| bytes.try_into().ok()).ok_or_else(|| {
        Fault::new(DTT_BAD_LENGTH, format!("{argument}: {length} bytes are given, {N} bytes are needed"))
    })
}

fn check_slice<T>(pointer: *const T, count: usize, argument: &str) -> Outcome {
    let most = isize::MAX as usize / size_of::<T>();
    if count > most {
        return Err(Fault::new(
            DTT_BAD_LENGTH,
            format!("{argument}: a length of {count} is given, at most {most} is possible"),
        ));
    }
    if count > 0 && pointer.is_null() {
        return Err(Fault::new(DTT_NULL, format!("{argument}: it is NULL, and its length is {count}")));
    }
    if count > 0 && !pointer.is_aligned() {
        return Err(Fault::new(DTT_INVALID_ARGUMENT, format!("{argument}: the pointer is not aligned")));
    }
    Ok(())
}

/// A text of the caller.
pub(super) fn text<'a>(pointer: *const c_char, argument: &str) -> Outcome<&'a str> {
    utf8(c_text(pointer, argument)?.to_bytes(), argument)
}

/// A text of the caller, in any encoding.
pub(super) fn c_text<'a>(pointer: *const c_char, argument: &str) -> Outcome<&'a CStr> {
    if pointer.is_null() {
        return Err(null(argument));
    }
    // SAFETY: not NULL; the caller promises that a zero ends it.
    Ok(unsafe { CStr::from_ptr(pointer) })
}

/// Bytes of the caller that have to be text.
pub(super) fn utf8<'a>(bytes: &'a [u8], argument: &str) -> Outcome<&'a str> {
    std::str::from_utf8(bytes).map_err(|error| {
        Fault::new(DTT_BAD_UTF8, format!("{argument}: it is not UTF-8 text from byte {} on", error.valid_up_to()))
    })
}

/// A text of the caller that may be NULL.
pub(super) fn optional_text<'a>(pointer: *const c_char, argument: &str) -> Outcome<Option<&'a str>> {
    if pointer.is_null() { Ok(None) } else { text(pointer, argument).map(Some) }
}

fn null(argument: &str) -> Fault {
    Fault::new(DTT_NULL, format!("{argument}: it is NULL"))
}

/// The library calls this function with a callback's `userdata` when it no longer uses it: exactly once, on any thread.
/// It may be NULL. It is not called for what the library itself closes when the process exits.
pub type dtt_destructor_t = Option<extern "C" fn(userdata: *mut c_void)>;

/// The `userdata` of a callback, and its destructor.
pub(super) struct Userdata {
    pointer: *mut c_void,
    destructor: dtt_destructor_t,
    /// It is dropped after the destructor has returned.
    notice: Option<ReleaseNotice>,
}

// SAFETY: the header says that callbacks and destructors run on the library's threads.
unsafe impl Send for Userdata {}
// SAFETY: as above. The library itself never reads it.
unsafe impl Sync for Userdata {}

impl Userdata {
    pub(super) fn new(pointer: *mut c_void, destructor: dtt_destructor_t) -> Self {
        Self { pointer, destructor, notice: None }
    }

    /// For the engine's threads, which must not call the program. It gets the mask of the calling thread.
    pub(super) fn into_foreign(self) -> Foreign<Self> {
        Foreign::new(self, Mask::for_c())
    }

    /// For a callback that dtt_callbacks_wait waits for, once the program's handles have dropped the result.
    pub(super) fn register(&mut self) -> Registration {
        let (notice, registration) = ending::register();
        self.notice = Some(notice);
        registration
    }

    /// Like [`Self::register`]: see [`ending::register_with_stop`].
    pub(super) fn register_with_stop(&mut self, stop: impl Fn() + Send + Sync + 'static) -> Registration {
        let (notice, registration) = ending::register_with_stop(stop);
        self.notice = Some(notice);
        registration
    }

    pub(super) fn pointer(&self) -> *mut c_void {
        self.pointer
    }
}

impl Drop for Userdata {
    fn drop(&mut self) {
        if let Some(destructor) = self.destructor {
            ending::run_destructor(|| destructor(self.pointer));
        }
    }
}
