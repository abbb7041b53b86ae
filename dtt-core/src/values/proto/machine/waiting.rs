//! Begins and answers the calls that wait for peers, and keeps the receipts of this node's writes.

use super::{Handle, Machine};
use crate::{
    base::ids::PeerId,
    delivery::Stamp,
    values::proto::{
        calls::{Answer, Call, Evidence, Goal, Receipt},
        feed::Feed,
        interest::selects,
        link::Link,
    },
    wire::v2::values::{KeyHash, Rank, Record, Role, Write},
};

impl Machine {
    /// Returns the call's number. The caller ends the call with [`Machine::end_call`], also after its answer.
    pub(crate) fn begin_call(&mut self, goal: Goal) -> u64 {
        let writes = match goal {
            Goal::Confirm(write, _) => vec![write],
            Goal::Sync => self.writes_without(|receipt| receipt.settled).collect(),
            Goal::HandOver => self.writes_without(|receipt| receipt.delivered).collect(),
            Goal::Receive => self.writes_without(|receipt| receipt.received).collect(),
            Goal::Refresh(stamp) => {
                self.begin_catch_up(stamp, None);
                Vec::new()
            }
        };
        for link in self.links.values_mut().filter(|link| link.status().is_some()) {
            link.watch.ask(&writes);
        }
        let call = Call { goal, writes, is_overdue: false, answer: None };
        let number = self.next_number();
        self.calls.insert(number, call);
        self.is_changed = true;
        number
    }

    /// Has each link run a round for the catch-up with this stamp. A node that does not follow the whole table looks `key` up.
    pub(crate) fn begin_catch_up(&mut self, stamp: Stamp, key: Option<KeyHash>) {
        self.stamp = stamp;
        self.lookups.extend(key.map(|key| (stamp, key)));
        self.reconcile_again();
    }

    /// What a catch-up has brought, once the replica has ended it.
    pub(crate) fn caught_up(&self, stamp: Stamp) -> Answer {
        if self.declined_in >= stamp { Answer::TableFull } else { Answer::Done }
    }

    pub(crate) fn end_catch_up(&mut self, stamp: Stamp) {
        self.lookups.remove(&stamp);
    }

    pub(crate) fn answer(&self, call: u64) -> Option<Answer> {
        self.calls.get(&call)?.answer
    }

    /// The neighbors are slow to answer a call, so it turns to the other keepers.
    pub(crate) fn note_overdue(&mut self, call: u64) {
        if let Some(call) = self.calls.get_mut(&call) {
            call.is_overdue = true;
            self.is_changed = true;
        }
    }

    pub(crate) fn end_call(&mut self, call: u64) {
        self.calls.remove(&call);
        self.is_changed = true;
    }

    /// Closing will need a receipt for each write. The member that has the write may be gone by then, so it is asked at once.
    pub(crate) fn want_receipts(&mut self) {
        self.wants_receipts = true;
    }

    pub(super) fn ask_for_receipt(&mut self, record: &Record) {
        if !self.wants_receipts {
            return;
        }
        for peer in self.peers_for_receipt(record) {
            if let Some(link) = self.links.get_mut(&peer) {
                link.watch.ask(&[record.write()]);
            }
        }
    }

    /// One receipt is enough, so one full member is asked. Without any, the leaves are asked that follow the key.
    fn peers_for_receipt(&self, record: &Record) -> Vec<PeerId> {
        let neighbors = self.links.iter().filter(|(_, link)| link.is_neighbor && link.status().is_some());
        let counts = |role: Role| role == Role::Keeper || (role == Role::Member && !self.view.needs_keeper);
        let takes_all = |link: &Link| link.status().is_some_and(|status| counts(status.role) && !status.is_full);
        if let Some((peer, _)) = neighbors.clone().find(|(_, link)| takes_all(link)) {
            return vec![*peer];
        }

        let follows = |feed: &Feed| feed.watch.follows && selects(&feed.watch.filters, record);
        neighbors.map(|(peer, _)| *peer).filter(|peer| self.feeds.get(peer).is_some_and(follows)).collect()
    }

    /// The writes about which a peer is asked when it responds, beside those of the calls.
    pub(super) fn wanted_receipts(&self) -> Vec<Write> {
        if self.wants_receipts { self.writes_without(|receipt| receipt.received).collect() } else { Vec::new() }
    }

    /// Whether some member has acknowledged every write.
    pub(crate) fn has_receipts_for_all(&self) -> bool {
        self.writes_without(|receipt| receipt.delivered).next().is_none()
    }

    /// The same, but a leaf that reads counts too.
    pub(crate) fn are_writes_received(&self) -> bool {
        self.writes_without(|receipt| receipt.received).next().is_none()
    }

    /// Grows with each write, and whenever a further write has reached a member.
    pub(crate) fn write_steps(&self) -> u64 {
        self.write_steps
    }

    /// Whether a keeper has acknowledged every write. `None` if there is none.
    pub(crate) fn are_writes_stored(&self) -> Option<bool> {
        (!self.receipts.is_empty()).then(|| self.writes_without(|receipt| receipt.stored).next().is_none())
    }

    /// Whether a connected keeper has no room for further values.
    pub(crate) fn has_full_keeper(&self) -> bool {
        self.links.values().filter_map(Link::status).any(|status| status.role == Role::Keeper && status.is_full)
    }

    fn writes_without(&self, acknowledged: fn(&Receipt) -> Option<Rank>) -> impl Iterator<Item = Write> {
        let open = self.receipts.iter().filter(move |(_, receipt)| acknowledged(receipt) < Some(receipt.written));
        open.map(|(key, receipt)| (*key, receipt.written))
    }

    /// Whether a call needs more keepers than the neighbors may be, or the neighbors are slow.
    pub(super) fn awaits_keepers(&self) -> bool {
        let has_room = |link: &Link| link.status().is_some_and(|status| status.role == Role::Keeper && !status.is_full);
        let may_be_keeper = |link: &&Link| link.is_neighbor && (link.is_pending() || has_room(link));
        let needed = self.calls_for_keepers().map(Call::keepers_needed).max();
        self.calls_for_keepers().any(|call| call.is_overdue)
            || needed.is_some_and(|needed| self.links.values().filter(may_be_keeper).count() < needed)
    }

    pub(super) fn awaits_named_keepers(&self) -> bool {
        !self.view.named_keepers.is_empty() && self.calls_for_keepers().any(|call| call.goal == Goal::Sync)
    }

    pub(super) fn adds_up_keepers(&self) -> bool {
        self.calls_for_keepers().any(|call| call.keepers_needed() > 1)
    }

    fn calls_for_keepers(&self) -> impl Iterator<Item = &Call> {
        self.calls.values().filter(|call| call.answer.is_none() && call.keepers_needed() > 0)
    }

    pub(super) fn answer_calls(&mut self) {
        let evidence =
            Evidence { links: &self.links, receipts: &self.receipts, view: &self.view, reconciled: self.reconciled };
        for call in self.calls.values_mut().filter(|call| call.answer.is_none()) {
            call.answer = call.decide(&evidence);
        }
    }

    pub(super) fn note_acks(&mut self, from: Handle, acks: Vec<Write>) {
        let satisfies_sync = self.view.named_keepers.is_empty() || self.view.named_keepers.contains(&from.peer);
        for write @ (key, rank) in acks {
            let Some(link) = self.link(from) else { return };
            let is_new = link.watch.note_ack(write);
            let is_stored = link.has_stored(&write);
            let is_passive = link.has_role(Role::Passive);
            if !is_new {
                continue;
            }
            self.note_read_elsewhere(write);

            let Some(receipt) = self.receipts.get_mut(&key) else { continue };
            let counts_for_closing = is_stored || !self.view.needs_keeper;
            if counts_for_closing && receipt.received < Some(rank) {
                receipt.received = Some(rank);
                self.write_steps += 1;
            }
            if is_passive {
                continue;
            }
            receipt.delivered = receipt.delivered.max(Some(rank));
            if !is_stored {
                continue;
            }
            receipt.stored = receipt.stored.max(Some(rank));
            if !satisfies_sync || receipt.settled >= Some(rank) {
                continue;
            }
            receipt.settled = Some(rank);
            // The log records that no later `sync` has to ask again.
            if let Some(record) = self.table.get(&key).filter(|_| rank >= receipt.written).cloned() {
                self.store(&record);
            }
        }
    }
}
