//! The calls of a managed topic.

use std::time::Duration;

use data_encoding::HEXLOWER_PERMISSIVE;
use iroh::EndpointId;

use super::Topic;
use crate::{
    access::{Access, AccessList, KeptHistory, OpenInvitation, Removal},
    base::{
        error::{Error, Result, shown},
        ids::PeerId,
    },
    topic::{closer::CloseNotice, features::Features},
    wire::v2::{
        Ticket,
        access::{Command, MAX_GRANT, Role, name_problem},
        replication::MAX_KEEPERS,
    },
};

impl Topic {
    /// Creates an invitation: a ticket that admits one key to a managed topic, with a role.
    ///
    /// It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the
    /// topic's secret. The guest passes it to [`Node::accept`](crate::Node::accept) while the owner is online.
    /// [`Topic::cancel_invitation`] revokes an unused invitation.
    ///
    /// The owner's clock decides when the invitation expires. Only the owner and admins may invite, manage invitations,
    /// grant, remove others or collect, and those calls fail in the same ways.
    ///
    /// # Errors
    ///
    /// - `InvalidArgument`: the topic is not managed, or `expires` is not between 1 s and 365 days.
    /// - `Refused`: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
    ///   open.
    /// - `NotAMember`: the owner cannot be reached.
    /// - `Lost`: the owner's answer did not arrive. Repeating the call is safe.
    /// - `System`: the owner's disk is full.
    /// - `Closed`: the topic is closed.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # use dtt_core::*;
    /// # use std::time::Duration;
    /// # let testnet = Testnet::new()?;
    /// # let config = || Testnet::node_config_for(testnet.bootstrap()).secret_key(generate_secret_key()).build();
    /// # let alice = Node::spawn(config()).await?;
    /// # let bob = Node::spawn(config()).await?;
    /// # let folder = std::env::temp_dir().join(format!("dtt-{}", alice.id()));
    /// # std::fs::create_dir(&folder)?;
    /// let with_log = |name| {
    ///     let log = LogConfig::builder().path(Some(folder.join(name))).build();
    ///     JoinOptions::default().config(TopicConfig::builder().log(log).build())
    /// };
    ///
    /// // Both nodes were started with a `secret_key`.
    /// let hers = alice.create_topic(with_log("alice.log")).await?;
    /// let invitation = hers.invite(Role::Writer, Duration::from_secs(3600)).await?;
    ///
    /// let his = bob.accept(&invitation, with_log("bob.log")).await?;
    /// assert_eq!(his.access()?.role(bob.id()), Some(Role::Writer));
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # std::fs::remove_dir_all(folder)?;
    /// # Ok(()) }
    /// ```
    pub async fn invite(&self, role: Role, expires: Duration) -> Result<Ticket> {
        self.invite_as(role, expires, None).await
    }

    /// Like [`Topic::invite`], and the guest gets a name of at most 64 bytes, without control characters: see [`AccessList::names`].
    pub async fn invite_named(&self, role: Role, expires: Duration, name: &str) -> Result<Ticket> {
        self.invite_as(role, expires, Some(checked_name(name)?)).await
    }

    /// Asks the owner for the invitations that can still be used, the oldest first.
    pub async fn invitations(&self) -> Result<Vec<OpenInvitation>> {
        self.resumed().await?;
        self.managed()?.invitations().await
    }

    /// Revokes an invitation. Fails if it has been used.
    pub async fn cancel_invitation(&self, invitation: &Ticket) -> Result<()> {
        self.command(Command::Cancel { token: *invitation.token()? }).await
    }

    /// Like [`Topic::cancel_invitation`], by the [`OpenInvitation::handle`].
    pub async fn cancel_invitation_by_handle(&self, handle: &str) -> Result<()> {
        let bytes = HEXLOWER_PERMISSIVE.decode(handle.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
        let wrong = || Error::argument("handle", format!("{}, but 16 hexadecimal digits are needed", shown(handle)));
        self.command(Command::CancelByHandle { handle: bytes.ok_or_else(wrong)? }).await
    }

    /// Admits up to 256 keys, which then join by the topic's ticket, or raises their role. It changes all or none.
    ///
    /// A topic admits 1,024 keys in its whole life, counting removed ones.
    pub async fn grant(&self, keys: &[EndpointId], role: Role) -> Result<()> {
        self.command(Command::Grant { keys: checked_keys(keys)?, role }).await
    }

    /// Like [`Topic::grant`], and each key gets a name as in [`Topic::invite_named`]. An empty name deletes the present one.
    pub async fn grant_named(&self, keys: &[EndpointId], role: Role, name: &str) -> Result<()> {
        self.command(Command::GrantNamed { keys: checked_keys(keys)?, role, name: checked_name(name)? }).await
    }

    /// Removes a key permanently. Nothing that this node publishes afterward reaches it.
    ///
    /// Its messages in the owner's log stay valid. After the call has returned, the owner adds those that responding keepers hold.
    ///
    /// Any member but the owner may remove its own key, and so leave the topic. It first waits up to 10 s for other members to confirm
    /// its messages and values. If they have not, the call fails with `TIMEOUT`, and the node stays a member.
    pub async fn remove(&self, key: EndpointId) -> Result<()> {
        self.remove_at_version(key, KeptHistory::Reachable, None).await
    }

    /// Not for programs: removes a key. With a `version`, the owner refuses if its list has another one.
    #[doc(hidden)]
    pub async fn remove_at_version(&self, key: EndpointId, history: KeptHistory, version: Option<u64>) -> Result<()> {
        if let Some(features) = self.inner.outbound.features().filter(|it| it.control.id() == key) {
            return Box::pin(self.remove_own_key(features, version)).await;
        }
        let skips_collection = history == KeptHistory::OwnerOnly;
        self.command(Command::Remove { key: *key.as_bytes(), skips_collection, version }).await
    }

    /// Not for programs: the list that the owner has now. Fails with `NOT_A_MEMBER` if the owner cannot be reached.
    #[doc(hidden)]
    pub async fn owner_access(&self) -> Result<AccessList> {
        self.resumed().await?;
        self.managed()?.owner_list().await
    }

    /// Removes another key as [`Topic::remove`] does, and waits up to `limit` until the owner has collected its messages. If the key was
    /// removed before, the call starts no collection. With [`KeptHistory::OwnerOnly`], it stops one that has not ended.
    pub async fn remove_with(&self, key: EndpointId, history: KeptHistory, limit: Duration) -> Result<Removal> {
        if key == self.v2_features()?.control.id() {
            return Err(Error::argument("key", "it is this node's own, and a removed node gets no report; use remove"));
        }
        self.remove_at_version(key, history, None).await?;
        self.managed()?.report(*key.as_bytes(), limit).await
    }

    /// Has the owner collect a removed key's messages again, from up to 8 keepers. Without any, it asks the advertised ones. Whatever
    /// these keepers hold of that key becomes valid. The call is for the owner and for admins, and takes up to 30 s.
    pub async fn collect_history(&self, key: EndpointId, keepers: &[EndpointId]) -> Result<Removal> {
        if keepers.len() > MAX_KEEPERS {
            return Err(Error::argument("keepers", format!("{}, at most {MAX_KEEPERS} are allowed", keepers.len())));
        }
        self.resumed().await?;
        self.managed()?.collect(*key.as_bytes(), keepers.iter().map(|keeper| *keeper.as_bytes()).collect()).await
    }

    /// Not for programs: whether the topic is managed, and its log has messages but no access list.
    #[doc(hidden)]
    pub fn lacks_access_list(&self) -> bool {
        self.own_access().is_some_and(|access| access.state.lacks_list())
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

    /// Has the owner admit this node, or raise its role. A listed node joins whatever the owner answers.
    pub(crate) async fn redeem(&self, invitation: &Ticket, limit: Option<Duration>) -> Result<()> {
        let access = self.managed()?;
        if access.is_listed() {
            if let Err(error) = access.raise_role(invitation.token()?, limit).await {
                tracing::warn!(target: "dtt::topic", "this key is on the list, and the invitation has not changed its role: {error}");
            }
            return Ok(());
        }
        self.join_peers([access.redeem(invitation.token()?, limit).await?]).await
    }

    pub(super) fn own_access(&self) -> Option<&Access> {
        self.inner.outbound.features()?.access.as_deref()
    }

    async fn invite_as(&self, role: Role, expires: Duration, name: Option<String>) -> Result<Ticket> {
        self.resumed().await?;
        let token = self.managed()?.invite(role, expires, name).await?;
        let mut invitation = self.ticket(true)?;
        invitation.token = Some(token);
        Ok(invitation)
    }

    async fn remove_own_key(&self, features: &Features, version: Option<u64>) -> Result<()> {
        self.resumed().await?;
        let access = self.managed()?;
        let key = features.control.id();
        let list = access.list()?;
        // After the removal, nobody takes the messages that only this node has.
        if list.owner != key && list.role(key) >= Some(Role::Writer) {
            self.hand_over_before_leaving(features).await?;
        }
        let result = access.run(Command::Remove { key: *key.as_bytes(), skips_collection: false, version }).await;
        // The notice closes the topic, and may come before the owner's answer.
        if access.ensure_not_removed().is_ok() {
            result?;
        }

        self.inner.closer.advance_notice(CloseNotice::Requested);
        Ok(())
    }

    async fn command(&self, command: Command) -> Result<()> {
        self.resumed().await?;
        self.managed()?.run(command).await
    }

    fn managed(&self) -> Result<&Access> {
        self.own_access().ok_or_else(|| Error::argument("topic", "it is not managed, so it has no access list"))
    }
}

fn checked_keys(keys: &[EndpointId]) -> Result<Vec<PeerId>> {
    if keys.len() > MAX_GRANT {
        return Err(Error::argument("keys", format!("{}, at most {MAX_GRANT} are allowed", keys.len())));
    }
    Ok(keys.iter().map(|key| *key.as_bytes()).collect())
}

fn checked_name(name: &str) -> Result<String> {
    name_problem(name).map_or_else(|| Ok(name.to_owned()), |problem| Err(Error::argument("name", problem)))
}
