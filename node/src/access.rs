//! The access list of a managed topic.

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
}

impl From<dtt_core::AccessList> for AccessList {
    fn from(list: dtt_core::AccessList) -> Self {
        Self {
            version: list.version as f64,
            owner: hex(list.owner.as_bytes()),
            members: list.members.iter().map(|(id, role)| (hex(id.as_bytes()), role.to_string())).collect(),
            removed: list.removed.iter().map(|id| hex(id.as_bytes())).collect(),
            has_conflict: list.has_conflict,
        }
    }
}
