//! The discovery of one topic, as its handles and its driver share it.

use std::{sync::Arc, time::Duration};

use iroh::EndpointAddr;
use tokio_util::sync::CancellationToken;

use super::{
    clock_skew::ClockSkew,
    context::Context,
    environment::Machine,
    isolation::{Evidence, explain_isolation},
    joins::Joins,
    samples::Samples,
    search::Search,
};
use crate::{
    base::{
        error::{Error, Result},
        task,
        time::{Instant, sleep, timeout},
    },
    gossip::Membership,
    stats::{FoundBy, TopicCounters},
    transport::duplicate_key::DuplicateKey,
};

pub(crate) struct Discovery {
    pub(crate) context: Context,
    pub(crate) samples: Samples,
    pub(super) membership: Arc<Membership>,
    pub(super) counters: Arc<TopicCounters>,
    pub(super) search: Search,
    pub(super) joins: Joins,
    clock_skew: Arc<ClockSkew>,
}

impl Discovery {
    pub(crate) fn new(context: Context, membership: Arc<Membership>, counters: Arc<TopicCounters>) -> Self {
        Self {
            context,
            samples: Samples::default(),
            joins: Joins::new(membership.clone()),
            membership,
            counters,
            search: Search::default(),
            clock_skew: Arc::default(),
        }
    }

    /// Joins peers that the program names. Unanswered joins are repeated until `token` is canceled.
    pub(crate) async fn join_peers(
        self: &Arc<Self>,
        peers: Vec<EndpointAddr>,
        token: &CancellationToken,
    ) -> Result<()> {
        let mut ids = Vec::new();
        for peer in peers {
            ids.push(peer.id);
            self.context.clear_backoff(&peer.id);
            if !self.membership.has_neighbor(&peer.id) {
                self.context.known_peers.give(peer.clone());
            }
            if let Some(addresses) = self.context.addresses.as_ref().filter(|_| !peer.is_empty()) {
                addresses.add(peer);
            }
        }
        let sender = self.membership.sender()?;
        for peer in &ids {
            self.joins.note_found(*peer, FoundBy::Given);
            if let Some(rest) =
                self.context.connector.as_ref().and_then(|connector| connector.supervise(*peer, self, false))
            {
                task::spawn(token.clone().run_until_cancelled_owned(rest));
            }
        }
        sender.join(ids).await
    }

    /// Waits for `joined`, and gathers evidence meanwhile. After `limit`, the error says why there is no neighbor.
    pub(crate) async fn explain_timeout(
        self: &Arc<Self>,
        limit: Duration,
        joined: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let (since, context) = (Instant::now(), &self.context);
        let _look = self.clock_skew.scan(limit, self.clone(), context.me(), &context.dht, &context.keys);
        let mut fault = None;
        let probe = async {
            // By then a relay that works is connected, and is not probed.
            sleep(limit / 2).await;
            if let Some(addresses) = context.addresses.as_ref().filter(|_| !context.mode.is_paused()) {
                fault = Box::pin(addresses.endpoint().relay_fault()).await;
            }
            std::future::pending().await
        };
        let joined = tokio::select! {
            biased;
            joined = timeout(limit, joined) => joined,
            never = probe => never,
        };
        if let Ok(joined) = joined {
            return joined;
        }
        let stats = self.counters.snapshot();
        let clock = if stats.joined == 0 { self.clock_skew.describe_skew() } else { None };
        let bootstrap = context.config.dht_config().bootstrap().as_deref();
        let why = explain_isolation(&Evidence {
            stats,
            clock,
            search: self.search.summary(),
            near: context.nearby.as_ref().map(|_| self.search.near()),
            machine: Machine::now(context.addresses.as_ref(), bootstrap, context.dht.outside(), fault).await,
            paused: context.mode.is_paused(),
            key_in_use: context.duplicate_key().is_some_and(DuplicateKey::is_in_use),
            dht_answers: context.dht.answers(since.elapsed()),
            trouble: context.dht.trouble(),
            has_accents: context.has_accents,
        });
        Err(Error::NotJoined { after: limit, why })
    }
}
