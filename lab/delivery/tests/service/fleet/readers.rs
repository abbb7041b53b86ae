//! What a leaf that reads costs its host, and what a leaf waits for when it closes.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

use dtt_core::{
    Events,
    simulation::replication::{Frame, Reply, Update},
};
use tokio::time::sleep;

use super::found_without_dht;
use crate::{
    machine::{Place, Tamper},
    script::*,
    world::*,
};

const WATCH: u8 = 7;

/// Observes and changes what one process sends.
#[derive(Debug, Default)]
struct Filter {
    have_frames: AtomicUsize,
    drops_gossip: AtomicBool,
    always_needs_reply: AtomicBool,
}

impl Filter {
    fn install(peer: &Peer) -> Arc<Self> {
        let filter = Arc::new(Self::default());
        peer.process.set_tamper(filter.clone());
        filter
    }
}

impl Tamper for Filter {
    fn spoils_header(&self) -> bool {
        false
    }

    fn rewrite(&self, place: Place, frame: Vec<u8>) -> Vec<Vec<u8>> {
        if place.request.is_none() && self.drops_gossip.load(Relaxed) {
            return Vec::new();
        }

        let is_update = place.is_response && place.request == Some(WATCH);
        if is_update && let Some(Update::Haves(haves, ..)) = Update::from_bytes(&frame) {
            self.have_frames.fetch_add(1, Relaxed);
            if self.always_needs_reply.load(Relaxed) {
                return vec![Update::Haves(haves, Reply::Needed, Default::default(), Default::default()).to_bytes()];
            }
        }
        vec![frame]
    }
}

/// A keeper with two leaves, of which one has read the other's messages 0 and 1.
struct Fleet {
    author: Member,
    events: Events,
    of_keeper: Arc<Filter>,
    of_reader: Arc<Filter>,
    _others: [Member; 2],
}

impl Fleet {
    async fn new(world: &mut World, reader_options: &str) -> Self {
        let (_, keeper) = found_without_dht(world).await;
        let of_keeper = Filter::install(&keeper.peer);
        let author = world.peer().await.meet_with(&keeper, with_options(JOB)).await;

        let peer = Machine::new(world).start().await;
        let of_reader = Filter::install(&peer);
        let reader = peer.meet_with(&keeper, with_options(reader_options)).await;
        let events = reader.call(|topic| async move { topic.subscribe() }).await;
        sleep(seconds(10.0)).await;

        let mut fleet = Self { author, events, of_keeper, of_reader, _others: [keeper, reader] };
        fleet.haves_for_reader(0..2).await;
        fleet
    }

    /// Has these messages confirmed and read one by one. Returns the keeper's Haves, apart from the confirmations.
    async fn haves_for_reader(&mut self, numbers: std::ops::Range<u32>) -> usize {
        self.of_keeper.have_frames.store(0, Relaxed);
        for number in numbers.clone() {
            let ids = post_all(&self.author, numbered(number..number + 1, 100)).await;
            confirm(&self.author, ids[0], 1).await.unwrap();
            receives(&mut self.events, number..number + 1).await;
            sleep(seconds(2.0)).await;
        }
        self.of_keeper.have_frames.load(Relaxed) - numbers.len()
    }
}

#[test]
fn a_leaf_that_keeps_up_by_gossip_gets_no_haves() {
    simulate(async |mut world| {
        for options in [JOB, OUTBOX] {
            let mut fleet = Fleet::new(&mut world, options).await;
            assert_eq!(fleet.haves_for_reader(2..22).await, 0, "{options}");
        }
    });
}

#[test]
fn a_leaf_that_needs_a_reply_gets_each_have() {
    simulate(async |mut world| {
        let mut fleet = Fleet::new(&mut world, JOB).await;
        fleet.of_reader.always_needs_reply.store(true, Relaxed);

        assert_eq!(fleet.haves_for_reader(2..22).await, 20);
    });
}

#[test]
fn such_a_leaf_still_fetches_a_last_message_that_gossip_has_lost() {
    simulate(async |mut world| {
        let mut fleet = Fleet::new(&mut world, JOB).await;
        sleep(seconds(10.0)).await;

        fleet.of_keeper.drops_gossip.store(true, Relaxed);
        fleet.author.publish(numbered(2..3, 100)).await;
        assert_within(millis(receives(&mut fleet.events, 2..3)).await, 500..1500);

        fleet.of_keeper.drops_gossip.store(false, Relaxed);
        fleet.haves_for_reader(3..5).await;
        assert_eq!(fleet.haves_for_reader(5..10).await, 0);
    });
}

#[test]
fn a_job_whose_message_is_confirmed_closes_its_topic_without_a_round_trip() {
    simulate(async |mut world| {
        let (_, keeper) = found_without_dht(&mut world).await;

        for (is_confirmed, expected) in [(true, 0..50), (false, 200..500)] {
            let machine = Machine::new(&mut world);
            machine.set_distance(seconds(0.1));
            let job = machine.start().await.meet_with(&keeper, with_options(JOB)).await;
            sleep(seconds(5.0)).await;

            let id = post(&job, "21.5").await;
            if is_confirmed {
                confirm(&job, id, 1).await.unwrap();
            }
            assert_within(millis(job.close(false)).await, expected);
        }
    });
}

#[test]
fn a_closing_member_sends_a_probe_after_each_of_the_two_ends_of_streams_that_it_waits_for() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let member = world.peer().await.meet(&keeper).await;
        sleep(seconds(10.0)).await;
        confirm(&member, post(&member, "21.5").await, 1).await.unwrap();

        let before = machine.network.traffic().datagrams;
        member.exit().await;
        // The third is the keeper's, whose response to the member's watch ends too.
        assert_eq!(machine.network.traffic().datagrams - before, 3);
    });
}
