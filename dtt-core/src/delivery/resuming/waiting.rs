//! The live events that wait for the log's earlier entries, or for room in the queue.

use std::collections::VecDeque;

use iroh_gossip::proto::DeliveryScope;

use crate::{
    base::ids::SessionId,
    events::{EVENT_OVERHEAD, Event, UNCLAIMED_BYTES, coalesce},
};

/// The position of an event for which it is not known yet which entries precede it.
const UNSETTLED: u64 = u64::MAX;

#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// Each event has its turn once the log was read up to the position beside it.
    events: VecDeque<(u64, Event)>,
    bytes: usize,
}

/// The id of a message that a log would store.
pub(super) fn id_of(event: &Event) -> Option<(SessionId, u64)> {
    let Event::Received(message) = event else { return None };
    let origin = message.origin.filter(|_| message.scope != DeliveryScope::Neighbors)?;
    Some((
        SessionId { author: *origin.author.as_bytes(), session: origin.session, signed: origin.signed },
        origin.number,
    ))
}

impl Waiting {
    /// `log_end` is the last position that was settled. It suffices for an event that has nothing to do with the log.
    pub(super) fn push(&mut self, event: Event, log_end: u64) {
        let concerns_log =
            id_of(&event).is_some() || matches!(event, Event::Missed { .. } | Event::Lagged(_) | Event::HistoryEnd);
        let follows_unsettled = self.events.back().is_some_and(|(position, _)| *position == UNSETTLED);
        self.bytes += event.content_bytes();
        self.events.push_back((if concerns_log || follows_unsettled { UNSETTLED } else { log_end }, event));
    }

    pub(super) fn settle(&mut self, log_end: u64) {
        for (position, _) in self.events.iter_mut().rev().take_while(|(position, _)| *position == UNSETTLED) {
            *position = log_end;
        }
    }

    /// Pending entries have got new positions, and the log now ends here.
    pub(super) fn resettle(&mut self, log_end: u64) {
        for (position, _) in self.events.iter_mut().filter(|(position, _)| *position != UNSETTLED) {
            *position = log_end;
        }
    }

    /// Whether the first event has its turn once the log was read up to this position.
    pub(super) fn is_due(&self, read: u64) -> bool {
        self.events.front().is_some_and(|(position, _)| *position <= read)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes + self.events.len() * EVENT_OVERHEAD
    }

    pub(super) fn first(&self) -> Option<&Event> {
        self.events.front().map(|(_, event)| event)
    }

    pub(super) fn remove(&mut self, place: usize) -> Option<Event> {
        let (_, event) = self.events.remove(place)?;
        self.bytes -= event.content_bytes();
        Some(event)
    }

    /// The place and the id of each message.
    pub(super) fn messages(&self) -> impl Iterator<Item = (usize, SessionId, u64)> {
        let with_id =
            |(place, (_, event)): (usize, &(u64, Event))| id_of(event).map(|(id, number)| (place, id, number));
        self.events.iter().enumerate().filter_map(with_id)
    }

    pub(super) fn is_over(&self, capacity: usize) -> bool {
        self.events.len() > capacity || self.bytes > UNCLAIMED_BYTES
    }

    /// Makes room without a loss: drops the events that the log will supply, and those that later ones outdate. If more than `capacity`
    /// events remain, or more than `max_bytes`, the oldest give way to a report, as in any queue. Returns how many those were.
    pub(super) fn shrink(&mut self, capacity: usize, max_bytes: usize, is_logged: impl Fn(&Event) -> bool) -> u64 {
        self.events.retain(|(_, event)| !is_logged(event));
        self.bytes = self.events.iter().map(|(_, event)| event.content_bytes()).sum();
        if self.events.len() <= capacity && self.bytes <= max_bytes {
            return 0;
        }

        // No event may come too early, so all that are left take the position of the last one.
        let position = self.events.back().map_or(UNSETTLED, |(position, _)| *position);
        let mut events: VecDeque<Event> = self.events.drain(..).map(|(_, event)| event).collect();
        coalesce(&mut events);

        let mut dropped = 0;
        let mut reported = Some(0);
        // Half of the room is freed, so that the next events cost no pass over all.
        let is_over = events.len() > capacity || self.bytes > max_bytes;
        while is_over && (events.len() > capacity / 2 || self.bytes > max_bytes / 2) {
            let Some(event) = events.pop_front() else { break };
            self.bytes -= event.content_bytes();
            reported = match event {
                Event::Lagged(earlier) => reported.zip(earlier).map(|(count, earlier)| count + earlier),
                _ => {
                    dropped += 1;
                    reported.map(|count| count + 1)
                }
            };
        }
        if reported != Some(0) {
            events.push_front(Event::Lagged(reported));
        }
        self.events = events.into_iter().map(|event| (position, event)).collect();
        dropped
    }
}
