//! From when on the limits of a log allow it to trim a message. Quotations are from persistence.md, files.md, limits.md
//! and guarantees.md, unless they name a page.

use std::time::Duration;

use dtt_core::MessageId;

use super::{
    exemptions::IDLE_TIMEOUT,
    model::{Model, OVERHEAD, Times},
};
use crate::{scenario::Step, trace::Seen};

/// "The log aims to shrink to 95% of `log.size`": it frees one part in this many.
pub(super) const HEADROOM: usize = 20;
/// "Up to a quarter of `log.size` is reserved for the authors whose messages take the least space. As long as the messages of those
/// authors together fit in that quarter, the log deletes the messages of other authors instead."
pub(super) const SPARED: usize = 4;
/// What the record of a gap takes.
const GAP: usize = 128;
/// Messages of different sessions that are this close have no certain order.
const SIMULTANEOUS: Duration = Duration::from_secs(1);

/// Something that may take room in a log from some time on.
struct Entry {
    since: Duration,
    bytes: usize,
    id: Option<MessageId>,
}

impl Model<'_> {
    /// The messages that a member's log may ever trim, each with the earliest time.
    pub(super) fn trimming_times(&self, member: usize) -> Times {
        let Some(log) = self.scenario.members[member].log else { return Times::new() };
        let entries = self.entries(member);
        let mut times = Times::new();
        for (id, published) in &self.trace.published {
            // `log.keep` "counts from when this node stored the message".
            let expired = log.keep.map(|keep| published.began + keep);
            let displaced = log.size.and_then(|size| self.displaced_at(member, id, &entries, size));
            let earliest = expired.into_iter().chain(displaced).min();
            times.extend(earliest.map(|at| (*id, at)));
        }
        times
    }

    /// In the order of their times.
    fn entries(&self, member: usize) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (id, published) in self.trace.published.iter().filter(|(id, _)| self.fits(member, id)) {
            entries.push(Entry { since: published.began, bytes: published.size + OVERHEAD, id: Some(*id) });
        }
        for attempt in &self.trace.attempts {
            entries.push(Entry { since: attempt.began, bytes: attempt.size + OVERHEAD, id: None });
        }
        // A slow reader does not show when a gap was stored.
        let events = self.processes_of(member).flat_map(|it| &self.trace.processes[it].cursor);
        let gaps = events.filter(|(_, seen)| matches!(seen, Seen::Gap { .. })).count();
        entries.push(Entry { since: Duration::ZERO, bytes: gaps * GAP + self.unsigned_bytes(member), id: None });
        entries.sort_by_key(|entry| entry.since);
        entries
    }

    /// The trace lacks unsigned messages, which are those of a member's first step that publishes.
    fn unsigned_bytes(&self, member: usize) -> usize {
        if !self.scenario.members[member].begins_unsigned {
            return 0;
        }
        let sizes = self.scenario.steps.iter().find_map(|(_, step)| match step {
            Step::Publish(who, sizes) if *who == member => Some(sizes),
            _ => None,
        });
        sizes.into_iter().flatten().map(|size| size + OVERHEAD).sum()
    }

    /// "Apart from that reserve, the log never trims newer messages to make room for old messages", so older ones count only up to the reserve.
    fn displaced_at(&self, member: usize, id: &MessageId, entries: &[Entry], size: usize) -> Option<Duration> {
        let (mut older, mut newer) = (0, 0);
        for entry in entries {
            if entry.id.is_some_and(|other| self.is_older(member, &other, id)) {
                older += entry.bytes;
            } else {
                newer += entry.bytes;
            }
            let is_full = older + newer > size;
            if is_full && newer + older.min(size / SPARED) > size - size / HEADROOM {
                return Some(entry.since);
            }
        }
        None
    }

    /// "If an author publishes offline while its clock is behind, the messages look older than they are, so a full log trims them first."
    fn is_older(&self, member: usize, one: &MessageId, other: &MessageId) -> bool {
        if (one.author, one.session) == (other.author, other.session) {
            return one.number < other.number;
        }
        self.are_clocks_right() && self.latest_date(member, one) + SIMULTANEOUS < self.trace.published[other].began
    }

    /// replication.md: "Latency and the merging of marks can make a message look younger". A partition that begins while a message is on
    /// its way adds to that latency, for as long as a connection outlasts it.
    fn latest_date(&self, member: usize, id: &MessageId) -> Duration {
        let sent = self.trace.published[id].at;
        let is_held_up =
            |arrival: &Duration| *arrival < sent + IDLE_TIMEOUT && self.trace.was_cut(sent..sent + SIMULTANEOUS);
        self.stored[member].get(id).copied().filter(is_held_up).unwrap_or(sent)
    }
}
