//! How lists spread. Two peers compare digests, and each fetches from the other what it lacks.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future::join};
use iroh::EndpointId;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    manifest::Manifest,
    state::{AccessState, Change},
    timers,
    view::View,
};
use crate::{
    base::{ids::PeerId, probe, sync::Unpoisoned, time::timeout, weak_map::WeakMap},
    peers::{ACCESS_REQUEST, Control, ControlRequest, Policy, StreamError},
    wire::v2::{
        Detached,
        access::{Hash, List, MAX_FORKS, ManifestId, Proof, Reply, Request, Roster, verify_notice},
        replication::Frame,
    },
};

/// Peers that a guest asks to redeem its invitation.
const MAX_CONTACTS: usize = 16;

impl ControlRequest for Request {
    const KIND: u8 = ACCESS_REQUEST;
    const NAME: &str = "access";
    // A list that merges several full ones still fits.
    const POLICY: Policy =
        Policy { max_frame: Some(1 << 20), dials: false, probes: true, keeps_connection: true, ..Policy::BULK };

    fn encode(&self) -> Option<Vec<u8>> {
        Some([vec![Self::KIND], self.to_bytes()].concat())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_bytes(bytes.get(1..)?)
    }
}

pub(super) struct Exchange {
    pub(super) state: Arc<AccessState>,
    pub(super) control: Control,
    /// The first peers that have shown that they have the topic open, listed or not.
    pub(super) contacts: watch::Sender<Vec<EndpointId>>,
    /// Closes the topic.
    pub(super) token: CancellationToken,
    is_removed: AtomicBool,
    /// One fetch for each peer at a time, which bounds the memory that it can claim.
    fetching: Mutex<WeakMap<EndpointId, tokio::sync::Mutex<()>>>,
    fetching_manifests: tokio::sync::Mutex<()>,
}

impl Exchange {
    pub(super) fn new(state: Arc<AccessState>, control: Control, token: CancellationToken) -> Self {
        let (contacts, is_removed, fetching_manifests) = Default::default();
        Self { state, control, token, contacts, is_removed, fetching: WeakMap::new().into(), fetching_manifests }
    }

    /// Whether the owner's notice has come.
    pub(super) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::SeqCst) || self.state.is_removed()
    }

    /// Compares with a connected peer until both have the same. Returns whether it is admitted then.
    pub(super) async fn compare(&self, peer: EndpointId) -> bool {
        let _in_use = self.control.peers.usage().request(peer);
        loop {
            let own = self.state.digest();
            let Ok(Reply::Digest(theirs)) = self.ask(peer, &Request::Compare(own)).await else { return false };
            if self.catch_up(peer, &theirs).await {
                return true;
            }
            if self.state.digest() == own {
                return false;
            }
        }
    }

    pub(super) async fn compare_for_streams(self: Arc<Self>, peer: PeerId) {
        let is_admitted = match EndpointId::from_bytes(&peer) {
            Ok(id) => self.token.run_until_cancelled(self.compare(id)).await == Some(true),
            Err(_) => false,
        };
        self.state.admission.compared(&peer, !is_admitted);
    }

    pub(super) async fn ask(&self, peer: EndpointId, request: &Request) -> Result<Reply, StreamError> {
        let asked = async { self.control.call(peer, request, None).await?.first().await };
        // If the peer has restarted, the connection may be that of its earlier process.
        Reply::from_bytes(&self.control.peers.closing_if_gone(peer, Box::pin(asked)).await?)
            .ok_or(StreamError::Malformed)
    }

    /// Takes what a peer with this digest has. Returns whether it is admitted then.
    pub(super) async fn catch_up(&self, peer: EndpointId, digest: &Hash) -> bool {
        let fetching = self.fetching.lock().unpoisoned().get_or_default(peer);
        let _turn = fetching.lock().await;

        self.state.refresh().await;
        let differs = self.state.digest() != *digest;
        let lacks_names = self.state.view.borrow().lacks_names();
        if (differs || lacks_names)
            && let Err(error) = self.fetch(peer, differs).await
        {
            Request::log_failure(peer, &error);
        }

        let is_supplier = self.state.suppliers().is_some_and(|suppliers| suppliers.contains(&peer));
        if is_supplier
            && self.state.digest() == *digest
            && self.state.role(peer.as_bytes()).is_some()
            && self.state.role(&self.state.own).is_some()
            && self.state.commit(Change::Supplied).await.is_err()
        {
            tracing::debug!(target: "dtt::topic", "the log still lacks its list");
        }

        self.contacts.send_if_modified(|contacts| {
            let is_new = (contacts.len() < MAX_CONTACTS || peer == self.state.owner) && !contacts.contains(&peer);
            if is_new {
                contacts.push(peer);
            }
            is_new
        });
        self.state.admit(peer.as_bytes(), digest)
    }

    /// The response to [`Request::GetLists`].
    pub(super) fn lists_for(&self, peer: &EndpointId) -> Vec<Reply> {
        let view = self.state.view.borrow();
        match view.notice(peer.as_bytes()) {
            Some(notice) => vec![Reply::Notice(notice)],
            None if view.role(peer.as_bytes()).is_some() => view.lists.iter().cloned().map(Reply::List).collect(),
            None => Vec::new(),
        }
    }

    /// The response to [`Request::GetRosters`].
    pub(super) fn rosters_for(&self, peer: &EndpointId) -> Vec<Reply> {
        let view = self.state.view.borrow();
        let is_member = view.role(peer.as_bytes()).is_some();
        view.names.rosters.iter().filter(|_| is_member).cloned().map(Reply::Roster).collect()
    }

    /// The response to [`Request::GetManifest`]. Only a list tells the id.
    pub(super) fn manifest(&self, id: &ManifestId) -> impl Iterator<Item = Bytes> + use<> {
        let mut rest = self.state.view.borrow().manifest(id).map(|it| it.bytes.clone()).unwrap_or_default();
        std::iter::from_fn(move || (!rest.is_empty()).then(|| rest.split_to(rest.len().min(Detached::PIECE))))
    }

    async fn fetch_lists(&self, peer: EndpointId) -> Result<Vec<List>, StreamError> {
        let AccessState { topic, owner, own, .. } = &*self.state;
        let mut frames = self.control.call(peer, &Request::GetLists, None).await?.take(MAX_FORKS);
        let mut lists = Vec::new();
        while let Some(frame) = frames.try_next().await? {
            match Reply::from_bytes(&frame) {
                Some(Reply::List(list)) if list.verify(topic, owner.as_bytes()) => lists.push(list),
                Some(Reply::Notice(notice)) if verify_notice(topic, owner.as_bytes(), own, &notice) => {
                    self.take_notice(notice).await
                }
                _ => return Err(StreamError::Refused("the owner has not signed it")),
            }
        }
        Ok(lists)
    }

    /// A failure gives none: a list must be installed even if its roster cannot be had.
    async fn fetch_rosters(&self, peer: EndpointId) -> Vec<Roster> {
        let Ok(response) = self.control.call(peer, &Request::GetRosters, None).await else { return Vec::new() };
        let frames: Vec<_> = response.frames().take(MAX_FORKS).collect().await;
        let verified = |frame: &Bytes| match Reply::from_bytes(frame)? {
            Reply::Roster(roster) if roster.verify(&self.state.topic, self.state.owner.as_bytes()) => Some(roster),
            _ => None,
        };
        frames.iter().filter_map(verified).collect()
    }

    async fn fetch(&self, peer: EndpointId, needs_lists: bool) -> Result<(), StreamError> {
        let lists = async { if needs_lists { self.fetch_lists(peer).await } else { Ok(Vec::new()) } };
        let (lists, rosters) = Box::pin(join(lists, self.fetch_rosters(peer))).await;
        let lists = lists?;
        if self.state.suppliers().is_some_and(|suppliers| !suppliers.contains(&peer)) {
            return Ok(());
        }

        let with_lists = || {
            let mut view = self.state.view.borrow().clone();
            for list in &lists {
                view.add(list.clone());
            }
            view
        };
        // Several neighbors offer a removal at once, and its manifest may be large.
        let lacks_manifests = !with_lists().missing_manifests().is_empty();
        let _turn = if lacks_manifests {
            timeout(timers::MANIFEST_WAIT, self.fetching_manifests.lock()).await.ok()
        } else {
            None
        };

        let mut view = with_lists();
        if needs_lists && view.role(peer.as_bytes()).is_some() {
            self.fetch_manifests(peer, &mut view).await?;
        }
        for roster in rosters {
            view.names.add(roster);
        }

        if view.digest() != self.state.digest() || view.names != self.state.view.borrow().names {
            self.state
                .commit(Change::Install(view))
                .await
                .or(Err(StreamError::Refused("the list cannot be stored")))?;
        }
        if self.state.is_removed() {
            self.leave();
        }
        Ok(())
    }

    /// A manifest that the peer lacks stays missing. The digest shows that to the next one.
    async fn fetch_manifests(&self, peer: EndpointId, view: &mut View) -> Result<(), StreamError> {
        for id in view.missing_manifests() {
            let mut frames = self.control.call(peer, &Request::GetManifest(id), None).await?;
            let mut bytes = Vec::new();
            while bytes.len() < Manifest::size(&id)
                && let Some(frame) = frames.try_next().await?
            {
                bytes.extend_from_slice(&frame);
            }
            if let Some(manifest) = Manifest::new(id, bytes) {
                view.add_manifest(manifest);
            }
        }
        Ok(())
    }

    /// The notice is stored before the topic closes, since the program may end then.
    async fn take_notice(&self, notice: Proof) {
        if !probe::ignores("admission") && self.state.commit(Change::Notice(notice)).await.is_err() {
            tracing::debug!(target: "dtt::topic", "this node has to be told of its removal again after a restart");
        }
        self.leave();
    }

    /// Closes the topic if a transaction finds this node's removal, which another process has stored.
    pub(super) async fn leave_when_removed(self: Arc<Self>) {
        let mut views = self.state.view.subscribe();
        if views.wait_for(|view| view.notice(&self.state.own).is_some()).await.is_ok() {
            self.leave();
        }
    }

    fn leave(&self) {
        if !probe::ignores("admission") && !self.is_removed.swap(true, Ordering::SeqCst) {
            tracing::warn!(target: "dtt::topic", "this node was removed from the topic, which closes");
            self.token.cancel();
        }
    }
}
