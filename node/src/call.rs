//! Calls of the engine for which JavaScript waits.

use std::{
    future::Future,
    marker::PhantomData,
    pin::Pin,
    sync::{Mutex, MutexGuard},
    task::{Context, Poll, Waker},
};

use dtt_embed::{Unpoisoned, runtime};
use napi::{bindgen_prelude::ToNapiValue, sys};
use napi_derive::napi;

use crate::{
    fault::{Fault, Result},
    wakes::Wakes,
};

type Outcome = Result<Found>;

/// A [`RawCall`] with the type of its result, for the generated declarations. A class of napi-rs cannot be generic.
pub struct Call<T>(RawCall, PhantomData<T>);

impl<T> ToNapiValue for Call<T> {
    unsafe fn to_napi_value(env: sys::napi_env, call: Self) -> napi::Result<sys::napi_value> {
        // SAFETY: the environment is that of the caller.
        unsafe { RawCall::to_napi_value(env, call.0) }
    }
}

/// A call that has begun. It ends when it is cancelled, or when JavaScript no longer has this object.
#[napi]
pub struct RawCall(Mutex<State>);

enum State {
    Running(runtime::Task<Outcome>),
    Done(Outcome),
    Taken,
}

/// The result of a call, which becomes a JavaScript value when it is taken.
pub struct Found(Box<dyn Value>);

trait Value: Send {
    fn show(self: Box<Self>, env: sys::napi_env) -> napi::Result<sys::napi_value>;
}

impl<T: ToNapiValue + Send> Value for T {
    fn show(self: Box<Self>, env: sys::napi_env) -> napi::Result<sys::napi_value> {
        // SAFETY: whoever takes the result is called by JavaScript, in this environment.
        unsafe { T::to_napi_value(env, *self) }
    }
}

impl ToNapiValue for Found {
    unsafe fn to_napi_value(env: sys::napi_env, found: Self) -> napi::Result<sys::napi_value> {
        found.0.show(env)
    }
}

impl<T: ToNapiValue + Send + 'static> Call<T> {
    pub(crate) fn begin<E: Into<Fault> + 'static>(
        future: impl Future<Output = std::result::Result<T, E>> + Send + 'static,
    ) -> Result<Self> {
        Self::spawn(Box::pin(outcome(future)))
    }

    /// Like [`Call::begin`], for a call that is mostly done at once. Then it needs no task.
    pub(crate) fn try_now<E: Into<Fault> + 'static>(
        future: impl Future<Output = std::result::Result<T, E>> + Send + 'static,
    ) -> Result<Self> {
        let mut future: Pin<Box<dyn Future<Output = Outcome> + Send>> = Box::pin(outcome(future));
        let _context = runtime::handle()?.enter();
        match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(outcome) => Ok(Self::new(State::Done(outcome))),
            Poll::Pending => Self::spawn(future),
        }
    }

    fn spawn(future: Pin<Box<dyn Future<Output = Outcome> + Send>>) -> Result<Self> {
        Ok(Self::new(State::Running(runtime::call(future)?)))
    }

    fn new(state: State) -> Self {
        Self(RawCall(Mutex::new(state)), PhantomData)
    }
}

impl RawCall {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unpoisoned()
    }
}

async fn outcome<T: ToNapiValue + Send + 'static, E: Into<Fault>>(
    future: impl Future<Output = std::result::Result<T, E>>,
) -> Outcome {
    future.await.map(|found| Found(Box::new(found))).map_err(Into::into)
}

#[napi]
impl RawCall {
    /// Whether it is done. If not, it will end the wait with this number.
    #[napi]
    pub fn is_done(&self, wakes: &Wakes, number: i64) -> bool {
        let mut state = self.lock();
        let State::Running(task) = &mut *state else { return true };
        let waker = wakes.waker(number);
        let Poll::Ready(ended) = Pin::new(task).poll(&mut Context::from_waker(&waker)) else { return false };
        *state = State::Done(ended.unwrap_or_else(|error| Err(Fault::internal(error))));
        true
    }

    /// Returns the result, or throws the call's error. Use it once, when the call is done.
    #[napi(ts_return_type = "unknown")]
    pub fn result(&self) -> Result<Found> {
        match std::mem::replace(&mut *self.lock(), State::Taken) {
            State::Done(outcome) => outcome,
            _ => Err(Fault::internal("the call has no result")),
        }
    }

    /// Cancels the call.
    #[napi]
    pub fn cancel(&self) {
        let before = std::mem::replace(&mut *self.lock(), State::Taken);
        // Without the lock, since dropping a result may take some time.
        drop(before);
    }
}
