//! The guarantees and answers of values in `docs/reference/guarantees.md`. `cost.rs` has guarantee 8, and `accounting.rs` finds
//! any `Missed` or `Lagged` that values might cause.

mod answers;
mod leaves;
mod ranks;
mod replayed;
mod tables;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, time::Duration};

use self::ranks::Ranks;
use super::model::Model;
use crate::values::{KEYS, Reading, Snapshot, Stamp, Write};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let (ranks, mut violations) = Ranks::derive(model);
    let values = Values { model, writes: &model.trace.values.writes, ranks };
    violations.extend(tables::check(&values));
    violations.extend(answers::check(&values));
    violations.extend(leaves::check(&values));
    violations.extend(replayed::check(&values));
    violations
}

/// Writes are named by their places in the trace.
struct Values<'a> {
    model: &'a Model<'a>,
    writes: &'a [Write],
    ranks: Ranks,
}

/// One of these writes. There are several if a table shows that a key is deleted, since it does not show by whom.
type OneOf = Vec<usize>;

impl Values<'_> {
    /// Whether a table may have a write, or one of higher rank, at this time.
    fn covers(&self, table: &Snapshot, write: usize, at: Duration) -> bool {
        self.model.may_go_back(&self.writes[write].stamp.key, at) || self.shows_at_least(table, write, at)
    }

    /// The same, whatever a removal has voided.
    fn shows_at_least(&self, table: &Snapshot, write: usize, at: Duration) -> bool {
        self.reaches(&self.model.winner(table, &self.writes[write].stamp.key, at), write)
    }

    fn reaches(&self, winner: &OneOf, write: usize) -> bool {
        winner.iter().any(|it| !self.ranks.is_below(*it, write))
    }

    /// A write that a process had before some time, and that a table lacks at another time.
    fn lacking(&self, source: (usize, Duration), table: &Snapshot, at: Duration) -> Option<usize> {
        self.lacking_among(|_| true, source, table, at)
    }

    /// The same for some keys.
    fn lacking_among(
        &self,
        is_owed: impl Fn(&str) -> bool,
        (process, before): (usize, Duration),
        table: &Snapshot,
        at: Duration,
    ) -> Option<usize> {
        let model = self.model;
        let readings = model.trace.values.readings.iter().filter(|it| it.process == process && it.at < before);
        let deletions = readings.flat_map(|it| it.table.deleted.iter().map(|key| model.deletions(key, it.at)));
        let had: BTreeSet<OneOf> = model.seen_before(process, before).map(|it| vec![it]).chain(deletions).collect();
        let lacking = had.iter().filter(|one_of| !one_of.iter().any(|write| self.covers(table, *write, at)));
        lacking.filter_map(|one_of| one_of.first().copied()).find(|write| is_owed(&self.writes[*write].stamp.key))
    }

    /// Whether a process may have a write, or one of higher rank, at this time, by its prompt watch. That watch is silent about the
    /// deletion of a key without a value.
    fn may_have_yielded(&self, process: usize, write: usize, at: Duration) -> bool {
        let (model, key) = (self.model, &self.writes[write].stamp.key);
        let winner = match model.last_change(process, false, key, at).filter(|it| it.content.is_some()) {
            Some(value) => Vec::from_iter(model.write_of(value)),
            None => model.deletions(key, at),
        };
        model.may_go_back(key, at) || self.reaches(&winner, write)
    }

    /// The same, and the process watches all values.
    fn has_watched(&self, process: usize, write: usize, at: Duration) -> bool {
        self.model.trace.processes[process].subscribes() && self.may_have_yielded(process, write, at)
    }

    /// The same, but a silent deletion counts only once the table has shown it, which takes up to a second.
    fn has_shown(&self, process: usize, write: usize, at: Duration) -> bool {
        let (model, key) = (self.model, &self.writes[write].stamp.key);
        let mut readings = model.trace.values.readings.iter().filter(|it| it.process == process && it.at <= at);
        let has_key =
            model.last_change(process, false, key, at).is_some() || readings.any(|it| it.table.is_deleted(key));
        self.has_watched(process, write, at) && (has_key || model.may_go_back(key, at))
    }

    fn name(&self, write: usize) -> String {
        format!("write {write} of {}", self.writes[write].stamp.key)
    }
}

impl<'a> Model<'a> {
    fn write_of(&self, stamp: &Stamp) -> Option<usize> {
        self.trace.values.writes.iter().position(|write| write.stamp == *stamp)
    }

    /// The writes of a key that may have happened by this time.
    fn writes_of(&self, key: &str, at: Duration) -> impl Iterator<Item = (usize, &'a Write)> {
        let writes = self.trace.values.writes.iter().enumerate();
        writes.filter(move |(_, it)| it.stamp.key == key && it.time.start <= at && it.has_happened != Some(false))
    }

    fn deletions(&self, key: &str, at: Duration) -> OneOf {
        self.writes_of(key, at).filter(|(_, it)| it.stamp.content.is_none()).map(|(number, _)| number).collect()
    }

    /// The write that a table has for a key. It is empty if the table has none.
    fn winner(&self, table: &Snapshot, key: &str, at: Duration) -> OneOf {
        match table.is_deleted(key) || table.may_hide(key) {
            true => self.deletions(key, at),
            false => Vec::from_iter(table.value(key).and_then(|it| self.write_of(it))),
        }
    }

    /// The writes that a table is sure to have.
    fn identified(&self, Reading { table, at, .. }: &Reading) -> Vec<usize> {
        let shown = KEYS.iter().filter(|key| !table.may_hide(key));
        shown.map(|key| self.winner(table, key, *at)).filter(|it| it.len() == 1).flatten().collect()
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
        let read = read.flat_map(|it| self.identified(it).into_iter().map(|write| (it.at, write)));
        let written = values.writes.iter().filter(|it| it.process == process && it.has_happened == Some(true));
        let all = watched.map(|it| (it.at, &it.stamp)).chain(written.map(|it| (it.time.end, &it.stamp)));
        let mut sightings: Vec<_> =
            all.filter_map(|(at, stamp)| Some((at, self.write_of(stamp)?))).chain(read).collect();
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
