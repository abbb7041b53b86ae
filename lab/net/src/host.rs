//! A host, and the routers in front of it.

use std::{
    fs,
    net::{Ipv4Addr, Ipv6Addr},
    process::Stdio,
    thread::sleep,
    time::Duration,
};

use anyhow::{Context, Result, ensure};

use crate::{
    Namespace, Port, Process, Switch,
    packet::ipv6_prefix,
    world::{log_to, run},
};

/// How a router translates addresses. Both kinds let in only answers from addresses to which something was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Nat {
    /// A host keeps its port for all destinations.
    KeepsPorts,
    /// Every destination sees another port.
    PortPerDestination,
}

/// A protocol by which a router maps ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mapping {
    /// UPnP's Internet Gateway Device.
    Upnp,
    /// RFC 6887.
    Pcp,
    /// RFC 6886.
    NatPmp,
}

/// A host: a namespace with one device that leads to the switch, or to its router.
#[derive(Debug)]
pub struct Host {
    miniupnpd: Option<Process>,
    namespace: Namespace,
    /// The outermost comes first.
    routers: Vec<Namespace>,
    port: Option<Port>,
    pub(crate) address: Ipv4Addr,
}

impl Host {
    /// A host that is not on the switch.
    pub(crate) fn without_switch(namespace: Namespace) -> Self {
        Self { miniupnpd: None, namespace, routers: Vec::new(), port: None, address: Ipv4Addr::UNSPECIFIED }
    }

    pub(crate) fn on_switch(port: Port, namespace: Namespace, address: Ipv4Addr) -> Self {
        Self { port: Some(port), address, ..Self::without_switch(namespace) }
    }

    /// The namespace in which its programs run.
    pub fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// Its port on the switch, or that of its router.
    pub fn port(&self) -> Port {
        self.port.expect("the host is on a switch")
    }

    /// Its own address on the switch's network.
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// The namespace of its nearest router.
    pub fn router(&self) -> Option<&Namespace> {
        self.routers.last()
    }

    /// Makes a router of what was the host, and a new host on the /24 network behind it.
    pub(crate) fn move_behind(&mut self, nat: Nat, [a, b, c]: [u8; 3]) -> Result<()> {
        let router = std::mem::replace(&mut self.namespace, Namespace::new()?);
        let [inner, gateway] = [2, 1].map(|last| Ipv4Addr::new(a, b, c, last));
        router.ip(&format!("link add lan type veth peer name net0 netns {}", self.namespace.name()))?;
        router.ip(&format!("addr add {gateway}/24 dev lan"))?;
        router.ip("link set lan up")?;
        self.namespace.ip(&format!("addr add {inner}/24 dev net0"))?;
        self.namespace.ip("link set net0 up")?;
        self.namespace.ip(&format!("route add default via {gateway}"))?;
        let masquerade = match nat {
            Nat::KeepsPorts => "masquerade",
            Nat::PortPerDestination => "masquerade fully-random",
        };
        // Packets that answer nothing from inside are dropped silently, as home routers do.
        let rules = format!(
            "add table ip nat
             add chain ip nat out {{ type nat hook postrouting priority 100; }}
             add rule ip nat out oifname net0 {masquerade}
             add table inet guard
             add chain inet guard here {{ type filter hook input priority 0; }}
             add rule inet guard here iifname net0 ct state new drop
             add chain inet guard through {{ type filter hook forward priority 0; }}
             add rule inet guard through ct status dnat accept
             add rule inet guard through iifname net0 ct state new drop"
        );
        run(router.command("nft").arg(rules))?;
        set(&router, "ipv4/ip_forward", 1)?;
        // Many home routers forget a flow so soon. Linux would keep one that was answered for two minutes.
        set(&router, "netfilter/nf_conntrack_udp_timeout_stream", 30)?;
        self.routers.push(router);
        self.address = inner;
        Ok(())
    }

    /// Gives a host a global IPv6 address, and returns it. If the host has a router, `public` is that router's address, and the host is
    /// behind its firewall. Otherwise `public` is the host's own.
    pub fn add_ipv6(&self, public: Ipv4Addr) -> Result<Ipv6Addr> {
        let prefix = ipv6_prefix(public);
        self.namespace.ip(&format!("addr add {prefix}2/64 dev net0 nodad"))?;
        if let Some(router) = self.router() {
            set(router, "ipv6/conf/all/forwarding", 1)?;
            router.ip(&format!("addr add {prefix}1/64 dev lan nodad"))?;
            router.ip("-6 route add default dev net0")?;
            self.namespace.ip(&format!("route add default via {prefix}1"))?;
        } else {
            self.namespace.ip("-6 route add default dev net0")?;
        }
        Ok(format!("{prefix}2").parse()?)
    }

    /// Gives the only router of the host another public address, as a provider does. The router forgets all flows, and the host is not told.
    pub fn readdress_router(&self, switch: &Switch, old: Ipv4Addr, new: Ipv4Addr) -> Result<()> {
        let router = self.router().context("the host has no router")?;
        router.ip(&format!("addr del {old}/32 dev net0"))?;
        switch.readdress(self.port(), new);
        router.ip(&format!("addr add {new}/32 dev net0"))?;
        router.ip("route replace default dev net0")
    }

    /// Makes its router forward a UDP port to one of its own.
    pub fn forward(&self, outside: u16, inside: u16) -> Result<()> {
        let rules = format!(
            "add chain ip nat in {{ type nat hook prerouting priority -100; }}
             add rule ip nat in iifname net0 udp dport {outside} dnat to {}:{inside}",
            self.address
        );
        run(self.router().context("the host has no router")?.command("nft").arg(rules))
    }

    /// Runs miniupnpd on its router, with this protocol alone. It maps nothing at a private or reserved address.
    pub fn map_ports(&mut self, mapping: Mapping) -> Result<()> {
        let router = self.routers.last().context("the host has no router")?;
        // It has one switch for PCP and NAT-PMP, which differ in their first byte.
        let other_version = if mapping == Mapping::Pcp { 0 } else { 2 };
        let rules = format!(
            "add rule inet guard here udp dport 5351 @th,64,8 {other_version} drop
             add table inet maps
             add chain inet maps through
             add chain inet maps in {{ type nat hook prerouting priority -100; }}
             add chain inet maps out {{ type nat hook postrouting priority 99; }}"
        );
        run(router.command("nft").arg(rules))?;
        let (upnp, others) = if mapping == Mapping::Upnp { ("yes", "no") } else { ("no", "yes") };
        let config = format!(
            "ext_ifname=net0\nlistening_ip=lan\nenable_upnp={upnp}\nenable_natpmp={others}\nsecure_mode=yes\n\
             uuid=00000000-0000-4000-8000-000000000001\nupnp_table_name=maps\nupnp_nat_table_name=maps\n\
             upnp_forward_chain=through\nupnp_nat_chain=in\nupnp_nat_postrouting_chain=out\n"
        );
        let folder = std::env::temp_dir().join(format!("{}-miniupnpd", router.name()));
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("config"), config)?;
        let mut command = router.command("miniupnpd");
        command.args(["-d", "-f", "config", "-P", "pid"]).current_dir(&folder).stderr(Stdio::null());
        log_to(&mut command, router.name())?;
        self.miniupnpd = Some(Process::start(command, "miniupnpd")?);
        let port = if mapping == Mapping::Upnp { ":076C " } else { ":14E7 " };
        let listens = router.enter(|| {
            (0..600).any(|_| {
                sleep(Duration::from_millis(50));
                fs::read_to_string("/proc/thread-self/net/udp").is_ok_and(|sockets| sockets.contains(port))
            })
        });
        fs::remove_dir_all(folder)?;
        ensure!(listens?, "miniupnpd does not listen after 30 s");
        Ok(())
    }
}

/// Sets a kernel parameter of a namespace's network.
fn set(namespace: &Namespace, name: &str, value: u32) -> Result<()> {
    namespace.enter(|| fs::write(format!("/proc/sys/net/{name}"), value.to_string()))?.context(name.to_owned())
}
