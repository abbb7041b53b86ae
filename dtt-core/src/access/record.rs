//! What a member of a managed topic stores. Apart from the former neighbors it only grows, so any two records can be merged.

use std::collections::BTreeMap;

use iroh::EndpointAddr;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{
    names::Names,
    owner::{Invitation, merge_invitations},
    view::{Collection, View, add_list, named_manifests},
};
use crate::{
    base::{ids::PeerId, trailing},
    wire::{
        LogKey,
        v2::access::{List, ManifestId, Proof},
    },
};

const ASSOCIATED_DATA: &[u8] = b"access 1";

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// Counts the writes to its place.
    pub(super) generation: u64,
    lists: Vec<List>,
    pub(super) invitations: Vec<Invitation>,
    /// Former neighbors, the newest first.
    pub(super) peers: Vec<EndpointAddr>,
    #[serde(deserialize_with = "trailing::or_default")]
    names: Names,
    #[serde(deserialize_with = "trailing::or_default")]
    notices: BTreeMap<PeerId, Proof>,
    #[serde(deserialize_with = "trailing::or_default")]
    collections: BTreeMap<PeerId, Collection>,
}

impl Record {
    /// Adds what another record says. Its former neighbors count only if this one has none.
    pub(super) fn merge(&mut self, other: &Self) {
        for list in &other.lists {
            add_list(&mut self.lists, list.clone());
        }
        merge_invitations(&mut self.invitations, &other.invitations);
        if self.peers.is_empty() {
            self.peers.clone_from(&other.peers);
        }
        self.names.merge(&other.names);
        self.notices.extend(&other.notices);
        for (key, state) in &other.collections {
            state.note(&mut self.collections, *key);
        }
    }

    pub(super) fn add_to(&self, view: &mut View) {
        for list in &self.lists {
            view.add(list.clone());
        }
        view.names.merge(&self.names);
        view.notices.extend(&self.notices);
        for (key, state) in &self.collections {
            state.note(&mut view.collections, *key);
        }
    }

    /// The view has to include this record.
    pub(super) fn take_from(&mut self, view: &View) {
        self.lists.clone_from(&view.lists);
        self.names.clone_from(&view.names);
        self.notices.clone_from(&view.notices);
        self.collections.clone_from(&view.collections);
    }

    pub(super) fn manifests(&self) -> Vec<ManifestId> {
        named_manifests(&self.lists)
    }

    pub(super) fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(postcard::to_vec(self).unwrap_or_default())
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    pub(super) fn seal(&self, key: &LogKey) -> Vec<u8> {
        key.seal(ASSOCIATED_DATA, &self.to_bytes())
    }

    /// `None` if it is damaged, or of another topic.
    pub(super) fn open(key: &LogKey, sealed: &[u8]) -> Option<Self> {
        Self::from_bytes(&Zeroizing::new(key.open(ASSOCIATED_DATA, sealed)?))
    }
}
