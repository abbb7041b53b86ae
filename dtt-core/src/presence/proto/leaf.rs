//! A leaf whose only neighbor is its host is *quiet* unless its own program uses presence: it sends its record, and reads none.

use std::time::Duration;

use bytes::Bytes;

use super::{Members, Output};
use crate::base::ids::PeerId;

#[cfg_attr(not(feature = "net"), allow(dead_code))]
impl Members {
    /// Is called before the neighbor comes or goes.
    pub(crate) fn set_host(&mut self, neighbor: PeerId, is_host: bool) {
        if is_host {
            self.hosts.insert(neighbor);
        } else {
            self.hosts.remove(&neighbor);
        }
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.is_quiet
    }

    /// The neighbors or the program's lease have changed.
    pub(super) fn update_quiet(&mut self, now: Duration) {
        let has_only_host = self.neighbors.len() == 1 && self.neighbors.is_subset(&self.hosts);
        let is_quiet = has_only_host && !self.watches && now >= self.used_until;
        if std::mem::replace(&mut self.is_quiet, is_quiet) == is_quiet {
            return;
        }
        self.recordless.clear();
        if is_quiet {
            // They would go out of date.
            self.records.retain(|member, _| *member == self.own.member);
            self.missing.clear();
            self.outputs.retain(|output| !matches!(output, Output::Ask(..)));
        }
        if !self.is_wanted(now) {
            return;
        }
        self.publish(now);
        if !is_quiet {
            self.wanted_since = now;
            self.ask_neighbors(now);
        }
    }

    /// A quiet leaf does not learn that it was declared lost. So it answers each request of its host with a new record.
    pub(super) fn note_asked(&mut self, now: Duration) {
        if self.is_quiet && self.is_wanted(now) {
            self.publish(now);
        }
    }

    /// A member has to see the record that this node has of it, also if it reads none.
    pub(super) fn send_back(&mut self, member: &PeerId) {
        self.readers.send_back(member);
        if self.neighbors.contains(member) && !self.readers.contains(member) {
            self.returned.insert(*member);
        }
    }

    /// The records that go to their own members as follow-ups of this node's subscriptions.
    pub(crate) fn take_returned(&mut self) -> Vec<(PeerId, Bytes)> {
        let members = std::mem::take(&mut self.returned).into_iter();
        members.filter_map(|member| Some((member, self.records.get(&member)?.bytes.clone()))).collect()
    }
}
