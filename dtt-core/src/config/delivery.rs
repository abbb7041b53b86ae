use std::time::Duration;

use super::{settings::settings, table::Limits};

/// A larger retransmission cache would delay responses.
const LOG: Limits = Limits::Size(0, 256 << 20);
/// The upper limit of `max_payload`.
pub(crate) const MAX_PAYLOAD: u64 = 64 << 20;
const PAYLOAD: Limits = Limits::Size(0, MAX_PAYLOAD);

settings! {
    /// In which order messages are delivered, and what is kept for others. Topics of version 1 have none of this.
    [PartialEq] DeliveryConfig, DeliveryConfigBuilder builds DeliveryConfig = std::convert::identity;
    Topic "delivery."
    copy {
        /// Whether the messages of one author come in the order in which they were sent. If not, each message comes as soon as it
        /// is there.
        in_order: bool = "true";
        /// How long the node looks for a missing message before it tells the program that the message is missed. Meanwhile, later
        /// messages of the same author wait, if `in_order` is on.
        gap_wait: Duration = "5s";
        /// Bytes of the last messages that the node keeps for members who missed them. 0 keeps none.
        log_size: usize = "1MiB" within LOG;
        /// How long the node keeps these messages. It keeps the last one of each author for longer, if there is room. That one
        /// tells members who were away that they have missed something.
        log_age: Duration = "10min";
        /// The largest payload that this node sends or fetches. A payload that does not fit into a gossip message is fetched from
        /// other members. 0 sends and fetches none.
        max_payload: usize = "1MiB" within PAYLOAD;
        /// How many of the last messages a node receives that were sent before it joined, as far as other members still have
        /// them.
        history: usize = "0" within Limits::Count(0, u32::MAX as u64);
        /// A node that joins also receives the messages that are younger than this.
        history_age: Duration = "0s";
        /// Without a history, a node that joins still receives what was said so shortly before, marked as replayed. So programs that
        /// start together miss no greeting.
        recent: Duration = "3s";
    }
    lend {}
}
