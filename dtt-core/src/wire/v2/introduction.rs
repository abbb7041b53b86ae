//! The datagrams by which a common neighbor introduces two members behind NATs.
#![cfg_attr(not(feature = "fuzzing"), allow(unreachable_pub))]

use std::net::SocketAddr;

const ASK: &[u8] = b"dtt/ask/1 ";
const DIAL: &[u8] = b"dtt/dial/1 ";

/// A datagram. Each begins with the id of the node that dials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Introduction {
    /// To a neighbor: the node dials the peer with this [`Introduction::digest`].
    Ask([u8; 32], [u8; 32]),
    /// To that peer: the node dials it from this address.
    Dial([u8; 32], SocketAddr),
}

impl Introduction {
    /// Names a peer. Neighbors on other topics must not learn its id.
    pub fn digest(dialer: &[u8; 32], target: &[u8; 32]) -> [u8; 32] {
        crate::wire::hash32(&[ASK, dialer, target])
    }

    /// Its bytes.
    pub fn to_bytes(self) -> Vec<u8> {
        match self {
            Self::Ask(dialer, digest) => [ASK, &dialer, &digest].concat(),
            Self::Dial(dialer, address) => [DIAL, &dialer, address.to_string().as_bytes()].concat(),
        }
    }

    /// `None` if the datagram is something else.
    pub fn from_bytes(datagram: &[u8]) -> Option<Self> {
        if let Some(ask) = datagram.strip_prefix(ASK) {
            let (dialer, digest) = ask.split_first_chunk()?;
            return Some(Self::Ask(*dialer, digest.try_into().ok()?));
        }
        let (dialer, address) = datagram.strip_prefix(DIAL)?.split_first_chunk()?;
        Some(Self::Dial(*dialer, std::str::from_utf8(address).ok()?.parse().ok()?))
    }
}
