//! Hands a history to its subscribers at their own pace. `events/history.rs` has their side.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use iroh::EndpointId;
use tokio_util::sync::CancellationToken;

use super::{
    gate::{AuthorKeys, of_log},
    service::Delivery,
    timers,
};
use crate::{
    base::{ids::SessionId, ranges::Ranges, time::sleep},
    events::{Deferred, Event, Gap, HistoryLog, MIN_ROOM, Message, Subscribers},
    store::{Log, Stored},
};

/// How many bytes of a history the subscribers have room for. `None` if nobody is reading one.
pub(super) fn room(delivery: &Delivery, subscribers: &Subscribers) -> Option<usize> {
    let is_sync_waiting = delivery.replica().is_sync_waiting();
    subscribers.history_room(is_sync_waiting)
}

/// Delays a request for old messages until there is room, and returns that room. `None` if the request needs no limit.
///
/// No stream is open meanwhile, since unread streams would fill the window of a connection that all topics share. The replica still counts
/// the messages as requested, so no wait for a gap begins.
pub(super) async fn wait_for_room(
    delivery: &Delivery,
    subscribers: &Subscribers,
    wanted: &BTreeMap<SessionId, Ranges>,
) -> Option<usize> {
    let is_old =
        |(id, numbers): (&SessionId, &Ranges)| numbers.first().is_some_and(|it| delivery.replica().is_replayed(id, it));
    if !wanted.iter().any(is_old) {
        return None;
    }

    loop {
        let bytes = room(delivery, subscribers)?;
        if bytes >= MIN_ROOM {
            return Some(bytes);
        }
        sleep(timers::TICK).await;
    }
}

impl HistoryLog for Arc<Log> {
    fn holds(&self, id: &SessionId, number: u64) -> bool {
        self.index(|held| held.contains(id, number))
    }

    fn keeps_all(&self, time: Duration, growth: usize) -> bool {
        let health = self.health();
        let is_young = health.oldest.unwrap_or_default().saturating_add(time) < Duration::from_millis(self.keep_ms);
        !health.is_failing && is_young && health.bytes.saturating_add(growth as u64) < self.size
    }
}

/// Refills the subscribers' queues from the log. Once the topic has `stopped`, it fills them a last time, and returns.
pub(crate) async fn load_history(
    log: &Arc<Log>,
    subscribers: &Subscribers,
    own: EndpointId,
    stopped: &CancellationToken,
) {
    let Some(needs_load) = subscribers.needs_load() else { return };
    let keys = AuthorKeys::new();

    let mut is_closing = false;
    while !is_closing {
        is_closing = stopped.run_until_cancelled(needs_load.notified()).await.is_none();
        let mut queues = VecDeque::from(subscribers.queues());
        while let Some(queue) = queues.pop_front() {
            if is_closing {
                queue.note_closing_log();
            }
            let Some(items) = queue.begin_load() else { continue };
            let found = read(log, &items).await;
            if let Some(reader) = queue.end_load(events_of(items, found, &keys, own)) {
                reader.wake();
            }

            // While the topic is open, a queue that has more room notifies this task again.
            if is_closing {
                queues.push_back(queue);
            }
        }
    }
}

type Found = HashMap<(SessionId, u64), Stored>;

async fn read(log: &Arc<Log>, items: &[Deferred]) -> Found {
    let mut wanted = BTreeMap::<SessionId, Ranges>::new();
    for item in items {
        if let Deferred::Logged(run) = item {
            wanted.entry(run.id).or_default().insert_range(run.numbers.start, run.numbers.end);
        }
    }

    let on_disk = log.status().borrow().on_disk;
    if on_disk < log.last() && !log.is_failing() {
        // If this fails, the messages are not found below.
        let _ = Box::pin(log.with_file(log.flush())).await;
    }

    let mut reader = log.reader();
    reader.read_while_suspended();
    let mut serving = reader.serve(wanted);
    let mut found = Found::new();
    while let Some((messages, rest)) = serving.next().await
        && !messages.is_empty()
    {
        found.extend(messages.into_iter().filter_map(|message| Some((message.id()?, message))));
        serving = rest;
    }
    found
}

/// What the log has trimmed meanwhile becomes a gap.
fn events_of(items: Vec<Deferred>, mut found: Found, keys: &AuthorKeys, own: EndpointId) -> Vec<Event> {
    let mut events = Vec::new();
    for item in items {
        let run = match item {
            Deferred::Logged(run) => run,
            Deferred::Unlogged(event) => {
                events.push(*event);
                continue;
            }
        };

        let mut next = run.numbers.start;
        for number in run.numbers.clone() {
            let Some(logged) = found.remove(&(run.id, number)).and_then(|it| of_log(it, 0, keys)) else { continue };
            let message =
                Message { replayed: run.replayed, late: run.late, cursor: None, delivered_from: own, ..logged };

            events.extend(Gap::new(&run.id, next, number).map(Event::Gap));
            events.push(Event::Received(message));
            next = number + 1;
        }
        events.extend(Gap::new(&run.id, next, run.numbers.end).map(Event::Gap));
    }
    events
}
