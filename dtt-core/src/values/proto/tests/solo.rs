//! One machine, whose peers are played by the test. A peer is named by a number.

use ed25519_dalek::SigningKey;

use crate::{
    delivery::{LinkView, OpenLink},
    gossip::NeighborKind,
    values::proto::swarm::interest_of,
    values::proto::{Answer, Arrival, Effect, Goal, Handle, Machine, Report, swarm::LIMIT},
    wire::{
        TopicId,
        v2::values::{Coverage, Rank, Record, Request, Role, Status, Update, WatchValues, Write, hash_key},
    },
};

pub(super) const FOLLOWS: WatchValues =
    WatchValues { follows: true, wants_watch: false, filters: Vec::new(), serial: None, wants_receipts: false };
/// The source of records whose link does not matter.
const NOBODY: Handle = Handle { peer: [0xFF; 32], number: 0 };

/// A record with so many bytes of content.
pub(super) fn record(key: &str, version: u64, size: impl Into<Option<usize>>) -> Record {
    let content = size.into().map(|size| vec![0; size]);
    Record::sign(&TopicId::new("topic"), &SigningKey::from_bytes(&[1; 32]), version, 0, key, content.as_deref())
}

/// Records with keys of 4 bytes.
pub(super) fn records(count: usize, size: usize) -> Vec<Record> {
    (0..count).map(|key| record(&format!("{key:04}"), 1, size)).collect()
}

/// Writes that have no record.
pub(super) fn claims(count: usize) -> Vec<Write> {
    (0..count).map(|key| (hash_key(&format!("claim {key}")), Rank { version: 1, hash: [0; 16] })).collect()
}

pub(super) fn status(role: Role, digest: Option<u64>) -> Status {
    Status { role, is_full: false, digest, coverage: Some(Coverage::Unfiltered), names_declined: false }
}

/// The machine, and the link table that it sees.
pub(super) struct Solo(pub(super) Machine, LinkView);

impl Solo {
    pub(super) fn new(role: Role) -> Self {
        Self::limited(role, LIMIT)
    }

    pub(super) fn limited(role: Role, limit: u64) -> Self {
        Self(Machine::new(limit, role, interest_of(role)), LinkView::default())
    }

    pub(super) fn with<T>(&mut self, input: impl FnOnce(&mut Machine) -> T) -> T {
        self.0.apply(input).0
    }

    pub(super) fn write(&mut self, record: Record) -> Write {
        self.with(|it| it.write(record.clone()));
        record.write()
    }

    pub(super) fn receive(&mut self, from: impl Into<Option<Handle>>, records: Vec<Record>, arrival: Arrival) {
        self.with(|it| it.receive(from.into().unwrap_or(NOBODY), records, arrival, 0));
    }

    pub(super) fn change_links(&mut self, change: impl FnOnce(&mut LinkView)) {
        change(&mut self.1);
        self.0.apply(|it| it.set_links(&self.1));
    }

    /// The link table opens a link, or begins it anew.
    pub(super) fn open(&mut self, peer: u8, is_neighbor: bool, is_listed: bool) -> Handle {
        self.change_links(|view| {
            let earlier = view.links.extract_if(.., |link| link.peer == [peer; 32]).next();
            let generation = earlier.map_or(0, |link| link.generation + 1);
            view.links.push(OpenLink {
                peer: [peer; 32],
                generation,
                is_neighbor,
                is_keeper: false,
                has_separate_log: true,
                kind: NeighborKind::Member,
                is_listed,
                is_needed: true,
            });
        });
        self.link(peer)
    }

    /// What the link table has been told since the last call.
    pub(super) fn reports(&mut self) -> Vec<Report> {
        let report = |effect| if let Effect::Report(report) = effect { Some(report) } else { None };
        self.0.take_effects().into_iter().filter_map(report).collect()
    }

    /// The stamps of the rounds that have been reported since the last call.
    pub(super) fn rounds(&mut self) -> Vec<u64> {
        let round = |report| if let Report::Reconciled { round, .. } = report { Some(round) } else { None };
        self.reports().into_iter().filter_map(round).collect()
    }

    pub(super) fn catch_up(&mut self, stamp: u64) {
        self.with(|it| it.begin_catch_up(stamp, None));
    }

    pub(super) fn link(&self, peer: u8) -> Handle {
        self.0.links().find(|link| link.peer == [peer; 32]).expect("the peer is watched")
    }

    /// A new neighbor, which has not responded yet.
    pub(super) fn dial(&mut self, peer: u8) -> Handle {
        self.open(peer, true, false)
    }

    /// The peer responds to a new watch.
    pub(super) fn respond(&mut self, peer: u8, status: Status) -> Handle {
        let link = self.link(peer);
        assert!(self.with(|it| it.begin_watch(link)).is_some());
        self.update(link, Update::Status(status));
        link
    }

    /// A new neighbor with an empty table.
    pub(super) fn meet(&mut self, peer: u8, role: Role) -> Handle {
        self.dial(peer);
        self.respond(peer, status(role, None))
    }

    pub(super) fn update(&mut self, link: Handle, update: Update) {
        assert!(self.with(|it| it.update(link, update)));
    }

    pub(super) fn requests(&mut self, link: Handle) -> Vec<Request> {
        // The limit ends a machine that never falls silent.
        self.with(|it| std::iter::from_fn(|| it.next_request(link)).take(10).collect())
    }

    /// The peer answers a reconciliation, and has nothing to offer.
    pub(super) fn reconcile(&mut self, link: Handle) {
        assert!(matches!(self.requests(link)[..], [Request::Reconcile(_), ..]));
        self.update(link, Update::Synced);
        self.requests(link);
    }

    /// A peer follows the table, and has got the first frame.
    pub(super) fn serve(&mut self, peer: u8) -> Handle {
        let feed = self.with(|it| it.add_feed([peer; 32], FOLLOWS));
        assert!(matches!(self.updates(feed)[..], [Update::Status(_)]));
        feed
    }

    pub(super) fn request(&mut self, feed: Handle, request: Request) {
        self.with(|it| it.request(feed, request));
    }

    pub(super) fn updates(&mut self, feed: Handle) -> Vec<Update> {
        self.with(|it| it.next_updates(feed)).expect("the watch is open")
    }

    pub(super) fn call(&mut self, goal: Goal) -> u64 {
        self.with(|it| it.begin_call(goal))
    }

    pub(super) fn answer(&self, call: u64) -> Option<Answer> {
        self.0.answer(call)
    }
}
