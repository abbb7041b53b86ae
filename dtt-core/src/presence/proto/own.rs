//! This node's own record, and which changes make a new one.
//!
//! Neighbors change constantly, even in a stable swarm, and publishing each change would keep a large topic busy. So a record may list
//! former neighbors, and omit new ones that are reachable anyway. Only changes that affect reachability are published at once.
//!
//! A departing neighbor is probed, and responds with its record. If it does not, this node's record declares it lost, which overrides the
//! records that still list it.

use std::{collections::BTreeMap, time::Duration};

use super::{Members, Output, reach::Reached};
use crate::{base::ids::PeerId, presence::timers, wire::v2::Card as PresenceRecord};

/// Each member beyond this many delays the removal of stale neighbors, so that the topic publishes at most about one record a second.
const SMALL_TOPIC: u32 = 100;
/// The most lost neighbors that a record names.
const MAX_LOST: usize = 8;
/// No clock gives a later session. Moving past one could leave this node without a higher number for its next restart.
const MAX_CLAIMED_SESSION: u64 = u64::MAX / 2;

/// The last records of members that were declared lost: session and number.
pub(super) type Lost = BTreeMap<PeerId, (u64, u64)>;

/// Whether a member has published no record since it was lost.
pub(super) fn is_lost(lost: &Lost, record: &PresenceRecord) -> bool {
    lost.get(&record.member).is_some_and(|last| (record.session, record.number) <= *last)
}

impl Members {
    /// Changes this node's record.
    pub fn describe(&mut self, now: Duration, change: impl FnOnce(&mut PresenceRecord)) {
        let before = self.own.clone();
        change(&mut self.own);
        if self.own != before {
            self.fields_due.get_or_insert(now + timers::PUBLISH_DELAY);
        }
    }

    /// A member has become a neighbor.
    pub fn neighbor_up(&mut self, now: Duration, peer: PeerId) {
        self.missing.remove(&peer);
        if self.neighbors.insert(peer) {
            self.neighbors_changed(now);
            self.readers.is_neighbor(&peer, Some(self.reads_from(now, &peer)));
            if self.is_wanted(now) && !self.is_quiet {
                self.outputs.push_back(Output::Ask(peer, self.wanted - now));
            }
        }
    }

    /// A member is no neighbor anymore.
    pub fn neighbor_down(&mut self, now: Duration, peer: &PeerId) {
        if !self.neighbors.remove(peer) {
            return;
        }
        self.neighbors_changed(now);
        self.readers.is_neighbor(peer, None);
        let record = self.records.get(peer).map(|entry| &entry.record).filter(|record| !record.left);
        if let Some(record) = record.filter(|_| self.is_wanted(now)) {
            self.missing.insert(*peer, (now + timers::PROBE_TIMEOUT, record.session, record.number));
            self.outputs.push_back(Output::Ask(*peer, self.wanted - now));
        }
    }

    fn neighbors_changed(&mut self, now: Duration) {
        self.own.neighbors = self.neighbors.iter().take(PresenceRecord::MAX_NEIGHBORS).copied().collect();
        self.update_quiet(now);
        self.recompute_soon(now);
    }

    /// The members that any record declares lost. A claim beyond a member's known signed record does not count, so its next record
    /// refutes every claim. One about this node does, since a member that has the claimed record believes it until it is superseded.
    pub(super) fn lost(&self) -> Lost {
        let mut all = Lost::new();
        for (id, session, number) in self.records.values().flat_map(|entry| &entry.record.lost) {
            let claim = (*session, *number);
            let is_known = self.records.get(id).is_some_and(|it| claim <= (it.record.session, it.record.number));
            let is_plausible_own = *id == self.own.member && *session <= MAX_CLAIMED_SESSION;
            if is_known || is_plausible_own {
                let last = all.entry(*id).or_default();
                *last = claim.max(*last);
            }
        }
        all
    }

    /// Others know a later session of this node: that of an earlier process, whose clock was ahead. Like an incarnation number in SWIM, the
    /// session of the records moves past it.
    pub(super) fn supersede(&mut self, now: Duration, session: u64) {
        self.own.session = session.saturating_add(1);
        if self.fields_due.is_none() {
            let at = now.max(self.supersedes);
            self.fields_due = Some(at);
            self.supersedes = at + timers::SUPERSEDE_INTERVAL;
        }
    }

    /// A host may have hundreds of leaves. Its record names them by the first bytes of their ids.
    fn own_further_neighbors(&self) -> impl Iterator<Item = [u8; 4]> {
        self.neighbors.iter().skip(PresenceRecord::MAX_NEIGHBORS).filter_map(|id| id.first_chunk().copied())
    }

    /// Makes a new record of this node.
    pub(super) fn publish(&mut self, now: Duration) {
        self.fields_due = None;
        self.neighbors_due = None;
        self.published = now;

        self.own.number += 1;
        let record = std::sync::Arc::new(self.own.clone());
        self.published_further = self.own_further_neighbors().collect();
        let bytes = record.sign_with(&self.topic, &self.key, &self.published_further);
        self.spread(now, record, bytes, None);
    }

    /// Schedules a new record if the neighbors require one. Returns the time of the next check.
    pub(super) fn check_neighbor_list(&mut self, now: Duration, reached: &Reached, lost: &Lost) -> Option<Duration> {
        for (id, (_, session, number)) in self.missing.extract_if(.., |_, (until, ..)| *until <= now) {
            let lost = &mut self.own.lost;
            lost.retain(|(entry, ..)| *entry != id);
            lost.truncate(MAX_LOST - 1);
            lost.insert(0, (id, session, number));
        }
        if let Some((session, _)) =
            lost.get(&self.own.member).filter(|last| **last > (self.own.session, self.own.number))
        {
            self.supersede(now, *session);
        }

        let current = self.records.get(&self.own.member)?.record.clone();
        let has_no_record =
            |id: &PeerId| self.recordless.get(id).is_some_and(|since| now >= *since + timers::RECORD_WAIT);
        let is_gone = |id: &PeerId| self.records.get(id).is_none_or(|entry| is_lost(lost, &entry.record));
        let mut outdated = current.neighbors.iter().filter(|id| !self.own.neighbors.contains(id)).peekable();
        let is_outdated = outdated.peek().is_some();
        let mut new = self.own.neighbors.iter().filter(|id| !current.neighbors.contains(id));
        let has_lost_all_neighbors = is_outdated && self.own.neighbors.is_empty();
        let matters = current.lost != self.own.lost
            || !self.own_further_neighbors().eq(self.published_further.iter().copied())
            || is_lost(lost, &self.own)
            || has_lost_all_neighbors
            || outdated.any(is_gone)
            || new.any(|id| reached.unnamed.contains(id) && (self.records.contains_key(id) || has_no_record(id)));

        self.neighbors_due = if matters {
            let soon = now + timers::PUBLISH_DELAY;
            Some(self.neighbors_due.map_or(soon, |planned| planned.min(soon)))
        } else {
            // Jitter, so that members do not publish together.
            let share = 1.0 + f64::from(self.own.member[0]) / 128.0;
            let further = (self.records.len() as u32).saturating_sub(SMALL_TOPIC);
            let pause =
                timers::STALE_NEIGHBOR_DELAY.max(timers::STALE_NEIGHBOR_DELAY_PER_MEMBER * further).mul_f64(share);
            is_outdated.then_some((self.published + pause).max(now))
        };
        self.missing.values().map(|(until, ..)| *until).min()
    }
}
