//! What a node has installed, and what follows from it for each key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{manifest::Manifest, names::Names};
use crate::{
    base::ids::PeerId,
    wire::v2::access::{Entry, Hash, List, MAX_FORKS, ManifestId, Proof, Role},
};

/// How far the owner has come in collecting a removed writer's messages from the keepers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Collection {
    Due,
    /// Also if the removal has skipped it.
    Done,
}

impl Collection {
    /// A collection that is done never becomes due again.
    pub(super) fn note(self, collections: &mut BTreeMap<PeerId, Self>, key: PeerId) {
        collections.entry(key).and_modify(|known| *known = self.max(*known)).or_insert(self);
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct View {
    owner: PeerId,
    /// None includes another. There are several only if the owner has lost its state, or runs twice.
    pub(super) lists: Vec<List>,
    pub(super) manifests: Vec<Manifest>,
    /// The notices that keys on this machine have got. A removed key gets no list, so these may be newer than the lists.
    pub(super) notices: BTreeMap<PeerId, Proof>,
    pub(super) collections: BTreeMap<PeerId, Collection>,
    /// The digest does not cover them.
    pub(super) names: Names,
}

impl View {
    /// Version 0, which lists the owner alone.
    pub(super) fn new(owner: PeerId) -> Self {
        Self {
            owner,
            lists: Vec::new(),
            manifests: Vec::new(),
            notices: BTreeMap::new(),
            collections: BTreeMap::new(),
            names: Names::default(),
        }
    }

    pub(super) fn version(&self) -> u64 {
        self.lists.first().map_or(0, |list| list.version)
    }

    /// The owner signs a roster beside each list, but the roster is fetched later, and a list that 0.1.0-5 has stored has none.
    pub(super) fn lacks_names(&self) -> bool {
        self.names.version() < self.version()
    }

    pub(super) fn digest(&self) -> Hash {
        let mut hasher = blake3::Hasher::new();
        for list in &self.lists {
            hasher.update(list.signature.as_flattened());
        }
        for manifest in &self.manifests {
            hasher.update(&manifest.id.hash);
        }
        hasher.finalize().into()
    }

    /// Adds a verified list.
    pub(super) fn add(&mut self, list: List) {
        add_list(&mut self.lists, list);
        let named = named_manifests(&self.lists);
        self.manifests.retain(|manifest| named.contains(&manifest.id));
    }

    pub(super) fn add_manifest(&mut self, manifest: Manifest) {
        if let Err(at) = self.find_manifest(&manifest.id)
            && named_manifests(&self.lists).contains(&manifest.id)
        {
            self.manifests.insert(at, manifest);
        }
    }

    pub(super) fn manifest(&self, id: &ManifestId) -> Option<&Manifest> {
        self.find_manifest(id).ok().map(|at| &self.manifests[at])
    }

    pub(super) fn missing_manifests(&self) -> Vec<ManifestId> {
        named_manifests(&self.lists).into_iter().filter(|id| self.manifest(id).is_none()).collect()
    }

    /// Of conflicting lists, every removal counts, and only the rights that all give.
    pub(super) fn entry(&self, key: &PeerId) -> Option<Entry> {
        let entries = self.lists.iter().map(|list| list.entries.get(key).copied());
        match entries.clone().max().flatten() {
            _ if *key == self.owner => Some(Entry::Member(Role::Admin)),
            removed @ Some(Entry::Removed { .. }) => removed,
            _ => entries.min().flatten(),
        }
    }

    pub(super) fn role(&self, key: &PeerId) -> Option<Role> {
        match self.entry(key)? {
            Entry::Member(role) if !self.notices.contains_key(key) => Some(role),
            _ => None,
        }
    }

    /// The proof of a key's removal.
    pub(super) fn notice(&self, key: &PeerId) -> Option<Proof> {
        match self.entry(key) {
            Some(Entry::Removed { notice, .. }) => Some(notice),
            _ => self.notices.get(key).copied(),
        }
    }

    pub(super) fn manifest_id(&self, key: &PeerId) -> Option<ManifestId> {
        if let Entry::Removed { manifest, .. } = self.entry(key)? { manifest } else { None }
    }

    pub(super) fn is_due(&self, key: &PeerId) -> bool {
        self.collections.get(key) == Some(&Collection::Due)
    }

    /// The entries of the least list that includes all.
    pub(super) fn merged(&self) -> BTreeMap<PeerId, Entry> {
        let mut merged = BTreeMap::new();
        for (key, entry) in self.lists.iter().flat_map(|list| &list.entries) {
            if merged.get(key) < Some(entry) {
                merged.insert(*key, *entry);
            }
        }
        merged
    }

    /// Whether a key may be the author of this envelope.
    pub(super) fn accepts(&self, author: &PeerId, envelope: &[u8]) -> bool {
        match self.entry(author) {
            Some(Entry::Member(role)) => role >= Role::Writer,
            Some(Entry::Removed { manifest: Some(id), .. }) => {
                self.manifest(&id).is_some_and(|it| it.contains(envelope))
            }
            _ => false,
        }
    }

    fn find_manifest(&self, id: &ManifestId) -> Result<usize, usize> {
        self.manifests.binary_search_by_key(id, |manifest| manifest.id)
    }
}

/// A higher version alone replaces nothing, so a restored owner undoes no removal.
pub(super) fn add_list(lists: &mut Vec<List>, list: List) {
    if lists.iter().any(|known| known.includes(&list)) {
        return;
    }
    lists.retain(|known| !list.includes(known));
    let at = lists.partition_point(|known| (known.version, known.signature) > (list.version, list.signature));
    lists.insert(at, list);
    lists.truncate(MAX_FORKS);
}

pub(super) fn named_manifests(lists: &[List]) -> Vec<ManifestId> {
    let entries = lists.iter().flat_map(|list| list.entries.values());
    entries.filter_map(|entry| if let Entry::Removed { manifest, .. } = entry { *manifest } else { None }).collect()
}
