//! The index in the terms of earlier releases, which send no Haves. Only their adapter in `compat` calls this.

use super::{Replica, index::age};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::ms,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

impl Replica {
    /// What this node lacks of its newest sessions and where each ends, and how many milliseconds its window reaches back.
    pub(crate) fn positions(&self, most: usize) -> (Vec<(SessionId, Ranges, u64)>, u64) {
        let mut newest: Vec<_> = self.index.sessions.iter().filter(|(_, it)| it.is_announced).collect();
        newest.sort_by_key(|(_, it)| std::cmp::Reverse(it.timeline.last()));
        let since =
            newest.get(most).and_then(|(_, it)| it.timeline.last()).unwrap_or(Millis::MIN).max(self.index.window.since);
        (
            newest.into_iter().take(most).map(|(id, it)| (*id, self.index.lacking(id, |_| true), it.end())).collect(),
            age(self.now, since),
        )
    }

    /// The messages that are younger than so many milliseconds, and the `count` newest held ones.
    pub(crate) fn younger_than(&mut self, age_ms: u64, count: u64) -> BTreeMap<SessionId, Ranges> {
        self.load();
        let since = self.now - ms(Duration::from_millis(age_ms));
        let mut found = self.index.newest(count, |id, _| self.index.store.held(id));
        for (id, session) in self.index.sessions.iter().filter(|(_, it)| it.timeline.last() > Some(since)) {
            found.entry(*id).or_default().insert_range(session.timeline.end_at(since), session.end());
        }
        found
    }

    /// This node's messages that calls wait for.
    pub(crate) fn awaited(&self) -> BTreeSet<(SessionId, u64)> {
        self.waiters.messages().collect()
    }

    pub(crate) fn acknowledged(&mut self, peer: PeerId, is_keeper: bool, (id, number): (SessionId, u64)) {
        let ack = self.acks.entry(id, peer);
        ack.is_keeper = is_keeper;
        ack.confirmed.insert(number);
        ack.ever.insert(number);
        self.run_by(self.now);
    }
}
