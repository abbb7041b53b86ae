//! How a node publishes in the slots of each version of the protocol. The publisher asks its policy, and knows no version.

use std::{
    fmt::Debug,
    panic::{RefUnwindSafe, UnwindSafe},
};

use super::{SeenRecord, Times};
use crate::{base::now::Now, config::Protocol};

/// The slot of a record, relative to the moment when it is stored.
#[derive(Debug, Clone, Copy)]
pub(super) enum TargetSlot {
    /// The slot of the minute that has just ended. Newcomers still read it, but no newcomer stores in it anymore.
    Before,
    /// The present slot. Newcomers read it and store in it.
    Present,
    /// The slot of the minute that is about to begin, see `timers::STORE_AHEAD`.
    Next,
}

pub(super) trait Policy: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Whether a slot has so many records that it needs no other one. `most`: how many the configuration allows.
    fn is_full(&self, records: &[SeenRecord], most: usize, now: Now) -> bool;

    /// Whether a new record replaces a stale one.
    fn corrects(&self) -> bool;

    /// The slot in which a record overrides those of a burst of newcomers.
    fn slot_for_crowd(&self, times: &Times, now: Now) -> TargetSlot;

    /// Records that a record of this slot is stored. `present`: the slot of this moment.
    fn stores(&mut self, slot: u64, present: u64);

    /// Records that no DHT node took the record of a slot. Returns whether it was there before its minute began.
    fn failed(&mut self, slot: u64) -> bool;

    /// Whether a minute had its record before it began.
    fn has_opened(&self, minute: u64) -> bool;
}

pub(super) fn of(protocol: Protocol) -> Box<dyn Policy> {
    match protocol {
        Protocol::V1 => Box::new(Minutes::default()),
        Protocol::V2 => Box::new(Periods),
    }
}

/// Version 1: a slot for each minute. It has several records, since most storing nodes keep the first one that they get, and some the
/// last one.
#[derive(Debug, Default)]
struct Minutes {
    /// The last slot that got a record from this node before it began, and the last one that got one after it ended.
    opened: Option<u64>,
    closed: Option<u64>,
}

impl Policy for Minutes {
    fn is_full(&self, records: &[SeenRecord], most: usize, _: Now) -> bool {
        records.len() >= most
    }

    fn corrects(&self) -> bool {
        false
    }

    /// Storing nodes that keep the first value need the record before the minute begins, and those that keep the last value need it
    /// after the minute has ended. In between, it is the present minute's turn.
    fn slot_for_crowd(&self, times: &Times, now: Now) -> TargetSlot {
        let next = times.ahead(now).minute();
        if self.closed != Some(now.before().minute()) {
            TargetSlot::Before
        } else if next != now.minute() && self.opened != Some(next) {
            TargetSlot::Next
        } else {
            TargetSlot::Present
        }
    }

    fn stores(&mut self, slot: u64, present: u64) {
        if slot > present {
            self.opened = Some(slot);
        } else if slot < present {
            self.closed = Some(slot);
        }
    }

    fn failed(&mut self, slot: u64) -> bool {
        self.closed.take_if(|closed| *closed == slot);
        self.opened.take_if(|opened| *opened == slot).is_some()
    }

    fn has_opened(&self, minute: u64) -> bool {
        self.opened == Some(minute)
    }
}

/// Version 2: a slot for half an hour. It has one record, since every storing node keeps the newest one.
#[derive(Debug)]
struct Periods;

impl Policy for Periods {
    /// A new record would replace the one that the slot shows.
    fn is_full(&self, records: &[SeenRecord], _: usize, now: Now) -> bool {
        records.iter().any(|record| record.minute == now.minute())
    }

    fn corrects(&self) -> bool {
        true
    }

    fn slot_for_crowd(&self, _: &Times, _: Now) -> TargetSlot {
        TargetSlot::Present
    }

    fn stores(&mut self, _: u64, _: u64) {}

    fn failed(&mut self, _: u64) -> bool {
        false
    }

    fn has_opened(&self, _: u64) -> bool {
        false
    }
}
