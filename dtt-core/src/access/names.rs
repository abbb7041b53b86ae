//! What a node knows beside the list: the names of members, and which invitations were used.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    base::ids::PeerId,
    wire::v2::access::{Handle, MAX_FORKS, Roster, RosterContent},
};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Names {
    /// None includes another. As with lists, there are several only if the owner has lost its state, or runs twice.
    pub(super) rosters: Vec<Roster>,
    /// The names that the guests of open invitations will get. Only the owner has them.
    pub(super) invited: BTreeMap<Handle, String>,
}

impl Names {
    /// Of the newest roster.
    pub(super) fn version(&self) -> u64 {
        self.rosters.first().map_or(0, |roster| roster.version)
    }

    /// Adds a verified roster.
    pub(super) fn add(&mut self, roster: Roster) {
        if self.rosters.iter().any(|known| known.includes(&roster)) {
            return;
        }
        self.rosters.retain(|known| !roster.includes(known));
        let at = self.rosters.partition_point(|it| (it.version, it.signature) > (roster.version, roster.signature));
        self.rosters.insert(at, roster);
        self.rosters.truncate(MAX_FORKS);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for roster in &other.rosters {
            self.add(roster.clone());
        }
        self.invited.extend(other.invited.clone());
    }

    /// The content of the least roster that includes all.
    pub(super) fn merged(&self) -> RosterContent {
        let mut merged = RosterContent::default();
        for content in self.rosters.iter().map(|roster| &roster.content) {
            merged.redeemed.extend(&content.redeemed);
            for (key, name) in &content.names {
                if merged.names.get(key) < Some(name) {
                    merged.names.insert(*key, name.clone());
                }
            }
        }
        merged
    }

    /// The key that has used an invitation.
    pub(super) fn guest_of(&self, handle: Handle) -> Option<PeerId> {
        let range = (handle, [0; 32])..=(handle, [u8::MAX; 32]);
        self.rosters.iter().find_map(|roster| Some(roster.content.redeemed.range(range.clone()).next()?.1))
    }
}
