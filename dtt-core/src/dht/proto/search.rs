//! One search for the nodes nearest to a target.

use std::{net::SocketAddr, time::Duration};

use super::{
    id::{Id, is_local, leading_zeros},
    packet::{Item, Method},
};
use crate::dht::timers;

/// A search is over when this many of the nearest nodes have answered.
pub(super) const NEAREST: usize = 8;
/// The nearest nodes of a DHT have at most a few bits more in common with a target than the farthest one of them.
pub(super) const CLOSER: u32 = 4;
/// Queries in flight (Kademlia's alpha), not counting late ones.
const PARALLELISM: usize = 5;
/// The same under load, where a search that has found an item also ends sooner.
const PARALLELISM_FRUGAL: usize = 3;
const NEAREST_FRUGAL: usize = 3;
/// A read ends when this many of the nearest nodes have returned an item. Readers choose different ones, which spreads
/// the load from one address.
const READ_QUORUM: usize = 2;
/// A quick read ends when this many of the nearest nodes have responded.
const QUICK_READ_QUORUM: usize = 4;
/// A bootstrap search ends when this many of the nearest nodes have responded.
const BOOTSTRAP_QUORUM: usize = 5;
/// This many nearest nodes are queried even if their ids violate BEP 42, since they name others.
const GUIDES: usize = 3;
/// One of this many nearest nodes has to answer.
const NEAREST_REQUIRED: usize = 2;
/// This many cached storing nodes must respond, or the search becomes iterative.
const CACHED_QUORUM: usize = 5;
/// Nodes that are implausibly near for the DHT's size may be Sybils. Only this many count among the nearest, and this
/// many are queried, so honest nodes are still found.
const MAX_SUSPECTS_COUNTED: usize = 4;
const MAX_SUSPECTS_QUERIED: usize = 16;
/// Queries per search. Malicious nodes could name new nodes without end.
const MAX_QUERIES: usize = 80;
/// The distance of a node whose id is not known.
const UNKNOWN: [u8; 20] = [u8::MAX; 20];

/// A node that is asked, or may be.
#[derive(Debug)]
struct Candidate {
    rank: Rank,
    storer: StoringNode,
    /// The outcome of `get`, and of `find_node`.
    state: State,
    finding: State,
    /// Whether it gave an item.
    gave: bool,
}

/// The order in which nodes are asked: first those that answered recently, if anybody knows, and of these the ones with an id that
/// fits their address. Then the distance counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_suspected: bool,
    is_unfit: bool,
    distance: [u8; 20],
}

/// The outcome of a node that a search or a store may ask.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// Not asked yet.
    NotQueried,
    Asked,
    /// It takes longer than others. Its answer still counts.
    Late,
    Answered,
    /// No answer, or no good one. It may have given an error's number.
    Failed(Option<i64>),
    /// Skipped because of its rate limit.
    RateLimited,
}

/// A node that may keep a slot's item.
#[derive(Debug, Clone)]
pub(super) struct StoringNode {
    /// Unknown for a bootstrap node.
    pub(super) id: Option<Id>,
    pub(super) address: SocketAddr,
    /// Its write token, and when that was issued.
    pub(super) token: Option<(Box<[u8]>, Duration)>,
}

impl StoringNode {
    pub(super) fn has_token(&self, now: Duration) -> bool {
        self.token.as_ref().is_some_and(|(_, since)| *since + timers::WRITE_TOKEN_TTL > now)
    }
}

/// What a search is for.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    /// To read an item. The number decides which of the nearest nodes are asked first.
    Read(usize),
    /// To read one that is most likely not there. The number decides which nodes are asked.
    QuickRead(usize),
    /// To store one, for which all of the nearest nodes are needed.
    Store,
    /// To fill the routing table.
    Bootstrap,
}

/// What a search does next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Ask(SocketAddr, Method),
    Wait,
    End,
}

#[derive(Debug)]
pub(super) struct Search {
    target: Id,
    candidates: Vec<Candidate>,
    /// Whether the search is iterative. If not, it queries only the cached storing nodes and nearer ones.
    pub(super) walks: bool,
    has_had_last_resort: bool,
    /// Nodes that have more bits than these in common with the target are suspect.
    plausible: u32,
    purpose: Purpose,
    /// Values that have come.
    pub(super) seen: Vec<Item>,
}

impl Search {
    pub(super) fn new(target: Id, plausible: u32, purpose: Purpose) -> Self {
        Self {
            target,
            candidates: Vec::new(),
            walks: false,
            has_had_last_resort: false,
            plausible,
            purpose,
            seen: Vec::new(),
        }
    }

    /// Adds a node. Nodes without an id come last.
    pub(super) fn add(&mut self, id: Option<Id>, address: SocketAddr, is_suspected: bool) {
        self.add_storer(StoringNode { id, address, token: None }, is_suspected);
    }

    /// Adds a node that another one has named. The search that found the storing nodes may have missed it, and others store there.
    pub(super) fn add_named(&mut self, id: Id, address: SocketAddr, is_suspected: bool) {
        let rank = self.rank(Some(id), address, is_suspected);
        if self.walks || self.candidates.iter().any(|other| !other.rank.is_suspected && rank < other.rank) {
            self.add(Some(id), address, is_suspected);
        }
    }

    /// Adds a node with its token, unless another one with its address is there.
    pub(super) fn add_storer(&mut self, storer: StoringNode, is_suspected: bool) {
        let address = storer.address;
        // One candidate per IP address, since an attacker has many ports.
        let is_same = |other: &SocketAddr| {
            let shares_public_ip = other.ip() == address.ip() && !is_local(address.ip());
            *other == address || shares_public_ip
        };
        if !self.candidates.iter().any(|candidate| is_same(&candidate.storer.address)) {
            self.insert(storer, State::NotQueried, is_suspected, false);
        }
    }

    fn rank(&self, id: Option<Id>, address: SocketAddr, is_suspected: bool) -> Rank {
        let distance = id.map_or(UNKNOWN, |id| id.distance(&self.target));
        Rank { is_suspected, is_unfit: id.is_none_or(|id| !id.fits(address.ip())), distance }
    }

    fn insert(&mut self, storer: StoringNode, state: State, is_suspected: bool, gave: bool) {
        let rank = self.rank(storer.id, storer.address, is_suspected);
        let at = self.candidates.partition_point(|other| other.rank <= rank);
        self.candidates.insert(at, Candidate { rank, storer, state, finding: State::NotQueried, gave });
    }

    /// The next step. `is_frugal`: whether to save packets.
    pub(super) fn next(&self, is_frugal: bool) -> Next {
        let at_once = if is_frugal { PARALLELISM_FRUGAL } else { PARALLELISM };
        let wanted = match self.purpose {
            Purpose::Bootstrap => BOOTSTRAP_QUORUM,
            Purpose::Read(_) if is_frugal && self.walks && !self.seen.is_empty() => NEAREST_FRUGAL,
            _ => NEAREST,
        };
        match self.next_read().or_else(|| self.next_quick_read()).unwrap_or_else(|| self.next_storer(wanted)) {
            Next::Ask(..) if self.walks && self.count(State::Asked) + self.finding(State::Asked) >= at_once => {
                Next::Wait
            }
            next => next,
        }
    }

    /// The next step of a read that has reached the target. `None` if the general rule applies.
    fn next_read(&self) -> Option<Next> {
        let Purpose::Read(lot) = self.purpose else { return None };
        if !self.walks {
            return None;
        }

        let near: Vec<_> = self.candidates.iter().filter(|one| one.is_next_to(self.plausible)).take(NEAREST).collect();
        let count = |state| near.iter().filter(|candidate| candidate.state == state).count();
        let hoped = count(State::Asked);
        let givers = near.iter().filter(|candidate| candidate.gave).count();
        if givers + hoped >= READ_QUORUM {
            return Some(if hoped > 0 { Next::Wait } else { Next::End });
        }

        let others: Vec<_> = near.iter().filter(|candidate| candidate.state == State::NotQueried).collect();
        (!others.is_empty()).then(|| Next::Ask(others[lot % others.len()].storer.address, Method::Get))
    }

    /// The next step of a quick read: it queries any of the nearest known nodes, which nearer ones then displace.
    fn next_quick_read(&self) -> Option<Next> {
        let Purpose::QuickRead(lot) = self.purpose else { return None };
        let counts = |one: &&Candidate| one.is_alive() && !one.is_suspect(self.plausible);
        let near: Vec<_> = self.candidates.iter().filter(counts).take(NEAREST).collect();
        let count = |state| near.iter().filter(|candidate| candidate.state == state).count();
        let answered = count(State::Answered);
        let hoped = count(State::Asked);

        let heard: Vec<_> = near.iter().filter(|candidate| candidate.state == State::NotQueried).collect();
        match heard.len() {
            _ if answered >= QUICK_READ_QUORUM => Some(Next::End),
            _ if answered + hoped >= QUICK_READ_QUORUM => Some(Next::Wait),
            0 => None,
            count => Some(Next::Ask(heard[lot % count].storer.address, Method::Get)),
        }
    }

    /// The next step toward responses from the `wanted` nearest nodes.
    fn next_storer(&self, wanted: usize) -> Next {
        let unasked =
            self.count(State::NotQueried) + self.finding(State::NotQueried) + self.finding(State::RateLimited);
        let has_enough = 2 * self.candidates.len() - unasked >= MAX_QUERIES;
        let guides = if self.walks && !has_enough && wanted == NEAREST { self.guides() } else { Vec::new() };
        if let Some(guide) = guides.iter().find(|guide| guide.state == State::NotQueried) {
            return Next::Ask(guide.storer.address, Method::Get);
        }

        let mut waits = guides.iter().any(|guide| guide.state == State::Asked);
        let mut near = 0;
        let mut crowd = 0;
        let mut crowd_asked = 0;
        for candidate in &self.candidates {
            if near >= wanted {
                break;
            }

            let is_suspect = candidate.is_suspect(self.plausible);
            let is_excess_suspect = is_suspect && crowd_asked >= MAX_SUSPECTS_QUERIED;
            match candidate.state {
                State::NotQueried if has_enough || is_excess_suspect => continue,
                State::NotQueried => return Next::Ask(candidate.storer.address, Method::Get),
                State::Asked => waits = true,
                State::Answered => {}
                State::Late | State::Failed(_) | State::RateLimited => {
                    crowd_asked += usize::from(is_suspect);
                    continue;
                }
            }
            crowd_asked += usize::from(is_suspect);
            crowd += usize::from(is_suspect);
            near += usize::from(!is_suspect || crowd <= MAX_SUSPECTS_COUNTED);
        }

        let enough = if self.walks { wanted } else { CACHED_QUORUM };
        if waits {
            Next::Wait
        } else if near < enough {
            self.next_at_dead_end(has_enough)
        } else {
            Next::End
        }
    }

    /// What to do if too few have answered, and nobody is left to ask. A node that ignores `get` may still name others.
    fn next_at_dead_end(&self, has_enough: bool) -> Next {
        let may_name =
            |one: &&Candidate| matches!(one.state, State::Late | State::Failed(_)) && one.finding == State::NotQueried;
        match self.candidates.iter().find(may_name) {
            Some(candidate) if self.walks && !has_enough => Next::Ask(candidate.storer.address, Method::FindNode),
            _ if self.count(State::Late) + self.finding(State::Asked) + self.finding(State::Late) > 0 => Next::Wait,
            _ => Next::End,
        }
    }

    /// The nearest nodes of all, except silent and suspect ones.
    fn guides(&self) -> Vec<&Candidate> {
        let mut guides: Vec<&Candidate> =
            self.candidates.iter().filter(|candidate| candidate.may_guide(self.plausible)).collect();
        guides.sort_unstable_by_key(|guide| guide.rank.distance);
        guides.truncate(GUIDES);
        guides
    }

    /// Whether all of the nearest nodes have responded, except some rate-limited ones.
    pub(super) fn is_complete(&self) -> bool {
        !self.is_blind() && self.next_storer(NEAREST) == Next::End
    }

    /// Whether the nearest nodes were rate-limited. Nearer ones may then be unknown, and an item would be stored where
    /// no lookup finds it.
    fn is_blind(&self) -> bool {
        let counts = |candidate: &&Candidate| matches!(candidate.state, State::Answered | State::RateLimited);
        self.candidates
            .iter()
            .filter(counts)
            .take(NEAREST_REQUIRED)
            .all(|candidate| candidate.state == State::RateLimited)
    }

    fn count(&self, state: State) -> usize {
        self.candidates.iter().filter(|candidate| candidate.state == state).count()
    }

    fn finding(&self, state: State) -> usize {
        self.candidates.iter().filter(|candidate| candidate.finding == state).count()
    }

    pub(super) fn set(&mut self, address: &SocketAddr, method: Method, state: State) {
        match (self.candidates.iter_mut().find(|candidate| candidate.storer.address == *address), method) {
            (Some(candidate), Method::Get) => candidate.state = state,
            (Some(candidate), Method::FindNode) => candidate.finding = state,
            _ => {}
        }
    }

    /// Records that a node has answered. Its own id counts, whatever others said.
    pub(super) fn answered(&mut self, storer: StoringNode, gave: bool) {
        if let Some(at) = self.candidates.iter().position(|candidate| candidate.storer.address == storer.address) {
            self.candidates.remove(at);
            self.insert(storer, State::Answered, false, gave);
        }
    }

    pub(super) fn answers(&self) -> usize {
        self.count(State::Answered)
    }

    pub(super) fn has_answers(&self) -> bool {
        self.answers() > 0
    }

    /// Takes the rate-limited nodes near the target for a later retry, if there are too many.
    pub(super) fn take_rate_limited(&mut self) -> Vec<SocketAddr> {
        let may_miss = match self.purpose {
            _ if !self.has_answers() => 0,
            Purpose::Store => NEAREST / 2,
            // The writer may have skipped as many, and the two sets must overlap.
            Purpose::Read(_) if self.seen.is_empty() => NEAREST / 2 - 1,
            _ => return Vec::new(),
        };
        let is_blind = self.is_blind();
        let counts = |candidate: &&mut Candidate| matches!(candidate.state, State::Answered | State::RateLimited);
        let near = self.candidates.iter_mut().filter(counts).take(NEAREST);
        let spared: Vec<_> = near.filter(|candidate| candidate.state == State::RateLimited).collect();
        if spared.len() <= may_miss && !is_blind {
            return Vec::new();
        }
        let again = |candidate: &mut Candidate| {
            candidate.state = State::NotQueried;
            candidate.storer.address
        };
        spared.into_iter().map(again).collect()
    }

    /// Whether the nodes that kept the slot are too few by now.
    pub(super) fn has_to_walk(&self) -> bool {
        !self.walks && self.count(State::Answered) < CACHED_QUORUM
    }

    /// Whether the search has failed, so that any node will do. Returns true only once.
    pub(super) fn take_last_resort(&mut self) -> bool {
        self.walks
            && self.count(State::Answered) < CACHED_QUORUM
            && !std::mem::replace(&mut self.has_had_last_resort, true)
    }

    /// The nodes that may keep the item, the nearest ones first, and how many of them are those nearest to the target.
    pub(super) fn storers(&self) -> (Vec<StoringNode>, usize) {
        let mut near = 0;
        let mut crowd = 0;
        let mut next_to_it = 0;
        let mut storers = Vec::new();
        for candidate in self.candidates.iter().filter(|candidate| candidate.may_keep()) {
            let is_suspect = candidate.is_suspect(self.plausible);
            crowd += usize::from(is_suspect);
            if near < NEAREST {
                near += usize::from(!is_suspect || crowd <= MAX_SUSPECTS_COUNTED);
                next_to_it += 1;
            }
            storers.push(candidate.storer.clone());
        }
        (storers, next_to_it)
    }

    /// How many bits the farthest of the nearest nodes has in common with the target, if all of them are known.
    pub(super) fn depth(&self) -> Option<u32> {
        let wanted = match self.purpose {
            Purpose::Bootstrap => BOOTSTRAP_QUORUM,
            _ if self.is_complete() => NEAREST,
            _ => return None,
        };
        let mut honest = self.answering().filter(|candidate| !candidate.is_suspect(self.plausible));
        honest.nth(wanted - 1).map(|candidate| leading_zeros(&candidate.rank.distance))
    }

    fn answering(&self) -> impl Iterator<Item = &Candidate> {
        self.candidates.iter().filter(|candidate| candidate.state == State::Answered)
    }
}

impl Candidate {
    fn is_suspect(&self, plausible: u32) -> bool {
        leading_zeros(&self.rank.distance) > plausible
    }

    /// Whether it answers, as far as is known.
    fn is_alive(&self) -> bool {
        matches!(self.state, State::NotQueried | State::Asked | State::Answered) && !self.rank.is_suspected
    }

    /// Whether it has responded, or is a cached storing node that is only late. Otherwise each search would lose the
    /// slowest ones.
    fn may_keep(&self) -> bool {
        let is_late_but_usable = self.state == State::Late && self.storer.token.is_some() && !self.rank.is_suspected;
        self.state == State::Answered || is_late_but_usable
    }

    /// Whether it seems to be one of the nearest nodes. Whoever gives an item is one, unless it may have chosen its id for that.
    fn is_next_to(&self, plausible: u32) -> bool {
        let is_honest = !self.rank.is_unfit && !self.is_suspect(plausible);
        self.is_alive() && is_honest && (self.gave || leading_zeros(&self.rank.distance) + CLOSER + 1 >= plausible)
    }

    fn may_guide(&self, plausible: u32) -> bool {
        self.is_alive() && self.rank.distance != UNKNOWN && !self.is_suspect(plausible)
    }
}
