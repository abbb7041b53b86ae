//! Real nodes in bad networks: hosts in namespaces of their own, joined by a user-space switch.
//!
//! Each host has a TUN device, and the [`Switch`] holds its other end. Every packet between two hosts passes through
//! the switch, and is delayed, lost, queued or cut there. The programs on the hosts are ordinary processes with
//! ordinary sockets. A [`Bridge`] joins hosts without emulating a link.

mod bridge;
mod dht;
mod endpoint;
pub mod hearing;
mod host;
mod link;
mod namespace;
mod packet;
mod page;
mod peer;
mod process;
mod report;
mod swarm;
mod switch;
mod tun;
mod ways;
mod world;

pub use bridge::Bridge;
pub use dht::{DHT_NODES, DHT_PORT, run_dht};
pub use endpoint::{key, their_endpoint};
pub use host::{Host, Mapping, Nat};
pub use link::{Link, Rate};
pub use namespace::Namespace;
pub use page::put_table;
pub use peer::{Kind, Peer, Services};
pub use process::{Line, Process};
pub use report::{Row, join_report, show};
pub use swarm::{Delivery, Swarm, talk, talk_until};
pub use switch::{Counts, Port, Switch};
pub use world::{DhtKind, Relay, World, libtorrent};
