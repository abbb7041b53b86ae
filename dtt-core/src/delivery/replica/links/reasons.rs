//! Why a link is open. It closes when no reason is left.

/// A link stores the first three. `Replica::reasons` adds the others, which follow from the work that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Neighbor,
    /// The search waits for the peer. It ends when the peer has reconciled or failed.
    Search,
    /// A keeper's index has to be seen once more. It ends when the peer has reconciled, and counts only while the peer is listed.
    Visit,
    /// A catch-up counts on the peer, which has not failed.
    Source,
    /// The peer is sending messages, or offers some that are still to be fetched.
    Fetch,
    /// A gap, a call or the values wait for the peer, or have lately.
    Call,
    /// A dial or a reconciliation is under way. Its result is worth having, also for the directory.
    Dial,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reasons(u8);

impl Reasons {
    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn contains(self, reason: Reason) -> bool {
        self.0 & (1 << reason as u8) != 0
    }

    pub(crate) fn insert(&mut self, reason: Reason) {
        self.0 |= 1 << reason as u8;
    }

    pub(crate) fn remove(&mut self, reason: Reason) {
        self.0 &= !(1 << reason as u8);
    }
}
