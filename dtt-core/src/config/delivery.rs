use std::time::Duration;

use iroh_base::EndpointId;

use super::{
    settings::settings,
    table::{Limits, choices},
};

/// A larger retransmission cache would delay responses.
const LOG: Limits = Limits::Size(0, 256 << 20);
/// The upper limit of `max_payload`.
pub(crate) const MAX_PAYLOAD: u64 = 64 << 20;
const PAYLOAD: Limits = Limits::Size(0, MAX_PAYLOAD);

choices! {
    /// What happens when a member is so slow that its neighbors cannot retain what it lacks.
    SlowMembers, by default Wait {
        /// Publishers get backpressure, and the member loses nothing.
        Wait = "wait",
        /// The others go on, and the member is told what it has missed.
        Skip = "skip",
    }
}

settings! {
    /// Message ordering, retransmission and history. Protocol version 1 has none of these.
    [PartialEq] DeliveryConfig, DeliveryConfigBuilder builds DeliveryConfig = std::convert::identity;
    Topic "delivery."
    copy {
        /// Whether each session's messages are delivered in the order of publication. If not, they are delivered on
        /// arrival.
        in_order: bool = "true";
        /// How long the node tries to recover a missing message before it reports it as missed. With `in_order`, that
        /// author's later messages wait meanwhile.
        gap_wait: Duration = "5s";
        /// The size in bytes of the retransmission cache, which holds recent messages for members that missed them. 0
        /// disables it.
        log_size: usize = "1MiB" within LOG;
        /// How long messages stay in the retransmission cache. Each session's last one stays longer if it fits, so that
        /// returning members detect gaps.
        log_age: Duration = "10min";
        /// The largest payload that this node publishes or fetches. Payloads too large for a gossip message are fetched
        /// from other members. 0 disables such payloads.
        max_payload: usize = "1MiB" within PAYLOAD;
        /// How many messages from before its join a node receives, if other members still have them.
        history: usize = "0" within Limits::Count(0, u32::MAX as u64);
        /// A joining node also receives messages up to this age.
        history_age: Duration = "0s";
        /// Without a history, a joining node still receives messages up to this age, marked as replayed. So programs
        /// that start together do not miss each other's first messages.
        recent: Duration = "3s";
        /// Whether this member is a leaf, such as a sensor or a short-lived job. Without a log or a history, a leaf gets no messages
        /// of others until it subscribes. A leaf confirms no messages, and is no keeper even if it has a log.
        publish_only: bool = "false";
        /// What this node does when a neighbor is further behind than it can retain messages for: `wait` for it, or `skip` them, which
        /// the neighbor reports as missed.
        slow_members: SlowMembers = "wait";
        /// Whether small messages that wait together share one signature, which makes bursts several times faster. No message waits for
        /// another one. Turn it off for members of 0.1.12 on weak links, to whom such a message is up to 161 bytes larger.
        batch_signatures: bool = "true";
        /// Whether closing a topic without a log waits until another member has acknowledged the newest message and write, and fails
        /// otherwise. Turn it off where a loss does not matter, as in a chat room with nobody in it.
        confirm_on_close: bool = "true", since "0.2.0";
    }
    lend {
        /// The ids of up to 8 keepers on which the program depends. `HistoryEnd`, `sync` and `values` then wait until one of these
        /// keepers has answered, and `sync` until one has stored this node's messages and values. Give such a keeper a lasting key.
        keepers: Vec<EndpointId> = "none";
    }
}
