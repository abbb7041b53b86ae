use std::{net::Ipv4Addr, time::Duration};

use super::{settings::settings, table::INTERVAL};
use crate::base::error::{Error, Result};

settings! {
    /// The DHT client: bootstrap nodes, socket, timeouts and retries.
    ///
    /// Topics of a process with the same bootstrap list, port, bind address, mode and request timeout share one DHT
    /// client, with its socket, routing table and rate limit.
    [PartialEq] DhtConfig, DhtConfigBuilder builds DhtConfig = std::convert::identity;
    Topic "dht."
    copy {
        /// How many times a failed DHT store is retried.
        retries: usize = "3";
        /// The minimum delay before a store is retried.
        base_retry_interval: Duration = "5s";
        /// The maximum jitter added to the delay before a store is retried.
        max_retry_jitter: Duration = "10s";
        /// The timeout of a DHT store.
        put_timeout: Duration = "10s" within INTERVAL;
        /// The timeout of a DHT lookup. Records that arrive before it are used.
        get_timeout: Duration = "10s" within INTERVAL;
        /// The timeout of a query to one DHT node. Others are queried meanwhile, so an unresponsive node causes little
        /// delay.
        request_timeout: Duration = "1s" within INTERVAL;
        /// The UDP port of the DHT client; 0 takes any free port. By default the client takes any free port, and a server
        /// takes 6881 if that port is free.
        port: Option<u16> = "default";
        /// The IPv4 address that the DHT client binds. Setting it disables IPv6. By default it binds all interfaces.
        bind_address: Option<Ipv4Addr> = "default";
        /// Whether this process also runs a DHT server. If so, the server takes the configured port, and the client
        /// another one.
        server_mode: bool = "false";
    }
    lend {
        /// The DHT's bootstrap nodes, each as `host:port` with a name or an IP address. By default they are mainline's
        /// public nodes. An empty list (`none` as text) is for the first node of a private DHT, and needs
        /// `server_mode`. Start that node first: nodes started earlier may need 15 minutes to find it.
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
