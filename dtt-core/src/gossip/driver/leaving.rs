//! Leaving a topic: the driver drains its queues, and sends `Disconnect`.

use std::task::Context;

use bytes::Bytes;
use futures_util::FutureExt;
use iroh_gossip::proto::{Command, topic::InEvent};

use super::{GossipDriver, Instruction, frame};
use crate::{
    base::time::{Instant, Timer},
    gossip::timers,
};

impl GossipDriver {
    /// Leaves the topic if the node closes or the last reader has gone. Returns whether it does so now.
    pub(super) fn poll_leaving(&mut self, cx: &mut Context<'_>) -> bool {
        let mut progressed = false;
        if self.closes.is_none() && self.closing.poll_unpin(cx).is_ready() {
            if self.leaving.is_none() {
                // Otherwise the streams that are handed back would come to this driver again.
                self.common.topics.forget(&self.topic, &self.access, || false);
                self.leave();
            }
            self.leaving = Some(Timer::after(timers::CLOSE_ACK_TIMEOUT));
            self.closes = Some((Instant::now(), self.acknowledged()));
            progressed = true;
        }
        if self.leaving.is_none() && self.is_unread() {
            self.leave();
            progressed = true;
        }
        progressed
    }

    /// Whether the last reader has gone. From then on another driver may open the topic.
    fn is_unread(&mut self) -> bool {
        if !self.readers.is_empty() {
            return false;
        }

        let mut controls = Vec::new();
        let waiting = &mut self.inbox.controls;
        let forgotten = self.common.topics.forget(&self.topic, &self.access, || {
            controls.extend(std::iter::from_fn(|| waiting.try_recv().ok()));
            controls.iter().any(|control| matches!(control, Instruction::Subscribe(..)))
        });
        if forgotten {
            self.leaving = Some(Timer::after(timers::LEAVE_IDLE_TIMEOUT));
        }

        for control in controls {
            self.control(control);
        }
        forgotten
    }

    /// Sends the broadcasts that still wait, and the `Disconnect`.
    fn leave(&mut self) {
        self.leaving.get_or_insert_with(|| Timer::after(timers::LEAVE_IDLE_TIMEOUT));
        self.inbox.broadcasts.close();
        while let Ok(broadcast) = self.inbox.broadcasts.try_recv() {
            self.broadcast(broadcast);
        }

        self.has_quit = true;
        // A `Join` in it would make a new neighbor.
        self.batch = Default::default();
        // Peers that were asked to be neighbors may not have answered yet, and need a `Disconnect` too.
        for (_, link) in self.links.iter_mut().filter(|(peer, _)| !self.neighbors.contains(*peer)) {
            if link.has_begun() { link.send(Bytes::from_static(frame::DISCONNECT_LEAVING)) } else { link.reset() }
        }
        self.handle(InEvent::Command(Command::Quit));
        for peer in std::mem::take(&mut self.neighbors) {
            self.common.usage.remove(&peer);
        }

        let topics = &self.common.topics;
        for link in self.links.values_mut() {
            link.is_leaving = true;
            link.finish();
            for incoming in link.take_incoming() {
                topics.dispatch(incoming);
            }
        }
        self.unsent = self.unsent();
    }

    /// Whether all has been sent, or the time for it is over.
    pub(crate) fn has_left(&mut self, cx: &mut Context<'_>) -> bool {
        loop {
            let Some(limit) = &mut self.leaving else { return false };
            if self.links.is_empty() {
                return true;
            }
            if limit.poll_unpin(cx).is_pending() {
                return false;
            }

            let acknowledged = self.acknowledged();
            let unsent = self.unsent();
            let more = match &mut self.closes {
                Some((since, taken))
                    if acknowledged > *taken
                        && since.elapsed() < timers::LEAVE_IDLE_TIMEOUT.max(self.common.close_timeout) =>
                {
                    *taken = acknowledged;
                    timers::CLOSE_IDLE_TIMEOUT
                }
                None if unsent < std::mem::replace(&mut self.unsent, unsent) => timers::LEAVE_IDLE_TIMEOUT,
                _ => return true,
            };
            self.leaving = Some(Timer::after(more));
        }
    }

    fn unsent(&self) -> usize {
        self.links.values().map(|link| link.unsent()).sum()
    }

    /// The number of acknowledgments received from all linked peers.
    fn acknowledged(&self) -> u64 {
        self.links.iter().map(|(peer, _)| self.common.peers.acknowledged(peer)).sum()
    }
}
