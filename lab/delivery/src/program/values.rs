//! What a program does with retained values.

use std::{collections::BTreeMap, time::Duration};

use dtt_core::{Error, ErrorKind, Role, SetOptions, Topic, Value};
use rand::Rng;
use tokio::time::sleep;

use super::{Program, WAIT};
use crate::{
    machine::lock,
    scenario::WritePlan,
    trace::{OperationKind, Outcome},
    values::{Change, KEYS, Occasion, Reading, SLOW_PREFIX, Snapshot, Stamp, Write, is_match},
};

/// What a slow watch takes for each value, until the faults end.
const SLOW_WATCHING: Duration = Duration::from_secs(4);
/// No program follows or writes them.
const UNUSED_KEYS: &str = "unused/#";

impl Program {
    pub(super) fn note_table(&self, topic: &Topic, occasion: Occasion) {
        // A removed member cannot read.
        if self.uses_values
            && let Ok(table) = topic.local_values("#")
        {
            self.note_reading(topic, occasion, &table);
        }
    }

    /// No watch yields the deletion of a key that had no value.
    pub(super) async fn note_new_keys(&self, topic: &Topic) {
        let mut known = 0;
        while known < KEYS.len() as u64 {
            sleep(Duration::from_secs(1)).await;
            if std::mem::replace(&mut known, topic.stats().value_keys) != known {
                self.note_table(topic, Occasion::NewKey);
            }
        }
        std::future::pending().await
    }

    fn note_reading(&self, topic: &Topic, occasion: Occasion, values: &BTreeMap<String, Value>) {
        for key in KEYS.into_iter().filter(|key| topic.get(key).is_ok_and(|it| it.as_ref() != values.get(*key))) {
            lock(&self.trace)
                .errors
                .push(format!("values: get and values differ in {key} in process {}", self.process));
        }
        let stamps = values.values().map(Stamp::of).collect();
        let bytes = topic.stats().value_bytes as usize;
        let table =
            if self.member.has_filters() { Snapshot::partial(stamps, bytes) } else { Snapshot::new(stamps, bytes) };
        let reading = Reading { process: self.process, at: self.start.elapsed(), occasion, table };
        lock(&self.trace).values.readings.push(reading);
    }

    pub(super) async fn watch(&self, topic: &Topic, is_slow: bool) {
        let watches = self.member.has_filters() || lock(&self.trace).processes[self.process].subscribes();
        if !self.uses_values || !watches {
            return;
        }
        let filter = format!("{}#", if is_slow { SLOW_PREFIX } else { "" });
        if self.member.has_filters() && !KEYS.iter().any(|key| is_match(&filter, key) && self.member.selects(key)) {
            return self.expect_refusal(topic).await;
        }
        let Ok(watch) = topic.watch(&filter) else { return };
        while let Some(value) = watch.next().await {
            let change = Change {
                process: self.process,
                is_slow,
                is_replayed: value.replayed,
                at: self.start.elapsed(),
                stamp: Stamp::of(&value),
            };
            lock(&self.trace).values.changes.push(change);
            if is_slow && !lock(&self.trace).is_healed {
                sleep(SLOW_WATCHING).await;
            }
        }
    }

    /// A filter that can match nothing of `values.keys` is an error.
    async fn expect_refusal(&self, topic: &Topic) {
        let errors = [topic.watch(UNUSED_KEYS).err(), topic.values(UNUSED_KEYS, WAIT).await.err()];
        let kinds = errors.map(|error| error.map(|it| it.kind()));
        if kinds != [Some(ErrorKind::InvalidArgument); 2] {
            let error = format!("values leaves: process {} gets {kinds:?} for {UNUSED_KEYS}", self.process);
            lock(&self.trace).errors.push(error);
        }
    }

    pub(super) async fn write(&self, topic: &Topic, WritePlan { key, size, stores }: WritePlan) {
        let random = |size| {
            let mut content = vec![0; size];
            rand::rng().fill_bytes(&mut content);
            content
        };
        let stamp_of = |content: &Option<Vec<u8>>| Stamp::new(key, self.key.public(), content.as_deref());
        let mut content = size.map(random);
        let mut stamp = stamp_of(&content);
        if lock(&self.trace).values.writes.iter().any(|earlier| earlier.stamp == stamp) {
            content = Some(random(20));
            stamp = stamp_of(&content);
        }
        let number = lock(&self.trace).values.writes.len();
        self.note_table(topic, Occasion::BeforeWrite(number));
        let earlier_operations = lock(&self.trace).operations.len();
        lock(&self.trace).values.writes.push(Write {
            process: self.process,
            stamp,
            stores,
            earlier_operations,
            time: self.start.elapsed()..Duration::MAX,
            outcome: None,
            has_happened: None,
            flushed: false,
            may_be_lost: false,
        });
        let options = stores.into_iter().fold(SetOptions::default().timeout(WAIT), SetOptions::stores);
        let result = match content {
            Some(content) => topic.set_with(key, content, options).await,
            None => topic.delete_with(key, options).await,
        };
        if self.is_killed() {
            return;
        }
        let has_happened = match &result {
            Ok(()) => Some(true),
            Err(Error::ValueTimeout { is_written, .. } | Error::NoKeeper { is_written, .. }) => Some(*is_written),
            Err(Error::TableFull(_)) => Some(false),
            // A writer may learn of its removal while it waits for keepers.
            Err(error) if error.kind() == ErrorKind::Refused => {
                (stores.is_none() || self.member.role == Role::Reader).then_some(false)
            }
            Err(_) => None,
        };
        self.note_table(topic, Occasion::AfterWrite(number));
        let write = &mut lock(&self.trace).values.writes[number];
        (write.time.end, write.has_happened) = (self.start.elapsed(), has_happened);
        write.outcome = Some(Outcome::from(&result));
    }

    pub(super) async fn read_values(&self, topic: &Topic) {
        let began = self.start.elapsed();
        let result = self.call_values(topic).await;
        self.note(OperationKind::Values, began, Outcome::from(&result));
        if let Ok(table) = result {
            self.note_reading(topic, Occasion::Values(began), &table);
        }
    }
}
