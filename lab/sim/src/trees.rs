//! Delay and bytes of broadcast in a stable swarm in which twelve members publish: dtt's trees beside iroh-gossip's shared tree.

use std::{fmt::Write, time::Duration};

use dtt_core::wire::v2::Envelope;
use iroh_gossip::proto::{Command, Config, Scope, topic::InEvent};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::Instant;

use crate::{
    conversation::{envelope, message_number},
    draw::mix,
    gossip::{Emitted, Gossip, Input, Message, Output},
    network::NodeId,
    policy::Rules,
    queue::{MILLI, Queue, SECOND, Time},
};

/// Each author publishes five messages a second. The first ones build the trees.
const AUTHORS: u64 = 12;
const MESSAGES: u64 = 20 * AUTHORS;
const WARM_UP: u64 = 8 * AUTHORS;
const SPACING: Time = SECOND / 5 / AUTHORS;
const PAYLOAD: usize = 256;
/// The headers of IP, UDP, QUIC and the frame, as if each message had a packet of its own.
const PACKET: usize = 65;

/// Delays in milliseconds, and bytes sent for each byte of payload that is delivered.
#[derive(Debug)]
struct Figures {
    p50: Time,
    p99: Time,
    bytes: f64,
    undelivered: usize,
}

fn measure(rules: Rules, members: NodeId, neighbors: usize) -> Figures {
    let (mut config, mut rng, mut queue) = (Config::default(), StdRng::seed_from_u64(1), Queue::new());
    config.membership.active_view_capacity = neighbors;
    let mut nodes: Vec<_> = (0..members).map(|id| Gossip::with_config(rules, id, id.into(), config.clone())).collect();
    for id in 1..members {
        let join = InEvent::Command(Command::Join(vec![rng.random_range(0..id)]));
        queue.at(Time::from(id) * SECOND / 2, (id, Input::from(join)));
    }
    let sent_at = |number| Time::from(members + 20) * SECOND / 2 + number * SPACING;
    for number in 0..MESSAGES {
        let author = (number % AUTHORS * u64::from(members) / AUTHORS) as NodeId;
        let content = envelope(author, number, PAYLOAD + Envelope::OVERHEAD);
        queue.at(sent_at(number), (author, InEvent::Command(Command::Broadcast(content, Scope::Swarm)).into()));
    }
    let (begin, mut outputs, mut delays, mut bytes) = (Instant::now(), Vec::new(), Vec::new(), 0);
    while let Some((id, input)) = queue.pop().filter(|_| queue.now() < sent_at(MESSAGES) + 5 * SECOND) {
        let now = queue.now();
        nodes[id as usize].handle(input, begin, Duration::from_nanos(now), &mut outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Send(to, message) => {
                    bytes += if now >= sent_at(WARM_UP) { PACKET + size(&message) } else { 0 };
                    let latency = 49 * MILLI + mix(&[id.min(to).into(), id.max(to).into()]) % (2 * MILLI);
                    queue.after(latency, (to, message.arrives_from(id)));
                }
                Output::After(delay, input) => queue.after(delay.as_nanos() as Time, (id, input)),
                Output::Emit(Emitted::Received(_, content)) if message_number(&content) >= WARM_UP => {
                    delays.push((now - sent_at(message_number(&content))) / MILLI);
                }
                Output::Emit(_) | Output::Disconnect(_) => {}
            }
        }
    }
    delays.sort_unstable();
    Figures {
        p50: delays[delays.len() / 2],
        p99: delays[delays.len() * 99 / 100],
        bytes: bytes as f64 / (delays.len() * PAYLOAD) as f64,
        undelivered: (MESSAGES - WARM_UP) as usize * (members as usize - 1) - delays.len(),
    }
}

fn size(message: &Message) -> usize {
    match message {
        Message::Iroh(message) => postcard::to_vec(message).map_or(0, |bytes| bytes.len()),
        Message::Tree(message) => 1 + message.append_to(Vec::new()).len(),
    }
}

pub(crate) fn table() -> String {
    let mut table = "| members | trees | neighbors | p50, ms | p99, ms | bytes per byte | undelivered |\n".to_owned();
    table += "|--:|---|--:|--:|--:|--:|--:|\n";
    for members in [12, 100, 1000] {
        for (name, rules, neighbors) in
            [("shared", Rules::Peer, 5), ("per author", Rules::Dtt, 5), ("per author", Rules::Dtt, 11)]
        {
            let Figures { p50, p99, bytes, undelivered } = measure(rules, members, neighbors);
            let _ =
                writeln!(table, "| {members} | {name} | {neighbors} | {p50} | {p99} | {bytes:.1} | {undelivered} |");
        }
    }
    table
}

#[test]
fn a_tree_for_each_author_is_quicker_and_cheaper_than_a_shared_one() {
    let (shared, own) = (measure(Rules::Peer, 12, 5), measure(Rules::Dtt, 12, 5));
    assert!(own.p50 < 105 && own.p99 < 160 && own.undelivered == 0, "{own:?}");
    assert!(own.p99 < shared.p99 && own.bytes < shared.bytes, "{own:?} {shared:?}");
}
