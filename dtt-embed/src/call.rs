//! Calls that do not wait, for languages whose tasks are no threads.

use std::{
    any::{Any, TypeId},
    cell::RefCell,
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
};

use dtt_core::sync::Unpoisoned;

use crate::{
    bell::Bell,
    error::{Error, Result},
    runtime,
};

thread_local! {
    static ENTERED: RefCell<Option<Arc<Call>>> = const { RefCell::new(None) };
}

/// What a call has begun and not ended. Its drop ends it.
#[derive(Default)]
pub struct Call {
    bell: Arc<Bell>,
    pending: Mutex<Option<Pending>>,
    waker: Mutex<Option<Waker>>,
}

/// A future whose result has not been taken.
struct Pending {
    future: Box<dyn Any + Send>,
    /// The hash of the arguments that it was made of.
    arguments: u64,
}

fn hash_of(arguments: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    arguments.hash(&mut hasher);
    hasher.finish()
}

impl Drop for Call {
    fn drop(&mut self) {
        // A task that has not ended yet keeps the bell.
        self.bell.forget(0);
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").finish_non_exhaustive()
    }
}

/// Until the next `enter`, [`wait`] and [`run`] do not wait on this thread.
pub fn enter(call: Option<Arc<Call>>) {
    let before = ENTERED.try_with(|entered| entered.replace(call));
    drop(before);
}

/// Whether this thread has entered a call.
pub fn is_entered() -> bool {
    ENTERED.try_with(|entered| entered.borrow().is_some()).unwrap_or(false)
}

/// Waits for a future. If this thread has entered a call, it only looks whether the future is done. Then the same function has to be
/// called again with equal `arguments`, which goes on with the same future. Any other use of the call fails until then.
pub fn wait<F: Future + Send + Unpin + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> Result<F>,
) -> Result<Poll<F::Output>> {
    match ENTERED.try_with(|entered| entered.borrow().clone()) {
        Ok(Some(call)) => call.look(arguments, make),
        _ => Ok(Poll::Ready(runtime::wait(make()?)?)),
    }
}

/// Like [`wait`], with a future that is made and runs on the runtime's threads: see [`runtime::run`].
pub fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> F + Send + 'static,
) -> Result<Poll<T>> {
    // Large arguments pass several functions on the way.
    let make = Box::new(make);
    // Tasks with the same result have the same type, so the future's type tells the functions apart.
    match wait((TypeId::of::<F>(), arguments), || runtime::call(async move { Box::pin(make()).await }))? {
        Poll::Ready(joined) => runtime::result(joined).map(Poll::Ready),
        Poll::Pending => Ok(Poll::Pending),
    }
}

impl Call {
    /// A descriptor that is readable when it is worth looking again. Each call returns the same one.
    #[cfg(unix)]
    pub fn descriptor(&self) -> Result<std::os::fd::RawFd> {
        self.bell.descriptor()
    }

    /// Has this waker called whenever the descriptor would become readable, from now on. It replaces an earlier one.
    pub fn set_waker(&self, waker: Waker) {
        let earlier = self.waker.lock().unpoisoned().replace(waker.clone());
        self.bell.call(0, waker);
        // Its drop may run the application's code, so no lock is held.
        drop(earlier);
    }

    fn look<F: Future + Send + Unpin + 'static>(
        &self,
        arguments: impl Hash,
        make: impl FnOnce() -> Result<F>,
    ) -> Result<Poll<F::Output>> {
        let _context = runtime::handle()?.enter();
        let mut place = self.pending.lock().unpoisoned();
        let begun_with = place.as_ref().map(|pending| pending.arguments);
        if place.as_ref().is_some_and(|pending| !pending.future.is::<F>() || pending.arguments != hash_of(&arguments)) {
            return Err(Error::CallPending);
        }
        let mut future: Box<F> = match place.take().map(|pending| pending.future.downcast()) {
            Some(Ok(begun)) => begun,
            _ => Box::new(make()?),
        };
        // Before the look, since the future may be done right after it.
        self.bell.lower();
        if let Some(waker) = &*self.waker.lock().unpoisoned() {
            self.bell.call(0, waker.clone());
        }
        let found = Pin::new(&mut future).poll(&mut Context::from_waker(&Waker::from(self.bell.clone())));
        if found.is_pending() {
            // A call that is done at once never hashes its arguments.
            *place = Some(Pending { future, arguments: begun_with.unwrap_or_else(|| hash_of(&arguments)) });
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn a_call_that_is_entered_does_not_wait_and_ends_with_its_drop() {
        struct Ends(Sender<()>);
        impl Drop for Ends {
            fn drop(&mut self) {
                let _ = self.0.send(());
            }
        }
        let call = Arc::new(Call::default());
        let ((go, gone), (tell, ended)) = (oneshot::channel(), channel());
        let (mut gone, mut ends) = (Some(gone), Some(Ends(tell)));
        let mut look = || {
            let (gone, ends) = (gone.take(), ends.take());
            enter(Some(call.clone()));
            let found = run((), move || async move {
                let _ends = ends;
                gone.unwrap().await.unwrap()
            });
            enter(None);
            found
        };
        assert_eq!((look(), look()), (Ok(Poll::Pending), Ok(Poll::Pending)));
        let count = call.bell.count();
        go.send(7).unwrap();
        call.bell.wait(count, None);
        assert_eq!(look(), Ok(Poll::Ready(7)));
        ended.recv().unwrap();

        let (tell, ended) = channel();
        let ends = Ends(tell);
        enter(Some(call.clone()));
        let waits = wait((), || {
            Ok(Box::pin(async move {
                let _ends = ends;
                std::future::pending::<()>().await
            }))
        });
        enter(None);
        assert_eq!(waits, Ok(Poll::Pending));
        assert!(ended.try_recv().is_err());
        drop(call);
        ended.recv().unwrap();
        assert_eq!(wait((), || Ok(Box::pin(async { 8 }))), Ok(Poll::Ready(8)));
    }
}
