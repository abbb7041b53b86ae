use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use super::{
    settings::settings,
    table::{Limits, number_before, parse_size, parse_time},
};
use crate::base::{error::Result, home::expand_home, probe};

/// A hundred years are forever.
const MAX_KEEP: Duration = Duration::from_secs(36_500 * 24 * 3600);
const KEEP: Limits = Limits::Time(Duration::from_secs(1), MAX_KEEP);
/// The number fits into 32 bits, so that it fits everywhere.
const SIZE: Limits = Limits::Size(1, MAX_MEBIBYTES << 20);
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
        /// The size limit of this topic's log, in bytes. Beyond it the oldest messages are deleted, except those of
        /// authors with few messages.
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

    /// Lets the simulation replace the default limits, which none of its workloads would reach.
    pub(crate) fn probe_defaults(&mut self) {
        if !self.is_keep_given {
            let seconds = probe::limit("default_log_keep", self.keep.as_secs() as usize);
            self.keep = Duration::from_secs(seconds as u64);
        }
        if !self.is_size_given {
            self.size = probe::limit("default_log_size", self.size);
        }
    }

    /// Raises each limit that the program has not given to the one that a keeper has saved, as a line `key=value`.
    ///
    /// A keeper omits a limit that it does not know, and runs with the highest possible one. So that limit stands in for a missing or
    /// unreadable line.
    pub(crate) fn raise_to_saved(&mut self, saved: &[u8]) {
        let saved = String::from_utf8_lossy(saved);
        let value_after = |prefix: &str| saved.lines().find_map(|line| line.strip_prefix(prefix));

        if !self.is_keep_given {
            let keep = value_after("log.keep=").and_then(parse_time).unwrap_or(MAX_KEEP);
            self.keep = self.keep.max(keep.min(MAX_KEEP));
        }
        if !self.is_size_given {
            let highest = MAX_MEBIBYTES << 20;
            let size = value_after("log.size=").and_then(parse_size).unwrap_or(highest);
            self.size = self.size.max(size.min(highest) as usize);
        }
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
