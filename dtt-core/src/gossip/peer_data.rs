//! The addresses in join messages, in the encoding of iroh-gossip 0.101. They are followed by the node's address hints, encoded as in its
//! DHT records, which peers that run iroh-gossip's `net` part ignore.

use std::{collections::BTreeSet, net::SocketAddr};

use iroh::{EndpointAddr, EndpointId, RelayUrl};
use iroh_gossip::proto::{HyparviewConfig, PeerData};
use serde::{Deserialize, Serialize};

use crate::{
    config::AddressHints,
    transport::{address_ranking, to_hints},
    wire::{AddressHint, HintOwner, decode_hints, encode_hints},
};

/// Addresses of one peer that are written and read. More are not worth remembering.
const MAX_ADDRESSES: usize = 16;
/// A shuffle's fixed overhead: two tags, the origin, the peer count, the TTL, and one byte since the limit is exclusive.
const SHUFFLE_OVERHEAD: usize = 2 + 32 + 1 + 3 + 1;
/// Its overhead per peer: the id, the option tag and the data's length.
const PEER_OVERHEAD: usize = 32 + 1 + 2;

#[derive(Serialize, Deserialize)]
struct AddrInfo {
    relay: Option<RelayUrl>,
    direct: BTreeSet<SocketAddr>,
}

/// The size limit of the data. A shuffle must fit that of some active peers, some passive peers and its origin.
fn max_len(max_message_size: usize) -> usize {
    let config = HyparviewConfig::default();
    let peers = config.shuffle_active_view_count + config.shuffle_passive_view_count + 1;
    (max_message_size.saturating_sub(SHUFFLE_OVERHEAD) / peers).saturating_sub(PEER_OVERHEAD)
}

/// `policy` selects the address hints. If not all addresses fit, the least useful are omitted. One IPv4 address always fits.
pub(crate) fn encode(address: &EndpointAddr, policy: AddressHints, max_message_size: usize) -> PeerData {
    let max_len = max_len(max_message_size);
    let relay = address.relay_urls().next();
    let direct = address_ranking::own(address.ip_addrs().copied());
    let hints = address_ranking::own(to_hints(address.addrs.iter().cloned(), policy));
    let write = |relay: Option<&RelayUrl>, max_direct: usize, max_hints: usize| {
        let info = AddrInfo { relay: relay.cloned(), direct: direct.iter().take(max_direct).copied().collect() };
        // An address is plain data, so encoding it into memory does not fail.
        let mut data = postcard::to_vec(&info).unwrap_or_default();
        data.extend(encode_hints(hints.iter().take(max_hints).map(|hint| (HintOwner::Publisher, hint))));
        Some(data).filter(|data| data.len() <= max_len)
    };
    let data = (1..=MAX_ADDRESSES).rev().find_map(|max_direct| write(relay, max_direct, max_direct));
    // The relay's name may be too long.
    PeerData::new(data.or_else(|| write(None, 1, 1)).or_else(|| write(None, 1, 0)).unwrap_or_default())
}

/// The peer's addresses, if any, and its address hints.
pub(crate) fn decode(id: EndpointId, data: &PeerData) -> (Option<EndpointAddr>, Vec<AddressHint>) {
    let Ok((info, rest)) = postcard::take_from_bytes::<AddrInfo>(data.as_bytes()) else { return (None, Vec::new()) };
    let direct = address_ranking::of_peer(info.direct, MAX_ADDRESSES);
    let address = direct.into_iter().fold(EndpointAddr::new(id), EndpointAddr::with_ip_addr);
    let address = info.relay.into_iter().fold(address, EndpointAddr::with_relay_url);
    let hints = decode_hints(rest).unwrap_or_default().into_iter();
    let hints = hints.filter(|(owner, _)| *owner == HintOwner::Publisher).map(|(_, hint)| hint);
    ((!address.is_empty()).then_some(address), address_ranking::of_peer(hints, MAX_ADDRESSES))
}

pub(crate) fn decode_address(id: EndpointId, data: &[u8]) -> Option<EndpointAddr> {
    decode(id, &PeerData::new(data.to_vec())).0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes that the option `max_message_size` allows: the smallest, and the default.
    const SIZES: [usize; 2] = [512, 4096];

    #[test]
    fn others_may_repeat_only_what_the_records_of_a_node_say() {
        let id = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let direct: SocketAddr = ([192, 168, 1, 2], 4433).into();
        let relay: RelayUrl = "https://relay.example/".parse().unwrap();
        let address = EndpointAddr::new(id).with_ip_addr(direct).with_relay_url(relay.clone());
        let [by_relay, by_ip] = [AddressHint::Relay(relay.to_string()), AddressHint::Ip(direct)];
        for (policy, hints) in [
            (AddressHints::Auto, vec![by_relay.clone()]),
            (AddressHints::All, vec![by_relay.clone(), by_ip]),
            (AddressHints::RelayOnly, vec![by_relay]),
            (AddressHints::Off, vec![]),
        ] {
            let data = encode(&address, policy, 4096);
            assert_eq!(decode(id, &data), (Some(address.clone()), hints));
            let record =
                [data.as_bytes(), &crate::wire::v2::BehindNat { forwarder: Some([7; 32]) }.to_bytes()].concat();
            assert_eq!(decode(id, &PeerData::new(record)).0, Some(address.clone()));
            // As a peer of iroh-gossip reads it.
            assert!(postcard::from_bytes::<AddrInfo>(data.as_bytes()).is_ok());
        }
        assert_eq!(decode(id, &PeerData::new(vec![9, 9, 9])), (None, vec![]));
    }

    #[test]
    fn a_shuffle_has_room_for_the_data_of_its_peers() {
        let id = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let relay: RelayUrl = "https://relay.a-region-with-a-long-name.example/".parse().unwrap();
        let v4 = (0..30).map(|n| SocketAddr::from(([172, 17, n, 1], 65_535)));
        let v6 = (0..30).map(|n| SocketAddr::from(([0xFD00, n, 0, 0, 0, 0, 0, 1], 65_535)));
        let with =
            |addresses: Vec<SocketAddr>| addresses.into_iter().fold(EndpointAddr::new(id), EndpointAddr::with_ip_addr);
        let v4 = with(v4.collect());
        for address in [v4.clone(), with(v6.collect()), v4.clone().with_relay_url(relay), v4] {
            for size in SIZES {
                let data = encode(&address, AddressHints::All, size);
                let peers = vec![(id, Some(data.clone())); 8];
                // A shuffle, as iroh-gossip's state machine writes it.
                let shuffle = postcard::to_vec(&(0u8, 2u8, id, peers, u16::MAX)).unwrap();
                assert!(shuffle.len() < size, "{} bytes in {size}", shuffle.len());
                assert!(decode(id, &data).0.is_some_and(|found| found.ip_addrs().next().is_some()), "{size}");
                assert!(crate::gossip::frame::decode(&shuffle, size).is_some(), "it is one");
            }
        }
    }
}
