//! Any packets for the DHT's client, at any time, from nodes that it asked and from others. It must find only what is signed, end what
//! it begins, and send a bounded number of packets.

#![no_main]

use std::{
    collections::{HashMap, HashSet},
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use arbitrary::{Arbitrary, Unstructured};
use dtt_core::lab::kad::{Effort, Item, Kad, Output, Place, Urgency};
use ed25519_dalek::{Signature, Signer, SigningKey};
use libfuzzer_sys::fuzz_target;
use serde_bencode::value::Value;

/// The most packets of one search or store: each node is asked once, and a store has a search before it.
const MOST: usize = 200;
const MAX_STEPS: usize = 400;

#[derive(Debug, Arbitrary)]
enum Step {
    /// A packet of any bytes, from a node that was asked or from elsewhere.
    Packet {
        from: u8,
        is_asked: bool,
        bytes: Vec<u8>,
    },
    /// An answer of the right form to a question.
    Answer {
        to: u8,
        id: u8,
        near: bool,
        nodes: Vec<(u8, u16)>,
        token: bool,
        item: Option<Kept>,
        read_only: bool,
    },
    Error {
        to: u8,
        number: i64,
    },
    Pass {
        millis: u16,
    },
    Read {
        slot: u8,
        urgency: u8,
        is_short: bool,
    },
    Store {
        slot: u8,
        seq: i64,
        compare: Option<i64>,
    },
    Cancel {
        job: u8,
    },
    Doubt,
}

#[derive(Debug, Arbitrary)]
struct Kept {
    key: u8,
    seq: i64,
    value: u8,
    is_signed: bool,
}

fn key(slot: u8) -> SigningKey {
    SigningKey::from_bytes(&[slot % 4; 32])
}

fn place(slot: u8) -> Place {
    Place { key: key(slot).verifying_key().to_bytes(), salt: Vec::new() }
}

fn signed(seq: i64, value: &[u8]) -> Vec<u8> {
    [format!("3:seqi{seq}e1:v{}:", value.len()).as_bytes(), value].concat()
}

fn item(slot: u8, seq: i64, value: u8) -> Item {
    let (key, value) = (key(slot), vec![value; value.into()]);
    let signature = key.sign(&signed(seq, &value)).to_bytes();
    Item { key: key.verifying_key().to_bytes(), seq, value: value.into(), signature }
}

struct World {
    kad: Kad,
    now: Duration,
    /// Questions without an answer: to whom, the number, and the target.
    asked: Vec<(SocketAddr, Vec<u8>, Vec<u8>)>,
    jobs: HashMap<u64, u8>,
    ended: HashSet<u64>,
    sent: usize,
}

fuzz_target!(|data: &[u8]| {
    let mut input = Unstructured::new(data);
    let mut kad = Kad::new(Duration::from_secs(1), [7; 32]);
    kad.enter_by((1..4).map(|node| address(node, 6881)).collect());
    let (asked, jobs, ended) = (Vec::new(), HashMap::new(), HashSet::new());
    let mut world = World { kad, now: Duration::ZERO, asked, jobs, ended, sent: 0 };
    for _ in 0..MAX_STEPS {
        match Step::arbitrary(&mut input) {
            Ok(step) if !input.is_empty() => world.step(step),
            _ => break,
        }
        world.take();
    }
    // Without answers, everything ends.
    while let Some(at) = world.kad.deadline(world.now) {
        assert!(at < Duration::from_secs(24 * 3600), "it goes on without end");
        world.now = world.now.max(at);
        world.kad.pass(world.now);
        world.take();
    }
    assert!(world.jobs.keys().all(|job| world.ended.contains(job)), "a search or a store has not ended");
    assert!(world.sent <= world.jobs.len() * MOST, "{} packets", world.sent);
});

fn address(node: u8, port: u16) -> SocketAddr {
    (Ipv4Addr::new(10, 0, 0, node), port).into()
}

fn bytes(bytes: &[u8]) -> Value {
    Value::Bytes(bytes.to_vec())
}

fn dict<const N: usize>(entries: [(&str, Value); N]) -> HashMap<Vec<u8>, Value> {
    entries.map(|(name, value)| (name.as_bytes().to_vec(), value)).into()
}

impl World {
    fn step(&mut self, step: Step) {
        match step {
            Step::Packet { from, is_asked, bytes } => {
                let asked = self.asked.get(usize::from(from)).filter(|_| is_asked);
                let from = asked.map_or(address(from, 6881), |(to, ..)| *to);
                self.kad.receive(from, &bytes, self.now);
            }
            Step::Answer { to, id, near, nodes, token, item: kept, read_only } => {
                let Some((from, number, target)) = self.question(to) else { return };
                let id_of = |node: u8| match near {
                    true => [&target[..19], &[node]].concat(),
                    false => vec![node; 20],
                };
                let compact =
                    |(node, port): &(u8, u16)| [&id_of(*node)[..], &[10, 0, 0, *node], &port.to_be_bytes()].concat();
                let mut reply = dict([("id", bytes(&id_of(id)))]);
                reply.extend(dict([("nodes", Value::Bytes(nodes.iter().flat_map(compact).collect()))]));
                if token {
                    reply.extend(dict([("token", bytes(b"token"))]));
                }
                if let Some(kept) = kept {
                    let mut item = item(kept.key, kept.seq, kept.value);
                    item.signature[0] ^= u8::from(!kept.is_signed);
                    reply.extend(dict([("k", bytes(&item.key)), ("seq", Value::Int(item.seq))]));
                    reply.extend(dict([("sig", bytes(&item.signature)), ("v", bytes(&item.value))]));
                }
                let head =
                    [("r", Value::Dict(reply)), ("ro", Value::Int(read_only.into())), ("t", Value::Bytes(number))];
                self.answer(from, dict(head), b"r");
            }
            Step::Error { to, number } => {
                let Some((from, transaction, _)) = self.question(to) else { return };
                let error = Value::List(vec![Value::Int(number), bytes(b"no")]);
                self.answer(from, dict([("e", error), ("t", Value::Bytes(transaction))]), b"e");
            }
            Step::Pass { millis } => {
                self.now += Duration::from_millis(millis.into());
                self.kad.pass(self.now);
            }
            Step::Read { slot, urgency, is_short } => {
                let urgency = [Urgency::Lonely, Urgency::First, Urgency::Rest][usize::from(urgency % 3)];
                let effort = if is_short { Effort::Little } else { Effort::Full };
                let job = self.kad.read(place(slot), urgency, effort, self.now);
                self.jobs.insert(job, slot);
            }
            Step::Store { slot, seq, compare } => {
                let job = self.kad.store(item(slot, seq, 1), Vec::new(), compare, Urgency::Rest, self.now);
                self.jobs.insert(job, slot);
            }
            Step::Cancel { job } if self.jobs.contains_key(&job.into()) => {
                self.kad.cancel(job.into(), self.now);
                self.ended.insert(job.into());
            }
            Step::Cancel { .. } => {}
            Step::Doubt => self.kad.doubt(),
        }
    }

    fn question(&mut self, at: u8) -> Option<(SocketAddr, Vec<u8>, Vec<u8>)> {
        (!self.asked.is_empty()).then(|| self.asked.swap_remove(usize::from(at) % self.asked.len()))
    }

    fn answer(&mut self, from: SocketAddr, mut message: HashMap<Vec<u8>, Value>, kind: &[u8]) {
        message.extend(dict([("y", bytes(kind))]));
        let packet = serde_bencode::to_bytes(&Value::Dict(message)).expect("it can be written");
        self.kad.receive(from, &packet, self.now);
    }

    fn take(&mut self) {
        while let Some(output) = self.kad.next_output() {
            match output {
                Output::Send(to, packet) => {
                    self.sent += 1;
                    let Ok(Value::Dict(message)) = serde_bencode::from_bytes(&packet) else { panic!("no message") };
                    let Value::Dict(arguments) = &message[&b"a"[..]] else { panic!("no arguments") };
                    let (Value::Bytes(number), Value::Bytes(target)) =
                        (&message[&b"t"[..]], &arguments[&b"target"[..]])
                    else {
                        panic!("no number and no target")
                    };
                    self.asked.push((to, number.clone(), target.clone()));
                }
                Output::Found(job, item) => {
                    let key = key(self.jobs[&job]).verifying_key();
                    assert_eq!(item.key, key.to_bytes());
                    let signature = Signature::from_bytes(&item.signature);
                    key.verify_strict(&signed(item.seq, &item.value), &signature).expect("it is signed");
                }
                Output::Begun(_) | Output::Waits(..) => {}
                Output::Searched(job, _) | Output::Stored(job, _) | Output::NotStored(job, _) => {
                    assert!(self.ended.insert(job), "it ended twice");
                }
            }
        }
    }
}
