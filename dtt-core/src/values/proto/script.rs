//! Runs a swarm by a script of bytes, and checks the guarantees of `docs/reference/guarantees.md`. Seeded tests and the fuzzer supply scripts.

use std::collections::BTreeMap;

use super::{
    Answer, Goal,
    swarm::{LIMIT, Swarm},
};
use crate::wire::v2::{
    replication::Frame,
    values::{KeyHash, Rank, Record, Request, Role, Update},
};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
const ROLES: [Role; 3] = [Role::Keeper, Role::Member, Role::Passive];

type Ranks = BTreeMap<KeyHash, Rank>;

fn ranks(swarm: &Swarm, at: usize) -> Ranks {
    swarm.members[at].machine.records().map(Record::write).collect()
}

fn includes(ranks: &Ranks, other: &Ranks) -> bool {
    other.iter().all(|(key, rank)| ranks.get(key) >= Some(rank))
}

/// Panics if a guarantee breaks. With `may_lie`, the script also makes up frames, and calls may be answered wrongly.
#[allow(unreachable_pub)]
pub fn play(script: &[u8], may_lie: bool) {
    let mut bytes = script.iter().map(|byte| usize::from(*byte));
    let mut swarm = Swarm::default();
    let size = 3 + bytes.next().unwrap_or(0) % 3;
    for at in 0..size {
        // The first two relay, whatever the script says.
        swarm.add(ROLES[if at < 2 { at } else { bytes.next().unwrap_or(0) % 3 }], LIMIT);
    }

    let mut confirms = Vec::new();
    while let (Some(event), Some(one), Some(other)) = (bytes.next(), bytes.next(), bytes.next()) {
        let at = one % size;
        let peer = (at + 1 + other % (size - 1)) % size;
        let pair = (at, peer);
        let before = ranks(&swarm, at);

        match event % 32 {
            0..4 => {
                let content = [None, Some(vec![]), Some(vec![event as u8]), Some(vec![1; 5000])][one / 64].clone();
                let record = swarm.write(at, KEYS[other / 64], content.as_deref()).expect("the table has room");
                assert!(before.get(&record.key_hash()) < Some(&record.rank()), "guarantee 2: a write loses");
                let stores = 1 + event / 128;
                let call = swarm.with(at, |machine| machine.begin_call(Goal::Confirm(record.write(), stores)));
                confirms.push((at, call, record.write(), stores));
            }
            4..7 => swarm.set_neighbors(at, peer, true),
            7 => swarm.set_neighbors(at, peer, false),
            8 => swarm.end(pair),
            9 => swarm.members[at].clock_us = [0, 1 << 50, 1 << 51, 1 << 60][other / 64],
            10 => {
                confirms.retain(|(author, ..)| *author != at);
                swarm.restart(at);
                continue;
            }
            11 => swarm.members[at].is_disk_stalled ^= true,
            12 => _ = swarm.begin_catch_up(at, Some(KEYS[other / 64])),
            13 if may_lie => {
                let frame = Vec::from_iter(bytes.by_ref().take(other).map(|byte| byte as u8));
                if let Some(update) = Update::from_bytes(&frame) {
                    swarm.inject_update(pair, update);
                }
                if let Some(request) = Request::from_bytes(&frame) {
                    swarm.inject_request(pair, request);
                }
            }
            _ => {
                for _ in 0..=event / 32 {
                    swarm.step(pair);
                }
            }
        }

        assert!(includes(&ranks(&swarm, at), &before), "guarantee 4: a rank falls");
        confirms.retain(|(author, call, (key, rank), stores)| {
            let is_open = swarm.members[*author].machine.answer(*call) != Some(Answer::Done);
            let disks = swarm.members.iter().enumerate().filter(|(at, _)| at != author).map(|(_, it)| &it.disk);
            let stored = disks.filter(|disk| disk.values().any(|it| it.key().key == *key && it.record.rank() >= *rank));
            assert!(is_open || may_lie || stored.count() >= *stores, "too few keepers have a confirmed write");
            is_open
        });
    }

    converge(&mut swarm);
}

fn converge(swarm: &mut Swarm) {
    let size = swarm.members.len();
    for at in 0..size {
        swarm.members[at].is_disk_stalled = false;
        swarm.with(at, |machine| machine.follow());
        // A lie may have left a watch waiting, which the driver's timeout would end.
        for peer in 0..size {
            swarm.end((at, peer));
        }
    }

    let held = Vec::from_iter((0..size).map(|at| ranks(swarm, at)));
    for at in 1..size {
        swarm.set_neighbors(at - 1, at, true);
    }
    swarm.settle();

    for at in 0..size {
        let ranks = ranks(swarm, at);
        assert!(held.iter().all(|held| includes(&ranks, held)), "guarantee 1: member {at} lacks a winner");
        for record in swarm.members[at].machine.records() {
            let mut seen = swarm.members[at].changes.iter().map(|change| &change.record);
            let last = seen.rfind(|it| it.key_hash() == record.key_hash()).filter(|it| it.has_content());
            assert_eq!(last, Some(record).filter(|it| it.has_content()), "guarantee 7");
        }
        assert_eq!(swarm.catch_up(at, None), Some(Answer::Done), "the catch-up of member {at}");
        assert_eq!(swarm.call(at, Goal::Sync), Some(Answer::Done), "the sync of member {at}");
    }
}
