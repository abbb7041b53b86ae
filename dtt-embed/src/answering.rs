//! Requests by callback. Each gets a thread that is idle, or a new one, so a slow answer holds up no other.

use std::{
    cell::Cell,
    sync::{
        Arc, Condvar, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use dtt_core::{HandlerLimit, HandlerPermit, Request, Topic, sync::Unpoisoned};
use tokio_util::sync::CancellationToken;

use crate::{
    dispatch,
    error::{Error, Result},
    exit,
    foreign::Foreign,
    runtime,
    signals::Mask,
};

thread_local! {
    static INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// Runs the application's code on a thread that is meant for such code, and notes that it does.
pub(crate) fn inside<T>(mask: Mask, call: impl FnOnce() -> T) -> T {
    mask.apply();
    dispatch::mark_program_thread();
    in_callback(call)
}

/// Runs a callback of the application on this thread. Meanwhile the thread waits for no callback, since it could wait for itself.
pub fn in_callback<T>(call: impl FnOnce() -> T) -> T {
    // A handler that calls the library may cause a call of the log's function on its own thread.
    let was_inside = INSIDE.replace(true);
    let result = call();
    INSIDE.set(was_inside);
    result
}

/// How long after its deadline a close waits for the release of callbacks that are idle. The engine may have used up all the time, and
/// the release takes a moment on another thread. [`crate::closing::CALLBACK_LIMIT`] leaves room for it.
const RELEASE: Duration = Duration::from_millis(80);

/// A listener or an answerer, as a close sees it.
pub(crate) trait Callback {
    /// Waits until it is released. Returns false if the deadline comes first.
    fn is_released_by(&self, deadline: Instant) -> bool;

    /// Prevents further calls, and has it released when the running ones have returned.
    fn stop(&self);

    /// Whether a call of the application's code is running.
    fn is_running(&self) -> bool;

    /// Whether it is a request handler, which [`Callback::stop`] releases while its topic is still open.
    fn is_handler(&self) -> bool {
        false
    }
}

pub(crate) fn may_wait() -> bool {
    !INSIDE.get() && !exit::has_begun()
}

/// Waits until callbacks are released, and stops those that are not at the deadline. Inside the application's code it does not wait,
/// since that code could wait for itself. Nor does it wait once the process exits, which releases no callback.
pub(crate) fn wait_for(callbacks: &[&dyn Callback], deadline: Instant) -> Result {
    if !may_wait() {
        return Ok(());
    }

    let late: Vec<_> = callbacks.iter().filter(|callback| !callback.is_released_by(deadline)).collect();
    for callback in &late {
        callback.stop();
    }

    let is_running = || late.iter().any(|callback| callback.is_running());
    if is_running() {
        return Err(Error::ListenerRuns);
    }
    if late.iter().all(|callback| callback.is_released_by(deadline + RELEASE)) {
        return Ok(());
    }
    Err(if is_running() { Error::ListenerRuns } else { Error::NotReleased })
}

/// The application's code that answers requests. It may block, and call anything. It may also keep a request and answer it later, from
/// any thread.
///
/// It is dropped when the topic has closed, or when other code answers its requests, and every call has returned.
pub trait Answerer: Send + Sync + 'static {
    /// Another member asks. The handler counts as running during this call, and for as long as `running` is kept.
    fn answer(&self, request: Request, running: Arc<HandlerPermit>);

    /// The signal mask for its calls. The thread that registers it asks.
    fn mask(&self) -> Mask {
        Mask::current()
    }
}

/// Has this code answer the requests of a topic's members. Whatever answered them before gets no more. It does not keep the topic open.
pub fn answer_requests(topic: &Topic, answerer: impl Answerer) -> Result<dtt_core::Result<()>> {
    Ok(Answering::start(topic, answerer)?.map(drop))
}

/// An answerer that has not been dropped, or was.
#[derive(Debug)]
pub(crate) struct Answering {
    /// The number of its topic.
    pub(crate) topic: u64,
    stopped: CancellationToken,
    /// How many calls are running.
    running: AtomicUsize,
    done: Mutex<bool>,
    is_done: Condvar,
}

impl Answering {
    /// If this fails, the answerer was dropped.
    pub(crate) fn start(topic: &Topic, answerer: impl Answerer) -> Result<dtt_core::Result<Arc<Self>>> {
        let runtime = runtime::handle()?;
        let mut requests = match topic.requests() {
            Ok(requests) => requests,
            Err(error) => return Ok(Err(error)),
        };

        let this = Arc::new(Self {
            topic: topic.instance(),
            stopped: CancellationToken::new(),
            running: AtomicUsize::new(0),
            done: Mutex::default(),
            is_done: Condvar::new(),
        });
        let mask = answerer.mask();
        let answers = Arc::new(Foreign::new(Answers { answerer, done: Done(this.clone()) }, mask));

        runtime.spawn(this.stopped.clone().run_until_cancelled_owned(async move {
            let handlers = HandlerLimit::default();
            while let Some(request) = requests.next().await {
                let Some(running) = handlers.admit(&request).map(Arc::new) else { continue };
                let answers = answers.clone();
                let call = move || {
                    let Some(answers) = answers.get() else {
                        // The process exits, and no handler has acted. Whether the member still waits does not matter.
                        let _ = request.refuse_as_busy();
                        return;
                    };

                    let _context = runtime::context();
                    let this = &answers.done.0;
                    this.running.fetch_add(1, Ordering::SeqCst);
                    if this.stopped.is_cancelled() {
                        // The handler has ended without seeing this request, so the member may ask again.
                        let _ = request.refuse_as_busy();
                    } else {
                        inside(mask, || answers.answerer.answer(request, running.clone()));
                    }
                    this.running.fetch_sub(1, Ordering::SeqCst);
                    drop(running);
                };

                // Without any thread, the member is told that nobody answers, as if the program had dropped the request.
                dispatch::submit_urgent(mask, Box::new(call));
            }
        }));
        Ok(Ok(this))
    }
}

impl Callback for Answering {
    fn is_released_by(&self, deadline: Instant) -> bool {
        let rest = deadline.saturating_duration_since(Instant::now());
        *self.is_done.wait_timeout_while(self.done.lock().unpoisoned(), rest, |done| !*done).unpoisoned().0
    }

    fn stop(&self) {
        self.stopped.cancel();
    }

    fn is_running(&self) -> bool {
        self.running.load(Ordering::SeqCst) > 0
    }

    fn is_handler(&self) -> bool {
        true
    }
}

struct Answers<A> {
    answerer: A,
    /// The last field, since it has to be dropped last.
    done: Done,
}

/// Its drop tells a waiting close that the answerer was dropped.
struct Done(Arc<Answering>);

impl Drop for Done {
    fn drop(&mut self) {
        *self.0.done.lock().unpoisoned() = true;
        self.0.is_done.notify_all();
    }
}
