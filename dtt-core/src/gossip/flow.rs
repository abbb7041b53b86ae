//! Gossip's share in flow control.

/// How a neighbor's speed affects the messages to it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Flow {
    /// It gets every message, and everybody waits for it.
    #[default]
    Blocking,
    /// It can fetch what it is not sent, so nobody waits for it while another neighbor is faster.
    Buffered,
    /// It has fallen behind and fetches at its own pace. Gossip would only compete with that.
    Fetching,
    /// The same, and it has asked to get no gossip, since a weak link is in between. What QUIC has not sent yet is withdrawn too.
    Paused,
}

impl Flow {
    pub(crate) fn is_fetching(self) -> bool {
        matches!(self, Self::Fetching | Self::Paused)
    }
}
