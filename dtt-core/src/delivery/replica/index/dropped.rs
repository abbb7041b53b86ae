//! A few bytes for each session that the index has dropped. By them, the index tells a session that comes again from one that it has missed.

use std::collections::BTreeMap;

use crate::{
    base::{ids::SessionId, timeline::Millis},
    wire::v2::replication::hash64,
};

/// What is left of a dropped session.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Remnant {
    /// The index has known the messages before this number, with their ages.
    pub(super) known_end: u64,
    /// Live subscribers need nothing before this number.
    pub(super) decided_end: u64,
    /// Whether an envelope of the session was verified.
    pub(super) is_proven: bool,
    pub(super) published_at: Millis,
    pub(super) dropped_at: Millis,
}

#[derive(Debug, Default)]
pub(super) struct Dropped {
    /// By a hash of the session's id.
    remnants: BTreeMap<u64, Remnant>,
    /// Whether a session may have been dropped although it has no remnant.
    pub(super) is_incomplete: bool,
}

impl Dropped {
    /// A session that was never dropped has the ends 0.
    pub(super) fn get(&self, id: &SessionId) -> Remnant {
        if self.remnants.is_empty() {
            return Remnant::default();
        }
        self.remnants.get(&key(id)).copied().unwrap_or_default()
    }

    /// A session that came again may have been a mere claim this time, so its earlier remnant still counts.
    pub(super) fn insert(&mut self, id: &SessionId, new: Remnant) {
        let earlier = self.get(id);
        let merged = Remnant {
            known_end: new.known_end.max(earlier.known_end),
            decided_end: new.decided_end.max(earlier.decided_end),
            is_proven: new.is_proven || earlier.is_proven,
            ..new
        };
        self.remnants.insert(key(id), merged);
    }

    /// Keeps the latest `limit` remnants of proven sessions, and as many of mere claims, so that invented sessions displace no real ones.
    /// Returns when the newest of the removed proven sessions has published.
    pub(super) fn shrink(&mut self, limit: usize) -> Option<Millis> {
        if self.remnants.len() <= limit {
            return None;
        }
        self.remove_oldest(false, limit);
        self.remove_oldest(true, limit)
    }

    fn remove_oldest(&mut self, is_proven: bool, limit: usize) -> Option<Millis> {
        let of_kind = self.remnants.iter().filter(|(_, remnant)| remnant.is_proven == is_proven);
        let mut oldest = Vec::from_iter(of_kind.map(|(key, remnant)| (remnant.dropped_at, remnant.published_at, *key)));
        oldest.sort_unstable();
        oldest.truncate(oldest.len().saturating_sub(limit));

        for (.., key) in &oldest {
            self.remnants.remove(key);
        }
        self.is_incomplete |= !oldest.is_empty();
        oldest.iter().map(|(_, published_at, _)| *published_at).max()
    }
}

fn key(id: &SessionId) -> u64 {
    hash64(&postcard::to_vec(id).unwrap_or_default())
}
