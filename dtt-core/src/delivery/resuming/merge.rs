//! Joins the live events and the log's entries into one queue, and knows which position each count of handled events stands for.

use std::{collections::VecDeque, sync::Arc, task::Waker};

use iroh::EndpointId;

use super::{
    owed::Owed,
    survey::Survey,
    waiting::{Waiting, id_of},
};
use crate::{
    base::{ids::SessionId, ranges::Ranges},
    delivery::{author_keys::AuthorKeys, gate::of_log},
    events::{Event, Gap, Message, Queue, UNCLAIMED_BYTES},
    store::{Batch, Entry, Log, LogReader, Stored},
};

/// What the merge waits for, beside further input from the topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Room,
    /// The arguments of [`LogReader::read`].
    Entries {
        resumed_at: u64,
        after: u64,
        last: u64,
    },
}

#[derive(Debug)]
pub(super) struct Merge {
    log: Arc<Log>,
    stored: LogReader,
    queue: Arc<Queue>,
    own: EndpointId,
    keys: AuthorKeys,
    /// The option `event_capacity`.
    capacity: usize,
    wants_history: bool,
    /// Set while the backlog waits for a history that is still arriving.
    survey: Option<Survey>,
    is_claimed: bool,

    owed: Owed,
    waiting: Waiting,
    /// Entries from the file, and the position up to which they are complete. `None` stands for a loss of which nothing more is known.
    loaded: VecDeque<(u64, Option<Entry>)>,
    loaded_end: u64,
    /// How many reads of the file have failed in a row, on a disk that fails.
    failed_reads: u32,

    /// The position at which this run began, and the one up to which the queue has got all that it is owed.
    resumed_at: u64,
    position: u64,
    /// As much of `position` as was on disk when it was last looked at.
    durable: u64,
    /// The position up to which the live events of all entries were offered.
    end: u64,
    /// The position of the last loss of unknown messages that was reported.
    reported_lag: Option<u64>,

    /// Once the program has handled so many events, it has all that it is owed up to the position beside that count.
    marks: VecDeque<(u64, u64)>,
    handled: u64,

    need: Need,
    reader: Option<Waker>,
}

impl Merge {
    pub(super) fn new(log: Arc<Log>, queue: Arc<Queue>, own: EndpointId, capacity: usize) -> Self {
        let point = log.resume_point();
        let end = log.last();
        let position = point.map_or(end, |point| point.cursor.min(end));
        let on_disk = log.status().borrow().on_disk;
        Self {
            stored: log.reader(),
            own,
            keys: AuthorKeys::new(),
            capacity,
            wants_history: queue.has_history(),
            survey: queue.has_history().then(|| Survey::new(position, on_disk)),
            is_claimed: false,
            owed: Owed::new(log.clone(), *own.as_bytes(), point.is_none()),
            waiting: Waiting::default(),
            loaded: VecDeque::new(),
            loaded_end: 0,
            failed_reads: 0,
            resumed_at: position,
            position,
            durable: position.min(on_disk),
            end,
            reported_lag: None,
            marks: VecDeque::new(),
            handled: 0,
            need: Need::Nothing,
            reader: None,
            log,
            queue,
        }
    }

    pub(super) fn wants_history(&self) -> bool {
        self.wants_history
    }

    pub(super) fn need(&self) -> Need {
        self.need
    }

    /// Until a program subscribes for the first time ever, it is owed nothing, and its queue is an ordinary one.
    fn is_idle(&self) -> bool {
        self.owed.is_first_run() && !self.is_claimed
    }

    /// The program has subscribed. Returns where a new resume point begins, if the log has none.
    pub(super) fn claim(&mut self) -> Option<u64> {
        let was_idle = self.is_idle();
        self.is_claimed = true;
        if was_idle {
            self.pass(self.end);
        }
        was_idle.then_some(self.resumed_at)
    }

    pub(super) fn offer(&mut self, events: &[Event]) {
        self.survey.take_if(|_| events.contains(&Event::HistoryEnd));
        if self.is_idle() {
            self.reader = self.queue.push(events);
            return;
        }

        for event in events {
            if let Some((id, number)) = id_of(event).or_else(|| self.gap_of(event).map(|(id, first, _)| (id, first))) {
                self.owed.note_live(&id, number);
            }
            self.waiting.push(event.clone(), self.end);
        }
    }

    pub(super) fn settle(&mut self, log_end: u64) {
        // If another process has written during a suspension, the entries that were pending then have new positions.
        if !self.stored.has_cursor(self.end) {
            self.position = self.durable;
            self.waiting.resettle(log_end);
        }
        self.end = log_end;
        self.waiting.settle(log_end);
    }

    /// Takes the entries that follow the position `after`.
    pub(super) fn take_batch(&mut self, after: u64, batch: Batch) {
        self.failed_reads = 0;
        if let Some(survey) = self.survey.as_mut().filter(|it| it.unread().is_some_and(|unread| unread.0 == after)) {
            return survey.take_batch(batch, &mut self.owed);
        }
        if after != self.position {
            return;
        }
        self.loaded = batch.entries.into();
        self.loaded_end = batch.reached;
    }

    pub(super) fn note_unreadable(&mut self) {
        if !self.log.is_failing() {
            return;
        }

        let was_unreadable = self.is_unreadable();
        self.failed_reads = self.failed_reads.saturating_add(1);
        if self.is_unreadable() && !was_unreadable {
            self.push(Event::Lagged(None));
        }
    }

    /// A failing disk must not stop the delivery. So the live events go ahead then, and the backlog comes late. A single read may fail
    /// just because the writer is opening the file again.
    fn is_unreadable(&self) -> bool {
        self.failed_reads > 1
    }

    pub(super) fn note_handled(&mut self, count: u64) {
        self.handled = self.handled.max(count);
    }

    /// The position up to which the program has handled all, if there is a new one.
    pub(super) fn take_handled_position(&mut self) -> Option<u64> {
        let reached = self.marks.partition_point(|(count, _)| *count <= self.handled);
        self.marks.drain(..reached).next_back().map(|(_, position)| position)
    }

    /// Fills the queue as far as possible. Returns the waker of a reader that waits.
    pub(super) fn run(&mut self) -> Option<Waker> {
        if !self.is_idle() && !self.queue.is_closed() {
            self.need = loop {
                if let Some(need) = self.step() {
                    break need;
                }
            };
            self.limit_waiting();
            self.durable = self.position.min(self.log.status().borrow().on_disk);
        }
        self.reader.take()
    }

    /// Handles one event or entry. Otherwise, it returns what it waits for.
    fn step(&mut self) -> Option<Need> {
        let lagged_at = if self.owed.is_only_live() { None } else { self.log.status().borrow().lagged_at };
        if lagged_at != self.reported_lag && lagged_at.is_some_and(|at| (self.resumed_at..=self.position).contains(&at))
        {
            self.reported_lag = lagged_at;
            self.push(Event::Lagged(None));
        }

        if let Some((after, last)) = self.survey.as_ref().and_then(Survey::unread).filter(|_| !self.is_unreadable()) {
            return Some(Need::Entries { resumed_at: self.resumed_at, after, last });
        }
        if self.waiting.is_due(self.position) {
            return self.release_due();
        }
        if self.loaded.is_empty() && self.position < self.loaded_end {
            self.pass(self.loaded_end);
            return None;
        }

        let cached = || self.stored.cached_after(self.position).map(|(position, entry)| (position, Some(entry)));
        let Some((position, entry)) = self.loaded.front().cloned().or_else(cached) else {
            return self.without_entry(lagged_at);
        };
        if position > self.end {
            return Some(Need::Nothing);
        }

        let is_done = match self.take_entry(position, entry) {
            Ok(is_done) => is_done,
            Err(need) => return Some(need),
        };
        if is_done {
            self.loaded.pop_front();
            // Several reports may share a position, and the position must not be saved between them.
            if self.loaded.front().is_none_or(|(next, _)| *next > position) {
                self.pass(position);
            }
        }
        None
    }

    /// The next entry is not in memory, or there is none.
    fn without_entry(&mut self, lagged_at: Option<u64>) -> Option<Need> {
        let on_disk = self.log.status().borrow().on_disk.min(self.end);
        if self.position >= on_disk {
            return Some(Need::Nothing);
        }
        if self.is_unreadable() && !self.waiting.is_empty() && self.queue.has_room_for_live() {
            self.release(0);
            return None;
        }
        // The next entries may be those of the waiting live events, which need only the room that any subscriber has.
        let may_free_live = !self.waiting.is_empty() && self.queue.has_room_for_live();
        if !may_free_live && !self.has_room_for_entry() {
            return Some(Need::Room);
        }

        // A batch ends at a loss, since the report has to precede the entries behind that loss.
        let last = lagged_at.filter(|at| *at > self.position).map_or(on_disk, |at| at.min(on_disk));
        Some(Need::Entries { resumed_at: self.resumed_at, after: self.position, last })
    }

    /// The log has no further entry that precedes the first waiting event.
    fn release_due(&mut self) -> Option<Need> {
        if !self.queue.has_room_for_live() {
            return Some(Need::Room);
        }

        let event = self.waiting.remove(0)?;
        // A quick restart gets the last seconds again (`delivery.recent`). If the log has such a message before the resume point, an
        // earlier run has handled that message.
        let may_be_handled = !self.owed.is_first_run() && !self.wants_history;
        let is_replayed = matches!(&event, Event::Received(message) if message.replayed);
        if !(may_be_handled && is_replayed && self.is_logged(&event)) {
            self.deliver(event);
        }
        None
    }

    /// Returns whether the merge is done with the entry. If not, a live event has gone first.
    fn take_entry(&mut self, position: u64, entry: Option<Entry>) -> Result<bool, Need> {
        match entry {
            Some(Entry::Message(message)) => self.take_message(position, message),
            Some(Entry::Gap { session_id, first, end }) => self.take_gap(position, session_id, first, end),
            None if !self.has_room_for_entry() => Err(Need::Room),
            None => {
                self.push(Event::Lagged(None));
                Ok(true)
            }
        }
    }

    fn take_message(&mut self, position: u64, message: Stored) -> Result<bool, Need> {
        let Some((id, number)) = message.id() else { return Ok(true) };
        if !self.owed.lacks(&id, number, &message) {
            return Ok(true);
        }

        // The live copy also says which neighbor has sent the message, and it keeps its place among the other events.
        let first_live = self.waiting.messages().next();
        if let Some((place, ..)) = first_live.filter(|live| (live.1, live.2) == (id, number)) {
            if !self.queue.has_room_for_live() {
                return Err(Need::Room);
            }
            self.release(0);
            return Ok(place == 0);
        }
        if !self.has_turn(position, &id, number)? {
            return Ok(false);
        }

        let replayed = message.replayed || self.stored.is_old(position);
        if let Some(logged) = of_log(Stored { replayed, ..message }, position, &self.keys) {
            self.deliver(Event::Received(Message { cursor: None, delivered_from: self.own, ..logged }));
        }
        Ok(true)
    }

    fn take_gap(&mut self, position: u64, id: SessionId, first: u64, end: u64) -> Result<bool, Need> {
        let mut lost = self.owed.unreported(&id, first, end);
        // The log may have trimmed a message whose live copy still waits.
        for (_, _, number) in self.waiting.messages().filter(|(_, other, _)| *other == id) {
            lost.remove(number);
        }
        let Some(first) = lost.first() else { return Ok(true) };
        if !self.has_turn(position, &id, first)? {
            return Ok(false);
        }

        self.report(&id, lost);
        Ok(true)
    }

    /// Whether an entry may go into the queue now. If a live event has to go first, this releases that event.
    fn has_turn(&mut self, position: u64, id: &SessionId, number: u64) -> Result<bool, Need> {
        // The log supplies its own messages in their order. But it may lack a live message, or have it before the resume point.
        let is_earlier = |(_, other, earlier): &(usize, SessionId, u64)| {
            let precedes = other.author == id.author && (other.session, *earlier) < (id.session, number);
            precedes && (self.wants_history || !self.log.index(|held| held.contains(other, *earlier)))
        };
        let earlier = self.waiting.messages().find(is_earlier).map(|(place, ..)| place);

        // A history may bring older messages of the author than those which the last run has left. So that backlog waits until the
        // history has reached it, or has ended.
        let is_reached = || self.waiting.messages().any(|(_, other, _)| other.author == id.author);
        let awaits_history = self.survey.is_some() && self.stored.is_old(position) && !is_reached();
        if awaits_history && self.waiting.is_empty() {
            return Err(Need::Nothing);
        }
        if awaits_history && self.would_overtake_backlog() {
            self.survey = None;
            return Ok(false);
        }

        match earlier.or(awaits_history.then_some(0)) {
            Some(place) if self.queue.has_room_for_live() => {
                self.release(place);
                Ok(false)
            }
            None if self.has_room_for_entry() => Ok(true),
            _ => Err(Need::Room),
        }
    }

    /// An entry can wait in the log, but a history that piles up behind that entry cannot. A queue with a history limits itself, so it takes
    /// both in their order.
    fn has_room_for_entry(&self) -> bool {
        self.queue.has_room_for_logged() || (self.queue.has_history() && self.waiting.is_over(self.capacity))
    }

    /// Whether the first waiting event shows that the history begins within the backlog.
    fn would_overtake_backlog(&self) -> bool {
        let gap_start = |event| self.gap_of(event).map(|(id, first, _)| (id, first));
        let named = self.waiting.first().and_then(|event| id_of(event).or_else(|| gap_start(event)));
        self.survey.as_ref().zip(named).is_some_and(|(survey, (id, number))| survey.is_overtaken_by(&id, number))
    }

    /// Keeps the waiting events within their bounds.
    fn limit_waiting(&mut self) {
        // With a history, many events wait only while the log is being read, and the fetch pauses for that time. New messages do not pause.
        // So behind a disk that hangs, the events go ahead in the end, and the backlog comes late.
        while self.queue.history_memory().is_some_and(|limit| self.waiting.memory() > limit) {
            self.release(0);
        }
        let is_over = self.waiting.is_over(self.capacity);
        self.queue.set_feed_behind(is_over);

        // The log may trim a message or close, so the live copies stay for as long as a subscriber without a log would have them.
        let fits_into_queue = self.is_claimed && self.queue.depth() + self.waiting.len() <= self.capacity;
        if !is_over || fits_into_queue || self.queue.has_history() {
            return;
        }

        let max_bytes = if self.is_claimed { usize::MAX } else { UNCLAIMED_BYTES };
        let mut waiting = std::mem::take(&mut self.waiting);
        let dropped = waiting.shrink(self.capacity, max_bytes, |event| {
            let may_be_history = self.wants_history && matches!(event, Event::Received(message) if message.replayed);
            !may_be_history && self.is_logged(event)
        });
        self.waiting = waiting;
        self.queue.count_missed(dropped);
    }

    fn is_logged(&self, event: &Event) -> bool {
        id_of(event).is_some_and(|(id, number)| self.log.index(|held| held.contains(&id, number)))
    }

    /// The session, the first number and the end of a live report. Only the log says whether that session is signed.
    fn gap_of(&self, event: &Event) -> Option<(SessionId, u64, u64)> {
        let Event::Missed { author, session, first, count } = *event else { return None };
        let [signed, unsigned] = [true, false].map(|signed| SessionId { author: *author.as_bytes(), session, signed });
        let is_unsigned = self.log.index(|held| held.session(&signed).is_none() && held.session(&unsigned).is_some());
        Some((if is_unsigned { unsigned } else { signed }, first, first.saturating_add(count)))
    }

    fn release(&mut self, place: usize) {
        let Some(event) = self.waiting.remove(place) else { return };
        let last_named = id_of(&event).or_else(|| self.gap_of(&event).map(|(id, _, end)| (id, end.saturating_sub(1))));
        if let Some((survey, (id, number))) = self.survey.as_mut().zip(last_named) {
            survey.note_passed(&id, number);
        }
        self.deliver(event);
    }

    /// Puts an event into the queue, unless the other source has brought it already.
    fn deliver(&mut self, mut event: Event) {
        if let Some((id, first, end)) = self.gap_of(&event) {
            return self.report(&id, Ranges::of(first, end));
        }

        if let Some((id, number)) = id_of(&event)
            && let Event::Received(message) = &mut event
        {
            let progress = self.owed.progress(&id);
            // Without `delivery.in_order`, a live message is not late for being overtaken, and the live copy knows that.
            let is_overtaken = Some(number) < progress.delivered.end() || progress.reported.contains(number);
            message.late |= is_overtaken && message.delivered_from == self.own;
            if !progress.delivered.insert(number) {
                return;
            }
        }
        self.push(event);
    }

    fn report(&mut self, id: &SessionId, lost: Ranges) {
        let progress = self.owed.progress(id);
        let new = lost.without(&progress.delivered).without(&progress.reported);
        progress.reported = progress.reported.with(&new);
        for event in new.iter().filter_map(|(first, end)| Gap::new(id, first, end)) {
            self.push(event.into());
        }
    }

    fn push(&mut self, event: Event) {
        self.reader = self.queue.append(event).or(self.reader.take());
    }

    /// The queue has got all that it is owed up to this position.
    fn pass(&mut self, position: u64) {
        self.position = self.position.max(position);
        let count = self.queue.end();
        self.marks.truncate(self.marks.partition_point(|(earlier, _)| *earlier < count));
        self.marks.push_back((count, self.position));
    }
}
