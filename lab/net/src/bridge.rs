//! A network without anything beyond it: hosts on one Ethernet bridge, which carries multicast too.

use std::{
    net::Ipv4Addr,
    sync::atomic::{AtomicU32, Ordering},
};

use anyhow::Result;

use crate::{Host, Namespace};

/// A bridge in a namespace of its own.
#[derive(Debug)]
pub struct Bridge {
    namespace: Namespace,
    ports: AtomicU32,
}

impl Bridge {
    /// A bridge without hosts.
    pub fn new() -> Result<Self> {
        let namespace = Namespace::new()?;
        namespace.ip("link add br0 type bridge mcast_snooping 0")?;
        namespace.ip("link set br0 up")?;
        Ok(Self { namespace, ports: AtomicU32::new(0) })
    }

    /// Plugs a host in. Its address is that of its device `net0`, as `10.0.0.1/24` or `fd00::1/64`. It has no route beyond. Without
    /// an address, it has only the link-local one that the system makes.
    pub fn host(&self, address: Option<&str>) -> Result<Host> {
        let namespace = Namespace::new()?;
        // The bootstrap names lead nowhere.
        namespace.name_bootstrap(&[Ipv4Addr::LOCALHOST])?;
        let host = Host::without_switch(namespace);
        self.plug(&host, "net0", address)?;
        Ok(host)
    }

    /// Connects a new device of a host.
    pub fn plug(&self, host: &Host, device: &str, address: Option<&str>) -> Result<()> {
        let end = self.cable(device, host.namespace())?;
        self.namespace.ip(&format!("link set {end} master br0 up"))?;
        if let Some(address) = address {
            // Without the check for a second host with the address, an IPv6 address can be used at once.
            let now = if address.contains(':') { "nodad" } else { "" };
            host.namespace().ip(&format!("addr add {address} dev {device} {now}"))?;
        }
        host.namespace().ip(&format!("link set {device} up"))
    }

    /// Connects this bridge with another one. No host's own device changes.
    pub fn connect(&self, other: &Self) -> Result<()> {
        let end = self.cable("uplink", &other.namespace)?;
        other.namespace.ip("link set uplink master br0 up")?;
        self.namespace.ip(&format!("link set {end} master br0 up"))
    }

    /// A cable whose one end is a new device elsewhere. Returns the name of the end here.
    fn cable(&self, device: &str, to: &Namespace) -> Result<String> {
        let end = format!("port{}", self.ports.fetch_add(1, Ordering::Relaxed));
        self.namespace.ip(&format!("link add {end} type veth peer name {device} netns {}", to.name()))?;
        Ok(end)
    }
}
