//! What every topic has, whatever its version.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::{
    base::error::Result,
    discovery::{Context, Discovery},
    events::{HistoryLimits, Subscribers},
    gossip::Membership,
    stats::TopicCounters,
};

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Parts {
    pub(crate) discovery: Arc<Discovery>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) subscribers: Arc<Subscribers>,
    pub(crate) counters: Arc<TopicCounters>,
    /// Ends the topic's tasks.
    pub(crate) token: CancellationToken,
    pub(crate) span: tracing::Span,
}

impl Parts {
    pub(crate) fn new(mut context: Context, token: CancellationToken) -> Result<Self> {
        context.config.validate()?;
        // A ticket, a topic id and the API of distributed-topic-tracker decide the version, whatever the option says.
        context.config = context.config.speaking(context.keys.protocol());

        let id = data_encoding::HEXLOWER.encode(&context.topic_id().hash()[..5]);
        let membership = Arc::new(Membership::default());
        let counters = Arc::new(TopicCounters::new());
        Ok(Self {
            subscribers: Subscribers::new(
                context.config.event_capacity(),
                HistoryLimits::of(&context.config, context.keys.protocol()),
                membership.clone(),
                context.duplicate_key().cloned(),
            )
            .into(),
            discovery: Discovery::new(context, membership.clone(), counters.clone()).into(),
            membership,
            counters,
            token,
            span: tracing::debug_span!(target: "dtt::topic", "topic", %id),
        })
    }
}
