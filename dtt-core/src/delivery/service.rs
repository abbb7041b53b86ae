//! The delivery state of one topic, which its publisher, its driver and its control handlers share.

use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;

use super::{
    keepers::Keepers,
    payloads::Payloads,
    proto::{Settled, Talk},
};
use crate::{
    base::{clock::MessageClock, ids::SessionId, random, sync::Unpoisoned},
    config::TopicConfig,
    events::Message,
    gossip::Membership,
    stats::TopicStats,
    store::{Capacity, Log},
};

#[derive(Debug)]
pub(crate) struct Delivery {
    /// This node's session.
    pub(crate) own: SessionId,
    /// Orders incoming messages, and caches the last ones for others.
    talk: Mutex<Talk<Message>>,
    pub(crate) clock: MessageClock,
    /// Notified when the driver may have requests to send.
    pub(crate) changed: Notify,
    pub(super) payloads: Payloads,
    pub(crate) log: Option<Arc<Log>>,
    pub(super) keepers: Keepers,
    pub(super) membership: Arc<Membership>,
}

impl Delivery {
    pub(super) fn new(
        own: SessionId,
        clock: MessageClock,
        config: &TopicConfig,
        log: Option<Arc<Log>>,
        membership: Arc<Membership>,
    ) -> Self {
        let max_payload = config.delivery().max_payload();
        let (size, keep) = (config.log().size() as u64, config.log().keep().as_secs());
        let capacity = Capacity { size, keep, max_payload: max_payload as u64 };
        let settled = log.clone().map(|log| log as Arc<dyn Settled>);
        Self {
            own,
            keepers: Keepers::new(own.author, log.is_some().then_some(capacity)),
            payloads: Payloads::new(max_payload).with_log(log.clone()),
            log,
            talk: Talk::new(own, config.delivery(), random::any(), clock.now()).with_sessions(settled).into(),
            clock,
            changed: Notify::new(),
            membership,
        }
    }

    pub(crate) fn talk(&self) -> MutexGuard<'_, Talk<Message>> {
        self.talk.lock().unpoisoned()
    }

    /// Waits until the neighbors have what they want of this node's payloads.
    pub(crate) async fn settled(&self) {
        self.payloads.settled(|| self.membership.neighbor_ids()).await;
    }

    pub(crate) fn fill_stats(&self, stats: &mut TopicStats) {
        let counts = self.talk().counts();
        (stats.missed, stats.held_back, stats.log_bytes) = (counts.missed, counts.held_back, counts.log_bytes);
        stats.contradictions = self.talk().contradictions();
        (stats.payloads_fetched, stats.payloads_served) = (self.payloads.fetched.get(), self.payloads.served.get());
        (stats.payload_bytes_come, stats.payload_bytes_expected) = self.payloads.progress();
        let log = self.log.as_ref().map(|log| log.health()).unwrap_or_default();
        (stats.stored_bytes, stats.stored_oldest, stats.stored_damaged) = (log.bytes, log.oldest, log.damaged);
        stats.store_failing = log.is_failing.into();
    }
}

impl Settled for Log {
    fn next(&self, voice: &SessionId) -> u64 {
        Log::next(self, voice)
    }

    fn is_caught_up(&self) -> bool {
        Log::is_caught_up(self)
    }
}
