//! How a program publishes, and how large a message may be.

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use iroh_gossip::proto::Scope;

use super::{Topic, in_time};
use crate::{
    base::error::{Error, Result},
    delivery::Accepted,
    topic::send_order,
};

impl Topic {
    /// Publishes a message to all other members.
    ///
    /// It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot
    /// keep up. To learn that the message has arrived, publish it with [`Topic::post`] instead, and call
    /// [`Topic::confirm`].
    ///
    /// It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
    /// holds it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins
    /// within `delivery.recent` (3 s).
    ///
    /// Subscribers get an author's messages once and in order. A stored message survives a crash of the process, and
    /// after [`Topic::flush`] a loss of power. Without a log, [`Topic::close`] waits until a member has the newest message.
    ///
    /// # Errors
    ///
    /// - `TooLarge`: the content exceeds [`Topic::max_message_size`].
    /// - `Timeout`: the message was not queued within `timeouts.broadcast_timeout` (5 s). The neighbors or the disk are
    ///   too slow, or the node is suspended.
    /// - `Refused`: the topic is managed, and this node may not write.
    /// - `System`: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
    /// - `Closed`: the topic is closed.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # use dtt_core::*;
    /// # let testnet = Testnet::new()?;
    /// # let alice = Node::spawn(testnet.node_config()).await?;
    /// # let bob = Node::spawn(testnet.node_config()).await?;
    /// let hers = alice.join("home", "our secret", JoinOptions::default()).await?;
    /// let his = bob.join("home", "our secret", JoinOptions::default()).await?;
    ///
    /// hers.broadcast("door open").await?;
    ///
    /// let mut events = his.subscribe();
    /// while let Some(event) = events.next().await {
    ///     if let Event::Received(message) = event {
    ///         assert_eq!(message.content, "door open");
    ///         break;
    ///     }
    /// }
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # Ok(()) }
    /// ```
    pub async fn broadcast(&self, content: impl Into<Bytes>) -> Result<()> {
        let limit = self.context().config.timeouts().broadcast_timeout();
        self.send("broadcast", limit, content.into(), Scope::Swarm).await?;
        Ok(())
    }

    /// Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and
    /// 4,057 on a topic of protocol version 1. Otherwise this is like [`Topic::broadcast`].
    pub async fn broadcast_neighbors(&self, content: impl Into<Bytes>) -> Result<()> {
        let limit = self.context().config.timeouts().broadcast_neighbors_timeout();
        self.send("broadcast_neighbors", limit, content.into(), Scope::Neighbors).await?;
        Ok(())
    }

    /// Not for programs: runs `send` after the broadcasts that were begun before this call, whenever the result is first polled.
    #[doc(hidden)]
    pub fn send_in_order<T, F: Future<Output = Result<T>>, S: FnOnce(Self) -> F>(
        &self,
        send: S,
    ) -> impl Future<Output = F::Output> + use<T, F, S> {
        self.inner.send_order.broadcasts.enqueue(send(self.clone()))
    }

    /// Hands a message to the gossip layer when that has capacity. Returns the message's session and number.
    pub(super) async fn send(
        &self,
        what: &'static str,
        limit: Duration,
        content: Bytes,
        scope: Scope,
    ) -> Result<(u64, u64)> {
        match in_time(what, limit, pin!(self.accept(content, scope))).await? {
            Accepted::Published(session, number) => Ok((session, number)),
            // Another call may publish the message at any moment, so no timeout may say that nothing was sent.
            Accepted::Gathered(gathered) => {
                send_order::end_turn();
                let publisher = &self.v2_features()?.publisher;
                if self.inner.send_order.broadcasts.has_calls() || publisher.expects_more_calls() {
                    tokio::task::yield_now().await;
                }
                publisher.finish(gathered)
            }
        }
    }

    async fn accept(&self, content: Bytes, scope: Scope) -> Result<Accepted> {
        let size = content.len();
        let limit = self.inner.outbound.max_size(scope);
        if size > limit {
            return Err(Error::TooLarge { size, limit });
        }

        self.inner.send_order.broadcasts.run_unordered(Box::pin(self.clone().publish(content, scope))).await
    }

    async fn publish(self, content: Bytes, scope: Scope) -> Result<Accepted> {
        let parts = &self.inner.parts;
        self.resumed().await?;
        if let Some(access) = self.own_access() {
            access.ensure_writer(self.context().config.timeouts().broadcast_timeout() / 2).await?;
        }
        parts.membership.ensure_open()?;
        if let Some(features) = self.inner.outbound.features().filter(|_| scope == Scope::Swarm) {
            features.ensure_unsealed()?;
        }

        let samples = parts.discovery.samples.clone();
        let on_sent = move |sent| {
            if scope == Scope::Swarm {
                samples.note_sent(sent);
            }
        };
        let accepted = self.inner.outbound.publish(content, scope, Box::new(on_sent)).await?;
        // A gathered message may still fail, so the publisher counts that one.
        if matches!(accepted, Accepted::Published(..)) {
            parts.counters.sent.add(1);
        }
        Ok(accepted)
    }

    /// The most bytes that [`Topic::broadcast`] takes: `delivery.max_payload`, which is 1 MiB by default. On a topic of
    /// protocol version 1 it is what one gossip message carries: 4,057 bytes by default.
    pub fn max_message_size(&self) -> usize {
        self.inner.outbound.max_size(Scope::Swarm)
    }

    /// The most bytes that one gossip message carries. With gossip's default message size of 4,096 bytes, that is 3,935
    /// bytes, and 3,999 bytes without a signature.
    ///
    /// Not for programs: the C library refuses what is longer before it looks at the bytes.
    #[doc(hidden)]
    pub fn room(&self) -> usize {
        self.inner.outbound.max_size(Scope::Neighbors)
    }
}
