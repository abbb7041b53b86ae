use std::{
    collections::VecDeque,
    future::pending,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::future::join_all;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A relay at which only peer 0 answers.
#[derive(Default)]
struct Relay {
    refuses: bool,
    is_cut_off: bool,
    attempts: usize,
    pings: usize,
    inbox: VecDeque<RelayToClientMsg>,
}

struct Connection(Arc<Mutex<Relay>>);

impl Stream for Connection {
    type Item = Result<RelayToClientMsg, Fault>;

    /// It needs no waker, since each message answers one of the same task.
    fn poll_next(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.lock().unwrap().inbox.pop_front().map_or(Poll::Pending, |message| Poll::Ready(Some(Ok(message))))
    }
}

impl Sink<ClientToRelayMsg> for Connection {
    type Error = Fault;

    fn start_send(self: Pin<&mut Self>, message: ClientToRelayMsg) -> Result<(), Fault> {
        let mut relay = self.0.lock().unwrap();
        match message {
            _ if relay.is_cut_off => {}
            ClientToRelayMsg::Ping(data) => relay.inbox.push_back(RelayToClientMsg::Pong(data)),
            ClientToRelayMsg::Datagrams { dst_endpoint_id, datagrams } if dst_endpoint_id == peer(0) => {
                relay.inbox.push_back(RelayToClientMsg::Datagrams { remote_endpoint_id: dst_endpoint_id, datagrams });
            }
            _ => relay.pings += 1,
        }
        Ok(())
    }

    fn poll_ready(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Fault>> {
        Poll::Ready(Ok(()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Fault>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Fault>> {
        Poll::Ready(Ok(()))
    }
}

fn peer(number: u8) -> EndpointId {
    iroh::SecretKey::from_bytes(&[number; 32]).public()
}

/// Pings the peers 0 to 40, which begin 10 ms apart. Each gives up after 30 s.
async fn ping_all(pings: &RelayPings, relay: &Arc<Mutex<Relay>>) -> Vec<Option<Result<(), Fault>>> {
    let ping = async |number: u8| {
        sleep(SECOND / 100 * u32::from(40 - number)).await;
        let relay = relay.clone();
        let connect = async move {
            relay.lock().unwrap().attempts += 1;
            if relay.lock().unwrap().refuses { Err(Fault::Refused) } else { Ok(Connection(relay)) }
        };
        let url = "https://relay.example".parse().unwrap();
        timeout(30 * SECOND, pings.clone().ping(url, peer(number), connect, pending())).await.ok()
    };
    join_all((0..=40).map(ping)).await
}

#[tokio::test(start_paused = true)]
async fn silent_peers_share_a_connection_and_are_pinged_ever_more_rarely() {
    let pings = RelayPings::default();
    let relay = Arc::default();
    let outcomes = ping_all(&pings, &relay).await;
    assert_eq!(outcomes[0], Some(Ok(())));
    assert_eq!(outcomes[1..], vec![None; 40]);
    sleep(5 * SECOND).await;
    let relay = Arc::into_inner(relay).expect("the connection is closed").into_inner().unwrap();
    assert_eq!(relay.attempts, 1);
    assert_eq!(relay.pings, 40 * 18);
}

#[tokio::test(start_paused = true)]
async fn a_failed_connection_fails_all_pings_and_is_replaced() {
    let cases = [
        (Relay { refuses: true, ..Relay::default() }, Fault::Refused),
        (Relay { is_cut_off: true, ..Relay::default() }, silent()),
    ];
    for (relay, fault) in cases {
        let pings = RelayPings::default();
        let relay = Arc::new(Mutex::new(relay));
        assert_eq!(ping_all(&pings, &relay).await, vec![Some(Err(fault)); 41]);
        assert_eq!(relay.lock().unwrap().attempts, 1);
        sleep(SECOND).await;
        assert_eq!(ping_all(&pings, &Arc::default()).await[0], Some(Ok(())));
    }
}
