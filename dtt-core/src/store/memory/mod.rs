//! What needs no disk: entries, a member's recent messages, and the index that the replica sees.

pub(super) mod entry;
pub(super) mod forgetting;
pub(super) mod log_index;
pub(super) mod member;
pub(super) mod recent;
pub(super) mod value_row;
