//! The responder's side of a watch, and of a request for one confirmation.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
    },
    delivery::{
        replica::{
            index::{age, sessions_of},
            io::{Reconciler, TaskId, Urgency, Wakeup},
            session::Session,
            watchers::OpenUpload,
        },
        timers::{self, ms},
    },
    wire::v2::replication::{AckMode, Have, Hello, MAX_PARTS, SearchStatus, Update, Watch},
};

/// Links beside those to the neighbors that other members can make this node open.
const MAX_LINKS: usize = 64;

impl Replica {
    /// A peer opens a watch. Returns the watch's id, its first frame, and the state of its reconciliation.
    pub(crate) fn add_watcher(
        &mut self,
        peer: PeerId,
        watch: &Watch,
        wakeup: Arc<dyn Wakeup>,
    ) -> (TaskId, Hello, Reconciler) {
        self.load();
        self.note_accepted_clock();
        self.is_mixed |= !watch.has_log;

        let task = self.new_task(peer);
        let reconciler = self.watchers.add(self.now, task, watch, wakeup, &self.index);
        self.watcher_calls(peer);
        self.set_ack_mode(task, watch.ack_mode);
        self.tell_routes(peer);

        let own_end = watch.own_end.filter(|_| self.capacity.is_some());
        if let Some(own_end) = own_end {
            let upload = OpenUpload { own_end, has_earlier_ids: watch.has_earlier_ids, unwritten: None };
            self.watchers.uploads.insert(peer, upload);
            self.run_by(self.now);
        }

        let forgotten = self.index.forgotten.map(|it| (it.id, it.end, age(self.now, it.published_at)));
        let hello = Hello {
            keeper: self.capacity,
            forgotten,
            sends_caught_up: own_end.is_some(),
            takes_ack_mode: true,
            reports_downloads: watch.wants_downloads,
            accepts_unsigned: self.accepts_unsigned,
        };
        (task, hello, reconciler)
    }

    pub(in crate::delivery::replica) fn set_ack_mode(&mut self, task: TaskId, mode: AckMode) {
        // A leaf acknowledges nothing.
        let is_prompt = mode.is_prompt_for(self.is_keeper()) && !self.index.config.publish_only();
        if let Some(watcher) = self.watchers.get(task) {
            watcher.set_prompt(is_prompt);
        }
    }

    /// A watcher's prompt acknowledgments, and whether anything is left for its next batch.
    pub(in crate::delivery::replica) fn next_acks(&mut self, task: TaskId) -> Option<(Update, bool)> {
        let watcher = self.watchers.get(task)?;
        let update = watcher.next_acks(self.now, &self.index)?;
        Some((update, watcher.has_more()))
    }

    /// A watcher begins a round. If it is no neighbor, it may have messages that this keeper lacks.
    pub(in crate::delivery::replica) fn watcher_calls(&mut self, peer: PeerId) {
        let is_watched = self.links.get(&peer).is_some_and(|link| !link.is_failing());
        if self.capacity.is_some() && self.watch_back(peer) && !is_watched {
            self.restart(peer);
        }
    }

    pub(in crate::delivery::replica) fn is_searching(&self) -> bool {
        self.search.is_running()
    }

    pub(in crate::delivery::replica) fn search_status(&self) -> SearchStatus {
        match self.search.status(self.now) {
            // A leaf that takes no messages is no witness, whenever its search has ended.
            SearchStatus::Ended { has_reached_dht, .. } if !self.takes_messages() => {
                SearchStatus::Ended { age_ms: 0, has_reached_dht }
            }
            status => status,
        }
    }

    /// Opens a link to a watcher, or keeps it open. Returns false if there are too many links.
    fn watch_back(&mut self, peer: PeerId) -> bool {
        let has_room = self.links.get(&peer).is_some()
            || self.links.active_remote().filter(|(_, link)| !link.is_neighbor()).count() < MAX_LINKS;
        if has_room {
            self.links.need(self.now, peer);
        }
        has_room
    }

    pub(crate) fn reconciled(&mut self, task: TaskId, reconciler: Reconciler) {
        if let Some(watcher) = self.watchers.get(task) {
            watcher.queue(reconciler.finish());
        }
    }

    /// A watcher's next frame, and whether another one is ready.
    pub(crate) fn next_update(&mut self, task: TaskId) -> Option<(Update, bool)> {
        let watcher = self.watchers.get(task)?;
        let update = watcher.next_update(self.now, &self.index, &self.directory)?;
        Some((update, watcher.has_more()))
    }

    /// Whether a watch goes on once everything is sent.
    pub(crate) fn is_watched_by(&mut self, task: TaskId) -> bool {
        !self.index.is_closing && self.watchers.get(task).is_some()
    }

    pub(crate) fn remove_watcher(&mut self, task: TaskId) {
        if self.watchers.get(task).is_some() {
            self.watchers.remove(&task.peer);
        }
    }

    /// Tells each watcher that waits for it when this keeper has taken the watcher's own messages.
    pub(super) fn tell_caught_up(&mut self) {
        for (peer, mut upload) in std::mem::take(&mut self.watchers.uploads) {
            let (session, end) = upload.own_end;
            if self.has_taken_from(peer, session, end) && self.has_taken_earlier_ids(peer, &mut upload) {
                self.watchers.end_upload(&peer);
            } else {
                self.watchers.uploads.insert(peer, upload);
                self.watch_back(peer);
            }
        }
    }

    /// Whether the log has written or declined each message that an outbox offers under other node ids.
    fn has_taken_earlier_ids(&self, outbox: PeerId, upload: &mut OpenUpload) -> bool {
        if !upload.has_earlier_ids {
            return true;
        }

        let Some(link) = self.links.get(&outbox) else { return false };
        let mut offered = link.fetch.offers.keys().filter(|id| id.author != outbox);
        if upload.unwritten.is_none() && offered.any(|id| link.has_promised(id, &self.index.holes(id, u64::MAX))) {
            return false;
        }

        // An offer is forgotten once its messages have arrived. So any message that waits for the disk may be one of the outbox's.
        let unwritten = upload.unwritten.get_or_insert_with(|| self.index.unwritten_beside(outbox));
        unwritten.retain(|(id, numbers)| self.index.store.logged(id, |it| !it.unwritten.within(numbers).is_empty()));
        unwritten.is_empty()
    }

    /// Whether the log has written or declined each message that an author offers of its own, up to `end` in `last_session`.
    fn has_taken_from(&self, author: PeerId, last_session: u64, end: u64) -> bool {
        let Some(link) = self.links.get(&author).filter(|link| link.is_reconciled()) else { return false };
        let is_asked = |id: &SessionId| id.session <= last_session;
        let asked = |id: &SessionId| Ranges::of(0, if id.session < last_session { u64::MAX } else { end });
        let mut offered =
            link.fetch.offers.range(sessions_of(author, 0)).map(|(id, _)| id).take_while(|id| is_asked(id));
        if offered.any(|id| link.has_promised(id, &self.index.holes(id, u64::MAX).within(&asked(id)))) {
            return false;
        }
        self.index.store.read_log(|held| {
            let mut logged = held.sessions.range(sessions_of(author, 0)).rev().filter(|(id, _)| is_asked(id));
            logged.all(|(id, session)| session.unwritten.within(&asked(id)).is_empty())
        })
    }

    /// Memory drops messages without a Have. A peer that asks for such a message gets the present Have, or it would ask again and again.
    pub(crate) fn correct_offers(&mut self, peer: &PeerId, wanted: &BTreeMap<SessionId, Ranges>) {
        let Some(watcher) = self.watchers.of_peer(peer) else { return };
        for (id, numbers) in wanted {
            if self.index.sessions.contains_key(id) && !numbers.without(&self.index.store.held(id)).is_empty() {
                watcher.queue([*id]);
                watcher.wake(Urgency::Batched);
            }
        }
    }

    /// Ends each watch after its last Haves. Returns the peers that may lack a Have which matters to them.
    pub(crate) fn close(&mut self) -> BTreeSet<PeerId> {
        self.log_changed();
        self.announce_delivered();
        self.watchers.distribute(&mut self.index);
        self.index.is_closing = true;
        self.watchers.wake_all();

        let recent = self.recent_sessions();
        if recent.is_empty() {
            return BTreeSet::new();
        }

        // A leaf acknowledges nothing, so its Haves matter only to a peer that lacks a message.
        let is_informed = |peer: &PeerId| {
            let has_settled = |(id, end): &(SessionId, u64)| self.index.backlog.has_settled(peer, id, *end);
            self.index.config.publish_only() && recent.iter().all(has_settled)
        };
        let neighbors = self.links.peers(|link| link.is_neighbor() && !link.is_failing());
        neighbors.into_iter().chain(self.watchers.peers()).filter(|peer| !is_informed(peer)).collect()
    }

    /// The sessions of which this node has lately had a message, each with its end.
    fn recent_sessions(&self) -> Vec<(SessionId, u64)> {
        let mut recent = Vec::new();
        for (id, session) in &self.index.sessions {
            let active_at = session.active_at.max(session.timeline.last().unwrap_or(0));
            if session.positions.proven() > 0 && active_at > self.now - ms(timers::LINK_LINGER) {
                recent.push((*id, session.end()));
            }
        }
        recent
    }

    /// A session's first message is delivered before the author's Have has come. Without this, a reader that closes at once would have
    /// no Have of its own to confirm that message with.
    fn announce_delivered(&mut self) {
        let is_silent = |session: &Session| !session.is_announced && session.positions.has_emitted();
        let silent: Vec<SessionId> =
            self.index.active.iter().copied().filter(|id| is_silent(&self.index.sessions[id])).collect();
        for id in silent {
            self.index.guess(self.now, id, 0, self.now);
        }
    }

    pub(crate) fn is_keeper(&self) -> bool {
        self.capacity.is_some()
    }

    /// This node's Have, if it confirms the message.
    pub(crate) fn confirming(&mut self, id: &SessionId, number: u64) -> Option<Have> {
        self.load();
        let have = self.index.have(self.now, id, u64::MAX).filter(|have| have.confirmed.contains(number))?;
        Some(Have {
            confirmed: Ranges::of(number, number + 1),
            trimmed: have.trimmed.newest(MAX_PARTS),
            declined: have.declined.newest(MAX_PARTS),
            ..have
        })
    }

    /// Whether a peer has other messages than this node under the numbers of a session.
    pub(crate) fn conflicts_with(&self, peer: PeerId, have: &Have) -> bool {
        self.ledger.has_conflict(have.id, peer) || self.index.conflicts_with(have)
    }
}
