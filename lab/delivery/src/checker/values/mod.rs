//! The numbered guarantees of `docs/concepts/values.md`, and what its answers mean. `cost.rs` has guarantee 8, and `accounting.rs` finds
//! any `Missed` or `Lagged` that values might cause.

mod answers;
mod ranks;
mod tables;
#[cfg(test)]
mod tests;

use std::time::Duration;

use self::ranks::Ranks;
use super::model::Model;
use crate::values::{Stamp, Write};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let (ranks, mut violations) = Ranks::derive(model);
    let values = Values { model, writes: &model.trace.values.writes, ranks };
    violations.extend(tables::check(&values));
    violations.extend(answers::check(&values));
    violations
}

/// Writes are named by their places in the trace.
struct Values<'a> {
    model: &'a Model<'a>,
    writes: &'a [Write],
    ranks: Ranks,
}

impl Values<'_> {
    /// Whether a table may have a write, or one of higher rank, at this time.
    fn covers(&self, table: &[Stamp], write: usize, at: Duration) -> bool {
        let key = &self.writes[write].stamp.key;
        self.model.may_go_back(key, at) || self.shows_at_least(table.iter().find(|it| it.key == *key), write, at)
    }

    /// The same for what is shown of one key. Without content, the key may have any deletion.
    fn shows_at_least(&self, shown: Option<&Stamp>, write: usize, at: Duration) -> bool {
        let is_shown = |other: &Write| match shown.filter(|it| it.content.is_some()) {
            Some(stamp) => other.stamp == *stamp,
            None => other.stamp.content.is_none() && other.stamp.key == self.writes[write].stamp.key,
        };
        self.writes.iter().enumerate().any(|(number, other)| {
            let may_exist = other.time.start <= at && other.has_happened != Some(false);
            may_exist && is_shown(other) && !self.ranks.is_below(number, write)
        })
    }

    /// Whether the prompt watch of a process shows a write, or one of higher rank, at this time.
    fn has_watched(&self, process: usize, write: usize, at: Duration) -> bool {
        let last = self.model.last_change(process, false, &self.writes[write].stamp.key, at);
        self.model.trace.processes[process].subscribes() && self.covers(last.cloned().as_slice(), write, at)
    }

    fn name(&self, write: usize) -> String {
        format!("write {write} of {}", self.writes[write].stamp.key)
    }
}

impl<'a> Model<'a> {
    fn write_of(&self, stamp: &Stamp) -> Option<usize> {
        self.trace.values.writes.iter().position(|write| write.stamp == *stamp)
    }

    fn last_change(&self, process: usize, is_slow: bool, key: &str, at: Duration) -> Option<&'a Stamp> {
        let mut changes = self.trace.values.changes.iter().filter(|it| (it.process, it.is_slow) == (process, is_slow));
        changes.rfind(|it| it.at <= at && it.stamp.key == key).map(|it| &it.stamp)
    }

    /// The writes that a process has made or seen, each with a time by which it had.
    fn sightings(&self, process: usize) -> Vec<(Duration, usize)> {
        let values = &self.trace.values;
        let watched =
            values.changes.iter().filter(|it| it.process == process && !self.may_report_void(&it.stamp, it.at));
        let read = values.readings.iter().filter(|it| it.process == process);
        let read = read.flat_map(|it| it.table.iter().map(|stamp| (it.at, stamp)));
        let written = values.writes.iter().filter(|it| it.process == process && it.has_happened == Some(true));
        let all = watched.map(|it| (it.at, &it.stamp)).chain(read).chain(written.map(|it| (it.time.end, &it.stamp)));
        let mut sightings: Vec<_> = all.filter_map(|(at, stamp)| Some((at, self.write_of(stamp)?))).collect();
        sightings.sort_by_key(|(at, write)| (*write, *at));
        sightings.dedup_by_key(|(_, write)| *write);
        sightings
    }

    fn seen_before(&self, process: usize, time: Duration) -> impl Iterator<Item = usize> + use<> {
        self.sightings(process).into_iter().filter(move |(at, _)| *at < time).map(|(_, write)| write)
    }

    /// The writes that a process has made by this time, and those that its log is sure to have from other processes.
    fn own_writes(&self, process: usize, at: Duration) -> Vec<usize> {
        let (processes, writes) = (&self.trace.processes, &self.trace.values.writes);
        let remembers = self.member(process).log.is_some() && self.is_intact(processes[process].member);
        let is_own = |it: &Write| {
            let is_logged = remembers && !it.may_be_lost && processes[it.process].member == processes[process].member;
            it.has_happened == Some(true) && it.time.end < at && (it.process == process || is_logged)
        };
        (0..writes.len()).filter(|it| is_own(&writes[*it])).collect()
    }

    /// The most bytes that a table can have, counted as for `values.size`.
    pub(super) fn largest_table(&self) -> usize {
        let writes = self.trace.values.writes.iter().filter(|it| it.has_happened != Some(false));
        let mut stamps: Vec<&Stamp> = writes.map(|it| &it.stamp).collect();
        stamps.sort_by_key(|it| (&it.key, usize::MAX - it.size()));
        stamps.dedup_by_key(|it| it.key.clone());
        stamps.into_iter().map(Stamp::size).sum()
    }
}
