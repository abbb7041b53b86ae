//! Replacements between real nodes. A node pins no connection on loopback by itself, so these tests take the steps for it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use iroh::EndpointId;

use super::*;
use crate::{
    base::{
        connection::{Sink, WriteError},
        random::generate_secret_key,
    },
    config::{LogConfig, Protocol, TopicConfig},
    events::{Event, Events},
    node::{JoinOptions, Node, Testnet},
    peers::{
        StreamAuth,
        control::open_stream,
        framing::{frames, read_frame, write_frame},
        tunneling::until,
    },
    topic::Topic,
    wire::v2::{Forwarding, Ticket, TopicKeys, access::Role},
};

const PATIENCE: Duration = Duration::from_secs(120);

async fn patiently<T>(work: impl Future<Output = T>) -> T {
    timeout(PATIENCE, work).await.expect("the step ends")
}

/// Without a DHT, only the second node dials. So the two have exactly one connection.
async fn node(pin_paths: bool) -> Node {
    let config = Testnet::node_config_for(&["127.0.0.1:1".into()]).secret_key(generate_secret_key());
    Node::spawn(config.pin_paths(pin_paths).build()).await.unwrap()
}

async fn join(node: &Node, ticket: &Ticket) -> Topic {
    node.join_ticket(ticket, JoinOptions::default()).await.unwrap()
}

async fn meet(dialer: &Topic, acceptor: &Topic, acceptors_node: &Node) {
    dialer.join_peers([acceptors_node.addr()]).await.unwrap();
    patiently(dialer.joined()).await.unwrap();
    patiently(acceptor.joined()).await.unwrap();
}

/// The dialer and the acceptor, as neighbors on a topic.
async fn pair(ticket: &Ticket, acceptor_pins: bool) -> ([Node; 2], [Topic; 2]) {
    let nodes = [node(true).await, node(acceptor_pins).await];
    let topics = [join(&nodes[0], ticket).await, join(&nodes[1], ticket).await];
    meet(&topics[0], &topics[1], &nodes[1]).await;
    (nodes, topics)
}

fn dialed(pinning: &Pinning, peer: EndpointId) -> Established {
    pinning.peers.find(&peer, |it| it.connection.is_client() && it.connection.close_reason().is_none()).unwrap()
}

async fn pin(pinning: &Pinning, ordinary: &Established) -> Result<(Replacement, Signals), Failure> {
    patiently(pinning.pin(ordinary, direct_path(&ordinary.connection).unwrap())).await
}

async fn finish(replaced: Result<(Replacement, Signals), Failure>) -> Established {
    let (replacement, signals) = replaced.unwrap();
    patiently(replacement.release_old(signals.send)).await;
    replacement.new
}

fn echo(topic: &Topic) {
    topic.on_request(|request| async move { request.answer(request.content.clone()).unwrap() }).unwrap();
}

/// Sends numbered messages until `ends` is set, and returns their count.
async fn talk(topic: Topic, to_neighbors: bool, ends: Arc<AtomicBool>) -> u32 {
    let mut count: u32 = 0;
    while !ends.load(Ordering::Relaxed) {
        // Version 1 takes equal contents for one message.
        let content = [&count.to_be_bytes()[..], &topic.instance().to_be_bytes()].concat();
        if to_neighbors { topic.broadcast_neighbors(content).await } else { topic.broadcast(content).await }.unwrap();
        count += 1;
        sleep(Duration::from_millis(5)).await;
    }
    count
}

/// Counts the messages. Each message has to be the next one, and nobody may be reported as gone.
async fn listen(mut events: Events, heard: Arc<AtomicUsize>) {
    while let Some(event) = events.next().await {
        match event {
            Event::Received(message) => {
                let number = u32::from_be_bytes(message.content[..4].try_into().unwrap());
                assert_eq!(number as usize, heard.fetch_add(1, Ordering::Relaxed));
            }
            Event::NeighborDown(_) | Event::MemberLeft(_) | Event::Missed { .. } | Event::Lagged(_) => {
                panic!("{event:?}")
            }
            _ => {}
        }
    }
}

async fn ask(topic: Topic, member: EndpointId, ends: Arc<AtomicBool>) -> u32 {
    let mut count: u32 = 0;
    while !ends.load(Ordering::Relaxed) {
        let content = count.to_be_bytes().to_vec();
        assert_eq!(topic.request(member, content.clone(), PATIENCE).await.unwrap(), content);
        count += 1;
        sleep(Duration::from_millis(20)).await;
    }
    count
}

#[tokio::test(flavor = "multi_thread")]
async fn two_hundred_replacements_under_traffic_are_invisible() {
    let (nodes, ordered) = pair(&Ticket::random(), true).await;
    // Nothing sends the messages of these two topics again: those of version 1, and those to neighbors.
    let v1 = || JoinOptions::default().config(TopicConfig::builder().protocol(Protocol::V1).build());
    let old =
        [nodes[0].join("old", b"secret", v1()).await.unwrap(), nodes[1].join("old", b"secret", v1()).await.unwrap()];
    let ticket = Ticket::random();
    let near = [join(&nodes[0], &ticket).await, join(&nodes[1], &ticket).await];
    meet(&old[0], &old[1], &nodes[1]).await;
    meet(&near[0], &near[1], &nodes[1]).await;

    let ends = Arc::new(AtomicBool::new(false));
    let mut flows = Vec::new();
    let mut askers = Vec::new();
    let mut member_watches = Vec::new();
    for (from, to) in [(0, 1), (1, 0)] {
        for (topics, to_neighbors) in [(&ordered, false), (&old, false), (&near, true)] {
            let heard = Arc::new(AtomicUsize::new(0));
            let listener = tokio::spawn(listen(topics[to].subscribe(), heard.clone()));
            flows.push((tokio::spawn(talk(topics[from].clone(), to_neighbors, ends.clone())), listener, heard));
        }
        echo(&ordered[to]);
        askers.push(tokio::spawn(ask(ordered[from].clone(), nodes[to].id(), ends.clone())));
        member_watches.push(tokio::spawn(listen(ordered[from].member_changes().unwrap(), Arc::default())));
    }

    let pinning = nodes[0].pinning().unwrap();
    let mut ordinary = dialed(&pinning, nodes[1].id());
    for _ in 0..100 {
        let pinned = finish(pin(&pinning, &ordinary).await).await;
        assert!(ordinary.connection.close_reason().is_some());
        // Loopback has no better path, for which `unpin` would wait.
        let next = patiently(pinning.peers.endpoint().connect_unpinned(nodes[1].addr())).await.unwrap();
        let offer = Replacement::offer(&pinning.peers, &pinning.connections, &pinned, next);
        ordinary = finish(patiently(offer).await.map_err(Failure::from)).await;
    }

    ends.store(true, Ordering::Relaxed);
    for (talker, listener, heard) in flows {
        let sent = talker.await.unwrap() as usize;
        assert!(sent > 200);
        patiently(async {
            while heard.load(Ordering::Relaxed) < sent {
                assert!(!listener.is_finished());
                sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
    }
    for asker in askers {
        assert!(asker.await.unwrap() > 0);
    }
    assert!(member_watches.iter().all(|watch| !watch.is_finished()));
    assert_eq!(pinning.peers.all_to(&nodes[1].id()).len(), 1);
    assert!(!nodes[0].path(nodes[1].id()).unwrap().is_relayed);
}

/// Long enough for a connection that nothing holds to be closed many times over.
async fn stays_open(replacement: &Replacement, signals: Signals) -> impl Future<Output = ()> {
    let mut release = Box::pin(replacement.release_old(signals.send));
    assert!(timeout(timers::REPLACEMENT_QUIET_TIME * 100, &mut release).await.is_err(), "the old connection is closed");
    patiently(release)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_request_of_either_end_keeps_the_old_connection() {
    for (asks, answers) in [(0, 1), (1, 0)] {
        let (nodes, topics) = pair(&Ticket::random(), true).await;
        let mut requests = topics[answers].requests().unwrap();
        let (topic, member) = (topics[asks].clone(), nodes[answers].id());
        let response = tokio::spawn(async move { topic.request(member, "question", PATIENCE).await });
        let request = patiently(requests.next()).await.unwrap();

        let pinning = nodes[0].pinning().unwrap();
        let (replacement, signals) = pin(&pinning, &dialed(&pinning, nodes[1].id())).await.unwrap();
        let closes = stays_open(&replacement, signals).await;

        request.answer("answer").unwrap();
        assert_eq!(response.await.unwrap().unwrap(), Bytes::from("answer"));
        closes.await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tunnel_prevents_pinning_or_else_keeps_the_old_connection() {
    let ticket = Ticket::random();
    let ([dialer, forwarder], topics) = pair(&ticket, true).await;
    let target = node(true).await;
    let its_topic = join(&target, &ticket).await;
    meet(&its_topic, &topics[1], &forwarder).await;

    let pinning = dialer.pinning().unwrap();
    let old = dialed(&pinning, forwarder.id());
    let auth = StreamAuth::new(TopicKeys::new(ticket.root().clone(), None), true, None);
    let request = Forwarding::To(*target.id().as_bytes()).to_bytes();
    let (mut send, mut packets) =
        open_stream(&pinning.peers, &old.connection, &auth, &request, PATIENCE, 2048).await.unwrap();
    read_frame(&mut packets, PATIENCE).await.unwrap();
    write_frame(&mut send, &[], PATIENCE).await.unwrap();

    // The forwarder and the target would not pin their connection now. The dialer is played by hand, and has not counted the tunnel.
    for (node, peer) in [(&forwarder, &dialer), (&forwarder, &target), (&target, &forwarder)] {
        let pinning = node.pinning().unwrap();
        let connection = pinning.peers.connection_to(&peer.id()).unwrap().connection;
        patiently(until(|| !pinning.is_worth_replacing(&connection))).await;
        assert!(pinning.peers.usage().is_used(&peer.id()));
    }

    let (replacement, signals) = pin(&pinning, &old).await.unwrap();
    let closes = stays_open(&replacement, signals).await;
    assert!(!matches!(packets.next().now_or_never(), Some(None | Some(Err(_)))), "the tunnel has ended");

    drop((send, packets));
    closes.await;

    let pinning = target.pinning().unwrap();
    let connection = dialed(&pinning, forwarder.id()).connection;
    patiently(until(|| pinning.is_worth_replacing(&connection))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_acceptor_frees_a_replaced_connection() {
    let (nodes, _topics) = pair(&Ticket::random(), true).await;
    let far_ends = nodes[1].pinning().unwrap().peers;
    let old = far_ends.connection_to(&nodes[0].id()).unwrap().connection.downgrade();

    let pinning = nodes[0].pinning().unwrap();
    let _pinned = finish(pin(&pinning, &dialed(&pinning, nodes[1].id())).await).await;
    patiently(until(|| old.upgrade().is_none())).await;
}

/// Stands in for the stream to a leaf, and tells when a report is written.
#[derive(Debug)]
struct Reports(mpsc::UnboundedSender<Instant>);

impl Sink for Reports {
    fn poll_write(&mut self, _: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize, WriteError>> {
        self.0.send(Instant::now()).unwrap();
        Poll::Ready(Ok(bytes.len()))
    }

    fn finish(&mut self) -> BoxFuture<'static, ()> {
        async {}.boxed()
    }

    fn reset(&mut self) {}
}

/// How long after a keeper's new address each of its pinned leaves is told, in ascending order. The clock has to be paused.
async fn report_delays(pinning: &Pinning, leaves: usize) -> Vec<Duration> {
    // A new connection would be told of a recent address at once.
    sleep(timers::HOLE_PUNCHING_TIME).await;
    let (told, mut times) = mpsc::unbounded_channel();
    let reporters = join_all((0..leaves).map(|_| pinning.report_new_addresses(Box::new(Reports(told.clone())))));

    let observe = async {
        sleep(Duration::from_secs(1)).await;
        let changed = Instant::now();
        pinning.new_address_at.send_replace(changed);
        let mut delays = Vec::new();
        while delays.len() < leaves {
            delays.push(times.recv().await.unwrap() - changed);
        }
        delays
    };
    tokio::select! {
        _ = reporters => panic!("the reports have ended"),
        delays = observe => delays,
    }
}

#[tokio::test]
async fn all_leaves_learn_a_new_address_within_a_minute_but_not_together() {
    let keeper = node(true).await;
    let pinning = keeper.pinning().unwrap();
    keeper.close().await.unwrap();
    tokio::time::pause();

    // Tokio rounds each timer up to a millisecond.
    let delays = report_delays(&pinning, 8).await;
    assert!(delays[7] <= Duration::from_millis(1), "{delays:?}");

    let delays = report_delays(&pinning, 1000).await;
    assert!(delays[999] < Duration::from_secs(61), "{:?}", delays[999]);
    // A search takes 5 s, and no quarter of the leaves may search at the same time.
    assert!(delays.windows(250).all(|quarter| quarter[249] - quarter[0] > Duration::from_secs(5)));
}

#[test]
fn only_a_path_that_halves_the_round_trip_takes_over() {
    let path = |remote: &str, milliseconds| Path {
        remote: TransportAddr::Ip(remote.parse().unwrap()),
        selected: None,
        round_trip: Duration::from_millis(milliseconds),
    };
    let present = path("[3fff::1]:1", 40);
    assert!(is_much_better(&path("[3fff::2]:1", 20), &present));
    assert!(!is_much_better(&path("[3fff::2]:1", 21), &present));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_without_the_option_refuses_and_the_old_connection_stays() {
    let (nodes, topics) = pair(&Ticket::random(), false).await;
    assert!(nodes[1].pinning().is_none());
    let pinning = nodes[0].pinning().unwrap();
    let old = dialed(&pinning, nodes[1].id());

    assert!(matches!(pin(&pinning, &old).await, Err(Failure::Refused)));

    echo(&topics[1]);
    topics[0].request(nodes[1].id(), "question", PATIENCE).await.unwrap();
    assert!(!old.is_replaced() && old.connection.close_reason().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_that_names_no_connection_of_its_dialer_changes_nothing() {
    let (nodes, _topics) = pair(&Ticket::random(), true).await;
    let old = dialed(&nodes[0].pinning().unwrap(), nodes[1].id());
    let name = old.connection.export_secret(b"EXPORTER-dtt-replaces", &[]).unwrap();

    let stranger = node(true).await;
    for (node, name) in [(&nodes[0], &[0; 32][..]), (&nodes[0], &[][..]), (&nodes[0], &[0; 33][..]), (&stranger, &name)]
    {
        let new = node.pinning().unwrap().peers.endpoint().connect_unpinned(nodes[1].addr()).await.unwrap();
        let (mut send, receive) = new.open_bi().await.unwrap();
        // The peer may close the connection as soon as it has read the length.
        let _ = write_frame(&mut send, name, PATIENCE).await;
        assert!(patiently(await_signal(&mut frames(receive, 32))).await.is_err());
        patiently(new.closed()).await;
    }

    let far_ends = nodes[1].pinning().unwrap().peers;
    assert_eq!(far_ends.all_to(&nodes[0].id()).len(), 1);
    assert!(!far_ends.connection_to(&nodes[0].id()).unwrap().is_replaced());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_applies_to_a_pinned_connection() {
    let folder = std::env::temp_dir().join(format!("dtt-pinned-removal-{}", std::process::id()));
    std::fs::create_dir(&folder).unwrap();
    let with_log = |name| {
        let log = LogConfig::builder().path(Some(folder.join(name))).build();
        JoinOptions::default().config(TopicConfig::builder().log(log).build())
    };
    let [guest, owner] = [node(true).await, node(true).await];
    let hers = owner.create_topic(with_log("owner.log")).await.unwrap();
    let invitation = hers.invite(Role::Writer, PATIENCE).await.unwrap().with_nodes([owner.addr()]).unwrap();
    let his = guest.accept(&invitation, with_log("guest.log")).await.unwrap();
    patiently(his.joined()).await.unwrap();
    echo(&hers);

    let pinning = guest.pinning().unwrap();
    finish(pin(&pinning, &dialed(&pinning, owner.id())).await).await;
    his.request(owner.id(), "before", PATIENCE).await.unwrap();

    hers.remove(guest.id()).await.unwrap();
    assert!(his.request(owner.id(), "after", PATIENCE).await.is_err());

    guest.close().await.unwrap();
    owner.close().await.unwrap();
    std::fs::remove_dir_all(&folder).unwrap();
}
