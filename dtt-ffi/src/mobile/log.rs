//! The library's log, by listener. A process has one log, which the C ABI uses, too.

use std::sync::Arc;

use dtt_embed::{
    Foreign,
    log::{self, LEVELS, Level},
    signals::Mask,
};

use super::{call::Outcome, error::RawError};

/// The levels of the log. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, uniffi::Enum)]
pub enum LogLevel {
    /// Nothing.
    Off,
    /// Something failed for good.
    Error,
    /// Something failed, and the library tries again.
    Warn,
    /// Rare events: a node starts or ends.
    Info,
    /// Frequent events: records, lookups, dials.
    Debug,
    /// Everything.
    Trace,
}

/// Receives the lines of the log.
///
/// Several threads of the library may call it at once. Be quick, and call nothing of this library. Errors that it
/// throws are dropped. A line never has secrets in it.
#[uniffi::export(foreign)]
pub trait LogListener: Send + Sync {
    /// Receives a line: its level, where it comes from (`dtt::topic` for example), and the text.
    fn on_line(&self, level: LogLevel, target: String, text: String) -> Result<(), super::error::ListenerError>;
}

/// Sends each log line up to a level to a listener. This applies to the whole process and replaces the present
/// listener. No listener or `Off` ends the log.
#[uniffi::export]
pub fn set_log_listener(level: LogLevel, listener: Option<Arc<dyn LogListener>>) -> Outcome {
    if !log::claim() {
        return Err(RawError::internal("the process has another subscriber of Rust's tracing already"));
    }
    let listener = listener.filter(|_| level != LogLevel::Off);
    log::set(listener.map(|listener| {
        let listener = Arc::new(Foreign::new(listener, Mask::current()));
        let sink = move |level, target: &'static str, text| {
            // If the log fails, there is no place to report it.
            let _ = listener.call(move |listener| listener.on_line(LogLevel::of(level), target.to_owned(), text));
        };
        (level as usize, Arc::new(sink) as log::Sink)
    }));
    Ok(())
}

impl LogLevel {
    fn of(level: Level) -> Self {
        const KNOWN: [LogLevel; LEVELS.len()] =
            [LogLevel::Error, LogLevel::Warn, LogLevel::Info, LogLevel::Debug, LogLevel::Trace];
        LEVELS.iter().position(|known| *known == level).map_or(Self::Trace, |place| KNOWN[place])
    }
}
