//! Holds a trace against the guarantees. Each rule comes from the manual, and `exemptions.rs` quotes it where a rule does not apply.

mod accounting;
mod admission;
mod contacts;
mod cost;
mod evictions;
mod exemptions;
mod files;
mod invariance;
mod leaves;
mod model;
mod order;
mod position;
mod progress;
mod reach;
mod removal;
mod service;
mod subscriber;
#[cfg(test)]
mod tests;
mod trimming;
mod truth;
mod values;

use self::{model::Model, subscriber::Subscriber};
use crate::{disks::Audit, scenario::Scenario, trace::Trace};

/// The violations, each with the number of its guarantee.
pub(crate) fn check(scenario: &Scenario, trace: &Trace, disks: &dyn Audit) -> Vec<String> {
    let model = &Model::new(scenario, trace, disks);
    let mut violations = trace.errors.clone();
    for (process, _) in trace.processes.iter().enumerate().filter(|(_, it)| it.reads_live && !it.is_faulty) {
        follow(model, &mut Subscriber::new(process, false), &mut violations);
    }
    for member in 0..scenario.members.len() {
        // A subscriber with a cursor lives on in the next process of its member.
        let mut reader = Subscriber::new(0, true);
        for process in model.processes_of(member).filter(|it| trace.processes[*it].reads_log) {
            reader.process = process;
            follow(model, &mut reader, &mut violations);
        }
    }
    violations.extend(truth::check(model));
    violations.extend(progress::check_calls(model));
    violations.extend(files::check(model));
    violations.extend(position::check(model));
    violations.extend(admission::check(model));
    violations.extend(removal::check(model));
    violations.extend(leaves::check(model));
    violations.extend(evictions::check(model));
    violations.extend(cost::check(model));
    violations.extend(service::check(model));
    violations.extend(values::check(model));
    let leaked = trace.samples.last().map(|sample| sample.traffic.leaked).filter(|bytes| *bytes > 0);
    violations.extend(leaked.map(|bytes| format!("membership: {bytes} bytes were sent in response to wrong proofs")));
    violations
}

/// Checks each event that a subscriber gets in its present process, and then what it lacks.
fn follow(model: &Model<'_>, subscriber: &mut Subscriber, violations: &mut Vec<String>) {
    let process = &model.trace.processes[subscriber.process];
    let events = if subscriber.has_cursor { &process.cursor } else { &process.plain };
    for (place, (at, seen)) in events.iter().enumerate() {
        let found = order::check(model, subscriber, *at, seen);
        let found = found.or_else(|| accounting::check_event(model, subscriber, *at, seen));
        violations.extend(found.map(|it| format!("{it}: {subscriber} at {at:.3?}")));
        subscriber.note(model, *at, seen, &events[place + 1..]);
    }
    let checks = [accounting::check_losses, progress::check_subscriber, invariance::check];
    let found = checks.iter().filter_map(|check| check(model, subscriber));
    violations.extend(found.map(|it| format!("{it}: {subscriber}")));
}

fn violation(guarantee: u8, id: &dtt_core::MessageId, what: &str) -> Option<String> {
    Some(format!("guarantee {guarantee}: {} {what}", crate::trace::short(id)))
}
