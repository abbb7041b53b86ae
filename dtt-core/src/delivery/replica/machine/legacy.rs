//! The index in the terms of earlier releases, which send no Haves. Only their adapter in `compat` calls this.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::{
        replica::{index::age, io::TaskId, ledger, links::Link},
        timers::ms,
    },
    wire::v2::Detached,
};

/// Messages of one `sync` that a peer is asked about in one round.
const MAX_POLLED: usize = 64;

impl Replica {
    /// What this node lacks of its newest sessions and where each ends, and how many milliseconds its window reaches back.
    pub(crate) fn positions(&self, most: usize) -> (Vec<(SessionId, Ranges, u64)>, u64) {
        let mut newest: Vec<_> = self.index.sessions.iter().filter(|(_, session)| session.is_announced).collect();
        newest.sort_by_key(|(_, session)| Reverse(session.timeline.last()));
        let first_omitted = newest.get(most).and_then(|(_, session)| session.timeline.last());
        let since = first_omitted.unwrap_or(Millis::MIN).max(self.index.window.since);
        let positions = newest.into_iter().take(most).map(|(id, session)| (*id, self.index.wanted(id), session.end()));
        (positions.collect(), age(self.now, since))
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

    /// Messages of this node that calls wait for, and that a peer has not acknowledged.
    pub(crate) fn awaited(&self, peer: &PeerId) -> BTreeSet<(SessionId, u64)> {
        let Some(link) = self.links.get(peer) else { return BTreeSet::new() };
        let evidence = self.evidence();
        let mut awaited: BTreeSet<_> = self.confirms.values().map(|confirm| (confirm.id, confirm.number)).collect();
        awaited.retain(|(id, number)| !link.ack(id).is_some_and(|ack| ack.covers(*number)));
        for sync in self.syncs.values() {
            let open = sync.unstored.iter().flat_map(|(id, numbers)| {
                let unstored = evidence.unstored(id, numbers);
                let open = if self.links.required.contains(peer) {
                    ledger::unacknowledged(link, id, numbers)
                } else if link.is_keeper() {
                    unstored
                } else {
                    evidence.undelivered(id, &unstored)
                };
                let ranges: Vec<_> = open.iter().collect();
                ranges.into_iter().flat_map(|(first, end)| first..end).map(|number| (*id, number))
            });
            awaited.extend(open.take(MAX_POLLED));
        }
        awaited
    }

    /// Whether a watch has not been replaced.
    pub(crate) fn is_watching(&self, task: TaskId) -> bool {
        self.links.get(&task.peer).is_some_and(|link| link.watch_number() == Some(task.number))
    }

    /// Takes the end of a payload's transfer in place of the Have that would settle its message.
    pub(crate) fn payload_taken(&mut self, peer: &PeerId, payload: &Detached) {
        let sends_haves = self.links.get(peer).is_some_and(|link| link.is_connected() && !link.is_legacy());
        if !sends_haves && let Some((id, settled)) = self.index.backlog.after_payload(peer, payload) {
            self.note_settled(peer, id, settled);
        }
    }

    /// A peer has said that it has one message.
    pub(crate) fn acknowledged(&mut self, task: TaskId, is_keeper: bool, (id, number): (SessionId, u64)) {
        let now = self.now;
        ledger::record(&mut self.index, id, is_keeper, &Ranges::of(number, number + 1));
        if let Some(watch) = self.watched(task).and_then(Link::watch_mut) {
            let ack = watch.acks.entry(id).or_default();
            ack.confirmed.insert(number);
            ack.advanced_at = Some(now);
        }
        self.run_by(now);
    }
}
