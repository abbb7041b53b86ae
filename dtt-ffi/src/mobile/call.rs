//! Runs calls on the library's own threads until they are done or cancelled.

use std::sync::{Arc, Mutex};

use dtt_core::{CancellationToken, Closing};
use dtt_embed::{Owned, Unpoisoned, closing::CALLBACK_LIMIT, exit, in_foreign_executor, log, runtime};

use super::error::RawError;

pub(super) type Outcome<T = ()> = Result<T, RawError>;

/// Cancels calls. All calls that have it end with `Cancelled`, also later ones.
#[derive(uniffi::Object, Default)]
pub struct RawCancel {
    token: CancellationToken,
}

#[uniffi::export]
impl RawCancel {
    /// Makes one that cancels nothing yet.
    #[uniffi::constructor]
    pub fn new() -> Self {
        Self::default()
    }

    /// Cancels the calls. This may be called twice.
    pub fn cancel(&self) {
        self.token.cancel();
    }
}

/// Runs a call on the library's threads. It ends early if it is cancelled, or if the caller drops the future.
pub(super) async fn run<T: Send + 'static, E: Send + 'static>(
    cancel: Option<Arc<RawCancel>>,
    call: impl Future<Output = Result<T, E>> + Send + 'static,
) -> Outcome<T>
where
    RawError: From<E>,
{
    let call = async move {
        match cancel {
            None => Some(call.await),
            Some(cancel) => cancel.token.run_until_cancelled(call).await,
        }
    };
    match in_foreign_executor(runtime::call(call)?).await {
        Ok(Some(result)) => Ok(result?),
        Ok(None) => Err(RawError::Cancelled),
        Err(error) => Err(RawError::internal(format!("a call failed: {error}"))),
    }
}

/// Like [`run`], for a call that cannot fail.
pub(super) async fn run_always<T: Send + 'static>(
    cancel: Option<Arc<RawCancel>>,
    call: impl Future<Output = T> + Send + 'static,
) -> Outcome<T> {
    run(cancel, async move { Ok::<T, RawError>(call.await) }).await
}

/// Like [`run`], for closing, which goes on to its end even if its caller stops waiting. `closing` is `None` for an object that is
/// released already. `release` has the time that closing has left. A caller that stops waiting runs `end_wait`, which ends the wait for an
/// acknowledgment.
pub(super) async fn finish_closing(
    cancel: Option<Arc<RawCancel>>,
    closing: Option<Closing>,
    end_wait: impl Fn(),
    release: BoxFuture<()>,
) -> Outcome {
    // Kotlin cancels a call by dropping its future.
    let _ends_wait = OnDrop(end_wait);
    let finish = async move {
        let closed = match closing {
            Some(closing) => Some(closing.wait().await),
            None => None,
        };
        let time_left = closed.as_ref().map_or(CALLBACK_LIMIT, |closed| closed.time_left);
        let _ = tokio::time::timeout(time_left, tokio::spawn(release)).await;
        closed.map_or(Ok(()), |closed| closed.result())
    };
    let call = runtime::handle()?.spawn(finish);
    run(cancel, async move { call.await.unwrap_or(Ok(())) }).await
}

/// Like [`finish_closing`], for a caller that does not wait. The engine logs a failure, but the log is off by default.
pub(super) fn close_in_background(closing: Option<Closing>, release: BoxFuture<()>) {
    let Ok(runtime) = runtime::handle() else { return };
    runtime.spawn(async move {
        if let Err(error) = finish_closing(None, closing, || {}, release).await
            && !log::takes_warnings()
        {
            log::write_to_stderr(error);
        }
    });
}

struct OnDrop<F: Fn()>(F);

impl<F: Fn()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

/// The user has pressed Ctrl-C, so no topic that is open now waits for an acknowledgment when it closes.
#[uniffi::export]
pub fn raw_end_all_close_waits() {
    dtt_core::end_all_close_waits();
}

type BoxFuture<T> = std::pin::Pin<Box<dyn Future<Output = T> + Send>>;

/// An object of the engine. Closing releases it, so nobody has to wait for a garbage collector.
pub(super) struct Held<T> {
    what: &'static str,
    value: Owned<Mutex<Option<T>>>,
}

impl<T> Held<T> {
    pub(super) fn new(what: &'static str, value: T) -> Self {
        Self { what, value: Owned::new(Mutex::new(Some(value))) }
    }

    pub(super) fn get(&self) -> Outcome<T>
    where
        T: Clone,
    {
        // The library's own tasks come here too, and closing needs their threads.
        if tokio::runtime::Handle::try_current().is_err() {
            exit::park_if_exiting();
        }
        let value = self.value.get()?.lock().unpoisoned().clone();
        value.ok_or_else(|| dtt_core::Error::Closed(self.what).into())
    }

    pub(super) fn take(&self) -> Option<T> {
        self.value.get().ok()?.lock().unpoisoned().take()
    }
}
