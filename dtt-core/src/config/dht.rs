use std::{net::Ipv4Addr, time::Duration};

use super::{settings::settings, table::INTERVAL};
use crate::base::error::{Error, Result};

settings! {
    /// How the DHT is reached, and how patiently.
    ///
    /// All topics of a process whose bootstrap, port, bind address, mode and request timeout are equal share one DHT client: one
    /// socket, one routing table, and one limit of what DHT nodes are asked.
    [PartialEq] DhtConfig, DhtConfigBuilder builds DhtConfig = std::convert::identity;
    Topic "dht."
    copy {
        /// How often a failed store is tried again.
        retries: usize = "3";
        /// The shortest pause before a store is tried again.
        base_retry_interval: Duration = "5s";
        /// A random time up to this is added to the pause before a store is tried again.
        max_retry_jitter: Duration = "10s";
        /// The longest time that a store may take.
        put_timeout: Duration = "10s" within INTERVAL;
        /// The longest time that a lookup may take. Records that arrive until then are used.
        get_timeout: Duration = "10s" within INTERVAL;
        /// How long one DHT node may take to answer. Others are asked before that, so a silent node holds up little.
        request_timeout: Duration = "1s" within INTERVAL;
        /// The UDP port of the DHT client; 0 takes any free port. By default it is 6881 if that port is free, and any other
        /// if not.
        port: Option<u16> = "default";
        /// The IPv4 address that the DHT client binds. Then it uses no IPv6. By default it binds all interfaces.
        bind_address: Option<Ipv4Addr> = "default";
        /// Whether this process serves the DHT to others. If not, it only asks. With it, the port is that of the DHT node that serves,
        /// and the client has another one.
        server_mode: bool = "false";
    }
    lend {
        /// The nodes to enter the DHT by, each as `host:port` with a name or an IP address. By default they are mainline's
        /// public nodes. An empty list (`none` as text) is for the first node of a private DHT, and needs `server_mode`.
        /// Start that node before the others: a node that came earlier may need 15 minutes to find it.
        bootstrap: Option<Vec<String>> = "default";
    }
}

impl DhtConfig {
    /// Checks constraints between options.
    pub(super) fn validate(&self) -> Result<()> {
        if self.bootstrap().as_ref().is_some_and(Vec::is_empty) && !self.server_mode() {
            let problem = "the list is empty, at least 1 entry of host:port is needed; only the first node of a private DHT has \
                none, and it needs the server mode";
            return Err(Error::argument("dht.bootstrap", problem));
        }
        Ok(())
    }
}
