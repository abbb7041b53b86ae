//! The order of the writes. No call shows a rank, so the order follows from guarantees 2 to 5, which must not contradict each other.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    checker::model::Model,
    trace::OperationKind,
    values::{Occasion, Stamp},
};

/// The resolution of `sent_at`.
const TICK: Duration = Duration::from_millis(1);

/// Pairs of a lower and a higher write, each with the guarantee that says so. It is transitive.
#[derive(Default)]
pub(super) struct Ranks(BTreeMap<(usize, usize), u8>);

impl Ranks {
    /// Returns the contradictions too.
    pub(super) fn derive(model: &Model<'_>) -> (Self, Vec<String>) {
        let (mut ranks, mut violations, writes) = (Self::default(), Vec::new(), &model.trace.values.writes);
        let is_real = |write: usize| writes[write].has_happened != Some(false);
        for (guarantee, lower, higher) in by_causes(model).into_iter().chain(by_clocks(model)).chain(by_sight(model)) {
            let key = &writes[lower].stamp.key;
            if lower == higher || *key != writes[higher].stamp.key || !is_real(lower) || !is_real(higher) {
                continue;
            }
            match ranks.0.get(&(higher, lower)) {
                Some(other) => violations.push(format!(
                    "values {guarantee}: write {higher} of {key} follows write {lower}, and ranks below it by guarantee {other}"
                )),
                None => ranks.insert(lower, higher, guarantee),
            }
        }
        (ranks, violations)
    }

    pub(super) fn is_below(&self, lower: usize, higher: usize) -> bool {
        self.0.contains_key(&(lower, higher))
    }

    fn insert(&mut self, lower: usize, higher: usize, guarantee: u8) {
        if self.is_below(lower, higher) {
            return;
        }
        let below: Vec<usize> = self.0.keys().filter(|it| it.1 == lower).map(|it| it.0).chain([lower]).collect();
        let above: Vec<usize> = self.0.keys().filter(|it| it.0 == higher).map(|it| it.1).chain([higher]).collect();
        for pair in below.iter().flat_map(|low| above.iter().map(|high| (*low, *high))) {
            self.0.entry(pair).or_insert(guarantee);
        }
    }
}

/// A guarantee, and a write that it puts below another one if both are of one key.
type Claim = (u8, usize, usize);

/// A write ranks above what its node has seen. Without a log, that includes what its neighbors had before its first write.
fn by_causes(model: &Model<'_>) -> Vec<Claim> {
    let (trace, writes, mut claims) = (model.trace, &model.trace.values.writes, Vec::new());
    for (number, write) in writes.iter().enumerate() {
        let (process, began) = (write.process, write.time.start);
        let mut seen: Vec<usize> = model.seen_before(process, began).collect();
        seen.extend((0..number).filter(|it| writes[*it].process == process && writes[*it].has_happened == Some(true)));
        let has_caught_up = writes[..number].iter().any(|it| it.process == process)
            || trace
                .operations
                .iter()
                .any(|it| it.process == process && it.kind == OperationKind::Values && it.time.start <= began);
        let waits = model.member(process).log.is_none() && !has_caught_up && write.has_happened == Some(true);
        if waits && model.do_values_spread() && !model.may_go_back(&write.stamp.key, write.time.end) {
            let is_neighbor = |it: &usize| trace.had_neighbor(process, *it, write.time.clone());
            seen.extend(
                trace.living(write.time.clone()).filter(is_neighbor).flat_map(|it| model.seen_before(it, began)),
            );
        }
        claims.extend(seen.into_iter().map(|earlier| (2, earlier, number)));
    }
    for reading in &trace.values.readings {
        if let Occasion::BeforeWrite(number) = reading.occasion {
            claims.extend(model.identified(reading).into_iter().map(|held| (2, held, number)));
        }
    }
    claims
}

/// The later write wins.
fn by_clocks(model: &Model<'_>) -> Vec<Claim> {
    let (writes, mut claims) = (&model.trace.values.writes, Vec::new());
    for (number, write) in writes.iter().enumerate().filter(|(_, it)| model.have_writers_right_clocks(&it.stamp.key)) {
        let own = model.sightings(write.process).into_iter().find(|(_, seen)| *seen == number);
        let Some((made, _)) = own else { continue };
        claims
            .extend((number..writes.len()).filter(|it| made + TICK < writes[*it].time.start).map(|it| (3, number, it)));
    }
    claims
}

/// What one watch yields for a key rises, and so does what the readings of one process show.
fn by_sight(model: &Model<'_>) -> Vec<Claim> {
    let values = &model.trace.values;
    let watched = values.changes.iter().map(|it| ((it.process, Some(it.is_slow)), it.at, &it.stamp));
    let read = values.readings.iter().flat_map(|it| {
        model.identified(it).into_iter().map(|write| ((it.process, None), it.at, &values.writes[write].stamp))
    });
    let (mut last, mut claims) = (BTreeMap::<_, &Stamp>::new(), Vec::new());
    for (reader, _, stamp) in watched.chain(read).filter(|(_, at, stamp)| !model.may_go_back(&stamp.key, *at)) {
        let Some(earlier) = last.insert((reader, &stamp.key), stamp) else { continue };
        let guarantee = if earlier.content.is_none() { 5 } else { 4 };
        claims.extend(model.write_of(earlier).zip(model.write_of(stamp)).map(|(low, high)| (guarantee, low, high)));
    }
    claims
}
