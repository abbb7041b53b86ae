//! The values of one topic, which its handle, its driver and its control handlers share.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    task::Waker,
};

use ed25519_dalek::SigningKey;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{
    filter::Filter,
    proto::{Answer, Change, Effect, Goal, Keeper, Machine, TableFull},
    value::Value,
    watch::{ValueWatch, Watches},
};
use crate::{
    base::{
        clock::unix_ms,
        error::{Error, Result},
        ids::PeerId,
        sync::Unpoisoned,
        time::timeout,
    },
    config::TopicConfig,
    delivery::{Delivery, timers::TICK},
    events::Keep,
    stats::TopicStats,
    store::{RowState, ValueRow},
    wire::v2::values::{Record, Role, Write, hash_key},
};

#[derive(Debug)]
pub(crate) struct Values {
    state: Mutex<State>,
    /// Notified when the machine has changed.
    pub(super) changed: Notify,
    /// Canceled when the topic closes.
    pub(super) closed: CancellationToken,
    pub(super) delivery: Arc<Delivery>,
    key: SigningKey,
    /// The role while the log works.
    pub(super) role: Role,
    /// Whether a catch-up of the whole table has ended in this run.
    has_caught_up: AtomicBool,
}

#[derive(Debug)]
struct State {
    machine: Machine,
    watches: Watches,
}

impl Values {
    pub(crate) fn new(delivery: Arc<Delivery>, key: SigningKey, config: &TopicConfig) -> Arc<Self> {
        let follows = !config.delivery().publish_only();
        let role = match delivery.log {
            _ if !follows => Role::Passive,
            Some(_) => Role::Keeper,
            None => Role::Member,
        };
        let machine = Machine::new(config.values().size() as u64, role, follows);
        let state = State { machine, watches: Watches::default() }.into();
        let values = Self {
            state,
            changed: Notify::new(),
            closed: CancellationToken::new(),
            delivery,
            key,
            role,
            has_caught_up: false.into(),
        };
        values.follow_log();
        values.into()
    }

    /// Gives the machine an input, and carries its effects out. The log gets them under the lock, and so in their order.
    pub(super) fn update<T>(&self, input: impl FnOnce(&mut Machine) -> T) -> T {
        let mut readers = Vec::new();
        let (result, is_changed) = {
            let State { machine, watches } = &mut *self.lock();
            let applied = machine.apply(input);
            for effect in machine.take_effects() {
                match (effect, &self.delivery.log) {
                    (Effect::Notify(change), _) => readers.extend(watches.publish(&change)),
                    (Effect::Put(row), Some(log)) => log.values().put(row),
                    (Effect::Remove(key), Some(log)) => log.values().remove(key),
                    (Effect::Put(_) | Effect::Remove(_), None) => {}
                }
            }
            applied
        };
        readers.into_iter().for_each(Waker::wake);
        if is_changed {
            self.changed.notify_waiters();
        }
        result
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Machine) -> T) -> T {
        read(&self.lock().machine)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }

    /// Takes in what the log has read from its files: at the join, or after another process has written during a suspension.
    pub(crate) fn follow_log(&self) {
        let Some(log) = &self.delivery.log else { return };
        self.update(|machine| {
            machine.set_role(if log.is_failing() { Role::Passive } else { self.role });
            let rows = log.values().take_loaded();
            if !rows.is_empty() {
                machine.load(rows);
                self.review(machine);
            }
        });
    }

    /// Takes in the keepers that replication knows.
    pub(super) fn follow_directory(&self) {
        let (keepers, has_directory) = self.delivery.replica().listed_keepers();
        let keepers = Vec::from_iter(keepers.into_iter().map(|(peer, is_suspected)| Keeper { peer, is_suspected }));
        self.update(|machine| machine.set_keepers(&keepers, has_directory));
    }

    pub(crate) fn set_neighbor(&self, peer: PeerId, is_neighbor: bool) {
        self.update(|machine| machine.set_neighbor(peer, is_neighbor));
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.update(|machine| machine.set_paused(is_paused));
    }

    /// Ends all tasks, and the watches of the program and of the peers.
    pub(crate) fn close(&self) {
        self.closed.cancel();
        let readers = self.lock().watches.close();
        readers.into_iter().for_each(Waker::wake);
    }

    // Reading

    pub(crate) fn get(&self, key: &str) -> Option<Value> {
        self.read(|machine| machine.get(&hash_key(key)).cloned())
            .filter(Record::has_content)
            .and_then(|it| Value::of(&it))
    }

    pub(crate) fn matching(&self, filter: &Filter) -> BTreeMap<String, Value> {
        let records = self.read(|machine| present(machine, filter));
        records.iter().filter_map(Value::of).map(|value| (value.key.clone(), value)).collect()
    }

    pub(crate) fn watch(&self, filter: Filter, keep: Keep) -> ValueWatch {
        self.update(Machine::follow);
        let State { machine, watches } = &mut *self.lock();
        let mut records = present(machine, &filter);
        records.sort_unstable_by(|one, other| one.key().cmp(other.key()));
        watches.add(
            filter,
            records.into_iter().map(|record| Change { record, is_voided: false, is_replayed: true }),
            keep,
        )
    }

    /// Waits until the table has all that the neighbors and the reachable keepers have now.
    pub(crate) async fn catch_up(&self) -> Result<()> {
        self.update(Machine::follow);
        match self.call(Goal::CatchUp).await {
            Answer::TableFull => {
                let (bytes, limit) = self.read(Machine::size);
                let problem = format!("the table has {bytes} bytes, and other members have more than fits into twice");
                Err(Error::TableFull(format!("{problem} the limit of {limit} bytes")))
            }
            Answer::Unsupported => Err(unsupported()),
            Answer::Done | Answer::Stranded => {
                self.has_caught_up.store(true, Ordering::SeqCst);
                Ok(())
            }
        }
    }

    // Writing

    /// Without a log, a node knows nothing of earlier writes, and its first one might lose to them. So it catches up first.
    pub(crate) async fn prepare(&self, key: &str) -> Result<()> {
        if let Some(log) = &self.delivery.log {
            return log.wait_for_capacity().await;
        }
        let key = hash_key(key);
        let is_known = self.role == Role::Passive && self.read(|machine| machine.get(&key).is_some());
        if is_known || self.has_caught_up.load(Ordering::SeqCst) {
            return Ok(());
        }
        if self.call(Goal::LookUp(key)).await == Answer::Unsupported {
            return Err(unsupported());
        }
        self.has_caught_up.fetch_or(self.role != Role::Passive, Ordering::SeqCst);
        Ok(())
    }

    /// Signs a write, and hands it to the log and the watchers. After an error, nothing has changed.
    pub(crate) fn write(&self, key: &str, content: Option<&[u8]>) -> Result<Write> {
        self.follow_log();
        self.update(|machine| {
            let now = unix_ms();
            let version = machine.next_version(&hash_key(key), now.saturating_mul(1000));
            let record = Record::sign(&self.delivery.gate.topic, &self.key, version, now, key, content);
            machine.check_room(&record).map_err(|TableFull { bytes, limit }| {
                Error::TableFull(format!("the table would have {bytes} bytes, the limit is {limit} bytes"))
            })?;
            if let Some(log) = &self.delivery.log {
                log.values().publish(ValueRow { record: record.clone(), state: RowState::Unconfirmed })?;
            }
            let write = record.write();
            machine.write(record);
            Ok(write)
        })
    }

    pub(crate) async fn confirm(&self, write: Write, stores: usize) {
        self.call(Goal::Confirm(write, stores)).await;
    }

    /// Waits until this node has caught up, and each of its writes is confirmed or stranded. Returns whether all is well.
    pub(crate) async fn sync(&self) -> bool {
        let answer = self.call(Goal::Sync).await;
        match answer {
            Answer::Stranded => tracing::warn!(target: "dtt::topic", "no reachable member takes this node's values"),
            Answer::TableFull => tracing::warn!(target: "dtt::topic", "values of other members exceed values.size"),
            Answer::Done | Answer::Unsupported => {}
        }
        answer == Answer::Done
    }

    /// Waits until a neighbor has this node's writes, unless none would take them.
    pub(crate) async fn hand_over(&self) {
        if !self.has_receipts_for_all() {
            self.call(Goal::HandOver).await;
        }
    }

    pub(crate) fn has_receipts_for_all(&self) -> bool {
        self.read(Machine::has_receipts_for_all)
    }

    /// No answer comes once the topic has closed.
    async fn call(&self, goal: Goal) -> Answer {
        self.follow_log();
        self.follow_directory();
        let call = OpenCall { values: self, number: self.update(|machine| machine.begin_call(goal)) };
        loop {
            let changed = self.changed.notified();
            let (answer, awaits_directory) =
                self.read(|machine| (machine.answer(call.number), machine.awaits_directory()));
            if let Some(answer) = answer {
                return answer;
            }
            if !awaits_directory {
                changed.await;
            } else if timeout(TICK, changed).await.is_err() {
                // No frame says that a neighbor of an earlier release has reconciled.
                self.follow_directory();
            }
        }
    }

    pub(crate) fn fill_stats(&self, stats: &mut TopicStats) {
        self.read(|machine| {
            stats.value_keys = machine.records().len() as u64;
            stats.value_bytes = machine.size().0;
            stats.values_declined = machine.declined();
        });
    }
}

fn present(machine: &Machine, filter: &Filter) -> Vec<Record> {
    machine.records().filter(|record| record.has_content() && filter.matches(record.key())).cloned().collect()
}

fn unsupported() -> Error {
    Error::Unsupported("the reachable members are of earlier releases, which have no values")
}

/// Ends a call when its caller stops waiting.
struct OpenCall<'a> {
    values: &'a Values,
    number: u64,
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        self.values.update(|machine| machine.end_call(self.number));
    }
}
