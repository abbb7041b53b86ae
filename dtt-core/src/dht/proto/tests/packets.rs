//! What stands in packets.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use rand::{SeedableRng, rngs::StdRng};

use crate::dht::proto::{
    Id, Item,
    packet::{Query, Reply, Response, ask},
};

/// What is read of a response with this field.
fn reply(from: &str, name: &str, value: &[u8]) -> Reply {
    let head = format!("d1:rd2:id20:{}{}:{name}{}:", "x".repeat(20), name.len(), value.len());
    let packet = [head.as_bytes(), value, b"e1:t4:abcd1:y1:re"].concat();
    Response::read(&packet, from.parse().unwrap()).unwrap().content.unwrap().unwrap()
}

#[test]
fn a_node_of_ipv6_sends_nobody_to_ipv4_or_into_the_local_network() {
    let named = ["::ffff:127.0.0.1", "::ffff:192.168.1.1", "::ffff:224.0.0.1", "::ffff:8.8.8.8", "::1", "2001:db8::2"];
    let compact = named.map(|ip| [&[7; 20][..], &ip.parse::<Ipv6Addr>().unwrap().octets(), &[0, 80]].concat());
    let nodes = reply("[2001:db8::1]:6881", "nodes6", &compact.concat()).nodes;
    assert_eq!(nodes, [(Id([7; 20]), "[2001:db8::2]:80".parse::<SocketAddr>().unwrap())]);
}

/// BEP 42's own examples, and IPv6's from libtorrent's tests.
#[test]
fn an_id_fits_its_address() {
    let examples = [
        ("124.31.75.21", "5fbfbff10c5d6a4ec8a88e4c6ab4c28b95eee401"),
        ("21.75.31.124", "5a3ce9c14e7a08645677bbd1cfe7d8f956d53256"),
        ("65.23.51.170", "a5d43220bc8f112a3d426c84764f8c2a1150e616"),
        ("84.124.73.14", "1b0321dd1bb1fe518101ceef99462b947a01ff41"),
        ("43.213.53.83", "e56f6cbf5b7c4be0237986d5243b87aa6d51305a"),
    ];
    for (ip, id) in examples {
        let ip: IpAddr = ip.parse().unwrap();
        let id = Id(data_encoding::HEXLOWER.decode(id.as_bytes()).unwrap().try_into().unwrap());
        assert!(id.fits(ip) && !id.fits("124.31.75.22".parse().unwrap()));
    }
    let mut rng = StdRng::seed_from_u64(1);
    for ip in ["2001:db8::1", "8.8.8.8"] {
        let ip: IpAddr = ip.parse().unwrap();
        assert!(Id::of_address(ip, &mut rng).fits(ip));
    }
}

/// BEP 32 allows 1,024 bytes in a packet, and BEP 44 a value that does not fit there. libtorrent sends such packets, and reads 1,500 bytes.
#[test]
fn no_node_can_make_a_store_larger_than_one_packet() {
    let size = |value: usize, token: usize| {
        let token = reply("8.8.8.8:6881", "token", &vec![1; token]).token?;
        let item = Item { key: [1; 32], seq: i64::MAX, value: vec![1; value].into(), signature: [1; 64] };
        let query = Query::Put { item: &item, salt: &[1; 32], token: &token, compare: Some(i64::MAX) };
        Some(ask(&query, &Id([1; 20]), &Id([1; 20]), 1).len())
    };
    let largest = (1..1500).filter_map(|token| size(996, token)).max().unwrap();
    println!("the largest store has {largest} bytes, and a usual one {:?}", size(680, 20));
    assert!(largest <= 1492 - 48, "PPPoE's packet, less the headers of IPv6 and UDP");
    assert!(size(680, 20).unwrap() <= 1024, "a record of version 1 with its publisher's relay");
}

/// So smaller records would not keep a topic's packets within BEP 32's limit.
#[test]
fn an_answer_with_the_smallest_record_exceeds_1024_bytes_over_ipv6() {
    use crate::wire::{GossipRecordContent, Record, v2::RECORD_OVERHEAD};
    let record = Record::MIN_BYTES + GossipRecordContent::BYTES + RECORD_OVERHEAD;
    let field = |name: &str, bytes: usize| format!("{}:{name}{bytes}:{}", name.len(), "x".repeat(bytes));
    let [ip, id, key, nodes, signature, token, value, transaction] =
        [("ip", 18), ("id", 20), ("k", 32), ("nodes6", 8 * 38), ("sig", 64), ("token", 4), ("v", record), ("t", 4)]
            .map(|(name, bytes)| field(name, bytes));
    let packet = format!("d{ip}1:rd{id}{key}{nodes}3:seqi1800000000000e{signature}{token}{value}e{transaction}1:y1:re");
    let answer = Response::read(packet.as_bytes(), "[2001:db8::1]:6881".parse().unwrap()).unwrap();
    let reply = answer.content.unwrap().unwrap();
    assert_eq!((reply.nodes.len(), reply.item.unwrap().value.len(), packet.len()), (8, 504, 1044));
}
