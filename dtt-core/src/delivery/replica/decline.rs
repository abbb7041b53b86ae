//! Says in words why a keeper has declined a message. A Have has no reason, so the reason follows from the limits in the keeper's Hello.

use std::fmt;

use crate::base::ids::PeerId;

/// A connected keeper has declined one of this node's messages.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Decline {
    pub(super) keeper: PeerId,
    /// The keeper's `delivery.max_payload`.
    pub(super) max_payload: u64,
    /// The size of the message's payload. `None` if the message is no longer in memory.
    pub(super) size: Option<u64>,
}

impl fmt::Display for Decline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const BY_LOG: &str = "that keeper's log takes no message so old (log.size, log.keep) or has lost its file";
        let Self { keeper, max_payload, size } = *self;

        write!(f, "the keeper {} has declined the message, since ", data_encoding::HEXLOWER.encode(&keeper))?;
        match size {
            Some(size) if size > max_payload => {
                write!(f, "its {size} bytes exceed that keeper's delivery.max_payload of {max_payload} bytes")
            }
            Some(_) => f.write_str(BY_LOG),
            None => write!(f, "it exceeds that keeper's delivery.max_payload of {max_payload} bytes, or {BY_LOG}"),
        }
    }
}
