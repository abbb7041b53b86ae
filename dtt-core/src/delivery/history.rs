//! Hands a history to its subscribers at their own pace. `events/history.rs` has their side.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use iroh::EndpointId;

use super::{
    gate::{AuthorKeys, of_log},
    replica::Verified,
    service::Delivery,
    timers,
};
use crate::{
    base::{ids::SessionId, ranges::Ranges, time::sleep},
    events::{Deferred, Event, Gap, Message, Subscribers},
    store::{Log, Stored},
};

/// Holds up the response that has brought an old message while a subscriber is behind. The Want stays open, so no wait for a gap begins.
pub(super) async fn wait_for_readers(delivery: &Delivery, subscribers: &Subscribers, message: &Verified) {
    if delivery.log.is_some() || !delivery.replica().is_replayed(&message.id, message.number) {
        return;
    }

    loop {
        let is_sync_waiting = delivery.replica().is_sync_waiting();
        if !subscribers.hold_up_history(is_sync_waiting) {
            return;
        }
        sleep(timers::TICK).await;
    }
}

/// Refills the subscribers' queues from the log.
pub(crate) async fn load_history(log: Arc<Log>, subscribers: Arc<Subscribers>, own: EndpointId) {
    let Some(needs_load) = subscribers.needs_load() else { return };
    let keys = AuthorKeys::new();

    loop {
        needs_load.notified().await;
        for queue in subscribers.queues() {
            let Some(items) = queue.begin_load() else { continue };
            let found = read(&log, &items).await;
            if let Some(reader) = queue.end_load(events_of(items, found, &keys, own)) {
                reader.wake();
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
