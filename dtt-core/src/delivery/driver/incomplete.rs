//! Messages that wait for their payloads.

use std::collections::hash_map::Entry;

use bytes::Bytes;
use futures_util::FutureExt;
use iroh::EndpointId;
use tokio_util::sync::CancellationToken;

use super::DeliveryDriver;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        time::Instant,
    },
    delivery::{
        control::GetPayload,
        payloads::source::Providers,
        replica::{Arrival, Verified},
        timers,
    },
    peers::Response,
};

/// Payloads of one author, and of all, that may wait to be fetched. Those of one author are fetched a few at a time, so
/// that no other author waits for what does not exist.
const MAX_WAITING: usize = 3 * MAX_WAITING_OF_ONE;
const MAX_WAITING_OF_ONE: usize = 4096;

impl DeliveryDriver {
    pub(crate) fn end_fetch(&mut self, number: u64, content: Option<Bytes>) {
        let Some((incomplete, _)) = self.incomplete.remove(&number) else { return };
        if let Entry::Occupied(mut count) = self.incomplete_of.entry(incomplete.id.author) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        self.fetched(incomplete, content);
    }

    /// The payload of a message has come, or cannot be had.
    pub(super) fn fetched(&self, message: Verified, content: Option<Bytes>) {
        self.apply(|replica| match content {
            Some(content) => _ = replica.receive(&message.complete(content), Arrival::Payload),
            None => replica.payload_failed(message.id, message.number, *message.message.delivered_from.as_bytes()),
        });
    }

    /// A payload that came in a response ends an open fetch of it, which would hide this node's copy from those who ask.
    pub(super) fn cache_payload(&self, id: SessionId, number: u64, content: &Bytes) {
        let is_same = |(other, _): &(Verified, _)| (other.id, other.number) == (id, number);
        if self.incomplete_of.contains_key(&id.author) && self.incomplete.values().any(is_same) {
            self.delivery.payloads.load(content);
        }
    }

    /// Gives up the last payload of the author with the most, if that is more than `waiting`. So nobody takes all the room.
    fn make_room(&mut self, waiting: usize) -> bool {
        let most = self.incomplete_of.iter().map(|(author, count)| (*count, *author)).max();
        let Some((_, author)) = most.filter(|(count, _)| *count > waiting + 1) else { return false };
        let last = self.incomplete.iter().rev().find(|(_, (incomplete, _))| incomplete.id.author == author);
        last.map(|(number, _)| *number).into_iter().for_each(|last| self.end_fetch(last, None));
        true
    }

    /// Fetches a payload, after a pause at the earliest, from the node that delivered the message, and from other neighbors.
    pub(crate) fn fetch(&mut self, incomplete: Verified) {
        let (delivery, control, dht) = (self.delivery.clone(), self.control.clone(), self.dht.clone());
        let (author, id) = (incomplete.id.author, (incomplete.id, incomplete.number));
        let waiting = self.incomplete_of.get(&author).copied().unwrap_or(0);
        let has_room = self.incomplete.len() < MAX_WAITING || self.make_room(waiting);
        if waiting >= MAX_WAITING_OF_ONE || !has_room {
            return self.fetched(incomplete, None);
        }
        let (first, Some(payload), number) = (incomplete.message.delivered_from, incomplete.payload, self.fetches)
        else {
            return;
        };
        let author_id = incomplete.message.origin.map(|origin| origin.author).filter(|id| *id != control.id());
        self.fetches += 1;
        *self.incomplete_of.entry(author).or_default() += 1;
        let stop = CancellationToken::new();
        self.incomplete.insert(number, (incomplete, stop.clone().drop_guard()));
        if self.delivery.membership.is_paused() {
            return;
        }
        let gossip = self.gossip.clone();
        let fetch = async move {
            let begin = Instant::now();
            let around = || {
                let mut neighbors = delivery.membership.neighbors();
                neighbors
                    .retain(|peer| *peer.as_bytes() == author || !delivery.membership.kind_of(peer).is_leaf());
                // Without any neighbor, this node may be offline: the fetching waits.
                let first = Some(first).filter(|first| neighbors.remove(first) || !neighbors.is_empty());
                let mut neighbors: Vec<_> = first.into_iter().chain(neighbors).map(|peer| *peer.as_bytes()).collect();
                if !neighbors.is_empty() && begin.elapsed() > timers::PAYLOAD_FAR_WAIT {
                    let keepers = delivery.replica().keepers().into_iter();
                    neighbors.extend(keepers.filter(|keeper| !neighbors.contains(keeper)).collect::<Vec<_>>());
                }
                Providers {
                    neighbors,
                    author: author_id.map(|_| author),
                    is_own: author == *control.id().as_bytes(),
                    author_is_responsive: author_id.is_some_and(|author| control.peers.is_responsive(&author)),
                    author_left: control.auth.has_left(&author),
                    is_online: dht.is_reached(),
                    is_stored: delivery.log.iter().any(|log| log.index(|held| held.contains(&id.0, id.1))),
                }
            };
            let ask = |peer: PeerId, more| {
                if peer == author {
                    super::locate(&delivery, &gossip, &peer);
                }
                let control = control.clone();
                async move {
                    control
                        .call(EndpointId::from_bytes(&peer).ok()?, &GetPayload(payload), Some(more))
                        .await
                        .ok()
                        .map(Response::frames)
                }
            };
            delivery.payloads.fetch(author, payload, around, ask).await
        };
        let fetch = async move { (number, stop.run_until_cancelled_owned(fetch).await.flatten()) };
        self.payloads.push(fetch.boxed());
    }
}
