use std::time::Duration;

use iroh::{EndpointAddr, SecretKey};
use proptest::prelude::*;
use rand::{SeedableRng, rngs::StdRng};

use super::{
    LastContact::{self, Answered, Closed, Lost},
    Profile, SavedPeer,
    table::Table,
};
use crate::{
    base::time::Instant,
    discovery::findings::{
        KnownKeeper,
        PeerKind::{self, FullMember, Keeper, Leaf},
    },
};

const UNIX: u64 = 1_800_000_000;
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);

fn peer(name: u8) -> EndpointAddr {
    EndpointAddr::new(SecretKey::from_bytes(&[name; 32]).public()).with_ip_addr(([192, 0, 2, name], 4433).into())
}

struct Node {
    table: Table,
    now: Instant,
    rng: StdRng,
}

impl Node {
    fn new(kind: PeerKind, ticket: &[u8]) -> Self {
        Self::restarted(kind, ticket, Vec::new())
    }

    fn restarted(kind: PeerKind, ticket: &[u8], saved: Vec<SavedPeer>) -> Self {
        let mut table = Table::default();
        table.restore(saved, UNIX);
        table.begin(&peer(0).id, Profile { kind, ..Profile::default() });
        table.add_named(ticket.iter().copied().map(peer).collect());
        Self { table, now: Instant::now(), rng: StdRng::seed_from_u64(1) }
    }

    fn meet(&mut self, name: u8, kind: PeerKind) -> &mut Self {
        self.table.add_neighbor(peer(name), kind, UNIX);
        self
    }

    fn part(&mut self, name: u8, end: LastContact) -> &mut Self {
        self.table.remove_neighbor(&peer(name).id, end, UNIX);
        self
    }

    fn list(&mut self, keepers: &[u8], suspected: &[u8]) -> &mut Self {
        let entry = |name: &u8| KnownKeeper {
            id: *peer(*name).id.as_bytes(),
            address: Vec::new(),
            version: UNIX * 1000,
            is_suspected: suspected.contains(name),
            has_departed: false,
        };
        self.table.set_keepers(&keepers.iter().map(entry).collect::<Vec<_>>());
        self
    }

    /// The peers of all dials in this time, none of which is answered.
    fn dials(&mut self, time: Duration) -> Vec<u8> {
        let end = self.now + time;
        let ids: Vec<_> = (0..100).map(|name| peer(name).id).collect();
        let mut dialed = Vec::new();
        while let Some(next) = self.table.plan(self.now, &mut self.rng).into_iter().min_by_key(|attempt| attempt.at)
            && next.at <= end
        {
            self.now = self.now.max(next.at);
            self.table.note_dial(&next.address.id, self.now, &mut self.rng);
            dialed.push(ids.iter().position(|id| *id == next.address.id).unwrap() as u8);
        }
        self.now = end;
        dialed
    }

    /// Whom it dials within the next minute.
    fn dialed(&mut self) -> Vec<u8> {
        let mut dialed = self.dials(MINUTE);
        dialed.sort_unstable();
        dialed.dedup();
        dialed
    }
}

#[test]
fn the_peers_that_have_closed_share_about_three_dials_an_hour() {
    for kind in [Leaf, FullMember, Keeper] {
        let mut keeper = Node::new(Keeper, &[]);
        for job in 1..=5 {
            keeper.meet(job, kind).part(job, Closed);
        }
        assert_eq!(keeper.dials(15 * MINUTE), [0; 0]);
        assert!((40..=96).contains(&keeper.dials(DAY).len()), "{kind:?}");
    }
}

#[test]
fn a_silent_leaf_is_dialed_rarely_after_fifteen_minutes_and_a_silent_member_each_minute() {
    for (kind, expected) in [(Leaf, 40..=96), (FullMember, 1440..=2880)] {
        let mut keeper = Node::new(Keeper, &[]);
        assert_eq!(keeper.meet(1, kind).part(1, Lost).dials(Duration::ZERO), [1]);
        keeper.dials(20 * MINUTE);
        assert!(expected.contains(&keeper.dials(DAY).len()), "{kind:?}");
    }
}

#[test]
fn a_keeper_that_has_closed_is_redialed_by_those_that_name_it_or_have_no_other() {
    for (kind, ticket, other, expected) in [
        (Leaf, &[][..], FullMember, &[1][..]),
        (FullMember, &[], FullMember, &[1]),
        (FullMember, &[], Keeper, &[]),
        (FullMember, &[1], Keeper, &[1]),
        (Keeper, &[], FullMember, &[]),
        (Keeper, &[1], Keeper, &[1]),
        (Leaf, &[], Keeper, &[]),
        (Leaf, &[1], Keeper, &[1]),
        (Leaf, &[1, 2], Keeper, &[]),
    ] {
        let mut node = Node::new(kind, ticket);
        node.meet(1, Keeper).meet(2, other).part(1, Closed).dials(10 * MINUTE);
        assert_eq!(node.dialed(), expected, "{kind:?} with {ticket:?} beside {other:?}");
    }
}

#[test]
fn a_keeper_redials_each_keeper_that_it_has_lost() {
    let mut keeper = Node::new(Keeper, &[]);
    keeper.meet(1, Keeper).meet(2, Keeper).meet(3, Keeper).list(&[1, 2, 3, 4, 5], &[4]);
    assert_eq!(keeper.part(1, Lost).part(3, Closed).dialed(), [1, 4]);
    assert!(keeper.dials(30 * MINUTE).contains(&3));
    assert_eq!(keeper.meet(1, Keeper).meet(3, Keeper).meet(4, Keeper).part(4, Answered).dials(DAY), [0; 0]);
}

#[test]
fn a_contact_that_has_answered_since_the_keepers_loss_is_not_joined_again() {
    let mut member = Node::new(FullMember, &[1]);
    member.meet(1, FullMember).meet(2, FullMember).part(1, Answered);
    assert_eq!(member.list(&[3], &[]).dialed(), [0; 0]);
    assert_eq!(member.list(&[3], &[3]).dialed(), [1, 3]);
    assert_eq!(member.meet(1, FullMember).part(1, Answered).dialed(), [3]);
}

#[test]
fn the_tickets_silent_members_are_dialed_until_one_of_its_keepers_is_reached() {
    let mut gateway = Node::new(FullMember, &[1, 2, 3]);
    assert_eq!(gateway.meet(1, FullMember).dialed(), [2, 3]);
    assert_eq!(gateway.meet(4, Keeper).dialed(), [2, 3]);
    assert_eq!(gateway.meet(2, Keeper).dialed(), [0; 0]);
}

#[test]
fn a_start_dials_all_saved_peers_at_once_and_no_leaf_has_displaced_a_keeper() {
    let mut keeper = Node::new(Keeper, &[]);
    for other in 1..=17 {
        keeper.meet(other, Keeper).part(other, Closed);
    }
    keeper.meet(18, FullMember).part(18, Answered);
    for leaf in 20..80 {
        keeper.meet(leaf, Leaf);
    }

    let saved = SavedPeer::decode(&SavedPeer::encode(&keeper.table.saved(UNIX))).unwrap();
    let dialed = Node::restarted(Keeper, &[], saved).dials(Duration::ZERO);
    assert_eq!(dialed.len(), 16 + 32);
    assert!((2..=18).all(|name| dialed.contains(&name)), "{dialed:?}");
}

#[test]
fn no_answer_waits_for_a_keeper_that_was_replaced_more_than_a_day_ago() {
    let mut device = Node::new(Leaf, &[2]);
    device.meet(1, Keeper).part(1, Lost);
    assert_eq!(device.table.contacts(UNIX + 2 * DAY.as_secs()).len(), 2);

    device.list(&[2], &[]);
    assert_eq!(device.table.contacts(UNIX + DAY.as_secs()).len(), 2);
    assert_eq!(device.table.contacts(UNIX + DAY.as_secs() + 1).len(), 1);
}

#[test]
fn a_release_reads_the_list_without_its_flags() {
    let bytes = SavedPeer::encode(&Node::new(Leaf, &[]).meet(1, Keeper).table.saved(UNIX));
    assert_eq!(postcard::from_bytes::<Vec<(EndpointAddr, u64)>>(&bytes).unwrap(), [(peer(1), UNIX)]);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::with_cases(64) })]

    #[test]
    fn any_flags_leave_the_peer_known(seen in UNIX.., flags in prop::collection::vec(any::<u8>(), 0..3)) {
        let bytes = [postcard::to_vec(&vec![(peer(1), seen)]).unwrap(), flags].concat();
        let mut node = Node::restarted(Leaf, &[], SavedPeer::decode(&bytes).unwrap());
        prop_assert_eq!(node.table.plan(node.now, &mut node.rng).len(), 1);
    }
}

#[test]
fn a_keeper_that_has_closed_does_not_wait_behind_the_commands_that_have_ended() {
    let mut keeper = Node::new(Keeper, &[]);
    for job in 1..=30 {
        keeper.meet(job, Leaf).part(job, Closed);
    }
    keeper.meet(40, Keeper).part(40, Closed);

    assert!(keeper.dials(30 * MINUTE).contains(&40));
}

#[test]
fn a_node_without_a_neighbor_redials_the_last_eight_peers_that_its_program_has_named() {
    let mut client = Node::new(FullMember, &[1]);
    for standby in 2..=10 {
        client.table.add_named(vec![peer(standby)]);
        client.meet(standby, FullMember).part(standby, Closed);
    }
    assert_eq!(client.dialed(), [1, 3, 4, 5, 6, 7, 8, 9, 10]);
    assert_eq!(client.table.contacts(UNIX).len(), 1);
    assert_eq!(client.meet(1, FullMember).dialed(), [0; 0]);
}

#[test]
fn keepers_that_the_directory_suspects_or_has_dropped_are_dialed_last_also_after_a_restart() {
    for living in 1..=3 {
        let mut device = Node::new(Leaf, &[]);
        device.meet(1, Keeper).meet(2, Keeper).meet(3, Keeper);
        let suspected = living % 3 + 1;
        device.list(&[living, suspected], &[suspected]);

        let saved = SavedPeer::decode(&SavedPeer::encode(&device.table.saved(UNIX))).unwrap();
        assert_eq!(Node::restarted(Leaf, &[], saved).dials(Duration::ZERO)[0], living);
    }
}

#[test]
fn a_call_that_waits_for_a_neighbor_dials_at_once_and_then_within_ten_seconds() {
    let mut phone = Node::new(Keeper, &[]);
    phone.meet(1, Keeper).part(1, Closed);
    let mut beside_a_leaf = Node::new(Leaf, &[1]);
    beside_a_leaf.meet(2, Leaf);

    for mut node in [Node::new(Leaf, &[1]), phone, beside_a_leaf] {
        node.dials(60 * MINUTE);
        assert!(node.table.begin_call(node.now));
        assert_eq!(node.dials(Duration::from_secs(1)), [1]);
        assert!(node.dials(Duration::from_secs(2)).is_empty());
        assert!(node.table.begin_call(node.now));
        assert_eq!(node.dials(Duration::from_secs(1)), [1], "a second call dials too");
        node.table.end_call();
        for _ in 0..60 {
            assert!(matches!(node.dials(Duration::from_secs(10))[..], [1] | [1, 1]));
        }
        node.table.end_call();
        assert!(node.dials(10 * MINUTE).len() <= 20);
    }
}

#[test]
fn a_call_beside_a_full_member_adds_no_dial() {
    let mut node = Node::new(FullMember, &[1]);
    node.meet(2, FullMember).dials(DAY);
    assert!(!node.table.begin_call(node.now));
    assert!(node.dials(10 * MINUTE).len() <= 1);
}
