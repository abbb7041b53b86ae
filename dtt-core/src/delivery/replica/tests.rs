//! One replica against scripted peers, at limits that would take thousands of nodes to reach. `alone` tests each rule by itself, and the
//! other modules run whole swarms.

mod alone;
mod answers;
mod catching_up;
mod frames;
mod keepers;
mod random;
mod swarms;

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use iroh_base::EndpointId;

use super::*;
use crate::{
    TopicConfig, TopicId,
    base::{ids::SessionId, now::Now, ranges::Ranges},
    events::Message,
    wire::v2::replication::{Capacity, Have, Hello, Update},
};

#[derive(Debug)]
struct Unwatched;

impl Wakeup for Unwatched {
    fn wake(&self, _: Urgency) {}
}

const EPOCH_MS: u64 = 1_800_000_000_000;

fn key(seed: u8) -> SigningKey {
    SigningKey::from_bytes(&[seed; 32])
}

fn session(seed: u8) -> SessionId {
    SessionId { author: key(seed).verifying_key().to_bytes(), session: EPOCH_MS, signed: true }
}

/// The session of a job that publishes once.
fn job(number: u64) -> SessionId {
    SessionId { author: *blake3::hash(&number.to_le_bytes()).as_bytes(), session: EPOCH_MS + number, signed: true }
}

fn have(id: SessionId, end: u64, age_seconds: u64, held: Ranges) -> Have {
    let (confirmed, trimmed, declined) = Default::default();
    Have {
        id,
        marks: vec![(end, age_seconds * 1000)],
        is_measured: true,
        author_has_log: Some(false),
        previous: None,
        last: None,
        settled: end,
        held,
        confirmed,
        trimmed,
        declined,
        address: Vec::new(),
    }
}

/// A replica with the default options and one neighbor.
struct Member {
    replica: Replica,
    second: u64,
    watch: TaskId,
    neighbor: EndpointId,
}

impl Member {
    fn new() -> Self {
        let mut member = Self::connected();
        member.replica.update(member.watch, false, Update::Synced(None));
        member.wait(1);
        member
    }

    /// Its neighbor has not reconciled yet.
    fn connected() -> Self {
        let replica = Replica::new(TopicId::new("topic"), key(0), session(0), &TopicConfig::default(), None);
        let watch = TaskId { peer: session(1).author, number: 1 };
        let mut member =
            Self { replica, second: 0, watch, neighbor: EndpointId::from_verifying_key(key(1).verifying_key()) };
        member.apply(|replica| {
            replica.add_neighbor(watch.peer);
            replica.run();
        });
        member
    }

    fn apply<T>(&mut self, input: impl FnOnce(&mut Replica) -> T) -> T {
        let mono = Duration::from_secs(self.second);
        self.replica.apply(Now { mono, unix: Duration::from_millis(EPOCH_MS) + mono }, input).0
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.second += 1;
            self.apply(|replica| replica.run());
        }
    }

    fn claim(&mut self, have: Have) {
        let watch = self.watch;
        self.apply(|replica| {
            replica.update(
                watch,
                false,
                Update::Haves(vec![have], Default::default(), Default::default(), Default::default()),
            )
        });
    }

    fn receive(&mut self, id: SessionId, number: u64, sent_second: u64, arrival: Arrival) {
        self.receive_padded(id, number, sent_second, arrival, 0);
    }

    /// The message has so many more bytes.
    fn receive_padded(&mut self, id: SessionId, number: u64, sent_second: u64, arrival: Arrival, padding: usize) {
        let message = Message {
            content: [number.to_string().into_bytes(), vec![0; padding]].concat().into(),
            origin: None,
            delivered_from: self.neighbor,
            #[cfg(feature = "net")]
            scope: postcard::from_bytes(&[0, 1]).unwrap(),
            replayed: false,
            late: false,
            cursor: None,
            envelope: Bytes::from(vec![0; padding]),
        };
        self.apply(|replica| {
            replica.receive(
                &Verified {
                    id,
                    number,
                    sent_ms: EPOCH_MS + sent_second * 1000,
                    message,
                    is_for_neighbors: false,
                    payload: None,
                },
                arrival,
            )
        });
    }

    fn events(&mut self) -> Vec<String> {
        let text = |event| match event {
            Output::Message(message) => {
                message.content.iter().take_while(|byte| **byte != 0).map(|byte| char::from(*byte)).collect()
            }
            Output::Gap(gap) => format!("gap {}", gap.first),
            other => format!("{other:?}"),
        };
        self.replica.take_outputs(usize::MAX).map(text).collect()
    }

    fn want(&mut self) -> Option<(TaskId, Vec<SessionId>)> {
        self.wait(1);
        self.replica.take_actions().into_iter().find_map(|action| match action {
            Action::Want { task, sessions, .. } => Some((task, sessions.into_keys().collect())),
            _ => None,
        })
    }
}

#[test]
fn past_the_limit_of_sessions_nothing_comes_twice_or_is_lost_in_silence() {
    let mut member = Member::new();
    for number in 0..10_000 {
        member.receive(job(number), 0, member.second, Arrival::Gossip);
        member.claim(have(job(number), 1, 0, Ranges::of(0, 1)));
        member.wait(1);
    }
    assert_eq!(member.events().len(), 10_000);
    assert!((8192..=9216).contains(&member.replica.session_count()));

    member.receive(job(0), 0, 1, Arrival::Gossip);
    member.claim(have(job(1), 1, member.second - 2, Ranges::of(0, 1)));
    member.claim(have(session(2), 1, 6, Ranges::of(0, 1)));
    let (task, sessions) = member.want().unwrap();
    assert_eq!((sessions, member.events()), (vec![session(2)], vec![]));
    member.receive(session(2), 0, member.second - 7, Arrival::Response(task));
    assert_eq!(member.events(), ["0"]);

    // A report names its author, and only about half of the jobs' ids are public keys.
    let returning = (2..).map(job).find(|id| EndpointId::from_bytes(&id.author).is_ok()).unwrap();
    let age = (member.second - 3) * 1000;
    member.claim(Have { marks: vec![(2, age), (3, 0)], ..have(returning, 3, 0, Ranges::default()) });
    member.receive(returning, 2, member.second, Arrival::Gossip);
    member.wait(30);
    assert_eq!(member.events(), ["gap 1", "2"], "its first message was delivered, and so was that of the first job");

    let (_, hello, _) = member.apply(|replica| {
        let watch = replica.begin_watch(task, true).0;
        replica.add_watcher(session(3).author, &watch, Arc::new(Unwatched))
    });
    for (seconds_away, expected) in [(10_000, vec!["Lagged"]), (100, vec![])] {
        let mut other = Member::new();
        other.second += seconds_away;
        let watch = other.watch;
        other.apply(|replica| replica.hello(watch, hello.clone()));
        assert_eq!(other.events(), expected);
    }
}

#[test]
fn a_false_claim_makes_nobody_drop_a_message() {
    for age in [0, 1_000_000] {
        let (mut member, id) = (Member::new(), session(2));
        member.claim(have(id, u64::MAX, age, Ranges::default()));
        member.wait(20);
        member.events();
        for number in [0, 2, 1, 1] {
            member.receive(id, number, member.second, Arrival::Gossip);
        }
        assert_eq!(member.events(), ["0", "1", "2"]);
    }
}

#[test]
fn a_stale_offer_does_not_stall_a_session_whose_buffer_is_full() {
    let (mut member, id) = (Member::new(), session(2));
    member.wait(5);
    member.claim(have(id, 50_000, 0, Ranges::of(0, 50_000)));
    let mut events = Vec::new();
    for _ in 0..20 {
        member.wait(1);
        for action in member.replica.take_actions() {
            let Action::Want { task, sessions, .. } = action else { continue };
            // The peer has dropped the first message since it made its offer.
            for number in sessions[&id].iter().flat_map(|(first, end)| first.max(1)..end) {
                member.receive(id, number, member.second, Arrival::Response(task));
            }
            member.apply(|replica| replica.want_ended(task, WantEnd::Complete));
        }
        events.extend(member.events());
    }
    assert_eq!((events.first().map(String::as_str), events.len()), (Some("gap 0"), 50_000));
}

#[test]
fn what_no_neighbor_holds_is_requested_from_its_author() {
    let (mut member, id) = (Member::new(), session(2));
    member.claim(have(id, 1, 0, Ranges::default()));
    member.wait(2);
    let watch = member.replica.take_actions().into_iter().find_map(|action| match action {
        Action::Watch { task, .. } if task.peer == id.author => Some(task),
        _ => None,
    });
    member.watch = watch.expect("the author is watched");
    member.claim(have(id, 1, 2, Ranges::of(0, 1)));
    let (task, _) = member.want().unwrap();
    member.receive(id, 0, 1, Arrival::Response(task));
    assert_eq!((task.peer, member.events()), (id.author, vec!["0".to_owned()]));
}

#[test]
fn a_fetch_does_not_overtake_gossip_at_the_join() {
    let (mut member, old, new) = (Member::connected(), session(2), session(3));
    member.second += 1;
    member.claim(have(old, 1, 2, Ranges::of(0, 1)));
    member.claim(have(new, 1, 0, Ranges::of(0, 1)));
    let watch = member.watch;
    member.apply(|replica| {
        replica.update(watch, false, Update::Synced(None));
        replica.run();
    });
    assert_eq!(member.want().unwrap().1, [old]);
}

#[test]
fn a_peer_that_asks_for_what_is_gone_gets_the_present_have() {
    let (mut member, id, peer) = (Member::new(), session(2), session(1).author);
    member.claim(have(id, 2, 0, Ranges::of(0, 2)));
    (0..2).for_each(|number| member.receive(id, number, member.second, Arrival::Gossip));
    let watch = member.replica.begin_watch(member.watch, true).0;
    let (watcher, ..) = member.replica.add_watcher(peer, &watch, Arc::new(Unwatched));
    member.wait(700);
    for (number, is_corrected) in [(1, false), (0, true)] {
        member.replica.correct_offers(&peer, &[(id, Ranges::of(number, number + 1))].into());
        assert_eq!(member.replica.next_update(watcher).is_some(), is_corrected);
    }
}

#[derive(Debug, Default)]
struct Wakeups(Mutex<Vec<Urgency>>);

impl Wakeup for Wakeups {
    fn wake(&self, urgency: Urgency) {
        self.0.lock().unwrap().push(urgency);
    }
}

#[test]
fn fetched_messages_are_announced_at_once_and_gossiped_ones_in_batches() {
    let (mut member, id, wakeups) = (Member::new(), session(2), Arc::new(Wakeups::default()));
    member.claim(have(id, 1, 0, Ranges::of(0, 1)));
    let watch = member.replica.begin_watch(member.watch, true).0;
    let (watcher, ..) = member.replica.add_watcher(session(3).author, &watch, wakeups.clone());
    let (task, _) = member.want().unwrap();
    member.receive(id, 0, 1, Arrival::Response(task));
    member.apply(|replica| replica.want_ended(task, WantEnd::Complete));
    assert_eq!(wakeups.0.lock().unwrap().last(), Some(&Urgency::Immediate));
    member.replica.next_update(watcher).unwrap();
    member.receive(id, 1, member.second, Arrival::Gossip);
    assert_eq!(wakeups.0.lock().unwrap().last(), Some(&Urgency::Batched));
}

#[test]
fn a_busy_author_that_waits_for_a_slow_neighbor_holds_no_other_author_up() {
    let (mut member, busy, quiet) = (Member::new(), session(2), session(3));
    let (watch, hello) = (
        member.watch,
        Hello {
            keeper: None,
            forgotten: None,
            sends_caught_up: false,
            takes_ack_mode: true,
            reports_downloads: false,
            accepts_unsigned: false,
        },
    );
    member.apply(|replica| replica.hello(watch, hello));
    member.wait(1);
    for number in 0..20 {
        member.receive_padded(busy, number, member.second, Arrival::Gossip, 1 << 20);
    }
    assert_eq!(member.events().len(), 16, "the neighbor has acknowledged nothing");
    for number in 0..3 {
        member.receive(quiet, number, member.second, Arrival::Gossip);
    }
    assert_eq!(member.events(), ["0", "1", "2"]);
}

#[test]
fn with_a_full_buffer_the_head_of_a_gap_is_requested_even_from_the_worse_peer() {
    let (mut member, id, worse) = (Member::new(), session(2), session(1).author);
    member.claim(have(id, 30, 0, Ranges::of(0, 1)));
    let (task, _) = member.want().unwrap();
    for number in 1..=20 {
        member.receive_padded(id, number, member.second, Arrival::Gossip, 1 << 20);
    }
    member.apply(|replica| {
        replica.add_neighbor(session(3).author);
        replica.run();
    });
    let watches = member.replica.take_actions().into_iter();
    member.watch =
        watches.rev().find_map(|it| if let Action::Watch { task, .. } = it { Some(task) } else { None }).unwrap();
    member.claim(have(id, 30, 0, Ranges::of(25, 30)));
    member.apply(|replica| replica.want_ended(task, WantEnd::Failed));
    assert_eq!(member.want().map(|(task, _)| task.peer), Some(worse));
}

#[test]
fn with_a_full_buffer_the_message_after_abandoned_claims_is_requested() {
    let (mut member, earlier) = (Member::new(), session(2));
    let later = SessionId { session: earlier.session + 1, ..earlier };
    member.claim(have(earlier, 3, 0, Ranges::of(2, 3)));
    member.claim(have(later, 20, 0, Ranges::default()));
    for number in 0..20 {
        member.receive_padded(later, number, member.second, Arrival::Gossip, 1 << 20);
    }
    let wanted = (0..20).find_map(|_| member.want());
    assert_eq!(wanted.map(|(_, sessions)| sessions), Some(vec![earlier]));
}

#[test]
fn a_keeper_is_asked_again_only_for_what_its_log_may_have() {
    for is_trimmed in [false, true] {
        let mut member = Member::connected();
        let watch = member.watch;
        let hello = Hello {
            keeper: Some(Capacity::UNLIMITED),
            forgotten: None,
            sends_caught_up: false,
            takes_ack_mode: true,
            reports_downloads: false,
            accepts_unsigned: false,
        };
        for update in [Update::Hello(hello), Update::Synced(None)] {
            member.apply(|replica| replica.update(watch, true, update));
        }
        member.wait(1);
        let trimmed = Ranges::of(0, is_trimmed.into());
        member.claim(Have { trimmed, ..have(session(2), 1, 0, Ranges::of(0, 1)) });
        let (task, _) = member.want().unwrap();
        member.apply(|replica| replica.want_ended(task, WantEnd::Complete));
        member.wait(2);
        assert_eq!(member.want().is_none(), is_trimmed);
    }
}

#[test]
fn a_peer_that_answers_again_after_an_outage_keeps_a_gap_open() {
    let mut member = Member::new();
    member.claim(have(session(2), 1, 0, Ranges::of(0, 1)));
    for _ in 0..3 {
        let (task, _) = member.want().unwrap();
        member.apply(|replica| replica.want_ended(task, WantEnd::Failed));
    }
    let (watch, hello) = (
        member.watch,
        Hello {
            keeper: None,
            forgotten: None,
            sends_caught_up: false,
            takes_ack_mode: true,
            reports_downloads: false,
            accepts_unsigned: false,
        },
    );
    for update in [Update::Hello(hello), Update::Synced(None)] {
        member.apply(|replica| replica.update(watch, false, update));
    }
    let (task, _) = member.want().unwrap();
    member.wait(20);
    member.receive(session(2), 0, 1, Arrival::Response(task));
    assert_eq!(member.events(), ["0"]);
}
