//! What the owner makes of a command. The time is an input, and it does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::SigningKey;
use serde::{Deserialize, Serialize};

use super::{
    manifest::Manifest,
    names::Names,
    view::{Collection, View},
};
use crate::{
    base::ids::PeerId,
    wire::{
        TopicId,
        v2::access::{
            Command, Denial, Entry, Handle, Hash, InvitationSummary, List, MAX_KEYS, ManifestId, Role, Roster,
            RosterContent, handle_of, sign_notice,
        },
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

impl Invitation {
    /// `None` unless it is open.
    pub(super) fn summary(&self, unix_ms: u64, names: &Names) -> Option<InvitationSummary> {
        let remaining_ms = self.expires_ms.saturating_sub(unix_ms);
        if self.state != InvitationState::Open || remaining_ms == 0 {
            return None;
        }

        let handle = handle_of(&self.token);
        let name = names.invited.get(&handle).cloned().unwrap_or_default();
        Some(InvitationSummary { handle, role: self.role, issuer: self.issuer, remaining_ms, name })
    }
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
        self.note_used_invitations();
        self.end_invitations(InvitationState::Expired, &|it| it.expires_ms <= unix_ms);

        let invitation = |token: &Hash, role: &Role, lifetime_ms: &u64| Invitation {
            token: *token,
            role: *role,
            issuer: *caller,
            expires_ms: unix_ms.saturating_add(*lifetime_ms),
            state: InvitationState::Open,
        };
        match command {
            Command::Redeem { guest, proof } => self.redeem(guest, proof),
            Command::Remove { key, version: Some(version), .. } if self.is_outdated(*version, key) => {
                Err(Denial::Outdated)
            }
            // Any member may leave.
            Command::Remove { key, .. } if key == caller => self.remove(key, manifest, false),
            _ if self.view.role(caller) != Some(Role::Admin) => Err(Denial::NotAdmin),
            Command::Invite { token, role, lifetime_ms } => self.invite(invitation(token, role, lifetime_ms), None),
            Command::InviteNamed { token, role, lifetime_ms, name } => {
                self.invite(invitation(token, role, lifetime_ms), Some(name))
            }
            Command::Cancel { token } => self.cancel(handle_of(token)),
            Command::CancelByHandle { handle } => self.cancel(*handle),
            Command::Grant { keys, role } => self.grant(keys, *role, None),
            Command::GrantNamed { keys, role, name } => self.grant(keys, *role, Some(name)),
            Command::Remove { key, skips_collection, .. } => self.remove(key, manifest, *skips_collection),
        }
    }

    /// Supersedes conflicting lists, and cancels the invitations of those who are no admins anymore.
    pub(super) fn reconcile(&mut self) {
        self.note_used_invitations();
        self.sign(self.view.merged());
        let view = self.view.clone();
        self.end_invitations(InvitationState::Canceled, &|it| view.role(&it.issuer) != Some(Role::Admin));
        let open = self.invitations.iter().filter(|it| it.state == InvitationState::Open);
        let handles: BTreeSet<_> = open.map(|it| handle_of(&it.token)).collect();
        self.view.names.invited.retain(|handle, _| handles.contains(handle));
    }

    /// Gives a removed key a manifest with more messages, unless `base` has been replaced meanwhile.
    pub(super) fn amend(&mut self, key: &PeerId, base: Option<ManifestId>, manifest: Manifest) -> Result<(), Denial> {
        let Some(Entry::Removed { notice, .. }) = self.view.entry(key) else { return Err(Denial::NotRemoved) };
        if self.view.manifest_id(key) != base {
            return Err(Denial::NotStored);
        }
        let mut entries = self.view.merged();
        entries.insert(*key, Entry::Removed { manifest: Some(manifest.id), notice });
        self.sign(entries);
        self.view.add_manifest(manifest);
        Ok(())
    }

    fn invite(&mut self, invitation: Invitation, name: Option<&str>) -> Result<(), Denial> {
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
        let name = name.filter(|name| !name.is_empty());
        self.view.names.invited.extend(name.map(|name| (handle_of(&invitation.token), name.to_owned())));
        self.invitations.push(invitation);
        Ok(())
    }

    fn cancel(&mut self, handle: Handle) -> Result<(), Denial> {
        let invitation =
            self.invitations.iter_mut().find(|it| handle_of(&it.token) == handle).ok_or(Denial::UnknownInvitation)?;
        if matches!(invitation.state, InvitationState::UsedBy(_)) {
            return Err(Denial::Used);
        }
        invitation.state = InvitationState::Canceled;
        Ok(())
    }

    /// An invitation is used up only if it admits its guest or raises the guest's role.
    fn redeem(&mut self, guest: &PeerId, proof: &Hash) -> Result<(), Denial> {
        let at = self
            .invitations
            .iter()
            .position(|it| redemption(&it.token, guest) == *proof)
            .ok_or(Denial::UnknownInvitation)?;
        let Invitation { token, role, state, .. } = self.invitations[at];
        match state {
            InvitationState::UsedBy(other) if other != *guest => return Err(Denial::Used),
            InvitationState::Expired => return Err(Denial::Expired),
            InvitationState::Canceled => return Err(Denial::Canceled),
            InvitationState::Open | InvitationState::UsedBy(_) => {}
        }

        if self.view.role(guest) < Some(role) {
            let entries = self.granted(&[*guest], role)?;
            let name = self.view.names.invited.get(&handle_of(&token));
            let content = self.named(&[*guest], name.map(String::as_str));
            self.invitations[at].state = InvitationState::UsedBy(*guest);
            self.sign_both(entries, content);
        }
        Ok(())
    }

    fn grant(&mut self, keys: &[PeerId], role: Role, name: Option<&str>) -> Result<(), Denial> {
        self.sign_both(self.granted(keys, role)?, self.named(keys, name));
        Ok(())
    }

    /// The entries of a list in which these keys have a role.
    fn granted(&self, keys: &[PeerId], role: Role) -> Result<BTreeMap<PeerId, Entry>, Denial> {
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
        (entries.len() <= limit).then_some(entries).ok_or(Denial::ListFull)
    }

    /// The content of a roster in which these keys have a name. Without one, they keep theirs.
    fn named(&self, keys: &[PeerId], name: Option<&str>) -> RosterContent {
        let mut content = self.view.names.merged();
        let Some(name) = name else { return content };
        for key in keys {
            let (number, present) = content.names.entry(*key).or_default();
            if *present != name {
                *number = self.view.version().max(*number) + 1;
                *present = name.to_owned();
            }
        }
        content
    }

    /// In another version of the list, the key may have another name. A removal that is repeated changes nothing, so it passes.
    fn is_outdated(&self, version: u64, key: &PeerId) -> bool {
        version != self.view.version() && matches!(self.view.entry(key), Some(Entry::Member(_)))
    }

    fn remove(&mut self, key: &PeerId, manifest: Option<Manifest>, skips_collection: bool) -> Result<(), Denial> {
        if key == self.key.verifying_key().as_bytes() {
            return Err(Denial::IsOwner);
        }
        let entry = self.view.entry(key).ok_or(Denial::NotListed)?;

        // Repeating a removal starts no collection, since a thief may have published to keepers meanwhile.
        if skips_collection {
            Collection::Done.note(&mut self.view.collections, *key);
        } else if matches!(entry, Entry::Member(role) if role >= Role::Writer) {
            Collection::Due.note(&mut self.view.collections, *key);
        }

        if let Entry::Member(_) = entry {
            let mut entries = self.view.merged();
            let manifest = manifest.filter(|it| it.id.count > 0);
            let notice = sign_notice(self.topic, self.key, key);
            entries.insert(*key, Entry::Removed { manifest: manifest.as_ref().map(|it| it.id), notice });
            self.sign(entries);
            if let Some(manifest) = manifest {
                self.view.add_manifest(manifest);
            }
        }
        Ok(())
    }

    fn sign(&mut self, entries: BTreeMap<PeerId, Entry>) {
        self.sign_both(entries, self.view.names.merged());
    }

    /// A changed roster gets a new list too, since only a new digest makes members fetch anything.
    fn sign_both(&mut self, entries: BTreeMap<PeerId, Entry>, mut content: RosterContent) {
        for invitation in self.invitations.iter() {
            if let InvitationState::UsedBy(guest) = invitation.state {
                content.redeemed.insert((handle_of(&invitation.token), guest));
            }
        }

        let view = &*self.view;
        let names = &view.names;
        let is_changed = names.rosters.len() > 1 || content != names.merged();
        let can_sign_change = || is_changed && !view.lacks_names();
        if view.lists.len() > 1 || entries != view.merged() || can_sign_change() {
            self.view.add(List::sign(self.topic, self.key, self.view.version() + 1, entries));
        }
        if is_changed || self.view.lacks_names() {
            let version = self.view.version().max(self.view.names.version());
            self.view.names.add(Roster::sign(self.topic, self.key, version, content));
        }
    }

    /// An owner that was restored from a backup learns from the members' roster which invitations were used since.
    fn note_used_invitations(&mut self) {
        for invitation in self.invitations.iter_mut().filter(|it| it.state == InvitationState::Open) {
            if let Some(guest) = self.view.names.guest_of(handle_of(&invitation.token)) {
                invitation.state = InvitationState::UsedBy(guest);
            }
        }
    }

    fn end_invitations(&mut self, state: InvitationState, ends: &dyn Fn(&Invitation) -> bool) {
        for invitation in self.invitations.iter_mut() {
            if invitation.state == InvitationState::Open && ends(invitation) {
                invitation.state = state;
            }
        }
    }
}

/// Adds what another record knows of invitations. One that has ended in either stays so.
pub(super) fn merge_invitations(known: &mut Vec<Invitation>, others: &[Invitation]) {
    let rank = |it: &Invitation| match it.state {
        InvitationState::Open => 0,
        InvitationState::Expired => 1,
        InvitationState::Canceled => 2,
        InvitationState::UsedBy(_) => 3,
    };
    for other in others {
        match known.iter_mut().find(|it| it.token == other.token) {
            Some(same) if rank(same) < rank(other) => same.state = other.state,
            Some(_) => {}
            None => known.push(other.clone()),
        }
    }
    while known.len() > MAX_INVITATIONS
        && let Some((at, _)) =
            known.iter().enumerate().filter(|(_, it)| rank(it) > 0).min_by_key(|(_, it)| (it.expires_ms, it.token))
    {
        known.remove(at);
    }
}

/// A guest's proof that it has a token. Its comparison takes constant time.
pub(super) fn redemption(token: &Hash, guest: &PeerId) -> blake3::Hash {
    blake3::keyed_hash(token, guest)
}
