//! Holds a trace against the guarantees.

mod cost;
mod delivery;
mod model;
mod operations;
mod service;
#[cfg(test)]
mod tests;

use crate::{scenario::Scenario, trace::Trace};

/// The violations, each with the number of its guarantee.
pub(crate) fn check(scenario: &Scenario, trace: &Trace) -> Vec<String> {
    let model = &model::Model::new(scenario, trace);
    let leaked = trace.samples.last().map(|sample| sample.traffic.leaked).filter(|bytes| *bytes > 0);
    let leaked = leaked.map(|bytes| format!("membership: {bytes} bytes were sent in response to wrong proofs"));
    [
        delivery::check(model),
        operations::check(model),
        cost::check(model),
        service::check(scenario, trace),
        Vec::from_iter(leaked),
    ]
    .concat()
}
