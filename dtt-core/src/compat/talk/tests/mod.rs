//! The state machine of messages, by a hand-held clock.

mod asking;
mod history;
mod memory;
mod order;
mod swarm;

use std::time::Duration;

use bytes::Bytes;

use super::{Heard, Output, Talk, Voice};
use crate::{
    base::{ids::PeerId, now::Now},
    config::{DeliveryConfig, DeliveryConfigBuilder},
};

/// When every test begins.
const START: Duration = Duration::from_secs(1_750_000_000);

fn at(millis: u64) -> Now {
    let mono = Duration::from_millis(millis);
    Now { mono, unix: START + mono }
}

/// An author whose session begins this long after the start, in milliseconds.
fn voice(n: u8, session: u64) -> Voice {
    Voice { author: [n; 32], session: START.as_millis() as u64 + session, signed: true }
}

fn heard(voice: Voice, number: u64, now: Now) -> Heard {
    let bytes = Bytes::from(vec![voice.author[0]; 200]);
    Heard { voice, number, sent_ms: now.unix.as_millis() as u64, bytes, logged: false }
}

/// A message, as the tests tell one from another.
type Said = (PeerId, u64);

fn talk(me: u8, session: u64, config: DeliveryConfigBuilder) -> Talk<Said> {
    let config = config.gap_wait(Duration::from_secs(2)).recent(Duration::ZERO).build();
    Talk::new(voice(me, session), &config, u64::from(me), at(session))
}

fn outputs(talk: &mut Talk<Said>) -> Vec<Output<Said>> {
    std::iter::from_fn(|| talk.next_output()).collect()
}

/// The numbers that were told, and what was missed as (first, count).
fn told(talk: &mut Talk<Said>) -> (Vec<u64>, Vec<(u64, u64)>) {
    let (mut numbers, mut missed) = (Vec::new(), Vec::new());
    for output in outputs(talk) {
        match output {
            Output::Message((_, number)) => numbers.push(number),
            Output::Missed { first, count, .. } => missed.push((first, count)),
            Output::HistoryEnd | Output::Ask { .. } => {}
        }
    }
    (numbers, missed)
}

fn hear(talk: &mut Talk<Said>, now: Now, voice: Voice, number: u64) -> bool {
    talk.hear(now, voice.author, heard(voice, number, now), Some((voice.author, number)))
}

/// A message that another member had in its log.
fn hear_logged(talk: &mut Talk<Said>, now: Now, from: PeerId, voice: Voice, number: u64) -> bool {
    talk.hear(now, from, Heard { logged: true, ..heard(voice, number, now) }, Some((voice.author, number)))
}

/// Lets time pass, with every deadline on the way.
fn pass(talk: &mut Talk<Said>, from: u64, to: u64) {
    let mut now = from;
    while let Some(next) = talk.next_deadline().map(|at| at.as_millis() as u64 + 1).filter(|next| *next <= to) {
        now = next.max(now + 1);
        talk.handle_timeout(at(now));
    }
}
