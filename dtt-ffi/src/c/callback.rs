//! Events by callback: a C function as a listener.

use std::{cell::Cell, ffi::c_void, mem::ManuallyDrop};

use dtt_core::Event;
use dtt_embed::{Listener, Outcome, log, signals::Mask};

use super::{
    event::dtt_event_t,
    handle::{Tagged, Userdata},
};

/// The library calls this function for each event of a queue, one at a time and in order. It may use another thread of
/// its own each time. The event is valid until the callback returns. The callback may block, and may call any dtt
/// function, also those that close and free. It must not throw. If it could not handle its event, it calls dtt_events_fail_callback.
pub type dtt_event_callback_t = Option<extern "C" fn(userdata: *mut c_void, event: *const dtt_event_t)>;

thread_local! {
    /// How the event callback on this thread has gone so far. `None` outside of one.
    static OUTCOME: Cell<Option<Outcome>> = const { Cell::new(None) };
}

/// Notes that the event callback on this thread has failed. Returns false if none runs.
pub(super) fn fail(reason: &str) -> bool {
    if OUTCOME.get().is_none() {
        return false;
    }
    OUTCOME.set(Some(Outcome::Failed));
    log::warn_of_callback(format_args!("an event callback has failed: {reason}"));
    true
}

/// A callback that is not NULL, and its `userdata`.
pub(super) struct Callback {
    function: extern "C" fn(*mut c_void, *const dtt_event_t),
    /// The destructor runs only at the end of a listener. If the callback is refused, it does not run.
    userdata: ManuallyDrop<Userdata>,
}

impl Callback {
    pub(super) fn new(function: extern "C" fn(*mut c_void, *const dtt_event_t), userdata: Userdata) -> Self {
        Self { function, userdata: ManuallyDrop::new(userdata) }
    }
}

impl Listener for Callback {
    fn call(&mut self, event: Event) {
        OUTCOME.set(Some(Outcome::Handled));
        (self.function)(self.userdata.pointer(), Tagged::new(dtt_event_t::new(event)).view());
    }

    fn take_outcome(&mut self) -> Outcome {
        OUTCOME.take().unwrap_or_default()
    }

    fn mask(&self) -> Mask {
        Mask::for_c()
    }

    fn end(self) {
        drop(ManuallyDrop::into_inner(self.userdata));
    }
}
