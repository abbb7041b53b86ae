//! A subscriber with a cursor: it replays the log, and then follows new commits.

use std::{collections::HashMap, pin::pin, sync::Arc, time::Duration};

use iroh_gossip::proto::DeliveryScope;

use super::{author_keys::AuthorKeys, gate::of_log};
use crate::{
    base::{ids::SessionId, probe, ranges::Ranges, time::sleep},
    events::{Event, Events, Gap, Queue},
    store::{Batch, Damaged, Entry, Log, LogIndex, LogReader, Stored},
};

/// Whether the log does not record this kind of event.
pub(crate) fn is_unlogged(event: &Event) -> bool {
    match event {
        Event::Received(message) => matches!(message.scope, DeliveryScope::Neighbors),
        Event::Missed { .. } | Event::HistoryEnd => false,
        _ => true,
    }
}

/// Fills a subscriber's queue, as fast as it is read. The queue ends with the reader.
pub(crate) struct Reader {
    log: Arc<Log>,
    stored: LogReader,
    /// The cursor at which it began, and the one that it has reached.
    resumed_at: u64,
    position: u64,
    /// The position of the last loss of unknown sessions that it has reported.
    reported_lag: Option<u64>,
    queue: Arc<Queue>,
    capacity: usize,
    /// The sequence numbers delivered so far. A tombstone may cover some of them.
    seen: HashMap<SessionId, Ranges>,
    /// Damaged messages that were reported as gaps. Only this reader knows that it never delivered them.
    damaged: Vec<Damaged>,
    keys: AuthorKeys,
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.queue.close();
    }
}

impl Reader {
    pub(crate) fn new(log: Arc<Log>, cursor: u64, queue: Arc<Queue>, capacity: usize) -> Self {
        let stored = log.reader();
        let is_valid = stored.has_cursor(cursor);
        if !is_valid {
            queue.push(&[Event::Lagged(None)]);
        }
        let position = if is_valid { cursor } else { 0 };
        Self {
            log,
            stored,
            resumed_at: position,
            position,
            reported_lag: None,
            queue,
            capacity,
            seen: HashMap::new(),
            damaged: Vec::new(),
            keys: AuthorKeys::new(),
        }
    }

    /// Reads up to a position. If the file cannot be read that far, the last event is `Lagged`.
    pub(crate) async fn read_to(mut self, last: u64) {
        self.prepare(last).await;
        let on_disk = self.log.status().borrow().on_disk.min(last);
        while self.position < on_disk && self.read(on_disk).await == Some(true) {}
        if self.position < last {
            self.push(&[Event::Lagged(None)]).await;
        }
        self.report_lag().await;
    }

    /// Reads the last `count` messages up to a position, and the gaps between and behind them.
    pub(crate) async fn read_page(mut self, last: u64, count: usize) {
        self.prepare(last).await;
        match self.stored.page_start(last, count).await {
            Some(start) => self.position = start,
            None => return self.push(&[Event::Lagged(None)]).await.unwrap_or_default(),
        }
        // A page shows the log's entries, and answers for nothing that the log lacks.
        self.reported_lag = self.log.status().borrow().lagged_at;
        self.read_to(last).await;
    }

    /// Makes the entries up to a position readable, also while the node is suspended.
    async fn prepare(&mut self, last: u64) {
        self.stored.read_while_suspended();
        if self.log.status.borrow().on_disk < last {
            let _ = Box::pin(self.log.with_file(self.log.flush())).await;
        }
    }

    /// Reads until the topic closes or the subscriber is dropped. `live` has the events that the log does not record.
    pub(crate) async fn follow(mut self, live: Events, gap_wait: Duration) {
        self.follow_until_end(live, gap_wait).await;
    }

    async fn follow_until_end(&mut self, mut live: Events, gap_wait: Duration) -> Option<()> {
        let mut status = self.log.status();
        let mut has_ended = false;
        let mut is_open = true;
        loop {
            let (on_disk, caught_up) = {
                let status = status.borrow_and_update();
                (status.on_disk, status.caught_up.filter(|_| !has_ended))
            };

            self.report_lag().await?;
            if let Some(caught_up) = caught_up.filter(|it| it.position <= self.position) {
                has_ended = true;
                self.await_repairs(&mut live, gap_wait).await?;
                if caught_up.is_partial {
                    self.push(&[Event::Lagged(None)]).await?;
                }
                self.push(&[Event::HistoryEnd]).await?;
            }

            let unlogged: Vec<Event> = std::iter::from_fn(|| live.try_next()).collect();
            self.push(&unlogged).await?;
            self.read_repaired().await?;
            let last = caught_up.filter(|_| !has_ended).map_or(on_disk, |it| it.position.min(on_disk));
            if self.position < last && self.read(last).await? {
                continue;
            }

            if !is_open {
                return None;
            }
            tokio::select! {
                changed = status.changed() => changed.ok()?,
                event = live.next() => match event {
                    Some(event) => self.push(&[event]).await?,
                    // The log was written before the topic closed.
                    None => is_open = false,
                },
                () = self.queue.closed() => return None,
            }
        }
    }

    /// Delivers `Lagged` once the reader has come to where the log found that it has missed sessions.
    async fn report_lag(&mut self) -> Option<()> {
        let lagged_at = self.log.status().borrow().lagged_at;
        if lagged_at == self.reported_lag
            || !lagged_at.is_some_and(|at| (self.resumed_at..=self.position).contains(&at))
        {
            return Some(());
        }
        self.reported_lag = lagged_at;
        self.push(&[Event::Lagged(None)]).await
    }

    /// Delivers the next entries. Returns whether the file could be read, or `None` if the subscriber is gone.
    async fn read(&mut self, last: u64) -> Option<bool> {
        // A program that saves the cursor of a later message would never hear of the loss. So the batch ends there.
        self.report_lag().await?;
        let lagged_at = self.log.status().borrow().lagged_at;
        let last = lagged_at.filter(|at| *at > self.position).map_or(last, |at| at.min(last));

        let Some(Batch { entries, damaged, reached }) = self.stored.read(self.resumed_at, self.position, last).await
        else {
            return Some(false);
        };

        let mut events = Vec::with_capacity(entries.len());
        for (position, entry) in entries {
            match entry {
                Some(Entry::Message(message)) => {
                    if let Some((session_id, number)) = message.id() {
                        self.seen.entry(session_id).or_default().insert(number);
                    }
                    let replayed = message.replayed || self.stored.is_old(position);
                    events.extend(of_log(Stored { replayed, ..message }, position, &self.keys).map(Event::Received));
                }
                Some(Entry::Gap { session_id, first, end }) => {
                    let seen = self.seen.entry(session_id).or_default();
                    let new = Ranges::of(first, end).without(seen);
                    let gaps = new.iter().filter_map(|(first, end)| Gap::new(&session_id, first, end));
                    events.extend(gaps.map(Event::from));
                    seen.insert_range(first, end);
                }
                None if events.last() == Some(&Event::Lagged(None)) => {}
                None => events.push(Event::Lagged(None)),
            }
        }

        self.forget_sessions();
        self.position = reached;
        self.damaged.extend(damaged);
        self.push(&events).await?;
        Some(true)
    }

    /// A session that the log has forgotten has no tombstone. Waiting until half are forgotten takes constant time for each.
    fn forget_sessions(&mut self) {
        self.log.inspect(&mut |held| {
            if self.seen.len() > 2 * held.sessions.len() {
                probe::reached("reader_forgot_sessions");
                self.seen.retain(|id, _| held.sessions.contains_key(id));
            }
        });
    }

    /// A program may exit at `HistoryEnd`, and has by then saved a cursor behind the damaged entries. So their repairs have to come first.
    /// The node's catch-up cannot ensure that, because it may have ended before this reader found the damage.
    async fn await_repairs(&mut self, live: &mut Events, gap_wait: Duration) -> Option<()> {
        let mut status = self.log.status();
        let mut timeout = pin!(sleep(gap_wait));
        loop {
            self.read_repaired().await?;
            if self.damaged.is_empty() {
                return Some(());
            }

            tokio::select! {
                changed = status.changed() => changed.ok()?,
                event = live.next() => match event {
                    Some(event) => self.push(&[event]).await?,
                    // The topic has closed, and fetches nothing more.
                    None => return self.read_repaired().await,
                },
                () = &mut timeout => return self.read_repaired().await,
                () = self.queue.closed() => return None,
            }
        }
    }

    /// Delivers damaged messages that were fetched again. They carry the current cursor, since their own would rewind the application.
    async fn read_repaired(&mut self) -> Option<()> {
        let repaired = self.stored.take_repaired(&mut self.damaged).await.into_iter();
        let late = repaired.filter_map(|message| of_log(Stored { late: true, ..message }, self.position, &self.keys));
        let events: Vec<Event> = late.map(Event::Received).collect();
        self.push(&events).await
    }

    /// `None` if the subscriber is gone.
    async fn push(&self, events: &[Event]) -> Option<()> {
        for events in events.chunks(self.capacity) {
            if !self.queue.wait_for_capacity(events.len()).await {
                return None;
            }
            if let Some(reader) = self.queue.push(events) {
                reader.wake();
            }
        }
        Some(())
    }
}
