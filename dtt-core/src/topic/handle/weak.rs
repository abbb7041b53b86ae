//! References to topics that do not keep them alive.

use std::sync::{Arc, Weak};

use super::{Inner, Topic};
use crate::{peers::StreamAuth, topic::closer::CloseNotice};

/// A reference to a topic that does not keep it alive.
#[derive(Debug, Clone)]
pub(crate) struct WeakTopic(Weak<Inner>);

impl WeakTopic {
    /// The authenticator of a version 2 topic that is open.
    pub(crate) fn stream_auth(&self) -> Option<StreamAuth> {
        let topic = self.upgrade().filter(|topic| !topic.is_closing())?;
        Some(topic.inner.outbound.features()?.control.auth.clone())
    }

    pub(crate) fn upgrade(&self) -> Option<Topic> {
        self.upgrade_for_sync().filter(|topic| !topic.has_ended())
    }

    /// Also returns a topic that has closed by itself, until the program closes or drops it.
    pub(crate) fn upgrade_for_sync(&self) -> Option<Topic> {
        let topic = Topic { inner: self.0.upgrade()?, first: Arc::default() };
        (!topic.has_ended() || topic.inner.closer.notice() != CloseNotice::Requested).then_some(topic)
    }
}

impl Topic {
    pub(crate) fn downgrade(&self) -> WeakTopic {
        WeakTopic(Arc::downgrade(&self.inner))
    }
}
