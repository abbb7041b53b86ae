//! The numbered guarantees of `docs/concepts/presence-and-requests.md`.

use std::{collections::BTreeMap, time::Duration};

use dtt_core::ErrorKind;

use crate::{
    scenario::{PATIENT, Scenario},
    trace::{Call, Trace},
};

/// Two members that have been connected for this long can ask each other.
const CONNECTED: Duration = Duration::from_secs(8);
/// A request to a killed member fails within this time: the failure detector's, or that of a dial, a lookup and another dial.
const FAILS: Duration = Duration::from_secs(12);
/// How long the last requests may take. Their handlers answer at once.
const PROMPT: Duration = Duration::from_secs(5);

pub(super) fn check(scenario: &Scenario, trace: &Trace) -> Vec<String> {
    let calls = trace.calls.iter().enumerate().filter_map(|(number, call)| {
        let (guarantee, what) = violation(trace, call)?;
        Some(format!("requests {guarantee}: call {number} {what}: {call:?}"))
    });
    let mut violations: Vec<String> = calls.collect();
    let living = || trace.processes.iter().enumerate().filter(|(_, process)| process.last.is_some());
    if trace.listings.len() != living().count() * scenario.topics {
        violations.push(format!("presence 1: only {} calls of members() have returned", trace.listings.len()));
    }
    for listing in &trace.listings {
        let others = living().filter(|(number, _)| *number != listing.process);
        let there: BTreeMap<_, _> = others.filter_map(|(number, it)| Some((it.id?, number.to_string()))).collect();
        if !listing.took.is_zero() {
            violations.push(format!("presence 1: a later call waits: {listing:?}"));
        } else if listing.members != there {
            violations.push(format!("presence 2 or 3: topic {} has {there:?}: {listing:?}", listing.topic));
        }
    }
    violations
}

fn violation(trace: &Trace, call: &Call) -> Option<(u8, &'static str)> {
    use ErrorKind::{Busy, NotAMember, Refused, Timeout, Unsupported};
    let Call { from, to, began, plan, runs, end, is_last } = *call;
    let Some((ended, outcome)) = end else {
        let has_had_time = trace.samples.last().is_some_and(|last| last.at > began + plan.timeout + PROMPT);
        let hangs = is_last || has_had_time && trace.were_connected(from, from, began..began + plan.timeout + PROMPT);
        return if runs > 1 { Some((1, "has run twice")) } else { hangs.then_some((4, "never ends")) };
    };
    let planned = if plan.refuses { Err(Refused) } else { Ok(true) };
    let settled = began.saturating_sub(CONNECTED);
    let was_calm = plan.topic == 0 && trace.were_connected(from, to, settled..ended) && !trace.was_cut(settled..ended);
    let killed = trace.processes[to].killed.map(|at| at.max(began));
    match outcome {
        _ if runs > 1 => Some((1, "has run twice")),
        Err(Busy | NotAMember | Unsupported) if runs > 0 => Some((6, "has run, although its error says otherwise")),
        Ok(_) | Err(Refused) if outcome != planned || runs == 0 => Some((6, "has a result that no handler gave")),
        _ if is_last && outcome != planned => Some((2, "fails after the faults have ended")),
        _ if is_last && ended > began + PROMPT => Some((3, "is held up")),
        _ if was_calm && outcome != planned && (plan.timeout == PATIENT || outcome != Err(Timeout)) => {
            Some((7, "fails, although both members are connected"))
        }
        _ if killed.is_some_and(|at| ended > at + FAILS && trace.were_connected(from, from, at..at + FAILS)) => {
            Some((8, "outlasts its member"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{scenario::Plan, trace::Process};

    #[test]
    fn second_runs_and_untrue_results_are_found() {
        let trace = Trace { processes: vec![Process::default()], ..Trace::default() };
        let plan = Plan { topic: 1, size: 8, work: Duration::ZERO, timeout: PATIENT, refuses: false };
        let violated = |runs, outcome, is_last| {
            let call =
                Call { from: 0, to: 0, began: Duration::ZERO, plan, runs, end: Some((PROMPT, outcome)), is_last };
            violation(&trace, &call).map(|(guarantee, _)| guarantee)
        };
        assert_eq!(violated(1, Ok(true), true), None);
        assert_eq!(violated(1, Err(ErrorKind::Lost), false), None);
        assert_eq!(violated(2, Ok(true), false), Some(1));
        assert_eq!(violated(0, Err(ErrorKind::Busy), true), Some(2));
        assert_eq!(violated(1, Err(ErrorKind::Busy), false), Some(6));
        assert_eq!(violated(1, Err(ErrorKind::Refused), false), Some(6));
        assert_eq!(violated(1, Ok(false), false), Some(6));
    }
}
