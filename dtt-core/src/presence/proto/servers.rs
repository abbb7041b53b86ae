//! Which members have a request handler.

use std::{sync::Arc, time::Duration};

use super::Members;
use crate::{presence::timers, wire::v2::Card as PresenceRecord};

/// A member that has a request handler.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) record: Arc<PresenceRecord>,
    pub(crate) is_neighbor: bool,
}

impl Members {
    /// The application has set a request handler.
    pub(crate) fn advertise_handler(&mut self, now: Duration) {
        if !std::mem::replace(&mut self.own.serves, true) && self.is_wanted(now) {
            self.fields_due.get_or_insert(now + timers::PUBLISH_DELAY);
        }
    }

    /// Like [`Members::subscribe`]. Returns whether the lease has changed.
    pub(crate) fn renew(&mut self, now: Duration) -> bool {
        let before = (self.wanted, self.is_quiet);
        self.subscribe(now);
        (self.wanted, self.is_quiet) != before
    }

    /// Whether presence has just been turned on, and records are still arriving.
    pub(crate) fn is_starting(&self, now: Duration) -> bool {
        now < self.wanted_since + timers::LIST_TIMEOUT && !self.is_complete(now)
    }

    /// The other present members that have a handler, sorted by id.
    pub(crate) fn servers(&self) -> Vec<Server> {
        // A neighbor is present without a check of reachability.
        let is_reached = |id| self.reached.members.contains(id) || self.neighbors.contains(id);
        let present =
            self.records.iter().filter(|(id, entry)| **id != self.own.member && !entry.record.left && is_reached(*id));
        let servers = present.filter(|(_, entry)| entry.record.serves);
        servers
            .map(|(id, entry)| Server { record: entry.record.clone(), is_neighbor: self.neighbors.contains(id) })
            .collect()
    }
}
