//! From when on the limits of a log allow it to trim a message. Quotations are from persistence.md, files.md, limits.md
//! and guarantees.md, unless they name a page.

use std::{collections::BTreeMap, time::Duration};

use dtt_core::MessageId;

use super::model::{Model, OVERHEAD, Times, ids};
use crate::{scenario::Step, trace::Seen};

/// "The log aims to shrink to 95% of `log.size`": it frees one part in this many.
const HEADROOM: usize = 20;
/// "Up to a quarter of `log.size` is reserved for the authors whose messages take the least space. As long as the messages of those
/// authors together fit in that quarter, the log deletes the messages of other authors instead."
const SPARED: usize = 4;
/// What the record of a gap takes.
const GAP: usize = 128;

/// The place of each message among those that a member's subscriber with a cursor has got. That is the order in which the log stored them.
type Places = BTreeMap<MessageId, usize>;

/// What is known of the order in which a member's log has stored its messages.
struct Order {
    places: Places,
    /// By when the log had stored each.
    stored: Times,
}

/// A working disk has a message this long after the node has delivered it.
const WRITING: Duration = Duration::from_secs(1);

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
        let order = Order { places: self.places(member), stored: self.storing_times(member) };
        let refilled = log.size.and_then(|size| self.refilled_at(member, &entries, size));
        let mut times = Times::new();
        for (id, published) in &self.trace.published {
            // `log.keep` "counts from when this node stored the message".
            let expired = log.keep.map(|keep| published.began + keep);
            let displaced = log.size.and_then(|size| self.displaced_at(member, id, &entries, &order, size));
            let earliest = expired.into_iter().chain(displaced).chain(refilled).min();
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

    /// A log that has lost messages may fetch one again that it had trimmed. That later place says nothing about the first one.
    fn places(&self, member: usize) -> Places {
        let lost_at = self.losses(member).next().map_or(Duration::MAX, |loss| loss.at);
        let events = self.processes_of(member).flat_map(|it| &self.trace.processes[it].cursor);
        let events = events.filter(|(at, _)| *at <= lost_at);
        let mut places = Places::new();
        for (place, id) in ids(events.map(|(_, seen)| seen)).enumerate() {
            places.entry(id).or_insert(place);
        }
        places
    }

    /// A log may trim a message before its reader gets it. A live subscriber still shows when the log took that message.
    fn storing_times(&self, member: usize) -> Times {
        let mut times = self.stored[member].clone();
        if self.scenario.steps.iter().any(|(_, step)| matches!(step, Step::FullDisk(who, _) if *who == member)) {
            return times;
        }

        for process in self.processes_of(member) {
            for (id, at) in &self.delivered[process] {
                if !times.contains_key(id) && self.trace.was_sound(process, *at..*at + WRITING) {
                    times.insert(*id, *at);
                }
            }
        }
        times
    }

    /// A log that has lost messages stores them again, in an order that no reader shows. Returns from when on it may be full of those.
    fn refilled_at(&self, member: usize, entries: &[Entry], size: usize) -> Option<Duration> {
        let loss = self.losses(member).next()?;
        let mut bytes = 0;
        let overflow = entries.iter().find(|entry| {
            bytes += entry.bytes;
            bytes > size
        });
        overflow.map(|entry| entry.since.max(loss.at))
    }

    /// A full log "deletes its messages in the order in which it has stored them", so earlier ones count only up to the reserve.
    fn displaced_at(
        &self,
        member: usize,
        id: &MessageId,
        entries: &[Entry],
        order: &Order,
        size: usize,
    ) -> Option<Duration> {
        let goes_first =
            |other: MessageId| self.was_stored_before(member, &other, id, order) && !self.may_spare(member, &other);
        let (mut earlier, mut later) = (0, 0);
        for entry in entries {
            if entry.id.is_some_and(goes_first) {
                earlier += entry.bytes;
            } else {
                later += entry.bytes;
            }
            let is_full = earlier + later > size;
            if is_full && later + earlier.min(size / SPARED) > size - size / HEADROOM {
                return Some(entry.since);
            }
        }
        None
    }

    fn was_stored_before(&self, member: usize, one: &MessageId, other: &MessageId, order: &Order) -> bool {
        if let Some((first, second)) = order.places.get(one).zip(order.places.get(other)) {
            return first < second;
        }
        let is_own_session = self.is_own(member, one) && (one.author, one.session) == (other.author, other.session);
        if is_own_session {
            return one.number < other.number;
        }
        order.stored.get(one).is_some_and(|at| *at < self.trace.published[other].began)
    }

    fn is_own(&self, member: usize, id: &MessageId) -> bool {
        self.trace.published.get(id).is_some_and(|it| self.trace.processes[it.process].member == member)
    }

    /// "A default limit never deletes a message of this node that no other member has confirmed."
    pub(super) fn may_spare(&self, member: usize, id: &MessageId) -> bool {
        self.is_own(member, id) && self.scenario.members[member].log.is_some_and(|log| log.has_default_limits())
    }

    /// "When such messages fill the log, `broadcast` fails". Whether that may hold for a call of a member at this time.
    pub(super) fn may_be_full_of_own(&self, member: usize, at: Duration) -> bool {
        let log = self.scenario.members[member].log.filter(|log| log.has_default_limits());
        let Some(size) = log.and_then(|log| log.size) else { return false };

        let published = self.trace.published.iter().filter(|(id, it)| self.is_own(member, id) && it.began <= at);
        let is_own_key = |key| self.processes_of(member).any(|it| self.trace.processes[it].id == Some(key));
        let attempts = self.trace.attempts.iter().filter(|it| is_own_key(it.author) && it.began <= at);
        let sizes = published.map(|(_, it)| it.size).chain(attempts.map(|it| it.size));
        sizes.map(|size| size + OVERHEAD).sum::<usize>() + self.unsigned_bytes(member) > size
    }
}
