//! The steps of hole punching, which the peer table queues for `hole_punching.rs`.

use std::net::SocketAddr;

use iroh::EndpointId;

use crate::{
    transport::to_transport,
    wire::{AddressHint, v2::Introduction},
};

/// Limits queued steps, neighbors asked per dial, and concurrent dial-backs, so that peers cannot make a node dial at will.
pub(crate) const MAX_PENDING: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// This node wants a peer to dial it: its own dial has no answer yet, or it is to forward to that peer.
    Introduce(EndpointId),
    /// A neighbor dials the peer with this [`Introduction::digest`].
    Ask(EndpointId, [u8; 32]),
    /// A peer at this address dials this node.
    Dial(EndpointId, SocketAddr),
}

impl Step {
    /// `None` if the datagram is no step, or asks in the name of another node.
    pub(crate) fn read(from: &EndpointId, datagram: &[u8]) -> Option<Self> {
        match Introduction::from_bytes(datagram)? {
            Introduction::Ask(dialer, digest) => (dialer == *from.as_bytes()).then_some(Self::Ask(*from, digest)),
            Introduction::Dial(dialer, address) => {
                to_transport(&AddressHint::Ip(address))?;
                Some(Self::Dial(EndpointId::from_bytes(&dialer).ok()?, address))
            }
        }
    }
}
