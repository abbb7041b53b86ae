//! A member whose own link is weak keeps one neighbor. Each further neighbor would cost it announcements and Haves for every message.
//!
//! The member's own judgment is not enough for that. A fast keeper whose neighbors are all weak sees a queue on every path too, and a
//! neighbor may have no other way into the swarm. So the neighbors have to agree:
//!
//! 1. The weak member *announces* its weakness to each neighbor, as a join or an empty shuffle reply with the role [`Role::Weak`].
//! 2. A neighbor whose own link is fast *releases* the member. It sends a shuffle reply with its own role, which lists its other neighbors.
//! 3. Among those that have released it, the member stays with the best one, its *anchor*. It leaves each other one that is a neighbor of
//!    the anchor, or has enough neighbors of its own.
//!
//! So the anchor is always fast, and a team in which everybody is weak keeps all its links.

use std::cmp::Reverse;

use iroh_gossip::proto::{
    Command, PeerIdentity,
    topic::{InEvent, Message, OutEvent},
};

use super::{LIST_LENGTH, Output, Overlay, Role, Swarm, USUAL_SLOTS, messages::SwarmMessage};
use crate::base::platform::time::Instant;

/// The most weak peers that a node remembers.
const MAX_WEAK_PEERS: usize = 64;
/// An unanswered announcement is repeated at the 2nd, 4th, 8th and so on of the verdicts, and at least once in so many.
const MAX_VERDICTS_PER_ANNOUNCEMENT: u32 = 64;

#[derive(Debug)]
pub(super) struct Weakness<P> {
    /// Whether this node's own link is weak.
    pub(super) is_own: bool,
    /// The verdicts of congestion since the link became weak, or a neighbor came.
    verdicts: u32,
    releases: Vec<Release<P>>,
    /// The peers that have said that they are weak, the latest last. This node does not ask them to be neighbors.
    peers: Vec<P>,
    /// The neighbors among them that wait for this node's release.
    unreleased: Vec<P>,
    /// The messages that would forward their joins.
    withheld_joins: Vec<Output<P>>,
}

/// A neighbor's word that its link is fast.
#[derive(Debug)]
struct Release<P> {
    neighbor: P,
    is_keeper: bool,
    /// Its other neighbors that are not weak.
    others: Vec<P>,
}

impl<P> Default for Weakness<P> {
    fn default() -> Self {
        Self {
            is_own: false,
            verdicts: 0,
            releases: Vec::new(),
            peers: Vec::new(),
            unreleased: Vec::new(),
            withheld_joins: Vec::new(),
        }
    }
}

impl<P: PeerIdentity> Weakness<P> {
    pub(super) fn note_peer(&mut self, peer: P, is_weak: bool) {
        self.peers.retain(|other| *other != peer);
        self.peers.extend(is_weak.then_some(peer));
        self.peers.drain(..self.peers.len().saturating_sub(MAX_WEAK_PEERS));
    }

    pub(super) fn is_peer(&self, peer: &P) -> bool {
        self.peers.contains(peer)
    }

    pub(super) fn note_lost_neighbor(&mut self, peer: &P) {
        self.releases.retain(|release| release.neighbor != *peer);
        self.unreleased.retain(|other| other != peer);
    }
}

impl<P: PeerIdentity> Swarm<P> {
    /// Whether a message is dropped because it would open a connection over a weak link. A node without neighbors drops none.
    pub(super) fn spares_weak_link(&mut self, to: P, message: &Message<P>, now: Instant) -> bool {
        let crosses_weak_link = self.weakness.is_own || self.weakness.peers.contains(&to);
        // A weak member among weak neighbors has nobody to rely on. If none of them replaced a lost neighbor, their team would fall apart.
        let is_among_weak = self.weakness.is_own && self.ordinary_neighbors().next().is_none();
        if !crosses_weak_link || self.neighbors.is_empty() || is_among_weak || self.is_neighbor(&to) {
            return false;
        }

        match SwarmMessage::decode(message) {
            Some(SwarmMessage::Neighbor { .. }) => {
                // Without an answer, the state machine forgets the peer and asks the next one. That is right only if the peer is weak.
                if let Some(refusal) = SwarmMessage::REFUSAL.encode().filter(|_| self.weakness.is_own) {
                    self.step(InEvent::RecvMessage(to, refusal), now);
                }
                true
            }
            Some(SwarmMessage::ShuffleReply { .. }) => true,
            _ => false,
        }
    }

    fn ordinary_neighbors(&self) -> impl Iterator<Item = P> {
        self.neighbors
            .iter()
            .map(|it| it.peer)
            .filter(|peer| !self.weakness.is_peer(peer) && !self.weakness.unreleased.contains(peer))
    }
}

impl<P: PeerIdentity> Overlay<P> {
    /// Handles a message that states its sender's role.
    pub(crate) fn receive(&mut self, from: P, message: Message<P>, theirs: Role, now: Instant) {
        let is_between_members = self.is_full_member() && self.swarm.is_neighbor(&from);
        match (SwarmMessage::decode(&message), theirs) {
            (Some(SwarmMessage::ShuffleReply { .. }), Role::Weak) if is_between_members => {
                self.swarm.weakness.note_peer(from, true);
                self.begin_release(from);
            }
            (Some(SwarmMessage::ShuffleReply { .. }), Role::Weak) => self.swarm.weakness.note_peer(from, true),
            (Some(SwarmMessage::ShuffleReply { peers }), Role::Member | Role::Keeper) if is_between_members => {
                let others = peers.into_iter().map(|(peer, _)| peer).collect();
                self.take_release(Release { neighbor: from, is_keeper: theirs == Role::Keeper, others }, now);
            }
            (Some(SwarmMessage::Join { .. }), _) => {
                // The weak role of a join is only the guess of a slow handshake. It counts once this node has released the joiner.
                self.swarm.weakness.note_peer(from, false);
                self.swarm.weakness.unreleased.retain(|other| *other != from);
                self.receive_with_role(from, message, theirs, now);
                if theirs == Role::Weak && self.swarm.is_neighbor(&from) {
                    self.take_weak_join(from);
                }
            }
            _ => self.receive_with_role(from, message, theirs, now),
        }
    }

    /// Leaves have one neighbor anyway, and protocol version 1 has no roles.
    fn is_full_member(&self) -> bool {
        self.role.is_some() && !self.is_leaf()
    }

    pub(crate) fn weak_peers(&self) -> &[P] {
        &self.swarm.weakness.peers
    }

    pub(crate) fn has_anchor(&self) -> bool {
        !self.swarm.weakness.releases.is_empty()
    }

    /// A member with an anchor refuses those that want to fill a slot. One that has no other neighbor sends a join.
    /// Returns whether the event was such a request.
    pub(super) fn refuses_neighbor(&mut self, event: &InEvent<P>) -> bool {
        let InEvent::RecvMessage(from, message) = event else { return false };
        let is_request = || matches!(SwarmMessage::decode(message), Some(SwarmMessage::Neighbor { .. }));
        let refuses = self.has_anchor() && !self.swarm.is_neighbor(from) && is_request();
        if refuses {
            self.announce_weakness_to(*from);
            self.send_plain(*from, &SwarmMessage::REFUSAL);
            self.outputs.push(Output::Swarm(OutEvent::DisconnectPeer(*from)));
        }
        refuses
    }

    pub(crate) fn note_weak_link(&mut self) {
        self.swarm.weakness.is_own = self.is_full_member();
    }

    /// This node's weak link has a queue.
    pub(crate) fn note_congested_link(&mut self) {
        let weakness = &mut self.swarm.weakness;
        if !weakness.is_own {
            return;
        }
        weakness.verdicts = weakness.verdicts.wrapping_add(1);
        if weakness.verdicts.is_power_of_two() || weakness.verdicts.is_multiple_of(MAX_VERDICTS_PER_ANNOUNCEMENT) {
            self.announce_weakness();
        }
    }

    /// A member may need this node when it joins, but no longer a moment later.
    pub(crate) fn note_new_neighbor(&mut self) {
        if self.swarm.weakness.is_own {
            self.swarm.weakness.verdicts = 0;
            self.announce_weakness();
        }
    }

    /// The link is fast again. An ordinary join is forwarded, and so brings the usual neighbors.
    pub(crate) fn note_recovered_link(&mut self, now: Instant) {
        if !std::mem::take(&mut self.swarm.weakness.is_own) && !self.has_anchor() {
            return;
        }
        self.swarm.weakness.verdicts = 0;
        self.swarm.weakness.releases.clear();
        if let Some(neighbor) = self.swarm.neighbors.first().filter(|_| self.swarm.has_room()) {
            self.handle(InEvent::Command(Command::Join(vec![neighbor.peer])), now);
        }
    }

    fn announce_weakness(&mut self) {
        for neighbor in Vec::from_iter(self.swarm.neighbors.iter().map(|it| it.peer)) {
            if self.swarm.weakness.releases.iter().all(|release| release.neighbor != neighbor) {
                self.announce_weakness_to(neighbor);
            }
        }
    }

    fn announce_weakness_to(&mut self, peer: P) {
        let announcement = SwarmMessage::ShuffleReply { peers: Vec::new() }.encode();
        self.outputs.extend(announcement.map(|message| Output::SendRepairable(peer, message, Role::Weak)));
    }

    /// Returns whether this node tests its link in order to release the neighbor.
    fn begin_release(&mut self, from: P) -> bool {
        let weakness = &mut self.swarm.weakness;
        if weakness.is_own {
            return false;
        }
        if !weakness.unreleased.contains(&from) {
            weakness.unreleased.push(from);
        }

        let Some(witness) = self.swarm.ordinary_neighbors().next() else { return false };
        self.outputs.push(Output::TestLink(witness));
        true
    }

    /// Each member at which a forwarded join ends would dial the weak one. But the path may be slow because of this node's link, and the
    /// joiner then needs further neighbors. So the forwarded joins wait for the test of this node's link.
    fn take_weak_join(&mut self, from: P) {
        if self.begin_release(from) {
            let forwarded = self.outputs.extract_if(.., |output| is_forwarded_join(output, &from));
            self.swarm.weakness.withheld_joins.extend(forwarded);
        }
    }

    /// The test has not shown that this node's link is fast.
    pub(crate) fn forward_withheld_joins(&mut self) {
        for output in std::mem::take(&mut self.swarm.weakness.withheld_joins) {
            if matches!(&output, Output::Swarm(OutEvent::SendMessage(to, _)) if self.swarm.is_neighbor(to)) {
                self.outputs.push(output);
            }
        }
    }

    /// This node's link is fast, so it can be the anchor of the weak neighbors that have asked, or do without them.
    pub(crate) fn release_weak_neighbors(&mut self) {
        self.swarm.weakness.withheld_joins.clear();
        let peers = self.swarm.ordinary_neighbors().take(LIST_LENGTH).map(|peer| (peer, None)).collect();
        let Some((release, role)) = SwarmMessage::ShuffleReply { peers }.encode().zip(self.role) else { return };
        for neighbor in std::mem::take(&mut self.swarm.weakness.unreleased) {
            self.swarm.weakness.note_peer(neighbor, true);
            self.outputs.push(Output::SendRepairable(neighbor, release.clone(), role));
        }
    }

    fn take_release(&mut self, release: Release<P>, now: Instant) {
        let releases = &mut self.swarm.weakness.releases;
        releases.retain(|other| other.neighbor != release.neighbor);
        releases.push(release);

        // A keeper confirms without a further connection. Among equals, the routes make the lowest id fetch this node's messages.
        let rank = |it: &&Release<P>| (it.is_keeper, self.preferences.get(&it.neighbor), Reverse(it.neighbor));
        let Some(anchor) = releases.iter().max_by_key(rank).map(|it| it.neighbor) else { return };

        // A neighbor that cannot do without this node yet gets the next announcement again.
        let further: Vec<Release<P>> = releases.extract_if(.., |it| it.neighbor != anchor).collect();
        for Release { neighbor, others, .. } in further {
            if others.contains(&anchor) || others.len() > USUAL_SLOTS / 2 {
                self.leave(neighbor, now);
            }
        }
    }

    /// Ends a neighborhood as an eviction does.
    fn leave(&mut self, neighbor: P, now: Instant) {
        self.send_plain(neighbor, &SwarmMessage::REFUSAL);
        if let Some(refusal) = SwarmMessage::REFUSAL.encode() {
            self.handle(InEvent::RecvMessage(neighbor, refusal), now);
        }
    }
}

fn is_forwarded_join<P: PeerIdentity>(output: &Output<P>, joiner: &P) -> bool {
    let Output::Swarm(OutEvent::SendMessage(_, message)) = output else { return false };
    matches!(SwarmMessage::decode(message), Some(SwarmMessage::ForwardJoin { peer: (peer, _), .. }) if peer == *joiner)
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use iroh_gossip::proto::{PeerData, topic::Config};

    use super::*;

    /// Full members that are all each other's neighbors at first. A burst succeeds on each link that is not weak.
    struct Team(Vec<Overlay<u32>>);

    impl Team {
        fn new(roles: &[Role]) -> Self {
            let swarm = |id| Swarm::new(id, PeerData::default(), Config::default(), [id as u8; 32]);
            let mut team = Self(roles.iter().zip(0..).map(|(role, id)| Overlay::new(swarm(id), Some(*role))).collect());
            for member in 1..roles.len() {
                team.0[member].handle(InEvent::Command(Command::Join((0..member as u32).collect())), Instant::now());
                team.settle();
            }
            assert!((0..roles.len()).all(|member| team.neighbors(member).len() == roles.len() - 1));
            team
        }

        fn congest(&mut self, members: &[usize]) {
            for member in members {
                self.0[*member].note_weak_link();
                self.0[*member].note_congested_link();
            }
            self.settle();
        }

        fn settle(&mut self) {
            let mut outputs = VecDeque::new();
            loop {
                for (member, id) in self.0.iter_mut().zip(0..) {
                    outputs.extend(member.take_outputs().into_iter().map(|output| (id, output)));
                }
                let Some((from, output)) = outputs.pop_front() else { return };
                match output {
                    Output::Send(to, message, role) | Output::SendRepairable(to, message, role) => {
                        self.0[to as usize].receive(from, message, role, Instant::now());
                    }
                    Output::Swarm(OutEvent::SendMessage(to, message)) => {
                        self.0[to as usize].handle(InEvent::RecvMessage(from, message), Instant::now());
                    }
                    Output::TestLink(_) => self.0[from as usize].release_weak_neighbors(),
                    _ => {}
                }
            }
        }

        fn neighbors(&self, member: usize) -> Vec<u32> {
            self.0[member].swarm.neighbors.iter().map(|it| it.peer).collect()
        }
    }

    #[test]
    fn a_weak_member_stays_with_a_keeper_until_its_link_recovers() {
        let mut team = Team::new(&[Role::Member, Role::Member, Role::Keeper, Role::Member]);
        team.congest(&[0]);
        assert_eq!(team.neighbors(0), [2]);

        team.0[0].note_recovered_link(Instant::now());
        assert!(!team.0[0].has_anchor());
        assert!(matches!(team.0[0].take_outputs()[..], [Output::Send(2, _, Role::Member)]));
    }

    #[test]
    fn a_weak_join_is_forwarded_only_if_the_link_of_its_receiver_is_not_known_to_be_fast() {
        for (is_fast, forwarded) in [(true, 0), (false, 2)] {
            let mut team = Team::new(&[Role::Member; 3]);
            let contact = &mut team.0[0];
            let join = SwarmMessage::Join { data: None }.encode().unwrap();
            contact.receive(3, join, Role::Weak, Instant::now());
            assert!(!contact.take_outputs().iter().any(|output| is_forwarded_join(output, &3)));

            if is_fast {
                contact.release_weak_neighbors();
            }
            contact.forward_withheld_joins();
            assert_eq!(contact.take_outputs().iter().filter(|it| is_forwarded_join(it, &3)).count(), forwarded);
            assert_eq!(contact.weak_peers().contains(&3), is_fast);
        }
    }

    #[test]
    fn a_node_remembers_the_latest_64_weak_peers() {
        let mut weakness = Weakness::default();
        for peer in 0..=64u32 {
            weakness.note_peer(peer, true);
        }
        assert_eq!(weakness.peers, Vec::from_iter(1..=64));
    }

    #[test]
    fn members_that_are_all_weak_keep_their_neighbors() {
        let mut team = Team::new(&[Role::Member; 4]);
        team.congest(&[0, 1, 2, 3]);
        assert!((0..4).all(|member| team.neighbors(member).len() == 3));
    }

    #[test]
    fn a_weak_member_keeps_a_neighbor_that_has_no_other_way_into_the_swarm() {
        let mut team = Team::new(&[Role::Member, Role::Keeper, Role::Member]);
        team.0.push(Overlay::new(Swarm::new(3, PeerData::default(), Config::default(), [3; 32]), Some(Role::Member)));
        // Its join is not forwarded, so it knows only the member that becomes weak.
        team.0[3].handle(InEvent::Command(Command::Join(vec![0])), Instant::now());
        for output in team.0[3].take_outputs() {
            if let Output::Send(_, join, _) = output {
                team.0[0].receive(3, join, Role::Weak, Instant::now());
            }
        }
        team.settle();

        team.congest(&[0]);
        assert_eq!(team.neighbors(3), [0]);
    }
}
