//! A subscriber to the member list. It gets the difference between the list and what it has received, so it cannot miss a member, however
//! late it comes and however slowly it reads.

use std::sync::{Arc, Mutex, Weak};

use super::{
    list::{Presence, to_member},
    proto::Members,
    subscriber::{List, Subscriber},
};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned},
    events::{Event, Queue},
};

impl Presence {
    /// A queue of the members that are there, and then of the changes. It is closed when `ended` resolves.
    pub(crate) fn changes(
        self: &Arc<Self>,
        capacity: usize,
        ended: impl Future<Output = ()> + Send + 'static,
    ) -> Arc<Queue> {
        self.update(Members::watch);
        let queue = Queue::new(capacity);
        let subscriber = Arc::new(Subscriber { queue: queue.clone(), capacity, reported: Mutex::default() });
        let mut subscribers = self.subscribers.lock().unpoisoned();
        subscribers.retain(|subscriber| subscriber.strong_count() > 0);
        subscribers.push(Arc::downgrade(&subscriber));
        drop(subscribers);
        let presence = self.clone();
        self.runtime.spawn(async move {
            tokio::select! {
                biased;
                () = ended => {}
                () = presence.follow(&subscriber) => {}
            }
            presence.report(&subscriber);
            subscriber.queue.close();
        });
        queue
    }

    /// The list has changed. Subscribers with capacity are notified at once, so that two changes never merge for them.
    pub(super) fn notify_subscribers(&self) {
        let subscribers: Vec<_> = self.subscribers.lock().unpoisoned().iter().filter_map(Weak::upgrade).collect();
        if subscribers.iter().filter(|subscriber| !self.report(subscriber)).count() > 0 {
            self.overflowed.send_replace(());
        }
    }

    /// Queues the remaining changes as the queue drains, until it is closed.
    async fn follow(&self, subscriber: &Subscriber) {
        let mut overflowed = self.overflowed.subscribe();
        while subscriber.queue.wait_for_capacity(1).await {
            if self.report(subscriber) {
                tokio::select! {
                    _ = overflowed.changed() => {}
                    () = subscriber.queue.closed() => return,
                }
            }
        }
    }

    /// Queues as much of the difference as fits. Returns whether that was all.
    fn report(&self, subscriber: &Subscriber) -> bool {
        let mut reported = subscriber.reported.lock().unpoisoned();
        let list: List = self.lock().list().into_iter().map(|member| (member.id, member)).collect();
        let gone = reported.keys().filter(|id| !list.contains_key(*id));
        let new =
            list.iter().filter(|(id, member)| reported.get(*id).is_none_or(|earlier| !earlier.has_same_fields(member)));
        let changed: Vec<PeerId> = gone.chain(new.map(|(id, _)| id)).copied().collect();

        let capacity = subscriber.capacity.saturating_sub(subscriber.queue.depth());
        let event = |id: &PeerId| match list.get(id) {
            None => to_member(&reported.remove(id)?).map(Event::MemberLeft),
            Some(member) => match reported.insert(*id, member.clone()) {
                None => to_member(member).map(Event::MemberJoined),
                Some(_) => to_member(member).map(Event::MemberChanged),
            },
        };
        let events: Vec<Event> = changed.iter().take(capacity).filter_map(event).collect();

        let waker = subscriber.queue.push(&events);
        drop(reported);
        if let Some(waker) = waker {
            waker.wake();
        }
        changed.len() <= capacity
    }
}
