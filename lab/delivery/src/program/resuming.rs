//! The obvious consumer: the first subscriber of a topic with a log, which saves no place itself.

use dtt_core::{Event, Events, Topic};
use tokio::time::sleep;

use super::{Program, SLOW_READING};
use crate::machine::lock;

impl Program {
    /// `None` if the process has no such subscriber. A steady reader is the first subscriber itself.
    pub(super) fn subscribe_and_resume(&self, topic: &Topic) -> Option<Events> {
        let reads_log = lock(&self.trace).processes[self.process].reads_log;
        let log = self.member.log.filter(|_| reads_log && self.member.steady_pace.is_none())?;
        if log.commits {
            return None;
        }

        lock(&self.trace).processes[self.process].resumed = Some(Vec::new());
        Some(self.subscribe_first(topic))
    }

    /// A slow reader counts a message as handled only at the end of its work, so a kill often comes in between.
    pub(super) async fn read_resumed(&self, events: Option<Events>) {
        let Some(mut events) = events else { return };
        let is_slow = self.member.log.is_some_and(|log| log.slow_reader);
        while let Some(event) = events.next().await {
            if is_slow && matches!(event, Event::Received(_)) && !lock(&self.trace).is_healed {
                sleep(SLOW_READING).await;
            }
            let seen = self.seen(&event).map(|seen| (self.start.elapsed(), seen));
            lock(&self.trace).processes[self.process].resumed.get_or_insert_default().extend(seen);
        }
    }
}
