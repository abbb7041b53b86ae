//! Bounds in bytes what PlumTree remembers.
//!
//! iroh-gossip keeps each message for 30 s and its id for 90 s, however many there are. It takes the time as an argument and uses it
//! for nothing else, so each new message moves that time ahead by its share of the bounds.

use std::time::Duration;

use iroh_gossip::proto::{
    Config, Event,
    topic::{OutEvent, Timer},
};

/// Bytes of messages that are kept for neighbors who ask for one that was announced.
pub(super) const MESSAGE_BYTES: u32 = 8 << 20;
/// Ids that are kept to recognize duplicates, or those of three times [`MESSAGE_BYTES`] if these are fewer. Both are several times
/// what can be on its way to a slow neighbor.
pub(super) const IDS: u32 = 100_000;

#[derive(Debug)]
pub(super) struct Retention<P> {
    messages: Duration,
    ids: Duration,
    interval: Duration,
    /// How far the state machine's time is ahead, now and at the last eviction.
    pub(super) ahead: Duration,
    evicted: Duration,
    /// The timer that evicts. Its type is private, and it is the first one that PlumTree sets.
    timer: Option<Timer<P>>,
}

impl<P: Clone> Retention<P> {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            messages: config.broadcast.message_cache_retention,
            ids: config.broadcast.message_id_retention,
            interval: config.broadcast.cache_evict_interval,
            ahead: Duration::ZERO,
            evicted: Duration::ZERO,
            timer: None,
        }
    }

    /// Notes what the state machine has done.
    pub(super) fn observe(&mut self, output: &OutEvent<P>) {
        match output {
            OutEvent::EmitEvent(Event::Received(message)) => self.add(message.content.len()),
            OutEvent::ScheduleTimer(_, timer @ Timer::Gossip(_)) if self.timer.is_none() => {
                self.timer = Some(timer.clone());
            }
            _ => {}
        }
    }

    /// A message of so many bytes is kept.
    pub(super) fn add(&mut self, bytes: usize) {
        self.ahead += self.messages.mul_f64(bytes as f64 / f64::from(MESSAGE_BYTES)).max(self.ids / IDS);
    }

    /// The timer to fire, if messages have moved the time by an interval.
    pub(super) fn eviction(&mut self) -> Option<Timer<P>> {
        (self.ahead >= self.evicted + self.interval).then(|| {
            self.evicted = self.ahead;
            self.timer.clone()
        })?
    }
}
