//! How a node leaves a topic: it sends what still waits, and says farewell.

use std::{task::Context, time::Duration};

use bytes::Bytes;
use futures_util::FutureExt;
use iroh_gossip::proto::{Command, topic::InEvent};

use super::{Member, Order, frame};
use crate::base::time::{Instant, Timer};

/// The farewell of a topic that was left goes on while the peers take something in this time.
const FAREWELL: Duration = Duration::from_secs(5);
/// The same if the node closes. A peer that answers at all has taken something by then. It gets more time for what was said last,
/// until it takes nothing for a while, but no more than [`FAREWELL`] or `close_timeout` in all.
const CLOSES: Duration = Duration::from_millis(500);
const TAKES_NOTHING: Duration = Duration::from_secs(1);

impl Member {
    /// Leaves the topic if the node closes or the last reader has gone. Returns whether it does so now.
    pub(crate) fn poll_leaving(&mut self, cx: &mut Context<'_>) -> bool {
        let mut moves = false;
        if self.closes.is_none() && self.closing.poll_unpin(cx).is_ready() {
            if self.leaving.is_none() {
                // Otherwise the streams that are handed back would come to this member again.
                self.common.topics.forget(&self.topic, self.auth.as_ref(), || false);
                self.leave();
            }
            self.leaving = Some(Timer::after(CLOSES));
            self.closes = Some((Instant::now(), self.acknowledged()));
            moves = true;
        }
        if self.leaving.is_none() && self.is_unread() {
            self.leave();
            moves = true;
        }
        moves
    }

    /// Whether the last reader has gone. From then on another member may open the topic.
    fn is_unread(&mut self) -> bool {
        if !self.readers.is_empty() {
            return false;
        }
        let (mut controls, waiting) = (Vec::new(), &mut self.orders.controls);
        let forgotten = self.common.topics.forget(&self.topic, self.auth.as_ref(), || {
            controls.extend(std::iter::from_fn(|| waiting.try_recv().ok()));
            controls.iter().any(|control| matches!(control, Order::Subscribe(..)))
        });
        if forgotten {
            self.leaving = Some(Timer::after(FAREWELL));
        }
        controls.into_iter().for_each(|control| self.control(control));
        forgotten
    }

    /// Sends the broadcasts that still wait, and the farewell.
    fn leave(&mut self) {
        self.leaving.get_or_insert_with(|| Timer::after(FAREWELL));
        self.orders.broadcasts.close();
        while let Ok(broadcast) = self.orders.broadcasts.try_recv() {
            self.broadcast(broadcast);
        }
        self.has_quit = true;
        // Peers that were asked to be neighbors may not have answered yet, and need a farewell too.
        for (_, link) in self.links.iter_mut().filter(|(peer, _)| !self.neighbors.contains(*peer)) {
            if link.has_begun() { link.send(Bytes::from_static(frame::GOES)) } else { link.reset() }
        }
        self.handle(InEvent::Command(Command::Quit));
        for peer in std::mem::take(&mut self.neighbors) {
            self.common.usage.remove(&peer);
        }
        let topics = &self.common.topics;
        for link in self.links.values_mut() {
            link.finish();
            link.take_incoming().into_iter().for_each(|incoming| topics.hand_over(incoming));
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
            let (now, unsent) = (self.acknowledged(), self.unsent());
            let more = match &mut self.closes {
                Some((since, taken)) if now > *taken && since.elapsed() < FAREWELL.max(self.common.close_timeout) => {
                    *taken = now;
                    TAKES_NOTHING
                }
                None if unsent < std::mem::replace(&mut self.unsent, unsent) => FAREWELL,
                _ => return true,
            };
            self.leaving = Some(Timer::after(more));
        }
    }

    fn unsent(&self) -> usize {
        self.links.values().map(|link| link.unsent()).sum()
    }

    /// How often the peers with a link have confirmed that something has come.
    fn acknowledged(&self) -> u64 {
        self.links.keys().map(|peer| self.common.peers.acknowledged(peer)).sum()
    }
}
