//! What nodes say about the client's address.

use std::net::{IpAddr, SocketAddr};

use super::{SECOND, item};
use crate::dht::proto::{Effort, ExternalAddress, Kad, Output, Urgency};

const HOME: [u8; 4] = [8, 8, 8, 8];

/// What a client believes when each node (the last byte of its address) has told it an address and maybe a port.
fn believed(told: impl IntoIterator<Item = (u8, [u8; 4], Option<u16>)>) -> Option<(IpAddr, bool)> {
    let mut kad = Kad::new(SECOND, [1; 32]);
    for (at, (node, ip, port)) in (1..).zip(told) {
        let (node, now) = (SocketAddr::from(([5, 5, 5, node], at)), SECOND * at.into());
        kad.doubt();
        kad.enter_by(vec![node]);
        let number = kad.read(item(0, 1).0, Urgency::First, Effort::Full, now);
        let sent = |output| if let Output::Send(to, packet) = output { (to == node).then_some(packet) } else { None };
        let query = std::iter::from_fn(|| kad.next_output()).find_map(sent).unwrap();
        // A query ends with its number and its kind.
        let transaction = &query[query.len() - 11..][..4];
        let seen: Vec<u8> = ip.into_iter().chain(port.into_iter().flat_map(u16::to_be_bytes)).collect();
        let (head, reply) = (format!("d2:ip{}:", seen.len()), format!("1:rd2:id20:{}e1:t4:", "x".repeat(20)));
        kad.cancel(number, now);
        kad.receive(node, &[head.as_bytes(), &seen, reply.as_bytes(), transaction, b"1:y1:re"].concat(), now);
    }
    kad.outside().map(|ExternalAddress { ip, is_symmetric }| (ip, is_symmetric))
}

#[test]
fn an_address_is_believed_if_several_nodes_and_most_agree() {
    let home = |node| (node, HOME, Some(4000));
    assert_eq!(believed([1, 2].map(home)), None);
    assert_eq!(believed([1; 5].map(home)), None, "one address with many ports is one witness");
    assert_eq!(believed([1, 2, 3].map(home)), Some((HOME.into(), false)));
    let moved = |nodes| believed((1..=16).map(home).chain((0..nodes).map(|node| (100 + node, [9; 4], Some(4000)))));
    assert_eq!([7, 8, 9].map(moved), [Some((HOME.into(), false)), None, Some(([9; 4].into(), false))]);
}

#[test]
fn a_nat_is_symmetric_if_most_nodes_see_another_port() {
    let is_symmetric = |port: fn(u16) -> Option<u16>| believed((0..16).map(|node| (node, HOME, port(node.into()))));
    assert_eq!(is_symmetric(|node| Some(4000 + node)), Some((HOME.into(), true)));
    assert_eq!(is_symmetric(|node| Some(4000 + node / 8)), Some((HOME.into(), false)), "the socket is new");
    assert_eq!(is_symmetric(|node| Some(4000 + node.min(4))), Some((HOME.into(), false)), "four nodes lie");
    assert_eq!(is_symmetric(|_| None), Some((HOME.into(), false)));
}

#[test]
fn the_few_nodes_of_one_slot_show_that_the_address_has_changed() {
    let told = (1..=16).map(|node| (node, HOME, Some(4000))).chain((0..32).map(|at| (1 + at % 4, [9; 4], Some(4000))));
    assert_eq!(believed(told), Some(([9; 4].into(), false)));
}
