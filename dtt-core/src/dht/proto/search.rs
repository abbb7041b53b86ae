//! One search for the nodes next to a target.

use std::{net::SocketAddr, time::Duration};

use super::{
    id::{Id, is_local, leading_zeros},
    packet::{Item, Method},
};

/// A search is over when so many of the nearest nodes have answered.
pub(super) const NEAREST: usize = 8;
/// The nearest nodes of a DHT have at most a few bits more in common with a target than the farthest one of them.
pub(super) const CLOSER: u32 = 4;
/// Requests that may be under way, besides those to nodes that seem to be silent.
const AT_ONCE: usize = 5;
/// The same in a process that asks much. There, a search that has found something is over sooner.
const AT_ONCE_FRUGAL: usize = 3;
const NEAREST_FRUGAL: usize = 3;
/// A reader has enough when so many of the nearest nodes have given it an item. Each reader asks others of them, so a crowd behind
/// one address burdens none.
const GIVERS: usize = 2;
/// A short look is over when so many of the nearest nodes have answered.
const GLANCED_AT: usize = 4;
/// Whoever only wants to know some nodes has enough when so many of the nearest ones have answered.
const MET: usize = 5;
/// The nearest nodes of all are asked, too, if their ids do not fit their addresses: they lead to others.
const GUIDES: usize = 3;
/// One of so many nearest nodes has to answer.
const SEERS: usize = 2;
/// Of the nodes that kept a slot, so many have to answer. Otherwise the search looks for others.
const STILL_THERE: usize = 5;
/// Nodes that are nearer than a DHT of this size has them are suspect. So many count among the nearest, and so many are asked. If liars
/// crowd around a target, honest nodes are found all the same.
const CROWD_COUNTS: usize = 4;
const CROWD_ASKED: usize = 16;
/// Questions that a search may ask in all. Liars could name new nodes without end.
const MOST: usize = 80;
/// How long a node's token is used. Most nodes take one for 5 to 10 minutes.
const TOKEN: Duration = Duration::from_secs(240);
/// The distance of a node whose id is not known.
const UNKNOWN: [u8; 20] = [u8::MAX; 20];

/// A node that is asked, or may be.
#[derive(Debug)]
struct Candidate {
    rank: Rank,
    keeper: Keeper,
    /// What became of `get`, and of `find_node`.
    state: State,
    finding: State,
    /// Whether it gave an item.
    gave: bool,
}

/// The order in which nodes are asked: first those that answered lately, if anybody knows, and of these the ones with an id that
/// fits their address. Then the distance counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_suspected: bool,
    is_unfit: bool,
    distance: [u8; 20],
}

/// What became of a node that a search or a store may ask.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// Not asked yet.
    Heard,
    Asked,
    /// It takes longer than others. Its answer still counts.
    Late,
    Answered,
    /// No answer, or no good one. It may have given an error's number.
    Failed(Option<i64>),
    /// It has been asked too often lately.
    Spared,
}

/// A node that may keep a slot's item.
#[derive(Debug, Clone)]
pub(super) struct Keeper {
    /// Nobody has said the id of a node by which to enter.
    pub(super) id: Option<Id>,
    pub(super) address: SocketAddr,
    /// What it wants to see with the next item, and since when.
    pub(super) token: Option<(Box<[u8]>, Duration)>,
}

impl Keeper {
    pub(super) fn has_token(&self, now: Duration) -> bool {
        self.token.as_ref().is_some_and(|(_, since)| *since + TOKEN > now)
    }
}

/// What a search is for.
#[derive(Debug, Clone, Copy)]
pub(super) enum Aim {
    /// To read an item. The number decides which of the nearest nodes are asked first.
    Read(usize),
    /// To read one that is most likely not there. The number decides which nodes are asked.
    Glance(usize),
    /// To store one, for which all of the nearest nodes are needed.
    Store,
    /// To know some nodes.
    Meet,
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
    /// Whether it asks any nodes that others name. If not, it asks all that kept the slot, and only nearer ones besides.
    pub(super) walks: bool,
    has_had_last_resort: bool,
    /// Nodes that have more bits than these in common with the target are suspect.
    plausible: u32,
    aim: Aim,
    /// Values that have come.
    pub(super) seen: Vec<Item>,
}

impl Search {
    pub(super) fn new(target: Id, plausible: u32, aim: Aim) -> Self {
        Self {
            target,
            candidates: Vec::new(),
            walks: false,
            has_had_last_resort: false,
            plausible,
            aim,
            seen: Vec::new(),
        }
    }

    /// Adds a node. Nodes without an id come last.
    pub(super) fn add(&mut self, id: Option<Id>, address: SocketAddr, is_suspected: bool) {
        self.add_keeper(Keeper { id, address, token: None }, is_suspected);
    }

    /// Adds a node that another one has named. The search that found the keepers may have missed it, and others store there.
    pub(super) fn add_named(&mut self, id: Id, address: SocketAddr, is_suspected: bool) {
        let rank = self.rank(Some(id), address, is_suspected);
        if self.walks || self.candidates.iter().any(|other| !other.rank.is_suspected && rank < other.rank) {
            self.add(Some(id), address, is_suspected);
        }
    }

    /// Adds a node with its token, unless another one with its address is there.
    pub(super) fn add_keeper(&mut self, keeper: Keeper, is_suspected: bool) {
        let address = keeper.address;
        // Whoever has one address may have many ports.
        let is_same = |other: &SocketAddr| *other == address || other.ip() == address.ip() && !is_local(address.ip());
        if !self.candidates.iter().any(|candidate| is_same(&candidate.keeper.address)) {
            self.insert(keeper, State::Heard, is_suspected, false);
        }
    }

    fn rank(&self, id: Option<Id>, address: SocketAddr, is_suspected: bool) -> Rank {
        let distance = id.map_or(UNKNOWN, |id| id.distance(&self.target));
        Rank { is_suspected, is_unfit: id.is_none_or(|id| !id.fits(address.ip())), distance }
    }

    fn insert(&mut self, keeper: Keeper, state: State, is_suspected: bool, gave: bool) {
        let rank = self.rank(keeper.id, keeper.address, is_suspected);
        let at = self.candidates.partition_point(|other| other.rank <= rank);
        self.candidates.insert(at, Candidate { rank, keeper, state, finding: State::Heard, gave });
    }

    /// What to do next. `is_frugal`: whether this process asks much.
    pub(super) fn next(&self, is_frugal: bool) -> Next {
        let at_once = if is_frugal { AT_ONCE_FRUGAL } else { AT_ONCE };
        let wanted = match self.aim {
            Aim::Meet => MET,
            Aim::Read(_) if is_frugal && self.walks && !self.seen.is_empty() => NEAREST_FRUGAL,
            _ => NEAREST,
        };
        match self.next_giver().or_else(|| self.next_glance()).unwrap_or_else(|| self.next_keeper(wanted)) {
            Next::Ask(..) if self.walks && self.count(State::Asked) + self.finding(State::Asked) >= at_once => {
                Next::Wait
            }
            next => next,
        }
    }

    /// What a reader does next to the target. `None`: what everybody does.
    fn next_giver(&self) -> Option<Next> {
        let Aim::Read(lot) = self.aim else { return None };
        if !self.walks {
            return None;
        }
        let near: Vec<_> = self.candidates.iter().filter(|one| one.is_next_to(self.plausible)).take(NEAREST).collect();
        let count = |state| near.iter().filter(|candidate| candidate.state == state).count();
        let (hoped, givers) = (count(State::Asked), near.iter().filter(|candidate| candidate.gave).count());
        if givers + hoped >= GIVERS {
            return Some(if hoped > 0 { Next::Wait } else { Next::End });
        }
        let others: Vec<_> = near.iter().filter(|candidate| candidate.state == State::Heard).collect();
        (!others.is_empty()).then(|| Next::Ask(others[lot % others.len()].keeper.address, Method::Get))
    }

    /// What a short look does next. It asks any of the nearest nodes that it knows of. While they name nearer ones, they do not stay
    /// among these.
    fn next_glance(&self) -> Option<Next> {
        let Aim::Glance(lot) = self.aim else { return None };
        let counts = |one: &&Candidate| one.is_there() && !one.is_suspect(self.plausible);
        let near: Vec<_> = self.candidates.iter().filter(counts).take(NEAREST).collect();
        let count = |state| near.iter().filter(|candidate| candidate.state == state).count();
        let (answered, hoped) = (count(State::Answered), count(State::Asked));
        let heard: Vec<_> = near.iter().filter(|candidate| candidate.state == State::Heard).collect();
        match heard.len() {
            _ if answered >= GLANCED_AT => Some(Next::End),
            _ if answered + hoped >= GLANCED_AT => Some(Next::Wait),
            0 => None,
            count => Some(Next::Ask(heard[lot % count].keeper.address, Method::Get)),
        }
    }

    /// What to do next to hear so many of the nearest nodes.
    fn next_keeper(&self, wanted: usize) -> Next {
        let unasked = self.count(State::Heard) + self.finding(State::Heard) + self.finding(State::Spared);
        let has_enough = 2 * self.candidates.len() - unasked >= MOST;
        let guides = if self.walks && !has_enough && wanted == NEAREST { self.guides() } else { Vec::new() };
        if let Some(guide) = guides.iter().find(|guide| guide.state == State::Heard) {
            return Next::Ask(guide.keeper.address, Method::Get);
        }
        let mut waits = guides.iter().any(|guide| guide.state == State::Asked);
        let (mut near, mut crowd, mut crowd_asked) = (0, 0, 0);
        for candidate in &self.candidates {
            if near >= wanted {
                break;
            }
            let is_suspect = candidate.is_suspect(self.plausible);
            match candidate.state {
                State::Heard if has_enough || is_suspect && crowd_asked >= CROWD_ASKED => continue,
                State::Heard => return Next::Ask(candidate.keeper.address, Method::Get),
                State::Asked => waits = true,
                State::Answered => {}
                State::Late | State::Failed(_) | State::Spared => {
                    crowd_asked += usize::from(is_suspect);
                    continue;
                }
            }
            crowd_asked += usize::from(is_suspect);
            crowd += usize::from(is_suspect);
            near += usize::from(!is_suspect || crowd <= CROWD_COUNTS);
        }
        let enough = if self.walks { wanted } else { STILL_THERE };
        match (waits, near < enough) {
            (true, _) => Next::Wait,
            (false, true) => self.next_at_dead_end(has_enough),
            (false, false) => Next::End,
        }
    }

    /// What to do if too few have answered, and nobody is left to ask. A node that ignores `get` may still name others.
    fn next_at_dead_end(&self, has_enough: bool) -> Next {
        let may_name =
            |one: &&Candidate| matches!(one.state, State::Late | State::Failed(_)) && one.finding == State::Heard;
        match self.candidates.iter().find(may_name) {
            Some(candidate) if self.walks && !has_enough => Next::Ask(candidate.keeper.address, Method::FindNode),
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

    /// Whether all of the nearest nodes were heard, except some that were spared.
    pub(super) fn is_whole(&self) -> bool {
        !self.is_blind() && self.next_keeper(NEAREST) == Next::End
    }

    /// Whether the nearest nodes were spared. Then nobody has said who is nearer still, and an item would stand where no reader looks.
    fn is_blind(&self) -> bool {
        let counts = |candidate: &&Candidate| matches!(candidate.state, State::Answered | State::Spared);
        self.candidates.iter().filter(counts).take(SEERS).all(|candidate| candidate.state == State::Spared)
    }

    fn count(&self, state: State) -> usize {
        self.candidates.iter().filter(|candidate| candidate.state == state).count()
    }

    fn finding(&self, state: State) -> usize {
        self.candidates.iter().filter(|candidate| candidate.finding == state).count()
    }

    pub(super) fn set(&mut self, address: &SocketAddr, method: Method, state: State) {
        match (self.candidates.iter_mut().find(|candidate| candidate.keeper.address == *address), method) {
            (Some(candidate), Method::Get) => candidate.state = state,
            (Some(candidate), Method::FindNode) => candidate.finding = state,
            _ => {}
        }
    }

    /// Notes that a node has answered. Its own id counts, whatever others said.
    pub(super) fn answered(&mut self, keeper: Keeper, gave: bool) {
        if let Some(at) = self.candidates.iter().position(|candidate| candidate.keeper.address == keeper.address) {
            self.candidates.remove(at);
            self.insert(keeper, State::Answered, false, gave);
        }
    }

    pub(super) fn answers(&self) -> usize {
        self.count(State::Answered)
    }

    pub(super) fn has_answers(&self) -> bool {
        self.answers() > 0
    }

    /// The nodes next to the target that have been asked too often to be asked now, if too many are. They are asked later.
    pub(super) fn take_spared(&mut self) -> Vec<SocketAddr> {
        let may_miss = match self.aim {
            _ if !self.has_answers() => 0,
            Aim::Store => NEAREST / 2,
            // Whoever has stored an item may have missed so many, and this one has to meet one of the others.
            Aim::Read(_) if self.seen.is_empty() => NEAREST / 2 - 1,
            _ => return Vec::new(),
        };
        let is_blind = self.is_blind();
        let counts = |candidate: &&mut Candidate| matches!(candidate.state, State::Answered | State::Spared);
        let near = self.candidates.iter_mut().filter(counts).take(NEAREST);
        let spared: Vec<_> = near.filter(|candidate| candidate.state == State::Spared).collect();
        if spared.len() <= may_miss && !is_blind {
            return Vec::new();
        }
        let again = |candidate: &mut Candidate| {
            candidate.state = State::Heard;
            candidate.keeper.address
        };
        spared.into_iter().map(again).collect()
    }

    /// Whether the nodes that kept the slot are too few by now.
    pub(super) fn has_to_walk(&self) -> bool {
        !self.walks && self.count(State::Answered) < STILL_THERE
    }

    /// Whether the walk has led nowhere, so that any node will do. It says so once.
    pub(super) fn take_last_resort(&mut self) -> bool {
        self.walks
            && self.count(State::Answered) < STILL_THERE
            && !std::mem::replace(&mut self.has_had_last_resort, true)
    }

    /// The nodes that may keep the item, the nearest ones first, and how many of them are those next to the target.
    pub(super) fn keepers(&self) -> (Vec<Keeper>, usize) {
        let (mut near, mut crowd, mut next_to_it) = (0, 0, 0);
        let mut keepers = Vec::new();
        for candidate in self.candidates.iter().filter(|candidate| candidate.may_keep()) {
            let is_suspect = candidate.is_suspect(self.plausible);
            crowd += usize::from(is_suspect);
            if near < NEAREST {
                near += usize::from(!is_suspect || crowd <= CROWD_COUNTS);
                next_to_it += 1;
            }
            keepers.push(candidate.keeper.clone());
        }
        (keepers, next_to_it)
    }

    /// How many bits the farthest of the nearest nodes has in common with the target, if all of them are known.
    pub(super) fn depth(&self) -> Option<u32> {
        let wanted = match self.aim {
            Aim::Meet => MET,
            _ if self.is_whole() => NEAREST,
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
    fn is_there(&self) -> bool {
        matches!(self.state, State::Heard | State::Asked | State::Answered) && !self.rank.is_suspected
    }

    /// Whether it has answered, or kept the slot before and is only late. Otherwise each search would lose the slowest keepers.
    fn may_keep(&self) -> bool {
        self.state == State::Answered
            || self.state == State::Late && self.keeper.token.is_some() && !self.rank.is_suspected
    }

    /// Whether it seems to be one of the nearest nodes. Whoever gives an item is one, unless it may have chosen its id for that.
    fn is_next_to(&self, plausible: u32) -> bool {
        let is_honest = !self.rank.is_unfit && !self.is_suspect(plausible);
        self.is_there() && is_honest && (self.gave || leading_zeros(&self.rank.distance) + CLOSER + 1 >= plausible)
    }

    fn may_guide(&self, plausible: u32) -> bool {
        self.is_there() && self.rank.distance != UNKNOWN && !self.is_suspect(plausible)
    }
}
