//! The calls that wait for peers. Each answer rests on what the peers have said, and no timer takes part.

use std::collections::BTreeMap;

use super::link::{Link, LinkState};
use crate::{
    base::ids::PeerId,
    wire::v2::values::{KeyHash, Rank, Role, Write},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    /// The table has all that the neighbors and the reachable keepers have now.
    CatchUp,
    /// The same for one key. A node that does not follow the table fetches no other.
    LookUp(KeyHash),
    /// So many keepers have stored a write.
    Confirm(Write, usize),
    /// The node has caught up, and all unconfirmed writes are confirmed.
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
    /// A reconciliation counts if it began in this epoch or later.
    pub(super) epoch: u64,
    /// The writes that are not known to be confirmed.
    pub(super) writes: Vec<Write>,
    /// Whether a source has reconciled for it, and whether one has turned out to know no values.
    pub(super) has_source: bool,
    pub(super) has_unsupported_source: bool,
    /// Whether one of its reconciliations has declined records.
    pub(super) has_declined: bool,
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
    pub(super) links: &'a BTreeMap<PeerId, Link>,
    pub(super) receipts: &'a BTreeMap<KeyHash, Receipt>,
    /// Each listed keeper, and whether it is suspected.
    pub(super) keepers: &'a BTreeMap<PeerId, bool>,
    /// Whether a neighbor has yet to say which keepers there are.
    pub(super) awaits_directory: bool,
    pub(super) is_paused: bool,
}

impl Call {
    pub(super) fn catches_up(&self) -> bool {
        matches!(self.goal, Goal::CatchUp | Goal::LookUp(_) | Goal::Sync)
    }

    /// How many keepers have to take its writes.
    pub(super) fn keepers_needed(&self) -> usize {
        match self.goal {
            Goal::Confirm(_, stores) => stores.max(1),
            Goal::Sync => usize::from(!self.writes.is_empty()),
            Goal::CatchUp | Goal::LookUp(_) | Goal::HandOver => 0,
        }
    }

    /// `None` while the call has to wait.
    pub(super) fn decide(&mut self, evidence: &Evidence<'_>) -> Option<Answer> {
        match self.goal {
            Goal::CatchUp | Goal::LookUp(_) => self.caught_up(evidence),
            Goal::Confirm(write, 0) => (evidence.state(&write) == State::Confirmed).then_some(Answer::Done),
            Goal::Confirm(write, stores) => (evidence.links.values().filter(|link| link.has_stored(&write)).count()
                >= stores)
                .then_some(Answer::Done),
            Goal::Sync => {
                while self.writes.pop_if(|write| evidence.is_stored(write)).is_some() {}
                let caught_up = self.caught_up(evidence)?;
                let mut answer = if caught_up == Answer::TableFull { caught_up } else { Answer::Done };
                // The last write is acknowledged last, so a call that has to wait looks at one write.
                for write in self.writes.iter().rev() {
                    match evidence.state(write) {
                        State::Pending => return None,
                        State::Stranded => answer = Answer::Stranded,
                        State::Confirmed => {}
                    }
                }
                Some(answer)
            }
            Goal::HandOver => {
                while self.writes.pop_if(|write| evidence.is_delivered(write)).is_some() {}
                let may_take = |link: &Link| {
                    link.state == LinkState::Dialing || link.would_take(Role::Keeper) || link.would_take(Role::Member)
                };
                match self.writes.is_empty() {
                    true => Some(Answer::Done),
                    false if evidence.links.values().any(|link| link.purpose.is_neighbor && may_take(link)) => None,
                    false => Some(Answer::Stranded),
                }
            }
        }
    }

    fn caught_up(&self, evidence: &Evidence<'_>) -> Option<Answer> {
        if evidence.awaits_directory || evidence.links.iter().any(|(peer, link)| self.waits_for(peer, link, evidence)) {
            return None;
        }
        if self.has_declined {
            return Some(Answer::TableFull);
        }
        if self.has_source {
            return Some(Answer::Done);
        }
        self.has_unsupported_source.then_some(Answer::Unsupported)
    }

    fn waits_for(&self, peer: &PeerId, link: &Link, evidence: &Evidence<'_>) -> bool {
        let is_suspected = evidence.keepers.get(peer);
        match link.state {
            LinkState::Dialing => link.purpose.is_neighbor || is_suspected == Some(&false),
            LinkState::Connected(_) => {
                (link.purpose.is_neighbor || is_suspected.is_some()) && link.watch.fresh_in < Some(self.epoch)
            }
            LinkState::Unreachable | LinkState::Unsupported => false,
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
        let may_be_keeper = |link: &Link| link.state == LinkState::Dialing || link.would_take(Role::Keeper);
        let has_undialed_keeper = self.is_paused && self.keepers.keys().any(|peer| !self.links.contains_key(peer));
        if self.awaits_directory || has_undialed_keeper || self.links.values().any(may_be_keeper) {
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
