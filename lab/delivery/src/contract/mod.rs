//! Holds a run against the rules of `docs/reference/guarantees.md#the-contract`. All quotations are from that section.
//!
//! The checker of the guarantees follows the manual, so a fault that the manual describes as design passes there. This checker shares
//! neither its model nor its exemptions. It judges by what the disks and the subscribers have, and accepts only the contract's own exceptions.

mod closing;
mod defaults;
mod facts;
mod keeping;
mod marks;
mod reading;
mod resuming;
mod slowness;
mod storing;
#[cfg(test)]
mod tests;
mod waiting;

use self::facts::Facts;
use crate::{disks::Audit, scenario::Scenario, trace::Trace};

/// The violations, each with the number of its rule.
pub(crate) fn check(scenario: &Scenario, trace: &Trace, disks: &dyn Audit) -> Vec<String> {
    let facts = &Facts { scenario, trace, disks };
    if !facts.meets_assumptions() {
        return Vec::new();
    }

    let mut violations = Vec::new();
    for call in trace.operations.iter().filter(|call| facts.is_member(call.process)) {
        let found = [
            storing::unflushed(facts, call),
            keeping::trimmed_early(facts, call),
            waiting::delayed(facts, call),
            reading::ignorant(facts, call),
            marks::answer_without_keeper(facts, call),
        ];
        violations.extend(found.into_iter().flatten().map(|it| format!("{it}: {call:?}")));
    }
    for sync in trace.syncs.iter().filter(|sync| facts.is_member(sync.process)) {
        let found = [storing::left_behind(facts, sync), storing::false_loss(facts, sync)];
        violations.extend(found.into_iter().flatten().map(|it| format!("{it}: {sync:?}")));
    }
    for process in (0..trace.processes.len()).filter(|process| facts.is_member(*process)) {
        violations
            .extend(reading::incomplete_history(facts, process).or_else(|| reading::lost_in_sleep(facts, process)));
        violations.extend(marks::history_without_keeper(facts, process));
        violations.extend(slowness::false_miss(facts, process));
        violations.extend(closing::unacknowledged(facts, process));
    }
    violations.extend((0..scenario.members.len()).filter_map(|machine| resuming::skipped(facts, machine)));
    for machine in 0..scenario.members.len() {
        violations.extend(keeping::deleted_within_saved_limits(facts, machine));
        violations.extend(defaults::deleted_only_copy(facts, machine));
    }
    violations.extend(trace.calls.iter().filter_map(|call| slowness::failed_request(facts, call)));
    violations
}
