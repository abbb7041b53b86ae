//! What a member knows of one session, and which of its messages the subscribers are owed.

use std::collections::BTreeMap;

use super::expectation::Expectation;
use super::positions::Positions;
use crate::{
    base::{
        ids::PeerId,
        ranges::Ranges,
        timeline::{Millis, Timeline},
    },
    events::Message,
    wire::v2::replication::AuthorLink,
};

/// What a waiting message costs beside its bytes.
const SLOT_OVERHEAD: usize = 512;

/// A message that has arrived and waits for its turn.
#[derive(Debug)]
pub(super) enum Slot {
    Ready(Box<Message>),
    /// Its payload is being fetched.
    Incomplete,
    /// Its payload is too large for this node.
    Declined,
    /// It was delivered on arrival, since `delivery.in_order` is off.
    Delivered,
}

impl Slot {
    pub(super) fn size(&self) -> usize {
        SLOT_OVERHEAD + if let Self::Ready(message) = self { message.content.len() } else { 0 }
    }

    pub(super) fn is_complete(&self) -> bool {
        !matches!(self, Self::Incomplete)
    }
}

/// The times that decide which messages the subscribers get. A time that has not come yet is `Millis::MAX`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    /// Live subscribers get the messages that are younger than this, as far as a member holds them. It moves past the sessions of which the
    /// index has no trace left.
    pub(super) since: Millis,
    /// The join. Live subscribers get each younger message or a report of it.
    pub(super) joined: Millis,
    /// When the first neighbor came. Gossip brings the younger messages.
    pub(super) connected: Millis,
    /// When the first peer had reconciled. Older messages count as replayed.
    pub(super) met: Millis,
    /// How much younger than they are the messages may look that a newcomer's sources have named. An age does not grow in transit.
    pub(super) age_error: Millis,
    /// The log's first join. Readers of the log get each younger message or a report of it.
    pub(super) log_start: Millis,
    /// When the log's readers last got `Lagged` for sessions that the members have forgotten. That report is not repeated.
    pub(super) log_lagged: Millis,
    pub(super) history: History,
}

/// The history that the program has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum History {
    Unwanted,
    /// A source has yet to say which messages it holds.
    Collecting,
    Fetching,
    Ended,
}

/// Missing numbers that hold a session up.
#[derive(Debug, Clone, Copy)]
pub(super) struct OpenGap {
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) since: Millis,
}

#[derive(Debug, Default)]
pub(super) struct Session {
    /// Its end is the highest number that anybody has claimed.
    pub(super) timeline: Timeline,
    /// Whether the timeline was counted on monotonic clocks all the way from the author.
    pub(super) is_measured: bool,
    /// Whether a Have has told the session's age and its predecessor. Until then, its messages wait, and it has no Have of its own.
    pub(super) is_announced: bool,
    /// Whether only a later session has named its end. The age of its last messages is then unknown.
    pub(super) is_undated: bool,
    pub(super) author_has_log: Option<bool>,
    pub(super) author_link: AuthorLink,
    /// The number and the end of the author's session before this one.
    pub(super) previous: Option<(u64, u64)>,
    /// The author's address when the session began. In a large swarm, a member may have no other way to learn it.
    pub(super) address: Vec<u8>,
    /// The highest accepted number, and a hash of that envelope.
    pub(super) last: Option<(u64, u64)>,
    /// Whether the author has signed two messages with one number. Then `last` stays at that number, so that the author sees it.
    pub(super) is_forked: bool,
    /// When its newest message was published, as known on arrival. Later claims cannot make the index drop the session early.
    pub(super) published_at: Option<Millis>,
    /// When it turned out that members may have missed its last messages, which were old by then. Watchers get the session as if it had
    /// published at this time.
    pub(super) surfaced_at: Option<Millis>,

    pub(super) positions: Positions,
    /// The messages that have reached a subscriber or a log of another member. Only a member that reads nothing notes them.
    pub(super) read_elsewhere: Ranges,
    /// The messages that wait for their turn, each with its time of arrival.
    pub(super) waiting: BTreeMap<u64, (Millis, Slot)>,
    /// Whether a peer has said that the session has messages from after the log's start.
    pub(super) is_owed_to_log: bool,
    /// The log's readers have a message or a report for each number before this one, even if the log forgets the session.
    pub(super) logged_end: u64,
    /// The first number that the log did not get because its disk was full.
    pub(super) unlogged_from: Option<u64>,
    /// Whether a peer has offered missing messages, and has then neither sent them nor withdrawn the offer.
    pub(super) has_broken_offer: bool,
    /// When its author was last known to be uploading: its link to this node ended, or a keeper that awaits the rest was ahead.
    pub(super) contact_at: Option<Millis>,
    /// The reported messages that still count in the statistic `missed`.
    pub(super) counted_as_missed: Ranges,
    /// Messages to neighbors have numbers of their own.
    pub(super) next_direct: u64,

    /// When the session last made progress, or began to wait.
    pub(super) active_at: Millis,
    /// Missing messages are left to gossip until this time.
    pub(super) request_at: Millis,
    /// When gossip last brought a message of the session, and from which neighbor.
    pub(super) gossiped_at: Option<Millis>,
    pub(super) source: PeerId,
    /// The lowest number whose pushed payload is arriving, and when its bytes last came.
    pub(super) first_push: Option<(u64, Millis)>,
    /// Since when no link offers the next message.
    pub(super) stuck_since: Option<Millis>,
    pub(super) expectation: Expectation,
    /// The number of the first payload that is being downloaded, and the peers that offer its message but have responded without it.
    pub(super) refusals: (u64, Vec<PeerId>),
}

impl Session {
    pub(super) fn end(&self) -> u64 {
        self.timeline.end()
    }

    /// The index can tell whether its subscribers are owed the messages before this number.
    pub(super) fn dated_end(&self) -> u64 {
        if self.is_undated { self.positions.proven() } else { self.end() }
    }

    /// The messages before this number are from before the first meeting with a peer. What gossip brings around that time is live,
    /// unless it is from before the join: a slow link can delay gossip for long.
    pub(super) fn replay_end(&self, window: &Window) -> u64 {
        let first_gossiped = self.positions.first_gossiped().unwrap_or(u64::MAX);
        let apparent_join = window.joined + window.age_error;
        // A slow first round must not turn the gossip from after the first neighbor into history.
        let live_since = apparent_join.min(window.connected);
        let first_live = first_gossiped.max(self.timeline.end_at(live_since - 1));
        self.timeline.end_at(window.met.max(apparent_join)).min(first_live)
    }

    /// Whether live subscribers are owed every message from the floor on, including those from before the join.
    fn is_owed_from_floor(&self, window: &Window) -> bool {
        let may_be_history = match window.history {
            History::Collecting => true,
            History::Fetching => self.has_broken_offer,
            History::Unwanted | History::Ended => false,
        };
        self.positions.has_emitted() || self.timeline.end_at(window.joined) == 0 || may_be_history
    }

    /// Live subscribers get each message from this number on, or a report of it.
    pub(super) fn owed_from(&self, window: &Window) -> u64 {
        let floor = self.positions.floor();
        if self.is_owed_from_floor(window) {
            return floor;
        }
        self.timeline.end_at(window.joined).min(self.replay_end(window)).max(floor)
    }

    /// Gaps before this number get only a short wait, since they keep a newcomer from its first live message.
    pub(super) fn short_wait_end(&self, window: &Window) -> u64 {
        if self.is_owed_from_floor(window) { 0 } else { self.replay_end(window) }.max(self.positions.floor())
    }

    pub(super) fn gap(&self) -> Option<OpenGap> {
        let next = self.positions.next();
        let gap = match self.waiting.range(next..).next() {
            Some((number, (arrived, _))) => OpenGap { first: next, end: *number, since: *arrived },
            None if self.positions.proven() > next => {
                OpenGap { first: next, end: self.positions.proven(), since: self.active_at }
            }
            None => {
                let (first, end) = self.positions.open_claims();
                OpenGap { first, end, since: self.active_at }
            }
        };
        (gap.first < gap.end).then_some(gap)
    }

    /// Whether the session has a message left to deliver or to report. It then holds up its author's later sessions.
    pub(super) fn is_pending(&self) -> bool {
        self.waiting.range(self.positions.next()..).next().is_some() || self.gap().is_some()
    }

    /// Whether the session has work for the scheduler even if no peer offers anything.
    pub(super) fn is_unsettled(&self) -> bool {
        !self.waiting.is_empty() || !self.is_announced || self.is_pending()
    }

    /// The numbers of the waiting messages whose slots `count`.
    pub(super) fn arrived(&self, counts: impl Fn(&Slot) -> bool) -> Ranges {
        let numbers = self.waiting.iter().filter(|(_, (_, slot))| counts(slot));
        Ranges::of_all(numbers.map(|(number, _)| (*number, number + 1)))
    }
}
