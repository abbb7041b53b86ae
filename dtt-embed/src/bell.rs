//! What wakes the readers of an event queue: threads that wait, a descriptor that a loop polls, and wakers.

use std::{
    sync::{Arc, Condvar, Mutex, MutexGuard},
    task::{Wake, Waker},
    time::Instant,
};

use dtt_core::sync::Unpoisoned;

use crate::{
    descriptor::{Descriptor, Raw},
    error::Result,
    exit,
};

/// Wakes whoever waits for a queue. The engine rings it when something comes into an empty queue. Closing the queue
/// rings it, too.
#[derive(Debug, Default)]
pub(crate) struct Bell {
    state: Arc<Mutex<State>>,
    rung: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// How often somebody rang.
    count: u64,
    /// Threads that wait. If there are none, ringing needs no system call.
    waiting: usize,
    /// Wakers that the next ring calls. A waker's number serves to remove it.
    wakers: Vec<(u64, Waker)>,
    descriptor: Option<Descriptor>,
}

impl State {
    fn raise(&mut self) {
        if let Some(descriptor) = &mut self.descriptor {
            descriptor.raise();
        }
    }
}

impl Bell {
    /// The argument of [`Bell::wait`]. Take it before you look at what you wait for.
    pub(crate) fn count(&self) -> u64 {
        self.lock().count
    }

    pub(crate) fn ring(&self) {
        let mut state = self.lock();
        state.count += 1;
        match &mut state.descriptor {
            Some(_) if exit::has_begun() => {
                let state = self.state.clone();
                exit::after_parking(Box::new(move || state.lock().unpoisoned().raise()));
            }
            Some(descriptor) => descriptor.raise(),
            None => {}
        }
        let waiting = state.waiting;
        let wakers = std::mem::take(&mut state.wakers);
        drop(state);

        if waiting > 0 {
            self.rung.notify_all();
        }
        for (_, waker) in wakers {
            waker.wake();
        }
    }

    /// Makes the next ring call this waker. It replaces an earlier one with the same number.
    pub(crate) fn call(&self, number: u64, waker: Waker) {
        let mut state = self.lock();
        match state.wakers.iter_mut().find(|(known, _)| *known == number) {
            Some((_, known)) => *known = waker,
            None => state.wakers.push((number, waker)),
        }
    }

    /// Removes the waker with this number.
    pub(crate) fn forget(&self, number: u64) {
        self.lock().wakers.retain(|(known, _)| *known != number);
    }

    /// Waits until somebody has rung since `count` was taken. Returns false if that does not happen before the
    /// deadline.
    pub(crate) fn wait(&self, count: u64, deadline: Option<Instant>) -> bool {
        let mut state = self.lock();
        while state.count == count {
            let rest = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            if rest.is_some_and(|rest| rest.is_zero()) {
                return false;
            }
            state.waiting += 1;
            state = match rest {
                None => self.rung.wait(state).unpoisoned(),
                Some(rest) => self.rung.wait_timeout(state, rest).unpoisoned().0,
            };
            state.waiting -= 1;
        }
        true
    }

    /// The descriptor. The first call opens and raises it.
    pub(crate) fn descriptor(&self) -> Result<Raw> {
        let mut state = self.lock();
        if let Some(descriptor) = &state.descriptor {
            return Ok(descriptor.raw());
        }
        let mut descriptor = Descriptor::open()?;
        descriptor.raise();
        Ok(state.descriptor.insert(descriptor).raw())
    }

    pub(crate) fn has_descriptor(&self) -> bool {
        self.lock().descriptor.is_some()
    }

    /// Lowers the descriptor. Returns whether there is one.
    pub(crate) fn lower(&self) -> bool {
        self.lock().descriptor.as_mut().map(Descriptor::lower).is_some()
    }

    pub(crate) fn raise(&self) {
        self.lock().raise();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.ring();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.ring();
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicUsize, Ordering},
        time::Duration,
    };

    use super::*;
    use crate::descriptor::is_raised;

    #[test]
    fn the_descriptor_tells_while_it_is_raised() {
        let bell = Bell::default();
        assert!(!bell.lower(), "there is none yet");
        let descriptor = bell.descriptor().unwrap();
        assert!(is_raised(descriptor));
        assert_eq!(bell.descriptor().unwrap(), descriptor);
        for _ in 0..3 {
            assert!(bell.lower());
            assert!(!is_raised(descriptor));
            bell.ring();
            bell.raise();
            assert!(is_raised(descriptor));
        }
    }

    #[test]
    fn a_thread_that_waits_is_woken_and_a_ring_before_the_wait_counts() {
        let bell = Arc::new(Bell::default());
        let count = bell.count();
        assert!(!bell.wait(count, Some(Instant::now() + Duration::from_millis(5))));
        bell.ring();
        assert!(bell.wait(count, None));
        let count = bell.count();
        let waiter = std::thread::spawn({
            let bell = bell.clone();
            move || bell.wait(count, None)
        });
        bell.ring();
        assert!(waiter.join().unwrap());
    }

    #[test]
    fn wakers_are_called_once_unless_they_are_forgotten() {
        struct Counts(AtomicUsize);
        impl Wake for Counts {
            fn wake(self: Arc<Self>) {
                self.0.fetch_add(1, Ordering::Relaxed);
            }
        }
        let (bell, counts) = (Bell::default(), [0, 0].map(|count| Arc::new(Counts(AtomicUsize::new(count)))));
        let count = || counts.each_ref().map(|counts| counts.0.load(Ordering::Relaxed));
        bell.call(1, counts[0].clone().into());
        bell.call(1, counts[0].clone().into());
        bell.call(2, counts[1].clone().into());
        bell.forget(2);
        bell.ring();
        bell.ring();
        assert_eq!(count(), [1, 0]);
        bell.call(2, counts[1].clone().into());
        bell.forget(1);
        bell.ring();
        assert_eq!(count(), [1, 1]);
    }
}
