//! A subscriber to the member list. It gets the difference between the list and what it was told, so it cannot miss a member, however
//! late it comes and however slowly it reads.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    task::Waker,
};

use super::{
    list::{Presence, to_member},
    proto::{self, Members},
};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned},
    events::{Event, Queue},
};

type List = BTreeMap<PeerId, proto::Member>;

#[derive(Debug)]
pub(crate) struct Subscriber {
    queue: Arc<Queue>,
    capacity: usize,
    /// The list as its queue has it. Locked before the members.
    told: Mutex<List>,
}

impl Presence {
    /// A queue of the members that are there, and then of the changes. It is closed when `ended` resolves.
    pub(crate) fn changes(
        self: &Arc<Self>,
        capacity: usize,
        ended: impl Future<Output = ()> + Send + 'static,
    ) -> Arc<Queue> {
        self.update(Members::watch);
        let queue = Queue::new(capacity);
        let subscriber = Arc::new(Subscriber { queue: queue.clone(), capacity, told: Mutex::default() });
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
            presence.tell(&subscriber);
            subscriber.queue.close();
        });
        queue
    }

    /// The list has changed. Subscribers with room are told at once, so that two changes never merge for them.
    pub(crate) fn tell_subscribers(&self) {
        let subscribers: Vec<_> = self.subscribers.lock().unpoisoned().iter().filter_map(Weak::upgrade).collect();
        if subscribers.iter().filter(|subscriber| !self.tell(subscriber)).count() > 0 {
            self.overflowed.send_replace(());
        }
    }

    /// Tells the rest whenever a full queue has room again, until nobody reads it.
    async fn follow(&self, subscriber: &Subscriber) {
        let mut overflowed = self.overflowed.subscribe();
        while subscriber.queue.room(1).await {
            if self.tell(subscriber) {
                tokio::select! {
                    _ = overflowed.changed() => {}
                    () = subscriber.queue.is_left() => return,
                }
            }
        }
    }

    /// Queues as much of the difference as fits. Returns whether that was all.
    fn tell(&self, subscriber: &Subscriber) -> bool {
        let mut told = subscriber.told.lock().unpoisoned();
        let list: List = self.lock().list().into_iter().map(|member| (member.id, member)).collect();
        let gone = told.keys().filter(|id| !list.contains_key(*id));
        let new = list.iter().filter(|(id, member)| told.get(*id).is_none_or(|earlier| !earlier.looks_like(member)));
        let changed: Vec<PeerId> = gone.chain(new.map(|(id, _)| id)).copied().collect();
        let room = subscriber.capacity.saturating_sub(subscriber.queue.depth());
        let event = |id: &PeerId| match list.get(id) {
            None => to_member(&told.remove(id)?).map(Event::MemberLeft),
            Some(member) => match told.insert(*id, member.clone()) {
                None => to_member(member).map(Event::MemberJoined),
                Some(_) => to_member(member).map(Event::MemberChanged),
            },
        };
        let events: Vec<Event> = changed.iter().take(room).filter_map(event).collect();
        let waker = subscriber.queue.push(&events);
        drop(told);
        waker.into_iter().for_each(Waker::wake);
        changed.len() <= room
    }
}
