//! Ids of nodes and targets, and the rule that binds a node's id to its address (BEP 42).

use std::{fmt, net::IpAddr};

use crc::{CRC_32_ISCSI, Crc};
use data_encoding::HEXLOWER;
use rand::{Rng, RngExt};

const CRC: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);
/// The bits of an address that decide about an id: the first bytes of IPv4, and of IPv6 (BEP 42).
const MASK_4: [u8; 4] = [0x03, 0x0f, 0x3f, 0xff];
const MASK_6: [u8; 8] = [0x01, 0x03, 0x07, 0x0f, 0x1f, 0x3f, 0x7f, 0xff];

/// The id of a node, or of what a node keeps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(pub [u8; 20]);

impl Id {
    /// An id that a node with this address may have.
    pub fn of_address(ip: IpAddr, rng: &mut impl Rng) -> Self {
        let mut id: [u8; 20] = rng.random();
        let prefix = prefix(ip, id[19]);
        id[0] = prefix[0];
        id[1] = prefix[1];
        id[2] = prefix[2] & 0xf8 | id[2] & 7;
        Self(id)
    }

    /// Whether a node with this address may have the id. In a local network it may have any.
    pub fn fits(&self, ip: IpAddr) -> bool {
        let [a, b, c, ..] = self.0;
        let prefix = || prefix(ip, self.0[19]);
        let has_prefix = || prefix()[..2] == [a, b] && (prefix()[2] ^ c) & 0xf8 == 0;
        is_local(ip) || has_prefix()
    }

    /// The distance to another id, in Kademlia's sense.
    pub fn distance(&self, other: &Self) -> [u8; 20] {
        std::array::from_fn(|at| self.0[at] ^ other.0[at])
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

/// How many bits from the first on are zero.
pub(super) fn leading_zeros(distance: &[u8; 20]) -> u32 {
    let zeros = distance.iter().take_while(|byte| **byte == 0).count();
    zeros as u32 * 8 + distance.get(zeros).map_or(0, |byte| byte.leading_zeros())
}

/// The first 21 bits of an id for this address and the id's last byte.
fn prefix(ip: IpAddr, last: u8) -> [u8; 4] {
    let checksum = |masked: &mut [u8]| {
        masked[0] |= last << 5;
        CRC.checksum(masked).to_be_bytes()
    };
    match ip {
        IpAddr::V4(ip) => checksum(&mut std::array::from_fn::<_, 4, _>(|at| ip.octets()[at] & MASK_4[at])),
        IpAddr::V6(ip) => checksum(&mut std::array::from_fn::<_, 8, _>(|at| ip.octets()[at] & MASK_6[at])),
    }
}

/// Whether an address is of this machine or of a local network.
pub(super) fn is_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_private() || ip.is_loopback() || ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}
