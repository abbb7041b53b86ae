//! Protocol version 1, that of the crate `distributed-topic-tracker`: plain gossip, without authors, order or recovery.

mod keys;

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::BoxStream};
use iroh_gossip::{api, proto::Scope};

use crate::{
    base::error::Result,
    delivery::Accepted,
    events::Event,
    gossip::{Membership, OnSent, TopicSender, frame::max_content},
    topic::{Inbound, NodeServices, Outbound, Parts, Stack, Version},
    wire::TopicKeys,
};

impl Version for TopicKeys {
    fn open<'a>(&'a self, parts: &'a Parts, node: NodeServices) -> BoxFuture<'a, Result<Stack>> {
        Box::pin(async move {
            let policy = parts.discovery.context.config.address_hints();
            let (sender, events) = node.gossip.subscribe((*self.topic_id()).into(), policy, None)?;
            Ok(plain_stack(parts, Arc::new(sender), events.boxed(), node.gossip.max_message_size()))
        })
    }
}

pub(super) fn plain_stack(
    parts: &Parts,
    sender: Arc<dyn TopicSender>,
    events: BoxStream<'static, api::Event>,
    max_message_size: usize,
) -> Stack {
    let plain = Plain { membership: parts.membership.clone(), max_size: max_content(max_message_size) };
    Stack { sender, events, outbound: Arc::new(plain.clone()), inbound: Box::new(plain) }
}

#[derive(Debug, Clone)]
struct Plain {
    membership: Arc<Membership>,
    max_size: usize,
}

impl Outbound for Plain {
    fn max_size(&self, _: Scope) -> usize {
        self.max_size
    }

    fn publish(&self, content: Bytes, scope: Scope, on_sent: OnSent) -> BoxFuture<'_, Result<Accepted>> {
        async move {
            self.membership.sender()?.broadcast(content.clone(), scope).await?;
            on_sent(content);
            Ok(Accepted::Published(0, 0))
        }
        .boxed()
    }
}

impl Inbound for Plain {
    fn receive(&mut self, message: api::Message, batch: &mut Vec<Event>) -> Option<Bytes> {
        let content = message.content.clone();
        batch.push(Event::Received(message.into()));
        Some(content)
    }
}
