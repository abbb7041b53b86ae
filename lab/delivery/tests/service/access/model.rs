//! What the programs of a managed topic have seen, and the guarantees that follow from that alone.

use std::collections::BTreeMap;

use dtt_core::{AccessList, EndpointId};
use tokio::time::Instant;

pub(super) const OWNER: usize = 0;
pub(super) const ADMIN: usize = 1;
pub(super) const WRITER: usize = 2;
/// It publishes all the same.
pub(super) const READER: usize = 3;
/// A writer that is removed, and then ignores every rule.
pub(super) const VICTIM: usize = 4;
/// It has the ticket, and ignores every rule.
pub(super) const STRANGER: usize = 5;
/// They have the same invitations.
pub(super) const GUESTS: [usize; 2] = [6, 7];
/// It joins after all faults.
pub(super) const NEWCOMER: usize = 8;

/// A message or a request. Its content begins with its index.
pub(super) struct Sent {
    pub(super) author: usize,
    pub(super) at: Instant,
    pub(super) is_request: bool,
    pub(super) is_flushed: bool,
}

#[derive(Default)]
pub(super) struct Model {
    pub(super) ids: Vec<EndpointId>,
    pub(super) sent: Vec<Sent>,
    pub(super) lists: BTreeMap<usize, AccessList>,
    /// When each member had installed the victim's removal.
    pub(super) informed: BTreeMap<usize, Instant>,
    /// Whether every removal keeps only the owner's messages.
    pub(super) is_stolen: bool,
    /// When a call first said that the owner has finished collecting.
    pub(super) collected: Option<Instant>,
}

impl Model {
    pub(super) fn installed(&mut self, member: usize, list: AccessList) {
        if list.removed.contains(&self.ids[VICTIM]) {
            self.informed.entry(member).or_insert_with(Instant::now);
        }
        assert!(GUESTS.iter().any(|guest| list.role(self.ids[*guest]).is_none()), "single use");
        assert_eq!(list.role(self.ids[STRANGER]), None, "admission");
        if let Some(earlier) = self.lists.insert(member, list.clone()) {
            assert!(
                earlier.version <= list.version && earlier.removed.iter().all(|key| list.removed.contains(key)),
                "monotonicity at {member}"
            );
        }
    }

    pub(super) fn neighbor(&self, member: usize, peer: EndpointId) {
        assert!(member == VICTIM || peer != self.ids[STRANGER], "admission: the stranger is a neighbor of {member}");
    }

    /// `from` is unknown for what is read from a log.
    pub(super) fn received(&self, member: usize, index: usize, from: Option<EndpointId>) {
        let Sent { author, at, is_request, .. } = self.sent[index];
        let from = self.ids.iter().position(|id| Some(*id) == from);
        let knew = |member: usize| self.informed.get(&member).is_some_and(|informed| *informed < at);
        let what = format!("{member} has {index} of {author} from {from:?}");
        if member == VICTIM || member == STRANGER {
            assert!(!knew(author), "causal secrecy: {what}");
            assert!(!from.is_some_and(knew), "immediate removal: {what}");
            assert!(member == VICTIM || from == Some(VICTIM), "admission: {what}");
        } else if member != author {
            assert!(author != STRANGER && from != Some(STRANGER), "admission: {what}");
            assert!(author != READER || is_request, "read-only: {what}");
            assert!(!(knew(member) && from == Some(VICTIM)), "immediate removal: {what}");
            let is_too_late = match self.is_stolen {
                true => knew(member) || member == NEWCOMER && knew(OWNER),
                false => (knew(member) || member == NEWCOMER) && self.collected.is_some_and(|end| end < at),
            };
            assert!(!(author == VICTIM && is_too_late), "no backdating: {what}");
        }
    }
}
