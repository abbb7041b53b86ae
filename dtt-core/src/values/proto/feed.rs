//! A peer's watch of this node's table: what the peer has not been sent yet.
//!
//! The queues hold keys, so each frame has the winners of the moment at which it leaves.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::{interest::selects, queue::MergingQueue, table::Table};
use crate::{
    base::reconcile::Reconciler,
    wire::v2::values::{KeyHash, MAX_NAMED, Rank, Record, Request, Update, WatchValues, Write, hash_key},
};

/// A frame ends with the record that reaches this size.
const FRAME_BYTES: usize = 32 << 10;
/// Every neighbor announces each change, so a larger record is only offered.
const MAX_PUSHED: usize = 4 << 10;
/// The most acknowledgments that a peer may be waiting for, and keys that it may track, beyond one for each key.
const MAX_AWAITED: usize = 1 << 17;
/// A writer asks for each receipt at once, so only its latest writes can be ahead of its requests.
const MAX_LATEST: usize = 64;

/// How a winner is announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Whole,
    Offer,
}

#[derive(Debug)]
enum Round {
    Idle,
    DigestsDue(Reconciler<KeyHash>),
    VerdictsAwaited(Reconciler<KeyHash>),
    Sending(VecDeque<KeyHash>, Form),
}

#[derive(Debug)]
pub(super) struct Feed {
    pub(super) number: u64,
    pub(super) watch: WatchValues,
    pub(super) is_status_due: bool,
    changes: MergingQueue<Form>,
    wanted: Option<VecDeque<KeyHash>>,
    round: Round,
    /// The keys that a leaf writes, with the ranks that it has stated.
    tracked: BTreeMap<KeyHash, Rank>,
    /// The writes that the peer wants acknowledged, and that the table lacks.
    awaited: BTreeSet<Write>,
    /// Those of them for which the table has no room, until the peer has been told.
    declined: BTreeSet<Write>,
    /// Those that the table has, each with the number of the change that has to reach the disk first.
    unacknowledged: VecDeque<(u64, Write)>,
    /// The highest rank of each key whose acknowledgment waits for another member: see `machine/relaying.rs`.
    withheld: BTreeMap<KeyHash, Rank>,
    /// The latest writes of a peer that wants receipts. Closing acknowledges them, whether or not the peer's request has arrived.
    latest: VecDeque<Write>,
    /// Whether the watch ends once everything is sent and acknowledged.
    is_ending: bool,
}

impl Feed {
    pub(super) fn new(number: u64, watch: WatchValues) -> Self {
        Self {
            number,
            watch,
            is_status_due: true,
            changes: MergingQueue::default(),
            wanted: None,
            round: Round::Idle,
            tracked: BTreeMap::new(),
            awaited: BTreeSet::new(),
            declined: BTreeSet::new(),
            unacknowledged: VecDeque::new(),
            withheld: BTreeMap::new(),
            latest: VecDeque::new(),
            is_ending: false,
        }
    }

    /// Returns false if the peer breaks the protocol. `serial` is the number of the table's last change.
    pub(super) fn request(&mut self, request: Request, table: &Table, serial: u64) -> bool {
        match request {
            Request::Reconcile(digest) if matches!(self.round, Round::Idle) => {
                let table = table.select(&self.watch.filters);
                self.round = match digest {
                    None => Round::Sending(table.records().map(Record::key_hash).collect(), Form::Whole),
                    Some(_) if digest == table.digest() => Round::Sending(VecDeque::new(), Form::Offer),
                    Some(_) => narrowed(Reconciler::new(table.summary(), digest)),
                };
            }
            Request::Verdicts(verdicts) => {
                let Round::VerdictsAwaited(mut reconciler) = std::mem::replace(&mut self.round, Round::Idle) else {
                    return false;
                };
                reconciler.narrow(&verdicts);
                self.round = narrowed(reconciler);
            }
            Request::Want(keys) if self.wanted.is_none() => self.wanted = Some(keys.into()),
            Request::Confirm(writes) => {
                for write in writes {
                    if table.covers(&write) {
                        self.unacknowledged.push_back((serial, write));
                    } else {
                        self.awaited.insert(write);
                    }
                }
            }
            Request::Track(writes) => self.tracked.extend(writes),
            Request::Refresh if self.wanted.is_none() => {
                let outdated = self.tracked.iter().filter(|(key, rank)| table.rank(key) > Some(**rank));
                self.wanted = Some(outdated.map(|(key, _)| *key).collect());
            }
            Request::Reconcile(_) | Request::Want(_) | Request::Refresh => return false,
        }

        let limit = MAX_AWAITED + table.records().len();
        self.awaited.len() + self.unacknowledged.len() <= limit && self.tracked.len() <= limit
    }

    pub(super) fn is_filtered(&self) -> bool {
        !self.watch.filters.is_empty()
    }

    /// What it is listed under in [`super::followers::Followers`].
    pub(super) fn prefixes(&self) -> impl Iterator<Item = KeyHash> {
        self.watch.filters.iter().map(|filter| hash_key(filter.prefix())).chain(self.tracked.keys().copied())
    }

    /// The table has a new winner, which may cover writes that the peer waits for.
    pub(super) fn note_winner(&mut self, (key, rank): Write, serial: u64) {
        let covered = self.awaited.extract_if((key, Rank::LOWEST)..=(key, rank), |_| true);
        self.unacknowledged.extend(covered.map(|write| (serial, write)));
    }

    /// Holds back the due acknowledgments that meet a condition, and returns their writes.
    pub(super) fn withhold(&mut self, is_unread: impl Fn(&Write) -> bool) -> Vec<Write> {
        let writes: Vec<Write> = self.unacknowledged.iter().map(|(_, write)| *write).filter(&is_unread).collect();
        self.unacknowledged.retain(|(_, write)| !is_unread(write));
        for (key, rank) in &writes {
            let highest = self.withheld.entry(*key).or_insert(*rank);
            *highest = (*rank).max(*highest);
        }
        writes
    }

    pub(super) fn withheld(&self) -> impl Iterator<Item = Write> {
        self.withheld.iter().map(|(key, rank)| (*key, *rank))
    }

    /// Makes the withheld acknowledgment of a key due, up to this rank.
    pub(super) fn release(&mut self, (key, rank): Write, serial: u64) {
        let Some(highest) = self.withheld.get(&key).copied() else { return };
        self.unacknowledged.push_back((serial, (key, rank.min(highest))));
        if rank >= highest {
            self.withheld.remove(&key);
        }
    }

    /// The table has taken a write of the peer itself.
    pub(super) fn note_peers_write(&mut self, write: Write) {
        if !self.watch.wants_receipts {
            return;
        }
        if self.latest.len() == MAX_LATEST {
            self.latest.pop_front();
        }
        self.latest.push_back(write);
    }

    /// This node closes. Returns whether the watch has last acknowledgments to send, after which the watch ends.
    pub(super) fn close(&mut self, serial: u64) -> bool {
        self.unacknowledged.extend(self.latest.drain(..).map(|write| (serial, write)));
        self.is_ending = self.watch.wants_receipts && !self.unacknowledged.is_empty();
        self.is_ending
    }

    pub(super) fn has_ended(&self) -> bool {
        self.is_ending && self.unacknowledged.is_empty()
    }

    /// The table has no room for a record, which would have covered the writes of its key up to its rank.
    pub(super) fn note_declined(&mut self, (key, rank): Write) {
        self.declined.extend(self.awaited.range((key, Rank::LOWEST)..=(key, rank)));
    }

    pub(super) fn next_declined(&mut self) -> Option<Update> {
        let writes: Vec<Write> = std::iter::from_fn(|| self.declined.pop_first()).take(MAX_NAMED).collect();
        (!writes.is_empty()).then(|| Update::Acks(Vec::new(), writes))
    }

    /// Tells the peer of a winner that it follows. Without a form, the next digest announces the winner.
    pub(super) fn announce(&mut self, record: &Record, form: Option<Form>) {
        let key = record.key_hash();
        let form = if self.tracked.contains_key(&key) {
            // No digest covers such a key.
            form.or(Some(Form::Offer))
        } else {
            form.filter(|_| selects(&self.watch.filters, record))
        };
        if let Some(form) = form.filter(|_| self.watch.follows) {
            self.changes.push(key, form);
        }
    }

    /// Whether an acknowledgment waits for the disk, which has the changes up to `durable`.
    pub(super) fn awaits_disk(&self, durable: u64) -> bool {
        self.unacknowledged.back().is_some_and(|(serial, _)| *serial > durable)
    }

    pub(super) fn has_work(&self) -> bool {
        self.is_status_due
            || !self.changes.is_empty()
            || self.wanted.is_some()
            || !matches!(self.round, Round::Idle)
            || !self.unacknowledged.is_empty()
            || !self.declined.is_empty()
    }

    /// Whether the peer wants nothing now, and does not follow the whole table.
    pub(super) fn is_idle(&self) -> bool {
        let follows_all = self.watch.follows && !self.is_filtered();
        let awaits_ack = !self.awaited.is_empty() || !self.withheld.is_empty();
        !self.has_work() && !awaits_ack && !follows_all && !self.watch.wants_watch
    }

    pub(super) fn next_acks(&mut self, durable: u64) -> Option<Update> {
        let count = self.unacknowledged.partition_point(|(serial, _)| *serial <= durable).min(MAX_NAMED);
        (count > 0)
            .then(|| Update::Acks(self.unacknowledged.drain(..count).map(|(_, write)| write).collect(), Vec::new()))
    }

    /// Adds the next frames of each queue, so that none starves another.
    pub(super) fn next_updates(&mut self, table: &Table, updates: &mut Vec<Update>) {
        self.next_changes(table, updates);

        if let Some(wanted) = &mut self.wanted {
            updates.extend(next_frame(wanted, Form::Whole, table));
            if wanted.is_empty() {
                self.wanted = None;
                updates.push(Update::Answered);
            }
        }

        self.round = match std::mem::replace(&mut self.round, Round::Idle) {
            Round::DigestsDue(reconciler) => {
                updates.push(Update::Digests(reconciler.digests()));
                Round::VerdictsAwaited(reconciler)
            }
            Round::Sending(mut keys, form) => {
                updates.extend(next_frame(&mut keys, form, table));
                if keys.is_empty() {
                    updates.push(Update::Synced);
                    Round::Idle
                } else {
                    Round::Sending(keys, form)
                }
            }
            waiting => waiting,
        };
    }

    fn next_changes(&mut self, table: &Table, updates: &mut Vec<Update>) {
        let mut records = Vec::new();
        let mut offers = Vec::new();
        let mut bytes = 0;
        while bytes < FRAME_BYTES
            && offers.len() < MAX_NAMED
            && let Some((key, form)) = self.changes.pop()
        {
            match table.get(&key) {
                Some(record) if form == Form::Whole && record.size() <= MAX_PUSHED => {
                    bytes += record.bytes().len();
                    records.push(record.bytes().clone());
                }
                Some(record) => offers.push(record.write()),
                None => {}
            }
        }
        updates.extend((!records.is_empty()).then_some(Update::Changes(records)));
        updates.extend((!offers.is_empty()).then_some(Update::Offers(offers)));
    }
}

fn narrowed(reconciler: Reconciler<KeyHash>) -> Round {
    if reconciler.is_finished() {
        Round::Sending(reconciler.finish().into(), Form::Offer)
    } else {
        Round::DigestsDue(reconciler)
    }
}

/// Takes as many keys from a queue as one frame holds.
fn next_frame(keys: &mut VecDeque<KeyHash>, form: Form, table: &Table) -> Option<Update> {
    let mut records = std::iter::from_fn(|| keys.pop_front()).filter_map(|key| table.get(&key)).peekable();
    records.peek()?;
    Some(match form {
        Form::Whole => Update::Records(take_batch(&mut records)),
        Form::Offer => Update::Offers(records.take(MAX_NAMED).map(Record::write).collect()),
    })
}

/// Takes as many records as one frame holds.
pub(crate) fn take_batch<'a>(records: &mut impl Iterator<Item = &'a Record>) -> Vec<Bytes> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while bytes < FRAME_BYTES
        && let Some(record) = records.next()
    {
        bytes += record.bytes().len();
        batch.push(record.bytes().clone());
    }
    batch
}
