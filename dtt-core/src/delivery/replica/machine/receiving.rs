//! Takes in messages from gossip and from responses, and the ends of Wants.

use std::time::Duration;

use super::Replica;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::{
        replica::{
            io::{Arrival, TaskId, Urgency, Verified, WantEnd},
            scheduler::{
                downloads::{Download, Progress, Provider, Stop},
                from_unix,
            },
            session::Slot,
        },
        timers::{self, ms},
    },
    wire::v2::TOLERANCE,
};

impl Replica {
    /// Takes in a verified message. Returns false if it is not new. If it is new and its payload is missing, the caller fetches the payload.
    pub(crate) fn receive(&mut self, verified: &Verified, arrival: Arrival) -> bool {
        let &Verified { id, number, ref message, payload, .. } = verified;
        let now = self.now;
        if id == self.index.own || !self.takes_messages() {
            self.index.vacate(&id, number);
            return false;
        }

        self.load();
        self.evict();
        self.index.follow_disk(now);
        if verified.is_for_neighbors {
            return self.index.receive_direct(now, id, number, message.clone());
        }

        let published = match arrival {
            Arrival::Gossip => self.admit_gossip(verified),
            Arrival::Response(task) => self.admit_response(verified, task),
            Arrival::Payload => {
                self.scheduler.note_downloaded(now, &id);
                Some(now)
            }
        };
        let Some(published) = published else { return false };

        let slot = match payload {
            None => Slot::Ready(message.clone().into()),
            Some(payload) if payload.length > self.index.config.max_payload() as u64 => Slot::Declined,
            Some(_) => Slot::Incomplete,
        };
        let is_gossip = matches!(arrival, Arrival::Gossip);
        let is_fetched_for_log = !is_gossip && payload.is_none() && self.index.store.takes(&id, number);
        let is_new = self.index.receive(now, published, (id, number), &message.envelope, slot);
        // A `sync` may have waited only for this message. A fetch has a run at its end anyway.
        if is_new && !self.syncs.is_empty() && !matches!(arrival, Arrival::Response(_)) {
            self.run_by(now);
        }

        let Some(session) = self.index.sessions.get_mut(&id) else { return is_new };
        if is_gossip {
            session.gossiped_at = Some(now);
            session.source = *message.delivered_from.as_bytes();
        }

        // Logs behind weaker members may have given this message up, or never heard of it. An advertisement makes them visit.
        let is_old = session.timeline.time_of(number).is_some_and(|at| now - at > ms(timers::FAR_WAIT));
        if is_new && is_fetched_for_log && is_old && self.has_weaker_neighbor {
            if session.waiting.contains_key(&number) {
                self.unadvertised.insert(id);
            }
            self.advertise_by(now + ms(timers::ADVERTISEMENT_DELAY));
        }
        is_new
    }

    /// Returns the time by which the message existed, or `None` if it is ignored.
    fn admit_gossip(&mut self, &Verified { id, number, sent_ms, .. }: &Verified) -> Option<Millis> {
        if sent_ms.abs_diff((self.now - self.offset) as u64) <= TOLERANCE * 1000 {
            self.index.note_gossip(from_unix(self.now, self.offset, sent_ms), id, number);
            return Some(self.now);
        }
        // The message may be a replay of a session that the index has dropped. If it is new, a Have will say so.
        let may_be_replay = self.index.forgotten.is_some() && !self.index.sessions.contains_key(&id);
        (!may_be_replay).then_some(self.now)
    }

    /// Returns the time by which the message existed, or `None` if it is ignored.
    fn admit_response(&mut self, &Verified { id, number, .. }: &Verified, task: TaskId) -> Option<Millis> {
        let link = self.links.get_mut(&task.peer)?;
        let has_room = self.index.has_room_for(&id, number) || link.watch_number() == Some(task.number);

        let mut has_progress = false;
        if let Some(want) = link.fetch.want.as_mut().filter(|want| want.number == task.number) {
            let was_wanted = want.sessions.get_mut(&id).is_some_and(|numbers| numbers.remove(number));
            want.has_progress |= was_wanted && has_room;
            has_progress = want.has_progress;
        }

        // A response can be requested again, so it must not fill the buffer and force a gap. A response without progress is read to its
        // end, which shows what the peer lacks. Otherwise the same request would follow.
        if !has_room {
            if has_progress {
                self.cancel_want(&task.peer);
            }
            return None;
        }
        Some(self.now)
    }

    /// Whether the node has just joined. During that time, gossip may bring a message that has already come as history.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.now - ms(timers::HISTORY_WAIT) < self.index.window.met
    }

    /// Whether a message is from before the join.
    pub(crate) fn is_replayed(&self, id: &SessionId, number: u64) -> bool {
        self.index.sessions.get(id).is_some_and(|session| number < session.replay_end(&self.index.window))
    }

    /// Bytes of a pushed payload came so long ago. On a slow link its Have overtakes it, and must cause no request.
    pub(crate) fn note_arriving(&mut self, id: &SessionId, number: u64, sender: PeerId, age: Duration) {
        let arrived_at = Some(self.now - ms(age));
        let Some(session) = self.index.sessions.get_mut(id) else { return };
        let is_arriving = |(_, at): &(u64, Millis)| self.now < at + ms(timers::GOSSIP_GRACE);
        let pushes = session.first_push.into_iter().chain([(number, self.now - ms(age))]);
        session.first_push = pushes.filter(is_arriving).min_by_key(|(number, at)| (*number, -at));
        if session.gossiped_at < arrived_at {
            session.gossiped_at = arrived_at;
            session.source = sender;
        }
    }

    pub(crate) fn plan_download(&mut self, download: &Download, progress: &Progress) -> Result<Vec<Provider>, Stop> {
        // The plan may open links.
        self.run_by(self.now + ms(timers::TICK));
        let isolated_since = self.isolated_since;
        self.scheduler_run().plan_download(download, progress, isolated_since)
    }

    /// The message is requested again when it has room.
    pub(crate) fn payload_postponed(&mut self, id: SessionId, number: u64) {
        self.index.vacate(&id, number);
    }

    /// No member has sent a payload. A keeper other than `source` may still send it in response to a Want.
    pub(crate) fn payload_failed(&mut self, id: SessionId, number: u64, source: PeerId) {
        probe::reached("payload_failed");
        self.index.vacate(&id, number);
        self.index.break_offer(self.now, id);
        for (peer, link) in self.links.by_peer.active_mut() {
            let is_offered = link.fetch.offers.get(&id).is_some_and(|offer| offer.held.contains(number));
            if is_offered && (*peer == source || !link.is_keeper()) {
                link.fail(self.now, id, &Ranges::of(number, number + 1));
                link.need(self.now);
            }
        }
        self.index.touch(id);
        self.run_by(self.now);
    }

    pub(crate) fn want_ended(&mut self, task: TaskId, end: WantEnd) {
        let now = self.now;
        let is_complete = matches!(end, WantEnd::Complete | WantEnd::Limited);
        let Some(link) = self.links.get_mut(&task.peer) else { return };
        let Some(want) = link.fetch.want.take_if(|want| want.number == task.number) else { return };

        // On a weak link, the response may have waited behind other bytes. Only a failure with the longest timeout rules that out.
        let may_need_more_time = timers::WANT_TIMEOUT.delay(link.fetch.timeouts) < timers::WANT_TIMEOUT.max;
        let is_excused = self.routes.own_link.is_weak && may_need_more_time;

        link.fetch.timeouts = if is_complete { 0 } else { link.fetch.timeouts + 1 };
        if want.has_progress || end == WantEnd::Resumable {
            link.fetch.strikes = 0;
        } else if end != WantEnd::Slow {
            link.fetch.want_at = now + ms(timers::WANT_BACKOFF.delay(link.fetch.strikes));
            link.fetch.strikes += u32::from(is_complete || !is_excused);
        }

        let may_have_more = end == WantEnd::Limited && want.has_progress;
        for (id, unsent) in &want.sessions {
            if is_complete && !may_have_more && !unsent.is_empty() {
                link.fail(now, *id, unsent);
            }
            self.index.touch(*id);
        }

        // Gossip does not pass fetched messages on, so the neighbors may be waiting for these Haves.
        if want.has_progress {
            self.index.changed.extend(want.sessions.keys());
            self.index.urgency = Urgency::Immediate;
        }
        self.run_by(now);
    }
}
