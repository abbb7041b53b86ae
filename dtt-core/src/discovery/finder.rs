//! Collects a topic's [`Findings`] from its lookups, its peer cache and the local network.

use iroh::EndpointAddr;

use super::{
    context::Context,
    findings::{Contact, Findings, Lookup, Origin},
    proto::SeenRecord,
    timers,
};
use crate::base::time::{Instant, sleep_until};

#[derive(Debug, Default)]
pub(super) struct Finder {
    findings: Findings,
    is_changed: bool,
    open_lookups: usize,
    has_dht_answered: bool,
    /// Until this time, members on the local network may still respond.
    lan_responses_end: Option<Instant>,
}

impl Finder {
    /// The topic looks for members anew.
    pub(super) fn restart(&mut self, context: &Context) {
        self.findings.lookup = Lookup::Running;
        self.findings.forget(Origin::Dht);
        self.has_dht_answered = false;
        self.lan_responses_end = context.nearby.as_ref().map(|_| Instant::now() + timers::LAN_RESPONSE_TIME);
        self.replace(Origin::Cached, context.known_peers.table().of_origin(Origin::Cached));
        self.members_named(context);
    }

    pub(super) fn members_named(&mut self, context: &Context) {
        self.findings.attempt += 1;
        self.replace(Origin::Named, context.known_peers.table().of_origin(Origin::Named));
    }

    fn replace(&mut self, origin: Origin, members: Vec<EndpointAddr>) {
        self.findings.forget(origin);
        for member in members {
            self.findings.add(*member.id.as_bytes(), origin);
        }
        self.is_changed = true;
    }

    pub(super) fn set_contacts(&mut self, contacts: Vec<Contact>) {
        self.is_changed |= self.findings.contacts != contacts;
        self.findings.contacts = contacts;
    }

    pub(super) fn lookup_began(&mut self) {
        self.open_lookups += 1;
    }

    pub(super) fn lookup_ended(&mut self, is_answered: bool) {
        self.open_lookups = self.open_lookups.saturating_sub(1);
        self.has_dht_answered |= is_answered;
    }

    pub(super) fn lookups_abandoned(&mut self) {
        self.open_lookups = 0;
    }

    /// Records count until the DHT has answered the first lookups. Later ones are a matter of the merges.
    pub(super) fn record_found(&mut self, record: &SeenRecord) {
        if self.findings.lookup == Lookup::Answered {
            return;
        }
        for member in std::iter::once(&record.publisher).chain(&record.peers) {
            self.findings.add(*member, Origin::Dht);
        }
        self.is_changed = true;
    }

    /// Ready when the members on the local network have had their time to respond. Cancel-safe.
    pub(super) async fn lan_responded(&mut self, context: &Context) {
        let (Some(end), Some(nearby)) = (self.lan_responses_end, &context.nearby) else {
            return std::future::pending().await;
        };
        sleep_until(end).await;
        self.lan_responses_end = None;
        self.replace(Origin::Lan, nearby.seen());
    }

    /// `None` if nothing has changed since the last call.
    pub(super) fn take_changed(&mut self) -> Option<&Findings> {
        if self.open_lookups == 0 && self.lan_responses_end.is_none() {
            let lookup = if self.has_dht_answered { Lookup::Answered } else { Lookup::Unanswered };
            self.is_changed |= std::mem::replace(&mut self.findings.lookup, lookup) != lookup;
        }
        std::mem::take(&mut self.is_changed).then_some(&self.findings)
    }
}
