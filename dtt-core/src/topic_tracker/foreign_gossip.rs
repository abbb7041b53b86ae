//! A topic on iroh-gossip's own layer, which the program brings. It speaks version 1.

use std::{collections::HashSet, future::ready, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, future::BoxFuture};
use iroh::EndpointId;
use iroh_gossip::{
    api::{ApiError, GossipSender, JoinOptions},
    net::Gossip,
    proto::{Scope, TopicId},
};

use super::v1::plain_stack;
use crate::{
    base::{
        error::{Error, Result},
        time::timeout,
    },
    gossip::TopicSender,
    topic::{Parts, Stack},
};

/// Events that may wait for the topic's driver. The layer overwrites those that are not taken in time.
const EVENT_CAPACITY: usize = 4096;
/// How long the layer may take to name the present neighbors.
const RESYNC_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn subscribe(gossip: Gossip, parts: &Parts) -> Result<Stack> {
    let topic = (*parts.discovery.context.topic_id()).into();
    let max_message_size = gossip.max_message_size();
    let options = JoinOptions { bootstrap: Default::default(), subscription_capacity: EVENT_CAPACITY };
    let (sender, events) = gossip.subscribe_with_opts(topic, options).await.map_err(failed)?.split();

    let log = |error: &_| tracing::warn!(target: "dtt::topic", %error, "the gossip layer ended the topic");
    let events = events.inspect_err(log).scan((), |(), event| ready(event.ok())).boxed();
    Ok(plain_stack(parts, Arc::new(Foreign { gossip, topic, sender }), events, max_message_size))
}

#[derive(Debug)]
struct Foreign {
    gossip: Gossip,
    topic: TopicId,
    sender: GossipSender,
}

impl TopicSender for Foreign {
    fn broadcast(&self, content: Bytes, scope: Scope) -> BoxFuture<'_, Result<()>> {
        match scope {
            Scope::Swarm => self.sender.broadcast(content).map_err(failed).boxed(),
            Scope::Neighbors => self.sender.broadcast_neighbors(content).map_err(failed).boxed(),
        }
    }

    fn join(&self, peers: Vec<EndpointId>) -> BoxFuture<'_, Result<()>> {
        self.sender.join_peers(peers).map_err(failed).boxed()
    }

    fn has_backpressure(&self) -> bool {
        false
    }

    fn resync(&self) -> BoxFuture<'static, Option<HashSet<EndpointId>>> {
        let log = |error: &Error| tracing::debug!(target: "dtt::topic", %error, "the gossip layer did not name the neighbors");
        neighbors(self.gossip.clone(), self.topic).inspect_err(log).map(Result::ok).boxed()
    }
}

/// A second subscription begins with the present neighbors.
async fn neighbors(gossip: Gossip, topic: TopicId) -> Result<HashSet<EndpointId>> {
    let mut topic = gossip.subscribe(topic, Vec::new()).await.map_err(failed)?;
    let mut event = timeout(RESYNC_TIMEOUT, topic.next())
        .await
        .or(Err(Error::Timeout { what: "resync", after: RESYNC_TIMEOUT }))?;
    while let Some(Ok(_)) = event {
        event = topic.next().now_or_never().flatten();
    }
    Ok(topic.neighbors().collect())
}

fn failed(error: ApiError) -> Error {
    Error::Gossip(error.to_string())
}
