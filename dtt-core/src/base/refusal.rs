//! Why a call was refused, as data.

/// The reason of an error of the kind `REFUSED`. Later versions may have more, so other languages get its [name](Refusal::name).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Refusal {
    /// The handler of the member that was asked has refused the request, or has failed, or the request is too large for that member.
    Handler,
    /// The table of values has no room.
    TableFull,
    /// This node was removed from the topic.
    Removed,
    /// This node is not on the access list, as far as it knows.
    NotAdmitted,
    /// This node is a reader.
    ReadOnly,
    /// The call is for the owner and admins.
    NotAdmin,
    /// Another key has used the invitation.
    InvitationUsed,
    /// The invitation was canceled.
    InvitationCanceled,
    /// The invitation has expired.
    InvitationExpired,
    /// The owner does not know the invitation.
    InvitationUnknown,
    /// The limit of open invitations is reached.
    TooManyInvitations,
    /// The key that should be admitted was removed earlier.
    KeyRemoved,
    /// The key is not on the access list.
    KeyNotListed,
    /// The call needs a removed key.
    KeyNotRemoved,
    /// The owner cannot be removed.
    KeyIsOwner,
    /// A role cannot be lowered.
    Demotion,
    /// The access list has no room.
    ListFull,
    /// The access list has changed since the key was looked up.
    ListChanged,
    /// This node has a log, but has lost its access list.
    ListMissing,
}

/// The words by which the message of `Error::Denied` states each reason. Programs match that variant with its one field, so the reason
/// can get no field of its own.
const DENIALS: [(Refusal, &str); 17] = [
    (Refusal::Removed, "this node was removed from the topic"),
    (Refusal::NotAdmitted, "no member has shown that this node is on the list"),
    (Refusal::ReadOnly, "this node is a reader, and may not publish"),
    (Refusal::NotAdmin, "only the owner and admins may do this"),
    (Refusal::InvitationUsed, "the invitation has been used"),
    (Refusal::InvitationCanceled, "the invitation was canceled"),
    (Refusal::InvitationExpired, "the invitation has expired"),
    (Refusal::InvitationUnknown, "the owner does not know the invitation"),
    (Refusal::TooManyInvitations, "invitations are open, which is the limit"),
    (Refusal::KeyRemoved, "the key was removed for good"),
    (Refusal::KeyNotListed, "the key is not on the list"),
    (Refusal::KeyNotRemoved, "the key has not been removed"),
    (Refusal::KeyIsOwner, "the owner cannot be removed"),
    (Refusal::Demotion, "a role cannot be lowered: remove the key, and admit a new one"),
    (Refusal::ListFull, "the list is full"),
    (Refusal::ListChanged, "the list has changed since the key was looked up"),
    (Refusal::ListMissing, "the log has messages but no access list"),
];

impl Refusal {
    /// The fixed name, the same in every language.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Handler => "handler",
            Self::TableFull => "table_full",
            Self::Removed => "removed",
            Self::NotAdmitted => "not_admitted",
            Self::ReadOnly => "read_only",
            Self::NotAdmin => "not_admin",
            Self::InvitationUsed => "invitation_used",
            Self::InvitationCanceled => "invitation_canceled",
            Self::InvitationExpired => "invitation_expired",
            Self::InvitationUnknown => "invitation_unknown",
            Self::TooManyInvitations => "too_many_invitations",
            Self::KeyRemoved => "key_removed",
            Self::KeyNotListed => "key_not_listed",
            Self::KeyNotRemoved => "key_not_removed",
            Self::KeyIsOwner => "key_is_owner",
            Self::Demotion => "demotion",
            Self::ListFull => "list_full",
            Self::ListChanged => "list_changed",
            Self::ListMissing => "list_missing",
        }
    }

    /// The words that a denial's message has to contain.
    #[cfg(feature = "net")]
    pub(crate) fn words(self) -> &'static str {
        DENIALS.iter().find(|(refusal, _)| *refusal == self).map_or(self.name(), |(_, words)| words)
    }

    pub(super) fn of_denial(message: &str) -> Option<Self> {
        DENIALS.iter().find(|(_, words)| message.contains(words)).map(|(refusal, _)| *refusal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_denial_is_taken_for_another() {
        for (refusal, words) in DENIALS {
            assert_eq!(Refusal::of_denial(words), Some(refusal));
        }
    }
}
