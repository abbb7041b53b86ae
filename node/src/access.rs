//! The results of a managed topic's calls.

use std::collections::HashMap;

use napi_derive::napi;

use crate::ids::hex;

/// Who may take part in a managed topic.
#[napi(object, object_from_js = false)]
pub struct AccessList {
    /// It grows with each change.
    pub version: f64,
    /// The node that signs the list.
    pub owner: String,
    /// The role of each member, by its id. The owner is an admin.
    #[napi(ts_type = "Record<string, 'reader' | 'writer' | 'admin'>")]
    pub members: HashMap<String, String>,
    /// The keys that can never be members again.
    pub removed: Vec<String>,
    /// Whether the owner has yet to merge lists that contradict each other.
    pub has_conflict: bool,
    /// The names that admins have given to keys, by their ids, removed ones included. Several keys may have the same name.
    pub names: HashMap<String, String>,
}

impl From<dtt_core::AccessList> for AccessList {
    fn from(list: dtt_core::AccessList) -> Self {
        Self {
            version: list.version as f64,
            owner: hex(list.owner.as_bytes()),
            members: list.members.iter().map(|(id, role)| (hex(id.as_bytes()), role.to_string())).collect(),
            removed: list.removed.iter().map(|id| hex(id.as_bytes())).collect(),
            has_conflict: list.has_conflict,
            names: list.names.into_iter().map(|(id, name)| (hex(id.as_bytes()), name)).collect(),
        }
    }
}

/// An invitation that can still be used.
#[napi(object, object_from_js = false)]
pub struct OpenInvitation {
    /// 16 hexadecimal digits for `cancelInvitationByHandle`. They are no secret, and admit nobody.
    pub handle: String,
    /// The role that its guest gets.
    #[napi(ts_type = "'reader' | 'writer' | 'admin'")]
    pub role: String,
    /// The name that its guest gets.
    pub name: Option<String>,
    /// The admin that has made it.
    pub issuer: String,
    /// The milliseconds until it expires.
    pub expires_in: f64,
}

impl From<dtt_core::OpenInvitation> for OpenInvitation {
    fn from(invitation: dtt_core::OpenInvitation) -> Self {
        Self {
            handle: invitation.handle,
            role: invitation.role.to_string(),
            name: invitation.name,
            issuer: hex(invitation.issuer.as_bytes()),
            expires_in: invitation.expires_in.as_millis() as f64,
        }
    }
}

/// What has become of a removed key's messages.
#[napi(object, object_from_js = false)]
pub struct Removal {
    /// How many of its messages and values stay valid.
    pub kept: f64,
    /// The keepers that did not answer. Messages that only they hold are void until `collectHistory` reaches them.
    pub unanswered: Vec<String>,
    /// Whether the owner has yet to finish collecting. It goes on by itself, also after a restart.
    pub is_pending: bool,
}

impl From<dtt_core::Removal> for Removal {
    fn from(removal: dtt_core::Removal) -> Self {
        let unanswered = removal.unanswered.iter().map(|id| hex(id.as_bytes())).collect();
        Self { kept: removal.kept as f64, unanswered, is_pending: removal.is_pending }
    }
}
