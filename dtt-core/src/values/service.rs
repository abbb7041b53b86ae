//! The values of one topic, which its handle, its driver and its control handlers share.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::{
        Arc, Mutex, MutexGuard, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use ed25519_dalek::SigningKey;
use futures_util::future::join;
use tokio::sync::{Notify, Semaphore, watch};
use tokio_util::sync::CancellationToken;

use super::{
    proto::{Answer, Change, Effect, Goal, Handle, Interest, Machine, Report, TableFull},
    value::Value,
    watch::{ValueWatch, Watches},
};
use crate::{
    base::{
        clock::unix_us,
        error::{Error, Result},
        sync::Unpoisoned,
        sync_report::SyncOutcome,
        time::{Instant, timeout},
    },
    config::TopicConfig,
    delivery::{Delivery, OpenLink, Purpose, Stamp},
    events::Keep,
    stats::TopicStats,
    store::{RowState, ValueRow},
    wire::v2::{
        filter::Filter,
        values::{KeyHash, Record, Role, Write, hash_key},
    },
};

/// Further writes wait for one of these, since each step of the replica looks at every open catch-up.
const MAX_LOOKUPS: usize = 512;

#[derive(Debug)]
pub(crate) struct Values {
    state: Mutex<State>,
    /// Notified when the machine has changed. The tasks of links and feeds have a [`Values::wakeup`] each.
    pub(super) changed: Notify,
    /// Canceled when the topic closes.
    pub(super) closed: CancellationToken,
    /// The watches whose last acknowledgments have yet to arrive, while the topic closes.
    pub(super) ending: watch::Sender<BTreeSet<Handle>>,
    pub(super) delivery: Arc<Delivery>,
    key: SigningKey,
    has_lasting_key: bool,
    /// The role while the log works.
    pub(super) role: Role,
    /// Whether a catch-up of the whole table has ended in this run.
    has_caught_up: AtomicBool,
    lookups: Semaphore,
}

/// The values' part of a call of `sync`.
#[derive(Debug)]
pub(crate) struct SyncedValues {
    /// How the replica has ended the catch-up on values.
    pub(crate) catch_up: SyncOutcome,
    pub(crate) has_stranded_write: bool,
    pub(crate) is_table_full: bool,
}

#[derive(Debug)]
struct State {
    machine: Machine,
    watches: Watches,
    wakeups: BTreeMap<Handle, Weak<Notify>>,
    /// When [`Machine::write_steps`] last grew.
    stepped_at: Instant,
}

impl Values {
    pub(crate) fn new(
        delivery: Arc<Delivery>,
        key: SigningKey,
        has_lasting_key: bool,
        config: &TopicConfig,
    ) -> Arc<Self> {
        let is_leaf = config.delivery().publish_only();
        // The options have been validated.
        let filters: Vec<Filter> = config.values().keys().iter().flat_map(|text| Filter::parse(text)).collect();
        let interest = if !is_leaf {
            Interest::All
        } else if filters.is_empty() {
            Interest::OwnKeys
        } else {
            Interest::Filtered(filters)
        };
        let role = match delivery.log {
            _ if is_leaf => Role::Passive,
            Some(_) => Role::Keeper,
            None => Role::Member,
        };

        let mut machine = Machine::new(config.values().size() as u64, role, interest);
        if delivery.log.is_none() {
            machine.await_reader();
        }
        if delivery.log.is_none() && config.delivery().confirm_on_close() {
            machine.want_receipts();
        }
        let watches = Watches::new(delivery.gate.keys.clone());
        let state = State { machine, watches, wakeups: BTreeMap::new(), stepped_at: Instant::now() }.into();
        let values = Self {
            state,
            changed: Notify::new(),
            closed: CancellationToken::new(),
            ending: watch::Sender::default(),
            delivery,
            key,
            has_lasting_key,
            role,
            has_caught_up: false.into(),
            lookups: Semaphore::new(MAX_LOOKUPS),
        };
        values.follow_log();
        values.into()
    }

    /// Gives the machine an input, and carries its effects out. The log gets them under the lock, and so in their order.
    pub(super) fn update<T>(&self, input: impl FnOnce(&mut Machine) -> T) -> T {
        let mut readers = Vec::new();
        let mut tasks = Vec::new();
        let (result, is_changed) = {
            let State { machine, watches, wakeups, stepped_at } = &mut *self.lock();
            let steps = machine.write_steps();
            let (result, is_changed) = machine.apply(input);
            if machine.write_steps() != steps {
                *stepped_at = Instant::now();
            }
            if is_changed {
                tasks.extend(machine.take_due().iter().filter_map(|handle| wakeups.get(handle)?.upgrade()));
            }
            for effect in machine.take_effects() {
                match (effect, &self.delivery.log) {
                    (Effect::Notify(change), _) if !machine.shows(&change.record) => {}
                    (Effect::Notify(change), _) => readers.extend(watches.publish(&change)),
                    (Effect::Report(report), _) => self.report(report),
                    (Effect::Put(row), Some(log)) => log.values().put(self.mark_own_key(machine, row)),
                    (Effect::Remove(key), Some(log)) => log.values().remove(key),
                    (Effect::Put(_) | Effect::Remove(_), None) => {}
                }
            }
            (result, is_changed)
        };

        for reader in readers {
            reader.wake();
        }
        for task in tasks {
            task.notify_one();
        }
        if is_changed {
            self.changed.notify_waiters();
        }
        result
    }

    /// After a restart, a leaf knows its own keys by their rows' author or state. So one that another member has overwritten stays
    /// unconfirmed in the log.
    fn mark_own_key(&self, machine: &Machine, mut row: ValueRow) -> ValueRow {
        let is_overwritten = machine.is_own_key(&row.record.key_hash()) && !self.is_author(&row.record);
        if is_overwritten && self.has_lasting_key && row.state == RowState::Settled {
            row.state = RowState::Unconfirmed;
        }
        row
    }

    fn is_author(&self, record: &Record) -> bool {
        record.author() == *self.key.verifying_key().as_bytes()
    }

    /// Notified of the changes that may concern a link or a feed. So a write does not wake the tasks of all leaves.
    pub(super) fn wakeup(&self, handle: Handle) -> Arc<Notify> {
        let wakeup = Arc::default();
        let wakeups = &mut self.lock().wakeups;
        wakeups.retain(|_, wakeup| wakeup.strong_count() > 0);
        wakeups.insert(handle, Arc::downgrade(&wakeup));
        wakeup
    }

    fn report(&self, report: Report) {
        self.delivery.update(|replica| match report {
            Report::Reconciled { peer, generation, round, table } => {
                replica.values_reconciled(peer, generation, round, table)
            }
            Report::WatchEnded { peer, generation } => replica.values_watch_ended(peer, generation),
            Report::Demand(demand) => replica.set_demand(demand),
        });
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
                for row in rows.iter().filter(|row| self.is_author(&row.record)) {
                    machine.note_own_key(row.record.key_hash());
                }
                machine.load(rows);
                self.review(machine);
            }
        });
    }

    pub(super) fn follow_links(&self) {
        self.update(|machine| machine.set_links(&self.delivery.links.borrow()));
    }

    /// Ends all tasks, and the watches of the program and of the peers.
    pub(crate) fn close(&self) {
        self.closed.cancel();
        let readers = self.lock().watches.close();
        for reader in readers {
            reader.wake();
        }
    }

    // Reading

    /// The program reads messages or values, so it is no job that only publishes.
    pub(crate) fn note_reader(&self) {
        self.update(Machine::note_reader);
    }

    pub(crate) fn get(&self, key: &str) -> Option<Value> {
        self.note_reader();
        self.read(|machine| machine.get(&hash_key(key)).filter(|record| machine.shows(record)).cloned())
            .filter(Record::has_content)
            .and_then(|it| Value::of(&it, &self.delivery.gate.keys))
    }

    pub(crate) fn matching(&self, filter: &Filter) -> BTreeMap<String, Value> {
        self.note_reader();
        let records = self.read(|machine| present(machine, filter));
        let values = records.iter().filter_map(|record| Value::of(record, &self.delivery.gate.keys));
        values.map(|value| (value.key.clone(), value)).collect()
    }

    /// Fails if `values.keys` excludes all that a filter could match. The program would otherwise wait in vain.
    pub(crate) fn check_filter(&self, filter: &Filter) -> Result<()> {
        self.read(|machine| {
            let Interest::Filtered(keys) = machine.interest() else { return Ok(()) };
            let is_own_match = |record: &Record| filter.matches(record.key()) && machine.shows(record);
            if keys.iter().any(|key| key.overlaps(filter)) || machine.records().any(is_own_match) {
                return Ok(());
            }
            let keys = keys.iter().map(Filter::as_str).collect::<Vec<_>>().join(",");
            Err(Error::argument("filter", format!("{:?} matches nothing within values.keys={keys}", filter.as_str())))
        })
    }

    /// The program reads values, so the node follows them from now on.
    fn follow(&self) {
        self.update(|machine| {
            machine.note_reader();
            machine.follow();
            if let Some(stamp) = self.delivery.update(|replica| replica.observe_values()) {
                machine.begin_catch_up(stamp, None);
            }
        });
    }

    pub(crate) fn watch(&self, filter: Filter, keep: Keep) -> ValueWatch {
        self.follow();
        let State { machine, watches, .. } = &mut *self.lock();
        let mut records = present(machine, &filter);
        records.sort_unstable_by(|one, other| one.key().cmp(other.key()));
        watches.add(
            filter,
            records.into_iter().map(|record| Change { record, is_voided: false, is_replayed: true }),
            keep,
        )
    }

    /// Waits until the table has all that the neighbors and the reachable keepers have now.
    pub(crate) async fn catch_up(&self, filter: &Filter) -> Result<()> {
        self.follow();
        let (mut answer, outcome) = self.ask_sources(None, Purpose::Read).await;

        // Only leaves have answered. That is enough to return a value, but a wildcard's result also says that all other keys have none.
        let has_value = filter.only_key().is_some_and(|key| self.get(key).is_some());
        if outcome == SyncOutcome::KeeperLost && !has_value {
            answer = self.ask_sources(None, Purpose::ProveAbsence).await.0;
        }

        match answer {
            Answer::TableFull => {
                let (bytes, limit) = self.read(Machine::size);
                let problem = format!("the table has {bytes} bytes, and other members have more than fits into twice");
                Err(Error::TableFull(format!("{problem} the limit of {limit} bytes")))
            }
            Answer::Done | Answer::Stranded => {
                self.has_caught_up.store(self.read(|machine| *machine.interest() == Interest::All), Ordering::SeqCst);
                Ok(())
            }
        }
    }

    /// Waits for a catch-up, in which a node that does not follow the whole table looks `key` up.
    async fn ask_sources(&self, key: Option<KeyHash>, purpose: Purpose) -> (Answer, SyncOutcome) {
        self.follow_log();
        // Under one lock, so that no round bears this stamp without fetching this key.
        let (stamp, call) = self.update(|machine| {
            let (stamp, call) = self.delivery.catch_up_values(purpose);
            machine.begin_catch_up(stamp, key);
            (stamp, call)
        });
        let _open = OpenCatchUp { values: self, stamp };
        let outcome = call.answer().await;
        // What comes after this answer is not replayed.
        self.follow_links();
        (self.read(|machine| machine.caught_up(stamp)), outcome)
    }

    // Writing

    /// Without a log, a node knows nothing of earlier writes, and its first one might lose to them. So it catches up first.
    ///
    /// `turn` completes after all earlier writes, which may make the lookup needless.
    pub(crate) async fn look_up(&self, key: &str, turn: impl Future<Output = ()>) -> Result<()> {
        if self.delivery.log.is_some() || self.has_caught_up.load(Ordering::SeqCst) {
            return Ok(());
        }

        let key = hash_key(key);
        if self.role == Role::Passive && self.read(|machine| machine.get(&key).is_some()) {
            return Ok(());
        }

        let needless = async {
            turn.await;
            self.until_lookup_is_needless().await;
        };
        let lookup = async {
            let _permit = self.lookups.acquire().await;
            self.ask_sources(Some(key), Purpose::Write).await
        };
        let (_, outcome) = tokio::select! {
            biased;
            () = needless => return Ok(()),
            answered = lookup => answered,
        };

        self.has_caught_up.fetch_or(outcome == SyncOutcome::Complete && self.role != Role::Passive, Ordering::SeqCst);
        Ok(())
    }

    /// Fetches the value that the responding members have for a key now. Returns false if a keeper has left without answering, or if the
    /// table has no room.
    pub(crate) async fn fetch(&self, key: &str) -> bool {
        self.ask_sources(Some(hash_key(key)), Purpose::Write).await == (Answer::Done, SyncOutcome::Complete)
    }

    /// Completes if the node has caught up, or once a leaf that has written before has no host. That leaf goes by its clock.
    async fn until_lookup_is_needless(&self) {
        if self.has_caught_up.load(Ordering::SeqCst) {
            return;
        }
        if self.role != Role::Passive || !self.read(Machine::has_written) {
            return pending().await;
        }

        let is_host = |link: &OpenLink| link.is_neighbor && !link.kind.is_leaf();
        // The sender lives as long as `self`.
        let _ = self.delivery.links.subscribe().wait_for(|view| !view.links.iter().any(is_host)).await;
    }

    /// Signs a write, and hands it to the log and the watchers. After an error, nothing has changed.
    pub(crate) fn write(&self, key: &str, content: Option<&[u8]>) -> Result<Write> {
        self.follow_log();
        self.update(|machine| {
            let record = self.next_record(machine, key, content)?;
            if let Some(log) = &self.delivery.log {
                log.values().publish(ValueRow { record: record.clone(), state: RowState::Unconfirmed })?;
            }
            let write = record.write();
            machine.write(record);
            Ok(write)
        })
    }

    /// Fails as [`Values::write`] would if the table has no room, but writes nothing.
    pub(crate) fn check_room(&self, key: &str, content: Option<&[u8]>) -> Result<()> {
        self.follow_log();
        self.read(|machine| self.next_record(machine, key, content).map(drop))
    }

    /// The record of a write, if the table has room for it.
    fn next_record(&self, machine: &Machine, key: &str, content: Option<&[u8]>) -> Result<Record> {
        let now = unix_us();
        let version = machine.next_version(&hash_key(key), now);
        let record = Record::sign(&self.delivery.gate.topic, &self.key, version, now / 1000, key, content);
        machine.check_room(&record).map_err(|TableFull { bytes, limit }| {
            Error::TableFull(format!("the table would have {bytes} bytes, the limit is {limit} bytes"))
        })?;
        Ok(record)
    }

    pub(crate) async fn confirm(&self, write: Write, stores: usize) {
        self.call(Goal::Confirm(write, stores)).await;
    }

    /// Waits until this node has caught up, and each of its writes is confirmed or stranded.
    pub(crate) async fn sync(&self) -> SyncedValues {
        let catch_up = async {
            if self.read(|machine| *machine.interest() != Interest::OwnKeys) {
                self.ask_sources(None, Purpose::Sync).await
            } else if self.read(Machine::has_written) {
                (self.refresh().await, SyncOutcome::Complete)
            } else {
                (Answer::Done, SyncOutcome::Complete)
            }
        };
        let ((caught_up, catch_up), handed_over) = join(catch_up, self.call(Goal::Sync)).await;

        let has_stranded_write = handed_over == Answer::Stranded;
        if has_stranded_write {
            tracing::warn!(target: "dtt::topic", "no reachable member takes this node's values");
        }
        let is_table_full = caught_up == Answer::TableFull;
        if is_table_full {
            tracing::warn!(target: "dtt::topic", "values of other members exceed values.size");
        }
        SyncedValues { catch_up, has_stranded_write, is_table_full }
    }

    /// Fetches what other members have written to this leaf's own keys. Unlike a catch-up, it dials nobody.
    async fn refresh(&self) -> Answer {
        self.follow_links();
        // Under one lock, so that the machine gets the stamps in their order.
        let number = self.update(|machine| machine.begin_call(Goal::Refresh(self.delivery.replica().stamp())));
        self.answer_of(&OpenCall { values: self, number }).await
    }

    pub(crate) fn are_writes_stored(&self) -> Option<bool> {
        self.read(Machine::are_writes_stored)
    }

    pub(crate) fn has_full_keeper(&self) -> bool {
        self.read(Machine::has_full_keeper)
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

    /// Whether each write has reached a member, which may be a leaf that reads.
    pub(crate) fn are_writes_received(&self) -> bool {
        self.read(Machine::are_writes_received)
    }

    /// Waits until that holds for the writes so far.
    pub(crate) async fn writes_received(&self) {
        if !self.are_writes_received() {
            self.call(Goal::Receive).await;
        }
    }

    /// For how long this node has neither written nor seen a further write arrive.
    pub(crate) fn write_silence(&self) -> Duration {
        self.lock().stepped_at.elapsed()
    }

    /// No answer comes once the topic has closed.
    async fn call(&self, goal: Goal) -> Answer {
        self.follow_log();
        self.follow_links();
        let call = OpenCall { values: self, number: self.update(|machine| machine.begin_call(goal)) };
        let patience = Duration::from_millis(self.delivery.replica().neighbor_patience() as u64);
        if let Ok(answer) = timeout(patience, self.answer_of(&call)).await {
            return answer;
        }
        self.update(|machine| machine.note_overdue(call.number));
        self.answer_of(&call).await
    }

    async fn answer_of(&self, call: &OpenCall<'_>) -> Answer {
        loop {
            let changed = self.changed.notified();
            if let Some(answer) = self.read(|machine| machine.answer(call.number)) {
                return answer;
            }
            changed.await;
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
    let is_present = |record: &&Record| record.has_content() && machine.shows(record);
    if let Some(key) = filter.only_key() {
        return machine.get(&hash_key(key)).filter(is_present).cloned().into_iter().collect();
    }
    machine.records().filter(|record| is_present(record) && filter.matches(record.key())).cloned().collect()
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

/// Ends a catch-up's lookup when its caller stops waiting.
struct OpenCatchUp<'a> {
    values: &'a Values,
    stamp: Stamp,
}

impl Drop for OpenCatchUp<'_> {
    fn drop(&mut self) {
        self.values.update(|machine| machine.end_catch_up(self.stamp));
    }
}
