//! What members say to each other so that one of them forwards the packets of two others.
#![cfg_attr(not(feature = "fuzzing"), allow(unreachable_pub))]

const TO: u8 = 16;
const FROM: u8 = 17;
const RESERVE: u8 = 18;
const BEHIND_NAT: &[u8] = b"dtt/nat/1";

/// A control request about forwarding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Forwarding {
    /// To the forwarder: the opener wants a tunnel to this member.
    To([u8; 32]),
    /// From the forwarder: this member wants a tunnel.
    From([u8; 32]),
    /// To the forwarder: keep this connection open, so that others can reach the opener.
    Reserve,
}

impl Forwarding {
    /// Its bytes.
    pub fn to_bytes(self) -> Vec<u8> {
        match self {
            Self::To(member) => [&[TO][..], &member].concat(),
            Self::From(member) => [&[FROM][..], &member].concat(),
            Self::Reserve => vec![RESERVE],
        }
    }

    /// `None` if the request is of another kind, or malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first()? {
            (&TO, member) => member.try_into().ok().map(Self::To),
            (&FROM, member) => member.try_into().ok().map(Self::From),
            (&RESERVE, []) => Some(Self::Reserve),
            _ => None,
        }
    }
}

/// What follows the addresses in the card of a member that others cannot dial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BehindNat {
    /// The member with which it has a reservation.
    pub forwarder: Option<[u8; 32]>,
}

impl BehindNat {
    /// Its bytes.
    pub fn to_bytes(self) -> Vec<u8> {
        [&self.forwarder.unwrap_or_default()[..], BEHIND_NAT].concat()
    }

    /// Reads the end of a card's addresses.
    pub fn from_end(addresses: &[u8]) -> Option<Self> {
        let forwarder = *addresses.strip_suffix(BEHIND_NAT)?.last_chunk()?;
        Some(Self { forwarder: (forwarder != [0; 32]).then_some(forwarder) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_read_whole() {
        for (request, kind) in
            [(Forwarding::To([1; 32]), 16), (Forwarding::From([2; 32]), 17), (Forwarding::Reserve, 18)]
        {
            let bytes = request.to_bytes();
            assert_eq!((bytes[0], Forwarding::from_bytes(&bytes)), (kind, Some(request)));
            assert_eq!(Forwarding::from_bytes(&bytes[..bytes.len() - 1]), None);
            assert_eq!(Forwarding::from_bytes(&[&bytes[..], &[0]].concat()), None);
        }
    }

    #[test]
    fn the_forwarder_follows_the_addresses() {
        for forwarder in [None, Some([7; 32])] {
            let bytes = BehindNat { forwarder }.to_bytes();
            assert_eq!(BehindNat::from_end(&[b"addresses", &bytes[..]].concat()), Some(BehindNat { forwarder }));
            assert_eq!(BehindNat::from_end(&bytes[1..]), None);
        }
        assert_eq!(BehindNat::from_end(&[0; 64]), None);
    }
}
