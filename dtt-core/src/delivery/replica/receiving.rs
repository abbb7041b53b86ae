//! Takes in messages from gossip and from responses, and the ends of requests.

use super::{Action, Arrival, Replica, TaskId, WantEnd, scheduler::from_unix, session::Slot};
use crate::delivery::gate::Verified;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
    },
    delivery::timers::{self, ms},
    wire::v2::TOLERANCE,
};
use iroh_gossip::proto::DeliveryScope;

impl Replica {
    /// Takes in a message that has passed the gate. Returns false if it is not new. If it is, and its payload is still missing, the caller
    /// fetches that.
    pub(crate) fn receive(
        &mut self,
        Verified { id, number, sent_ms, message, payload }: &Verified,
        arrival: Arrival,
    ) -> bool {
        let (now, id, number) = (self.now, *id, *number);
        if id == self.index.own {
            return false;
        }
        self.load();
        self.evict();
        if message.scope == DeliveryScope::Neighbors {
            return self.index.receive_direct(now, id, number, message.clone());
        }
        let mut published = now;
        match arrival {
            Arrival::Gossip if sent_ms.abs_diff((now - self.offset) as u64) <= TOLERANCE * 1000 => {
                self.index.note_gossip(now, id, number)
            }
            // It may be a replay of a session that the index has dropped. If it is new, a Have says so.
            Arrival::Gossip if self.index.forgotten.is_some() && !self.index.sessions.contains_key(&id) => {
                return false;
            }
            Arrival::Response(task) => {
                let Some(link) = self.links.get_mut(&task.peer) else { return false };
                let has_room = self.index.has_room_for(&id, number) || link.watch == Some(task.number);
                if let Some(want) = link.want.as_mut().filter(|want| want.number == task.number) {
                    let was_wanted = want.sessions.get_mut(&id).is_some_and(|numbers| numbers.remove(number));
                    want.has_progress |= was_wanted && has_room;
                }
                // Unlike gossip, it can be requested again, so it must not fill the buffer and force a gap. A response without progress is read to
                // its end, which shows what the peer lacks. Otherwise the same request would follow.
                if !has_room {
                    let canceled = link.want.take_if(|want| want.number == task.number && want.has_progress);
                    self.actions.extend(canceled.map(|want| Action::Cancel(want.number)));
                    return false;
                }
                if link.is_legacy && !self.index.sessions.get(&id).is_some_and(|it| it.is_measured) {
                    published = from_unix(now, self.offset, *sent_ms);
                    self.index.guess(now, id, number, from_unix(published, self.offset, id.session));
                }
            }
            Arrival::Gossip | Arrival::Payload => {}
        }
        if self.index.store.log.as_ref().is_some_and(|log| log.is_failing() && !log.has_capacity()) {
            self.index.vacate(&id, number);
            return false;
        }
        let slot = match payload {
            None => Slot::Ready(message.clone().into()),
            Some(payload) if payload.length > self.index.config.max_payload() as u64 => Slot::Declined,
            Some(_) => Slot::Incomplete,
        };
        let is_news = payload.is_none()
            && matches!(arrival, Arrival::Response(_) | Arrival::Payload)
            && self.index.store.takes(&id, number);
        let is_new = self.index.receive(now, published, (id, number), &message.envelope, slot);
        let Some(session) = self.index.sessions.get_mut(&id) else { return is_new };
        if matches!(arrival, Arrival::Gossip) {
            (session.gossiped_at, session.source) = (Some(now), *message.delivered_from.as_bytes());
        }
        // Logs behind members without one may have given this message up, or never heard of it.
        if is_new
            && is_news
            && self.was_at_border
            && session.timeline.time_of(number).is_some_and(|at| now - at > ms(timers::FAR_WAIT))
        {
            self.advertise_by(now + ms(timers::FAR_WAIT));
        }
        is_new
    }

    /// Whether the node has just joined. Until then, what gossip brings may already have come as history.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.now - ms(timers::HISTORY_WAIT) < self.index.window.met
    }

    /// Whether a message is from before the join.
    pub(crate) fn is_replayed(&self, id: &SessionId, number: u64) -> bool {
        self.index.sessions.get(id).is_some_and(|it| number < it.replay_end(&self.index.window))
    }

    /// No member had a payload. Those without a log were all asked.
    pub(crate) fn payload_failed(&mut self, id: SessionId, number: u64, source: PeerId) {
        probe::reached("payload_failed");
        self.index.vacate(&id, number);
        for (peer, link) in &mut self.links {
            let is_offered = link.is_legacy || link.offers.get(&id).is_some_and(|offer| offer.held.contains(number));
            if is_offered && (*peer == source || link.keeper.is_none()) {
                link.fail(self.now, id, &Ranges::of(number, number + 1));
            }
        }
        self.run_by(self.now);
    }

    pub(crate) fn want_ended(&mut self, task: TaskId, end: WantEnd) {
        let (now, is_complete) = (self.now, end == WantEnd::Complete);
        let Some(link) = self.links.get_mut(&task.peer) else { return };
        let Some(want) = link.want.take_if(|want| want.number == task.number) else { return };
        link.timeouts = if is_complete { 0 } else { link.timeouts + 1 };
        // What gossip did not bring, it does not pass on either, so the neighbors may be waiting for these Haves.
        if want.has_progress {
            self.index.changed.extend(want.sessions.keys());
            self.index.has_urgent_change = true;
        }
        if want.has_progress || end == WantEnd::Resumable {
            (link.strikes, link.retries) = (0, if link.is_legacy { 0 } else { link.retries });
        } else if !(is_complete && link.is_legacy || end == WantEnd::Slow) {
            link.want_at = now + ms(timers::WANT_BACKOFF.delay(link.strikes));
            link.strikes += 1;
        }
        for (id, numbers) in want.sessions.iter().filter(|(_, numbers)| !numbers.is_empty()) {
            if is_complete {
                link.fail(now, *id, numbers);
            }
        }
        self.run_by(now);
    }
}
