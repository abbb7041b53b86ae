//! The keepers that a ticket marks. They show that the topic has a keeper, so no member without a log stands in for one.
//!
//! A mark does not say whose answer counts: any keeper's is enough. So a marked keeper that has retired holds nothing up.

use std::collections::BTreeSet;

use super::Replica;
use crate::{base::ids::PeerId, delivery::replica::catch_up::CatchUp};

impl Replica {
    pub(crate) fn mark_keepers(&mut self, keepers: impl IntoIterator<Item = PeerId>) {
        self.directory.marked.extend(keepers);
        self.run_by(self.now);
    }

    /// This node may be among them.
    pub(crate) fn marked_keepers(&self) -> &BTreeSet<PeerId> {
        &self.directory.marked
    }

    /// The marked keepers beside this node. A keeper needs no other one, so it has none.
    pub(crate) fn expected_keepers(&self) -> impl Iterator<Item = PeerId> {
        self.directory.marked.iter().copied().filter(|keeper| !self.is_keeper() && *keeper != self.index.own.author)
    }

    /// Whether only a keeper can answer or confirm.
    pub(super) fn needs_keeper(&self) -> bool {
        self.expected_keepers().next().is_some()
    }

    pub(crate) fn reaches_keeper(&self) -> bool {
        self.links.has_reconciled_keeper()
    }

    /// While a call waits and the directory leads to no keeper, the marked ones are dialed. So the call ends soon after one is back.
    pub(super) fn link_to_marked_keepers(&mut self) {
        let has_waiting_call = self.catch_ups().any(CatchUp::is_asking)
            || !self.syncs.is_empty()
            || !self.confirms.is_empty()
            || self.demand.awaits_keepers;
        let has_lead = self.directory.unsuspected().next().is_some();
        if self.needs_keeper() && has_waiting_call && !has_lead && self.has_reconciled_neighbor() {
            for keeper in self.expected_keepers().collect::<Vec<_>>() {
                self.links.need(self.now, keeper);
            }
        }
    }
}
