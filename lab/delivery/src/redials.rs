//! Whom a node has to dial again by itself, by "Dialing" in connectivity.md. No call shows a node's contacts, so this names only those
//! that it is sure to have.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    scenario::{Member, Scenario},
    trace::{Sample, Trace},
};

/// A node that redials a contact reaches it within this time.
pub(crate) const REUNION: Duration = Duration::from_secs(90);
/// For so long, a node redials at least once a minute.
pub(crate) const PERSISTENCE: Duration = Duration::from_secs(15 * 60);
/// A keeper's advertisement reaches all connected members within this time.
const ADVERTISING: Duration = Duration::from_secs(8);
/// Entries of the directory.
pub(crate) const KEEPERS: usize = 8;

pub(crate) struct Redials<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) trace: &'a Trace,
}

impl Redials<'_> {
    /// A process, and a contact in another component that it has to redial now.
    pub(crate) fn across_split(&self) -> Option<(usize, usize)> {
        let now = self.trace.samples.last()?;
        for (process, component) in &now.components {
            let mut apart = now.components.keys().copied().filter(|it| now.components[it] != *component);
            let is_due = |other: &usize| {
                self.can_redial(*process, *other, now.at)
                    && now.at + REUNION < self.last_together(*process, *other) + PERSISTENCE
                    && !self.is_spared(*process, *other)
                    && self.has_reason(*process, *other, now)
            };
            if let Some(contact) = apart.find(is_due) {
                return Some((*process, contact));
            }
        }
        None
    }

    /// Whether a process has another one's key among its contacts, and a direct dial reaches that one.
    pub(crate) fn can_redial(&self, process: usize, other: usize, at: Duration) -> bool {
        let own = &self.trace.processes[process];
        let theirs = &self.trace.processes[other];
        let is_public = self.scenario.nats.get(theirs.member).is_none_or(Option::is_none);
        let is_named = theirs.id.is_some_and(|id| own.first_contacts.contains(&id));
        is_public && (is_named || self.is_in_directory(process, other, at))
    }

    fn member(&self, process: usize) -> &Member {
        &self.scenario.members[self.trace.processes[process].member]
    }

    fn keepers(&self) -> impl Iterator<Item = usize> {
        (0..self.trace.processes.len()).filter(|it| self.member(*it).is_keeper())
    }

    /// All processes with the key of this one.
    fn runs(&self, process: usize) -> impl Iterator<Item = usize> {
        let processes = &self.trace.processes;
        (0..processes.len()).filter(move |it| processes[*it].id == processes[process].id)
    }

    fn is_in_directory(&self, process: usize, keeper: usize, at: Duration) -> bool {
        let keys: BTreeSet<_> = self.keepers().map(|it| self.trace.processes[it].id).collect();
        if !self.member(keeper).is_keeper() || keys.len() > KEEPERS {
            return false;
        }
        self.runs(keeper).any(|run| {
            let mut stretches = self.trace.until(at).split(|it| it.is_congested || !it.are_connected(process, run));
            stretches.any(|stretch| matches!(stretch, [first, .., last] if first.at + ADVERTISING <= last.at))
        })
    }

    /// The last sample in which a process was connected to another one's key.
    fn last_connection(&self, process: usize, other: usize) -> Option<&Sample> {
        let runs: Vec<usize> = self.runs(other).collect();
        self.trace.samples.iter().rfind(|sample| runs.iter().any(|run| sample.are_connected(process, *run)))
    }

    fn last_together(&self, process: usize, other: usize) -> Duration {
        self.last_connection(process, other).map_or(self.trace.processes[process].started, |sample| sample.at)
    }

    /// "A peer that has closed cleanly gets only the long backoff", unless it is named, or the node is no keeper and reaches none.
    fn is_spared(&self, process: usize, contact: usize) -> bool {
        let processes = &self.trace.processes;
        let is_named = processes[contact].id.is_some_and(|id| processes[process].first_contacts.contains(&id));
        let has_closed = self.runs(contact).any(|run| processes[run].closing.is_some());
        has_closed && !is_named && self.member(process).is_keeper()
    }

    /// A member of the ticket is not rejoined if it "has answered since".
    fn may_have_answered_since_loss(&self, process: usize, contact: usize) -> bool {
        let own = self.trace.processes[process].id;
        let keepers = self.keepers().filter(|it| self.trace.processes[*it].id != own);
        let last_loss = keepers.map(|keeper| self.last_together(process, keeper)).max();
        Some(self.last_together(process, contact)) > last_loss
    }

    /// The manual's table of whom a node redials, and when.
    fn has_reason(&self, process: usize, contact: usize, now: &Sample) -> bool {
        let neighbors = || now.neighbors_of(process).map(|it| self.member(it));
        let lacks_full_member = neighbors().all(|it| it.only_publishes);
        let is_leaf_without_keeper = self.member(process).only_publishes && !neighbors().any(Member::is_keeper);
        let is_in_ticket = self.scenario.ticket_members.contains(&self.trace.processes[contact].member);
        let is_lost_keeper = || self.is_in_directory(process, contact, now.at) && self.has_lost(process, contact, now);
        lacks_full_member
            || is_in_ticket && !self.member(process).only_publishes && is_lost_keeper()
            || is_leaf_without_keeper && self.member(contact).is_keeper()
            || is_in_ticket && self.has_unanswered_ticket(process)
            || self.has_lost_all_keepers(process, now) && !self.may_have_answered_since_loss(process, contact)
    }

    fn has_unanswered_ticket(&self, process: usize) -> bool {
        let own = &self.trace.processes[process];
        let named = &self.scenario.ticket_members;
        let contacts = self.trace.contacts.iter();
        let mut connections = contacts.filter(|it| it.machine == own.member && it.open.start >= own.started);
        !connections.any(|it| named.contains(&it.peer))
    }

    /// Whether it knows a keeper, and each one that it may know has fallen silent as its neighbor.
    fn has_lost_all_keepers(&self, process: usize, now: &Sample) -> bool {
        let trace = self.trace;
        let own = &trace.processes[process];
        let keepers = || self.keepers().filter(|it| trace.processes[*it].id != own.id);
        keepers().any(|it| self.is_in_directory(process, it, now.at))
            && keepers().all(|it| self.has_lost(process, it, now))
    }

    fn has_lost(&self, process: usize, keeper: usize, now: &Sample) -> bool {
        let Some(last) = self.last_connection(process, keeper).filter(|it| it.at < now.at) else { return false };
        let was_neighbor = self.runs(keeper).any(|run| last.are_neighbors(process, run));
        let own = self.trace.processes[process].member;
        was_neighbor && self.trace.failed_to_reach(keeper, last.at..now.at).any(|member| member == own)
    }
}
