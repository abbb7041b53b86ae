//! A removed writer's messages that its manifest does not name. Their holder keeps them, and gives them to nobody but the owner, who may
//! still add them to the manifest.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;

use super::{gate::Standing, replica::Replica, service::Delivery};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
    },
    peers::{Control, ResponseBody, StreamError},
    wire::v2::{
        Envelope,
        replication::{Envelopes, Frame, GetVoided, Have},
    },
};

impl Delivery {
    /// Whether a message that this node holds may be sent. If it may not, the Haves stop offering it.
    pub(super) fn may_offer(&self, envelope: &Bytes) -> bool {
        let is_void = self.is_void(envelope);
        if is_void {
            self.update(|replica| self.classify(replica, envelope));
        }
        !is_void
    }

    /// Sorts this node's messages of a removed writer by the present manifest. It ends early if the log cannot be read.
    pub(crate) async fn find_voided(&self, author: PeerId) {
        let mut batches = self.held_of(author).await;
        while let Some(Some(envelopes)) = batches.next().await {
            self.update(|replica| {
                for envelope in &envelopes {
                    self.classify(replica, envelope);
                }
            });
        }
    }

    /// A manifest has grown. This node has discarded the offers of the messages that it adds, so it asks for them again.
    pub(crate) fn manifest_amended(&self) {
        self.update(Replica::reconcile_again);
    }

    /// Waits until a neighbor that `counts` has sent its directory. Returns that neighbor, and all known keepers that count.
    pub(crate) async fn known_keepers(&self, counts: impl Fn(&PeerId) -> bool) -> (PeerId, Vec<PeerId>) {
        loop {
            let frame_taken = self.acknowledged.notified();
            let (neighbors, keepers) = self.replica().reconciled_neighbors_and_keepers();
            if let Some(neighbor) = neighbors.into_iter().find(&counts) {
                return (neighbor, BTreeSet::from_iter(keepers).into_iter().filter(counts).collect());
            }
            frame_taken.await;
        }
    }

    /// Calls `take` with each genuine envelope of the author that a member, or this node, holds as voided.
    pub(crate) async fn fetch_voided(
        self: &Arc<Self>,
        control: &Control,
        peer: EndpointId,
        author: PeerId,
        take: impl Fn(&[u8]),
    ) -> Result<(), StreamError> {
        let mut frames = if peer == control.id() {
            self.clone().voided(peer, author).map(|frame| frame.ok_or(StreamError::Ended)).boxed()
        } else {
            control.call(peer, &GetVoided { author }, None).await?.boxed()
        };
        while let Some(frame) = frames.next().await {
            let Envelopes(batch) = Envelopes::from_bytes(&frame?).ok_or(StreamError::Malformed)?;
            let batch: Vec<Bytes> = batch.into_iter().map(Bytes::from).collect();
            for (envelope, verdict) in batch.iter().zip(self.gate.verify_all(&batch).await) {
                if verdict.is_err() || id_of(envelope).is_none_or(|(id, _)| id.author != author) {
                    return Err(StreamError::Refused("the removed key has not signed it"));
                }
                take(envelope);
            }
        }
        Ok(())
    }

    /// The response to [`GetVoided`].
    pub(super) fn voided(self: Arc<Self>, peer: EndpointId, author: PeerId) -> ResponseBody {
        if self.gate.authors.as_ref().is_none_or(|authors| authors.owner() != peer) {
            return stream::iter([None]).boxed();
        }
        let frames = async move {
            self.held_of(author).await.map(move |envelopes| {
                let voided = envelopes?.into_iter().filter(|envelope| self.is_void(envelope));
                Some(Envelopes(voided.map(Vec::from).collect()).to_bytes().into())
            })
        };
        frames.flatten_stream().boxed()
    }

    /// Drops the Haves and the offers that can only lead to refusals. Returns the sessions of which a keeper has voided messages, each with
    /// the number after the last one.
    pub(super) fn screen(&self, haves: &mut Vec<Have>, is_keeper: bool) -> Vec<(SessionId, u64)> {
        let Some(authors) = &self.gate.authors else { return Vec::new() };

        let mut voided = Vec::new();
        haves.retain_mut(|have| {
            let standing = authors.standing(&have.id.author);
            if let Standing::Removed { has_manifest } = standing {
                if !has_manifest {
                    have.held = Ranges::default();
                }
                if is_keeper && let Some(end) = have.confirmed.without(&have.held).end() {
                    voided.push((have.id, end));
                }
            }
            standing != Standing::NoWriter
        });
        voided
    }

    fn is_void(&self, envelope: &Bytes) -> bool {
        let Some(authors) = &self.gate.authors else { return false };
        id_of(envelope).is_some_and(|(id, _)| {
            matches!(authors.standing(&id.author), Standing::Removed { .. }) && !authors.accepts(&id.author, envelope)
        })
    }

    /// It reads the manifest under the replica's lock, so a verdict of an older manifest never replaces that of a newer one.
    fn classify(&self, replica: &mut Replica, envelope: &Bytes) {
        if let Some((id, number)) = id_of(envelope) {
            replica.set_voided(id, number, self.is_void(envelope));
        }
    }

    /// The author's envelopes in memory and in the log, in batches. `None` says that the log cannot be read.
    async fn held_of(&self, author: PeerId) -> BoxStream<'static, Option<Vec<Bytes>>> {
        let cached = self.replica().cached_of(author);
        let cached = stream::iter(cached).map(|envelope| Some(vec![envelope]));
        let Some(log) = &self.log else { return cached.boxed() };
        let logged: BTreeMap<SessionId, Ranges> = log.index(|held| {
            let sessions = held.sessions.range(SessionId { author, session: 0, signed: false }..);
            sessions.take_while(|(id, _)| id.author == author).map(|(id, it)| (*id, it.numbers.clone())).collect()
        });
        if !logged.is_empty() {
            // If this fails, so does the read of what is not on disk.
            let _ = log.flush().await;
        }
        let logged = stream::unfold(Some(log.reader().serve(logged)), async |serving| match serving?.next().await {
            Some((messages, _)) if messages.is_empty() => None,
            Some((messages, rest)) => Some((Some(messages.into_iter().map(|it| it.envelope).collect()), Some(rest))),
            None => Some((None, None)),
        });
        cached.chain(logged).boxed()
    }
}

fn id_of(envelope: &Bytes) -> Option<(SessionId, u64)> {
    let Envelope { author, head, signed, .. } = Envelope::of_log(envelope)?;
    Some((SessionId { author, session: head.session, signed }, head.number))
}
