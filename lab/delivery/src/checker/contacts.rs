//! Whom an answer waits for although it is out of reach: named keepers, known keepers and the ticket's members. All quotations are from
//! results.md and values.md.

use std::{ops::Range, time::Duration};

use dtt_core::MessageId;

use super::model::Model;

impl Model<'_> {
    /// With `delivery.keepers`, "`sync` then counts only what the named keepers have stored, unless the list includes the node's own id".
    pub(super) fn names_keepers(&self, process: usize) -> bool {
        !self.member(process).named_keepers.is_empty() && !self.is_named_by(process, process)
    }

    /// Whether `delivery.keepers` of a process has the key of another one.
    pub(super) fn is_named_by(&self, process: usize, other: usize) -> bool {
        let mut member = self.trace.processes[other].member;
        while let Some(predecessor) = self.scenario.members[member].predecessor {
            member = predecessor;
        }
        self.member(process).named_keepers.contains(&member)
    }

    /// Whether the log of a keeper counts for the `sync` of a process.
    pub(super) fn counts_for_sync(&self, process: usize, keeper: usize) -> bool {
        !self.names_keepers(process) || self.is_named_by(process, keeper)
    }

    /// "With `delivery.keepers`, both calls wait until one of the named keepers has answered."
    pub(super) fn lacks_named_keeper(&self, process: usize, time: Range<Duration>) -> bool {
        let mut named = self.trace.living(time.clone()).filter(|it| self.is_named_by(process, *it));
        self.names_keepers(process) && !named.any(|it| self.trace.were_connected(process, it, time.clone()))
    }

    /// If the ticket marks a keeper, the calls "wait for some keeper".
    pub(super) fn lacks_marked_keeper(&self, process: usize, time: Range<Duration>) -> bool {
        let mut keepers = self.trace.living(time.clone()).filter(|it| self.member(*it).is_keeper());
        self.scenario.needs_keeper(self.trace.processes[process].member)
            && !keepers.any(|it| self.trace.were_connected(process, it, time.clone()))
    }

    /// Whether `sync` may wait for a keeper that is gone, since none of the others has taken a message or has room for a write.
    pub(super) fn may_await_absent_keeper(&self, process: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let own = &trace.processes[process];
        if !self.member(process).is_outbox && self.member(process).named_keepers.is_empty() {
            return false;
        }

        let counts = |it: &usize| {
            trace.processes[*it].id != own.id && self.member(*it).is_keeper() && self.counts_for_sync(process, *it)
        };
        let keepers: Vec<usize> = trace.living(Duration::ZERO..time.end).filter(counts).collect();
        let present: Vec<usize> =
            keepers.iter().copied().filter(|it| trace.were_connected(process, *it, time.clone())).collect();
        let is_gone = |keeper: &usize| present.iter().all(|it| trace.processes[*it].id != trace.processes[*keeper].id);
        let has_absent = keepers.iter().any(is_gone)
            || self.names_keepers(process) && present.len() < self.member(process).named_keepers.len();

        let is_taken = |id: &MessageId| present.iter().any(|keeper| self.has_had(*keeper, id, time.start));
        let mut messages = trace.published.iter().filter(|(_, it)| trace.processes[it.process].member == own.member);
        let has_untaken = self.member(process).begins_unsigned || messages.any(|(id, _)| !is_taken(id));
        has_absent && (has_untaken || !self.do_values_spread())
    }

    /// Whether the answer of a source is sure to end a catch-up on values. A leaf's does "on a keeper", and "if neither of the two has
    /// `values.keys`".
    pub(super) fn ends_catch_up(&self, process: usize, source: usize) -> bool {
        let is_unfiltered = !self.member(process).has_filters() && !self.member(source).has_filters();
        self.has_whole_table(source) || self.member(process).is_keeper() || is_unfiltered
    }

    /// Whether the ticket of a process names another member that is a keeper.
    pub(super) fn has_keeper_in_ticket(&self, process: usize) -> bool {
        let own = self.trace.processes[process].member;
        self.scenario.ticket_members.iter().any(|who| *who != own && self.scenario.members[*who].is_keeper())
    }
}
