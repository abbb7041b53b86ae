//! A newcomer's search for other members. Until it has ended, the node's neighbors may be newcomers too, and no answer rests on them.
//!
//! The search ends when the lookups are over, and each member that they or the program have named has reconciled or failed. A *witness*
//! ends it earlier: a peer whose own search had ended before this one began. Such a peer has the directory of keepers.

use std::collections::BTreeSet;

use super::index::age;
use crate::{
    base::{ids::PeerId, timeline::Millis},
    delivery::timers::{self, ms},
    discovery::findings::{Findings, Lookup},
    wire::v2::replication::SearchStatus,
};

#[derive(Debug)]
pub(super) struct Search {
    findings: Findings,
    state: State,
}

#[derive(Debug)]
enum State {
    Running {
        began: Millis,
        /// The members that have reconciled or failed meanwhile.
        tried: BTreeSet<PeerId>,
    },
    Ended {
        at: Millis,
        has_reached_dht: bool,
    },
}

impl Search {
    /// No search runs until discovery has reported its first findings.
    pub(super) fn new() -> Self {
        Self { findings: Findings::default(), state: State::Ended { at: 0, has_reached_dht: false } }
    }

    /// Returns whether the findings are a reason for another search.
    pub(super) fn update(&mut self, findings: &Findings, has_neighbors: bool) -> bool {
        let is_new_attempt = findings.attempt != self.findings.attempt;
        self.findings = findings.clone();
        match self.state {
            State::Running { .. } => false,
            // The neighbors of such a member keep its directory current.
            State::Ended { has_reached_dht: true, .. } => is_new_attempt && !has_neighbors,
            State::Ended { has_reached_dht: false, .. } => is_new_attempt || findings.lookup == Lookup::Answered,
        }
    }

    pub(super) fn begin(&mut self, now: Millis, own: PeerId) {
        self.state = State::Running { began: now, tried: [own].into() };
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        let State::Running { began, .. } = self.state else { return None };
        Some(began + ms(timers::SEARCH_TIMEOUT))
    }

    /// The members that the search still waits for.
    pub(super) fn untried(&self) -> Vec<PeerId> {
        let State::Running { tried, .. } = &self.state else { return Vec::new() };
        self.findings.members().filter(|member| !tried.contains(member)).collect()
    }

    pub(super) fn note_tried(&mut self, peer: PeerId) {
        if let State::Running { tried, .. } = &mut self.state {
            tried.insert(peer);
        }
    }

    /// Whether the search has nothing left to wait for, or no time.
    pub(super) fn is_due_to_end(&self, now: Millis) -> bool {
        let is_exhausted = || self.findings.lookup != Lookup::Running && self.untried().is_empty();
        self.deadline().is_some_and(|deadline| now >= deadline || is_exhausted())
    }

    /// Whether a peer with this status is a witness. One that has not reached the DHT counts only if this node cannot reach it either.
    pub(super) fn is_witness(&self, now: Millis, status: SearchStatus) -> bool {
        let State::Running { began, .. } = &self.state else { return false };
        let SearchStatus::Ended { age_ms, has_reached_dht } = status else { return false };
        now - (age_ms as Millis) < *began && (has_reached_dht || self.findings.lookup == Lookup::Unanswered)
    }

    pub(super) fn end(&mut self, now: Millis, witness: Option<SearchStatus>) {
        let has_reached_dht = self.findings.lookup == Lookup::Answered
            || matches!(witness, Some(SearchStatus::Ended { has_reached_dht: true, .. }));
        self.state = State::Ended { at: now, has_reached_dht };
    }

    pub(super) fn status(&self, now: Millis) -> SearchStatus {
        match self.state {
            State::Running { .. } => SearchStatus::Running,
            State::Ended { at, has_reached_dht } => SearchStatus::Ended { age_ms: age(now, at), has_reached_dht },
        }
    }
}
