//! What discovery has found since a topic last began to look for members. Replication's search visits these members before it says that
//! nothing is missing.

#![cfg_attr(not(feature = "net"), allow(dead_code))]

use crate::base::ids::PeerId;

/// Members that are kept of each origin. A crowd that starts together must not visit itself whole.
const MAX_PER_ORIGIN: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A ticket or `join_peers`.
    Named,
    /// A former neighbor.
    Cached,
    /// The directory of keepers.
    Directory,
    Dht,
    Lan,
}

/// The state of the first lookups in the DHT and on the local network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Lookup {
    #[default]
    Running,
    /// No DHT node has answered.
    Unanswered,
    Answered,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    /// Rises when the node resumes, when the network changes, and when the program names members.
    pub(crate) attempt: u64,
    pub(crate) lookup: Lookup,
    members: Vec<(PeerId, Origin)>,
    pub(crate) contacts: Vec<Contact>,
}

/// What a peer is known to be. A greater one is worth more to a node that looks for its topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PeerKind {
    Leaf,
    /// It has never answered.
    #[default]
    Unknown,
    FullMember,
    Keeper,
}

/// A member of the ticket, or a known keeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Contact {
    pub(crate) id: PeerId,
    pub(crate) kind: PeerKind,
    pub(crate) is_in_ticket: bool,
    /// Whether it has said that it leaves, and has not been a neighbor since.
    pub(crate) has_left: bool,
}

/// What delivery tells discovery in return: an entry of the directory of keepers, or a leaf's host that is a keeper without one.
#[derive(Debug, Clone)]
pub(crate) struct KnownKeeper {
    pub(crate) id: PeerId,
    /// In the encoding of gossip.
    pub(crate) address: Vec<u8>,
    /// The Unix time of its advertisement, in milliseconds. It is 0 if there is none.
    pub(crate) version: u64,
    /// Whether a member has failed to dial it.
    pub(crate) is_suspected: bool,
    /// Whether a member has seen it leave cleanly.
    pub(crate) has_departed: bool,
}

impl Findings {
    pub(crate) fn add(&mut self, member: PeerId, origin: Origin) {
        let is_known = self.members.iter().any(|(known, _)| *known == member);
        let of_origin = self.members.iter().filter(|(_, known)| *known == origin).count();
        if !is_known && of_origin < MAX_PER_ORIGIN {
            self.members.push((member, origin));
        }
    }

    pub(crate) fn forget(&mut self, origin: Origin) {
        self.members.retain(|(_, known)| *known != origin);
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = PeerId> {
        self.members.iter().map(|(member, _)| *member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_members_of_one_origin_leave_room_for_the_other_origins() {
        let mut findings = Findings::default();
        for member in [0, 0, 1, 2, 3, 4, 5, 6, 7, 8] {
            findings.add([member; 32], Origin::Dht);
        }
        findings.add([9; 32], Origin::Named);
        assert_eq!(Vec::from_iter(findings.members().map(|it| it[0])), [0, 1, 2, 3, 4, 5, 6, 7, 9]);
        findings.forget(Origin::Dht);
        assert_eq!(Vec::from_iter(findings.members()), [[9; 32]]);
    }
}
