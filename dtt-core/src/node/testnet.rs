use std::{
    io::Error as IoError,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use futures_util::future::join_all;
use mainline::{Dht, async_dht::AsyncDht};

use super::{
    config::{AddressLookups, NodeConfig, NodeConfigBuilder, Relays},
    options::Options,
    timers,
};
use crate::{
    base::{
        error::{Error, Result},
        ports::Ports,
        task,
    },
    config::{DhtConfig, TopicConfig},
    dht::{BootstrapServer, proto::Id, server},
};

/// The number of bootstrap nodes. A node that knows fewer nodes asks all of them in each query.
const ENTRIES: usize = 20;

/// An embedded DHT on loopback, for tests and demos without any network.
///
/// Its nodes run until it is dropped. Each takes a thread and a UDP port of 127.0.0.1.
///
/// ```
/// # #[tokio::main] async fn main() -> Result<(), dtt_core::Error> {
/// use dtt_core::{JoinOptions, Node, Testnet};
///
/// let testnet = Testnet::new()?;
/// let (a, b) = (Node::spawn(testnet.node_config()).await?, Node::spawn(testnet.node_config()).await?);
/// let one = a.join("topic", "secret", JoinOptions::default()).await?;
/// let two = b.join("topic", "secret", JoinOptions::default()).await?;
/// tokio::try_join!(one.joined(), two.joined())?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Testnet {
    bootstrap: Vec<String>,
    _nodes: Vec<AsyncDht>,
    _bootstrap_server: BootstrapServer,
    _ports: Ports,
}

impl Testnet {
    /// How many nodes [`Testnet::new`] starts.
    pub const DEFAULT_NODES: usize = 16;
    /// The most nodes that one testnet may have.
    pub const MAX_NODES: usize = 256;

    /// Starts 16 nodes. Blocks for a moment.
    pub fn new() -> Result<Self> {
        Self::with_nodes(Self::DEFAULT_NODES)
    }

    /// Starts `nodes` nodes: 2 to 256.
    pub fn with_nodes(nodes: usize) -> Result<Self> {
        let failed = |error: IoError| Error::not_started("the testnet's sockets", &error);
        Self::start(nodes, 0, failed)
    }

    /// Starts `nodes` nodes. The first node of the bootstrap list has the UDP port `port` (1 to 65535), so that its
    /// address is known beforehand. Fails if the port is taken.
    pub fn with_port(nodes: usize, port: u16) -> Result<Self> {
        if port == 0 {
            return Err(Error::argument("port", "0 is given, 1 to 65535 are possible"));
        }
        let failed = |error: IoError| match Error::not_started("the testnet's port", &error) {
            Error::Bind { what, reason } => Error::Bind { what, reason: format!("{port}: {reason}") },
            other => other,
        };
        Self::start(nodes, port, failed)
    }

    fn start(nodes: usize, port: u16, failed: impl Fn(IoError) -> Error) -> Result<Self> {
        if !(2..=Self::MAX_NODES).contains(&nodes) {
            return Err(Error::argument("nodes", format!("{nodes} is given, 2 to {} are possible", Self::MAX_NODES)));
        }
        let started = task::on_thread(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().build()?;
            runtime.block_on(start(nodes, port))
        });
        started.map_err(failed)
    }

    /// The nodes by which others enter the testnet (20 at most), as `127.0.0.1:port`.
    pub fn bootstrap(&self) -> &[String] {
        &self.bootstrap
    }

    /// DHT options that use this testnet and nothing else.
    pub fn dht_config(&self) -> DhtConfig {
        Self::dht_config_for(self.bootstrap())
    }

    /// The configuration of a node that uses this testnet and never reaches beyond this machine: loopback only, no
    /// relay, no address lookup, no port mapping.
    pub fn node_config(&self) -> NodeConfig {
        Self::node_config_for(self.bootstrap()).build()
    }

    /// DHT options for a testnet that another process runs, by its bootstrap list.
    pub fn dht_config_for(bootstrap: &[String]) -> DhtConfig {
        DhtConfig::builder()
            .bootstrap(Some(bootstrap.to_vec()))
            .bind_address(Some(Ipv4Addr::LOCALHOST))
            .request_timeout(timers::TESTNET_CLIENT_TIMEOUT)
            .build()
    }

    /// [`Testnet::node_config`] as options that can be laid over others, for a testnet that another process runs. Fails if an
    /// entry of the list is not `host:port`.
    pub fn options_for(bootstrap: &[String]) -> Result<Options> {
        Options::of_node(&Self::node_config_for(bootstrap).build())
    }

    /// A builder of [`Testnet::node_config`] for a testnet that another process runs. Further options can be set.
    pub fn node_config_for(bootstrap: &[String]) -> NodeConfigBuilder {
        NodeConfig::builder()
            .relays(Relays::Disabled)
            .address_lookups(AddressLookups::Disabled)
            .port_mapping(false)
            .bind_addresses(vec![(Ipv4Addr::LOCALHOST, 0).into()])
            .topics(TopicConfig::builder().dht_config(Self::dht_config_for(bootstrap)).build())
    }
}

/// Starts `count` nodes. If `port` is not 0, the first node has it. The system chooses every other port when its node binds it.
async fn start(count: usize, port: u16) -> std::io::Result<Testnet> {
    // This reports why the port cannot be had, which mainline may not, and keeps the bootstrap server from taking it.
    let reserved = UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
    let bootstrap_server = BootstrapServer::bind()?;
    drop(reserved);

    let server_address = [bootstrap_server.address()?];
    let mut nodes = vec![start_node(port, &server_address, timers::TESTNET_SERVER_TIMEOUT)?];
    while nodes.len() < count.min(ENTRIES) {
        nodes.push(start_node(0, &server_address, timers::TESTNET_SERVER_TIMEOUT)?);
    }
    let infos = join_all(nodes.iter().map(AsyncDht::info)).await;
    bootstrap_server.serve(infos.iter().map(|info| (Id(*info.id().as_bytes()), info.local_addr())).collect())?;
    join_all(nodes.iter().map(AsyncDht::bootstrapped)).await;

    let entries: Vec<SocketAddr> = infos.iter().map(|info| info.local_addr().into()).collect();
    while nodes.len() < count {
        nodes.push(start_node(0, &entries, timers::TESTNET_CLIENT_TIMEOUT)?);
    }
    join_all(nodes[entries.len()..].iter().map(AsyncDht::bootstrapped)).await;

    let mut sockets = server_address.to_vec();
    for info in join_all(nodes.iter().map(AsyncDht::info)).await {
        sockets.push(info.local_addr().into());
    }
    let bootstrap = entries.iter().map(SocketAddr::to_string).collect();
    Ok(Testnet { bootstrap, _nodes: nodes, _bootstrap_server: bootstrap_server, _ports: Ports::of(&sockets) })
}

fn start_node(port: u16, bootstrap: &[SocketAddr], request_timeout: Duration) -> std::io::Result<AsyncDht> {
    let mut builder = Dht::builder();
    builder.server_mode().bind_address(Ipv4Addr::LOCALHOST).port(port);
    builder.bootstrap(bootstrap).request_timeout(request_timeout);
    Ok(server::start(&builder)?.as_async())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[tokio::test]
    async fn each_bootstrap_node_knows_the_others_and_neither_a_client_nor_the_bootstrap_server() {
        for count in [2, Testnet::DEFAULT_NODES, ENTRIES + 1] {
            let testnet = Testnet::with_nodes(count).unwrap();
            let Testnet { bootstrap, _nodes: nodes, .. } = &testnet;
            assert_eq!((nodes.len(), bootstrap.len()), (count, count.min(ENTRIES)));
            let mut client = Dht::builder();
            client.bind_address(Ipv4Addr::LOCALHOST).port(0);
            client.bootstrap(bootstrap).request_timeout(timers::TESTNET_SERVER_TIMEOUT);
            assert!(client.build().unwrap().as_async().bootstrapped().await);
            // Of the nodes at one IP address whose random ids agree in the first 21 bits, mainline stores only one.
            let mut prefixes = BTreeSet::new();
            for info in join_all(nodes.iter().take(ENTRIES).map(AsyncDht::info)).await {
                let id = info.id().as_bytes();
                prefixes.insert([id[0], id[1], id[2] & 0xf8]);
            }
            for known in join_all(nodes.iter().take(ENTRIES).map(AsyncDht::to_bootstrap)).await {
                assert!(known.iter().all(|address| bootstrap.contains(address)), "{known:?} of {bootstrap:?}");
                assert!(known.len() >= prefixes.len() - 1, "only {known:?} of {bootstrap:?}");
            }
        }
    }
}
