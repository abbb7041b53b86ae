//! What the owner makes of a command. The time is an input, and it does no I/O.

use std::collections::BTreeMap;

use ed25519_dalek::SigningKey;
use serde::{Deserialize, Serialize};

use super::{manifest::Manifest, view::View};
use crate::{
    base::ids::PeerId,
    wire::{
        TopicId,
        v2::access::{Command, Denial, Entry, Hash, List, MAX_KEYS, Role, sign_notice},
    },
};

/// Open invitations. Others are remembered as far as these leave room.
pub(super) const MAX_INVITATIONS: usize = 1024;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Invitation {
    token: Hash,
    role: Role,
    issuer: PeerId,
    expires_ms: u64,
    state: InvitationState,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum InvitationState {
    Open,
    UsedBy(PeerId),
    /// It stays so if the clock goes back.
    Expired,
    Canceled,
}

pub(super) struct Owner<'a> {
    pub(super) topic: &'a TopicId,
    pub(super) key: &'a SigningKey,
    pub(super) view: &'a mut View,
    pub(super) invitations: &'a mut Vec<Invitation>,
}

impl Owner<'_> {
    /// A command that is repeated succeeds again. `manifest` belongs to a removal.
    pub(super) fn execute(
        &mut self,
        unix_ms: u64,
        caller: &PeerId,
        command: &Command,
        manifest: Option<Manifest>,
    ) -> Result<(), Denial> {
        self.end_invitations(InvitationState::Expired, &|it| it.expires_ms <= unix_ms);
        match command {
            Command::Redeem { guest, proof } => self.redeem(guest, proof),
            _ if self.view.role(caller) != Some(Role::Admin) => Err(Denial::NotAdmin),
            &Command::Invite { token, role, lifetime_ms } => {
                let expires_ms = unix_ms.saturating_add(lifetime_ms);
                self.invite(Invitation { token, role, issuer: *caller, expires_ms, state: InvitationState::Open })
            }
            Command::Cancel { token } => {
                let invitation =
                    self.invitations.iter_mut().find(|it| it.token == *token).ok_or(Denial::UnknownInvitation)?;
                if matches!(invitation.state, InvitationState::UsedBy(_)) {
                    return Err(Denial::Used);
                }
                invitation.state = InvitationState::Canceled;
                Ok(())
            }
            Command::Grant { keys, role } => self.grant(keys, *role),
            Command::Remove { key } => self.remove(key, manifest),
        }
    }

    /// Supersedes conflicting lists, and cancels the invitations of those who are no admins anymore.
    pub(super) fn reconcile(&mut self) {
        self.sign(self.view.merged());
        let view = self.view.clone();
        self.end_invitations(InvitationState::Canceled, &|it| view.role(&it.issuer) != Some(Role::Admin));
    }

    fn invite(&mut self, invitation: Invitation) -> Result<(), Denial> {
        if self.invitations.iter().any(|it| it.token == invitation.token) {
            return Ok(());
        }
        if self.view.merged().len() >= MAX_KEYS {
            return Err(Denial::ListFull);
        }
        if self.invitations.len() >= MAX_INVITATIONS {
            let oldest = self.invitations.iter().position(|it| it.state != InvitationState::Open);
            self.invitations.remove(oldest.ok_or(Denial::TooManyInvitations)?);
        }
        self.invitations.push(invitation);
        Ok(())
    }

    fn redeem(&mut self, guest: &PeerId, proof: &Hash) -> Result<(), Denial> {
        let at = self
            .invitations
            .iter()
            .position(|it| redemption(&it.token, guest) == *proof)
            .ok_or(Denial::UnknownInvitation)?;
        let Invitation { role, state, .. } = self.invitations[at];
        match state {
            InvitationState::UsedBy(other) if other != *guest => return Err(Denial::Used),
            InvitationState::Expired => return Err(Denial::Expired),
            InvitationState::Canceled => return Err(Denial::Canceled),
            InvitationState::Open | InvitationState::UsedBy(_) => {}
        }
        self.grant(&[*guest], self.view.role(guest).map_or(role, |present| present.max(role)))?;
        self.invitations[at].state = InvitationState::UsedBy(*guest);
        Ok(())
    }

    fn grant(&mut self, keys: &[PeerId], role: Role) -> Result<(), Denial> {
        let mut entries = self.view.merged();
        let limit = MAX_KEYS.max(entries.len());
        for key in keys {
            match self.view.entry(key) {
                Some(Entry::Removed { .. }) => return Err(Denial::Removed),
                Some(Entry::Member(present)) if present > role => return Err(Denial::Demotion),
                Some(Entry::Member(present)) if present == role => {}
                _ => drop(entries.insert(*key, Entry::Member(role))),
            }
        }
        (entries.len() <= limit).then(|| self.sign(entries)).ok_or(Denial::ListFull)
    }

    fn remove(&mut self, key: &PeerId, manifest: Option<Manifest>) -> Result<(), Denial> {
        if key == self.key.verifying_key().as_bytes() {
            return Err(Denial::IsOwner);
        }
        if let Entry::Member(_) = self.view.entry(key).ok_or(Denial::NotListed)? {
            let (mut entries, manifest) = (self.view.merged(), manifest.filter(|it| it.id.count > 0));
            let notice = sign_notice(self.topic, self.key, key);
            entries.insert(*key, Entry::Removed { manifest: manifest.as_ref().map(|it| it.id), notice });
            self.sign(entries);
            manifest.into_iter().for_each(|manifest| self.view.add_manifest(manifest));
        }
        Ok(())
    }

    fn sign(&mut self, entries: BTreeMap<PeerId, Entry>) {
        if self.view.lists.len() > 1 || entries != self.view.merged() {
            self.view.add(List::sign(self.topic, self.key, self.view.version() + 1, entries));
        }
    }

    fn end_invitations(&mut self, state: InvitationState, ends: &dyn Fn(&Invitation) -> bool) {
        self.invitations
            .iter_mut()
            .filter(|it| it.state == InvitationState::Open && ends(it))
            .for_each(|it| it.state = state);
    }
}

/// A guest's proof that it has a token. Its comparison takes constant time.
pub(super) fn redemption(token: &Hash, guest: &PeerId) -> blake3::Hash {
    blake3::keyed_hash(token, guest)
}
