//! One query to one node, outside of any search.

use std::net::SocketAddr;

use rand::{Rng, RngExt};

use super::{
    id::Id,
    packet::{Query, Response, ask},
};

/// Tests a bootstrap node with a `find_node`, like a client's first query.
#[derive(Debug)]
pub(crate) struct Ping {
    pub(crate) packet: Vec<u8>,
    transaction: u32,
}

impl Ping {
    pub(crate) fn new(rng: &mut impl Rng) -> Self {
        let id = Id(rng.random());
        let transaction = rng.random();
        Self { packet: ask(&Query::FindNode, &id, &id, transaction), transaction }
    }

    pub(crate) fn is_answered(&self, packet: &[u8], from: SocketAddr) -> bool {
        Response::read(packet, from)
            .is_some_and(|it| it.transaction == self.transaction && matches!(it.content, Some(Ok(_))))
    }
}
