//! Private topics (protocol version 2) on real sockets: members meet and know who speaks, and nobody else gets in.

use std::time::Duration;

use dtt_core::{
    DeliveryScope, Dht, Event, Events, JoinOptions, Message, Node, Protocol, RotationHandle, SecretRotation, Testnet,
    Ticket, Topic,
    wire::v2::{Author, Detached, Part, Period, Root, TopicKeys},
};
use ed25519_dalek::SigningKey;
use iroh::{
    EndpointAddr,
    endpoint::{Connection, RecvStream, SendStream},
};

use crate::common::{
    liar::{JOIN_MESSAGE, Liar, proof, say, unix_seconds as now},
    *,
};

const NAME: &str = "private";

fn v2() -> JoinOptions {
    version("v2")
}

async fn join_v2(node: &Node) -> Topic {
    node.join(NAME, SECRET, v2()).await.unwrap()
}

async fn both_joined(one: &Topic, two: &Topic) {
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
}

async fn message(events: &mut Events) -> Message {
    wait_for(events, |event| match event {
        Event::Received(message) => Some(message),
        _ => None,
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn members_meet_and_each_message_has_its_author() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let (one, two) = (join_v2(&a).await, join_v2(&b).await);
    assert_eq!((one.protocol(), one.id()), (Protocol::V2, two.id()));
    both_joined(&one, &two).await;
    let mut heard = two.subscribe();
    one.broadcast("same").await.unwrap();
    one.broadcast("same").await.unwrap();
    one.broadcast_neighbors("near").await.unwrap();
    let mut sessions = Vec::new();
    // What is for neighbors only has numbers of its own.
    for (content, number) in [("same", 0), ("same", 1), ("near", 0)] {
        let message = message(&mut heard).await;
        let origin = message.origin.expect("a private topic's messages have an origin");
        assert_eq!(message.content, content.as_bytes());
        assert_eq!((origin.author, origin.number, origin.signed), (a.id(), number, true));
        assert_eq!(message.scope == DeliveryScope::Neighbors, content == "near");
        let age = origin.sent_at.elapsed().unwrap_or_default();
        assert!(age < Duration::from_secs(60), "{age:?}");
        sessions.push(origin.session);
    }
    assert!(sessions.iter().all(|session| *session == sessions[0] && session.abs_diff(now() * 1_000) < 300_000));
    assert_eq!((two.stats().received, two.stats().messages_refused.total()), (3, 0));
    assert_eq!(one.max_message_size(), 1 << 20);
    // The largest message that is sent as it is, the smallest one whose payload is fetched, and the largest one of all.
    for length in [3_935, 3_936, 1 << 20] {
        one.broadcast(vec![7; length]).await.unwrap();
        assert_eq!(message(&mut heard).await.content.len(), length);
    }
    assert_eq!((two.stats().payloads_fetched, one.stats().payloads_served), (2, 2));
    let error = one.broadcast(vec![7; (1 << 20) + 1]).await.unwrap_err();
    assert_eq!(error.to_string(), "message: 1048577 bytes, the limit is 1048576 bytes");
    let error = one.broadcast_neighbors(vec![7; 3_936]).await.unwrap_err();
    assert_eq!(error.to_string(), "message: 3936 bytes, the limit is 3935 bytes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_is_joined_again_begins_a_later_session() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let listener = join_v2(&b).await;
    let mut heard = listener.subscribe();
    let mut before = 0;
    for _ in 0..3 {
        let topic = join_v2(&a).await;
        within(JOIN, topic.joined()).await.unwrap();
        topic.broadcast("hello").await.unwrap();
        let origin = message(&mut heard).await.origin.unwrap();
        assert!(origin.session > before && origin.number == 0, "{origin:?} after {before}");
        before = origin.session;
        topic.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn another_secret_is_another_topic_and_leaves_no_trace() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let one = join_v2(&a).await;
    let two = b.join(NAME, b"another secret", v2()).await.unwrap();
    assert_ne!(one.id(), two.id());
    until("both have published", async || one.stats().stores > 0 && two.stats().stores > 0).await;
    let error = two.joined_within(Duration::from_secs(3)).await.unwrap_err().to_string();
    assert!(error.contains("no record of another member was found"), "{error}");
    let refused = two.stats().records_refused;
    assert_eq!((two.stats().records_accepted, refused.total()), (0, 0), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_can_be_in_both_versions_of_a_topic_at_once() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let v1 = async |node: &Node| node.join(NAME, SECRET, version("v1")).await.unwrap();
    let old = [v1(&a).await, v1(&b).await];
    let new = [join_v2(&a).await, join_v2(&b).await];
    both_joined(&old[0], &old[1]).await;
    both_joined(&new[0], &new[1]).await;
    let (mut heard_old, mut heard_new) = (old[1].subscribe(), new[1].subscribe());
    old[0].broadcast("old").await.unwrap();
    new[0].broadcast("new").await.unwrap();
    let (old, new) = (message(&mut heard_old).await, message(&mut heard_new).await);
    assert_eq!((&old.content[..], old.origin), (&b"old"[..], None));
    assert_eq!((&new.content[..], new.origin.map(|origin| origin.author)), (&b"new"[..], Some(a.id())));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ticket_with_addresses_lets_in_without_a_dht() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let one = join_v2(&a).await;
    let ticket = one.ticket(true).unwrap();
    assert_eq!((ticket.name(), ticket.nodes().len()), (Some(NAME), 1));
    assert_eq!(one.ticket(false).unwrap().nodes(), []);
    drop(testnet);
    let received: Ticket = ticket.to_text().parse().unwrap();
    let two = b.join_ticket(&received, JoinOptions::default()).await.unwrap();
    both_joined(&one, &two).await;
    assert_eq!(two.ticket(false).unwrap(), one.ticket(false).unwrap());
    let mut heard = one.subscribe();
    two.broadcast("by ticket").await.unwrap();
    hear(&mut heard, b"by ticket").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_random_ticket_is_a_topic_of_its_own() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let ticket = Ticket::random();
    let one = a.join_ticket(&ticket, JoinOptions::default()).await.unwrap();
    let two = b.join_ticket(&ticket, JoinOptions::default()).await.unwrap();
    both_joined(&one, &two).await;
    let v1 = a.join(NAME, SECRET, version("v1")).await.unwrap();
    let error = v1.ticket(false).unwrap_err().to_string();
    assert_eq!(error, "protocol: v1, but only topics of v2 have tickets");
}

/// An outsider's stream to a member, beginning with these 32 bytes, and a request to be a neighbor. Returns whether the
/// member opens a stream in answer.
async fn is_answered(connection: &Connection, header: [u8; 32]) -> bool {
    /// iroh-gossip's request to join, without addresses.
    const JOIN: &[u8] = &[0, 0, 0, 3, 0, 0, 0];
    let mut stream = connection.open_uni().await.unwrap();
    stream.write_all(&[&32u32.to_be_bytes()[..], &header, JOIN].concat()).await.unwrap();
    let answer = tokio::time::timeout(Duration::from_secs(2), connection.accept_uni()).await;
    answer.is_ok_and(|stream| stream.is_ok())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outsider_that_knows_everything_but_the_secret_gets_no_answer() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let topic = join_v2(&a).await;
    let keys = TopicKeys::from_secret(NAME.as_bytes(), SECRET, None).unwrap();
    let other = TopicKeys::new(Root::random(), None);
    assert_eq!(keys.topic_id(), topic.id());
    let outsider = endpoint_on_loopback().bind().await.unwrap();
    let connection = outsider.connect(a.addr(), iroh_gossip::ALPN).await.unwrap();
    let second = outsider.connect(a.addr(), iroh_gossip::ALPN).await.unwrap();
    let (me, them) = (outsider.id(), a.id());
    let mine = |seconds| proof(&connection, &me, &keys, seconds);
    for (what, header) in [
        ("the topic id", keys.topic_id().hash()),
        ("the slot's target and noise", [7; 32]),
        ("another topic's proof", proof(&connection, &me, &other, now())),
        ("a proof of another connection", proof(&second, &me, &keys, now())),
        ("a proof of the other direction", proof(&connection, &them, &keys, now())),
        ("a proof of an hour ago", mine(now() - 3_600)),
    ] {
        assert!(!is_answered(&connection, header).await, "{what}");
        assert_eq!(topic.neighbors().len(), 0, "{what}");
    }
    // What iroh-gossip itself sends for this topic id.
    let program = own().await;
    let lookup = iroh::address_lookup::memory::MemoryLookup::new();
    lookup.add_endpoint_info(a.addr());
    program.endpoint.address_lookup().unwrap().add(lookup);
    let mut theirs = program.gossip.subscribe((*keys.topic_id()).into(), vec![a.id()]).await.unwrap();
    assert!(tokio::time::timeout(Duration::from_secs(3), theirs.joined()).await.is_err());
    // With the right proof the same stream is answered, so the refusals above mean something.
    assert!(is_answered(&connection, mine(now())).await);
    // All of it has kept no member out.
    let two = join_v2(&b).await;
    within(JOIN, two.joined()).await.unwrap();
}

struct Rotates(u8);

impl SecretRotation for Rotates {
    fn derive(&self, topic: [u8; 32], minute: u64, secret_hash: [u8; 32]) -> [u8; 32] {
        let mut secret = secret_hash;
        secret.iter_mut().zip(topic).for_each(|(byte, other)| *byte ^= other ^ self.0);
        secret.iter_mut().zip(minute.to_le_bytes()).for_each(|(byte, other)| *byte ^= other);
        secret
    }

    fn identity(&self) -> Option<u128> {
        Some(self.0.into())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_lacks_the_secret_of_the_rotation_finds_and_hears_nothing() {
    let testnet = Testnet::new().unwrap();
    let (a, b, former) = (node(&testnet).await, node(&testnet).await, node(&testnet).await);
    let rotated = || v2().rotation(RotationHandle::new(Rotates(1)));
    let one = a.join(NAME, SECRET, rotated()).await.unwrap();
    let two = b.join(NAME, SECRET, rotated()).await.unwrap();
    both_joined(&one, &two).await;
    let out = former.join(NAME, SECRET, v2().rotation(RotationHandle::new(Rotates(2)))).await.unwrap();
    let mut heard = out.subscribe();
    // The former member knows where they are, and they are made to dial it as well.
    out.join_peers([a.addr(), b.addr()]).await.unwrap();
    one.join_peers([former.addr()]).await.unwrap();
    for n in 0..20u8 {
        one.broadcast(vec![n]).await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(!out.is_joined() && !one.neighbors().contains(&former.id()));
    let events: Vec<Event> = std::iter::from_fn(|| heard.try_next()).collect();
    assert!(!events.iter().any(|event| matches!(event, Event::Received(_) | Event::NeighborUp(_))), "{events:?}");
    assert_eq!((out.stats().records_accepted, out.stats().received), (0, 0));

    let again = a.join(NAME, SECRET, rotated()).await.unwrap();
    assert_eq!(again.instance(), one.instance(), "the same rotation, made anew");
    let error = a.join(NAME, SECRET, v2()).await.unwrap_err().to_string();
    assert_eq!(error, "rotation: the topic is open on this node with another one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_blocks_the_slot_keeps_nobody_out() {
    let testnet = Testnet::new().unwrap();
    let keys = TopicKeys::from_secret(NAME.as_bytes(), SECRET, None).unwrap();
    let slot = keys.period(Period::at(now())).slot().signing_key().clone();
    let dht = Dht::new(&testnet.dht_config());
    dht.put_mutable(slot, None, b"blocked".to_vec(), i64::MAX).await.unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let (one, two) = (join_v2(&a).await, join_v2(&b).await);
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    assert!(one.stats().records_refused.total() + two.stats().records_refused.total() > 0, "they saw the block");
    let late: EndpointAddr = a.addr();
    assert!(two.neighbors().contains(&late.id));
}

/// iroh-gossip's message with this content to the whole swarm.
fn gossip(content: &[u8]) -> Vec<u8> {
    let length = [content.len() as u8 | 0x80, (content.len() >> 7) as u8];
    [&[1, 0][..], blake3::hash(content).as_bytes(), &length, content, &[0, 0]].concat()
}

async fn frame(stream: &mut RecvStream) -> Option<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await.ok()?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame).await.ok()?;
    Some(frame)
}

const GET_PAYLOAD: u8 = 1;

/// Answers a question about a payload. It has the right hashes of some, claims to have every piece, and sends noise. About
/// others it says nothing, or nonsense.
async fn lie(known: &[(Detached, Vec<u8>)], mut send: SendStream, mut receive: RecvStream) -> Option<()> {
    let framed = |content: &[u8]| [&(content.len() as u32).to_be_bytes(), content].concat();
    frame(&mut receive).await?;
    let (GET_PAYLOAD, wanted) = postcard::from_bytes::<(u8, Detached)>(&frame(&mut receive).await?).ok()? else {
        return None;
    };
    let answer = match known.iter().find(|(payload, _)| payload.root == wanted.root) {
        Some((payload, hashes)) => {
            let offers = Part::Offers((0..payload.pieces() as u32).collect()).to_bytes();
            [framed(hashes), framed(&offers)].concat()
        }
        None if wanted.root[0] % 2 == 0 => framed(b"nonsense"),
        None => Vec::new(),
    };
    send.write_all(&answer).await.ok()?;
    let wanted = frame(&mut receive).await?;
    let number = u32::from_le_bytes(*wanted.first_chunk()?);
    send.write_all(&framed(&Part::Piece(number, vec![7; Detached::PIECE].into()).to_bytes())).await.ok()?;
    std::future::pending().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lies_about_payloads_holds_up_nobody_else() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let (one, two) = (join_v2(&a).await, join_v2(&b).await);
    both_joined(&one, &two).await;
    let mut heard = two.subscribe();
    let content: Vec<u8> = (0..1 << 18).flat_map(u32::to_le_bytes).collect();
    let liar = Liar::to(&b, 1 << 20).await;
    let mut stream = liar.stream("v2", NAME).await;
    say(&mut stream, JOIN_MESSAGE).await;
    until("the liar is a neighbor", async || two.neighbors().contains(&liar.endpoint.id())).await;
    // It knows what the other one is about to say, and payloads of its own, of which it has the hashes alone.
    let [said, own] = [&content[..], &[1; 50_000]].map(Detached::of);
    let (connection, known) = (liar.connection.clone(), vec![said.clone(), own.clone()]);
    let lies = tokio::spawn(async move {
        while let Ok((send, receive)) = connection.accept_bi().await {
            let known = known.clone();
            tokio::spawn(async move { lie(&known, send, receive).await });
        }
    });
    let key = SigningKey::from_bytes(&liar.endpoint.secret_key().to_bytes());
    let mut author = Author::new(*two.id(), key, true, now() * 1_000, None);
    let [nobody, noise] = [[3; 32], [4; 32]].map(|root| Detached { root, length: 100_000 });
    let longer = Detached { length: 60_000, ..own.0 };
    let none = Detached { length: 0, ..own.0 };
    let endless = Detached { length: u64::MAX, ..own.0 };
    // The others must not take this for the other one's payload.
    let shorter = Detached { length: said.0.length - 1, ..said.0 };
    for payload in [own.0, longer, none, endless, nobody, noise, shorter] {
        say(&mut stream, &gossip(&author.say_detached(&payload, now() * 1_000))).await;
    }
    let (mut missed, mut came) = (0, 0);
    for n in 0..20u8 {
        one.broadcast(vec![n]).await.unwrap();
    }
    one.broadcast(content.clone()).await.unwrap();
    while (came, missed) != (21, 7) {
        let event = within(60, heard.next()).await.expect("the topic is open");
        match event {
            Event::Received(message) if came < 20 => assert_eq!(message.content[..], [came]),
            Event::Received(message) => assert!(came == 20 && message.content == content),
            Event::Missed { author, count, .. } => {
                assert_eq!(author, liar.endpoint.id());
                missed += count;
                continue;
            }
            _ => continue,
        }
        came += 1;
        // These are given up after 10 s at the earliest.
        assert_eq!(missed, 0, "message {came} has waited for the liar's payloads");
    }
    assert_eq!((missed, two.stats().missed), (7, 7));
    lies.abort();
}
