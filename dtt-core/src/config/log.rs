use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use super::{
    log_limits::LogLimits,
    settings::settings,
    table::{Limits, number_before, parse_size},
};
use crate::base::{error::Result, home::expand_home, probe};

/// A hundred years are forever.
pub(super) const MAX_KEEP: Duration = Duration::from_secs(36_500 * 24 * 3600);
const KEEP: Limits = Limits::Time(Duration::from_secs(1), MAX_KEEP);
/// The number fits into 32 bits, so that it fits everywhere.
const SIZE: Limits = Limits::Size(1, MAX_SIZE);
pub(super) const MAX_SIZE: u64 = MAX_MEBIBYTES << 20;
const MAX_MEBIBYTES: u64 = 4095;
const LOCK_WAIT: Limits = Limits::Time(Duration::ZERO, Duration::from_secs(24 * 3600));
const READER: Limits = Limits::Count(1, 64);
/// A smaller `log.size` without a unit is more likely meant as KiB or MiB than as bytes.
const LEAST_BARE_SIZE: u64 = 1 << 20;

/// A warning with both readings, if an option's valid text may be meant as a much higher limit.
pub(crate) fn ambiguous_limit(key: &str, text: &str) -> Option<String> {
    let readings = match key {
        "log.keep" => point_readings(text).or_else(|| minute_readings(text)),
        "log.size" => point_readings(text).or_else(|| bare_size_readings(text)),
        _ => None,
    }?;
    Some(format!("{key}: {readings}"))
}

/// [`ambiguous_limit`] for an option that a program sets by its key. The bindings' typed setters pass a number of bytes as bare digits, so
/// those are suspect only if they would also be valid as MiB.
pub(crate) fn ambiguous_argument(key: &str, text: &str) -> Option<String> {
    let is_byte_count = text.parse::<u64>().is_ok_and(|number| number > MAX_MEBIBYTES);
    if is_byte_count { None } else { ambiguous_limit(key, text) }
}

/// Many languages write a point between the thousands.
fn point_readings(text: &str) -> Option<String> {
    let numbers = text.split(|sign: char| !sign.is_ascii_digit() && sign != '.');
    let (whole, part) = numbers.filter_map(|number| number.split_once('.')).find(|(_, part)| part.len() == 3)?;
    Some(format!(
        "{whole}.{part} means a decimal fraction, not {whole}{part}; write {whole}{part}, or {whole}.{part}0 for the fraction"
    ))
}

fn minute_readings(text: &str) -> Option<String> {
    let count = number_before(text, "m")?;
    Some(format!("{count}m means {count} minutes, not {count} months; write {count}min, or a number of days"))
}

fn bare_size_readings(text: &str) -> Option<String> {
    let bytes = parse_size(text).filter(|bytes| *bytes < LEAST_BARE_SIZE)?;
    let count = number_before(text, "")?;
    // The advice must be within the option's range.
    let unit = if bytes <= MAX_MEBIBYTES { "MiB" } else { "KiB" };
    Some(format!("{count} means {count} bytes, not {count} {unit}; write {count}B or {count}{unit}"))
}

settings! {
    /// The log, which stores a topic's messages on disk. Protocol version 1 has none.
    LogConfig, LogConfigBuilder builds LogConfig = std::convert::identity;
    Topic "log."
    copy {
        /// The retention time, counted from when a message was stored. Downtime counts once the node has reached
        /// another member.
        keep: Duration = "90d" within KEEP => is_keep_given;
        /// The size limit of this topic's log, in bytes. Beyond it, the log deletes the messages that it has stored first, except those of
        /// authors with few messages. Unless this limit is given, the log also keeps its own node's unconfirmed messages.
        size: usize = "256MiB" within SIZE => is_size_given;
        /// How long a join waits for another process that has the log open, such as the worker that this one replaces.
        /// A node that starts waits as long for its `dir`.
        lock_wait: Duration = "0s" within LOCK_WAIT;
        /// Whether a leaf's log takes no messages of others until the program reads messages. A sensor then stores its
        /// own readings without downloading the topic's history. It needs `delivery.publish_only`, and has no effect
        /// without a log.
        outbox: bool = "false";
    }
    lend {
        /// The log's file, created if missing. Topics of one process can share a file. Without the secret, it reveals
        /// neither messages nor authors. A relative path lies in the node's `dir`, if the node has one. By default, the
        /// topic has no log.
        path: Option<PathBuf> = "default";
        /// The name of a reader whose position the log saves: 1 to 64 ASCII letters, digits, `-`, `_` and `.`. Subscribers then read the
        /// log after the cursor of that reader's last `commit`, including this node's own messages. It needs a log. By default,
        /// there is no reader, so the word `default` is no name.
        reader: Option<String> = "default" within READER, since "0.1.12";
    }
    hidden {
        is_keep_given: bool;
        is_size_given: bool;
        ignores_resume_point: bool;
        saves_no_limits: bool;
    }
}

/// Compares the values, so a default that a program has given equals one that the program has left unset.
impl PartialEq for LogConfig {
    fn eq(&self, other: &Self) -> bool {
        let Self {
            keep,
            size,
            lock_wait,
            outbox,
            path,
            reader,
            is_keep_given: _,
            is_size_given: _,
            ignores_resume_point: _,
            saves_no_limits: _,
        } = self;
        (keep, size, lock_wait, outbox, path, reader)
            == (&other.keep, &other.size, &other.lock_wait, &other.outbox, &other.path, &other.reader)
    }
}

#[cfg_attr(not(feature = "net"), allow(dead_code, reason = "such a build opens no log"))]
impl LogConfig {
    /// Whether the first subscriber is like one of a topic without a log.
    pub(crate) fn ignores_resume_point(&self) -> bool {
        self.ignores_resume_point
    }

    pub(crate) fn ignoring_resume_point(self, ignores_resume_point: bool) -> Self {
        Self { ignores_resume_point, ..self }
    }

    pub(crate) fn given_limits(&self) -> LogLimits {
        LogLimits { keep: self.is_keep_given.then_some(self.keep), size: self.is_size_given.then_some(self.size) }
    }

    /// Each limit that the program has not given becomes the default or the saved one, whichever is higher.
    pub(crate) fn in_force(&self, saved: LogLimits) -> Self {
        let given = self.given_limits();
        let (default_keep, default_size) = Self::default_limits();
        let keep = given.keep.unwrap_or(default_keep.max(saved.keep.unwrap_or_default()));
        let size = given.size.unwrap_or(default_size.max(saved.size.unwrap_or_default()));
        self.with_limits(keep, size)
    }

    /// `log.keep` and `log.size`. The simulation may replace them, since none of its workloads would reach them.
    pub(super) fn default_limits() -> (Duration, usize) {
        let Self { keep, size, .. } = Self::default();
        let keep_seconds = probe::limit("default_log_keep", keep.as_secs() as usize);
        (Duration::from_secs(keep_seconds as u64), probe::limit("default_log_size", size))
    }

    /// Whether the log saves the given limits if they exceed the saved ones.
    pub(crate) fn saves_limits(&self) -> bool {
        !self.saves_no_limits
    }

    pub(crate) fn without_saving_limits(&self) -> Self {
        Self { saves_no_limits: true, ..self.clone() }
    }

    /// The same log for a node with this folder, which is empty if the node has none. Only a relative path lies in the folder.
    pub(crate) fn within(&self, folder: &Path) -> Result<Self> {
        let path = self.path.as_deref().map(|path| expand_home("log.path", path, folder)).transpose()?;
        Ok(Self { path: path.map(|path| folder.join(path)), ..self.clone() })
    }

    pub(crate) fn with_limits(&self, keep: Duration, size: usize) -> Self {
        Self { keep, size, ..self.clone() }
    }
}
