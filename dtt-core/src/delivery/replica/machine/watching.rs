//! The opener's side of a watch: its request, and what the peer's frames change.

use std::collections::BTreeSet;

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::{
        replica::{
            index::{Phase, age, sessions_of},
            io::{Output, Summary, TaskId},
            ledger,
            links::{Link, Links, Reason, Upload},
            session::History,
            watchers,
        },
        timers::{self, ms},
    },
    discovery::findings::PeerKind,
    gossip::NeighborKind,
    wire::v2::replication::{Audience, Have, Hello, MAX_AUTHORS, SearchStatus, Update, Watch},
};

impl Replica {
    /// The request that begins a watch, and the summary that the responder's digests are compared with.
    pub(crate) fn begin_watch(&mut self, task: TaskId, is_neighbor: bool) -> (Watch, Summary) {
        let has_log = self.index.fills_log();
        let has_earlier_ids = self.has_earlier_ids();
        let last_logged = ledger::last_logged(&self.index).map(|(id, end)| (id.session, end));
        let own_end = last_logged.or(has_earlier_ids.then_some((self.index.own.session, 0)));

        // The statistics need the missing receipts even if no call does. Only a keeper has such receipts.
        let mut unstored = self.index.store.unstored_sessions();
        let calls_from = self.own_from();
        let is_covered = |id: &SessionId| id.session >= calls_from;
        let omits_receipts = !self.is_known_keeper(&task.peer) && !unstored.iter().all(is_covered);
        if omits_receipts {
            unstored.clear();
        }
        let own_from = unstored.iter().map(|id| id.session).fold(calls_from, u64::min);

        // A responder sends the sessions of this key anyway. Those of earlier keys are sent because the digests differ without them.
        let needs_receipts = |id: &SessionId| {
            let is_wanted = id.session >= calls_from || unstored.contains(id);
            is_wanted && id.author != self.index.own.author && self.index.store.has_published(id)
        };
        let only_authors = (!self.takes_messages()).then(|| {
            let earlier = self.index.sessions.keys().filter(|id| needs_receipts(id));
            Vec::from_iter(earlier.map(|id| id.author).collect::<BTreeSet<_>>())
        });
        let only_authors = only_authors.filter(|authors| authors.len() <= MAX_AUTHORS);

        // A leaf that takes no messages has only its own to offer.
        let is_of_leaf = self.links.get(&task.peer).is_some_and(|link| link.kind() == NeighborKind::Leaf);
        let compared = if is_of_leaf {
            self.index.sessions.range(sessions_of(task.peer, 0))
        } else {
            self.index.sessions.range(..)
        };
        let needs_have = |id: &SessionId| needs_receipts(id) || self.index.awaits_reader(self.now, id);
        let compared = compared.map(|(id, _)| id).filter(|id| only_authors.is_none() && !needs_have(id));
        let summary = watchers::summary(&self.index, has_log, compared);

        let since = self.index.live_reach().min(self.index.log_reach());
        let mut watch = Watch {
            has_log,
            horizon_ms: age(self.now, since),
            history: self.history_wanted(),
            own_from,
            is_neighbor,
            digest: summary.digest(),
            own_end,
            first_reserved: false,
            has_earlier_ids,
            second_reserved: false,
            serial: None,
            wants_routes: self.takes_messages() || is_neighbor,
            wants_downloads: is_neighbor,
            only_authors,
            ack_mode: self.ack_mode,
        };

        let round = self.links.clock();
        let now = self.now;
        if let Some(link) = self.watched(task) {
            // The search and the catch-ups need the directory of each member that they ask.
            watch.is_neighbor |=
                link.stored_reasons().contains(Reason::Search) || link.source_for(Links::START).is_some();
            if let Some(open) = link.watch_mut() {
                open.requested_at = Some(now);
                open.has_nothing_to_upload = own_end.is_none();
                // Of the sessions before this one, the watch covers only some.
                open.own_from = Some(calls_from);
                open.omits_receipts = omits_receipts;
                open.ack_mode = watch.ack_mode;
                open.round = Some(round);
            }
        }
        (watch, summary)
    }

    fn is_known_keeper(&self, peer: &PeerId) -> bool {
        let has_said_so = self.links.get(peer).is_some_and(Link::is_keeper);
        has_said_so || self.directory.known(PeerKind::Keeper).any(|keeper| keeper == *peer)
    }

    /// How many of the newest messages a peer is asked for.
    pub(crate) fn history_wanted(&self) -> u32 {
        if self.startup.lacks_history() { self.index.config.history() as u32 } else { 0 }
    }

    /// Takes in a frame of a watch. The last Haves of a watch that has ended still enter the ledger and the index.
    pub(crate) fn update(&mut self, task: TaskId, is_keeper: bool, update: Update) {
        match update {
            Update::Hello(hello) => self.hello(task, hello),
            Update::Digests(_) => {}
            Update::Haves(haves, reply, audience, author_links) => {
                self.evict();
                if let Some(watch) = self.watched(task).and_then(Link::watch_mut) {
                    watch.only_relays = audience != Audience::Reader;
                }
                for (place, mut have) in haves.into_iter().enumerate() {
                    let read = audience.read(&have, is_keeper);
                    have.confirmed = have.confirmed.within(&read);
                    self.take_have(task, is_keeper, &have, &read);
                    if let Some(author_link) = author_links.get(place) {
                        self.index.note_author_link(have.id, *author_link);
                    }
                    let is_authors_own_copy = task.peer == have.id.author && audience == Audience::Reader;
                    if !is_authors_own_copy {
                        self.index.note_read_elsewhere(&have, read);
                    }
                    self.watchers.note_reply(&task.peer, &have, reply, &self.index);
                }
            }
            Update::Keepers(advertisements, suspected, departed) => {
                self.merge_directory(advertisements, suspected);
                for (keeper, version) in departed {
                    self.merge_departure(keeper, version);
                }
            }
            Update::Synced(search) => self.note_round(task, search),
            Update::CaughtUp => self.note_upload(task),
            Update::Storing(is_storing) => {
                if let Some(watch) = self.watched(task).and_then(Link::watch_mut) {
                    watch.skips_log = !is_storing;
                }
            }
            Update::Routes(routes, pauses_gossip) => self.take_routes(task, routes, pauses_gossip),
            Update::Downloaded(bytes) => self.note_download_report(&task.peer, bytes),
        }
        self.run_by(self.now);
    }

    /// A peer has responded, and so has accepted this node's clock.
    pub(in crate::delivery::replica) fn hello(&mut self, task: TaskId, hello: Hello) {
        let own_from = self.own_from();

        // The time of the newest session that the peer has dropped, if this node does not know that session.
        let unknown = hello.forgotten.filter(|(id, end, _)| !self.index.knows(id, *end));
        let unknown = unknown.map(|(id, _, age)| (id, self.now - age as Millis));
        if let Some((_, at)) = unknown {
            self.index.surface_after_separation(self.now, at);
        }

        let dropped_age = hello.forgotten.filter(|_| self.takes_messages()).map(|(.., age)| age as Millis);
        let was_cut_off = dropped_age.is_some_and(|age| self.index.reunion.report(self.now, age));
        let forgotten = unknown.filter(|_| self.takes_messages());
        let window = self.index.window;
        // This holds for a watch that has ended too, since its last Haves still enter the index.
        let is_new_lag = |(id, at)| at > window.met.max(window.since) && self.reported_lag.replace(id) != Some(id);
        if forgotten.is_some_and(is_new_lag) || was_cut_off {
            self.index.outputs.push_back(Output::Lagged);
        }

        let stamp = self.links.tick();
        let now = self.now;
        let Some(link) = self.watched(task) else { return };
        link.connect(stamp, &hello, forgotten.map(|(_, at)| at));
        let misses_a_call = link.omits_acks_of(own_from);
        let misses_receipts = link.is_keeper() && link.watch().is_some_and(|watch| watch.omits_receipts);
        link.fetch.path.opened_at = Some(now);

        self.directory.note_response(&task.peer);
        self.index.backlog.set_gossip_paused(&task.peer, false);
        self.note_reader(task.peer, hello.reports_downloads);
        self.is_mixed |= hello.keeper.is_none();
        self.note_accepted_clock();
        if misses_a_call || misses_receipts {
            self.renew_watch(task.peer);
        }
        self.run_by(self.now);
    }

    fn note_round(&mut self, task: TaskId, search: Option<SearchStatus>) {
        let now = self.now;
        let stamp = self.links.tick();
        let Some(link) = self.watched(task) else { return };
        let was_reconciled = link.is_reconciled();
        link.end_round(now, stamp, search);
        if link.is_reconciled() && !was_reconciled {
            let requested_at = link.watch().and_then(|watch| watch.requested_at).unwrap_or(now);
            if self.search.is_running() || self.index.window.history == History::Collecting {
                self.index.window.age_error = self.index.window.age_error.max(now - requested_at);
            }

            self.search.note_tried(task.peer);
            self.startup.peer_reconciled(now, &mut self.index, &self.links);
        }
        self.links.note_keeper_facts(task.peer);
    }

    /// A keeper has said that it has taken all of this node's messages that the log holds.
    fn note_upload(&mut self, task: TaskId) {
        if let Some(watch) = self.watched(task).and_then(Link::watch_mut)
            && watch.upload == Upload::Awaited
        {
            watch.upload = Upload::Complete;
            self.links.note_keeper_facts(task.peer);
        }
    }

    /// `read` has the messages that the Have shows to have reached a subscriber or a log.
    fn take_have(&mut self, task: TaskId, is_keeper: bool, have: &Have, read: &Ranges) {
        let now = self.now;
        let id = have.id;
        self.note_settled(&task.peer, id, have.settled);
        if id == self.index.own {
            self.note_own_have(&task.peer, have, read);
        }

        if id.author == self.index.own.author || self.index.store.has_published(&id) {
            self.note_stored_by(&task.peer, have);
            let link = self.links.get_mut(&task.peer).filter(|link| link.watch_number() == Some(task.number));
            self.ledger.note(now, &mut self.index, (task.peer, is_keeper), link, have);
            self.has_conflict |= id == self.index.own && self.ledger.has_conflict(id, task.peer);
        }
        if id == self.index.own && is_keeper && !self.ledger.has_conflict(id, task.peer) {
            self.watchers.skip_stored(&task.peer, have, &self.index);
        }

        let is_refused_as_unsigned = !id.signed && !self.accepts_unsigned;
        if id == self.index.own || is_refused_as_unsigned || !self.takes_messages() {
            return;
        }

        let mut is_from_before_meeting = false;
        if let Some(link) = self.watched(task) {
            link.fetch.claims.insert(id);
            // A leaf that takes no messages has only its own to offer.
            let is_own = id.author == task.peer || link.kind() == NeighborKind::Leaf;
            link.fetch.take_offer(have, is_own);
            is_from_before_meeting = !link.is_reconciled();
        }

        if !is_from_before_meeting && !self.index.knows(&id, 0) {
            self.index.reunion.note_new_session(now, self.index.window.met, have);
        }

        self.is_mixed |= have.author_has_log == Some(false);
        // Gossip does not bring what a peer had before the two met.
        let request_at = if is_from_before_meeting { now } else { now + ms(timers::REORDER_WAIT) };
        self.index.learn(now, have, is_keeper, request_at);
        if is_from_before_meeting && let Some(session) = self.index.sessions.get_mut(&id) {
            session.gossiped_at.take_if(|at| now - *at > ms(timers::REORDER_WAIT));
        }
    }

    /// Whether the scheduler keeps up with a peer's Haves.
    pub(crate) fn takes_haves(&self, peer: &PeerId) -> bool {
        let Some(link) = self.links.get(peer) else { return true };
        !link.fetch.is_overloaded() && (self.index.phase == Phase::Joining || !link.fetch.is_backlogged())
    }

    pub(crate) fn watch_ended(&mut self, task: TaskId) {
        if self.watched(task).is_some() {
            self.begin_backoff(task.peer);
        }
    }

    /// Whether a later watch of the same peer has begun.
    pub(crate) fn is_replaced(&self, task: TaskId) -> bool {
        self.links.get(&task.peer).and_then(Link::watch_number).is_some_and(|number| number != task.number)
    }

    /// The link whose present watch is this task.
    pub(super) fn watched(&mut self, task: TaskId) -> Option<&mut Link> {
        self.links.get_mut(&task.peer).filter(|link| link.watch_number() == Some(task.number))
    }
}
