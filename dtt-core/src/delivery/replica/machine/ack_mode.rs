//! Asks the peers for prompt acknowledgments while the program waits for them.
//!
//! A request for each message would double a sensor's packets. So the mode stays until the program publishes twice without waiting.

use super::Replica;
use crate::{
    delivery::replica::{
        io::{Action, TaskId},
        links::Link,
    },
    wire::v2::replication::{AckMode, WatchRequest},
};

impl Replica {
    /// A call waits for the acknowledgments of messages, or would have if they had not come.
    pub(super) fn note_wait(&mut self) {
        self.has_unawaited_message = false;
        let knows_keeper = self.directory.unsuspected().next().is_some() || self.links.any_active(Link::is_keeper);
        self.ack_mode = if knows_keeper { AckMode::PromptIfKeeper } else { AckMode::Prompt };
    }

    pub(super) fn note_publication(&mut self) {
        let was_unawaited = std::mem::replace(&mut self.has_unawaited_message, true);
        if was_unawaited && self.ack_mode != AckMode::Batched && !self.awaits_acks() {
            self.ack_mode = AckMode::Batched;
            self.send_ack_mode();
        }
    }

    fn awaits_acks(&self) -> bool {
        !self.confirms.is_empty() || self.syncs.values().any(|sync| !sync.unstored.is_empty())
    }

    /// Sends the mode to each peer for which it makes a difference.
    pub(super) fn send_ack_mode(&mut self) {
        if self.awaits_acks() {
            self.note_wait();
        }
        for (peer, link) in self.links.by_peer.active_mut() {
            if !link.is_reconciled() || link.is_leaf() {
                continue;
            }
            let is_keeper = link.is_keeper();
            let Some(watch) = link.watch_mut() else { continue };
            let is_prompt = self.ack_mode.is_prompt_for(is_keeper);
            if watch.ack_mode.is_prompt_for(is_keeper) != is_prompt {
                watch.ack_mode = self.ack_mode;
                let task = TaskId { peer: *peer, number: watch.number };
                self.actions.push_back(Action::Request(task, WatchRequest::SetAckMode(self.ack_mode)));
            }
        }
    }
}
