//! Events by callback: a C function as a listener.

use std::{ffi::c_void, mem::ManuallyDrop};

use dtt_core::Event;
use dtt_embed::{Listener, signals::Mask};

use super::{
    event::dtt_event_t,
    handle::{Tagged, Userdata},
};

/// The library calls this function for each event of a queue, one at a time and in order. It may use another thread of
/// its own each time. The event is valid until the callback returns. The callback may block, and may call any dtt
/// function, also those that close and free. It must not throw.
pub type dtt_event_callback_t = Option<extern "C" fn(userdata: *mut c_void, event: *const dtt_event_t)>;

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
        (self.function)(self.userdata.pointer(), Tagged::new(dtt_event_t::new(event)).view());
    }

    fn mask(&self) -> Mask {
        Mask::for_c()
    }

    fn end(self) {
        drop(ManuallyDrop::into_inner(self.userdata));
    }
}
