//! Events by callback. A queue waits as a task. While there are events, it has a thread that calls the listener.
//!
//! The application's code may block for as long as it likes. So it never runs on a thread of the runtime or of its
//! pool. Otherwise a few hundred listeners that block would use up the pool, and the engine would stop.

use std::{
    collections::VecDeque,
    fmt,
    sync::{
        Arc, Condvar, Mutex, MutexGuard, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

use dtt_core::{Event, Events, Marker, Topic, sync::Unpoisoned};
use tokio::sync::oneshot;

use crate::{
    answering::{Answerer, Answering, Callback, inside, wait_for},
    bell::Bell,
    ending::Registration,
    error::Result,
    exit,
    holders::Holders,
    owned::Owned,
    runtime,
    signals::Mask,
    weak_list::{alive, remember},
};

/// The most events that are taken from the engine's queue at once.
pub(crate) const BATCH: usize = 256;

/// How long a thread stays with a queue that has become empty. Messages come in bursts, and a new thread for each one
/// would cost more than everything else. A quiet queue needs no thread.
const LINGER: Duration = Duration::from_millis(100);

/// The pause before another attempt, if the system has no thread left.
const NO_THREAD: Duration = Duration::from_millis(100);

/// The application's code. One thread of the library at a time calls it, not always the same one. It may block, and
/// call anything.
pub trait Listener: Send + 'static {
    /// Takes the next event of the queue.
    fn call(&mut self, event: Event);

    /// How the last call has ended. A language whose callbacks cannot fail keeps the default.
    fn take_outcome(&mut self) -> Outcome {
        Outcome::Handled
    }

    /// Comes once, after the last event. A listener that was refused does not get it.
    fn end(self);

    /// The signal mask for its calls. The thread that registers it asks.
    fn mask(&self) -> Mask {
        Mask::current()
    }
}

/// How a listener's call has ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Outcome {
    /// The application's code has returned.
    #[default]
    Handled,
    /// The application's code has thrown an exception, which the binding has logged. With `log.reader`, the calls end, since the next
    /// commit would cover the event. Otherwise they go on.
    Failed,
    /// The application's code has not had the event, or was interrupted. The calls end, and a subscriber that resumes gets the event again.
    Abandoned,
}

/// A queue that calls a listener.
pub struct Listening {
    /// The number of its topic. The number does not keep the topic open.
    topic: u64,
    bell: Arc<Bell>,
    /// `None` after the last event. The lock is held for moments only, and never during a call of the application.
    events: Mutex<Option<Owned<Events>>>,
    /// Set if the log saves this subscriber's position.
    marker: Option<Marker>,
    is_named_reader: bool,
    /// Whether the calls have ended.
    stopped: AtomicBool,
    /// Whether a call is running.
    running: AtomicBool,
    done: Mutex<bool>,
    is_done: Condvar,
}

impl fmt::Debug for Listening {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listening").field("topic", &self.topic).finish_non_exhaustive()
    }
}

impl Listening {
    /// Calls a listener for a topic's events until the topic is closed or [`Listening::stop`] is called. It has a
    /// queue of its own, and keeps the topic open.
    pub fn start(topic: &Topic, listener: impl Listener) -> Result<Arc<Self>> {
        let _context = runtime::handle()?.enter();
        let listening = Self::new(topic.instance(), Arc::default(), Owned::new(topic.subscribe()));
        listening.clone().begin(listener, VecDeque::new(), 0)?;
        Ok(listening)
    }

    fn new(topic: u64, bell: Arc<Bell>, events: Owned<Events>) -> Arc<Self> {
        Arc::new(Self {
            topic,
            bell,
            marker: events.get().ok().and_then(Events::marker),
            is_named_reader: events.get().is_ok_and(Events::is_named_reader),
            events: Mutex::new(Some(events)),
            stopped: AtomicBool::new(false),
            running: AtomicBool::new(false),
            done: Mutex::new(false),
            is_done: Condvar::new(),
        })
    }

    /// Calls the listener for the events in `batch`, and then for those of the queue. The program has had `given` events before.
    pub(crate) fn begin<L: Listener>(self: Arc<Self>, listener: L, batch: VecDeque<Event>, given: u64) -> Result {
        let mask = listener.mask();
        runtime::handle()?.spawn(async move {
            let turn = Turn { batch, given, mask, listener: Some(listener), done: Done(self.clone()) };
            self.run(turn).await;
        });
        Ok(())
    }

    /// Closes the queue. The listener still gets the events in it.
    pub(crate) fn close(&self) {
        if let Some(events) = &*self.events()
            && let Ok(events) = events.get()
        {
            events.close();
        }
        self.bell.ring();
    }

    /// Prevents further calls. One that has begun may still run. This may be called twice, and inside the listener.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
        self.close();
    }

    /// The listener has returned from the last of `count` events.
    fn end_call(&self, outcome: Outcome, count: u64) {
        let ends_calls = outcome == Outcome::Abandoned || (outcome == Outcome::Failed && self.is_named_reader);
        match &self.marker {
            _ if ends_calls => self.stop(),
            // While the process exits, the binding may have skipped the application's code.
            Some(marker) if !exit::has_begun() => marker.mark_handled(count),
            _ => {}
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        *self.done()
    }

    /// Waits until [`Listener::end`] has returned. If that takes too long, the call fails, and no further call of the
    /// listener begins. Inside a listener it does not wait, since a listener could wait for itself.
    pub(crate) fn wait(&self, deadline: Instant) -> Result {
        wait_for(&[self], deadline)
    }

    /// Waits as a task, which costs no thread, and calls the listener on a thread that may block.
    async fn run<L: Listener>(&self, mut turn: Turn<L>) {
        loop {
            if turn.batch.is_empty() {
                std::future::poll_fn(|cx| self.poll(cx, &mut turn.batch)).await;
            }
            match on_a_thread(turn).await {
                Some(rest) => turn = rest,
                None => return,
            }
        }
    }

    fn poll(&self, cx: &mut Context<'_>, into: &mut VecDeque<Event>) -> Poll<usize> {
        match self.events().as_mut().map(Owned::get_mut) {
            Some(Ok(events)) => events.prefetch(cx, BATCH, into),
            Some(Err(_)) | None => Poll::Ready(0),
        }
    }

    fn events(&self) -> MutexGuard<'_, Option<Owned<Events>>> {
        self.events.lock().unpoisoned()
    }

    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst) || exit::has_begun()
    }

    fn done(&self) -> MutexGuard<'_, bool> {
        self.done.lock().unpoisoned()
    }
}

impl Callback for Listening {
    fn is_released_by(&self, deadline: Instant) -> bool {
        let rest = deadline.saturating_duration_since(Instant::now());
        *self.is_done.wait_timeout_while(self.done(), rest, |done| !*done).unpoisoned().0
    }

    fn stop(&self) {
        Listening::stop(self);
    }

    fn is_running(&self) -> bool {
        self.running.load(Ordering::SeqCst)
    }
}

/// Runs a turn on a thread of its own. If the system has no thread left, the events wait. Returns `None` when the
/// queue has ended.
async fn on_a_thread<L: Listener>(turn: Turn<L>) -> Option<Turn<L>> {
    let turn = Arc::new(Mutex::new(Some(turn)));
    loop {
        let (tell, told) = oneshot::channel();
        let taken = turn.clone();
        let call = move || {
            let _context = runtime::context();
            let turn = taken.lock().unpoisoned().take();
            // If the runtime has ended, nobody waits for the rest.
            let _ = tell.send(turn.and_then(|turn| inside(turn.mask, || turn.take())));
        };
        match std::thread::Builder::new().name("dtt-callback".into()).spawn(call) {
            Ok(_) => return told.await.ok().flatten(),
            Err(error) => tracing::warn!(target: "dtt::callback", %error, "no thread for a callback; trying again"),
        }
        tokio::time::sleep(NO_THREAD).await;
    }
}

/// What a thread needs to call the listener.
struct Turn<L: Listener> {
    batch: VecDeque<Event>,
    /// How many events the program has had.
    given: u64,
    mask: Mask,
    /// `None` once the end was told.
    listener: Option<L>,
    /// The last field, since it has to be dropped last.
    done: Done,
}

impl<L: Listener> Turn<L> {
    /// Calls the listener for all events that wait, and for those that come meanwhile or soon after. Returns `None`
    /// when the queue has ended.
    fn take(mut self) -> Option<Self> {
        let listening = self.done.0.clone();
        let waker = Waker::from(listening.bell.clone());
        loop {
            self.call();
            let count = listening.bell.count();
            match listening.poll(&mut Context::from_waker(&waker), &mut self.batch) {
                Poll::Ready(0) => return None,
                Poll::Ready(_) => {}
                Poll::Pending if listening.bell.wait(count, Some(Instant::now() + LINGER)) => {}
                Poll::Pending => return Some(self),
            }
        }
    }

    fn call(&mut self) {
        // Before the check for a stop: a close that has stopped the calls and sees none running knows that none begins.
        self.done.0.running.store(!self.batch.is_empty(), Ordering::SeqCst);
        while let Some(event) = self.batch.pop_front()
            && let Some(listener) = &mut self.listener
        {
            if self.done.0.is_stopped() {
                break;
            }
            listener.call(event);
            self.given += 1;
            self.done.0.end_call(listener.take_outcome(), self.given);
        }
        self.done.0.running.store(false, Ordering::SeqCst);
    }
}

impl<L: Listener> Drop for Turn<L> {
    fn drop(&mut self) {
        // The topic may end with the queue. That takes too long to hold the lock.
        let events = self.done.0.events().take();
        drop(events);
        self.batch.clear();
        match self.listener.take() {
            Some(listener) if exit::has_begun() => exit::keep_reachable(listener),
            Some(listener) => listener.end(),
            None => {}
        }
    }
}

/// Its drop tells a waiting close that everything else has been dropped.
struct Done(Arc<Listening>);

impl Drop for Done {
    fn drop(&mut self) {
        *self.0.done() = true;
        self.0.is_done.notify_all();
    }
}

/// The application's code that a node's topics call. Closing waits for it.
#[derive(Debug, Default)]
pub struct Listeners {
    listening: Mutex<Vec<Weak<Listening>>>,
    answering: Mutex<Vec<Weak<Answering>>>,
    holders: Holders,
}

impl Listeners {
    /// The handles and calls with which these callbacks end.
    pub fn holders(&self) -> &Holders {
        &self.holders
    }

    /// Adds a listener, unless its queue is closed already: that close may have finished waiting.
    pub(crate) fn add(
        &self,
        topic: u64,
        bell: Arc<Bell>,
        events: Owned<Events>,
    ) -> std::result::Result<Arc<Listening>, Owned<Events>> {
        let mut list = self.listening.lock().unpoisoned();
        if !events.get().is_ok_and(|events| !events.is_closed()) {
            return Err(events);
        }
        let listening = Listening::new(topic, bell, events);
        remember(&mut list, &listening);
        Ok(listening)
    }

    /// Like [`crate::answer_requests`], and closing waits for the answerer. Fails if the topic is closed.
    pub fn answer_requests(&self, topic: &Topic, answerer: impl Answerer) -> Result<dtt_core::Result<Registration>> {
        let mut list = self.answering.lock().unpoisoned();
        if topic.state().is_none() {
            return Ok(Err(dtt_core::Error::Closed("the topic")));
        }
        Ok(Answering::start(topic, answerer)?.map(|answering| {
            remember(&mut list, &answering);
            Registration::new(answering)
        }))
    }

    /// Waits for the listeners and answerers of this topic, which is closed. Fails if one still runs at the deadline.
    pub fn wait_for_topic(&self, topic: &Topic, deadline: Instant) -> Result {
        self.wait(deadline, |of| of == topic.instance())
    }

    /// Waits for all listeners and answerers, whose topics are about to end. Fails if one still runs at the deadline.
    pub fn wait_for_all(&self, deadline: Instant) -> Result {
        self.wait(deadline, |_| true)
    }

    fn wait(&self, deadline: Instant, is_meant: impl Fn(u64) -> bool) -> Result {
        let listening = alive(&self.listening);
        let answering = alive(&self.answering);
        let listening = listening.iter().filter(|one| is_meant(one.topic)).map(|one| &**one as &dyn Callback);
        let answering = answering.iter().filter(|one| is_meant(one.topic)).map(|one| &**one as &dyn Callback);
        wait_for(&listening.chain(answering).collect::<Vec<_>>(), deadline)
    }
}
