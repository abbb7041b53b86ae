//! What a topic of protocol version 2 consists of.

use std::{collections::BTreeSet, sync::Arc};

use data_encoding::HEXLOWER;
use iroh::EndpointId;

use super::{confirming::Confirming, named_readers::NamedReaders};
use crate::{
    access::Access,
    delivery::{Delivery, Publisher, Resumer},
    discovery::KeepersInLog,
    file_transfer::FileTransfer,
    gossip::{Gossip, Sender},
    peers::{Control, Handlers},
    presence::Presence,
    requests::{Balancer, RequestServer},
    values::Values,
    wire::v2::TopicKeys,
};

/// The features of a version 2 topic. Each owns its state.
#[derive(Debug)]
pub(crate) struct Features {
    pub(super) keys: TopicKeys,
    pub(super) gossip: Gossip,
    pub(super) control: Control,
    pub(super) delivery: Arc<Delivery>,
    pub(super) presence: Arc<Presence>,
    pub(super) values: Arc<Values>,
    pub(super) requests: Arc<RequestServer>,
    pub(super) balancer: Balancer,
    /// Set if the topic is managed.
    pub(super) access: Option<Arc<Access>>,
    pub(super) publisher: Publisher,
    pub(super) sender: Sender,
    pub(super) handlers: Arc<Handlers>,
    /// The log's last cursor before any peer was heard.
    pub(super) cursor_at_join: u64,
    pub(super) saved_keepers: Option<Arc<KeepersInLog>>,
    /// Set if the log saves the position of the first subscriber.
    pub(super) resumer: Option<Arc<Resumer>>,
    pub(super) named_readers: NamedReaders,
    pub(super) files: FileTransfer,
    /// Set if closing waits for an acknowledgment.
    pub(super) confirming: Option<Confirming>,
}

impl Features {
    /// Whether some member has acknowledged each of this node's messages and writes. It asks nobody.
    pub(super) fn has_receipts_for_all(&self) -> bool {
        self.delivery.has_receipts_for_all() && self.values.has_receipts_for_all()
    }

    pub(crate) fn mark_keepers(&self, keepers: &BTreeSet<EndpointId>) {
        if !keepers.is_empty() {
            self.delivery.update(|replica| replica.mark_keepers(keepers.iter().map(|keeper| *keeper.as_bytes())));
        }
    }

    /// Names the ticket's keepers for an error's text. `None` if a member without a log may stand in for a keeper.
    pub(super) fn describe_marks(&self) -> Option<String> {
        let keepers: Vec<_> = self.delivery.replica().expected_keepers().map(|id| HEXLOWER.encode(&id)).collect();
        match keepers.as_slice() {
            [] => None,
            [keeper] => Some(format!("the ticket marks the keeper {keeper}")),
            _ => Some(format!("the ticket marks the keepers {}", keepers.join(", "))),
        }
    }
}
