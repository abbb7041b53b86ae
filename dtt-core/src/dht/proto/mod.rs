//! A client of the BitTorrent DHT that reads and writes mutable items (BEP 44), as a state machine: packets and the time go in, packets
//! and results come out. It has no clock and no I/O.
//!
//! It is read-only (BEP 43), sends one packet to each of a few nodes, and has no background traffic. One client serves
//! one network: the IPv4 and IPv6 DHTs are separate (BEP 32).

mod budget;
mod external_address;
mod id;
mod job;
mod packet;
#[cfg(feature = "net")]
mod ping;
mod put;
mod responses;
mod search;
mod table;
#[cfg(test)]
mod tests;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, VecDeque},
    net::SocketAddr,
    num::NonZeroUsize,
    time::Duration,
};

use lru::LruCache;
use rand::{
    RngExt, SeedableRng,
    rngs::StdRng,
    seq::{IteratorRandom, SliceRandom},
};

use self::{
    budget::{Budget, RoundTrips, Share, Verdict},
    external_address::AddressVotes,
    job::Job,
    packet::{Method, Query},
    put::Put,
    search::{Next, Purpose, Search, State, StoringNode},
    table::Table,
};
use crate::dht::timers;

pub(crate) use self::external_address::ExternalAddress;
pub use self::{
    id::Id,
    job::{Effort, Output, Place, Urgency},
    packet::{Item, MAX_PACKET},
    put::Refusal,
    table::Outcome,
};
#[cfg(feature = "net")]
pub(crate) use self::{packet::respond_with_nodes, ping::Ping};

/// Searches and stores that run at once.
const MAX_RUNNING: usize = 24;
/// Slots whose storing nodes are cached.
const MAX_SLOTS: NonZeroUsize = NonZeroUsize::new(1000).unwrap();
/// Nodes of the reserve that one search tries. Some are still there even if most have gone.
const FROM_RESERVE: usize = 16;

#[derive(Debug)]
struct Request {
    job: u64,
    to: SocketAddr,
    method: Method,
    at: Duration,
    /// How many of its deadlines have passed.
    limits: u32,
}

/// The nodes nearest to a slot.
#[derive(Debug)]
struct Slot {
    storers: Vec<StoringNode>,
    /// How many of them are queried. The rest are fallbacks for refused items.
    near: usize,
    walked: Duration,
}

/// The state machine. Times are on any clock that never jumps.
#[derive(Debug)]
pub struct Kad {
    /// How long a node may take to answer, unless the link is slow.
    query_timeout: Duration,
    rng: StdRng,
    id: Id,
    entries: Vec<SocketAddr>,
    recalled: Vec<SocketAddr>,
    table: Table,
    budget: Budget,
    round_trips: RoundTrips,
    votes: AddressVotes,
    slots: LruCache<Id, Slot>,
    jobs: HashMap<u64, Job>,
    last_job: u64,
    /// Jobs that wait for their turn, by urgency and order.
    waiting: BTreeMap<(Urgency, u64), u64>,
    /// Jobs that may not send yet.
    held_up: BTreeSet<(Urgency, u64)>,
    /// Jobs whose nodes are rate-limited, and until when. Other jobs run meanwhile.
    rate_limited: BTreeMap<u64, Duration>,
    requests: HashMap<u32, Request>,
    limits: BinaryHeap<Reverse<(Duration, u32)>>,
    outputs: VecDeque<Output>,
}

impl Kad {
    /// `query_timeout`: how long a node may take to answer. It gets longer if most answers take more than a third of that. `seed` decides
    /// the numbers of the requests, so it has to be secret.
    pub fn new(query_timeout: Duration, seed: [u8; 32]) -> Self {
        let mut rng = StdRng::from_seed(seed);
        Self {
            query_timeout,
            id: Id(rng.random()),
            rng,
            entries: Vec::new(),
            recalled: Vec::new(),
            table: Table::default(),
            budget: Budget::default(),
            round_trips: RoundTrips::default(),
            votes: AddressVotes::default(),
            slots: LruCache::sparse(MAX_SLOTS),
            jobs: HashMap::new(),
            last_job: 0,
            waiting: BTreeMap::new(),
            held_up: BTreeSet::new(),
            rate_limited: BTreeMap::new(),
            requests: HashMap::new(),
            limits: BinaryHeap::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Sets the bootstrap nodes.
    pub fn enter_by(&mut self, entries: Vec<SocketAddr>) {
        self.entries = entries;
    }

    /// Whether there are nodes besides the bootstrap nodes.
    pub fn knows_others(&self) -> bool {
        !self.recalled.is_empty() || self.table.reserve().next().is_some()
    }

    /// Tells of nodes that answered an earlier process.
    pub fn recall(&mut self, nodes: Vec<SocketAddr>) {
        self.recalled = nodes;
    }

    /// Resets the routing table, which may be eclipsed. Its nodes are queried only if the bootstrap nodes fail.
    pub fn doubt(&mut self) {
        self.slots.clear();
        self.table.doubt(self.recalled.drain(..));
    }

    /// Fills the routing table. Ends with [`Output::Searched`].
    pub fn meet(&mut self, now: Duration) -> u64 {
        let anywhere = Place { key: self.rng.random(), salt: Vec::new() };
        self.add(anywhere, Urgency::Rest, Purpose::Bootstrap, None, now)
    }

    /// Reads an item. The answer is any number of [`Output::Found`], and then [`Output::Searched`].
    pub fn read(&mut self, place: Place, urgency: Urgency, effort: Effort, now: Duration) -> u64 {
        let lot = self.rng.random::<u32>() as usize;
        let purpose = if effort == Effort::Little { Purpose::QuickRead(lot) } else { Purpose::Read(lot) };
        self.add(place, urgency, purpose, None, now)
    }

    /// Stores an item. With `compare`, nodes refuse it if they keep one with another sequence number. If it has to search
    /// for the nodes first, the items that it replaces come as [`Output::Found`].
    pub fn store(&mut self, item: Item, salt: Vec<u8>, compare: Option<i64>, urgency: Urgency, now: Duration) -> u64 {
        self.add(Place { key: item.key, salt }, urgency, Purpose::Store, Some(Put::new(item, compare)), now)
    }

    /// Gives up reading or storing.
    pub fn cancel(&mut self, number: u64, now: Duration) {
        self.remove(number);
        self.begin_next(now);
    }

    /// The next output.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When [`Kad::pass`] is to be called, if nothing happens before.
    pub fn deadline(&mut self, now: Duration) -> Option<Duration> {
        while self.limits.peek().is_some_and(|Reverse((_, number))| !self.requests.contains_key(number)) {
            self.limits.pop();
        }
        let limit = self.limits.peek().map(|Reverse((at, _))| *at);
        let again = (!self.held_up.is_empty()).then(|| self.budget.again(now));
        let spared = self.rate_limited.values().min().copied();
        limit.into_iter().chain(again).chain(spared).min()
    }

    /// The addresses of the nodes that are known, those that answered last first.
    pub fn nodes(&self) -> Vec<SocketAddr> {
        self.table.addresses()
    }

    /// The outcome of the last queries, in order.
    pub fn outcomes(&self, now: Duration) -> Vec<Outcome> {
        self.table.outcomes(now)
    }

    /// The external address, if enough nodes agree on it.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(super) fn outside(&self) -> Option<ExternalAddress> {
        self.votes.agreed()
    }

    fn add(&mut self, place: Place, urgency: Urgency, purpose: Purpose, put: Option<Put>, now: Duration) -> u64 {
        self.last_job += 1;
        let number = self.last_job;
        self.jobs.insert(number, Job { place, urgency, purpose, search: None, put });
        let order = if urgency == Urgency::First { self.rng.random() } else { number };
        self.waiting.insert((urgency, order), number);
        self.begin_next(now);
        number
    }

    fn remove(&mut self, number: u64) {
        self.jobs.remove(&number);
        self.waiting.retain(|_, waits| *waits != number);
        self.rate_limited.remove(&number);
    }

    /// Starts queued jobs. Call it after anything that may end a job.
    fn begin_next(&mut self, now: Duration) {
        while self.jobs.len() - self.waiting.len() - self.rate_limited.len() < MAX_RUNNING
            && let Some((_, number)) = self.waiting.pop_first()
            && let Some(job) = self.jobs.get_mut(&number)
        {
            self.outputs.push_back(Output::Begun(number));
            let slot = self.slots.get(&job.place.target());
            let has_token = |storer: &StoringNode| storer.has_token(now);
            match (&mut job.put, slot.filter(|slot| slot.storers.iter().any(has_token))) {
                (Some(put), Some(slot)) => put.begin(slot.storers.iter().filter(|storer| has_token(storer)), slot.near),
                _ => self.begin_search(number, now),
            }
            self.advance(number, now);
        }
    }

    /// Starts from the slot's cached storing nodes, which suffice while they are fresh.
    fn begin_search(&mut self, number: u64, now: Duration) {
        let Some(job) = self.jobs.get_mut(&number) else { return };
        let slot = self.slots.get(&job.place.target());
        let walks = slot.is_none_or(|slot| slot.walked + timers::STORING_NODES_TTL <= now);
        let mut search = Search::new(job.place.target(), self.table.plausible(), job.purpose);
        for storer in slot.into_iter().flat_map(|slot| &slot.storers[..slot.near]) {
            search.add_storer(storer.clone(), self.table.is_suspected(&storer.address, now));
        }
        job.search = Some(search);
        if walks {
            self.walk(number, now);
        }
    }

    /// Makes a search iterative, starting from the nearest known nodes and the bootstrap nodes.
    fn walk(&mut self, number: u64, now: Duration) {
        let Some(job) = self.jobs.get_mut(&number) else { return };
        let Some(search) = &mut job.search else { return };
        search.walks = true;
        for (id, address) in self.table.nearest(&job.place.target(), now) {
            search.add(Some(id), address, false);
        }
        self.entries.shuffle(&mut self.rng);
        self.recalled.shuffle(&mut self.rng);
        for address in self.entries.iter().chain(&self.recalled) {
            search.add(None, *address, self.table.is_suspected(address, now));
        }
    }

    /// Whether the load is so high that searches must save packets.
    fn is_frugal(&self) -> bool {
        !self.waiting.is_empty() || self.budget.is_tight()
    }

    /// Records a query's outcome. A response to a search does not affect the store that follows.
    fn set(&mut self, number: u64, node: &SocketAddr, method: Method, state: State) {
        match self.jobs.get_mut(&number).map(|job| (&mut job.search, &mut job.put)) {
            Some((Some(search), _)) => search.set(node, method, state),
            Some((None, Some(put))) if method == Method::Put => put.set(node, state),
            _ => {}
        }
    }

    /// Advances a job.
    fn advance(&mut self, number: u64, now: Duration) {
        let is_frugal = self.is_frugal();
        loop {
            let Some(job) = self.jobs.get_mut(&number) else { return };
            let next = match (&job.search, &mut job.put) {
                (Some(search), put) => search.next(is_frugal && put.is_none()),
                (None, Some(put)) => put.next(),
                (None, None) => return,
            };
            let is_put = job.search.is_none();
            let urgency = job.urgency;
            let share = job.share();

            match next {
                Next::Ask(to, method) => match self.spend(to, method, share, now) {
                    Verdict::Now => self.ask(number, to, method, now),
                    Verdict::NodeLimited => self.set(number, &to, method, State::RateLimited),
                    Verdict::ProcessLimited => {
                        self.held_up.insert((urgency, number));
                        return;
                    }
                },
                Next::Wait => return,
                Next::End if !is_put => {
                    if !self.end_search(number, now) {
                        return;
                    }
                }
                Next::End => {
                    if let Some(put) = job.put.take() {
                        self.outputs.push_back(match put.outcome() {
                            Ok(nodes) => Output::Stored(number, nodes),
                            Err(refusal) => Output::NotStored(number, refusal),
                        });
                    }
                    return self.remove(number);
                }
            }
        }
    }

    /// Takes a packet from the budget, if it may be sent now.
    fn spend(&mut self, to: SocketAddr, method: Method, share: Share, now: Duration) -> Verdict {
        let verdict = match method {
            // It knows `get`, so its silence has another cause.
            Method::FindNode if self.table.has_answered(&to) => Verdict::NodeLimited,
            Method::FindNode => self.budget.verdict_on_find(&to, now),
            _ if self.table.is_unlimited(&to) => return Verdict::Now,
            _ => self.budget.verdict(&to, share, now),
        };
        match (verdict, method) {
            (Verdict::Now, Method::FindNode) => self.budget.sent_find(to, now),
            (Verdict::Now, _) => self.budget.sent(to, now),
            _ => {}
        }
        verdict
    }

    /// Returns whether the job goes on.
    fn end_search(&mut self, number: u64, now: Duration) -> bool {
        let Some(job) = self.jobs.get_mut(&number) else { return false };
        let Some(search) = &mut job.search else { return false };
        if search.has_to_walk() {
            self.walk(number, now);
            return true;
        }

        let spared = search.take_rate_limited();
        if !spared.is_empty() && search.has_answers() {
            let share = job.share();
            let free = spared.iter().map(|node| self.budget.free(node, share)).min().unwrap_or_default();
            self.rate_limited.insert(number, free.max(now));
            self.outputs.push_back(Output::Waits(number, free.saturating_sub(now)));
            return false;
        }
        if !spared.is_empty() {
            self.held_up.insert((job.urgency, number));
            // Other searches may have met nodes that were not known when this one began.
            self.walk(number, now);
            return false;
        }

        if search.take_last_resort() {
            // If any node responds, the network works, and suspects can be skipped. In a small DHT, every search would
            // otherwise wait for departed nodes.
            let is_gone = |node: &SocketAddr| search.has_answers() && self.table.is_suspected(node, now);
            for address in self.table.reserve().filter(|node| !is_gone(node)).sample(&mut self.rng, FROM_RESERVE) {
                search.add(None, address, true);
            }
            return true;
        }

        let (storers, near) = search.storers();
        let answers = search.answers();
        if search.walks
            && let Some(depth) = search.depth()
        {
            self.table.measured(depth);
        }
        // A search that was cut short knows too little for the next one.
        if answers > 0 && search.is_complete() {
            let walked = self.slots.peek(&job.place.target()).filter(|_| !search.walks).map_or(now, |slot| slot.walked);
            self.slots.put(job.place.target(), Slot { storers: storers.clone(), near, walked });
        }

        job.search = None;
        match &mut job.put {
            Some(put) => put.begin(storers.iter().filter(|storer| storer.has_token(now)), near),
            None => {
                self.outputs.push_back(Output::Searched(number, answers));
                self.remove(number);
            }
        }
        true
    }

    fn ask(&mut self, number: u64, to: SocketAddr, method: Method, now: Duration) {
        self.set(number, &to, method, State::Asked);
        let Some(job) = self.jobs.get(&number) else { return };
        let query = match (method, &job.put) {
            (Method::Put, Some(put)) => put.query(&to, &job.place.salt),
            (Method::FindNode, _) => Query::FindNode,
            _ => Query::Get,
        };
        let mut transaction = self.rng.random();
        while self.requests.contains_key(&transaction) {
            transaction = self.rng.random();
        }
        let packet = packet::ask(&query, &job.place.target(), &self.id, transaction);
        self.outputs.push_back(Output::Send(to, packet));
        self.requests.insert(transaction, Request { job: number, to, method, at: now, limits: 0 });
        // After that, another node is asked, which costs a packet.
        let usual = self.round_trips.usual(self.query_timeout / 5);
        let late = if self.is_frugal() { usual.max(self.query_timeout / 2) } else { usual };
        self.limits.push(Reverse((now + late, transaction)));
    }
}
