//! The stages of a watch, on both sides.

use std::task::Waker;

use super::{fixtures::*, node::*};
use crate::{
    delivery::replica::{Opener, Replica, Responder, Step},
    discovery::findings::Lookup,
    wire::v2::replication::{SearchStatus, Update, Watch, WatchRequest},
};

impl Node {
    fn respond_to(&mut self, name: u8, watch: &Watch) -> Responder {
        self.input(|replica| Responder::new(replica, peer(name), watch))
    }

    /// The kinds of the frames that are ready, and how many milliseconds the responder then waits.
    fn steps(&mut self, responder: &mut Responder) -> String {
        let mut steps = Vec::new();
        while steps.len() < 10 {
            let (step, now) = self.input(|replica| (responder.next(replica), replica.elapsed()));
            match step {
                Step::Send(Update::Synced(Some(SearchStatus::Running))) => steps.push("Searching".to_owned()),
                Step::Send(update) => steps.extend(format!("{update:?}").split('(').next().map(str::to_owned)),
                Step::Wait(until) => return format!("{} wait {}", steps.join(" "), (until - now).as_millis()),
                Step::End => break,
            }
        }
        format!("{} end", steps.join(" "))
    }

    fn follow_up(&mut self, responder: &mut Responder, frame: &[u8]) -> &mut Self {
        self.input(|replica| responder.take_follow_up(replica, frame));
        self
    }
}

#[test]
fn changes_are_batched_a_round_sends_them_at_once_and_the_watch_ends_after_30_minutes() {
    let mut node = Node::plain();
    let responder = &mut node.respond_to(2, &watch());
    assert_eq!(node.steps(responder), "Hello Synced wait 1800000");
    assert!(!responder.has_news(Waker::noop()));
    assert!(node.publish(0).input(|_| responder.has_news(Waker::noop())));
    assert_eq!(node.steps(responder), "Haves wait 1800000");
    assert_eq!(node.publish(1).steps(responder), " wait 100");
    assert_eq!(node.until(99).publish(2).steps(responder), " wait 1");
    assert_eq!(node.until(100).steps(responder), "Haves wait 1799900");
    assert_eq!(node.publish(3).follow_up(responder, &[0]).steps(responder), "Haves Synced wait 1799900");
    assert_eq!(node.until(1_799_999).steps(responder), " wait 1");
    assert_eq!(node.until(1_800_000).steps(responder), " end");
}

#[test]
fn a_round_ends_after_all_its_haves_and_a_large_batch_delays_the_next_one() {
    let mut node = Node::plain();
    let claims = |node: &mut Node, end| {
        let haves = (0..50).map(|start| claim(session_at(3, start), end, 0)).collect();
        node.send(1, Update::Haves(haves, Default::default(), Default::default(), Default::default()));
    };
    claims(&mut node, 1);
    let responder = &mut node.respond_to(2, &watch());
    assert_eq!(node.steps(responder), "Hello Haves Haves Synced wait 1800000");
    claims(&mut node, 2);
    assert_eq!(node.steps(responder), " wait 100");
    assert_eq!(node.until(100).steps(responder), "Haves Haves wait 1799900");
    claims(&mut node, 3);
    assert_eq!(node.steps(responder), " wait 500");
}

#[test]
fn verdicts_may_take_10_seconds() {
    for (now, expected) in [(9999, "Haves Synced wait 1790001"), (10_000, " end")] {
        let mut node = Node::plain();
        node.send(
            1,
            Update::Haves(
                (0..40).map(|start| claim(session_at(3, start), 1, 0)).collect(),
                Default::default(),
                Default::default(),
                Default::default(),
            ),
        );
        let responder = &mut node.respond_to(2, &Watch { digest: Some(1), ..watch() });
        assert_eq!(node.steps(responder), "Hello Digests wait 10000");
        if node.until(now).steps(responder) == " wait 1" {
            node.follow_up(responder, &[0; 16]);
            assert_eq!(node.steps(responder), expected);
        } else {
            assert_eq!(expected, " end");
        }
    }
}

#[test]
fn a_keeper_answers_a_follow_up_after_its_search_and_lists_itself_first() {
    let mut node = Node::alone(defaults(), Some(new_log()));
    let responder = &mut node.find(1, Lookup::Running, &[]).respond_to(2, &watch());
    assert_eq!(node.steps(responder), "Hello Searching wait 1800000");
    assert_eq!(node.follow_up(responder, &[0]).steps(responder), " wait 1800000");
    assert!(node.find(1, Lookup::Answered, &[]).input(|_| responder.has_news(Waker::noop())));
    assert_eq!(node.steps(responder), "Keepers Synced wait 1800000");
}

#[test]
fn a_keeper_watches_a_peer_again_that_asks_for_a_round() {
    let mut node = Node::keeper();
    let responder = &mut node.respond_to(2, &watch());
    node.steps(responder);
    node.reconcile(2, PLAIN).until(9000).trace();
    assert_eq!(node.follow_up(responder, &[0]).trace(), "9000 watch 2");
}

#[test]
fn a_closing_node_sends_what_is_left_and_then_ends_the_watch() {
    let mut node = Node::plain();
    let responder = &mut node.publish(0).respond_to(2, &watch());
    node.steps(responder);
    node.publish(1).input(Replica::close);
    assert_eq!(node.steps(responder), "Haves end");
}

#[test]
fn an_opener_refuses_frames_out_of_turn_and_awaits_a_response_during_a_round() {
    let (hello, synced) = (Update::Hello(KEEPER), Update::Synced(Some(ESTABLISHED)));
    let digests = Update::Digests(Vec::new());
    for (frames, refused) in [
        (vec![], synced.clone()),
        (vec![hello.clone()], hello.clone()),
        (vec![hello.clone(), digests.clone(), synced.clone()], digests.clone()),
    ] {
        let mut node = Node::alone(defaults(), None);
        let task = node.set_neighbor(1, true).watch(1);
        let (mut opener, _) = node.input(|replica| Opener::new(replica, task, true));
        for frame in frames {
            assert!(opener.awaits_response());
            let follow_up = node.input(|replica| opener.take(replica, frame.clone())).unwrap();
            assert_eq!((follow_up.is_some(), opener.awaits_response()), (frame == digests, frame != synced));
        }
        assert!(node.input(|replica| opener.take(replica, refused)).is_err());
        assert!(opener.request(WatchRequest::Round) == [0] && opener.awaits_response());
    }
}
