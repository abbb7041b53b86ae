//! How a program publishes, and how large a message may be.

use std::pin::pin;

use bytes::Bytes;
use iroh_gossip::proto::Scope;

use super::{Topic, in_time};
use crate::base::error::{Error, Result};

impl Topic {
    /// Sends a message to the whole swarm. It takes at most [`Topic::max_message_size`] bytes.
    ///
    /// Members receive it in order, each once. If gossip loses it, they fetch it from each other, and a member that comes
    /// later can do the same (`delivery.log_size`, `delivery.history`). A content of more than 128 KiB is
    /// fetched by the members, too.
    ///
    /// With a log, the message survives the death of the process once this has returned, and a loss of power after
    /// [`Topic::flush`]. The call waits for a slow disk, and fails with `SYSTEM` if the disk is full. Then nothing was sent.
    ///
    /// On a topic of protocol version 1, there is none of that. Without neighbors a message goes nowhere, and a payload that
    /// was sent within about 90 s before is dropped as a duplicate.
    ///
    /// The call waits until the gossip layer takes the message, and the gossip layer waits for the neighbors. So a
    /// caller that sends in a loop is slowed down to what its neighbors take, and no message is lost on the way to a
    /// reader that keeps up. The call fails if the gossip layer does not take the message within `broadcast_timeout`.
    /// On a gossip layer that the program brings ([`crate::AutoDiscoveryGossip`]), a receiver may lose messages that
    /// come faster than the machine can handle. [`crate::Event::Lagged`] tells the receiver.
    pub async fn broadcast(&self, content: impl Into<Bytes>) -> Result<()> {
        let limit = self.context().config.timeouts().broadcast_timeout();
        in_time("broadcast", limit, pin!(self.send(content.into(), Scope::Swarm))).await?;
        Ok(())
    }

    /// Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and
    /// 4,057 on a topic of protocol version 1. Otherwise this is like [`Topic::broadcast`].
    pub async fn broadcast_neighbors(&self, content: impl Into<Bytes>) -> Result<()> {
        let limit = self.context().config.timeouts().broadcast_neighbors_timeout();
        in_time("broadcast_neighbors", limit, pin!(self.send(content.into(), Scope::Neighbors))).await?;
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
    pub(super) async fn send(&self, content: Bytes, scope: Scope) -> Result<(u64, u64)> {
        let size = content.len();
        let limit = self.inner.outbound.max_size(scope);
        if size > limit {
            return Err(Error::TooLarge { size, limit });
        }

        self.inner.send_order.broadcasts.run_unordered(Box::pin(self.clone().publish(content, scope))).await
    }

    async fn publish(self, content: Bytes, scope: Scope) -> Result<(u64, u64)> {
        let parts = &self.inner.parts;
        self.resumed().await?;
        if let Some(access) = self.own_access() {
            access.ensure_writer(self.context().config.timeouts().broadcast_timeout() / 2).await?;
        }
        parts.membership.ensure_open()?;
        let (sent, id) = self.inner.outbound.publish(content, scope).await?;
        parts.counters.sent.add(1);
        if scope == Scope::Swarm {
            parts.discovery.samples.note_sent(sent);
        }
        Ok(id)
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
