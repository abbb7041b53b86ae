//! The state machine of a private topic's member list.
//!
//! Nobody sends anything while nobody wants the list. Once a program wants it, its node asks its neighbors for the
//! [`Card`](crate::wire::v2::Card)s of all members, and the neighbors ask theirs. From then on, every card that is new goes over each
//! link once.
//!
//! No member has to repeat that it is there. Each card names its member's neighbors, and neighbors notice each other's end. So a
//! member is present if a chain of neighbors leads to it (`reach.rs`): a killed one is named by nobody, and of a part of the
//! swarm that is cut off, all members go at once.
//!
//! Like the [`tracker`](crate::tracker), it touches no socket and no clock.

mod own;
mod reach;
mod readers;

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use crate::{
    base::ids::PeerId,
    wire::{TopicId, v2::Card},
};
use reach::Reached;
use readers::Readers;

/// A wish for the list counts for so long. A node whose program goes on wanting it says so in time.
const WANTED: Duration = Duration::from_secs(600);
/// Later wishes are passed on when they are so much later than the one that the neighbors know.
const RENEWAL: Duration = Duration::from_secs(200);
/// The members are looked at again so long after a change, and for so much longer with each of them.
const LOOK: Duration = Duration::from_millis(20);
const LOOK_PER_MEMBER: Duration = Duration::from_micros(300);
/// A member that no chain of neighbors leads to has gone after this time. Neighbors change, and cards take their time.
const GONE: Duration = Duration::from_secs(4);
/// A neighbor of a member counts as present without a card after this time. Its version may know no cards.
const CARDLESS: Duration = Duration::from_secs(1);
/// A member that has been there for so long has most likely read elsewhere what is known, and gets it only after a while: a new neighbor may
/// be none anymore by then. The other way round it takes longer, since one of the two is enough.
const SETTLED: Duration = Duration::from_secs(3);
const REREADS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(7)];
/// The list is complete when for so long no card has come.
const QUIET: Duration = Duration::from_millis(150);
/// The most members that are remembered.
const MAX_MEMBERS: usize = 10_000;

/// A member of the topic, as it is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: PeerId,
    /// What it says of itself. `None` if its version of this library does not say anything.
    pub card: Option<Arc<Card>>,
}

impl Member {
    /// Whether a program sees no difference.
    #[cfg(feature = "net")]
    pub(crate) fn looks_like(&self, other: &Self) -> bool {
        says(&self.card) == says(&other.card)
    }
}

/// What comes out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// A neighbor is to be asked for the members, or told that they are wanted for this much longer.
    Ask(PeerId, Duration),
    /// Somebody has come.
    Joined(Member),
    /// A member says something new of itself.
    Changed(Member),
    /// A member has left, or cannot be reached by anyone.
    Left(Member),
}

/// A card that is known.
#[derive(Debug)]
struct Known {
    card: Arc<Card>,
    bytes: Bytes,
    /// Since when there is a card of this session.
    since: Duration,
    /// Whether its member may be running a session with a lower number, and has to see this card.
    is_disputed: bool,
}

/// What the program was told of a member.
#[derive(Debug)]
struct Told {
    card: Option<Arc<Card>>,
    /// Since when no chain of neighbors leads to it.
    lost: Option<Duration>,
}

/// The members of one topic.
#[derive(Debug)]
pub struct Members {
    topic: TopicId,
    key: SigningKey,
    /// What this node would say of itself now.
    own: Card,
    /// When that becomes a new card, and when the names of its neighbors do.
    own_changes: Option<Duration>,
    names_change: Option<Duration>,
    /// When it made its last card.
    published: Duration,
    /// When it may again make a card because another one had a later session.
    supersedes: Duration,
    cards: BTreeMap<PeerId, Known>,
    neighbors: BTreeSet<PeerId>,
    /// Whom chains of neighbors led to at the last look.
    reached: Reached,
    /// Former neighbors that were asked whether they are there: until when they can answer, and the session and number of their cards.
    missing: BTreeMap<PeerId, (Duration, u64, u64)>,
    readers: Readers,
    /// Until when somebody wants the list.
    wanted: Duration,
    /// Whether this node's program wants to hear of changes.
    watches: bool,
    told: BTreeMap<PeerId, Told>,
    /// Since when members are named that have no card.
    cardless: BTreeMap<PeerId, Duration>,
    look_at: Option<Duration>,
    looked_at: Duration,
    news_at: Duration,
    outputs: VecDeque<Output>,
}

impl Members {
    /// A member that begins this session.
    pub fn new(topic: TopicId, key: SigningKey, session: u64) -> Self {
        let own = Card { member: key.verifying_key().to_bytes(), session, lost: Some(Vec::new()), ..Card::default() };
        Self {
            topic,
            key,
            own,
            own_changes: None,
            names_change: None,
            published: Duration::ZERO,
            supersedes: Duration::ZERO,
            cards: BTreeMap::new(),
            neighbors: BTreeSet::new(),
            reached: Reached::default(),
            missing: BTreeMap::new(),
            readers: Readers::default(),
            wanted: Duration::ZERO,
            watches: false,
            told: BTreeMap::new(),
            cardless: BTreeMap::new(),
            look_at: None,
            looked_at: Duration::ZERO,
            news_at: Duration::ZERO,
            outputs: VecDeque::new(),
        }
    }

    /// This node leaves the topic. Whoever reads its cards hears of it.
    pub fn leave(&mut self, now: Duration) {
        self.own.left = true;
        if self.is_wanted(now) {
            self.publish(now);
            self.readers.end_pauses();
        }
    }

    /// Whether this node has left the topic.
    pub fn has_left(&self) -> bool {
        self.own.left
    }

    /// The program wants the list, and to hear of changes from now on.
    pub fn watch(&mut self, now: Duration) {
        self.subscribe(now);
        if !std::mem::replace(&mut self.watches, true) {
            self.looked_at = Duration::ZERO;
            self.look_soon(now);
        }
    }

    /// This node needs the cards for a while. The program hears nothing of them.
    pub(crate) fn subscribe(&mut self, now: Duration) {
        self.want(now, now + WANTED);
    }

    /// For how much longer the cards of this peer are wanted, if it is a neighbor.
    #[cfg(feature = "net")]
    pub(crate) fn wanted_of(&self, now: Duration, peer: &PeerId) -> Option<Duration> {
        (self.is_wanted(now) && self.neighbors.contains(peer)).then(|| self.wanted - now)
    }

    /// Whether anybody wants the list.
    pub fn is_wanted(&self, now: Duration) -> bool {
        now < self.wanted
    }

    /// Somebody wants the list until this time. The neighbors are told, unless they know about as much.
    fn want(&mut self, now: Duration, until: Duration) {
        let was_wanted = self.is_wanted(now);
        if was_wanted && until < self.wanted + RENEWAL {
            return;
        }
        self.wanted = until;
        if !was_wanted {
            self.publish(now);
        }
        let asks = self.neighbors.iter().map(|peer| Output::Ask(*peer, until - now));
        self.outputs.extend(asks);
    }

    /// Another member wants the list for this long, and begins to read the cards here. Returns the number of its reading.
    pub fn begins_to_read(&mut self, now: Duration, peer: PeerId, wanted: Duration) -> u64 {
        let until = now + wanted.min(WANTED);
        self.want(now, until);
        let from = self.reads_from(now, &peer);
        let is_neighbor = self.neighbors.contains(&peer);
        let reader = self.readers.add(peer, until, self.cards.keys().copied(), from, is_neighbor);
        self.readers.prolong(reader, until, self.own.member);
        if self.cards.get(&peer).is_some_and(|known| known.is_disputed) {
            self.readers.send_back(&peer);
        }
        reader
    }

    /// When a reader gets what it may have read elsewhere.
    fn reads_from(&self, now: Duration, peer: &PeerId) -> Duration {
        let is_settled = self.cards.get(peer).is_some_and(|known| now >= known.since + SETTLED);
        if is_settled && self.reached.members.contains(peer) {
            now + REREADS[usize::from(self.own.member < *peer)]
        } else {
            now
        }
    }

    /// It wants the list for this long from now on. This node shows that it is there.
    pub fn goes_on_reading(&mut self, now: Duration, reader: u64, wanted: Duration) {
        let until = now + wanted.min(WANTED);
        self.want(now, until);
        self.readers.prolong(reader, until, self.own.member);
    }

    /// It reads no more.
    pub fn stops_reading(&mut self, reader: u64) {
        self.readers.remove(reader);
    }

    /// The next cards for a reader, and when to look again. `None` if it reads no more.
    pub fn next_cards(&mut self, now: Duration, reader: u64) -> Option<(Vec<Bytes>, Duration)> {
        let (members, later) = self.readers.next(now, reader, self.cards.len())?;
        let cards = members.into_iter().filter_map(|member| self.cards.get(&member));
        Some((cards.map(|known| known.bytes.clone()).collect(), later))
    }

    /// Takes in a card that was read here. Returns it if it was new.
    pub fn take(&mut self, now: Duration, from: PeerId, bytes: Bytes) -> Option<Arc<Card>> {
        let card = Card::claimed(&bytes)?;
        let is_of_another_process = card.member == self.own.member
            && !self.own.replaces(&card)
            && self.cards.get(&card.member).is_none_or(|own| own.bytes != bytes);
        if is_of_another_process && card.is_signed(&self.topic, &bytes) {
            self.supersede(now, card.session);
        }
        if !self.is_new(&card) {
            self.is_known_by(now, &from, &card);
            return None;
        }
        card.is_signed(&self.topic, &bytes).then(|| self.take_signed(now, from, card.into(), bytes))?
    }

    /// Whoever sends the card that this node has needs it no more.
    fn is_known_by(&mut self, now: Duration, from: &PeerId, card: &Card) {
        if card.member == *from {
            self.missing.remove(from);
            // It has restarted with a clock that is behind.
            if let Some(known) = self.cards.get_mut(from).filter(|known| known.card.session > card.session) {
                (known.since, known.is_disputed) = (now, true);
                self.readers.has_begun(from);
            }
            // With such a clock, it may also repeat a session. If its card was only overtaken, it ignores this one.
            if self.cards.get(from).is_some_and(|known| *known.card != *card) {
                return self.readers.send_back(from);
            }
        }
        if self.cards.get(&card.member).is_some_and(|known| !known.card.replaces(card)) {
            self.readers.has_read(from, &card.member);
        }
    }

    /// The same for a card that its member has signed, as the caller knows.
    pub fn take_signed(&mut self, now: Duration, from: PeerId, card: Arc<Card>, bytes: Bytes) -> Option<Arc<Card>> {
        let has_room = self.cards.contains_key(&card.member) || self.cards.len() < MAX_MEMBERS;
        if !self.is_new(&card) || !(has_room || self.forget_one()) {
            self.is_known_by(now, &from, &card);
            return None;
        }
        if card.member == from {
            self.missing.remove(&from);
        }
        self.spread(now, card.clone(), bytes, Some(&from));
        Some(card)
    }

    fn is_new(&self, card: &Card) -> bool {
        let known = self.cards.get(&card.member);
        card.member != self.own.member && known.is_none_or(|known| card.replaces(&known.card))
    }

    fn spread(&mut self, now: Duration, card: Arc<Card>, bytes: Bytes, from: Option<&PeerId>) {
        let before = self.cards.get(&card.member).filter(|known| known.card.session == card.session);
        let since = before.map_or(now, |known| known.since);
        if before.is_none() {
            self.readers.has_begun(&card.member);
        }
        // The card that it replaces may be the one of the running process.
        let is_disputed = before.is_none() && self.cards.contains_key(&card.member) && from != Some(&card.member);
        if is_disputed {
            self.readers.send_back(&card.member);
        }
        self.readers.has_new(&card.member, from);
        self.cardless.remove(&card.member);
        self.cards.insert(card.member, Known { card, bytes, since, is_disputed });
        self.news_at = now;
        self.look_soon(now);
    }

    /// Makes room for another card: that of a member who is not there.
    fn forget_one(&mut self) -> bool {
        let gone = self.cards.keys().find(|id| !self.told.contains_key(*id) && **id != self.own.member).copied();
        gone.is_some_and(|id| self.cards.remove(&id).is_some())
    }

    /// A look takes the longer the more members there are.
    fn look_soon(&mut self, now: Duration) {
        self.look_by(now + LOOK + LOOK_PER_MEMBER * self.cards.len() as u32);
    }

    fn look_by(&mut self, at: Duration) {
        self.look_at = Some(self.look_at.map_or(at, |planned| planned.min(at)));
    }

    /// The next time at which [`Members::handle_timeout`] has something to do.
    pub fn next_deadline(&self) -> Option<Duration> {
        if self.wanted.is_zero() {
            return None;
        }
        let ends = if self.watches { self.wanted - WANTED / 2 } else { self.wanted };
        self.own_changes.into_iter().chain(self.names_change).chain(self.look_at).chain([ends]).min()
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Duration) {
        if self.watches && now >= self.wanted - WANTED / 2 {
            self.want(now, now + WANTED);
        }
        if !self.is_wanted(now) {
            (self.own_changes, self.names_change, self.look_at) = (None, None, None);
            return self.forget_all();
        }
        if self.own_changes.into_iter().chain(self.names_change).any(|at| at <= now) {
            self.publish(now);
        }
        if self.look_at.is_some_and(|at| at <= now) {
            self.look_at = None;
            self.look(now);
        }
    }

    /// Nobody wants the list anymore.
    fn forget_all(&mut self) {
        self.wanted = Duration::ZERO;
        self.cards.clear();
        self.told.clear();
        self.cardless.clear();
        self.missing.clear();
        self.readers.clear();
    }

    /// Looks who is there.
    fn look(&mut self, now: Duration) {
        self.looked_at = now;
        let lost = self.lost();
        let cards = self.cards.iter().map(|(id, known)| (id, &*known.card)).collect();
        let reached = reach::reached(&self.own.member, &self.neighbors, &cards, |card| own::is_lost(&lost, card));
        self.cardless.retain(|id, _| reached.cardless.contains(id));
        for id in &reached.cardless {
            self.cardless.entry(*id).or_insert(now);
        }
        let named = self.look_at_names(now, &reached, &lost);
        let waits = self.cardless.values().map(|since| *since + CARDLESS).filter(|until| now < *until);
        named.into_iter().chain(waits).min().into_iter().for_each(|at| self.look_by(at));
        // Where no program watches, the list only shows whose cards can make room.
        if self.watches || self.cards.len() >= MAX_MEMBERS / 2 {
            self.tell(now, &reached);
        }
        self.reached = reached;
    }

    /// Tells the program who has come, changed or gone.
    fn tell(&mut self, now: Duration, reached: &Reached) {
        let mut present: BTreeMap<PeerId, Option<Arc<Card>>> = BTreeMap::new();
        let is_cardless = |id: &PeerId| now >= self.cardless[id] + CARDLESS || self.told.contains_key(id);
        present.extend(reached.cardless.iter().filter(|id| is_cardless(id)).map(|id| (*id, None)));
        let cards = reached.members.iter().filter_map(|id| Some((*id, Some(self.cards.get(id)?.card.clone()))));
        present.extend(cards);
        for (id, card) in &present {
            let member = || Member { id: *id, card: card.clone() };
            match self.told.get_mut(id) {
                None => {
                    self.outputs.push_back(Output::Joined(member()));
                    self.told.insert(*id, Told { card: card.clone(), lost: None });
                }
                Some(told) => {
                    told.lost = None;
                    if says(card) != says(&told.card) {
                        self.outputs.push_back(Output::Changed(member()));
                    }
                    told.card.clone_from(card);
                }
            }
        }
        let (mut gone, mut again) = (Vec::new(), None::<Duration>);
        for (id, told) in self.told.iter_mut().filter(|(id, _)| !present.contains_key(*id)) {
            let has_left = self.cards.get(id).is_some_and(|known| known.card.left);
            let lost = *told.lost.get_or_insert(now);
            if has_left || now >= lost + GONE {
                gone.push(*id);
            } else {
                again = Some(again.map_or(lost + GONE, |again| again.min(lost + GONE)));
            }
        }
        for id in gone {
            let card = self.told.remove(&id).and_then(|told| told.card);
            self.outputs.push_back(Output::Left(Member { id, card }));
        }
        if !self.watches {
            self.outputs.retain(|output| matches!(output, Output::Ask(..)));
        }
        again.into_iter().for_each(|at| self.look_by(at));
    }

    /// The members that are there, without this node.
    pub fn list(&self) -> Vec<Member> {
        self.told.iter().map(|(id, told)| Member { id: *id, card: told.card.clone() }).collect()
    }

    /// Whether everybody whom a member names is listed, and nothing new has come for a moment. In a large swarm, the look at the last
    /// cards comes later than that.
    pub fn is_complete(&self, now: Duration) -> bool {
        let waits = self.cardless.values().any(|since| now < *since + CARDLESS);
        !self.neighbors.is_empty()
            && !waits
            && now >= self.news_at + QUIET
            && self.looked_at >= self.news_at
            && self.look_at.is_none_or(|at| at > now + QUIET)
    }

    /// What a member says of where it can be reached.
    pub fn address(&self, member: &PeerId) -> Option<&[u8]> {
        self.cards.get(member).map(|known| &known.card.address[..]).filter(|address| !address.is_empty())
    }

    /// Whether a member has left, or was lost by a neighbor and has said nothing since.
    #[cfg(feature = "net")]
    pub(crate) fn is_gone(&self, member: &PeerId) -> bool {
        let is_lost = |card| !self.reached.members.contains(member) && own::is_lost(&self.lost(), card);
        self.cards.get(member).is_some_and(|known| known.card.left || is_lost(&known.card))
    }

    /// What there is to do and to tell.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }
}

/// What a program sees of a card.
fn says(card: &Option<Arc<Card>>) -> Option<(u64, &str, &[u8])> {
    card.as_ref().map(|card| (card.session, &card.nick[..], &card.status[..]))
}
