//! When acknowledgments are prompt.

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::{Responder, Step},
    wire::v2::replication::{AckMode, Frame, Update, Watch, WatchRequest},
};

#[test]
fn an_author_that_waits_for_each_message_asks_only_in_its_watch() {
    let mut node = Node::joined(defaults(), None, KEEPER);
    assert_eq!(node.set_neighbor(2, true).request(2).ack_mode, AckMode::Prompt);
    for number in 0..3 {
        node.publish(number).confirm(session(0), number, 1).have(1, ack(session(0), number + 1));
    }
    assert_eq!(node.trace_of(&["acks"]), "");
}

#[test]
fn the_second_message_without_a_wait_ends_prompt_acknowledgments_and_a_call_asks_again() {
    for (hello, mode) in [(KEEPER, "PromptIfKeeper"), (PLAIN, "Prompt")] {
        let mut node = Node::joined(defaults(), None, hello);
        node.publish(0).until(10).publish(1).publish(2).until(20).sync().until(30).publish(3).publish(4);
        assert_eq!(node.trace_of(&["acks"]), format!("10 acks 1 Batched, 20 acks 1 {mode}"));
    }
}

#[test]
fn beside_a_keeper_no_other_member_is_asked() {
    let mut node = Node::joined(defaults(), None, KEEPER);
    node.meet(2, PLAIN).publish(0).publish(1);
    assert_eq!(node.trace_of(&["acks 2"]), "0 acks 2 Batched");
    assert_eq!(node.confirm(session(0), 1, 2).trace_of(&["acks"]), "0 acks 1 PromptIfKeeper");
}

/// The authors and confirmed messages of the Haves that a responder sends before it waits.
fn sent(node: &mut Node, responder: &mut Responder) -> Vec<(u8, Ranges)> {
    let mut sent = Vec::new();
    while let Step::Send(update) = node.input(|replica| responder.next(replica)) {
        if let Update::Haves(haves, ..) = update {
            sent.extend(haves.into_iter().map(|have| (name_of(&have.id.author), have.confirmed)));
        }
    }
    sent
}

/// The responder has told peer 1 of one message of that peer and of peer 2. Then a second one of each has come.
fn responder_of(node: &mut Node, ack_mode: AckMode) -> Responder {
    for author in [1, 2] {
        node.have(1, offer(session(author), 1, 0)).gossip(session(author), 0).commit();
    }
    let mut responder = node.input(|replica| Responder::new(replica, peer(1), &Watch { ack_mode, ..watch() }));
    assert_eq!(sent(node, &mut responder).len(), 2);
    node.gossip(session(1), 1).gossip(session(2), 1);
    responder
}

#[test]
fn a_keeper_acknowledges_at_its_commit_and_batches_the_haves_of_other_authors() {
    let mut node = Node::joined(defaults(), Some(new_log()), PLAIN);
    let mut responder = responder_of(&mut node, AckMode::PromptIfKeeper);
    assert_eq!(sent(&mut node, &mut responder), []);
    node.commit();
    assert_eq!(sent(&mut node, &mut responder), [(1, span(0, 2))]);
    assert_eq!(sent(node.until(100), &mut responder), [(2, span(0, 2))]);
}

#[test]
fn a_request_that_follows_its_message_gets_the_acknowledgment_at_once() {
    let mut node = Node::joined(defaults(), None, PLAIN);
    let mut responder = responder_of(&mut node, AckMode::PromptIfKeeper);
    assert_eq!(sent(&mut node, &mut responder), []);
    node.input(|replica| responder.take_follow_up(replica, &WatchRequest::SetAckMode(AckMode::Prompt).to_bytes()));
    assert_eq!(sent(&mut node, &mut responder), [(1, span(0, 2))]);
}

#[test]
fn a_keeper_is_offered_nothing_if_it_has_stored_every_message() {
    for (confirmed, offers) in [(span(0, 3), 0), (span(0, 2), 1), (span(1, 3), 1)] {
        let mut node = Node::joined(defaults(), None, KEEPER);
        let (task, ..) = node.serve(1, &watch());
        assert_eq!(node.publish(0).have(1, ack(session(0), 1)).haves(task).len(), 1, "a new session is announced");
        node.publish(1).publish(2).have(1, Have { confirmed, ..ack(session(0), 3) });
        assert_eq!(node.haves(task).len(), offers);
    }
}
