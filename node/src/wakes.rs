//! How the engine's threads wake JavaScript.

use std::{
    mem::take,
    sync::{Arc, Mutex},
    task::{Wake, Waker},
};

use dtt_embed::{Unpoisoned, exit};
use napi::{
    Status,
    bindgen_prelude::Function,
    threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode},
};
use napi_derive::napi;

/// It takes nothing and returns nothing. It does not keep the process running, and once its environment has ended, it does nothing.
type Ring = ThreadsafeFunction<(), (), (), Status, false, true>;

/// The waits of one JavaScript thread that are over, by their numbers.
#[napi]
pub struct Wakes(Arc<Bell>);

struct Bell {
    due: Mutex<Vec<i64>>,
    ring: Ring,
}

/// Ends the wait with this number.
struct Wait {
    bell: Arc<Bell>,
    number: i64,
}

#[napi]
impl Wakes {
    /// `wake` is called when there are numbers to take.
    #[napi(constructor)]
    pub fn new(wake: Function<'_, (), ()>) -> napi::Result<Self> {
        let ring = wake.build_threadsafe_function().weak::<true>().build()?;
        Ok(Self(Arc::new(Bell { due: Mutex::default(), ring })))
    }

    /// Takes the numbers.
    #[napi]
    pub fn take(&self) -> Vec<i64> {
        take(&mut *self.0.due.lock().unpoisoned())
    }

    pub(crate) fn waker(&self, number: i64) -> Waker {
        Waker::from(Arc::new(Wait { bell: self.0.clone(), number }))
    }
}

impl Wake for Wait {
    fn wake(self: Arc<Self>) {
        let mut due = self.bell.due.lock().unpoisoned();
        due.push(self.number);
        // JavaScript takes all numbers at once, so it hears of the first one only.
        let is_first = due.len() == 1;
        drop(due);
        // This only queues a call for the event loop, which is gone once the process exits.
        if is_first && !exit::has_begun() {
            self.bell.ring.call((), ThreadsafeFunctionCallMode::NonBlocking);
        }
    }
}
