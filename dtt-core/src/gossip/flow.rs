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
}
