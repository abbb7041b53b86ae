//! Begins and answers the calls that wait for peers, and keeps the receipts of this node's writes.

use super::{Handle, Machine};
use crate::{
    values::proto::{
        calls::{Answer, Call, Evidence, Goal, Receipt},
        link::LinkState,
    },
    wire::v2::values::{Rank, Role, Write},
};

impl Machine {
    /// Returns the call's number. The caller ends the call with [`Machine::end_call`], also after its answer.
    pub(crate) fn begin_call(&mut self, goal: Goal) -> u64 {
        let writes = match goal {
            Goal::Confirm(write, _) => vec![write],
            Goal::Sync => self.writes_without(|receipt| receipt.stored).collect(),
            Goal::HandOver => self.writes_without(|receipt| receipt.delivered).collect(),
            Goal::CatchUp | Goal::LookUp(_) => Vec::new(),
        };
        if goal != Goal::HandOver {
            self.retry_unreachable();
        }
        for link in self.links.values_mut().filter(|link| link.status().is_some()) {
            link.watch.ask(&writes);
        }
        let mut call = Call {
            goal,
            epoch: self.epoch,
            writes,
            has_source: false,
            has_unsupported_source: false,
            has_declined: false,
            answer: None,
        };
        if call.catches_up() {
            self.epoch += 1;
            call.epoch = self.epoch;
            self.reconcile_again();
        }
        let number = self.next_number();
        self.calls.insert(number, call);
        self.is_changed = true;
        number
    }

    pub(crate) fn answer(&self, call: u64) -> Option<Answer> {
        self.calls.get(&call)?.answer
    }

    pub(crate) fn end_call(&mut self, call: u64) {
        self.calls.remove(&call);
        self.is_changed = true;
    }

    /// Whether some member has acknowledged every write.
    pub(crate) fn has_receipts_for_all(&self) -> bool {
        self.writes_without(|receipt| receipt.delivered).next().is_none()
    }

    /// Whether a call waits, and no neighbor has said yet which keepers there are.
    pub(crate) fn awaits_directory(&self) -> bool {
        !self.calls.is_empty() && !self.neighbors.is_empty() && !self.has_directory
    }

    /// Whether the list of keepers matters now.
    pub(crate) fn uses_directory(&self) -> bool {
        !self.calls.is_empty() || self.needs_keepers()
    }

    fn writes_without(&self, acknowledged: fn(&Receipt) -> Option<Rank>) -> impl Iterator<Item = Write> {
        let open = self.receipts.iter().filter(move |(_, receipt)| acknowledged(receipt) < Some(receipt.written));
        open.map(|(key, receipt)| (*key, receipt.written))
    }

    pub(super) fn needs_keepers(&self) -> bool {
        let neighbors = || self.links.values().filter(|link| link.purpose.is_neighbor);
        let may_be_keepers =
            neighbors().filter(|link| link.state == LinkState::Dialing || link.would_take(Role::Keeper)).count();
        // A `sync` on a topic without values dials nobody for them.
        let has_values =
            !self.table.is_empty() || neighbors().any(|it| it.status().is_some_and(|it| it.digest.is_some()));
        let needs_keepers = |call: &Call| match call.goal {
            Goal::CatchUp | Goal::LookUp(_) => true,
            Goal::Sync if self.follows && has_values => true,
            _ => may_be_keepers < call.keepers_needed(),
        };
        self.follows && self.has_unsupported_neighbor()
            || self.calls.values().any(|call| call.answer.is_none() && needs_keepers(call))
    }

    pub(super) fn answer_calls(&mut self) {
        let evidence = Evidence {
            links: &self.links,
            receipts: &self.receipts,
            keepers: &self.keepers,
            awaits_directory: self.awaits_directory(),
            is_paused: self.is_paused,
        };
        let has_unsupported_source = self.links.values().any(|link| link.state == LinkState::Unsupported);
        for call in self.calls.values_mut().filter(|call| call.answer.is_none()) {
            call.has_unsupported_source |= has_unsupported_source;
            call.answer = call.decide(&evidence);
        }
    }

    pub(super) fn note_acks(&mut self, from: Handle, acks: Vec<Write>) {
        for write @ (key, rank) in acks {
            let Some(link) = self.link(from) else { return };
            let is_new = link.watch.note_ack(write);
            let is_stored = link.has_stored(&write);
            let Some(receipt) = self.receipts.get_mut(&key).filter(|_| is_new) else { continue };
            receipt.delivered = receipt.delivered.max(Some(rank));
            if !is_stored || receipt.stored >= Some(rank) {
                continue;
            }
            receipt.stored = Some(rank);
            // The log records that no later `sync` has to ask again.
            if let Some(record) = self.table.get(&key).filter(|_| rank >= receipt.written).cloned() {
                self.store(&record);
            }
        }
    }
}
