//! Hosts for scripts. Prints the names of their namespaces in one line, and removes them when its input ends.
//!
//! usage: dtt-lab-net hosts                          two hosts on a veth pair
//!        dtt-lab-net hosts COUNT DELAY LOSS MBIT    hosts on the switch: milliseconds one way, percent, and each uplink's rate
//!        dtt-lab-net hosts homes COUNT FAMILY       hosts behind NATs, 40 ms from each other, from a DHT and from the nearest of four relays.
//!                                                   With `ipv6` in place of `ipv4`, hosts and relays have both.
//!
//! Host N has the address 10.77.0.N on its device `net0`, or its router has. For homes, two lines come first: the options that name the
//! relays, and the namespaces of the routers.

use std::{
    io,
    net::{IpAddr, Ipv4Addr},
};

use anyhow::{Result, bail};
use dtt_lab_net::{DhtKind, Host, Link, Namespace, Nat, Rate, World};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Families {
    Ipv4,
    Both,
}

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    match arguments {
        [] => pair(),
        [word, count, family] if word == "homes" && family == "ipv4" => homes(count.parse()?, Families::Ipv4),
        [word, count, family] if word == "homes" && family == "ipv6" => homes(count.parse()?, Families::Both),
        [count, delay, loss, mbit] => switched(count.parse()?, Link::new(delay.parse()?, loss.parse()?), mbit.parse()?),
        _ => bail!("usage: dtt-lab-net hosts [COUNT DELAY LOSS MBIT | homes COUNT ipv4|ipv6]"),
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

fn homes(count: u8, families: Families) -> Result<()> {
    const CONFIG: &str = "enable_metrics = false
        enable_quic_addr_discovery = true
        [tls]
        cert_mode = 'Manual'
        manual_cert_path = 'cert.pem'
        manual_key_path = 'key.pem'";
    let world = World::new(DhtKind::Mainline, Link::new(20, 0), rand::random())?;
    let addresses = [1, 2, 3, 4].map(|number| Ipv4Addr::new(10, 77, 4, number));
    let names = [1, 2, 3, 4].map(|number| format!("relay{number}.test"));
    let certified = names.each_ref().map(|name| format!("DNS:{name}")).join(",");
    let certificate = format!(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=relay -keyout key.pem -out cert.pem \
         -addext subjectAltName={certified} -addext basicConstraints=CA:FALSE 2>/dev/null"
    );
    let mut relays = vec![world.relay_with(addresses[0], &certificate, CONFIG)?];
    let folder = relays[0].folder.display().to_string();
    for address in &addresses[1..] {
        relays.push(world.relay_with(*address, &format!("cp {folder}/*.pem ."), CONFIG)?);
    }
    let home = |number| world.host_behind(Nat::KeepsPorts, Ipv4Addr::new(10, 77, 0, number));
    let hosts = (1..=count).map(home).collect::<Result<Vec<_>>>()?;
    // The other relays are on other continents, as the default ones are.
    for (host, relay) in hosts.iter().flat_map(|host| relays[1..].iter().map(move |relay| (host, relay))) {
        world.switch().set_link_between(relay.port(), host.port(), Link::new(130, 0));
    }
    for (relay, name) in relays.iter().zip(&names) {
        let mut addresses = vec![IpAddr::from(relay.host().address())];
        if families == Families::Both {
            addresses.push(relay.host().add_ipv6(relay.host().address())?.into());
        }
        for host in &hosts {
            for address in &addresses {
                host.namespace().add_name(name, *address)?;
            }
        }
    }
    if families == Families::Both {
        for (host, number) in hosts.iter().zip(1..) {
            host.add_ipv6(Ipv4Addr::new(10, 77, 0, number))?;
        }
    }
    let urls = names.map(|name| format!("https://{name}"));
    println!("ca_file={folder}/cert.pem,relays={}", urls.join(","));
    println!("{}", hosts.iter().filter_map(Host::router).map(Namespace::name).collect::<Vec<_>>().join(" "));
    hold(hosts.iter().map(Host::namespace))
}

fn hold<'a>(namespaces: impl Iterator<Item = &'a Namespace>) -> Result<()> {
    println!("{}", namespaces.map(Namespace::name).collect::<Vec<_>>().join(" "));
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(())
}
