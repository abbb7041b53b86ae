//! The peer table: one dial sequence for a peer, whoever names it.

use std::{
    future::poll_fn,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{EndpointId, Ticket, generate_secret_key, simulation::Host};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::{
    machine::{Status, lock},
    script::{Machine, assert_within, millis, numbered, receives},
    world::{Member, Peer, World, seconds, simulate},
};

const TOPICS: usize = 8;

/// When dials of one peer began, by the engine's log.
#[derive(Clone)]
struct Dials(EndpointId, Arc<Mutex<Vec<Instant>>>);

impl Dials {
    fn of(peer: &Peer) -> Self {
        let dials = Self(peer.node.id(), Arc::default());
        let writer = dials.clone();
        tracing_subscriber::fmt().with_env_filter("dtt::node=trace").with_writer(move || writer.clone()).init();
        dials
    }

    /// The seconds from now at which dials begin within this time.
    async fn within(&self, time: f64) -> Vec<u64> {
        let begin = Instant::now();
        sleep(seconds(time)).await;
        let since = |at: &Instant| at.checked_duration_since(begin).as_ref().map(Duration::as_secs);
        lock(&self.1).iter().filter_map(since).collect()
    }

    /// Checks that dials are a minute apart by now, and ends long before the next one.
    async fn back_off(&self) {
        sleep(seconds(200.0)).await;
        let dials = self.within(299.0).await;
        assert!(dials.len() >= 4 && dials.windows(2).all(|two| two[1] - two[0] == 62), "{dials:?}");
        while self.within(5.0).await.is_empty() {}
        sleep(seconds(5.0)).await;
    }
}

impl io::Write for Dials {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        if text.contains("a dial begins") && text.contains(&self.0.fmt_short().to_string()) {
            lock(&self.1).push(Instant::now());
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

async fn name(member: &Member, peer: &Peer) {
    let (topic, address) = (member.topic.clone(), peer.node.addr());
    member.peer.run(async move { topic.join_peers([address]).await }).await.unwrap();
}

/// Topics of one node, which name a stopped peer one after the other.
async fn isolated(world: &mut World, stopped: &Peer) -> Vec<Member> {
    stopped.process.set_status(Status::Stopped);
    let (peer, mut members) = (world.peer().await, Vec::new());
    for _ in 0..TOPICS {
        members.push(peer.join(&Ticket::random()).await);
        name(members.last().unwrap(), stopped).await;
        sleep(seconds(7.0)).await;
    }
    members
}

#[test]
fn topics_that_name_one_dead_peer_share_one_dial_sequence() {
    simulate(async |mut world| {
        let dead = world.peer().await;
        let dials = Dials::of(&dead);
        let _members = isolated(&mut world, &dead).await;
        dials.back_off().await;
    });
}

/// Links, records, cached neighbors and the program name it. What waits for it keeps the dials back to back.
#[test]
fn all_sources_share_the_dials_of_a_killed_neighbor() {
    simulate(async |mut world| {
        let (peer, dead, mut members) = (world.peer().await, world.peer().await, Vec::new());
        let dials = Dials::of(&dead);
        for _ in 0..TOPICS {
            let other = dead.join(&Ticket::random()).await;
            members.push([peer.meet(&other).await, other]);
            sleep(seconds(7.0)).await;
        }
        dead.process.set_status(Status::Killed);
        sleep(seconds(20.0)).await;
        name(&members[0][0], &dead).await;
        let dials = dials.within(300.0).await;
        assert!((27..=33).contains(&dials.len()), "one dial of 10 s at a time: {dials:?}");
        std::mem::forget((members, dead));
    });
}

#[test]
fn the_program_and_a_change_of_the_network_clear_the_backoff() {
    simulate(async |mut world| {
        let dead = world.peer().await;
        let dials = Dials::of(&dead);
        let members = isolated(&mut world, &dead).await;
        for cause in ["network", "resume", "suspend", "join_peers", "request"] {
            dials.back_off().await;
            let (member, dead) = (members[0].clone(), dead.clone());
            drop(members[0].peer.run(async move {
                match cause {
                    "network" => member.peer.node.network_changed().await,
                    "resume" => member.peer.node.resume().await,
                    "suspend" => {
                        member.peer.node.suspend().await;
                        member.peer.node.resume().await;
                    }
                    "join_peers" => name(&member, &dead).await,
                    _ => drop(member.ask(dead.node.id(), vec![]).await),
                }
            }));
            let dials = dials.within(59.0).await;
            assert!(dials.len() >= 4 && dials[0] == 0, "{cause}: {dials:?}");
        }
    });
}

/// Probing the connection to its predecessor would take 400 ms.
#[test]
fn a_peer_that_is_known_to_be_gone_is_taken_back_at_once() {
    simulate(async |mut world| {
        let (stays, key) = (world.peer().await.join(&Ticket::random()).await, generate_secret_key());
        let killed = world.peer_with(key.clone(), 0).await.meet(&stays).await;
        sleep(seconds(5.0)).await;
        killed.peer.process.set_status(Status::Killed);
        assert!(stays.ask(killed.id(), vec![]).await.is_err());
        assert!(stays.peer.node.path(killed.id()).is_some(), "the connection has not timed out");
        let (back, begin) = (world.restart(key).await, Instant::now());
        back.meet(&stays).await;
        assert!(begin.elapsed() < seconds(0.4), "{:?}", begin.elapsed());
        std::mem::forget(killed);
    });
}

/// Its former neighbors ask it for earlier messages, and still have the connection to the killed process.
#[test]
fn messages_of_a_restarted_author_do_not_wait_for_its_old_connections() {
    simulate(async |mut world| {
        let (members, machine) = (world.swarm::<11>().await, Machine::new(&mut world));
        let mut readers = members.each_ref().map(|member| member.topic.subscribe());
        for number in 0..4 {
            let author = machine.start().await.meet(&members[number as usize]).await;
            author.publish(numbered(number..number + 1, 20)).await;
            let all = join_all(readers.iter_mut().map(|events| receives(events, number..number + 1)));
            assert_within(millis(all).await, 0..6000);
            sleep(seconds(20.0)).await;
            author.kill();
            std::mem::forget(author);
        }
    });
}

/// A direct dial and a dial through a tunnel may both succeed.
#[test]
fn a_newer_connection_does_not_end_a_request_on_an_older_one() {
    simulate(async |mut world| {
        let [server, client] = world.swarm().await;
        server.echo(seconds(40.0));
        let slow = client.ask(server.id(), vec![1]);
        sleep(seconds(1.0)).await;
        let newer = client.peer.process.connect(server.id()).await.unwrap();
        for _ in 0..30 {
            let (mut send, _receive) = newer.open_bi().await.unwrap();
            poll_fn(|cx| send.poll_write(cx, &[0])).await.unwrap();
            sleep(seconds(1.0)).await;
        }
        assert_eq!(slow.await.unwrap(), [1]);
    });
}
