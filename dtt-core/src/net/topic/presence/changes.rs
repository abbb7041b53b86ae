//! A subscriber to the member list. It gets the difference between the list and what it was told, so it cannot miss a member, however
//! late it comes and however slowly it reads.

use std::{collections::BTreeMap, sync::Arc, task::Waker};

use super::{Presence, member::Member};
use crate::{
    members::{self, Members},
    net::{
        host,
        topic::{
            events::{Event, Queue},
            hub::{Hub, Status},
        },
    },
    tracker::PeerId,
};

type List = BTreeMap<PeerId, members::Member>;

impl Presence {
    /// A queue of the members that are there, and then of the changes. It ends with the topic.
    pub(in crate::net::topic) fn changes(self: &Arc<Self>, hub: &Hub, capacity: usize) -> Arc<Queue> {
        self.update(Members::watch);
        let queue = Queue::new(capacity);
        let (presence, mut status, filled) = (self.clone(), hub.status(), queue.clone());
        self.runtime.spawn(host::bind(async move {
            tokio::select! {
                biased;
                _ = status.wait_for(|status| !matches!(status, Status::Open(_))) => {}
                _ = presence.fill(&filled) => {}
            }
            filled.close();
        }));
        queue
    }

    /// Returns when nobody reads anymore.
    async fn fill(&self, queue: &Queue) -> Option<()> {
        let (mut listed, mut told) = (self.listed.subscribe(), List::new());
        loop {
            listed.mark_unchanged();
            let list: List = self.lock().list().into_iter().map(|member| (member.id, member)).collect();
            for event in difference(&told, &list) {
                queue.room(1).await.then_some(())?;
                queue.push(&[event]).into_iter().for_each(Waker::wake);
            }
            told = list;
            tokio::select! {
                changed = listed.changed() => changed.ok()?,
                () = queue.is_left() => return None,
            }
        }
    }
}

fn difference(before: &List, now: &List) -> Vec<Event> {
    let gone = before.values().filter(|member| !now.contains_key(&member.id));
    let there = now.values().filter_map(|member| match before.get(&member.id) {
        None => Member::new(member).map(Event::MemberJoined),
        Some(earlier) if earlier.looks_like(member) => None,
        Some(_) => Member::new(member).map(Event::MemberChanged),
    });
    gone.filter_map(Member::new).map(Event::MemberLeft).chain(there).collect()
}
