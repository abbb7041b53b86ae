//! References to topics that do not keep them alive.

use std::sync::{Arc, Weak};

use super::{Inner, Topic};

/// A reference to a topic that does not keep it alive.
#[derive(Debug, Clone)]
pub(crate) struct WeakTopic(Weak<Inner>);

impl WeakTopic {
    pub(crate) fn upgrade(&self) -> Option<Topic> {
        let inner = self.0.upgrade()?;
        Some(Topic { inner, first: Arc::default() }).filter(|topic| !topic.has_ended())
    }
}

impl Topic {
    pub(crate) fn downgrade(&self) -> WeakTopic {
        WeakTopic(Arc::downgrade(&self.inner))
    }
}
