//! Suspending, syncing, and light members.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{
    EndpointId, ErrorKind, Event, Events, JoinOptions, LogConfig, Node, SecretKey, Testnet, Ticket, TopicConfig,
    generate_secret_key, simulation::run_on,
};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    machine::{Disk, Network, Process, Status, lock},
    world::{LONG, Member, Peer, seconds, simulate},
};

/// The members of one topic, each app on a machine of its own.
struct Swarm {
    network: Arc<Network>,
    ticket: Ticket,
    machines: Vec<EndpointId>,
    are_light: bool,
    keep: Duration,
}

/// What the processes of one app share.
#[derive(Clone)]
struct App {
    key: SecretKey,
    /// `None` without a log.
    disk: Option<Arc<Mutex<Disk>>>,
}

fn app(has_log: bool) -> App {
    App { key: generate_secret_key(), disk: has_log.then(Arc::default) }
}

impl Swarm {
    fn new() -> Self {
        Self {
            network: Network::new(Duration::from_millis(20)),
            ticket: Ticket::random(),
            machines: Vec::new(),
            are_light: false,
            keep: LogConfig::default().keep(),
        }
    }

    /// With a member to meet, it waits for a neighbor.
    async fn start(&mut self, app: &App, meets: Option<&Member>) -> Member {
        let id = app.key.public();
        self.machines.extend((!self.machines.contains(&id)).then_some(id));
        let machine = self.machines.iter().position(|other| *other == id).unwrap();
        let process = Process::new(machine, self.network.clone(), app.disk.clone().unwrap_or_default(), Arc::default());
        let config = Testnet::node_config_for(&["127.0.0.1:1".into()]).secret_key(app.key.clone());
        let node = run_on(process.clone(), Node::spawn(config.light(self.are_light).build())).await.unwrap();
        let log = LogConfig::builder().path(app.disk.as_ref().map(|_| "/log".into())).keep(self.keep).build();
        let options = JoinOptions::default().config(TopicConfig::builder().log(log).build());
        let ticket = meets.map_or(self.ticket.clone(), Member::invitation);
        let member = Peer { process, node }.join_with(&ticket, options).await;
        if meets.is_some() {
            member.topic.joined().await.unwrap();
        }
        member
    }

    /// A server and a phone.
    async fn pair(&mut self, server: &App, phone: &App) -> [Member; 2] {
        let server = self.start(server, None).await;
        let phone = self.start(phone, Some(&server)).await;
        sleep(seconds(10.0)).await;
        [server, phone]
    }
}

async fn suspend(member: &Member) {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.suspend().await }).await;
}

async fn resume(member: &Member) {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.resume().await }).await;
}

fn sync(member: &Member, limit: Duration) -> impl Future<Output = bool> + use<> {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.sync(limit).await.unwrap() })
}

fn say(member: &Member, content: impl Into<Vec<u8>>) -> impl Future<Output = dtt_core::Result<()>> + 'static {
    let (topic, content) = (member.topic.clone(), content.into());
    member.peer.run(async move { topic.broadcast(content).await })
}

/// The messages that are in a queue now.
fn arrived(events: &mut Events) -> Vec<Vec<u8>> {
    let content = |event| match event {
        Event::Received(message) => Some(message.content.to_vec()),
        Event::Missed { .. } | Event::Lagged(_) => panic!("{event:?}"),
        _ => None,
    };
    std::iter::from_fn(|| events.try_next()).filter_map(content).collect()
}

fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

#[test]
fn a_suspended_node_sets_no_timer_and_catches_up_within_a_second() {
    simulate(async |_| {
        let [server, phone] = Swarm::new().pair(&app(true), &app(true)).await;
        let (mut live, mut logged) = (phone.topic.subscribe(), phone.topic.subscribe_after(0).unwrap());
        assert_eq!(phone.members().await.len(), 1);
        say(&server, "before").await.unwrap();
        sleep(seconds(1.0)).await;
        suspend(&phone).await;
        sleep(seconds(0.1)).await;
        assert!(phone.topic.neighbors().is_empty() && server.topic.neighbors().is_empty());
        say(&server, "meanwhile").await.unwrap();

        // What was set before expires, and then nothing wakes the runtime.
        server.peer.process.set_status(Status::Stopped);
        sleep(seconds(700.0)).await;
        let parks = || tokio::runtime::Handle::current().metrics().worker_park_count(0);
        let before = parks();
        sleep(seconds(2400.0)).await;
        let woken = parks() - before;
        assert!(woken < 8, "{woken} times; the timer wheel needs 5, and a timer of 5 minutes 8 more");
        server.peer.process.set_status(Status::Running);

        resume(&phone).await;
        sleep(seconds(1.0)).await;
        assert_eq!(arrived(&mut live), texts(&["before", "meanwhile"]));
        assert_eq!(arrived(&mut logged), texts(&["before", "meanwhile"]));
        assert_eq!(phone.members().await.len(), 1);
    });
}

#[test]
fn a_background_sync_suspends_the_node_again_within_its_limit() {
    simulate(async |_| {
        for has_log in [true, false] {
            let [server, phone] = Swarm::new().pair(&app(true), &app(has_log)).await;
            server.peer.process.set_status(Status::Stopped);
            say(&phone, "nobody takes this").await.unwrap();
            suspend(&phone).await;

            for limit in [0.4, 1.0, 3.0].map(seconds) {
                let begin = Instant::now();
                assert!(!sync(&phone, limit).await);
                let took = begin.elapsed();
                assert!(limit * 3 / 4 <= took && took < limit, "{took:?} of {limit:?}");
                assert!(phone.peer.node.is_suspended());
            }
        }
    });
}

#[test]
fn calls_wait_for_the_end_of_a_suspension() {
    simulate(async |_| {
        let (mut swarm, app_of_phone) = (Swarm::new(), app(true));
        let [server, phone] = swarm.pair(&app(true), &app_of_phone).await;
        let mut heard = server.topic.subscribe();
        server.echo(Duration::ZERO);
        say(&phone, "stored").await.unwrap();
        phone.close(true).await;
        let phone = swarm.start(&app_of_phone, Some(&server)).await;
        suspend(&phone).await;
        assert_eq!(say(&phone, "never").await.unwrap_err().kind(), ErrorKind::Timeout);

        let answer = phone.ask(server.id(), b"echo".into());
        let mut follower = phone.topic.subscribe_after(0).unwrap();
        sleep(seconds(60.0)).await;
        let said = say(&phone, "late");
        sleep(seconds(1.0)).await;
        assert_eq!(arrived(&mut follower), texts(&[]));
        resume(&phone).await;
        said.await.unwrap();
        assert_eq!(answer.await.unwrap(), b"echo");
        assert!(sync(&phone, LONG).await);
        assert_eq!(arrived(&mut follower), texts(&["stored", "late"]));
        assert_eq!(arrived(&mut heard), texts(&["stored", "late"]));

        suspend(&phone).await;
        let said = say(&phone, "never");
        timeout(seconds(1.0), phone.close(false)).await.unwrap();
        assert_eq!(said.await.unwrap_err().kind(), ErrorKind::Closed);
        timeout(seconds(1.0), phone.close(true)).await.unwrap();
    });
}

/// An app's extension, with the app's key and log.
#[test]
fn what_another_process_has_written_meanwhile_is_taken_in() {
    simulate(async |_| {
        let (mut swarm, shared) = (Swarm::new(), app(true));
        let [server, phone] = swarm.pair(&app(true), &shared).await;
        let mut readers = [&phone, &server].map(|member| member.topic.subscribe_after(0).unwrap());
        say(&phone, "app").await.unwrap();
        assert!(sync(&phone, LONG).await);
        suspend(&phone).await;
        say(&server, "pushed").await.unwrap();

        let extension = swarm.start(&shared, Some(&server)).await;
        assert!(sync(&extension, LONG).await);
        say(&extension, "reply").await.unwrap();
        assert!(sync(&extension, LONG).await);
        extension.close(true).await;

        resume(&phone).await;
        say(&phone, "app again").await.unwrap();
        assert!(sync(&phone, LONG).await);
        say(&server, "after").await.unwrap();
        sleep(seconds(1.0)).await;
        let all = texts(&["app", "pushed", "reply", "app again", "after"]);
        assert_eq!(readers.each_mut().map(arrived), [all.clone(), all.clone()]);
        phone.close(true).await;
        let mut stored = swarm.start(&shared, None).await.topic.stored_after(0).unwrap();
        sleep(seconds(1.0)).await;
        assert_eq!(arrived(&mut stored), all);
    });
}

#[test]
fn a_long_suspension_does_not_expire_what_another_process_has_just_stored() {
    simulate(async |_| {
        let (mut swarm, shared) = (Swarm { keep: seconds(100.0), ..Swarm::new() }, app(true));
        let phone = swarm.start(&shared, None).await;
        suspend(&phone).await;
        sleep(seconds(300.0)).await;
        let extension = swarm.start(&shared, None).await;
        say(&extension, "unsent").await.unwrap();
        extension.close(true).await;
        resume(&phone).await;
        for (wait, is_stored) in [(80.0, true), (40.0, false)] {
            sleep(seconds(wait)).await;
            assert_eq!(phone.topic.stats().stored_bytes > 0, is_stored);
        }
    });
}

#[test]
fn a_log_that_was_replaced_meanwhile_is_not_written() {
    simulate(async |_| {
        let own = app(true);
        let [_server, phone] = Swarm::new().pair(&app(false), &own).await;
        say(&phone, "old").await.unwrap();
        suspend(&phone).await;
        *lock(own.disk.as_ref().unwrap()) = Disk::default();
        resume(&phone).await;
        let error = say(&phone, "new").await.unwrap_err().to_string();
        assert!(error.contains("deleted or replaced while the node was suspended"), "{error}");
        assert_eq!(phone.topic.stats().store_failing, 1);
    });
}

#[test]
fn when_a_sync_is_done_both_sides_have_everything() {
    simulate(async |_| {
        for has_logs in [[false, false], [true, false], [false, true], [true, true]] {
            let mut swarm = Swarm::new();
            let [server, phone] = swarm.pair(&app(has_logs[0]), &app(has_logs[1])).await;
            let mut events = [&server, &phone].map(|member| member.topic.subscribe());
            let sent = [vec![1], vec![2; 50_000], vec![3]];
            swarm.network.partition([1].into());
            for content in &sent {
                say(&phone, content.clone()).await.unwrap();
            }
            suspend(&phone).await;
            for content in &sent {
                say(&server, content.clone()).await.unwrap();
            }
            let begin = Instant::now();
            assert!(!sync(&phone, seconds(20.0)).await, "nobody can be reached");
            assert!(phone.peer.node.is_suspended() && begin.elapsed() < seconds(22.0));

            swarm.network.partition(BTreeSet::new());
            let begin = Instant::now();
            assert!(sync(&phone, LONG).await);
            assert!(phone.peer.node.is_suspended());
            assert!(begin.elapsed() < seconds(3.0), "{has_logs:?}: {:?}", begin.elapsed());
            assert!(events.each_mut().map(arrived) == [sent.clone(), sent], "{has_logs:?}");
            join_all([server.close(true), phone.close(true)]).await;
        }
    });
}

#[test]
fn a_sync_waits_for_no_dead_neighbor_and_sends_what_an_earlier_process_has_left() {
    simulate(async |_| {
        let (mut swarm, own) = (Swarm::new(), app(true));
        let [server, other] = swarm.pair(&app(true), &app(true)).await;
        let mut heard = server.topic.subscribe_after(0).unwrap();
        swarm.network.partition([2].into());
        let offline = swarm.start(&own, None).await;
        say(&offline, vec![7; 500_000]).await.unwrap();
        offline.peer.process.set_status(Status::Killed);
        swarm.network.partition(BTreeSet::new());

        let phone = swarm.start(&own, Some(&server)).await;
        assert!(sync(&phone, LONG).await);
        suspend(&phone).await;
        sleep(seconds(1.0)).await;
        assert_eq!(arrived(&mut heard).len(), 1);

        resume(&phone).await;
        sleep(seconds(10.0)).await;
        assert!(phone.topic.neighbors().contains(&other.id()));
        other.peer.process.set_status(Status::Killed);
        assert!(sync(&phone, seconds(5.0)).await);
    });
}

#[test]
fn the_latest_call_wins() {
    simulate(async |_| {
        let alone = Swarm::new().start(&app(true), None).await;
        let node = alone.peer.node.clone();
        let mode = || (node.is_paused(), node.is_suspended());
        let syncing = sync(&alone, Duration::MAX);
        sleep(seconds(1.0)).await;
        suspend(&alone).await;
        assert_eq!((syncing.await, mode()), (false, (true, true)));

        let syncs = [1.0, 3.0].map(|limit| sync(&alone, seconds(limit)));
        sleep(seconds(2.0)).await;
        assert_eq!(mode(), (false, false), "the second one goes on");
        assert_eq!((join_all(syncs).await, mode()), (vec![false, false], (true, true)));

        assert!(timeout(seconds(1.0), node.sync(LONG)).await.is_err());
        sleep(seconds(1.0)).await;
        assert_eq!(mode(), (true, true), "its caller has stopped waiting");

        let syncing = sync(&alone, seconds(2.0));
        sleep(seconds(1.0)).await;
        resume(&alone).await;
        assert_eq!((syncing.await, mode()), (false, (false, false)));
        suspend(&alone).await;
        node.pause().await;
        assert_eq!(mode(), (true, false));
    });
}

/// Whether a chain of neighbors leads from the first member to each other one.
fn is_connected(members: &[Member]) -> bool {
    let mut unseen: BTreeMap<_, _> = members.iter().map(|it| (it.id(), it.topic.neighbors())).collect();
    let mut next = vec![members[0].id()];
    while let Some(member) = next.pop() {
        next.extend(unseen.remove(&member).into_iter().flatten());
    }
    unseen.is_empty()
}

#[test]
fn a_swarm_of_light_members_alone_delivers_everything() {
    simulate(async |_| {
        let mut swarm = Swarm { are_light: true, ..Swarm::new() };
        let mut members = vec![swarm.start(&app(false), None).await];
        while members.len() < 16 {
            members.push(swarm.start(&app(false), members.get(members.len() / 3)).await);
            sleep(seconds(1.0)).await;
        }
        sleep(seconds(10.0)).await;
        let mut events: Vec<_> = members.iter().map(|member| member.topic.subscribe()).collect();
        // A quarter of them is in the background at a time.
        for (round, away) in (0..).zip(members.chunks(4)) {
            join_all(away.iter().map(suspend)).await;
            for member in members.iter().filter(|member| !member.peer.node.is_suspended()).take(3) {
                say(member, [round]).await.unwrap();
            }
            sleep(seconds(10.0)).await;
            join_all(away.iter().map(resume)).await;
            sleep(seconds(10.0)).await;
        }
        assert!(is_connected(&members));
        assert!(members.iter().all(|member| member.topic.neighbors().len() <= 3));
        for (member, events) in members.iter().zip(&mut events) {
            assert_eq!(arrived(events).len() as u64 + member.topic.stats().sent, 12);
        }
    });
}
