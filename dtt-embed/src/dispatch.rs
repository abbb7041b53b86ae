//! The threads that make short calls of the program's code on the engine's behalf.
//!
//! One thread usually does it all. But a call may block: Kotlin's `suspend fun main` goes on in the thread that wakes it. So the pool
//! grows while its queue stands still. Tokio's blocking pool would start a thread for each call of a burst, and panics without threads.

use std::{
    cell::Cell,
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Condvar, Mutex, MutexGuard},
    thread,
    time::Duration,
};

use dtt_core::sync::Unpoisoned;

use crate::{runtime, signals::Mask};

/// How long the queue may stand still before another thread starts.
const STALL: Duration = Duration::from_millis(10);
/// How long a thread stays without work. The last one stays forever, since the system may have no thread left later.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

type Job = Box<dyn FnOnce() + Send>;

struct Pool {
    queue: VecDeque<(Mask, Job)>,
    threads: usize,
    /// Threads that run a job.
    busy: usize,
    /// Jobs that have left the queue.
    taken: u64,
    is_supervised: bool,
}

static POOL: Mutex<Pool> =
    Mutex::new(Pool { queue: VecDeque::new(), threads: 0, busy: 0, taken: 0, is_supervised: false });
static QUEUED: Condvar = Condvar::new();

thread_local! {
    static RUNS_PROGRAM: Cell<bool> = const { Cell::new(false) };
}

/// Notes that this thread runs the program's code, and so is none of the engine's.
pub fn mark_program_thread() {
    RUNS_PROGRAM.set(true);
}

pub(crate) fn is_program_thread() -> bool {
    RUNS_PROGRAM.get()
}

/// Runs a job soon, with this signal mask.
pub(crate) fn submit(mask: Mask, job: Job) {
    let mut pool = lock();
    if pool.threads == 0 {
        pool.grow();
    }
    pool.queue.push_back((mask, job));
    let needs_supervisor = pool.queue.len() > pool.idle() && !pool.is_supervised;
    pool.is_supervised |= needs_supervisor;
    drop(pool);
    QUEUED.notify_one();
    if needs_supervisor {
        match runtime::handle() {
            Ok(runtime) => drop(runtime.spawn(supervise())),
            Err(_) => lock().is_supervised = false,
        }
    }
}

/// Runs a job that must not queue behind another one, such as a request's handler. If an engine thread waits for the job, the supervisor
/// could not help either, since it may need that very thread. The job is dropped if there is no thread at all.
pub(crate) fn submit_urgent(mask: Mask, job: Job) {
    let mut pool = lock();
    if pool.queue.len() >= pool.idle() {
        pool.grow();
    }
    if pool.threads > 0 {
        pool.queue.push_front((mask, job));
    }
    drop(pool);
    QUEUED.notify_one();
}

/// Adds threads while all are blocked, until the queue is empty.
async fn supervise() {
    loop {
        let taken = lock().taken;
        tokio::time::sleep(STALL).await;
        let mut pool = lock();
        if pool.queue.is_empty() {
            pool.is_supervised = false;
            return;
        }
        if pool.taken == taken && pool.idle() == 0 {
            pool.grow();
        }
    }
}

fn serve() {
    mark_program_thread();
    while let Some((mask, job)) = next_job() {
        // The mask stays afterward: a garbage collector may go on signaling a thread that it has seen once.
        mask.apply();
        // The panic hook has reported a panic, and other jobs need this thread.
        let _ = catch_unwind(AssertUnwindSafe(job));
        lock().busy -= 1;
    }
}

/// `None` ends the thread.
fn next_job() -> Option<(Mask, Job)> {
    let is_empty = |pool: &mut Pool| pool.queue.is_empty();
    let mut pool = QUEUED.wait_timeout_while(lock(), IDLE_TIMEOUT, is_empty).unpoisoned().0;
    if pool.idle() == 1 {
        pool = QUEUED.wait_while(pool, is_empty).unpoisoned();
    }
    let Some(job) = pool.queue.pop_front() else {
        pool.threads -= 1;
        return None;
    };
    pool.busy += 1;
    pool.taken += 1;
    Some(job)
}

impl Pool {
    fn idle(&self) -> usize {
        self.threads - self.busy
    }

    /// A failure is not logged, since the log's lines pass through here.
    fn grow(&mut self) {
        if thread::Builder::new().name("dtt-dispatch".into()).spawn(serve).is_ok() {
            self.threads += 1;
        }
    }
}

fn lock() -> MutexGuard<'static, Pool> {
    POOL.lock().unpoisoned()
}
