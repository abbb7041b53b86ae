use std::net::Ipv4Addr;

/// The IPv6 network of whoever has an IPv4 address, up to the last group. As in 6to4, it contains that address.
pub(crate) fn ipv6_prefix(address: Ipv4Addr) -> String {
    format!("2001:db8:{:x}:{:x}::", address.to_bits() >> 16, address.to_bits() & 0xFFFF)
}

/// The destination of an IPv4 packet, or the owner of an IPv6 packet's [`ipv6_prefix`]; `None` for anything else.
pub(crate) fn destination(packet: &[u8]) -> Option<Ipv4Addr> {
    let at = match packet.first()? >> 4 {
        4 => 16,
        6 if packet.get(24..28)? == [0x20, 0x01, 0x0D, 0xB8] => 28,
        _ => return None,
    };
    packet.get(at..)?.first_chunk::<4>().copied().map(Ipv4Addr::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv4_and_the_labs_ipv6_have_a_destination() {
        let mut packet = [0; 40];
        packet[0] = 0x45;
        packet[16..20].copy_from_slice(&[10, 77, 2, 1]);
        assert_eq!(destination(&packet), Some(Ipv4Addr::new(10, 77, 2, 1)));
        assert_eq!(destination(&packet[..19]), None);
        packet[0] = 0x60;
        assert_eq!(destination(&packet), None);
        let host: std::net::Ipv6Addr = (ipv6_prefix(Ipv4Addr::new(10, 77, 3, 9)) + "2").parse().unwrap();
        packet[24..].copy_from_slice(&host.octets());
        assert_eq!(destination(&packet), Some(Ipv4Addr::new(10, 77, 3, 9)));
    }
}
