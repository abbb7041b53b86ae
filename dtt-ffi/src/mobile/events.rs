//! A subscriber's queue, read in batches.

use std::{
    iter,
    sync::{Arc, Mutex, MutexGuard, Weak},
};

use dtt_core::Topic;
use dtt_embed::{Listeners, Next, Queue, ReadLog, Unpoisoned, runtime};

use super::{
    call::{Outcome, RawCancel, run},
    event::{Event, event},
    topic::RawTopic,
};

/// The most bytes of messages in a batch. A batch crosses the boundary in one buffer, and a phone has little memory.
const ENOUGH: usize = 1 << 20;

/// A subscriber's own bounded queue of events.
///
/// [`RawEvents::ready`] waits and takes nothing. [`RawEvents::take`] takes and does not wait. So a caller that stops
/// waiting loses nothing.
#[derive(uniffi::Object)]
pub struct RawEvents {
    source: Mutex<Source>,
}

struct Source {
    queue: Arc<Queue>,
    /// Set for a subscriber of `log.reader`, until the program closes it.
    rewinds_on: Option<Weak<RawTopic>>,
}

#[uniffi::export]
impl RawEvents {
    /// Waits until there is an event or the queue has ended. Returns false if it has ended and everything was taken.
    pub async fn ready(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<bool> {
        let queue = self.queue();
        let awaited = queue.clone();
        let has_event = run(cancel, async move { awaited.ready().await }).await?;
        // After a rewind, the caller has to look again.
        Ok(has_event || !Arc::ptr_eq(&queue, &self.queue()))
    }

    /// Takes up to `max` events (at least one, if there is one), in order.
    ///
    /// Call it only when the program asks for an event, and has had all earlier ones: those then count as handled. For that reason, a
    /// subscriber that resumes by itself gives one event at a time.
    pub fn take(&self, max: u32) -> Vec<Event> {
        let queue = self.queue();
        let max = if queue.resumes() { 1 } else { max.max(1) };
        let waiting = iter::from_fn(|| match queue.next() {
            Ok(Next::Event(event)) => Some(event),
            Ok(Next::Nothing | Next::End) | Err(_) => None,
        });
        batch(max as usize, waiting.filter_map(event))
    }

    /// Lets a subscriber of `log.reader` begin again after the last commit, unless the program's last message, whose cursor is given, is
    /// that commit. Returns false if the queue stays as it is.
    pub fn rewind(&self, cursor: u64) -> bool {
        let Some(topic) = self.source().rewinds_on.clone() else { return false };
        let topic = topic.upgrade().and_then(|topic| topic.topic.get().ok());
        let _context = runtime::context();

        // A closed topic takes no commit, so its queue may go on.
        let Some(topic) = topic.filter(|topic| topic.state().is_some()) else { return false };
        // A new queue would repeat the topic's state, and lack the waiting events that are not in the log.
        if topic.last_commit() == cursor {
            return false;
        }

        let mut source = self.source();
        let earlier = source.queue.clone();
        if source.rewinds_on.is_some() {
            source.queue = Arc::new(Queue::new(&topic, Arc::default()));
        }
        drop(source);
        earlier.discard();
        true
    }

    /// Closes the queue, which ends the iteration over it. The topic goes on. This may be called twice.
    pub fn end(&self) {
        self.source().rewinds_on = None;
        self.queue().discard();
    }
}

impl RawEvents {
    pub(super) fn new(topic: &Topic, handle: Weak<RawTopic>) -> Self {
        let queue = Queue::new(topic, Arc::<Listeners>::default());
        let rewinds_on = queue.is_named_reader().then_some(handle);
        Self::of(queue, rewinds_on)
    }

    pub(super) fn of_log(topic: &Topic, read: impl ReadLog) -> Outcome<Self> {
        Ok(Self::of(Queue::of_log(topic, read, Arc::<Listeners>::default())??, None))
    }

    fn of(queue: Queue, rewinds_on: Option<Weak<RawTopic>>) -> Self {
        Self { source: Mutex::new(Source { queue: Arc::new(queue), rewinds_on }) }
    }

    fn source(&self) -> MutexGuard<'_, Source> {
        self.source.lock().unpoisoned()
    }

    fn queue(&self) -> Arc<Queue> {
        self.source().queue.clone()
    }

    /// Takes all events from the engine, so that a closed topic can end.
    pub(super) fn settle(&self) {
        self.queue().settle();
    }
}

/// Takes up to `max` events from `waiting`, fewer if they are large. The rest stays there.
fn batch(max: usize, mut waiting: impl Iterator<Item = Event>) -> Vec<Event> {
    let (mut events, mut bytes) = (Vec::new(), 0);
    while events.len() < max
        && bytes < ENOUGH
        && let Some(event) = waiting.next()
    {
        if let Event::Received { message } = &event {
            bytes += message.content.len();
        }
        events.push(event);
    }
    events
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mobile::{
        event::{Message, MessageScope},
        ids::NodeId,
    };

    #[test]
    fn a_batch_ends_after_so_many_events_or_after_so_many_bytes() {
        let message = |bytes| Message {
            content: vec![0; bytes],
            author: None,
            session: None,
            number: None,
            sent_at: None,
            signed: false,
            replayed: false,
            delivered_from: NodeId { hex: String::new() },
            scope: MessageScope::Swarm,
            cursor: None,
            late: false,
            direct: false,
        };
        let sizes = [1, ENOUGH - 1, 2 * ENOUGH, 1, 1, 1];
        let all = sizes.map(|bytes| Event::Received { message: message(bytes) });
        let mut waiting = all.iter().cloned();
        assert_eq!(batch(9, &mut waiting), all[..2]);
        assert_eq!(batch(9, &mut waiting), all[2..3], "it has one, however large");
        assert_eq!(batch(2, &mut waiting), all[3..5]);
        assert_eq!(batch(9, &mut waiting), all[5..]);
        assert_eq!(batch(9, &mut waiting), []);
    }
}
