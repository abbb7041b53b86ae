//! Rule 8: "A slow link only delays."

use std::{ops::Range, time::Duration};

use dtt_core::{ErrorKind, MessageId};

use super::facts::{Facts, INTRODUCTION};
use crate::{
    scenario::Member,
    trace::{Call, short},
};

/// "While one of them still holds a message that it has published", "the other is not told that this message was missed."
pub(super) fn false_miss(facts: &Facts<'_>, reader: usize) -> Option<String> {
    let own = &facts.trace.processes[reader];
    for (at, seen) in own.plain.iter().chain(&own.cursor) {
        for (id, message) in facts.trace.published.iter().filter(|(id, _)| seen.names(id)) {
            let time = message.began..*at;
            let has_met =
                || facts.trace.during(time.clone()).iter().any(|it| it.are_connected(message.process, reader));
            if are_linked(facts, message.process, reader, &time) && has_met() && still_holds(facts, id, *at) {
                let id = short(id);
                return Some(format!("contract 8: process {reader} is told at {at:?} that it has missed {id}"));
            }
        }
    }
    None
}

/// "A request between them does not fail before its caller's timeout because its bytes travel slowly."
pub(super) fn failed_request(facts: &Facts<'_>, call: &Call) -> Option<String> {
    let (ended, Err(ErrorKind::Lost)) = call.end? else { return None };
    let time = call.began..ended;
    let is_covered = !call.plan.is_to_any && facts.trace.was_congested(time.clone());
    // Members that have just met, or have just been cut off, may still be repeating a dial.
    let since = call.began.checked_sub(INTRODUCTION)?;
    let had_met = facts.trace.were_connected(call.from, call.to, since..since);
    let is_linked = had_met && are_linked(facts, call.from, call.to, &(since..ended));
    (is_covered && is_linked).then(|| format!("contract 8: {call:?} is lost"))
}

/// Whether "two members have the default options, are neither paused nor suspended, and have 8 kB/s available between them". No link of a
/// scenario is slower than that.
fn are_linked(facts: &Facts<'_>, one: usize, other: usize, time: &Range<Duration>) -> bool {
    let is_ordinary = |process: usize| {
        facts.is_member(process) && has_default_options(facts.options(process)) && facts.works(process, time)
    };
    if time.start > time.end || !facts.scenario.limits.is_empty() {
        return false;
    }
    !facts.trace.was_cut(time.clone()) && is_ordinary(one) && is_ordinary(other)
}

/// A log counts as a default option, unless it has other limits.
fn has_default_options(member: &Member) -> bool {
    let has_small_limits = member.small_cache || member.max_payload != Member::default().max_payload;
    let has_small_log = member.log.is_some_and(|log| !log.is_ample() || log.small_queue);
    !has_small_limits && !has_small_log && !member.only_publishes && !member.begins_unsigned
}

/// Memory holds the messages of the last 10 minutes, and no scenario with a weak link publishes more bytes than memory takes.
fn still_holds(facts: &Facts<'_>, id: &MessageId, at: Duration) -> bool {
    let message = &facts.trace.published[id];
    let is_in_memory = facts.scenario.weak_link.is_some() && at < message.began + Duration::from_secs(600);
    is_in_memory || facts.disks.log(facts.machine(message.process), at).contains(id)
}
