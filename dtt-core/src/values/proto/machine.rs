//! The machine's state, and the inputs that change its table. The modules below have the inputs of peers and of calls.

mod relaying;
mod serving;
mod waiting;
mod watching;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    calls::{Call, Receipt},
    feed::{Feed, Form},
    followers::Followers,
    interest::Interest,
    link::Link,
    table::{KEY_OVERHEAD, Table, cost},
};
use crate::{
    base::{active_map::ActiveMap, ids::PeerId},
    delivery::{Demand, LinkView, Stamp, TableKind},
    store::{RowKey, RowState, ValueRow},
    wire::v2::values::{KeyHash, Rank, Record, Role, WatchValues, Write},
};

/// A version may exceed the receiver's Unix microseconds by this much. The ceiling rises with time, so nobody can freeze a key.
const MAX_VERSION_LEAD: u64 = 1 << 62;

/// Names one link or one feed. An input for one that has been replaced changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Handle {
    pub(crate) peer: PeerId,
    pub(crate) number: u64,
}

/// What the link table is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Report {
    /// The table has all that the peer had at the stamp `round`.
    Reconciled {
        peer: PeerId,
        generation: Stamp,
        round: Stamp,
        table: TableKind,
    },
    WatchEnded {
        peer: PeerId,
        generation: Stamp,
    },
    Demand(Demand),
}

/// How records have come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    Pushed,
    Fetched,
}

/// What a program's watches are told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) record: Record,
    /// A removal has taken the record out of the table, so its key has no value now.
    pub(crate) is_voided: bool,
    /// The record is not news: see [`crate::Value::replayed`].
    pub(crate) is_replayed: bool,
}

/// What the driver has to do, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    Put(ValueRow),
    Remove(RowKey),
    Notify(Change),
    Report(Report),
}

/// A write would grow the table to `bytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TableFull {
    pub(crate) bytes: u64,
    pub(crate) limit: u64,
}

#[derive(Debug)]
pub(crate) struct Machine {
    table: Table,
    /// The highest voided record of each key, while it beats the winner. The owner may still add it to a manifest.
    voided: BTreeMap<KeyHash, Record>,
    receipts: BTreeMap<KeyHash, Receipt>,
    write_steps: u64,
    /// Whether each write is to be acknowledged even if no call waits for that.
    wants_receipts: bool,
    /// False until a program without a log reads: see `machine/relaying.rs`.
    has_reader: bool,
    /// The highest rank of each key that another member has acknowledged to this node, if this node has no log.
    read_elsewhere: BTreeMap<KeyHash, Rank>,
    /// The rank and the cost of each key's last record that had no room. Otherwise, each new link would fetch that record again.
    too_large: BTreeMap<KeyHash, (Rank, u64)>,
    /// `values.size`.
    limit: u64,
    role: Role,
    interest: Interest,
    /// The keys that were written through this node or its log, unless it follows the whole table.
    own_keys: BTreeSet<KeyHash>,
    /// The writers whose manifests are being built, once for each removal under way.
    frozen: Vec<PeerId>,

    /// The link table as it was last seen, and what it was last asked for.
    view: LinkView,
    demand: Demand,
    links: ActiveMap<PeerId, Link>,
    /// What the links' requests were made for. `None` if a link may be missing, or the view has changed.
    opened_for: Option<WatchValues>,
    /// Rises whenever links may have been opened or closed.
    links_revision: u64,
    feeds: ActiveMap<PeerId, Feed>,
    followers: Followers,
    /// The feeds whose tasks have yet to be told of their end.
    ended_feeds: Vec<Handle>,
    calls: BTreeMap<u64, Call>,

    /// The stamp of the newest catch-up. A round that begins now answers it and the earlier ones.
    stamp: Stamp,
    /// The keys that catch-ups look up, by their stamps.
    lookups: BTreeMap<Stamp, KeyHash>,
    /// The stamps of the latest round that a peer with values has completed, and of the latest one that has declined records.
    reconciled: Stamp,
    declined_in: Stamp,
    /// Whether the table has winners that the watchers will learn of only from its digest.
    has_unannounced: bool,
    /// Whether the last Status said that the table is full.
    was_full: bool,
    /// Whether it has declined more records since then than `too_large` can list.
    has_unlisted_declines: bool,
    /// The number of the table's last change, and of the last one that is on disk.
    serial: u64,
    durable: u64,
    declined: u64,
    /// The last number of a link, a feed or a call.
    numbers: u64,
    effects: Vec<Effect>,
    /// Whether an input has changed anything that a task may be waiting for.
    is_changed: bool,
}

impl Machine {
    pub(crate) fn new(limit: u64, role: Role, interest: Interest) -> Self {
        Self {
            table: Table::default(),
            voided: BTreeMap::new(),
            receipts: BTreeMap::new(),
            write_steps: 0,
            wants_receipts: false,
            has_reader: true,
            read_elsewhere: BTreeMap::new(),
            too_large: BTreeMap::new(),
            limit,
            role,
            interest,
            own_keys: BTreeSet::new(),
            frozen: Vec::new(),
            view: LinkView::default(),
            demand: Demand::default(),
            links: ActiveMap::default(),
            opened_for: None,
            links_revision: 0,
            feeds: ActiveMap::default(),
            followers: Followers::default(),
            ended_feeds: Vec::new(),
            calls: BTreeMap::new(),
            stamp: 1,
            lookups: BTreeMap::new(),
            reconciled: 0,
            declined_in: 0,
            has_unannounced: false,
            was_full: false,
            has_unlisted_declines: false,
            serial: 0,
            durable: 0,
            declined: 0,
            numbers: 0,
            effects: Vec::new(),
            is_changed: false,
        }
    }

    /// Applies an input. Returns its result, and whether the tasks that wait for the machine have to look again.
    pub(crate) fn apply<T>(&mut self, input: impl FnOnce(&mut Self) -> T) -> (T, bool) {
        let result = input(self);
        if self.is_changed {
            self.maintain_links();
            self.relay_requests();
            self.answer_calls();
            self.report_demand();
            self.links.set_aside(|_, link| link.is_idle());
            self.feeds.set_aside(|_, feed| feed.is_idle());
        }
        (result, std::mem::take(&mut self.is_changed))
    }

    /// The links that may have a request, and the feeds that have updates or have ended.
    pub(crate) fn take_due(&mut self) -> Vec<Handle> {
        let mut due = std::mem::take(&mut self.ended_feeds);
        for (peer, link) in self.links.active().filter(|(_, link)| link.watch.has_work()) {
            due.push(Handle { peer: *peer, number: link.number });
        }
        for (peer, feed) in self.feeds.active().filter(|(_, feed)| feed.has_work()) {
            due.push(Handle { peer: *peer, number: feed.number });
        }
        due
    }

    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// The winner of a key, which may be a deletion.
    pub(crate) fn get(&self, key: &KeyHash) -> Option<&Record> {
        self.table.get(key)
    }

    pub(crate) fn records(&self) -> impl ExactSizeIterator<Item = &Record> {
        self.table.records()
    }

    pub(crate) fn voided(&self) -> impl Iterator<Item = &Record> {
        self.voided.values()
    }

    /// The table's size as `values.size` counts it, and that limit.
    pub(crate) fn size(&self) -> (u64, u64) {
        (self.table.bytes(), self.limit)
    }

    /// How many records were declined for lack of room.
    pub(crate) fn declined(&self) -> u64 {
        self.declined
    }

    /// Takes in rows that were read from the log.
    pub(crate) fn load(&mut self, rows: Vec<ValueRow>) {
        for ValueRow { record, state } in rows {
            let key = record.key_hash();
            if state == RowState::Voided {
                self.keep_voided(record);
            } else if !self.table.covers(&record.write()) {
                if state == RowState::Unconfirmed {
                    self.note_written(key, record.rank());
                }
                self.notify(&record, Arrival::Fetched);
                self.insert(record, None, None);
                self.has_unannounced = true;
            }
        }
        self.announce_digest();
    }

    /// A write with this version beats all that this node has seen of the key, whatever the clocks show.
    pub(crate) fn next_version(&self, key: &KeyHash, unix_us: u64) -> u64 {
        let seen = self.table.get(key).into_iter().chain(self.voided.get(key));
        seen.map(|record| record.rank().version.saturating_add(1)).fold(unix_us, u64::max)
    }

    pub(crate) fn check_room(&self, record: &Record) -> Result<(), TableFull> {
        let growth = self.table.growth(record);
        let mut bytes = self.table.bytes() + growth;
        if growth > 0 && bytes > self.limit {
            bytes -= self.forwarded(record).map(cost).sum::<u64>();
        }

        if growth > 0 && bytes > self.limit { Err(TableFull { bytes, limit: self.limit }) } else { Ok(()) }
    }

    /// Takes in a write of this node, which its log has already.
    pub(crate) fn write(&mut self, record: Record) {
        self.note_written(record.key_hash(), record.rank());
        self.ask_for_receipt(&record);
        self.effects.push(Effect::Notify(Change { record: record.clone(), is_voided: false, is_replayed: false }));
        self.insert(record, Some(Form::Whole), None);
    }

    /// A key was written through this node or its log.
    pub(crate) fn note_own_key(&mut self, key: KeyHash) {
        let is_new = self.interest != Interest::All && self.own_keys.insert(key);
        if is_new && self.interest != Interest::OwnKeys {
            self.reconcile_again();
        }
    }

    pub(crate) fn is_own_key(&self, key: &KeyHash) -> bool {
        self.own_keys.contains(key)
    }

    pub(crate) fn has_written(&self) -> bool {
        !self.own_keys.is_empty() || !self.receipts.is_empty()
    }

    /// Whether the program sees a record.
    pub(crate) fn shows(&self, record: &Record) -> bool {
        self.interest.shows(record, &self.own_keys)
    }

    fn note_written(&mut self, key: KeyHash, written: Rank) {
        self.note_own_key(key);
        let new = Receipt { written, settled: None, stored: None, delivered: None, received: None };
        self.receipts.entry(key).or_insert(new).written = written;
        self.write_steps += 1;
    }

    /// Whether a record is worth verifying.
    pub(crate) fn lacks(&self, record: &Record) -> bool {
        !self.table.covers(&record.write())
    }

    /// Takes in records whose signatures and authors were checked.
    pub(crate) fn receive(&mut self, from: Handle, records: Vec<Record>, arrival: Arrival, unix_us: u64) {
        for record in records {
            let is_too_new = record.rank().version > unix_us.saturating_add(MAX_VERSION_LEAD);
            if !self.lacks(&record) || is_too_new || self.frozen.contains(&record.author()) {
                continue;
            }
            let growth = self.table.growth(&record);
            if growth > self.room() && self.shows(&record) {
                self.drop_forwarded(&record);
            }
            if growth > self.room() {
                self.note_too_large(&record);
                self.decline(from, growth);
                continue;
            }
            self.notify(&record, arrival);
            if let Some(feed) = self.feeds.get_mut(&record.author()) {
                feed.note_peers_write(record.write());
            }
            let form = self.form_of(from, arrival);
            self.store(&record);
            self.insert(record, form, Some(from.peer));
        }
    }

    /// The records of other keys that a filtered leaf has only for its neighbors.
    fn forwarded(&self, beside: &Record) -> impl Iterator<Item = &Record> {
        let records = self.table.records().take_while(|_| !self.interest.filters().is_empty());
        records.filter(|record| !self.shows(record) && record.key_hash() != beside.key_hash())
    }

    /// Makes room for a record that the program sees.
    fn drop_forwarded(&mut self, record: &Record) {
        let keys: Vec<KeyHash> = self.forwarded(record).map(Record::key_hash).collect();
        for key in keys {
            if self.table.growth(record) <= self.room() {
                break;
            }
            self.table.remove(&key);
        }
    }

    fn note_too_large(&mut self, record: &Record) {
        let key = record.key_hash();
        if self.too_large.len() < self.max_keys() || self.too_large.contains_key(&key) {
            self.too_large.insert(key, (record.rank(), cost(record)));
        } else {
            self.note_unlisted_decline();
        }
        for (_, feed) in self.feeds.active_mut() {
            feed.note_declined(record.write());
        }
    }

    fn note_unlisted_decline(&mut self) {
        if !std::mem::replace(&mut self.has_unlisted_declines, true) {
            self.send_status();
        }
    }

    /// The last record of a key that had no room, if it still has none.
    fn declined_record(&self, key: &KeyHash) -> Option<Write> {
        let (rank, _) = self.too_large.get(key)?;
        Some((*key, *rank)).filter(|write| self.lacking_room(write).is_some())
    }

    /// The bytes that a write needs, if it was fetched before and still has no room.
    fn lacking_room(&self, (key, rank): &Write) -> Option<u64> {
        let (_, bytes) = self.too_large.get(key).filter(|(declined, _)| declined == rank)?;
        Some(self.table.growth_at(key, *bytes)).filter(|growth| *growth > self.room())
    }

    /// The table has no room for more keys than this.
    fn max_keys(&self) -> usize {
        usize::try_from(2 * self.limit / KEY_OVERHEAD).unwrap_or(usize::MAX)
    }

    /// Tells the watches of the next winner, unless it deletes a key without a value. A new member would otherwise be told of every key
    /// that was ever deleted, since nothing shows whether that was before its join.
    fn notify(&mut self, record: &Record, arrival: Arrival) {
        let is_replayed = arrival == Arrival::Fetched && self.view.replayed.includes(record.sent_ms());
        if record.has_content() || self.table.get(&record.key_hash()).is_some_and(Record::has_content) {
            self.effects.push(Effect::Notify(Change { record: record.clone(), is_voided: false, is_replayed }));
        }
    }

    /// The bytes that values of other members may still take. Partitions that each keep the limit must be able to merge.
    fn room(&self) -> u64 {
        (2 * self.limit).saturating_sub(self.table.bytes())
    }

    fn store(&mut self, record: &Record) {
        if !self.shows(record) {
            return;
        }

        let is_unconfirmed = self.receipts.get(&record.key_hash()).is_some_and(|it| it.settled < Some(it.written));
        let state = if is_unconfirmed { RowState::Unconfirmed } else { RowState::Settled };
        self.effects.push(Effect::Put(ValueRow { record: record.clone(), state }));
    }

    /// Makes a record the winner, and announces it in this form to all watchers but its source.
    fn insert(&mut self, record: Record, form: Option<Form>, source: Option<PeerId>) {
        let write @ (key, rank) = record.write();
        self.table.insert(record.clone());
        if self.too_large.get(&key).is_some_and(|(declined, _)| *declined <= rank) {
            self.too_large.remove(&key);
        }
        self.serial += 1;
        self.is_changed = true;
        if self.voided.get(&key).is_some_and(|voided| voided.rank() <= rank) {
            self.voided.remove(&key);
            self.effects.push(Effect::Remove(RowKey { key, is_voided: true }));
        }
        for peer in self.followers.of(record.key()) {
            // This makes the feed active.
            self.feeds.get_mut(&peer);
        }
        for (peer, feed) in self.feeds.active_mut() {
            feed.note_winner(write, self.serial);
            if Some(*peer) != source {
                feed.announce(&record, form);
            }
        }
    }

    // Removals

    /// Refuses a writer's records until [`Machine::thaw`], and returns those in the table. Otherwise a record that the manifest lacks could
    /// replace one that it names.
    pub(crate) fn freeze(&mut self, author: PeerId) -> Vec<Record> {
        self.frozen.push(author);
        self.table.records().filter(|record| record.author() == author).cloned().collect()
    }

    pub(crate) fn thaw(&mut self, author: &PeerId) {
        if let Some(at) = self.frozen.iter().position(|frozen| frozen == author) {
            self.frozen.remove(at);
        }
        self.reconcile_again();
    }

    /// The access list has changed. Voids the winners that it rules out, and restores the voided records that it accepts.
    pub(crate) fn review(&mut self, is_void: impl Fn(&Record) -> bool, is_accepted: impl Fn(&Record) -> bool) {
        let void: Vec<Record> = self.table.records().filter(|record| is_void(record)).cloned().collect();
        for record in void {
            let key = record.key_hash();
            self.table.remove(&key);
            self.receipts.remove(&key);
            self.effects.push(Effect::Remove(RowKey { key, is_voided: false }));
            if record.has_content() {
                self.effects.push(Effect::Notify(Change {
                    record: record.clone(),
                    is_voided: true,
                    is_replayed: false,
                }));
            }
            self.effects.push(Effect::Put(ValueRow { record: record.clone(), state: RowState::Voided }));
            self.keep_voided(record);
        }

        let accepted: Vec<Record> = self.voided.values().filter(|record| is_accepted(record)).cloned().collect();
        for record in accepted {
            if self.lacks(&record) {
                self.notify(&record, Arrival::Fetched);
                self.store(&record);
                self.insert(record, Some(Form::Offer), None);
            }
        }

        // A peer may have a value that a voided record had displaced, or one that this node has refused.
        self.reconcile_again();
    }

    fn keep_voided(&mut self, record: Record) {
        if self.voided.get(&record.key_hash()).is_none_or(|known| known.rank() < record.rank()) {
            self.voided.insert(record.key_hash(), record);
        }
    }

    fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }
}
