//! What the languages add to closing. The engine's `begin_close` owns the deadline of a topic and of a node, and a language waits only
//! for its own callbacks, in the time that is left.

use std::time::Duration;

use dtt_core::Topic;

/// How long a call that ends a queue or a subscription waits for its callback. Neither has a node whose `close_timeout` could apply.
pub const CALLBACK_LIMIT: Duration = Duration::from_millis(1900);

/// Deletes a topic's log and closes the topic. From the first poll on, both happen even if the caller stops waiting.
pub async fn delete_log(topic: Topic) -> dtt_core::Result<()> {
    let deleting = tokio::spawn(async move { topic.delete_log().await });
    deleting.await.unwrap_or_else(|failure| Err(dtt_core::Error::System(format!("deleting the log: {failure}"))))
}
