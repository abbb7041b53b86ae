//! Detects clock skew by scanning other slots.
//!
//! In version 1, members meet in the slots of the present minute and the last one. A member whose clock is minutes off
//! reads and writes other slots, and finds nobody. In version 2, the same holds for clocks that differ by more than 15
//! minutes. So a topic that waits without success for a first neighbor looks into some more slots
//! now and then. It dials nothing that it finds there.
//!
//! There is no other clock to ask: the DHT's answers name no time, and iroh does not show the time in a relay's
//! answers.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::{StreamExt, stream::SelectAll};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{keys::Keys, timers};
use crate::{
    base::{
        clock::{unix_minute, unix_seconds},
        ids::PeerId,
        sync::Unpoisoned,
        task::{AbortHandle, Lane},
        time::{Instant, sleep},
    },
    dht::{Dht, Effort, Found, Urgency},
    stats::TopicCounters,
};

/// Slots of version 1 that are looked into, in minutes before and after the present one. The bootstrap reads the nearer
/// ones.
const MIN_OFFSET: u64 = 2;
const MAX_OFFSET: u64 = 6;
/// Slots in the first batch, and in each further one until there is evidence. The first batch covers all of version 1.
const FIRST_SLOTS: usize = 10;
const MORE_SLOTS: usize = 4;
/// Values of one slot that are opened. Each costs an eighth of a millisecond.
const MAX_VALUES: usize = 64;
/// A clock that shows an earlier unix minute was never set. This one is January 1, 2025.
const NEVER_SET: u64 = 1_735_689_600 / 60;

/// A topic's evidence of clock skew.
#[derive(Debug, Default)]
pub(super) struct ClockSkew(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// When the last complete scan ended.
    scanned: Option<Instant>,
    looks: bool,
    offsets: Offsets,
}

impl Inner {
    fn may_scan(&self) -> bool {
        !self.looks && self.scanned.is_none_or(|at| at.elapsed() >= timers::SKEW_SCAN_INTERVAL)
    }
}

/// All topics share the machine's clock, so only one scans at a time.
static ONE_AT_A_TIME: Semaphore = Semaphore::const_new(1);

/// Marks a scan as running. If it is canceled, the next one need not wait.
struct ScanGuard<'a> {
    of: &'a ClockSkew,
    ended: bool,
    _turn: SemaphorePermit<'static>,
}

impl Drop for ScanGuard<'_> {
    fn drop(&mut self) {
        let mut inner = self.of.lock();
        inner.looks = false;
        if self.ended {
            inner.scanned = Some(Instant::now());
        }
    }
}

/// Cancels a scan when dropped.
#[derive(Debug)]
pub(super) struct Scan(AbortHandle);

impl Drop for Scan {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// How far records of others are from this machine's minute: the latest one on each side, by their writers' clocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Offsets {
    ahead: Option<u64>,
    behind: Option<u64>,
}

/// The delay before a scan, for a caller's timeout of `limit`. `None` if that is too short.
fn scan_delay(limit: Duration) -> Option<Duration> {
    (limit >= timers::SKEW_SCAN_MIN_TIMEOUT).then(|| timers::SKEW_SCAN_DELAY.min(limit / 2))
}

impl Offsets {
    /// Notes a record of a minute.
    fn add(&mut self, minute: u64, now: u64) {
        if minute > now {
            self.ahead = self.ahead.max(Some(minute - now));
        } else {
            let far = now - minute;
            self.behind = Some(self.behind.map_or(far, |known| known.min(far)));
        }
    }

    /// Describes the suspected skew.
    fn describe_skew(self) -> Option<String> {
        match self {
            // In version 1, a record is stored 20 s before its minute at the earliest. In version 2, a minute counts here if
            // it is too far ahead. So one of the two clocks is wrong.
            Offsets { ahead: Some(far), .. } => Some(format!(
                "a record of another member is {} ahead of this machine's clock: this clock may be off by up to that \
                 much, or the other member's",
                in_minutes(far)
            )),
            Offsets { behind: Some(far), .. } => Some(format!(
                "the last record of another member is {0} old: no member has been there since, or this machine's clock \
                 may be off by about {0}",
                in_minutes(far)
            )),
            _ => None,
        }
    }
}

fn in_minutes(far: u64) -> String {
    format!("{far} minute{}", if far == 1 { "" } else { "s" })
}

impl ClockSkew {
    /// Starts a scan if the caller's timeout allows it and there was no recent one. A topic that has had a neighbor
    /// does not scan, since its clock is good enough.
    pub(super) fn scan(
        self: &Arc<Self>,
        limit: Duration,
        counters: Arc<TopicCounters>,
        finds_nobody: impl FnOnce() -> bool + Send + 'static,
        me: PeerId,
        dht: &Dht,
        keys: &Keys,
    ) -> Option<Scan> {
        let scan_delay = scan_delay(limit).filter(|_| self.may_scan() && counters.joined.get() == 0)?;
        let this = self.clone();
        let dht = dht.clone();
        let keys = keys.clone();

        // In a task of its own: a rotation that the application provides may block or panic.
        let scan = crate::base::task::spawn(async move {
            sleep(scan_delay).await;
            // The topic's own lookups come first. In a process with many topics, they take a while.
            while counters.lookups_answered.get() == 0 {
                sleep(timers::SKEW_SCAN_POLL_INTERVAL).await;
            }

            if finds_nobody()
                && let Some(mut scanning) = this.begin()
            {
                scanning.ended = this.run(me, &dht, &keys).await;
            }
        });
        Some(Scan(scan.abort_handle()))
    }

    /// Reads the slots. Returns whether the DHT answered every lookup: otherwise the next caller looks again.
    async fn run(&self, me: PeerId, dht: &Dht, keys: &Keys) -> bool {
        let now = unix_minute(0);
        let slots = keys.slots_around(unix_seconds(), MIN_OFFSET..=MAX_OFFSET);
        let (first, rest) = slots.split_at(FIRST_SLOTS.min(slots.len()));

        let mut answered_all = true;
        for slots in [first].into_iter().chain(rest.chunks(MORE_SLOTS)) {
            let mut lookups: SelectAll<_> = SelectAll::new();
            for slot in slots {
                let keys = keys.slot(*slot);
                let lookup =
                    dht.lookup(keys.place(), Urgency::Rest, Effort::Little, Lane::Maintenance).take(MAX_VALUES);
                lookups.push(lookup.map(move |found| (keys.clone(), found)).boxed());
            }

            while let Some((keys, found)) = lookups.next().await {
                match found {
                    Found::Value(value, _) => {
                        if let Some(minute) = keys.minute_of_other_clock(&value, me, unix_seconds()) {
                            tracing::debug!(target: "dtt::topic", minute, now, "record of another minute found");
                            self.lock().offsets.add(minute, now);
                        }
                    }
                    Found::End { answered } => answered_all &= answered,
                }
            }

            if !answered_all || self.lock().offsets != Offsets::default() {
                break;
            }
        }
        answered_all
    }

    fn may_scan(&self) -> bool {
        self.lock().may_scan()
    }

    /// `None` if another scan is running or has ended recently.
    fn begin(&self) -> Option<ScanGuard<'_>> {
        let turn = ONE_AT_A_TIME.try_acquire().ok()?;
        let mut inner = self.lock();
        if !inner.may_scan() {
            return None;
        }
        inner.looks = true;
        inner.offsets = Offsets::default();
        drop(inner);
        Some(ScanGuard { of: self, ended: false, _turn: turn })
    }

    /// How far the clock may be off, as text.
    pub(super) fn describe_skew(&self) -> Option<String> {
        describe_skew(unix_minute(0), self.lock().offsets)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unpoisoned()
    }
}

fn describe_skew(now: u64, offsets: Offsets) -> Option<String> {
    if now < NEVER_SET {
        return Some("this machine's clock shows a time before 2025, so it was never set".into());
    }
    offsets.describe_skew()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::keys::KeySchedule;

    const NOW: u64 = 29_500_000;

    fn offsets(minutes: &[u64]) -> Offsets {
        let mut offsets = Offsets::default();
        minutes.iter().for_each(|minute| offsets.add(*minute, NOW));
        offsets
    }

    #[test]
    fn a_look_reads_the_slots_of_clocks_that_are_off() {
        use crate::wire::{TopicId, TopicKeys, v2};
        let keys: Keys = Arc::new(TopicKeys::new(TopicId::new("topic"), b"secret", None));
        let scanned = keys.slots_around(NOW * 60, MIN_OFFSET..=MAX_OFFSET);
        let far: Vec<i64> = scanned.into_iter().map(|minute| minute as i64 - NOW as i64).collect();
        assert_eq!(far, [2, -2, 3, -3, 4, -4, 5, -5, 6, -6]);
        assert_eq!(keys.slots_around(60, MIN_OFFSET..=MAX_OFFSET).iter().min(), Some(&0), "a clock that was never set");
        let keys: Keys = Arc::new(v2::TopicKeys::new(v2::Root::random(), None));
        let scanned = keys.slots_around(100 * v2::PERIOD, MIN_OFFSET..=MAX_OFFSET);
        assert_eq!(scanned[..9], [100, 101, 99, 102, 98, 104, 96, 106, 94]);
        assert_eq!(scanned.iter().max(), Some(&124), "twelve hours ahead");
        assert!(scanned.contains(&95), "two hours behind, and just before the period began");
    }

    #[test]
    fn in_version_2_only_a_minute_that_is_too_far_off_is_a_sign() {
        use crate::wire::{GossipRecordContent, Record, v2};
        let keys = v2::TopicKeys::new(v2::Root::random(), None);
        let (now, node) = (100 * v2::PERIOD, ed25519_dalek::SigningKey::from_bytes(&[7; 32]));
        let period = keys.period(v2::Period::at(now));
        let value = |minute| {
            let content = GossipRecordContent::default();
            let record = Record::sign(keys.topic_id().hash(), minute, content, &node).unwrap();
            period.seal(&record).unwrap()
        };
        let slot = KeySchedule::slot(&keys, 100);
        assert_eq!(slot.minute_of_other_clock(&value(now / 60 + 15), [0; 32], now), None);
        assert_eq!(slot.minute_of_other_clock(&value(now / 60 + 16), [0; 32], now), Some(now / 60 + 16));
        assert_eq!(slot.minute_of_other_clock(&value(now / 60 - 46), [0; 32], now), Some(now / 60 - 46));
    }

    #[test]
    fn the_bootstrap_has_its_time_first() {
        assert_eq!(scan_delay(Duration::from_secs(1)), None);
        assert_eq!(scan_delay(Duration::from_secs(2)), Some(Duration::from_secs(1)));
        assert_eq!(scan_delay(Duration::from_secs(600)), Some(timers::SKEW_SCAN_DELAY));
    }

    #[tokio::test(start_paused = true)]
    async fn one_look_serves_all_callers_for_a_while() {
        let (minutes, other) = (ClockSkew::default(), ClockSkew::default());
        drop(minutes.begin().unwrap());
        assert!(minutes.may_scan(), "it was cut off");
        let mut scanning = minutes.begin().unwrap();
        assert!(minutes.begin().is_none() && other.begin().is_none(), "one at a time");
        minutes.lock().offsets = offsets(&[NOW + 3]);
        scanning.ended = true;
        drop(scanning);
        assert!(minutes.begin().is_none() && !minutes.may_scan());
        assert_eq!(minutes.lock().offsets, offsets(&[NOW + 3]), "what was found stands");
        tokio::time::advance(timers::SKEW_SCAN_INTERVAL).await;
        assert!(minutes.may_scan() && minutes.begin().is_some());
        assert_eq!(minutes.lock().offsets, Offsets::default());
    }

    #[test]
    fn the_latest_record_on_either_side_tells_about_the_clock() {
        assert_eq!(describe_skew(NOW, offsets(&[])), None);
        // A member whose clock is five minutes ahead, and that came three minutes ago, has written to three slots.
        let ahead = describe_skew(NOW, offsets(&[NOW + 3, NOW + 5, NOW + 4, NOW - 2])).unwrap();
        assert!(ahead.contains("5 minutes ahead of this machine's clock: this clock may be off by"), "{ahead}");
        let behind = describe_skew(NOW, offsets(&[NOW - 6, NOW - 4])).unwrap();
        assert!(behind.contains("is 4 minutes old: no member has been there since"), "{behind}");
        assert!(behind.ends_with("clock may be off by about 4 minutes"), "{behind}");
        assert!(describe_skew(0, offsets(&[])).unwrap().contains("before 2025"), "it was never set");
    }
}
