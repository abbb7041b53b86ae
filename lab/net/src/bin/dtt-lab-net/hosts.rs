//! Hosts for scripts. Prints the names of their namespaces in one line, and removes them when its input ends.
//!
//! usage: dtt-lab-net hosts                          two hosts on a veth pair
//!        dtt-lab-net hosts COUNT DELAY LOSS MBIT    hosts on the switch: milliseconds one way, percent, and each uplink's rate
//!
//! Host N has the address 10.77.0.N on its device `net0`.

use std::{io, net::Ipv4Addr};

use anyhow::{Result, bail};
use dtt_lab_net::{Host, Link, Namespace, Rate, World};

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    match arguments {
        [] => pair(),
        [count, delay, loss, mbit] => switched(count.parse()?, Link::new(delay.parse()?, loss.parse()?), mbit.parse()?),
        _ => bail!("usage: dtt-lab-net hosts [COUNT DELAY LOSS MBIT]"),
    }
}

fn pair() -> Result<()> {
    let pair = [Namespace::new()?, Namespace::new()?];
    pair[0].ip(&format!("link add net0 type veth peer name net0 netns {}", pair[1].name()))?;
    for (namespace, number) in pair.iter().zip(1..) {
        namespace.ip("link set net0 addrgenmode none")?;
        namespace.ip(&format!("addr add 10.77.0.{number}/16 dev net0"))?;
        namespace.ip("link set net0 up")?;
    }
    hold(pair.iter())
}

fn switched(count: u8, link: Link, mbit: u32) -> Result<()> {
    let world = World::empty(rand::random())?;
    world.switch().set_link(link);
    let hosts = (1..=count).map(|number| world.host(Ipv4Addr::new(10, 77, 0, number))).collect::<Result<Vec<_>>>()?;
    let bytes_per_second = mbit.saturating_mul(125_000);
    for host in &hosts {
        // Bursts should overflow the uplink's queue of 100 ms, not the device's.
        host.namespace().ip("link set net0 txqueuelen 4000")?;
        world.switch().set_rate(host.port(), Rate { bytes_per_second, burst: 0, queue: bytes_per_second / 10 });
    }
    hold(hosts.iter().map(Host::namespace))
}

fn hold<'a>(namespaces: impl Iterator<Item = &'a Namespace>) -> Result<()> {
    println!("{}", namespaces.map(Namespace::name).collect::<Vec<_>>().join(" "));
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(())
}
