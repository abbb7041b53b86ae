//! The text in which a log's file saves `log.keep` and `log.size`: lines of an option file. `dtt keep` writes the same text.

#![cfg_attr(not(feature = "net"), allow(dead_code, reason = "such a build opens no log"))]

use std::time::Duration;

use super::{
    log::{LogConfig, MAX_KEEP, MAX_SIZE},
    table::{parse_size, parse_time, show_time},
};

/// The first line of a text that no keeper has written.
const OF_PROGRAM: &str = "# saved by a program";
const KEEP: &str = "log.keep=";
const SIZE: &str = "log.size=";

/// The limits that a program has given, or that a file has saved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LogLimits {
    pub(crate) keep: Option<Duration>,
    pub(crate) size: Option<usize>,
}

impl LogLimits {
    /// A keeper omits a limit that it does not know, and runs with the highest possible one. So that limit stands in for a line that a
    /// keeper's text lacks, and for any unreadable line.
    pub(crate) fn saved_as(text: Option<&[u8]>) -> Self {
        let Some(text) = text.map(String::from_utf8_lossy) else { return Self::default() };
        let is_of_keeper = text.lines().next() != Some(OF_PROGRAM);
        let value_after =
            |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).or(is_of_keeper.then_some(""));

        let keep = value_after(KEEP).map(|value| parse_time(value).unwrap_or(MAX_KEEP).min(MAX_KEEP));
        let size = value_after(SIZE).map(|value| parse_size(value).unwrap_or(MAX_SIZE).min(MAX_SIZE) as usize);
        Self { keep, size }
    }

    /// The saved text with those of these limits that exceed the saved ones, or the defaults where none is saved. `None` if neither does.
    pub(crate) fn raise(&self, text: Option<&[u8]>) -> Option<Vec<u8>> {
        let saved = Self::saved_as(text);
        let (default_keep, default_size) = LogConfig::default_limits();
        let keep = self.keep.filter(|keep| *keep > saved.keep.unwrap_or(default_keep));
        let size = self.size.filter(|size| *size > saved.size.unwrap_or(default_size));
        if keep.is_none() && size.is_none() {
            return None;
        }

        let text = text.map_or(OF_PROGRAM.into(), String::from_utf8_lossy);
        let is_replaced =
            |line: &str| keep.is_some() && line.starts_with(KEEP) || size.is_some() && line.starts_with(SIZE);
        let mut lines: Vec<String> = text.lines().filter(|line| !is_replaced(line)).map(str::to_owned).collect();
        lines.extend(keep.map(|keep| format!("{KEEP}{}", show_time(keep))));
        lines.extend(size.map(|size| format!("{SIZE}{size}B")));
        Some((lines.join("\n") + "\n").into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn raised(days: Option<u32>, size: Option<usize>, saved: Option<&str>) -> Option<String> {
        let given = LogLimits { keep: days.map(|days| DAY * days), size };
        given.raise(saved.map(str::as_bytes)).map(|text| String::from_utf8(text).unwrap())
    }

    #[test]
    fn a_limit_is_saved_only_above_the_default() {
        assert_eq!(raised(Some(90), Some(256 << 20), None), None);
        let text = raised(Some(91), Some(1000), None).unwrap();
        assert_eq!(LogLimits::saved_as(Some(text.as_bytes())), LogLimits { keep: Some(DAY * 91), size: None });

        let text = raised(Some(30), Some(1 << 30), Some(&text)).unwrap();
        assert_eq!(LogLimits::saved_as(Some(text.as_bytes())), LogLimits { keep: Some(DAY * 91), size: Some(1 << 30) });
    }

    #[test]
    fn a_program_raises_a_keepers_limit_and_leaves_the_other_lines() {
        let of_keeper = "log.keep=30d\n# overridden: log.keep=1d\n";
        assert_eq!(raised(Some(30), None, Some(of_keeper)), None);
        assert_eq!(
            raised(Some(31), Some(1 << 30), Some(of_keeper)).unwrap(),
            "# overridden: log.keep=1d\nlog.keep=31d\n"
        );
    }

    #[test]
    fn an_unreadable_limit_is_the_highest() {
        let saved = LogLimits::saved_as(Some(b"# saved by a program\nlog.keep=\xff\n"));
        assert_eq!(saved, LogLimits { keep: Some(MAX_KEEP), size: None });
    }
}
