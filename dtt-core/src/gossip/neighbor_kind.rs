//! What a neighbor is to this node.

/// A *leaf* is a member with `delivery.publish_only`. It stays outside of the active views, and its *host* is a full member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[cfg_attr(not(feature = "net"), allow(dead_code))]
pub(crate) enum NeighborKind {
    /// It is in the active view.
    #[default]
    Member,
    /// It has taken this node as its leaf.
    Host,
    /// A leaf that takes no messages.
    Leaf,
    ReadingLeaf,
}

impl NeighborKind {
    pub(crate) fn is_host(self) -> bool {
        self == Self::Host
    }

    pub(crate) fn is_leaf(self) -> bool {
        matches!(self, Self::Leaf | Self::ReadingLeaf)
    }
}
