//! What a program does with retained values.

use std::time::Duration;

use dtt_core::{ErrorKind, SetOptions, Topic};
use rand::Rng;
use tokio::time::sleep;

use super::{Program, WAIT};
use crate::{
    machine::lock,
    scenario::WritePlan,
    trace::{OperationKind, Outcome},
    values::{Change, Occasion, Reading, SLOW_PREFIX, Stamp, Write},
};

/// What a slow watch takes for each value, until the faults end.
const SLOW_WATCHING: Duration = Duration::from_secs(4);

impl Program {
    pub(super) fn note_table(&self, topic: &Topic, occasion: Occasion) {
        // A removed member cannot read.
        if self.uses_values
            && let Ok(table) = topic.local_values("#")
        {
            self.note_reading(occasion, table.values().map(Stamp::of).collect());
        }
    }

    fn note_reading(&self, occasion: Occasion, table: Vec<Stamp>) {
        let reading = Reading { process: self.process, at: self.start.elapsed(), occasion, table };
        lock(&self.trace).values.readings.push(reading);
    }

    pub(super) async fn watch(&self, topic: &Topic, is_slow: bool) {
        if !self.uses_values || !lock(&self.trace).processes[self.process].subscribes() {
            return;
        }
        let Ok(watch) = topic.watch(&format!("{}#", if is_slow { SLOW_PREFIX } else { "" })) else { return };
        while let Some(value) = watch.next().await {
            let change = Change { process: self.process, is_slow, at: self.start.elapsed(), stamp: Stamp::of(&value) };
            lock(&self.trace).values.changes.push(change);
            if is_slow && !lock(&self.trace).is_healed {
                sleep(SLOW_WATCHING).await;
            }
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
        lock(&self.trace).values.writes.push(Write {
            process: self.process,
            stamp,
            stores,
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
        let has_happened = match &result {
            Ok(()) => Some(true),
            Err(error) if error.to_string().contains("this node has the write") => Some(true),
            Err(error) if error.to_string().contains("nothing was written") => Some(false),
            // A member may learn of its removal while it waits for keepers.
            Err(error) if error.kind() == ErrorKind::Refused && stores.is_none() => Some(false),
            Err(error) if error.to_string().contains("the table would have") => Some(false),
            Err(_) => None,
        };
        self.note_table(topic, Occasion::AfterWrite(number));
        let write = &mut lock(&self.trace).values.writes[number];
        (write.time.end, write.has_happened) = (self.start.elapsed(), has_happened);
        write.outcome = Some(Outcome::from(&result));
    }

    pub(super) async fn read_values(&self, topic: &Topic) {
        let began = self.start.elapsed();
        let result = topic.values("#", WAIT).await;
        self.note(OperationKind::Values, began, Outcome::from(&result));
        if let Ok(table) = result {
            self.note_reading(Occasion::Values(began), table.values().map(Stamp::of).collect());
        }
    }
}
