//! Whatever neighbors send, in whatever order, PlumTree delivers no message to the swarm twice, and its timers come to rest.

#![no_main]

use std::{collections::HashSet, time::Duration};

use arbitrary::Arbitrary;
use dtt_core::lab::plumtree::{Message, Output, Plumtree, Scope};
use libfuzzer_sys::fuzz_target;

#[derive(Debug, Arbitrary)]
enum Step {
    Bytes(u8, Vec<u8>),
    /// A message with a valid id, with a payload or without.
    Valid(u8, Vec<u8>, bool),
    Publish(Vec<u8>),
    Up(u8),
    Down(u8),
    Wait(u8),
}

/// The message by which another node would publish this.
fn published(content: Vec<u8>) -> Option<Message> {
    let (mut other, mut out) = (Plumtree::new(true, 4096), Vec::new());
    other.neighbor_up(0, &mut out);
    other.receive(Duration::ZERO, 0, Message::Capabilities(u32::MAX), &mut out);
    other.broadcast(Duration::ZERO, content.into(), &mut out);
    let Output::Send(_, message) = out.pop()? else { return None };
    Some(message)
}

fuzz_target!(|input: (bool, Vec<Step>)| {
    let (mut tree, mut now, mut out) = (Plumtree::new(input.0, 512), Duration::ZERO, Vec::new());
    // They end before any id is forgotten.
    for step in input.1.into_iter().take(300) {
        match step {
            Step::Bytes(from, bytes) => {
                let pushed = Message::pushed_content(&bytes);
                let Some(message) = Message::from_bytes(&bytes) else { continue };
                assert_eq!(pushed.is_some(), matches!(message, Message::Push(_)));
                assert_eq!(Message::from_bytes(&message.append_to(Vec::new())).as_ref(), Some(&message));
                tree.receive(now, from, message, &mut out);
            }
            Step::Valid(from, content, pushes) => {
                let message = published(content).expect("a new neighbor is eager");
                tree.receive(now, from, if pushes { message } else { message.without_payload() }, &mut out);
            }
            Step::Publish(content) => tree.broadcast(now, content.into(), &mut out),
            Step::Up(peer) => tree.neighbor_up(peer, &mut out),
            Step::Down(peer) => tree.neighbor_down(peer),
            Step::Wait(millis) => {
                now += Duration::from_millis(millis.into());
                tree.handle_timeout(now, &mut out);
            }
        }
    }
    while let Some(deadline) = tree.next_deadline() {
        assert!(deadline < now + Duration::from_secs(60));
        tree.handle_timeout(deadline, &mut out);
    }
    let mut delivered = HashSet::new();
    for output in out {
        if let Output::Deliver(_, gossip) = output {
            assert!(gossip.scope == Scope::Neighbors || delivered.insert(gossip.content));
        }
    }
});
