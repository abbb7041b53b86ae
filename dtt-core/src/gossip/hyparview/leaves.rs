//! Leaves: members with `delivery.publish_only`, which are neighbors outside of the active views.
//!
//! An ordinary join makes five members evict a neighbor each, and those dial others. A leaf costs its host one connection, and is sent no
//! message until it reads. Leaves become neighbors of each other only while they have no host, so that a topic of leaves alone works.

use std::collections::{BTreeMap, BTreeSet};

use iroh_gossip::proto::{
    Command, Event, PeerData, PeerIdentity,
    topic::{InEvent, Message, OutEvent},
};
use rand::seq::IteratorRandom;

use super::{
    LIST_LENGTH, Swarm,
    messages::{PeerInfo, Priority, SwarmMessage, is_join},
};
use crate::{
    base::{platform::time::Instant, probe},
    gossip::NeighborKind,
};

/// The most leaves of one member in one topic.
pub(crate) const MAX_LEAVES: usize = 2_000;
/// After so many refusals in a row, a leaf waits for discovery's next attempt.
const MAX_REFUSALS: usize = 16;

/// What a node states of itself in a join, and in the answer to a leaf's join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Member,
    /// A full member with a log.
    Keeper,
    /// A full member whose own link is weak, and that wants only one neighbor.
    Weak,
    Leaf,
    ReadingLeaf,
}

impl Role {
    fn is_full_member(self) -> bool {
        matches!(self, Self::Member | Self::Keeper | Self::Weak)
    }
}

#[derive(Debug)]
pub(crate) enum Output<P> {
    Swarm(OutEvent<P>),
    /// A message that states this node's role.
    Send(P, Message<P>, Role),
    /// It comes before the `NeighborUp` of a neighbor outside of the active view, and when a leaf begins or ceases to read.
    Kind(P, NeighborKind),
    /// Like [`Output::Send`], for a message that is repeated if it gets lost.
    SendRepairable(P, Message<P>, Role),
    /// If a burst to this neighbor shows that this node's link is fast, the driver calls [`Overlay::release_weak_neighbors`].
    TestLink(P),
}

/// A node's active view, and its neighbors outside of that.
#[derive(Debug)]
pub(crate) struct Overlay<P> {
    pub(crate) swarm: Swarm<P>,
    /// `None` on a topic of protocol version 1, which has no leaves.
    pub(super) role: Option<Role>,
    attached: BTreeMap<P, Attached>,
    /// The one full member among them with which this leaf stays.
    host: Option<P>,
    /// Among keepers, the one with the greatest number becomes that host.
    pub(crate) preferences: BTreeMap<P, u8>,
    /// The leaves among them that have another host.
    spare_leaves: BTreeSet<P>,
    /// The role in each unanswered join of this leaf. Its program may subscribe before the answer comes.
    stated: BTreeMap<P, Role>,
    /// The members that have refused this leaf since discovery last proposed one.
    refusals: Vec<P>,
    /// The last member that had no room for this leaf. While that member lives, other leaves are no substitute for a host.
    full_member: Option<P>,
    pub(super) outputs: Vec<Output<P>>,
}

#[derive(Debug)]
struct Attached {
    role: Role,
    data: Option<PeerData>,
}

impl<P: PeerIdentity> Overlay<P> {
    pub(crate) fn new(swarm: Swarm<P>, role: Option<Role>) -> Self {
        Self {
            swarm,
            role,
            attached: BTreeMap::new(),
            host: None,
            preferences: BTreeMap::new(),
            stated: BTreeMap::new(),
            spare_leaves: BTreeSet::new(),
            refusals: Vec::new(),
            full_member: None,
            outputs: Vec::new(),
        }
    }

    pub(crate) fn take_outputs(&mut self) -> Vec<Output<P>> {
        std::mem::take(&mut self.outputs)
    }

    pub(crate) fn is_leaf(&self) -> bool {
        matches!(self.role, Some(Role::Leaf | Role::ReadingLeaf))
    }

    /// Whether this leaf has found only members without room for it.
    pub(crate) fn is_refused(&self) -> bool {
        self.full_member.is_some()
    }

    pub(crate) fn refusals(&self) -> &[P] {
        &self.refusals
    }

    /// Whether a neighbor may depend on this leaf for messages. Each neighbor in the active view takes it for an ordinary one.
    pub(crate) fn must_forward(&self) -> bool {
        let reads = |it: &Attached| it.role == Role::ReadingLeaf;
        let connects_leaves = || self.attached.len() >= 2 && self.attached.values().any(reads);
        self.is_leaf() && (!self.swarm.neighbors.is_empty() || connects_leaves())
    }

    /// A leaf states its new role by joining its neighbors again.
    pub(crate) fn set_role(&mut self, role: Role) {
        if self.role.is_none_or(|own| own == role) {
            return;
        }
        self.role = Some(role);
        for peer in Vec::from_iter(self.attached.keys().copied()) {
            self.send_join(peer);
        }
    }

    /// Handles any event but a message that states its sender's role.
    pub(crate) fn handle(&mut self, mut event: InEvent<P>, now: Instant) {
        if self.refuses_neighbor(&event) {
            return;
        }
        match &mut event {
            InEvent::RecvMessage(from, message) if self.attached.contains_key(from) => {
                match SwarmMessage::decode(message) {
                    // The peer has restarted as a full member.
                    Some(SwarmMessage::Join { .. }) => self.detach(*from),
                    Some(SwarmMessage::Neighbor { .. }) => return,
                    Some(SwarmMessage::Disconnect { .. }) => return self.disconnect(*from),
                    _ => {}
                }
            }
            InEvent::PeerDisconnected(peer) => {
                self.stated.remove(peer);
                self.full_member.take_if(|member| member == peer);
                if self.attached.contains_key(peer) {
                    return self.disconnect(*peer);
                }
            }
            InEvent::Command(Command::Join(peers)) => {
                peers.retain(|peer| !self.attached.contains_key(peer));
                self.refusals.clear();
            }
            InEvent::Command(Command::Quit) => {
                self.spare_leaves.clear();
                for peer in std::mem::take(&mut self.attached).into_keys() {
                    self.send_plain(peer, &SwarmMessage::LEAVING);
                }
            }
            _ => {}
        }

        for output in self.swarm.handle(event, now) {
            match output {
                OutEvent::DisconnectPeer(peer) if self.attached.contains_key(&peer) => {}
                OutEvent::SendMessage(to, message) if self.role.is_some() && is_join(&message) => {
                    self.send_join(to);
                }
                output => self.outputs.push(Output::Swarm(output)),
            }
        }
        self.release_spare_leaves();
    }

    /// Handles a message that states its sender's role.
    pub(super) fn receive_with_role(&mut self, from: P, message: Message<P>, theirs: Role, now: Instant) {
        let is_outside = self.role.is_some() && !self.swarm.is_neighbor(&from);
        let has_room = self.attached.len() < probe::limit("leaves", MAX_LEAVES) || self.attached.contains_key(&from);

        // HyParView would put the sender into the active view and evict a neighbor, so messages that link a leaf are
        // handled here. For each kind of message, the special case must come before the general one.
        match (SwarmMessage::decode(&message).filter(|_| is_outside), theirs) {
            // The full member becomes this leaf's host.
            (Some(SwarmMessage::Join { .. }), _) if self.is_leaf() && theirs.is_full_member() => self.send_join(from),
            (Some(SwarmMessage::Join { data }), Role::Leaf | Role::ReadingLeaf) => {
                if has_room && self.takes_leaves() {
                    self.admit(from, theirs, data);
                } else {
                    self.refuse(from);
                }
            }
            // A full member has accepted this leaf. The limit on leaves does not apply to a host.
            (Some(SwarmMessage::Neighbor { data, .. }), _) if self.is_leaf() && theirs.is_full_member() => {
                self.add_host(from, theirs, data)
            }
            // Another leaf has accepted, but this leaf may have found a full member since it asked.
            (Some(SwarmMessage::Neighbor { data, .. }), _) if self.is_leaf() => {
                if has_room && self.takes_leaves() {
                    self.attach(from, theirs, data);
                } else {
                    self.refuse(from);
                }
            }
            // HyParView has no message for a refusal, so a shuffle reply serves as one and names other peers to try.
            (Some(SwarmMessage::ShuffleReply { peers }), _) if self.is_leaf() => self.take_refusal(from, theirs, peers),
            // Only a full member gets here. From one of its leaves, the same message is an offer to leave.
            (Some(SwarmMessage::ShuffleReply { .. }), Role::Leaf | Role::ReadingLeaf)
                if self.attached.contains_key(&from) =>
            {
                self.spare_leaves.insert(from);
                self.handle(InEvent::RecvMessage(from, message), now);
            }
            _ => self.handle(InEvent::RecvMessage(from, message), now),
        }
    }

    fn takes_leaves(&self) -> bool {
        let knows_no_full_member = || self.hosts().next().is_none() && self.full_member.is_none();
        !self.is_leaf() || knows_no_full_member()
    }

    fn hosts(&self) -> impl Iterator<Item = PeerInfo<P>> {
        let hosts = self.attached.iter().filter(|(_, it)| it.role.is_full_member());
        hosts.map(|(peer, it)| (*peer, it.data.clone()))
    }

    fn attached_with(&self, has_role: impl Fn(Role) -> bool) -> Vec<P> {
        self.attached.iter().filter(|(_, it)| has_role(it.role)).map(|(peer, _)| *peer).collect()
    }

    fn admit(&mut self, peer: P, role: Role, data: Option<PeerData>) {
        self.send(peer, &SwarmMessage::Neighbor { priority: Priority::Low, data: Some(self.swarm.data.clone()) });
        self.attach(peer, role, data);
        self.spare_leaves.remove(&peer);
        self.release_spare_leaves();
    }

    fn add_host(&mut self, host: P, role: Role, data: Option<PeerData>) {
        self.full_member = None;
        self.attach(host, role, data);
        let before = self.host;
        self.choose_host();
        if self.host == before && self.host != Some(host) {
            self.offer_to_leave_hosts(&[host]);
        } else {
            self.offer_to_leave_hosts(&self.attached_with(Role::is_full_member));
        }
        self.refuse_attached_leaves();
    }

    /// Offers to leave those of these members that are not the chosen host, once both have answered this leaf's joins.
    ///
    /// A host that has yet to answer may be leaving after an earlier offer. This leaf would then take its new offer back, and two hosts
    /// would take turns at leaving and returning without end.
    fn offer_to_leave_hosts(&mut self, members: &[P]) {
        let Some(host) = self.host.filter(|host| !self.stated.contains_key(host)) else { return };
        for further in members {
            if *further != host && !self.stated.contains_key(further) {
                self.offer_to_leave(*further);
            }
        }
    }

    /// A leaf stays with its host, unless only another one is a keeper, or is a preferred one.
    fn choose_host(&mut self) {
        let hosts = self.attached_with(Role::is_full_member);
        let rank = |peer: &P| {
            let is_keeper = self.attached[peer].role == Role::Keeper;
            (is_keeper, self.preferences.get(peer).filter(|_| is_keeper), self.host == Some(*peer))
        };
        self.host = hosts.iter().copied().max_by_key(rank);
    }

    /// Introduces this leaf's host to a further one, since a leaf connects nobody. The further one knows when it can do without the leaf.
    fn offer_to_leave(&mut self, further: P) {
        let peers = self.hosts().filter(|(host, _)| *host != further).take(LIST_LENGTH).collect();
        self.send(further, &SwarmMessage::ShuffleReply { peers });
    }

    /// Keeps a last neighbor. Otherwise a member that can reach only this leaf would dial it again and again.
    fn release_spare_leaves(&mut self) {
        while self.swarm.neighbors.len() + self.attached.len() > 1
            && let Some(leaf) = self.spare_leaves.pop_first()
        {
            self.send_plain(leaf, &SwarmMessage::REFUSAL);
            self.disconnect(leaf);
        }
    }

    fn refuse_attached_leaves(&mut self) {
        for leaf in self.attached_with(|role| matches!(role, Role::Leaf | Role::ReadingLeaf)) {
            self.refuse(leaf);
        }
    }

    /// Names the members that the leaf may turn to.
    fn refuse(&mut self, leaf: P) {
        let active = self.swarm.neighbors.iter().map(|it| (it.peer, it.data.clone()));
        let full_member = self.full_member.map(|member| (member, None));
        let peers = self.hosts().chain(active).chain(full_member).take(LIST_LENGTH).collect();
        self.send(leaf, &SwarmMessage::ShuffleReply { peers });
        self.disconnect(leaf);
    }

    fn take_refusal(&mut self, from: P, theirs: Role, named: Vec<PeerInfo<P>>) {
        self.disconnect(from);
        if self.refusals.len() >= MAX_REFUSALS {
            return;
        }
        self.refusals.push(from);
        if self.hosts().next().is_some() {
            return;
        }
        if theirs.is_full_member() {
            self.full_member = Some(from);
            self.refuse_attached_leaves();
        }
        let untried = named.into_iter().filter(|(peer, _)| !self.refusals.contains(peer));
        if let Some((member, data)) = untried.choose(&mut self.swarm.rng) {
            self.outputs.extend(data.map(|data| Output::Swarm(OutEvent::PeerData(member, data))));
            self.send_join(member);
        }
    }

    fn attach(&mut self, peer: P, role: Role, data: Option<PeerData>) {
        self.outputs.extend(data.clone().map(|data| Output::Swarm(OutEvent::PeerData(peer, data))));
        let before = self.attached.insert(peer, Attached { role, data }).map(|it| it.role);
        let kind = match role {
            Role::Member | Role::Keeper | Role::Weak => NeighborKind::Host,
            Role::Leaf => NeighborKind::Leaf,
            Role::ReadingLeaf => NeighborKind::ReadingLeaf,
        };
        if before != Some(role) {
            self.outputs.push(Output::Kind(peer, kind));
        }
        if before.is_none() {
            self.outputs.push(Output::Swarm(OutEvent::EmitEvent(Event::NeighborUp(peer))));
        }
        if self.stated.remove(&peer).is_some_and(|stated| Some(stated) != self.role) {
            self.send_join(peer);
        }
    }

    fn detach(&mut self, peer: P) {
        if self.attached.remove(&peer).is_some() {
            self.outputs.push(Output::Swarm(OutEvent::EmitEvent(Event::NeighborDown(peer))));
        }
        self.spare_leaves.remove(&peer);
        if self.host == Some(peer) {
            self.choose_host();
            // A join takes the offer to leave back.
            if let Some(host) = self.host {
                self.send_join(host);
            }
        }
    }

    fn disconnect(&mut self, peer: P) {
        self.stated.remove(&peer);
        self.detach(peer);
        self.outputs.push(Output::Swarm(OutEvent::DisconnectPeer(peer)));
    }

    fn send_join(&mut self, to: P) {
        if let Some(role) = self.role.filter(|_| self.is_leaf()) {
            self.stated.insert(to, role);
        }
        let join = SwarmMessage::Join { data: Some(self.swarm.data.clone()) };
        let role = if self.swarm.weakness.is_own { Some(Role::Weak) } else { self.role };
        if let Some((join, role)) = join.encode().zip(role) {
            self.outputs.push(Output::Send(to, join, role));
        }
    }

    fn send(&mut self, to: P, message: &SwarmMessage<P>) {
        if let Some((message, role)) = message.encode().zip(self.role) {
            self.outputs.push(Output::Send(to, message, role));
        }
    }

    pub(super) fn send_plain(&mut self, to: P, message: &SwarmMessage<P>) {
        self.outputs.extend(message.encode().map(|message| Output::Swarm(OutEvent::SendMessage(to, message))));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use iroh_gossip::proto::Config;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    /// The kind with which a peer becomes a neighbor by its join, if it does.
    fn join(host: &mut Overlay<u32>, peer: u32, role: Role) -> Option<NeighborKind> {
        host.receive(peer, SwarmMessage::Join { data: None }.encode().unwrap(), role, Instant::now());
        host.take_outputs().into_iter().find_map(|output| match output {
            Output::Kind(_, kind) => Some(kind),
            Output::Swarm(OutEvent::EmitEvent(Event::NeighborUp(_))) => Some(NeighborKind::Member),
            _ => None,
        })
    }

    #[test]
    fn a_full_host_refuses_a_leaf_until_another_one_has_left() {
        let mut host = Overlay::new(Swarm::new(0, PeerData::default(), Config::default(), [0; 32]), Some(Role::Member));
        assert_eq!(join(&mut host, 1, Role::ReadingLeaf), Some(NeighborKind::ReadingLeaf));
        for peer in 2..=2000 {
            assert_eq!(join(&mut host, peer, Role::Leaf), Some(NeighborKind::Leaf));
        }
        assert_eq!(join(&mut host, 2001, Role::Leaf), None);
        assert_eq!(join(&mut host, 2002, Role::Member), Some(NeighborKind::Member));
        assert_eq!(join(&mut host, 2, Role::ReadingLeaf), Some(NeighborKind::ReadingLeaf));
        host.handle(InEvent::PeerDisconnected(3), Instant::now());
        assert_eq!(join(&mut host, 2001, Role::Leaf), Some(NeighborKind::Leaf));
    }

    /// A leaf, which is node 0, and keepers. All messages take equally long, so they arrive in the order in which they were sent.
    struct Fleet {
        nodes: Vec<Overlay<u32>>,
        in_flight: VecDeque<(u32, u32, Message<u32>, Option<Role>)>,
    }

    impl Fleet {
        fn new(keepers: u32) -> Self {
            let node = |id: u32| {
                let role = if id == 0 { Role::Leaf } else { Role::Keeper };
                let mut node =
                    Overlay::new(Swarm::new(id, PeerData::default(), Config::default(), [0; 32]), Some(role));
                // A keeper lets a leaf go only if it has another neighbor.
                if id > 0 {
                    join(&mut node, 100, Role::Leaf);
                }
                node
            };
            Self { nodes: (0..=keepers).map(node).collect(), in_flight: VecDeque::new() }
        }

        fn collect_messages(&mut self, from: u32) {
            for output in self.nodes[from as usize].take_outputs() {
                match output {
                    Output::Send(to, message, role) => self.in_flight.push_back((from, to, message, Some(role))),
                    Output::Swarm(OutEvent::SendMessage(to, message)) => {
                        self.in_flight.push_back((from, to, message, None));
                    }
                    _ => {}
                }
            }
        }

        fn deliver(&mut self, count: usize) {
            for _ in 0..count {
                let Some((from, to, message, role)) = self.in_flight.pop_front() else { return };
                let node = &mut self.nodes[to as usize];
                match role {
                    Some(role) => node.receive(from, message, role, Instant::now()),
                    None => node.handle(InEvent::RecvMessage(from, message), Instant::now()),
                }
                self.collect_messages(to);
            }
        }
    }

    /// The leaf's joins and its offers to leave cross the keepers' answers in every order that the seed draws.
    #[test]
    fn a_leaf_comes_to_rest_with_one_host_however_its_joins_cross_its_offers_to_leave() {
        for seed in 0..300 {
            let mut rng = StdRng::seed_from_u64(seed);
            let keepers = rng.random_range(2..=3);
            let mut fleet = Fleet::new(keepers);
            for _ in 0..8 {
                let keeper = rng.random_range(1..=keepers);
                if rng.random_bool(0.5) {
                    fleet.nodes[0].send_join(keeper);
                    fleet.collect_messages(0);
                } else if fleet.nodes[keeper as usize].attached.contains_key(&0) {
                    // An offer from before a change of host.
                    fleet.nodes[0].offer_to_leave(keeper);
                    fleet.collect_messages(0);
                }
                fleet.deliver(rng.random_range(0..3));
            }

            fleet.deliver(200);
            assert!(fleet.in_flight.is_empty(), "seed {seed}");
            assert!(fleet.nodes[0].attached.len() <= 1, "seed {seed}");
        }
    }
}
