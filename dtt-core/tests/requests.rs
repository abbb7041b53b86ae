//! Requests of one member to another one, on real sockets.

mod common;

use std::time::Duration;

use common::*;
use dtt_core::{ErrorKind, JoinOptions, Node, Requests, Testnet, Ticket, Topic};
use futures_util::{FutureExt, future::join_all};

/// A member that does not answer is given up after this.
const SOON: Duration = Duration::from_millis(300);
/// No request that is answered takes this long.
const LONG: Duration = Duration::from_secs(180);

async fn join(node: &Node) -> Topic {
    node.join("requests", SECRET, JoinOptions::default()).await.unwrap()
}

/// Two members that are neighbors.
async fn pair(testnet: &Testnet) -> [(Node, Topic); 2] {
    let (a, b) = (node(testnet).await, node(testnet).await);
    let (one, two) = (join(&a).await, join(&b).await);
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    [(a, one), (b, two)]
}

/// Answers each request with its own content.
fn echo(mut requests: Requests) {
    tokio::spawn(async move {
        while let Some(request) = requests.next().await {
            // The member may have given up.
            let _ = request.answer(request.content.clone());
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn one_member_alone_gets_a_request_and_answers() {
    let testnet = Testnet::new().unwrap();
    let [(a, one), (b, two)] = pair(&testnet).await;
    let c = node(&testnet).await;
    let three = join(&c).await;
    within(JOIN, three.joined()).await.unwrap();
    let (mut his, mut hers) = (two.requests().unwrap(), three.requests().unwrap());
    let answers = async {
        let request = his.next().await.unwrap();
        assert_eq!((request.author, &request.content[..], request.is_open()), (a.id(), &b"which?"[..], true));
        request.answer("this one").unwrap();
        assert_eq!(request.answer("or that one").unwrap_err().kind(), ErrorKind::Closed, "the first answer counts");
        assert!(!request.is_open());
    };
    let (answer, ()) = within(JOIN, async { tokio::join!(one.request(b.id(), "which?", LONG), answers) }).await;
    assert_eq!(answer.unwrap(), "this one");
    assert!(hers.next().now_or_never().is_none(), "a request is for one member");

    echo(his);
    for length in [0, 1, (1 << 18) - 1, 1 << 18, (1 << 18) + 1, 1 << 20] {
        let content = vec![length as u8; length];
        assert_eq!(one.request(b.id(), content.clone(), LONG).await.unwrap(), content, "{length} bytes");
    }
    let error = one.request(b.id(), vec![0; (1 << 20) + 1], LONG).await.unwrap_err();
    assert_eq!(error.to_string(), "message: 1048577 bytes, the limit is 1048576 bytes");
    // More than a connection has room for.
    let many = (0..200u32).map(|n| one.request(b.id(), n.to_le_bytes().to_vec(), LONG));
    for (n, answer) in within(JOIN, join_all(many)).await.into_iter().enumerate() {
        assert_eq!(answer.unwrap(), (n as u32).to_le_bytes()[..]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_reason_for_no_answer_is_an_error_of_its_own() {
    let testnet = Testnet::new().unwrap();
    let [(a, one), (b, two)] = pair(&testnet).await;
    let kind = async |content: &'static str, limit| one.request(b.id(), content, limit).await.unwrap_err();

    assert_eq!(kind("nobody takes it", LONG).await.kind(), ErrorKind::Unsupported);
    let (mut elsewhere, mut requests) = (two.requests().unwrap(), two.requests().unwrap());
    assert!(elsewhere.next().await.is_none() && !elsewhere.is_closed(), "the last one takes them");
    let refuses = async { requests.next().await.unwrap().refuse("it is late") };
    let (error, refused) = tokio::join!(kind("refused", LONG), refuses);
    refused.unwrap();
    assert_eq!(
        (error.kind(), error.to_string()),
        (ErrorKind::Refused, "the member refuses the request: it is late".into())
    );
    let (error, _) = tokio::join!(kind("dropped", LONG), async { drop(requests.next().await) });
    assert_eq!(error.to_string(), "the member refuses the request: the program gave no answer");

    assert_eq!(kind("too slow", SOON).await.kind(), ErrorKind::Timeout);
    let late = within(JOIN, requests.next()).await.unwrap();
    until("the member gives up", async || !late.is_open()).await;
    assert_eq!(late.answer("now").unwrap_err().kind(), ErrorKind::Closed, "nobody waits anymore");

    let error = one.request(a.id(), "myself", LONG).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidArgument);
    let v1 = a.join("old", SECRET, version("v1")).await.unwrap();
    assert_eq!(v1.request(b.id(), "v1", LONG).await.unwrap_err().kind(), ErrorKind::InvalidArgument);
    assert_eq!(v1.requests().unwrap_err().kind(), ErrorKind::InvalidArgument);

    // A handler may close its topic.
    let closes = async {
        let request = requests.next().await.unwrap();
        two.close().await;
        drop(request);
        assert!(requests.next().await.is_none() && requests.is_closed(), "the requests end with the topic");
    };
    let (error, ()) = within(JOIN, async { tokio::join!(kind("closes", LONG), closes) }).await;
    assert_eq!(error.kind(), ErrorKind::Lost, "{error}");
    assert_eq!(kind("has left", LONG).await.kind(), ErrorKind::NotAMember);
    b.close().await;
    assert_eq!(kind("is gone", LONG).await.kind(), ErrorKind::NotAMember);
    one.close().await;
    assert_eq!(kind("after the end", LONG).await.kind(), ErrorKind::Closed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_program_holds_up_nobody_and_has_a_bounded_number_of_requests() {
    let testnet = Testnet::new().unwrap();
    let [(a, one), (b, two)] = pair(&testnet).await;
    let mut requests = two.requests().unwrap();
    echo(one.requests().unwrap());
    // Nobody answers these, and messages go on.
    let waiting = join_all((0..100).map(|_| one.request(b.id(), "slow", SOON * 4)));
    let talks = async {
        let mut heard = one.subscribe();
        two.broadcast("meanwhile").await.unwrap();
        hear(&mut heard, b"meanwhile").await;
        assert_eq!(two.request(a.id(), "and back", LONG).await.unwrap(), "and back");
    };
    let (errors, ()) = tokio::join!(waiting, talks);
    assert!(errors.iter().all(|error| error.as_ref().unwrap_err().kind() == ErrorKind::Timeout));
    let waiting: Vec<_> = std::iter::from_fn(|| requests.next().now_or_never().flatten()).collect();
    assert!(waiting.len() <= 64, "{} requests of one member wait", waiting.len());
    until("the member gives up", async || waiting.iter().all(|request| !request.is_open())).await;
    drop(waiting);
    // There is room again.
    echo(requests);
    assert_eq!(one.request(b.id(), "quick", LONG).await.unwrap(), "quick");
}

/// Presence holds a stream for each topic, and so does each open request. The limit on streams is QUIC's, which is not simulated.
#[tokio::test(flavor = "multi_thread")]
async fn many_topics_with_presence_and_open_requests_leave_streams_for_all() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let open = async |_| {
        let one = a.join_ticket(&Ticket::random(), JoinOptions::default()).await.unwrap();
        let ticket = one.ticket(false).unwrap().with_nodes([a.addr()]).unwrap();
        let two = b.join_ticket(&ticket, JoinOptions::default()).await.unwrap();
        let is_listed = async || one.members().await.unwrap().iter().any(|member| member.since.is_some());
        two.joined().await.unwrap();
        until("the other one is listed with its record", is_listed).await;
        let (mut requests, asker, member) = (two.requests().unwrap(), one.clone(), b.id());
        let answer = tokio::spawn(async move { asker.request(member, "", LONG).await });
        (one, two, requests.next().await.unwrap(), answer)
    };
    let topics = within(JOIN, join_all((0..70).map(open))).await;
    let (one, two, ..) = &topics[0];
    let mut heard = two.subscribe();
    one.broadcast(vec![7; 10_000]).await.unwrap();
    hear(&mut heard, &[7; 10_000]).await;
    for (_one, _two, request, answer) in topics {
        request.answer("done").unwrap();
        assert_eq!(answer.await.unwrap().unwrap(), "done");
    }
}
