//! Lets the simulation shrink internal limits and count rare paths. In shipped builds, these calls are constants.

/// The limits that a simulated host may replace, each with its least value.
#[cfg(feature = "simulation")]
pub const LIMITS: &[(&str, usize)] = &[
    ("index_sessions", 2),
    ("digest_fanout", 2),
    ("want_sessions", 1),
    ("have_parts", 2),
    ("link_backlog", 2),
    ("reorder_bytes", 1 << 16),
    ("redo_bytes", 1 << 13),
    ("backlog_slack", 1 << 13),
    ("empty_sessions", 1),
];

/// What a campaign has to reach.
#[cfg(feature = "simulation")]
pub const RARE_PATHS: &[&str] = &[
    "digests_differ",
    "link_backpressure",
    "want_stalled",
    "want_refused",
    "fetched_far",
    "fetched_locally",
    "gap_abandoned",
    "claim_abandoned",
    "late_message",
    "payload_failed",
    "payload_declined",
    "buffer_full",
    "start_guessed",
    "session_evicted",
    "session_forgotten",
    "session_renewed",
    "redo_replayed",
    "fell_behind",
    "gossip_paused",
];

pub(crate) fn limit(_name: &'static str, default: usize) -> usize {
    #[cfg(feature = "simulation")]
    if let Some(host) = super::simulation::current() {
        return host.limit(_name, default);
    }
    default
}

pub(crate) fn reached(_path: &'static str) {
    #[cfg(feature = "simulation")]
    if let Some(host) = super::simulation::current() {
        host.reached(_path);
    }
}

/// Whether a simulated faulty member ignores a rule that binds it: `role`, `admission`, or `record` for storing its list.
pub(crate) fn ignores(_rule: &'static str) -> bool {
    #[cfg(feature = "simulation")]
    if let Some(host) = super::simulation::current() {
        return host.ignores(_rule);
    }
    false
}
