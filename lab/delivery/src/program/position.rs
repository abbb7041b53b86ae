//! The reader that `log.reader` names. Unlike the other subscribers, it saves its place only in the log.

use dtt_core::{ErrorKind, Event, Topic};
use futures_util::FutureExt;

use super::Program;
use crate::machine::lock;

impl Program {
    /// Commits whenever it has handled all events that wait.
    pub(super) async fn read_and_commit(&self, topic: &Topic) {
        let reads_log = lock(&self.trace).processes[self.process].reads_log;
        if !reads_log || !self.member.log.is_some_and(|log| log.commits) {
            return;
        }

        let mut events = self.subscribe_as_reader(topic);
        while let Some(first) = events.next().await {
            let waiting = std::iter::from_fn(|| events.next().now_or_never().flatten());
            let cursor = std::iter::once(first).chain(waiting).filter_map(|event| self.handle(&event)).last();
            let Some(cursor) = cursor else { continue };

            let result = self.call_commit(topic, cursor).await;
            let trace = &mut *lock(&self.trace);
            let process = &mut trace.processes[self.process];
            match result {
                _ if self.is_killed() => return,
                Ok(()) => process.committed = process.handled.len(),
                // The disk fails. A later commit covers these messages too.
                Err(error) if error.kind() == ErrorKind::System => {}
                Err(error) if error.kind() == ErrorKind::Closed => return,
                Err(error) => trace.errors.push(format!("position: process {} cannot commit: {error}", self.process)),
            }
        }
    }

    /// Returns the event's cursor, if it has one.
    fn handle(&self, event: &Event) -> Option<u64> {
        let seen = self.seen(event).map(|seen| (self.start.elapsed(), seen));
        lock(&self.trace).processes[self.process].handled.extend(seen);
        if let Event::Received(message) = event { message.cursor } else { None }
    }
}
