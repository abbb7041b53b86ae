//! Exchanges a message through a relay whose token the guest knows only from a ticket. `tools/test/unlocked` builds and runs it.
//!
//! usage: private_relay FOLDER, with iroh-relay on the PATH

use std::{
    env, fs,
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    process::{Child, Command},
    time::Duration,
};

use dtt_core::{Event, JoinOptions, Node, NodeConfig, Relays, Testnet, diagnose};
use tokio::time::{sleep, timeout};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const PATIENCE: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A process of iroh-relay on loopback, which ends when this value is dropped.
struct Relay {
    process: Child,
    address: SocketAddr,
}

impl Relay {
    async fn start(folder: &Path, token: &str) -> Result<Self> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let settings =
            format!("access.shared_token = ['{token}']\nhttp_bind_addr = '{address}'\nenable_metrics = false\n");
        let file = folder.join(format!("relay-{}.toml", address.port()));
        fs::write(&file, settings)?;

        let process = Command::new("iroh-relay").arg("--config-path").arg(file).spawn()?;
        let mut relay = Self { process, address };
        while TcpStream::connect(address).is_err() {
            if let Some(status) = relay.process.try_wait()? {
                return Err(format!("iroh-relay has ended: {status}").into());
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(relay)
    }

    fn node_config(&self, token: &str, dht: &Testnet, bind_address: &str) -> Result<NodeConfig> {
        let relays = Relays::Custom(vec![format!("http://{}/?token={token}", self.address)]);
        let config = Testnet::node_config_for(dht.bootstrap()).relays(relays);
        Ok(config.bind_addresses(vec![bind_address.parse()?]).build())
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

async fn exchange(folder: &Path) -> Result<()> {
    let hosts_relay = Relay::start(folder, "first").await?;
    let guests_relay = Relay::start(folder, "second").await?;
    // With separate DHTs, only the guest can dial.
    let hosts_dht = Testnet::with_nodes(2)?;
    let guests_dht = Testnet::with_nodes(2)?;

    let checks = diagnose(&hosts_relay.node_config("second", &hosts_dht, "127.0.0.1:0")?).await?;
    let is_refused = checks.iter().any(|check| check.name == "relay" && check.detail.contains("refuses"));
    assert!(is_refused, "the relay has to refuse a wrong token: {checks:?}");

    // The nodes have no version of IP in common, so there is no direct path.
    let host = Node::spawn(hosts_relay.node_config("first", &hosts_dht, "127.0.0.1:0")?).await?;
    let guest = Node::spawn(guests_relay.node_config("second", &guests_dht, "[::1]:0")?).await?;
    let hosted = host.join("private relay", "secret", JoinOptions::default()).await?;
    let mut events = hosted.subscribe();
    while host.addr().relay_urls().next().is_none() {
        sleep(POLL_INTERVAL).await;
    }

    let visited = guest.join_ticket(&hosted.ticket(true)?, JoinOptions::default()).await?;
    visited.joined_within(PATIENCE / 2).await?;
    visited.broadcast("hello").await?;
    loop {
        if let Event::Received(message) = events.next().await.ok_or("the topic has closed")? {
            assert_eq!(&message.content[..], b"hello");
            break;
        }
    }

    guest.close().await?;
    host.close().await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let folder = env::args_os().nth(1).ok_or("usage: private_relay FOLDER")?;
    timeout(PATIENCE, exchange(Path::new(&folder))).await??;
    println!("a message has passed through a relay that demands a token");
    Ok(())
}
