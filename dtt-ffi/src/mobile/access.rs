//! Managed topics: invitations, roles and removal.

use std::{collections::HashMap, sync::Arc};

use dtt_core::{EndpointId, Role, Ticket};
use dtt_embed::access;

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

impl From<Role> for AccessRole {
    fn from(role: Role) -> Self {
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
    /// The names that admins have given to keys, removed ones included. Several keys may have the same name.
    #[uniffi(default)]
    pub names: HashMap<NodeId, String>,
}

impl From<dtt_core::AccessList> for AccessList {
    fn from(list: dtt_core::AccessList) -> Self {
        Self {
            version: list.version,
            owner: list.owner.into(),
            members: list
                .members
                .into_iter()
                .map(|(id, role)| AccessEntry { id: id.into(), role: role.into() })
                .collect(),
            removed: list.removed.into_iter().map(NodeId::from).collect(),
            has_conflict: list.has_conflict,
            names: list.names.into_iter().map(|(key, name)| (key.into(), name)).collect(),
        }
    }
}

/// Where a member of a managed topic finds the access list, beside its log, its `stateDir` and the topic's owner.
#[derive(Debug, Clone, Default, uniffi::Record)]
pub struct AccessSources {
    /// One more folder in which the member keeps the list. Any number of processes and keys may share it.
    #[uniffi(default = None)]
    pub dir: Option<String>,
    /// The member that may supply the list to a log that has messages but has lost its list. Name only a member that knows of every
    /// removal. With its own id, a node goes on without a list.
    #[uniffi(default = None)]
    pub member: Option<NodeId>,
}

/// An invitation that can still be used.
#[derive(Debug, Clone, uniffi::Record)]
pub struct OpenInvitation {
    /// 16 hexadecimal digits by which it can be canceled. They are no secret, and admit nobody.
    pub handle: String,
    /// The role that its guest gets.
    pub role: AccessRole,
    /// The name that its guest gets.
    pub name: Option<String>,
    /// The admin that has made it.
    pub issuer: NodeId,
    /// The time until it expires.
    pub expires_in: Millis,
}

impl From<dtt_core::OpenInvitation> for OpenInvitation {
    fn from(invitation: dtt_core::OpenInvitation) -> Self {
        Self {
            handle: invitation.handle,
            role: invitation.role.into(),
            name: invitation.name,
            issuer: invitation.issuer.into(),
            expires_in: invitation.expires_in.into(),
        }
    }
}

/// Which messages of a removed key stay valid.
#[derive(Debug, Clone, Copy, uniffi::Enum)]
pub enum KeptHistory {
    /// Those that the owner or a reachable keeper has.
    Reachable,
    /// Only those in the owner's log. This is for a stolen key, whose thief can publish to keepers until they learn of the removal.
    OwnerOnly,
}

impl From<KeptHistory> for dtt_core::KeptHistory {
    fn from(history: KeptHistory) -> Self {
        match history {
            KeptHistory::Reachable => Self::Reachable,
            KeptHistory::OwnerOnly => Self::OwnerOnly,
        }
    }
}

/// What has become of a removed key's messages.
#[derive(Debug, Clone, uniffi::Record)]
pub struct Removal {
    /// How many of its messages and values stay valid.
    pub kept: u64,
    /// The keepers that did not answer. Messages that only they hold are void until `collectHistory` reaches them.
    pub unanswered: Vec<NodeId>,
    /// Whether the owner has yet to finish collecting. It goes on by itself, also after a restart.
    pub is_pending: bool,
}

impl From<dtt_core::Removal> for Removal {
    fn from(removal: dtt_core::Removal) -> Self {
        let unanswered = removal.unanswered.into_iter().map(NodeId::from).collect();
        Self { kept: removal.kept, unanswered, is_pending: removal.is_pending }
    }
}

fn parse_all(keys: &[NodeId]) -> Outcome<Vec<EndpointId>> {
    keys.iter().map(NodeId::parse).collect()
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
        name: Option<String>,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<RawTicket> {
        let topic = self.topic.get()?;
        Ok(run(cancel, access::invite(topic, role.into(), expires.into(), name)).await?.into())
    }

    /// The invitations that can still be used, the oldest first.
    pub async fn invitations(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<Vec<OpenInvitation>> {
        let topic = self.topic.get()?;
        let open = run(cancel, async move { topic.invitations().await }).await?;
        Ok(open.into_iter().map(OpenInvitation::from).collect())
    }

    /// Revokes the invitation with this handle.
    pub async fn cancel_invitation_by_handle(&self, digits: String, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        run(cancel, async move { topic.cancel_invitation_by_handle(&digits).await }).await
    }

    /// Revokes an invitation.
    pub async fn cancel_invitation(&self, invitation: RawTicket, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let (topic, invitation) = (self.topic.get()?, invitation.parse()?);
        run(cancel, async move { topic.cancel_invitation(&invitation).await }).await
    }

    /// Admits keys, or raises their role.
    pub async fn grant(
        &self,
        keys: Vec<NodeId>,
        role: AccessRole,
        name: Option<String>,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome {
        run(cancel, access::grant(self.topic.get()?, parse_all(&keys)?, role.into(), name)).await
    }

    /// Removes a key for good.
    pub async fn remove(&self, key: NodeId, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let (topic, key) = (self.topic.get()?, key.parse()?);
        run(cancel, async move { topic.remove(key).await }).await
    }

    /// Removes another key, and waits no longer than the limit until the owner has collected its messages.
    pub async fn remove_with(
        &self,
        key: NodeId,
        history: KeptHistory,
        limit: Millis,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<Removal> {
        let topic = self.topic.get()?;
        let key = key.parse()?;
        Ok(run(cancel, async move { topic.remove_with(key, history.into(), limit.into()).await }).await?.into())
    }

    /// Has the owner collect a removed key's messages again.
    pub async fn collect_history(
        &self,
        key: NodeId,
        keepers: Vec<NodeId>,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<Removal> {
        let topic = self.topic.get()?;
        let key = key.parse()?;
        let keepers = parse_all(&keepers)?;
        Ok(run(cancel, async move { topic.collect_history(key, &keepers).await }).await?.into())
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
