//! Hands a history to its subscribers at their own pace. `events/history.rs` has their side.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::{Duration, SystemTime},
};

use iroh::EndpointId;
use tokio_util::sync::CancellationToken;

use super::{author_keys::AuthorKeys, gate::of_log, service::Delivery, timers};
use crate::{
    base::{clock, ids::SessionId, ranges::Ranges, time::sleep},
    events::{Deferred, Event, Gap, HistoryLog, MIN_ROOM, Message, Subscribers},
    store::{Log, Stored},
};

/// How far the clocks of two members may differ.
pub(super) const MAX_CLOCK_SKEW: Duration = Duration::from_secs(15 * 60);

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

    fn size(&self) -> usize {
        usize::try_from(self.size).unwrap_or(usize::MAX)
    }

    fn free_bytes(&self) -> usize {
        let health = self.health();
        let free = if health.is_failing { 0 } else { self.size.saturating_sub(health.bytes) };
        usize::try_from(free).unwrap_or(usize::MAX)
    }

    fn time_to_expiry(&self, sent_at: SystemTime) -> Duration {
        // The oldest entry of a log that has been in use for long is always about to expire. That says nothing about a recent history.
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(clock::unix_ms());
        let since_sent = now.duration_since(sent_at).unwrap_or_default() + MAX_CLOCK_SKEW;
        let time_in_log = self.health().oldest.unwrap_or_default().min(since_sent);
        Duration::from_millis(self.keep_ms).saturating_sub(time_in_log)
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
        for queue in subscribers.queues() {
            // While the topic is open, a queue that has more room notifies this task again.
            let Some(items) = (if is_closing { queue.begin_last_load() } else { queue.begin_load() }) else { continue };
            // If the load does not end, the closing queue reports these items as `Lagged`.
            let Some(found) = read(log, &items, stopped).await else { continue };
            if let Some(reader) = queue.end_load(events_of(items, found, &keys, own)) {
                reader.wake();
            }
        }
    }
}

type Found = HashMap<(SessionId, u64), Stored>;

/// All messages among the items that the log holds. `None` if the topic has stopped before they could be read.
async fn read(log: &Arc<Log>, items: &[Deferred], stopped: &CancellationToken) -> Option<Found> {
    let mut wanted = BTreeMap::<SessionId, Ranges>::new();
    for item in items {
        if let Deferred::Logged(run) = item {
            wanted.entry(run.id).or_default().insert_range(run.numbers.start, run.numbers.end);
        }
    }

    if wanted.is_empty() {
        return Some(Found::new());
    }

    let while_open = async {
        loop {
            // A suspended node must not lock its log by itself. iOS kills an app that it freezes with such a lock.
            log.resumed().await;
            match log.read_held(&wanted).await {
                Some(messages) => return messages,
                None => sleep(timers::LOG_READ_BACKOFF).await,
            }
        }
    };
    let messages = match stopped.run_until_cancelled(Box::pin(while_open)).await {
        Some(messages) => messages,
        None => Box::pin(log.with_file(log.read_held(&wanted))).await?,
    };
    Some(messages.into_iter().filter_map(|message| Some((message.id()?, message))).collect())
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

            events.extend(Gap::new(&run.id, next, number).map(Event::from));
            events.push(Event::Received(message));
            next = number + 1;
        }
        events.extend(Gap::new(&run.id, next, run.numbers.end).map(Event::from));
    }
    events
}
