//! Anti-entropy that a program waits for: [`crate::Node::sync`].

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use iroh::EndpointId;
use tokio::sync::oneshot;

use super::{AntiEntropy, Outcome, Sync};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned},
    delivery::{control::HasMessage, service::Delivery, timers},
};

impl Delivery {
    /// Waits until this node has what its neighbors and the keepers have, and one of them has this node's last message.
    pub(crate) async fn sync(&self) {
        let (done, is_done) = oneshot::channel();
        self.keepers.sync_on_demand(done);
        // It is dropped only when the topic closes.
        let _ = is_done.await;
    }
}

impl AntiEntropy {
    /// Goes on until it is done, or nobody waits anymore.
    pub(crate) async fn sync_on_demand(&self, mut done: oneshot::Sender<()>) {
        let sync = async {
            for attempt in 0.. {
                if self.fetch_all().await {
                    break;
                }
                self.sleep(timers::SETTLE_BACKOFF.delay(attempt)).await;
            }
            self.settle().await;
            // The comparisons have shown the others what they lack, and they fetch it.
            for attempt in 0.. {
                if self.is_confirmed().await {
                    break;
                }
                self.sleep(timers::SETTLE_BACKOFF.delay(attempt)).await;
            }
        };
        tokio::select! {
            () = done.closed() => {}
            () = sync => drop(done.send(())),
        }
    }

    /// Compares with all partners. Returns whether none that can be reached has more.
    async fn fetch_all(&self) -> bool {
        let keepers = &self.sync.delivery.keepers;
        // Their directories name the keepers that are no neighbors.
        let unknown = keepers.neighbors().into_iter().filter(|(_, is_known)| !is_known);
        join_all(unknown.map(|(peer, _)| self.unless_lost(peer, self.inform(peer)))).await;
        let compare = async |peer| (peer, self.unless_lost(peer, self.compare(peer)).await.unwrap_or(Outcome::Failed));
        let mut outcomes = join_all(keepers.partners().into_iter().map(compare)).await;
        outcomes.retain(|(peer, outcome)| *outcome != Outcome::Failed || keepers.is_neighbor(peer));
        !outcomes.is_empty() && outcomes.iter().all(|(_, outcome)| matches!(outcome, Outcome::Synced | Outcome::NoLog))
    }

    /// Gives a question to a neighbor up when the failure detector does, which is long before the question times out.
    async fn unless_lost<T>(&self, peer: PeerId, question: impl Future<Output = T>) -> Option<T> {
        let Sync { delivery, gossip, .. } = &self.sync;
        let (id, was_neighbor) = (EndpointId::from_bytes(&peer).ok()?, delivery.keepers.is_neighbor(&peer));
        let lost = async {
            while delivery.keepers.is_neighbor(&peer) {
                gossip.peers().probe(&id, timers::SYNC_BACKOFF);
                self.sleep(timers::SYNC_SETTLE).await;
            }
        };
        tokio::select! {
            biased;
            answer = question => Some(answer),
            () = lost, if was_neighbor => None,
        }
    }

    /// Whether a partner has this node's last message: one with a log, if there is such a one.
    async fn is_confirmed(&self) -> bool {
        let keepers = &self.sync.delivery.keepers;
        let is_pending = |last: &(u64, u64)| self.progress.lock().unpoisoned().confirmed != Some(*last);
        let Some((session, number)) = self.last_published().filter(is_pending) else { return true };
        let (partners, reachable) = (keepers.partners(), keepers.reachable());
        let has = async |peer| (peer, self.unless_lost(peer, self.has(peer, session, number)).await.flatten());
        let mut answers: FuturesUnordered<_> = partners.into_iter().map(has).collect();
        // A member without a log takes nothing that an earlier process has published before it came.
        let (mut is_held, mut keeper_lacks) = (session != self.sync.delivery.own.session, false);
        while let Some((peer, has)) = answers.next().await {
            let is_keeper = reachable.contains(&peer);
            if has == Some(true) && is_keeper {
                self.progress.lock().unpoisoned().confirmed = Some((session, number));
                return true;
            }
            is_held |= has == Some(true);
            keeper_lacks |= has == Some(false) && is_keeper;
        }
        let is_confirmed = is_held && !keeper_lacks;
        if is_confirmed && self.sync.delivery.log.is_none() {
            // Whoever has it may leave, and a newcomer would not ask for it.
            self.progress.lock().unpoisoned().confirmed = Some((session, number));
        }
        is_confirmed
    }

    /// The session and number of the last message of this node, or of an earlier process with its key and its log.
    fn last_published(&self) -> Option<(u64, u64)> {
        let (delivery, own) = (&self.sync.delivery, *self.sync.control.id().as_bytes());
        let (session, known) = (delivery.own.session, delivery.talk().everything(delivery.clock.now()).sessions);
        let next = known.iter().find(|it| it.author == own && it.session == session).and_then(|it| it.next);
        let stored = || {
            delivery.log.as_ref()?.index(|held| {
                let mut sessions = held.sessions.iter().rev().filter(|(voice, _)| voice.author == own);
                sessions.find_map(|(voice, it)| Some((voice.session, it.numbers.end()? - 1)))
            })
        };
        next.and_then(|next| Some((session, next.checked_sub(1)?))).or_else(stored)
    }

    /// Whether a member has a message of this node. `None` if it does not say.
    async fn has(&self, peer: PeerId, session: u64, number: u64) -> Option<bool> {
        let request = HasMessage { author: self.sync.delivery.own.author, session, number };
        request.ask(&self.sync.control, EndpointId::from_bytes(&peer).ok()?).await.ok()
    }
}
