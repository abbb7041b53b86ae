//! The calls of a managed topic.

use std::time::Duration;

use iroh::EndpointId;

use super::Topic;
use crate::{
    access::{Access, AccessList},
    base::error::{Error, Result},
    wire::v2::{
        Ticket,
        access::{Command, MAX_GRANT, Role},
    },
};

impl Topic {
    /// Makes an invitation that admits one key: see [`crate::Node::accept`]. It expires after 1 s to 365 days, by the owner's clock.
    ///
    /// This and the next three calls are for the owner and for admins. They fail with `REFUSED` if the owner denies the change, with
    /// `NOT_A_MEMBER` if it cannot be reached, and with `LOST` if its answer does not come. Then they can be repeated.
    pub async fn invite(&self, role: Role, expires: Duration) -> Result<Ticket> {
        self.resumed().await;
        let token = self.managed()?.invite(role, expires).await?;
        let mut invitation = self.ticket(true)?;
        invitation.token = Some(token);
        Ok(invitation)
    }

    /// Makes an invitation worthless. Fails if it has been used.
    pub async fn cancel_invitation(&self, invitation: &Ticket) -> Result<()> {
        self.command(Command::Cancel { token: *invitation.token()? }).await
    }

    /// Admits up to 256 keys, which then join by the topic's ticket, or raises their role. It changes all or none.
    pub async fn grant(&self, keys: &[EndpointId], role: Role) -> Result<()> {
        if keys.len() > MAX_GRANT {
            return Err(Error::argument("keys", format!("{}, at most {MAX_GRANT} are allowed", keys.len())));
        }
        self.command(Command::Grant { keys: keys.iter().map(|key| *key.as_bytes()).collect(), role }).await
    }

    /// Removes a key for good. Nothing that this node publishes afterward reaches it. Its messages in the owner's log stay valid.
    pub async fn remove(&self, key: EndpointId) -> Result<()> {
        self.command(Command::Remove { key: *key.as_bytes() }).await
    }

    /// The access list that this node has. Fails if the topic is not managed.
    ///
    /// When this node learns that it was removed, the topic closes, and this call fails with `REFUSED`.
    pub fn access(&self) -> Result<AccessList> {
        self.managed()?.list()
    }

    /// Waits for an access list with a higher version. Fails like [`Topic::access`], and when the topic closes.
    pub async fn access_after(&self, version: u64) -> Result<AccessList> {
        self.managed()?.list_after(version).await
    }

    /// Has the owner admit this node, unless it is listed.
    pub(crate) async fn redeem(&self, invitation: &Ticket, limit: Option<Duration>) -> Result<()> {
        let access = self.managed()?;
        if access.is_listed() {
            return Ok(());
        }
        self.join_peers([access.redeem(invitation.token()?, limit).await?]).await
    }

    pub(super) fn own_access(&self) -> Option<&Access> {
        self.inner.outbound.features()?.access.as_deref()
    }

    async fn command(&self, command: Command) -> Result<()> {
        self.resumed().await;
        self.managed()?.run(command).await
    }

    fn managed(&self) -> Result<&Access> {
        self.own_access().ok_or_else(|| Error::argument("topic", "it is not managed, so it has no access list"))
    }
}
