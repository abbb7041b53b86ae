//! Which values a node asks its peers for.

use std::collections::BTreeSet;

use crate::wire::v2::{
    filter::Filter,
    values::{Coverage, KeyHash, Record},
};

/// What the program has asked for. A leaf takes more only while it has to forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Interest {
    All,
    /// The option `values.keys`, and the keys that the node writes.
    Filtered(Vec<Filter>),
    /// A leaf that has not read. It follows nothing, and fetches the keys that it writes.
    OwnKeys,
}

impl Interest {
    pub(crate) fn filters(&self) -> &[Filter] {
        match self {
            Self::Filtered(filters) => filters,
            Self::All | Self::OwnKeys => &[],
        }
    }

    pub(super) fn coverage(&self) -> Coverage {
        match self {
            Self::Filtered(_) => Coverage::Filtered,
            Self::All | Self::OwnKeys => Coverage::Unfiltered,
        }
    }

    /// Whether the program sees a record. One that came only to be forwarded is not kept current.
    pub(super) fn shows(&self, record: &Record, own_keys: &BTreeSet<KeyHash>) -> bool {
        selects(self.filters(), record) || own_keys.contains(&record.key_hash())
    }
}

/// Without filters, every record is selected.
pub(super) fn selects(filters: &[Filter], record: &Record) -> bool {
    filters.is_empty() || filters.iter().any(|filter| filter.matches(record.key()))
}
