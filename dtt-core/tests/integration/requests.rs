//! Requests and QUIC's limit on streams. `lab/delivery/tests/service` has the rest about requests.

use std::time::Duration;

use dtt_core::{JoinOptions, Testnet, Ticket};
use futures_util::future::join_all;

use crate::common::*;

/// No request that is answered takes this long.
const LONG: Duration = Duration::from_secs(180);

/// Presence holds a stream for each topic, and so does each open request.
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
