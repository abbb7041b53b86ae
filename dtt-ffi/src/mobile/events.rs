//! A subscriber's queue, read in batches.

use std::{iter, sync::Arc};

use dtt_core::Topic;
use dtt_embed::{Listeners, Next, Queue, ReadLog};

use super::{
    call::{Outcome, RawCancel, run},
    event::{Event, event},
};

/// The most bytes of messages in a batch. A batch crosses the boundary in one buffer, and a phone has little memory.
const ENOUGH: usize = 1 << 20;

/// A subscriber's own bounded queue of events.
///
/// [`RawEvents::ready`] waits and takes nothing. [`RawEvents::take`] takes and does not wait. So a caller that stops
/// waiting loses nothing.
#[derive(uniffi::Object)]
pub struct RawEvents {
    queue: Arc<Queue>,
}

#[uniffi::export]
impl RawEvents {
    /// Waits until there is an event or the queue has ended. Returns false if it has ended and everything was taken.
    pub async fn ready(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<bool> {
        let queue = self.queue.clone();
        run(cancel, async move { queue.ready().await }).await
    }

    /// Takes up to `max` events (at least one, if there is one), in order.
    pub fn take(&self, max: u32) -> Vec<Event> {
        let waiting = iter::from_fn(|| match self.queue.next() {
            Ok(Next::Event(event)) => Some(event),
            Ok(Next::Nothing | Next::End) | Err(_) => None,
        });
        batch(max.max(1) as usize, waiting.filter_map(event))
    }

    /// Closes the queue, which ends the iteration over it. The topic goes on. This may be called twice.
    pub fn end(&self) {
        self.queue.discard();
    }
}

impl RawEvents {
    pub(super) fn new(topic: &Topic) -> Self {
        Self::of(Queue::new(topic, Arc::<Listeners>::default()))
    }

    pub(super) fn of_log(topic: &Topic, read: impl ReadLog) -> Outcome<Self> {
        Ok(Self::of(Queue::of_log(topic, read, Arc::<Listeners>::default())??))
    }

    fn of(queue: Queue) -> Self {
        Self { queue: Arc::new(queue) }
    }

    /// Takes all events from the engine, so that a closed topic can end.
    pub(super) fn settle(&self) {
        self.queue.settle();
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
