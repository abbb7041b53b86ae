//! Runs PlumTree and executes its outputs.

use std::time::Duration;

use bytes::Bytes;
use iroh::EndpointId;
use iroh_gossip::{api, proto};

use super::{Due, GossipDriver, frame};
use crate::{
    base::{sync::Unpoisoned, time::Instant},
    gossip::{
        channel::{Broadcast, Content, OnPush},
        plumtree::{Gossip, Message, Output, Plumtree},
    },
};

impl GossipDriver {
    pub(crate) fn broadcast(&mut self, Broadcast { content, scope, on_push, .. }: Broadcast) {
        let content = match content {
            Content::Ready(content) => Some(content),
            Content::Deferred(make) => make(),
        };
        let Some(content) = content else { return };
        self.broadcasts += 1;
        self.step_tree(on_push.as_ref(), |tree, now, out| match scope {
            proto::Scope::Swarm => tree.broadcast(now, content, out),
            proto::Scope::Neighbors => tree.broadcast_neighbors(content, out),
        });
    }

    pub(super) fn step_tree(
        &mut self,
        on_push: Option<&OnPush>,
        step: impl FnOnce(&mut Plumtree<EndpointId>, Duration, &mut Vec<Output<EndpointId>>),
    ) {
        let mut outputs = Vec::new();
        step(&mut self.tree, self.begin.elapsed(), &mut outputs);
        for output in outputs {
            match output {
                // The links end after the `Disconnect`, and another message would open them again.
                Output::Send(..) if self.has_quit => {}
                Output::Send(to, message) => self.send_tree(to, message, on_push),
                Output::Deliver(delivered_from, Gossip { content, scope, .. }) => {
                    let message = api::Message { content, scope: frame::delivery_scope(scope), delivered_from };
                    self.readers.publish(&api::Event::Received(message));
                }
            }
        }
        if let Some(at) = self.tree.next_deadline().filter(|at| self.tree_wakes.is_none_or(|wakes| *at < wakes)) {
            self.tree_wakes = Some(at);
            self.timers.insert(self.begin + at, Due::Tree);
        }
    }

    /// Lets delivery know whether a neighbor is in the middle of a pushed payload.
    pub(super) fn note_arriving(&mut self, peer: EndpointId) {
        let interrupted = self.links.get_mut(&peer).and_then(|link| link.interrupted.take());
        if let Some(content) = interrupted.as_ref().and_then(frame::pushed_content) {
            self.note_unused_push(content);
        }

        let Some(partial) = self.links.get_mut(&peer).and_then(|link| link.take_partial_frame()) else { return };
        let message = frame::pushed_message(partial).filter(|_| self.neighbors.contains(&peer));
        self.inbox.neighborhood.send_if_modified(|it| {
            match message {
                Some((id, number)) => it.arriving.insert(peer, (id, number, Instant::now())),
                None => it.arriving.remove(&peer),
            };
            false
        });
    }

    pub(super) fn note_unused_push(&self, content: Bytes) {
        self.inbox.neighborhood.send_modify(|it| *it.unused_push.lock().unpoisoned() = Some(content));
    }

    fn send_tree(&mut self, to: EndpointId, message: Message, on_push: Option<&OnPush>) {
        // A neighbor that lags fetches the payload when it is back, and until then its author keeps it.
        let message = if self.link(to).skips() { message.without_payload() } else { message };
        if let (Message::Push(_), Some(on_push)) = (&message, on_push) {
            on_push(to);
        }
        self.send(to, &frame::Message::Tree(message));
    }
}
