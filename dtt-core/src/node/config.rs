use std::{fmt, net::SocketAddr, path::PathBuf, time::Duration};

use iroh::{RelayMode, SecretKey};

use crate::{
    base::{error::Result, home::expand_option, redaction::redact_tokens},
    config::{
        TopicConfig,
        settings::settings,
        table::{DEFAULT, Group, Kind, Limits, Setting, choices, entries, joined},
    },
    transport::{RelayAccess, RelayList},
};

/// From the gossip layer's minimum up to a size that is still cheap to hold in several queues.
const MESSAGE_SIZE: Limits = Limits::Size(512, 1 << 20);
const PORT: Limits = Limits::Count(1, u16::MAX as u64);

/// With two, a swarm would fall apart into rings. A presence record names at most 32.
const NEIGHBORS: Limits = Limits::Count(3, 32);

/// Which relay servers a node uses. Peers reach the node through them where there is no direct path.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Relays {
    /// iroh's public relay servers.
    #[default]
    Default,
    /// No relay: only direct paths.
    Disabled,
    /// The given relay servers, by URL; at least one.
    Custom(Vec<String>),
}

/// Shows no token.
impl fmt::Debug for Relays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("Default"),
            Self::Disabled => f.write_str("Disabled"),
            Self::Custom(urls) => {
                f.debug_tuple("Custom").field(&Vec::from_iter(urls.iter().map(|url| redact_tokens(url)))).finish()
            }
        }
    }
}

impl Setting for Relays {
    const LIMITS: Limits = Limits::None;

    fn kind(_: &Limits) -> Kind {
        Kind::Relays
    }

    fn read(text: &str, _: &Limits) -> Result<Self, String> {
        Ok(match text {
            DEFAULT => Self::Default,
            "disabled" => Self::Disabled,
            _ => Self::Custom(entries(text)),
        })
    }

    fn show(&self, _: &Limits) -> String {
        match self {
            Self::Default => DEFAULT.to_owned(),
            Self::Disabled => "disabled".to_owned(),
            Self::Custom(urls) => joined(urls),
        }
    }

    fn check(&self, _: &Limits) -> Result<(), String> {
        let Self::Custom(urls) = self else { return Ok(()) };
        if urls.is_empty() {
            return Err("the list is empty, at least 1 URL is needed; disabled stands for no relay".to_owned());
        }
        urls.iter().try_for_each(|url| crate::config::parse::relay(url).map(drop))
    }
}

choices! {
    /// How a node looks up peer addresses that are not in DHT records.
    AddressLookups, by default Default {
        /// By n0's address service, unless the node has relays of its own. Such a node tries a peer at those relays instead.
        Default = "default",
        /// Not at all: the node dials peers only at the addresses in their records.
        Disabled = "disabled",
        /// By n0's address service, even with relays of its own. Nodes of other implementations are found through that service.
        Always = "always",
    }
}

settings! {
    /// The options of a node.
    ///
    /// ```
    /// use dtt_core::{AddressLookups, NodeConfig, Relays};
    ///
    /// let config = NodeConfig::builder().relays(Relays::Disabled).address_lookups(AddressLookups::Disabled).build();
    /// assert!(config.validate().is_ok());
    /// assert!(NodeConfig::builder().relays(Relays::Custom(vec![])).build().validate().is_err());
    /// ```
    NodeConfig, NodeConfigBuilder builds NodeConfig = std::convert::identity;
    Node ""
    copy {
        /// Whether the node uses n0's address service to look up peers, and publishes its id and its relay there. By
        /// `default`, it does unless `relays` is a list of URLs.
        address_lookups: AddressLookups = "default";
        /// Whether the node requests a port mapping by UPnP, PCP or NAT-PMP, if the library was built with that
        /// feature.
        port_mapping: bool = "true";
        /// The maximum size of a gossip message in bytes, including framing. All members of a topic must use the same
        /// value.
        max_message_size: usize = "4KiB" within MESSAGE_SIZE;
        /// The timeout for closing a node or a topic, during which peers are notified and fetch the last large
        /// payloads. Closing a log takes as long as the disk needs. If the program gives this option, it also replaces the 30 s for which
        /// a topic without a log waits for an acknowledgment.
        close_timeout: Duration = "2s" => is_close_timeout_given;
        /// Whether the node discovers members on the local network, and announces itself there (mDNS). Members
        /// recognize each other's topics. Anyone else on the network learns the node's id, addresses and number of
        /// topics, but not which topics.
        lan: bool = "false";
        /// The UDP port that the router forwards to this node, which needs a fixed port in `bind_addresses`. The node announces
        /// it with the IPv4 address that DHT nodes see. By default there is none.
        forwarded_port: Option<u16> = "default" within PORT;
        /// Whether this node uses BBR congestion control instead of Cubic. It is several times faster under random
        /// packet loss, as on wireless links. The QUIC library marks it as experimental.
        bbr: bool = "false";
        /// Whether the node is a light member, for phones: it has at most 3 neighbors per topic instead of 5, and less
        /// idle traffic. All members of a swarm may be light, but messages then take more hops.
        light: bool = "false";
        /// The most neighbors per topic. If every member of a group sets at least 6, and has room for all others,
        /// each message takes one hop. Each neighbor adds to the traffic of an idle member. A `light` member has
        /// 3 neighbors.
        neighbors: usize = "5" within NEIGHBORS;
        /// Whether a settled direct connection stays on its path until either end gets a new address. Otherwise hole punching is
        /// repeated each minute, which multiplies the idle traffic with IPv6. Both ends need the option.
        pin_paths: bool = "true";
    }
    lend {
        /// Which relay servers the node uses where it finds no direct path: iroh's public ones (`default`), none
        /// (`disabled`), or a list of URLs.
        relays: Relays = "default";
        /// The UDP addresses that the node binds, as `0.0.0.0:4433` or `[::]:0`: at most one of IPv4 and one of IPv6. Port 0
        /// takes a free port. By default it binds all interfaces.
        bind_addresses: Vec<SocketAddr> = "default";
        /// A directory in which the node caches DHT nodes and each topic's recent neighbors, to reconnect after a
        /// restart without a DHT lookup. The files reveal neither topics nor peers. Each node needs its own directory.
        /// By default it is `state` in `dir`. Without either option, nothing is saved.
        state_dir: Option<PathBuf> = "default";
        /// A PEM file of CA certificates that the node trusts for relays, in addition to Mozilla's. By default it is
        /// the file in `SSL_CERT_FILE`, if that is set.
        ca_file: Option<PathBuf> = "default";
        /// The HTTP proxy through which the node reaches relays, as `http://proxy.example:3128`, or `disabled`. By default
        /// `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY` decide.
        proxy: Option<String> = "default";
        /// The node's folder, created if missing. It has the node's key and its `state_dir`, unless the program gives those, and a
        /// relative `log.path` lies in it. One node at a time runs on a folder. The option turns no log on. By default, the node
        /// has no folder.
        dir: Option<PathBuf> = "default", since "0.1.12";
    }
    parts {
        /// The default options of the node's topics, including those of the DHT.
        topics: TopicConfig;
    }
    hidden {
        secret_key: Option<SecretKey>;
        has_lasting_key: bool;
        is_close_timeout_given: bool;
    }
}

impl NodeConfig {
    /// Checks every option against its limits. Building a node does it too.
    pub fn validate(&self) -> Result<()> {
        self.check()?;
        self.topics().validate()
    }

    /// Not for programs: the key was made by a binding, for this process alone.
    #[doc(hidden)]
    pub fn with_temporary_key(mut self) -> Self {
        self.has_lasting_key = false;
        self
    }

    pub(super) fn into_builder(self) -> NodeConfigBuilder {
        NodeConfigBuilder { inner: self }
    }

    /// The same options with the home folder in place of a `~` in `state_dir`.
    pub(super) fn with_expanded_state_dir(self) -> Result<Self> {
        let state_dir = expand_option("state_dir", self.state_dir())?;
        Ok(self.into_builder().state_dir(state_dir).build())
    }

    pub(super) fn relay_access(&self) -> Result<RelayAccess> {
        let list = match self.relays() {
            Relays::Default => RelayMode::Default.relay_map().urls(),
            Relays::Disabled => RelayList::default(),
            Relays::Custom(urls) => {
                urls.iter().map(|url| crate::config::parse::relay_url(url)).collect::<Result<_>>()?
            }
        };
        Ok(RelayAccess::new(list, self.proxy().as_deref(), expand_option("ca_file", self.ca_file())?))
    }
}

impl NodeConfigBuilder {
    /// The node's secret key, which determines its id. Default: the one in `dir`, or else a new one.
    /// [`crate::parse::secret_key`] makes one from bytes.
    pub fn secret_key(mut self, key: SecretKey) -> Self {
        self.inner.secret_key = Some(key);
        self.inner.has_lasting_key = true;
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::node::options::Options;

    #[test]
    fn printed_options_and_errors_show_no_token() {
        let mut options = Options::new();
        options.set("relays", "https://a.example/?token=sesame,https://b.example/?token=sesame").unwrap();
        assert!(options.get("relays").unwrap().contains("sesame"));
        let errors = [
            options.check_topic(),
            options.clone().set("relays", "a.example/?token=sesame"),
            options.clone().set_all("https://a.example/?token=sesame"),
            options.clone().set_list("relays", &["https://a.example/?token=sesame,https://b.example".into()]),
        ];
        let printed = [format!("{options:?}"), format!("{:#?}", options.to_node_builder())];
        for text in errors.map(|error| error.unwrap_err().to_string()).iter().chain(&printed) {
            assert!(text.contains("a.example") && !text.contains("sesame"), "{text}");
        }
    }
}
