//! What programs see of a value, and the options of a write.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use iroh::EndpointId;

use super::timers;
use crate::{delivery::AuthorKeys, wire::v2::values::Record};

/// The value of one key in a topic's table.
#[derive(Debug, Clone, Eq)]
#[non_exhaustive]
pub struct Value {
    /// 1 to 255 bytes, with `/` between its levels.
    pub key: String,
    /// `None` if the key was deleted. Only a watch yields such a value.
    pub content: Option<Bytes>,
    /// The member that wrote it. Its signature proves that.
    pub author: EndpointId,
    /// When it was written, by its author's clock.
    pub sent_at: SystemTime,
    /// Whether a watch yields it as a present value, and not as a change: this node had it when the watch began, or fetched it before
    /// it had first caught up, as for [`crate::Topic::values`]. It is false outside of a watch, and comparisons ignore it.
    pub replayed: bool,
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
            && self.content == other.content
            && self.author == other.author
            && self.sent_at == other.sent_at
    }
}

impl Value {
    /// The most bytes of content.
    pub const MAX_CONTENT: usize = crate::wire::v2::values::MAX_CONTENT;

    /// `None` if the author is no key, which a verified record rules out.
    pub(super) fn of(record: &Record, keys: &AuthorKeys) -> Option<Self> {
        Some(Self {
            key: record.key().to_owned(),
            content: record.content(),
            author: keys.id(&record.author())?,
            // The author may claim a time that this system cannot represent.
            sent_at: UNIX_EPOCH.checked_add(Duration::from_millis(record.sent_ms())).unwrap_or(UNIX_EPOCH),
            replayed: false,
        })
    }
}

/// The options of [`crate::Topic::set_with`] and [`crate::Topic::delete_with`].
#[derive(Debug, Clone, Copy)]
#[must_use]
pub struct SetOptions {
    pub(crate) stores: Option<usize>,
    pub(crate) timeout: Duration,
}

impl Default for SetOptions {
    fn default() -> Self {
        Self { stores: None, timeout: timers::SET_TIMEOUT }
    }
}

impl SetOptions {
    /// Also waits until so many keepers, at most 8, have the write or a newer one on disk. With 0, it waits for one keeper or, if no
    /// reachable keeper would take the write, for any member. By default, the call waits for no other member to have the write.
    pub fn stores(self, stores: usize) -> Self {
        Self { stores: Some(stores), ..self }
    }

    /// The time limit of the whole call. The default is 30 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}
