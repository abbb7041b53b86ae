//! A member that others cannot dial keeps a connection to one that they can, and names it in its presence record. So they need no common
//! neighbor to reach it. This lasts as long as somebody wants the topic's presence records.

use std::collections::BTreeSet;

use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;

use super::tunneling::{self, Tunnel, until, without_tunnel};
use crate::{
    base::time::{Instant, sleep},
    peers::{manager::Peers, routes::Route, stream_auth::StreamAuth, timers},
    wire::v2::{BehindNat, Forwarding},
};

/// The NAT status for the node's presence record, whenever it may have changed. The stream yields nothing until a NAT is detected.
pub(crate) fn follow(peers: Peers, auth: StreamAuth) -> BoxStream<'static, Option<BehindNat>> {
    let reservation = Reservation { peers, auth, held: None, refused: BTreeSet::new(), since: Instant::now() };
    let next = |(mut reservation, has_yielded): (Reservation, bool)| async move {
        reservation.peers.nat()?.is_there().await;
        if has_yielded {
            reservation.advance().await;
        }
        let forwarder = reservation.held.as_ref().map(|held| *held.forwarder.as_bytes());
        Some((reservation.peers.is_unreachable().then_some(BehindNat { forwarder }), (reservation, true)))
    };
    stream::unfold((reservation, false), next).boxed()
}

struct Reservation {
    peers: Peers,
    auth: StreamAuth,
    held: Option<Tunnel>,
    refused: BTreeSet<EndpointId>,
    /// When `refused` was last cleared.
    since: Instant,
}

impl Reservation {
    /// Waits until the present one ends, and asks one member for the next.
    async fn advance(&mut self) {
        let peers = &self.peers;
        let routes = self.auth.routes();
        let last = self.held.as_ref().map(|held| held.forwarder);

        if let Some(Tunnel { forwarder, send, mut frames }) = self.held.take() {
            let _used = peers.usage().using(forwarder);
            let is_useless = || {
                peers.probe(&forwarder, timers::RESERVATION_BACKOFF);
                routes.to(&forwarder) != Route::Direct || peers.is_gone(&forwarder) || !peers.is_unreachable()
            };
            let ended = async {
                tokio::select! {
                    biased;
                    () = until(is_useless) => {}
                    _ = frames.next() => {}
                }
                // The streams would keep the sockets of a suspended node bound during the pause.
                drop((send, frames));
            };
            tokio::join!(ended, sleep(timers::TUNNEL_CHECK_INTERVAL));
        } else {
            sleep(timers::TUNNEL_CHECK_INTERVAL / 4).await;
        }
        peers.endpoint().mode().resumed().await;

        let mut members = routes.forwarders();
        members.retain(|(_, route)| *route == Route::Direct);
        if self.since.elapsed() >= timers::RESERVATION_BACKOFF
            && members.iter().all(|(member, _)| self.refused.contains(member))
        {
            self.refused = BTreeSet::new();
            self.since = Instant::now();
        }

        let members = members.into_iter().map(|(member, _)| member).filter(|member| !self.refused.contains(member));
        let best = members.min_by_key(|member| (without_tunnel(peers, member).is_none(), Some(*member) != last));
        if let Some(member) = best.filter(|_| peers.is_unreachable()) {
            self.held = tunneling::request_forwarding(peers, member, &self.auth, Forwarding::Reserve).await;
            if self.held.is_none() {
                self.refused.insert(member);
            }
        }
    }
}
