//! The calls that wait for peers to acknowledge writes. Each answer rests on what the peers have said, and no timer takes part.
//!
//! The rules for "confirmed" and "caught up" are those of messages.

use std::collections::BTreeMap;

use super::link::Link;
use crate::{
    base::{active_map::ActiveMap, ids::PeerId},
    delivery::{
        LinkView, Stamp,
        confirmation::{Facts, Quorum, State, judge},
    },
    wire::v2::values::{KeyHash, Rank, Role, Write},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    /// So many keepers have stored a write.
    Confirm(Write, usize),
    /// All unconfirmed writes are confirmed.
    Sync,
    /// Some neighbor has each write, unless none would take it. A closing node waits for this.
    HandOver,
    /// Some member has got each write, even if that member is a leaf. Closing a topic without a log waits for this.
    Receive,
    /// A member has sent its newer values of this leaf's own keys, in a round with this stamp or a later one.
    Refresh(Stamp),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    /// A source has values for which the table has no room.
    TableFull,
    /// No reachable member would take one of the writes.
    Stranded,
}

/// What became of a key that was written through this node or its log.
#[derive(Debug, Clone, Copy)]
pub(super) struct Receipt {
    pub(super) written: Rank,
    /// The highest ranks that a keeper, and that any member, has acknowledged.
    pub(super) stored: Option<Rank>,
    pub(super) delivered: Option<Rank>,
    /// Like `delivered`, but a passive member counts too. If the ticket marks a keeper, only keepers count.
    pub(super) received: Option<Rank>,
    /// Like `stored`, but among `delivery.keepers` if that names any. No `sync` asks for this rank again.
    pub(super) settled: Option<Rank>,
}

#[derive(Debug)]
pub(super) struct Call {
    pub(super) goal: Goal,
    /// The writes that are not known to be confirmed.
    pub(super) writes: Vec<Write>,
    pub(super) is_overdue: bool,
    pub(super) answer: Option<Answer>,
}

/// All facts about the peers at one moment.
pub(super) struct Evidence<'a> {
    pub(super) links: &'a ActiveMap<PeerId, Link>,
    pub(super) receipts: &'a BTreeMap<KeyHash, Receipt>,
    pub(super) view: &'a LinkView,
    /// The stamp of the latest complete round.
    pub(super) reconciled: Stamp,
}

impl Call {
    /// How many keepers have to take its writes.
    pub(super) fn keepers_needed(&self) -> usize {
        match self.goal {
            Goal::Confirm(_, stores) => stores.max(1),
            Goal::Sync | Goal::Receive => usize::from(!self.writes.is_empty()),
            Goal::HandOver | Goal::Refresh(_) => 0,
        }
    }

    /// `None` while the call has to wait.
    pub(super) fn decide(&mut self, evidence: &Evidence<'_>) -> Option<Answer> {
        match self.goal {
            Goal::Confirm(write, stores) => {
                judge(&evidence.about(write), Quorum::of(stores)).is_confirmed().then_some(Answer::Done)
            }
            Goal::Sync => {
                let state = |write: &Write| judge(&evidence.about(*write), Quorum::Named);
                while self.writes.pop_if(|write| state(write) == State::Stored).is_some() {}

                let mut answer = Answer::Done;
                // The last write is acknowledged last, so a call that has to wait looks at one write.
                for write in self.writes.iter().rev() {
                    match state(write) {
                        State::Pending => return None,
                        State::Stranded => answer = Answer::Stranded,
                        State::Stored | State::StoredEarlier | State::Delivered => {}
                    }
                }
                Some(answer)
            }
            Goal::Refresh(stamp) => (evidence.reconciled >= stamp).then_some(Answer::Done),
            Goal::Receive => {
                let is_received = |write: &mut Write| evidence.about(*write).has_receipt(|receipt| receipt.received);
                while self.writes.pop_if(is_received).is_some() {}
                self.writes.is_empty().then_some(Answer::Done)
            }
            Goal::HandOver => {
                while self.writes.pop_if(|write| evidence.about(*write).is_delivered()).is_some() {}
                if self.writes.is_empty() {
                    return Some(Answer::Done);
                }

                let takes = |link: &Link, write: &Write| may_store(link, write) || link.would_take(Role::Member, write);
                let undelivered = || self.writes.iter().rev().filter(|write| !evidence.about(**write).is_delivered());
                let may_take =
                    |link: &Link| !link.has_role(Role::Passive) && undelivered().any(|write| takes(link, write));
                let has_taker = evidence.links.values().any(|link| link.is_neighbor && may_take(link));
                if has_taker { None } else { Some(Answer::Stranded) }
            }
        }
    }
}

impl Evidence<'_> {
    fn about(&self, write: Write) -> WriteFacts<'_> {
        WriteFacts { evidence: self, write }
    }
}

struct WriteFacts<'a> {
    evidence: &'a Evidence<'a>,
    write: Write,
}

impl WriteFacts<'_> {
    fn has_receipt(&self, acknowledged: fn(&Receipt) -> Option<Rank>) -> bool {
        let (key, rank) = self.write;
        self.evidence.receipts.get(&key).and_then(acknowledged) >= Some(rank)
    }
}

fn may_store(link: &Link, write: &Write) -> bool {
    link.is_pending() || link.would_take(Role::Keeper, write)
}

impl Facts for WriteFacts<'_> {
    fn is_stored(&self) -> bool {
        self.has_receipt(|receipt| receipt.stored)
    }

    fn has_connected_store(&self) -> bool {
        self.evidence.links.values().any(|link| link.has_stored(&self.write))
    }

    fn separate_stores(&self) -> usize {
        let Evidence { view, links, .. } = self.evidence;
        let keepers = view.links.iter().filter(|open| open.has_separate_log).filter_map(|open| links.get(&open.peer));
        keepers.filter(|keeper| keeper.has_stored(&self.write)).count()
    }

    /// A write is confirmed only by the call that makes it, so there is no earlier store.
    fn counts_earlier_store(&self) -> bool {
        false
    }

    fn has_named_keepers(&self) -> bool {
        !self.evidence.view.named_keepers.is_empty()
    }

    fn is_stored_by_named(&self) -> bool {
        self.has_receipt(|receipt| receipt.settled)
    }

    fn may_be_stored_by_named(&self) -> bool {
        let refuses = |link: &Link| link.declines(&self.write);
        self.evidence.view.named_keepers.iter().any(|keeper| !self.evidence.links.get(keeper).is_some_and(refuses))
    }

    /// A stranded write is not given up, since every later `sync` asks for it again. So no call waits for a keeper that is out of reach.
    /// But a keeper acknowledges nothing while its disk fails, not even the writes that it has stored before.
    fn awaits_absent_keeper(&self) -> bool {
        let Evidence { view, links, .. } = self.evidence;
        let mut keepers = view.links.iter().filter(|open| open.is_keeper).filter_map(|open| links.get(&open.peer));
        keepers.any(|keeper| keeper.would_take(Role::Passive, &self.write))
    }

    fn may_be_stored(&self) -> bool {
        self.evidence.view.may_find_keeper || self.evidence.links.values().any(|link| may_store(link, &self.write))
    }

    fn needs_keeper(&self) -> bool {
        self.evidence.view.needs_keeper
    }

    fn reaches_keeper(&self) -> bool {
        self.evidence.links.values().any(|link| link.has_role(Role::Keeper))
    }

    fn is_delivered(&self) -> bool {
        self.has_receipt(|receipt| receipt.delivered)
    }

    fn may_be_delivered(&self) -> bool {
        self.evidence.links.values().any(|link| link.would_take(Role::Member, &self.write))
    }

    fn is_isolated(&self) -> bool {
        self.evidence.links.is_empty() || self.evidence.view.is_isolated
    }
}
