//! Managed topics: invitations, roles and removal.

use std::{sync::Arc, time::Duration};

use dtt_core::{KeptHistory, Role, Ticket};

use super::{
    call::{Outcome, RawCancel, run},
    ids::NodeId,
    millis::Millis,
    ticket::RawTicket,
    topic::RawTopic,
};

/// What a member of a managed topic may do. Each role includes the earlier ones.
#[derive(Debug, Clone, Copy, uniffi::Enum)]
pub enum AccessRole {
    /// Receives, stores and forwards messages, and sends and answers requests.
    Reader,
    /// Also publishes.
    Writer,
    /// Also invites and removes.
    Admin,
}

impl From<AccessRole> for Role {
    fn from(role: AccessRole) -> Self {
        [Self::Reader, Self::Writer, Self::Admin][role as usize]
    }
}

/// A member's entry in an access list.
#[derive(Debug, Clone, uniffi::Record)]
pub struct AccessEntry {
    /// Its key.
    pub id: NodeId,
    /// What it may do.
    pub role: AccessRole,
}

/// Who may take part in a managed topic.
#[derive(Debug, Clone, uniffi::Record)]
pub struct AccessList {
    /// It grows with each change.
    pub version: u64,
    /// The node that signs the list.
    pub owner: NodeId,
    /// The owner comes first, as an admin.
    pub members: Vec<AccessEntry>,
    /// The keys that can never be members again.
    pub removed: Vec<NodeId>,
    /// Whether the owner has yet to merge lists that contradict each other.
    pub has_conflict: bool,
}

impl From<dtt_core::AccessList> for AccessList {
    fn from(list: dtt_core::AccessList) -> Self {
        let roles = [AccessRole::Reader, AccessRole::Writer, AccessRole::Admin];
        Self {
            version: list.version,
            owner: list.owner.into(),
            members: list
                .members
                .into_iter()
                .map(|(id, role)| AccessEntry { id: id.into(), role: roles[role as usize] })
                .collect(),
            removed: list.removed.into_iter().map(NodeId::from).collect(),
            has_conflict: list.has_conflict,
        }
    }
}

/// The ticket of a new managed topic.
#[uniffi::export]
pub fn managed_ticket(owner: NodeId) -> Outcome<RawTicket> {
    Ok(Ticket::managed(owner.parse()?).into())
}

#[uniffi::export]
impl RawTopic {
    /// A ticket that admits one key.
    pub async fn invite(
        &self,
        role: AccessRole,
        expires: Millis,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<RawTicket> {
        let topic = self.topic.get()?;
        Ok(run(cancel, async move { topic.invite(role.into(), expires.into()).await }).await?.into())
    }

    /// Makes an invitation worthless.
    pub async fn cancel_invitation(&self, invitation: RawTicket, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let (topic, invitation) = (self.topic.get()?, invitation.parse()?);
        run(cancel, async move { topic.cancel_invitation(&invitation).await }).await
    }

    /// Admits keys, or raises their role.
    pub async fn grant(&self, keys: Vec<NodeId>, role: AccessRole, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let (topic, keys) = (self.topic.get()?, keys.iter().map(NodeId::parse).collect::<Outcome<Vec<_>>>()?);
        run(cancel, async move { topic.grant(&keys, role.into()).await }).await
    }

    /// Removes a key for good.
    pub async fn remove(&self, key: NodeId, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let (topic, key) = (self.topic.get()?, key.parse()?);
        run(cancel, async move { topic.remove(key).await }).await
    }

    /// Removes a key, and keeps only those of its messages that the owner has.
    pub async fn remove_stolen(&self, key: NodeId, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let (topic, key) = (self.topic.get()?, key.parse()?);
        run(cancel, async move { topic.remove_with(key, KeptHistory::OwnerOnly, Duration::ZERO).await.map(drop) }).await
    }

    /// The access list that this node has.
    pub fn access(&self) -> Outcome<AccessList> {
        Ok(self.topic.get()?.access()?.into())
    }

    /// Waits for a list with a higher version.
    pub async fn access_after(&self, version: u64, cancel: Option<Arc<RawCancel>>) -> Outcome<AccessList> {
        let topic = self.topic.get()?;
        Ok(run(cancel, async move { topic.access_after(version).await }).await?.into())
    }
}
