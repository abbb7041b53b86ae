//! How a node flushes the logs of its topics.

use futures_util::future::join_all;

use super::Node;
use crate::{
    base::error::{Error, Result},
    topic::Topic,
};

impl Node {
    /// [`Topic::flush`] for each open topic that has a log. Fails with `SYSTEM` if the disk does not take one of them.
    pub async fn flush(&self) -> Result<()> {
        let topics = self.inner.open_topics().await;
        let mut flushed = join_all(topics.iter().map(Topic::flush)).await.into_iter();
        // Other errors say that a topic has no log, or has deleted it.
        flushed.find(|flushed| matches!(flushed, Err(Error::System(_)))).unwrap_or(Ok(()))
    }
}
