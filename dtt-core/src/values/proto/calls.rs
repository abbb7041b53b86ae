//! The calls that wait for peers to acknowledge writes. Each answer rests on what the peers have said, and no timer takes part.
//!
//! The replica decides when the node has caught up, as it does for messages.

use std::collections::BTreeMap;

use super::link::Link;
use crate::{
    base::{active_map::ActiveMap, ids::PeerId},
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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    /// No source knows values.
    Unsupported,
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
}

#[derive(Debug)]
pub(super) struct Call {
    pub(super) goal: Goal,
    /// The writes that are not known to be confirmed.
    pub(super) writes: Vec<Write>,
    pub(super) answer: Option<Answer>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Confirmed,
    Pending,
    Stranded,
}

/// All facts about the peers at one moment.
pub(super) struct Evidence<'a> {
    pub(super) links: &'a ActiveMap<PeerId, Link>,
    pub(super) receipts: &'a BTreeMap<KeyHash, Receipt>,
    /// See [`crate::delivery::LinkView::may_find_keeper`].
    pub(super) may_find_keeper: bool,
}

impl Call {
    /// How many keepers have to take its writes.
    pub(super) fn keepers_needed(&self) -> usize {
        match self.goal {
            Goal::Confirm(_, stores) => stores.max(1),
            Goal::Sync => usize::from(!self.writes.is_empty()),
            Goal::HandOver => 0,
        }
    }

    /// `None` while the call has to wait.
    pub(super) fn decide(&mut self, evidence: &Evidence<'_>) -> Option<Answer> {
        match self.goal {
            Goal::Confirm(write, 0) => (evidence.state(&write) == State::Confirmed).then_some(Answer::Done),
            Goal::Confirm(write, stores) => (evidence.links.values().filter(|link| link.has_stored(&write)).count()
                >= stores)
                .then_some(Answer::Done),
            Goal::Sync => {
                while self.writes.pop_if(|write| evidence.is_stored(write)).is_some() {}
                let mut answer = Answer::Done;
                // The last write is acknowledged last, so a call that has to wait looks at one write.
                for write in self.writes.iter().rev() {
                    match evidence.state(write) {
                        State::Pending => return None,
                        // An isolated node has asked nobody yet.
                        State::Stranded if evidence.links.is_empty() => return None,
                        State::Stranded => answer = Answer::Stranded,
                        State::Confirmed => {}
                    }
                }
                Some(answer)
            }
            Goal::HandOver => {
                while self.writes.pop_if(|write| evidence.is_delivered(write)).is_some() {}
                let may_take =
                    |link: &Link| link.is_pending() || link.would_take(Role::Keeper) || link.would_take(Role::Member);
                match self.writes.is_empty() {
                    true => Some(Answer::Done),
                    false if evidence.links.values().any(|link| link.is_neighbor && may_take(link)) => None,
                    false => Some(Answer::Stranded),
                }
            }
        }
    }
}

impl Evidence<'_> {
    fn is_stored(&self, (key, rank): &Write) -> bool {
        self.receipts.get(key).is_some_and(|receipt| receipt.stored >= Some(*rank))
    }

    fn is_delivered(&self, (key, rank): &Write) -> bool {
        self.receipts.get(key).is_some_and(|receipt| receipt.delivered >= Some(*rank))
    }

    /// A delivery confirms a write only if no reachable keeper would take it.
    fn state(&self, write: &Write) -> State {
        if self.is_stored(write) {
            return State::Confirmed;
        }
        let may_be_keeper = |link: &Link| link.is_pending() || link.would_take(Role::Keeper);
        if self.may_find_keeper || self.links.values().any(may_be_keeper) {
            State::Pending
        } else if self.is_delivered(write) {
            State::Confirmed
        } else if self.links.values().any(|link| link.would_take(Role::Member)) {
            State::Pending
        } else {
            State::Stranded
        }
    }
}
