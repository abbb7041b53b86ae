//! Holds a trace against the guarantees.

mod delivery;
mod service;

use crate::{scenario::Scenario, trace::Trace};

/// The violations, each with the number of its guarantee.
pub(crate) fn check(scenario: &Scenario, trace: &Trace) -> Vec<String> {
    [delivery::check(scenario, trace), service::check(scenario, trace)].concat()
}
