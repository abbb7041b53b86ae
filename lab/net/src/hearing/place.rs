//! Where members run: on loopback, or each on a host of its own in a bad network.

use std::{net::Ipv4Addr, path::Path, process::Command, time::Duration};

use anyhow::{Context, Result};
use dtt_core::Testnet;

use crate::{DhtKind, Host, Link, World};

/// Where members run, and the DHT by which they find each other.
#[derive(Debug)]
pub enum Place {
    /// Loopback, with a DHT in this process. There is room for any number of members.
    Loopback(Testnet),
    /// The network lab, and how long its paths take. The hosts are dropped before the network that they are plugged into.
    Network(Vec<Host>, World, Duration),
}

impl Place {
    /// Loopback, with a new DHT.
    pub fn loopback() -> Result<Self> {
        Ok(Self::Loopback(Testnet::new()?))
    }

    /// The network lab with a new DHT, and with a host for each of so many members. This needs root.
    pub fn network(link: Link, members: u8) -> Result<Self> {
        let world = World::new(DhtKind::Mainline, link, 1)?;
        let hosts = (1..=members).map(|number| world.host(Ipv4Addr::new(10, 77, 2, number))).collect::<Result<_>>()?;
        Ok(Self::Network(hosts, world, link.delay))
    }

    /// A command that runs a program at this seat.
    pub(crate) fn command(&self, program: &Path, seat: usize) -> Result<Command> {
        match self {
            Self::Loopback(_) => Ok(Command::new(program)),
            Self::Network(hosts, ..) => {
                let host =
                    hosts.get(seat).with_context(|| format!("the network has {} hosts for members", hosts.len()))?;
                Ok(host.namespace().command(program))
            }
        }
    }

    /// How late a greeting may come. On its way, a packet may be lost and sent again.
    pub(crate) fn lateness(&self) -> Duration {
        let delay = if let Self::Network(.., delay) = self { *delay } else { Duration::ZERO };
        Duration::from_millis(250) + 5 * delay
    }

    /// The nodes by which members enter the DHT. Nothing if the public names lead there, as in the network lab.
    pub(crate) fn bootstrap(&self) -> String {
        match self {
            Self::Loopback(testnet) => testnet.bootstrap().join(","),
            Self::Network(..) => String::new(),
        }
    }
}
