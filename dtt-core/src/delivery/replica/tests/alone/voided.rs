//! The messages of a removed writer.

use super::{fixtures::*, node::*};
use crate::wire::v2::replication::Update;

#[test]
fn a_void_message_is_left_out_of_the_offers_until_it_counts_again() {
    for (neighbor, is_weaker) in [(PLAIN, true), (KEEPER, false)] {
        let (mut node, id) = (Node::joined(defaults(), Some(new_log()), neighbor), session(2));
        let (task, ..) = node.serve(9, &watch());
        node.have(1, claim(id, 2, 0)).gossip(id, 0).gossip(id, 1).frames(task);
        for (now, is_voided, held, advertises) in [
            (0, false, None, false),
            (2000, true, Some(span(1, 2)), false),
            (4000, true, None, false),
            (6000, false, Some(span(0, 2)), is_weaker),
        ] {
            node.until(now).input(|replica| replica.set_voided(id, 0, is_voided));
            assert_eq!(node.until(now + 999).replica.next_update(task).map(|(it, _)| held_of(it)), held);
            // Logs behind a weaker member have given the message up, and an advertisement makes them visit.
            assert_eq!(node.until(now + 1000).frames(task).len(), usize::from(advertises));
        }
    }
}

fn held_of(update: Update) -> Ranges {
    let Update::Haves(haves, ..) = update else { panic!("{update:?}") };
    haves[0].held.clone()
}

#[test]
fn what_a_keeper_withholds_of_an_old_session_is_reported_to_a_log_once() {
    let (mut node, id) = (Node::keeper(), session(2));
    node.have(1, Have { settled: 3, author_has_log: Some(false), ..claim(id, 3, 900_000) });
    for (now, end, logged) in [(0, 2, "gap 0..2"), (10_000, 2, ""), (20_000, 9, "gap 2..3")] {
        node.input(|replica| replica.expect_voided(id, end));
        assert_eq!(node.until(now + 10_000).commit(), logged);
    }
}

#[test]
fn the_cache_is_read_by_author() {
    let mut node = Node::plain();
    node.gossip(session(2), 0).gossip(session(3), 0);
    assert_eq!(node.replica.cached_of(peer(2)), [stored(session(2), 0).envelope]);
}

#[test]
fn reconciled_neighbors_and_all_known_keepers_are_asked_about_them() {
    let mut node = Node::plain();
    node.list([5]).set_neighbor(2, true).hello(2, KEEPER);
    assert_eq!(node.replica.reconciled_neighbors_and_keepers(), (vec![peer(1)], vec![peer(2), peer(5)]));
}
