//! The installed view of a managed topic. It changes only by a transaction, which is on disk before anybody acts on it.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use ed25519_dalek::SigningKey;
use iroh::{EndpointAddr, EndpointId};
use tokio::sync::watch;

use super::{
    files::{Files, Record},
    manifest::Manifest,
    owner::{Invitation, Owner},
    view::View,
};
use crate::{
    base::{
        clock::unix_ms,
        error::{Error, Result},
        ids::PeerId,
        platform::HAS_FILES,
        sync::Unpoisoned,
        task,
    },
    config::TopicConfig,
    delivery::Authors,
    peers::Admission,
    wire::{
        TopicId,
        v2::{
            TopicKeys,
            access::{Command, Denial, Hash, Role},
        },
    },
};

/// A topic that was just closed may still be writing when it is joined again.
static WRITING: Mutex<()> = Mutex::new(());

pub(super) enum Change {
    /// Only reads what another process has written.
    None,
    /// Verified lists and their manifests.
    Install(View),
    Command {
        caller: PeerId,
        command: Command,
        manifest: Option<Manifest>,
    },
    Peers(Vec<EndpointAddr>),
}

/// What a transaction gives.
pub(super) struct Committed {
    pub(super) outcome: Result<(), Denial>,
    pub(super) peers: Vec<EndpointAddr>,
    pub(super) invitations: Vec<Invitation>,
}

#[derive(Debug)]
pub(crate) struct AccessState {
    pub(super) topic: TopicId,
    pub(super) owner: EndpointId,
    pub(super) own: PeerId,
    key: SigningKey,
    files: Files,
    pub(super) view: watch::Sender<View>,
    pub(crate) admission: Arc<Admission>,
}

impl AccessState {
    /// Checks that a node can be a member. It reads no file yet. `key` is `None` unless it outlasts the process.
    pub(crate) fn new(
        keys: &TopicKeys,
        owner: EndpointId,
        key: Option<&SigningKey>,
        config: &TopicConfig,
        state_dir: Option<&Path>,
        admission: Arc<Admission>,
    ) -> Result<Arc<Self>> {
        if !HAS_FILES {
            return Err(Error::argument(
                "ticket",
                "its topic is managed, and a page has no files to keep the access list in",
            ));
        }
        let key = key.ok_or_else(|| {
            Error::argument("secret_key", "not set, but a member of a managed topic needs a lasting key")
        })?;
        let own = key.verifying_key().to_bytes();
        if config.unsigned_messages() {
            return Err(Error::argument("unsigned_messages", "true, but a managed topic takes only signed messages"));
        }
        let prefix: PathBuf = match (config.log().path(), state_dir) {
            (Some(log), _) => log.into(),
            _ if own == *owner.as_bytes() => {
                return Err(Error::argument("log.path", "not set, but the owner of a managed topic needs a log"));
            }
            (None, Some(folder)) => folder.join("topic"),
            (None, None) => {
                return Err(Error::argument(
                    "log.path",
                    "not set, but a member of a managed topic needs it or state_dir for the access list",
                ));
            }
        };
        let files = Files::new(std::path::absolute(&prefix).unwrap_or(prefix), keys.log_key(), &own);
        let view = watch::Sender::new(View::new(*owner.as_bytes()));
        Ok(Arc::new(Self { topic: *keys.topic_id(), owner, own, key: key.clone(), files, view, admission }))
    }

    /// Reads the files, and returns the remembered peers.
    pub(crate) async fn load(self: &Arc<Self>) -> Result<Vec<EndpointAddr>> {
        Ok(self.commit(Change::None).await?.peers)
    }

    pub(super) fn is_owner(&self) -> bool {
        self.own == *self.owner.as_bytes()
    }

    pub(super) fn role(&self, key: &PeerId) -> Option<Role> {
        self.view.borrow().role(key)
    }

    pub(super) fn digest(&self) -> Hash {
        self.view.borrow().digest()
    }

    /// Opens the streams of a peer if both are listed, and it has what this node has.
    pub(super) fn admit(&self, peer: &PeerId, digest: &Hash) -> bool {
        let view = self.view.borrow();
        let admits = view.digest() == *digest && view.role(peer).is_some() && view.role(&self.own).is_some();
        if admits {
            self.admission.admit(*peer);
        }
        admits
    }

    /// A transaction that has begun is completed, even if the caller stops waiting.
    pub(super) async fn commit(self: &Arc<Self>, change: Change) -> Result<Committed> {
        let this = self.clone();
        task::blocking(move || this.apply(change)).await.ok_or(Error::Closed("the topic"))?.map_err(|error| {
            let problem = format!("the access list {}: {error}", self.files.prefix.display());
            tracing::warn!(target: "dtt::topic", "{problem}");
            Error::System(problem)
        })
    }

    fn apply(&self, change: Change) -> io::Result<Committed> {
        let _writing = WRITING.lock().unpoisoned();
        let ((stored, newest), mut view) = (self.files.load()?, self.view.borrow().clone());
        stored.lists.iter().for_each(|list| view.add(list.clone()));
        view.names.merge(&stored.names);
        for id in view.missing_manifests() {
            self.files.load_manifest(id)?.into_iter().for_each(|manifest| view.add_manifest(manifest));
        }
        let (before, mut record) = (view.clone(), stored.clone());
        let outcome = self.change(&mut view, &mut record, change);
        view.manifests
            .iter()
            .filter(|it| before.manifest(&it.id).is_none())
            .try_for_each(|it| self.files.save_manifest(it))?;
        record.lists.clone_from(&view.lists);
        record.names.clone_from(&view.names);
        let (peers, invitations) = (record.peers.clone(), record.invitations.clone());
        if record != stored {
            self.files.save(record, newest)?;
        }
        if view.digest() != self.digest() {
            if view.lists.len() > 1 {
                tracing::warn!(target: "dtt::topic", "the topic's owner has signed conflicting access lists");
            }
            self.view.send_modify(|installed| {
                self.admission.list_changed(&|peer| view.role(peer).is_some());
                *installed = view;
            });
        } else if view.names != self.view.borrow().names {
            self.view.send_replace(view);
        }
        Ok(Committed { outcome, peers, invitations })
    }

    fn change(&self, view: &mut View, record: &mut Record, change: Change) -> Result<(), Denial> {
        let mut owner = Owner { topic: &self.topic, key: &self.key, view, invitations: &mut record.invitations };
        let mut outcome = Ok(());
        match change {
            Change::None => {}
            Change::Install(other) => {
                owner.view.names.merge(&other.names);
                other.lists.into_iter().for_each(|list| owner.view.add(list));
                other.manifests.into_iter().for_each(|manifest| owner.view.add_manifest(manifest));
            }
            Change::Command { caller, command, manifest } => {
                outcome = owner.execute(unix_ms(), &caller, &command, manifest)
            }
            Change::Peers(peers) => record.peers = peers,
        }
        if self.is_owner() {
            owner.reconcile();
        }
        outcome
    }
}

impl Authors for AccessState {
    fn includes(&self, author: &PeerId) -> bool {
        self.view.borrow().accepts(author, None)
    }

    fn accepts(&self, author: &PeerId, envelope: &[u8]) -> bool {
        self.view.borrow().accepts(author, Some(envelope))
    }
}
