//! The topic's last messages, by which records show whether a swarm is split.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
};

use bytes::Bytes;

use super::proto::MessageHash;
use crate::base::sync::Unpoisoned;

/// Broadcasts of this node that wait until the driver hashes them.
const MAX_SENT: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Samples {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    sent: VecDeque<Bytes>,
    /// Whether more was sent than is kept.
    sent_more: bool,
    last_received: VecDeque<MessageHash>,
}

impl Samples {
    /// Notes a broadcast of this node. Broadcasts tell a busy swarm apart from a split one.
    pub(crate) fn note_sent(&self, content: Bytes) {
        let mut inner = self.lock();
        if inner.sent.len() == MAX_SENT {
            inner.sent.pop_front();
            inner.sent_more = true;
        }
        inner.sent.push_back(content);
    }

    /// The broadcasts of this node since the last call, and whether there were more.
    pub(super) fn take_sent(&self) -> (VecDeque<Bytes>, bool) {
        let mut inner = self.lock();
        (std::mem::take(&mut inner.sent), std::mem::take(&mut inner.sent_more))
    }

    pub(super) fn set_last_received<'a>(&self, hashes: impl Iterator<Item = &'a MessageHash>) {
        let mut inner = self.lock();
        inner.last_received.clear();
        inner.last_received.extend(hashes);
    }

    pub(crate) fn last_received(&self) -> VecDeque<MessageHash> {
        self.lock().last_received.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unpoisoned()
    }
}
