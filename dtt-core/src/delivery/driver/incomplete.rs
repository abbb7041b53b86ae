//! Messages that wait for their payloads.

use std::{
    collections::hash_map::Entry,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt};
use iroh::EndpointId;
use tokio_util::sync::CancellationToken;

use super::DeliveryDriver;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        silence::ByteProgress,
        sync::Unpoisoned,
        time::Instant,
    },
    delivery::{
        control::GetPayload,
        replica::{Arrival, Download, Progress, Stop, Verified},
    },
    stats::Counter,
    wire::v2::Part,
};

/// Payloads of one author, and of all, that may wait to be fetched. Those of one author are fetched a few at a time, so
/// that no other author waits for what does not exist.
const MAX_WAITING: usize = 3 * MAX_WAITING_OF_ONE;
const MAX_WAITING_OF_ONE: usize = 4096;

impl DeliveryDriver {
    pub(crate) fn end_fetch(&mut self, number: u64, content: Result<Bytes, Stop>) {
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
    pub(super) fn fetched(&self, message: Verified, content: Result<Bytes, Stop>) {
        self.apply(|replica| match content {
            Ok(content) => _ = replica.receive(&message.complete(content), Arrival::Payload),
            Err(Stop::Postponed) => replica.payload_postponed(message.id, message.number),
            Err(Stop::Failed) => {
                replica.payload_failed(message.id, message.number, *message.message.delivered_from.as_bytes())
            }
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
        if let Some((&serial, _)) = last {
            self.end_fetch(serial, Err(Stop::Failed));
        }
        true
    }

    /// Fetches a payload, after a pause at the earliest.
    pub(crate) fn fetch(&mut self, incomplete: Verified) {
        let Verified { id, number, payload: Some(payload), .. } = incomplete else { return };
        let waiting = self.incomplete_of.get(&id.author).copied().unwrap_or(0);
        let has_room = self.incomplete.len() < MAX_WAITING || self.make_room(waiting);
        if waiting >= MAX_WAITING_OF_ONE || !has_room {
            return self.fetched(incomplete, Err(Stop::Failed));
        }

        let source = *incomplete.message.delivered_from.as_bytes();
        let serial = self.fetches;
        self.fetches += 1;
        *self.incomplete_of.entry(id.author).or_default() += 1;
        let token = CancellationToken::new();
        self.incomplete.insert(serial, (incomplete, token.clone().drop_guard()));
        if self.delivery.membership.is_paused() {
            return;
        }

        let delivery = self.delivery.clone();
        let control = self.control.clone();
        let dht = self.dht.clone();
        let fetch = async move {
            let control = &control;
            let counters = &[delivery.received_bytes.clone(), Arc::default()];
            // Each new request brings hashes and offers again, even from a peer that has no piece to add.
            let other_bytes = &Arc::new(Counter::default());
            // The count of the pieces' bytes at the last progress, and the time of that.
            let last_bytes = Mutex::new((ByteProgress::default(), None));
            let plan = |progress: &Progress| {
                let has_author_left = control.auth.has_left(&id.author);
                let (counted, counted_at) = &mut *last_bytes.lock().unpoisoned();
                let piece_bytes = counters[1].get().saturating_sub(other_bytes.get());
                if counted.advances(piece_bytes) {
                    *counted_at = Some(Instant::now());
                }

                let silent_for = counted_at.map(|at| at.elapsed());
                let download =
                    Download { id, number, source, has_author_left, is_online: dht.is_reached(), silent_for };
                delivery.update(|replica| replica.plan_download(&download, progress))
            };
            let request = |peer: PeerId, more| async move {
                let peer = EndpointId::from_bytes(&peer).ok()?;
                let response = control.call_counted(peer, &GetPayload(payload), Some(more), counters.to_vec()).await;
                let other_bytes = other_bytes.clone();
                let count = move |(index, frame): (usize, Bytes)| {
                    let is_piece = index > 0 && matches!(Part::from_bytes(&frame), Some(Part::Piece(..)));
                    if !is_piece {
                        other_bytes.add(frame.len() as u64);
                    }
                    frame
                };
                Some(response.ok()?.frames_unless_lost().await?.enumerate().map(count).boxed())
            };
            let result = token.run_until_cancelled(delivery.payloads.fetch((id, number), payload, plan, request)).await;
            (serial, result.unwrap_or(Err(Stop::Postponed)))
        };
        self.payloads.push(fetch.boxed());
    }
}
