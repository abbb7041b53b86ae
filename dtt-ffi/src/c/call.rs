//! Calls that do not wait.

use std::{
    ffi::c_void,
    hash::Hash,
    sync::{Arc, Mutex},
    task::{Poll, Wake},
};

use dtt_embed::{Call, Foreign, Unpoisoned, call, ending::Registration, in_callback, log, runtime, signals::Mask};

use super::{
    entry::{Outcome, entry, release},
    error::dtt_error_t,
    fault::Fault,
    handle::{self, Opaque, Out, Userdata, dtt_destructor_t},
    status::dtt_status_t::{self, *},
};

/// Makes calls that do not hold up their thread, for event loops and for languages whose tasks are no threads.
///
/// Functions that wait for the network or for another member return DTT_EMPTY on a thread that has entered a dtt_call_t
/// (dtt_call_enter), and write no error. What they have begun goes on in the background. When the descriptor of the dtt_call_t is
/// readable (dtt_call_fd), enter it again and call the same function with the same arguments, until it returns something else.
/// dtt_call_free ends what has begun and is not done.
///
/// A dtt_call_t serves one call at a time, and then further ones. While one is pending, a function that would wait returns DTT_BUSY and
/// does nothing, unless it repeats that call: the same function with equal arguments. Only its time limit may differ, and the first counts.
///
/// A topic's broadcasts take effect in the order in which they were begun, also with several dtt_call_t. So do its writes of values.
///
/// dtt_testnet_new, dtt_events_recv and the functions that end in _close wait all the same. An event loop uses dtt_events_fd,
/// dtt_topic_close_async and dtt_node_close_async instead.
pub struct dtt_call_t(Arc<Call>, Mutex<Vec<Registration>>);

impl dtt_call_t {
    /// A replaced callback may still run when this handle is freed, so it stays registered until it is released.
    fn register(&self, callback: Registration) {
        let mut callbacks = self.1.lock().unpoisoned();
        callbacks.retain(|earlier| !earlier.is_released());
        callbacks.push(callback);
    }
}

impl Opaque for dtt_call_t {
    const NAME: &'static str = "dtt_call_t";
}

/// Makes a dtt_call_t. Free it with dtt_call_free. Any thread. DTT_OK, DTT_NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_call_new(out: *mut *mut dtt_call_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        Out::new(out, "out")?.give(dtt_call_t(Arc::default(), Mutex::default()));
        Ok(())
    })
}

/// Makes functions on this thread return DTT_EMPTY instead of waiting, until the thread calls this with NULL. Any thread. DTT_OK,
/// DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_call_enter(call: *mut dtt_call_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        call::enter(handle::borrow_optional(call.cast_const(), "call")?.map(|call| &call.0));
        Ok(())
    })
}

/// A descriptor that is readable when a function that has returned DTT_EMPTY should be called again. Sometimes that is too early, and
/// it returns DTT_EMPTY once more. It is not readable while no call is pending.
///
/// Otherwise like dtt_events_fd: the descriptor belongs to the dtt_call_t, and each call returns the
/// same one. Any thread. DTT_OK, DTT_SYSTEM (no descriptor is left), DTT_NULL, DTT_BAD_HANDLE.
#[cfg(not(windows))]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_call_fd(
    call: *mut dtt_call_t,
    out: *mut std::ffi::c_int,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, call) = (Out::new(out, "out")?, handle::borrow(call, "call")?);
        out.set(call.0.descriptor()?);
        Ok(())
    })
}

/// The library calls this function when a function that has returned DTT_EMPTY should be called again: dtt_call_set_callback. It runs
/// on a thread of the library. It must be quick, must not throw, and must not call dtt functions.
pub type dtt_call_callback_t = Option<extern "C" fn(userdata: *mut c_void)>;

/// A callback that is not NULL.
struct Function(extern "C" fn(*mut c_void), Userdata);

impl Wake for Function {
    fn wake(self: Arc<Self>) {
        in_callback(|| (self.0)(self.1.pointer()));
    }
}

/// Makes the library call a function whenever the descriptor of dtt_call_fd would become readable. It needs no descriptor, and replaces an
/// earlier callback. If a function has returned DTT_EMPTY before this call, call it once more before you wait for the callback.
///
/// The callback may still run while dtt_call_free returns. The library calls `destructor` (which may be NULL) with `userdata` exactly once,
/// after the last call. If this function fails, it does not call the destructor. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_call_set_callback(
    call: *mut dtt_call_t,
    callback: dtt_call_callback_t,
    userdata: *mut c_void,
    destructor: dtt_destructor_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let call = handle::borrow(call, "call")?;
        let function = callback.ok_or_else(|| Fault::new(DTT_NULL, "callback: it is NULL"))?;
        let mut userdata = Userdata::new(userdata, destructor);
        call.register(userdata.register());

        let waker = Arc::new(Function(function, userdata));
        call.0.set_waker(Foreign::new(waker.into(), Mask::for_c()));
        Ok(())
    })
}

/// Frees a dtt_call_t, and ends what has begun with it and is not done. A thread that has entered it leaves it. It never waits. NULL is
/// fine. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_call_free(call: *mut dtt_call_t) {
    release(|| drop(handle::take(call)));
}

/// [`call::run`] for functions of this library.
pub(super) fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> F + Send + 'static,
) -> Outcome<T> {
    done(call::run(arguments, make)?)
}

/// [`call::wait`] for functions of this library.
pub(super) fn wait<F: Future + Send + Unpin + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> F,
) -> Outcome<F::Output> {
    done(call::wait(arguments, || Ok(make()))?)
}

/// Runs a function that blocks. If this thread has entered a call, the function runs on another thread. If that call is freed, the
/// function goes on, and `hurry` is called. `hurry` is also called after the function's end.
pub(super) fn unblock(
    arguments: impl Hash,
    work: impl FnOnce() -> Outcome + Send + 'static,
    hurry: impl Fn() + Send + 'static,
) -> Outcome {
    if !call::is_entered() {
        return work();
    }

    let begin = || {
        let working = runtime::handle()?.spawn_blocking(|| Unread(Some(work())));
        let hurry = CallOnDrop(hurry);
        Ok(Box::pin(async move {
            let _hurry = hurry;
            working.await
        }))
    };
    let joined = done(call::wait(arguments, begin)?)?;
    runtime::result(joined)?.read()
}

/// The result of closing. Only one call gets the report of a loss, so the report must not vanish with a freed `dtt_call_t`.
struct Unread(Option<Outcome>);

impl Unread {
    fn read(mut self) -> Outcome {
        self.0.take().unwrap_or(Ok(()))
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        // The engine has logged the loss, but the log is off by default.
        if let Some(Err(fault)) = &self.0
            && !log::takes_warnings()
        {
            log::write_to_stderr(&fault.message);
        }
    }
}

struct CallOnDrop<F: Fn()>(F);

impl<F: Fn()> Drop for CallOnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

pub(super) fn done<T>(found: Poll<T>) -> Outcome<T> {
    match found {
        Poll::Ready(result) => Ok(result),
        Poll::Pending => Err(Fault::new(DTT_EMPTY, "")),
    }
}
