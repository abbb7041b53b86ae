//! Tells what a disk really holds: another process reads a copy of it, on a network of its own.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{
    Event, JoinOptions, LogConfig, Node, SecretKey, Testnet, Ticket, TopicConfig, Value, simulation::run_on,
};
use futures_util::StreamExt;

use super::{Disk, Network, Process};

/// The messages and gaps of the log at this path, its values, and the statistic `value_bytes`.
pub(crate) fn read_log(
    copy: Disk,
    path: PathBuf,
    ticket: Ticket,
) -> impl Future<Output = dtt_core::Result<(Vec<Event>, Vec<Value>, u64)>> + use<> {
    let copy = Arc::new(Mutex::new(copy));
    let process = Process::new(0, Network::new(Duration::from_millis(1)), copy, Arc::default());
    // The member's own key may have been removed from the topic.
    let key = SecretKey::from_bytes(&[1; 32]);
    run_on(process, async move {
        let node = Node::spawn(Testnet::node_config_for(&["127.0.0.1:1".into()]).secret_key(key).build()).await?;
        let config = TopicConfig::builder().log(LogConfig::builder().path(Some(path)).build()).build();
        let topic = node.join_ticket(&ticket, JoinOptions::default().config(config)).await?;
        let events = topic.stored_after(0)?.collect().await;
        let values = topic.local_values("#")?.into_values().collect();
        let bytes = topic.stats().value_bytes;
        // This node only reads a copy of the disk.
        let _ = node.close().await;
        Ok((events, values, bytes))
    })
}
