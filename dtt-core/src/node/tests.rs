//! A member that lacks the next secret of a rotation, as periods pass. The clock of the streams' proofs is held by hand.

mod control_client;
mod expired_proofs;
mod suspension;
mod watch_order;

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use super::{handle::Node, join_options::JoinOptions, testnet::Testnet};
use crate::{
    base::{
        clock,
        time::{sleep, timeout},
    },
    events::{Event, Events},
    topic::Topic,
    wire::{
        RotationHandle, SecretRotation,
        v2::{PERIOD, Period, TOLERANCE},
    },
};

/// How far the clock of the proofs is ahead, in seconds.
static AHEAD: AtomicU64 = AtomicU64::new(0);

fn ahead() -> u64 {
    clock::unix_seconds() + AHEAD.load(Ordering::Relaxed)
}

/// From this minute on, the secret is another one for each number.
struct Changes {
    at: u64,
    to: u8,
}

impl SecretRotation for Changes {
    fn derive(&self, topic: [u8; 32], minute: u64, mut secret: [u8; 32]) -> [u8; 32] {
        secret.iter_mut().zip(topic).for_each(|(byte, other)| *byte ^= other);
        if minute >= self.at {
            secret.iter_mut().for_each(|byte| *byte ^= self.to);
        }
        secret
    }
}

struct Member {
    node: Node,
    topic: Topic,
    events: Events,
}

impl Member {
    async fn join(testnet: &Testnet, at: u64, to: u8) -> Self {
        let node = Node::spawn_with_clock(testnet.node_config(), ahead).await.unwrap();
        let options = JoinOptions::default().rotation(RotationHandle::new(Changes { at, to }));
        let topic = node.join("former", b"secret", options).await.unwrap();
        let events = topic.subscribe();
        Self { node, topic, events }
    }

    /// The contents of the messages that have come, and the neighbors and messages that were lost meanwhile.
    fn heard(&mut self) -> (Vec<u8>, Vec<Event>) {
        let (mut contents, mut lost) = (Vec::new(), Vec::new());
        while let Some(event) = self.events.try_next() {
            match event {
                Event::Received(message) => contents.push(message.content[0]),
                Event::NeighborDown(_) | Event::Missed { .. } => lost.push(event),
                _ => {}
            }
        }
        (contents, lost)
    }
}

async fn until(what: &str, mut check: impl FnMut() -> bool) {
    let waits = async {
        while !check() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(60), waits).await.unwrap_or_else(|_| panic!("not within 60 s: {what}"));
}

/// Sends messages for a while, with the next numbers.
async fn speak(topic: &Topic, numbers: &mut u8) {
    for _ in 0..20 {
        topic.broadcast(vec![*numbers]).await.unwrap();
        *numbers += 1;
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_member_hears_nothing_when_its_proofs_are_over_and_members_lose_nothing() {
    // The real clock does not get there while the nodes join.
    let next = (Period::at(ahead() + 60).number() + 1) * PERIOD;
    let testnet = Testnet::new().unwrap();
    let join = async |to| Member::join(&testnet, next / 60, to).await;
    let (mut one, mut two, mut former) = (join(1).await, join(1).await, join(2).await);
    let neighbors = |member: &Member| member.topic.neighbors().len();
    until("all know each other", || [&one, &two, &former].iter().all(|member| neighbors(member) == 2)).await;
    // No real clock jumps by minutes while nodes are in the middle of joining.
    sleep(Duration::from_secs(1)).await;
    one.heard();
    let (mut spoken, mut number) = (Vec::new(), 0);
    let mut hours = async |unix_seconds: u64, one: &Topic| {
        AHEAD.store(unix_seconds - clock::unix_seconds(), Ordering::Relaxed);
        speak(one, &mut number).await;
        spoken = (0..number).collect();
        spoken.clone()
    };

    // All of them begin new streams in the new period, and the former member's old ones are still good.
    hours(next - 10, &one.topic).await;
    let said = hours(next + 10, &one.topic).await;
    let mut heard = Vec::new();
    let listens = async {
        while heard.len() < said.len() {
            let (contents, lost) = two.heard();
            assert!(!lost.iter().any(|event| matches!(event, Event::Missed { .. })), "{lost:?}");
            heard.extend(contents);
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(60), listens).await.expect("nothing is lost when streams are renewed");
    assert_eq!(heard, said);
    assert!(!former.heard().0.is_empty(), "it was a member until now");
    let mut events = one.heard().1;

    hours(next + TOLERANCE + 200, &one.topic).await;
    until("the members let go of it", || neighbors(&one) == 1 && neighbors(&two) == 1).await;
    let remembers = |member: &Member, other: &Member| member.topic.remembers(&other.node.id());
    until("nobody would look for it", || !remembers(&one, &former) && !remembers(&two, &former)).await;
    assert!(remembers(&one, &two));
    former.heard();
    hours(next + TOLERANCE + 400, &one.topic).await;
    let (contents, lost) = former.heard();
    assert!(contents.is_empty(), "{contents:?} {lost:?}");
    events.extend(one.heard().1);
    events.retain(|event| matches!(event, Event::NeighborDown(_)));
    assert_eq!(events, [Event::NeighborDown(former.node.id())], "the members stay neighbors");
    // Nor does anybody let it in again.
    former.topic.join_peers([one.node.addr(), two.node.addr()]).await.unwrap();
    hours(next + TOLERANCE + 600, &one.topic).await;
    assert_eq!((neighbors(&one), neighbors(&two), former.heard().0), (1, 1, Vec::new()));
}
