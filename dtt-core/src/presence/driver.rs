//! The task that keeps the member list of a topic while somebody wants it.

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::{Either, OptionFuture},
    stream::{self, BoxStream, SelectAll},
};
use iroh::EndpointId;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{
    control::WatchMembers,
    list::{Presence, to_member},
    proto::{Members, Output},
    timers,
};
use crate::{
    base::{
        ids::PeerId,
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    config::AddressHints,
    events::{Event, Subscribers},
    gossip::{Gossip, Membership},
    peers::{Control, Peers, Response, StreamAuth, reservation},
    wire::v2::{BehindNat, Card as PresenceRecord},
};

impl Presence {
    /// Keeps the list while somebody wants it, for as long as the topic lives.
    pub(crate) async fn run(
        self: Arc<Self>,
        gossip: Gossip,
        control: Control,
        membership: Arc<Membership>,
        subscribers: Arc<Subscribers>,
        policy: AddressHints,
        token: CancellationToken,
    ) {
        let mut changed = self.changed.subscribe();
        let mode = gossip.peers().endpoint().mode();
        let mut subscriptions = Subscriptions { control, reading: SelectAll::new(), leases: HashMap::new() };
        let mut own_address = None;
        let mut check_at = Instant::now();

        loop {
            changed.mark_unchanged();
            let is_wanted = self.lock().is_wanted(self.now());
            if is_wanted && own_address.is_none() {
                own_address = Some(record_address(&gossip, &subscriptions.control.auth, policy));
            } else if !is_wanted {
                own_address = None;
            }
            if !is_wanted || self.lock().is_quiet() {
                subscriptions.reading = SelectAll::new();
                subscriptions.leases.clear();
            }

            let mut events = Vec::new();
            let outputs: Vec<_> = {
                let mut members = self.lock();
                std::iter::from_fn(|| members.next_output()).collect()
            };
            for output in outputs {
                match output {
                    Output::Ask(peer, wanted) => {
                        if let Ok(peer) = EndpointId::from_bytes(&peer) {
                            subscriptions.ask(peer, wanted, timers::RESUBSCRIBE_BACKOFF.first);
                        }
                    }
                    Output::Joined(member) => events.extend(to_member(&member).map(Event::MemberJoined)),
                    Output::Changed(member) => events.extend(to_member(&member).map(Event::MemberChanged)),
                    Output::Left(member) => events.extend(to_member(&member).map(Event::MemberLeft)),
                }
            }
            for (member, record) in self.lock().take_returned() {
                subscriptions.send_back(&member, record);
            }
            if !events.is_empty() {
                subscribers.publish(&events);
                self.notify_subscribers();
            }

            let due = self.lock().next_deadline().map(|at| mode.sleep_until(self.instant(at)));
            tokio::select! {
                () = token.cancelled() => return,
                _ = changed.changed() => {}
                Some(()) = OptionFuture::from(due) => self.update(Members::handle_timeout),
                () = mode.sleep_until(check_at), if is_wanted => {
                    check_at = Instant::now() + timers::NEIGHBOR_CHECK_INTERVAL;
                    self.check_neighbors(gossip.peers(), &membership);
                    self.follow_own_link(gossip.peers());
                }
                Some(Some(address)) = OptionFuture::from(own_address.as_mut().map(StreamExt::next)) => {
                    self.describe(|own| own.address = address);
                }
                Some((peer, read)) = subscriptions.reading.next() => match read {
                    Read::Record(record) => {
                        let record = self.update(|members, now| members.take(now, *peer.as_bytes(), record));
                        // The record's addresses do not replace first-hand ones.
                        if let Some(record) = record
                            && let Ok(id) = EndpointId::from_bytes(&record.member)
                        {
                            learn_record(&gossip, &subscriptions.control.auth, id, &record);
                        }
                    }
                    Read::Ended(backoff) => {
                        let wanted = self.lock().wanted_of(self.now(), peer.as_bytes());
                        subscriptions.ended(peer, wanted, backoff);
                    }
                }
            }
        }
    }

    /// Hands a member's addresses to the endpoint. The result tells whether an unanswered dial may just be slow or wait for its turn.
    pub(crate) async fn prepare_dial(&self, gossip: &Gossip, member: EndpointId) -> Option<impl Fn() -> bool> {
        let address = loop {
            if let Some(address) = self.locate(&member).await {
                break address;
            }

            // The member's record may be waiting in a queue at either end. A link that has stalled shows no queue, so on a link that was
            // full lately, only a list without gaps proves that the member is unknown.
            let own_link = gossip.peers().own_link();
            let members = self.lock();
            let is_held_up = own_link.state().is_full || (own_link.is_tight() && members.lacks_records());
            let may_come = is_held_up || members.has_witness(member.as_bytes());
            if !may_come || members.is_gone(member.as_bytes()) {
                return None;
            }
        };
        gossip.may_be_at(member, address);
        Some(move || self.lock().is_behind_weak_link(member.as_bytes()))
    }

    fn follow_own_link(&self, peers: &Peers) {
        let is_weak = peers.own_link().is_tight();
        if self.lock().is_own_link_weak() != is_weak {
            self.describe(|own| own.is_weak = is_weak);
        }
    }

    /// Treats a suspected neighbor as down. A topic without a retransmission cache would keep it until its connection times out.
    fn check_neighbors(&self, peers: &Peers, membership: &Membership) {
        let mut suspected = self.suspected.lock().unpoisoned();
        for peer in membership.neighbors() {
            peers.probe(&peer, timers::PROBE_INTERVAL);
            let is_suspected = peers.is_suspected(&peer);
            let has_changed = if is_suspected { suspected.insert(peer) } else { suspected.remove(&peer) };
            if has_changed {
                self.link(&peer, !is_suspected);
            }
        }
    }
}

/// An item of a subscription to a neighbor's records.
enum Read {
    Record(Bytes),
    /// It has ended this long ago.
    Ended(Duration),
}

/// The subscriptions to the records of neighbors.
struct Subscriptions {
    control: Control,
    reading: SelectAll<BoxStream<'static, (EndpointId, Read)>>,
    /// Channels for renewing each subscription's lease.
    leases: HashMap<EndpointId, mpsc::UnboundedSender<Bytes>>,
}

impl Subscriptions {
    /// Renews a subscription, or begins one. If that gives no record, its end is reported after `backoff`.
    fn ask(&mut self, peer: EndpointId, wanted: Duration, backoff: Duration) {
        let wanted = wanted.as_millis() as u64;
        if self.leases.get(&peer).is_some_and(|lease| lease.send(Bytes::copy_from_slice(&wanted.to_le_bytes())).is_ok())
        {
            return;
        }
        let (lease, more) = mpsc::unbounded_channel();
        self.leases.insert(peer, lease);
        let control = self.control.clone();
        let read = async move {
            let records = control.call(peer, &WatchMembers(wanted), Some(more)).await.map(Response::frames);
            let mut records = stream::iter(records).flatten().fuse();
            let first = records.next().await;
            let backoff = if first.is_some() { timers::RESUBSCRIBE_BACKOFF.first } else { backoff };
            let end = async move {
                sleep(backoff).await;
                Read::Ended(backoff)
            };
            stream::iter(first).chain(records).map(Read::Record).chain(end.into_stream())
        };
        self.reading.push(read.flatten_stream().map(move |read| (peer, read)).boxed());
    }

    fn send_back(&self, member: &PeerId, record: Bytes) {
        if let Some(lease) = EndpointId::from_bytes(member).ok().and_then(|member| self.leases.get(&member)) {
            // If the subscription has ended, the next one shows the difference again.
            let _ = lease.send(record);
        }
    }

    /// A subscription has ended. It begins again if the records are still wanted: a neighbor that closes the topic and joins it again may
    /// stay a neighbor throughout.
    fn ended(&mut self, peer: EndpointId, wanted: Option<Duration>, backoff: Duration) {
        // A later one may have taken its place.
        if self.leases.get(&peer).is_some_and(|lease| lease.is_closed()) {
            self.leases.remove(&peer);
            if let Some(wanted) = wanted {
                self.ask(peer, wanted, timers::RESUBSCRIBE_BACKOFF.after(backoff));
            }
        }
    }
}

/// [`Gossip::own_address`] for the node's record. Behind a NAT, it also names a forwarder, whose reservation lasts as long as the stream.
fn record_address(gossip: &Gossip, auth: &StreamAuth, policy: AddressHints) -> BoxStream<'static, Vec<u8>> {
    let reservation = reservation::follow(gossip.peers().clone(), auth.clone());
    // Nobody reserves a member as its forwarder that claims to be behind a NAT.
    let of_leaf = auth.routes().is_leaf(&gossip.peers().endpoint().id()).then_some(BehindNat { forwarder: None });

    let mut address = Vec::new();
    let mut behind_nat = None;
    let joined = move |change| {
        match change {
            Either::Left(new) => address = new,
            Either::Right(new) if new == behind_nat => return std::future::ready(None),
            Either::Right(new) => behind_nat = new,
        }
        let end = behind_nat.or(of_leaf).map(BehindNat::to_bytes).unwrap_or_default();
        std::future::ready((!address.is_empty()).then(|| [&address[..], &end].concat()))
    };
    stream::select(gossip.own_address(policy).map(Either::Left), reservation.map(Either::Right))
        .filter_map(joined)
        .boxed()
}

/// [`Gossip::learn`] for a member's record.
fn learn_record(gossip: &Gossip, auth: &StreamAuth, member: EndpointId, record: &PresenceRecord) {
    gossip.learn(member, &record.address);
    if record.left { auth.routes().forget(&member) } else { auth.routes().learn(member, &record.address) }
}
