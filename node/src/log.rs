//! The engine's log, through a bounded channel.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use dtt_embed::{
    Unpoisoned,
    log::{self, LEVELS, Level},
};
use napi_derive::napi;
use tokio::sync::mpsc::{Receiver, channel};

use crate::{maybe::Maybe, wakes::Wakes};

/// The most lines that wait.
const CAPACITY: usize = 4096;

/// A line of the log.
#[napi(object, object_from_js = false)]
pub struct LogLine {
    #[napi(ts_type = "'error' | 'warn' | 'info' | 'debug' | 'trace'")]
    pub level: String,
    /// Where it comes from: `dtt::topic` for example.
    pub target: String,
    pub text: String,
}

/// The lines of the log, from now on.
#[napi]
pub struct Lines {
    waiting: Mutex<Receiver<LogLine>>,
    lost: Arc<AtomicU64>,
}

fn name(level: Level) -> String {
    level.as_str().to_lowercase()
}

/// Begins the log, up to this level: `error`, `warn`, `info`, `debug` or `trace`. Whoever had it before gets no more lines. Any other word
/// ends the log.
#[napi]
pub fn listen_to_log(level: String) -> Lines {
    let levels = LEVELS.iter().position(|known| name(*known) == level).map_or(0, |place| place + 1);
    let ((push, waiting), lost) = (channel(CAPACITY), Arc::<AtomicU64>::default());
    let counter = lost.clone();
    // There can only be another subscriber if this code runs twice, and that one does the same.
    log::claim();
    let sink = move |level, target: &'static str, text| {
        if push.try_send(LogLine { level: name(level), target: target.to_owned(), text }).is_err() {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    };
    log::set((levels > 0).then(|| (levels, Arc::new(sink) as log::Sink)));
    Lines { waiting: Mutex::new(waiting), lost }
}

#[napi]
impl Lines {
    /// Takes the lines that wait. `undefined` means that there is none now, and the next one ends the wait with this number. An empty list
    /// means that no more will come.
    #[napi]
    pub fn take(&self, wakes: &Wakes, number: i64) -> Maybe<Vec<LogLine>> {
        let (waker, mut taken) = (wakes.waker(number), Vec::new());
        let found =
            self.waiting.lock().unpoisoned().poll_recv_many(&mut Context::from_waker(&waker), &mut taken, CAPACITY);
        let lost = self.lost.swap(0, Ordering::Relaxed);
        if lost > 0 {
            let text = format!("{lost} log lines were lost: their reader is too slow");
            taken.push(LogLine { level: name(Level::WARN), target: "dtt".to_owned(), text });
        }
        match found {
            Poll::Pending if taken.is_empty() => Maybe(None),
            _ => Maybe(Some(taken)),
        }
    }
}
