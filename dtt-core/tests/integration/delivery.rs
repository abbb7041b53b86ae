//! Who is answered, and how much, on raw QUIC streams.

use std::time::Instant;

use dtt_core::{DeliveryConfig, JoinOptions, Node, Testnet, Topic, TopicConfig, wire::v2::Detached};
use iroh::endpoint::Connection;

use crate::common::{liar::Liar, *};

const NAME: &str = "delivery";
const GET_PAYLOAD: u8 = 1;
const KEEP_OPEN: u8 = 5;
const WANT: u8 = 8;

fn options(delivery: dtt_core::DeliveryConfigBuilder, testnet: &Testnet) -> JoinOptions {
    let config = TopicConfig::builder().dht_config(testnet.dht_config()).delivery(delivery.build()).build();
    JoinOptions::default().config(config)
}

async fn member(testnet: &Testnet, delivery: dtt_core::DeliveryConfigBuilder) -> (Node, Topic) {
    let node = node(testnet).await;
    let topic = node.join(NAME, SECRET, options(delivery, testnet)).await.unwrap();
    (node, topic)
}

/// Asks a member by its own protocol. Returns the frames of the answer, or `None` if the stream was refused.
async fn ask(connection: &Connection, header: &[u8], question: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (mut send, mut receive) = connection.open_bi().await.unwrap();
    liar::say(&mut send, header).await;
    // The other side may have refused the stream by now.
    let length = (question.len() as u32).to_be_bytes();
    let _ = send.write_all(&[&length[..], question].concat()).await;
    let _ = send.finish();
    let answer = receive.read_to_end(64 << 20).await.ok()?;
    let (mut frames, mut rest) = (Vec::new(), &answer[..]);
    while let Some((length, more)) = rest.split_first_chunk::<4>() {
        let (frame, more) = more.split_at(u32::from_be_bytes(*length) as usize);
        frames.push(frame.to_vec());
        rest = more;
    }
    Some(frames)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outsider_gets_no_answer_and_a_greedy_member_not_too_many() {
    let testnet = Testnet::new().unwrap();
    let (a, one) = member(&testnet, DeliveryConfig::builder().log_size(4 << 20)).await;
    let (_b, two) = member(&testnet, DeliveryConfig::builder()).await;
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    let first = one.post(vec![7; 3000]).await.unwrap();
    for _ in 1..1000 {
        one.broadcast(vec![7; 3000]).await.unwrap();
    }
    let session = (*first.author.as_bytes(), first.session, true);
    let everything = vec![(session, vec![(0u64, 1000u64)])];
    // It takes no payloads, has no partial downloads, and sets no limit.
    let question = postcard::to_vec(&(WANT, everything, [0u8; 3])).unwrap();
    let liar = Liar::to(&a, 1 << 20).await;
    assert_eq!(ask(&liar.connection, &[7; 32], &question).await, None, "an outsider");
    assert_eq!(ask(&liar.connection, &one.id().hash(), &question).await, None, "one that knows the topic's id");
    let header = liar.header("v2", NAME);
    assert_eq!(ask(&liar.connection, &header, b"what?").await, None, "no question");
    assert_eq!(ask(&liar.connection, &header, &vec![0; 16 * 1024 + 1]).await, None, "too long");
    let mut envelopes = ask(&liar.connection, &header, &question).await.expect("a member is answered");
    envelopes.retain(|frame| !frame.is_empty());
    assert_eq!((envelopes.len(), envelopes[0].len()), (1000, 3122));
    let (mut all, start) = (0, Instant::now());
    for _ in 0..10 {
        // A response beyond the budget is reset.
        let frames = ask(&liar.connection, &header, &question).await.unwrap_or_default();
        all += frames.iter().map(Vec::len).sum::<usize>();
    }
    // A member may get 16 MiB and the log at once, and 1 MiB more each second. Without a limit it would be 31 MB.
    let most = (20 << 20) + (start.elapsed().as_secs() as usize + 1) * (1 << 20);
    assert!(all <= most, "{all} bytes, {most} are allowed");
    // Nobody has this payload.
    let question = postcard::to_vec(&(GET_PAYLOAD, Detached { root: [7; 32], length: 5_000 })).unwrap();
    assert_eq!(ask(&liar.connection, &header, &question).await, Some(vec![]));
    // The others are served as before.
    let mut events = two.subscribe();
    one.broadcast("still here").await.unwrap();
    hear(&mut events, b"still here").await;
}

/// A node of 0.1.12 sends request 5 on an idle connection. It sends requests 0 and 4 after a reset, to learn whether the member is older.
#[tokio::test(flavor = "multi_thread")]
async fn request_5_is_answered_and_requests_0_and_4_are_reset() {
    let testnet = Testnet::new().unwrap();
    let (node, _topic) = member(&testnet, DeliveryConfig::builder()).await;
    let peer = Liar::to(&node, 1 << 20).await;
    let header = peer.header("v2", NAME);

    let keep_open = [&[KEEP_OPEN][..], &[0; 34]].concat();
    assert_eq!(ask(&peer.connection, &header, &keep_open).await, Some(vec![vec![0]]));
    assert_eq!(ask(&peer.connection, &header, &[0; 6]).await, None);
    assert_eq!(ask(&peer.connection, &header, &[4, 0]).await, None);
}
