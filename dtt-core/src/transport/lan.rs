//! Members on the local network find each other by multicast DNS (RFC 6762 and 6763), without the DHT.
//!
//! The node announces its id and its ports, and a tag for each of its topics. Members alone can compute a node's tag of a topic,
//! and it changes with each period. Everyone else sees random bytes, which differ from node to node.

use std::{
    collections::BTreeMap,
    fmt,
    net::{IpAddr, SocketAddr, SocketAddrV6},
    num::NonZeroUsize,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
};

use data_encoding::{BASE32_NOPAD_NOCASE, BASE64URL_NOPAD};
use iroh::{EndpointAddr, EndpointId, TransportAddr};
use lru::LruCache;
use mdns_sd::{IfKind, IfPredicate, ResolvedService, ScopedIp, ServiceDaemon, ServiceEvent, ServiceInfo};
use tokio::sync::{Notify, mpsc};

use super::{link_local::LinkLocal, timers};
use crate::{
    base::{
        backoff::Backoff,
        clock::unix_seconds,
        mode::NodeMode,
        sync::Unpoisoned,
        time::{Instant, interval, sleep, sleep_until},
    },
    transport::{Canary, SharedEndpoint, address_ranking},
    wire::{LanKey, LanTag, v2::Period},
};

const SERVICE: &str = "_dtt._udp.local.";
/// The keys of the TXT record.
const IPV6_PORT: &str = "p";
const LINK_LOCAL_PORT: &str = "l";
const TAGS: [&str; 2] = ["a", "b"];
/// Tags of 22 characters that fit into one TXT string of 255 bytes.
const TAGS_IN_TEXT: usize = 11;
/// With more nodes than this, each announces less often, so that the total rate stays constant.
const FULL_RATE_NODES: usize = 4;
/// Nodes of the local network that are remembered.
const MAX_SEEN: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// Tags of a node that are remembered. The oldest ones go first: they change with each period.
const MAX_TAGS: usize = 1024;
/// The capacity of each topic's queue of discovered members.
const QUEUE_CAPACITY: usize = 16;

/// Addresses of a node that are remembered.
const MAX_ADDRESSES: usize = 8;

/// A node's part in the local network. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Lan(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    topics: Mutex<BTreeMap<u64, Topic>>,
    seen: Mutex<LruCache<EndpointId, Seen>>,
    /// Notified when a topic comes or goes, and when the node is paused or goes on.
    changed: Notify,
    /// A paused node neither announces itself nor looks for others.
    mode: NodeMode,
}

/// A node that was seen, with the topics that it showed.
#[derive(Debug, Clone)]
struct Seen {
    address: EndpointAddr,
    tags: Vec<LanTag>,
}

struct Topic {
    key: Arc<KeyOf>,
    /// The periods in which the clocks of members may be, this node's own first, and their keys.
    periods: Vec<Period>,
    keys: Vec<LanKey>,
    found: mpsc::Sender<EndpointAddr>,
}

/// The key of a topic's tags in a period. The rotation of the application may be behind this, and take long.
type KeyOf = dyn Fn(Period) -> LanKey + Send + Sync;

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Topic")
    }
}

/// The members of one topic on the local network. The topic is announced as long as this lives.
#[derive(Debug)]
pub(crate) struct Nearby {
    lan: Lan,
    number: u64,
    found: tokio::sync::Mutex<mpsc::Receiver<EndpointAddr>>,
}

impl Lan {
    pub(crate) fn new(mode: NodeMode) -> Self {
        let seen = LruCache::sparse(MAX_SEEN).into();
        Self(Arc::new(Inner { topics: Mutex::default(), seen, changed: Notify::new(), mode }))
    }

    /// Announces a topic, and looks for its members. `key` gives the key of the topic's tags in a period.
    pub(crate) fn watch(&self, key: impl Fn(Period) -> LanKey + Send + Sync + 'static) -> Nearby {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let (found, members) = mpsc::channel(QUEUE_CAPACITY);
        let periods: Vec<_> = Period::to_read(unix_seconds()).collect();
        let keys = keys_of(&key, &periods);
        self.topics().insert(number, Topic { key: Arc::new(key), periods, keys, found });

        let nearby = Nearby { lan: self.clone(), number, found: members.into() };
        for member in nearby.seen() {
            self.notify(number, member);
        }
        self.0.changed.notify_one();
        nearby
    }

    /// Signals that the node's ports or mode may have changed.
    pub(crate) fn refresh(&self) {
        self.0.changed.notify_one();
    }

    /// Announces the node and its topics, and looks for others, until it is dropped.
    pub(crate) async fn run(self, endpoint: SharedEndpoint) {
        endpoint.between_suspensions(|| self.keep_sockets(&endpoint)).await;
    }

    /// Opens the sockets again whenever they fail, or the endpoint has others.
    async fn keep_sockets(&self, endpoint: &SharedEndpoint) {
        let mut backoff = timers::MDNS_REOPEN_BACKOFF.first;
        loop {
            let canary = Canary::open().await;
            let begin = Instant::now();
            let ended = tokio::select! {
                () = canary.taken() => Ok(()),
                ended = self.use_sockets(endpoint) => ended,
            };

            if begin.elapsed() > timers::MDNS_REOPEN_BACKOFF.max {
                backoff = timers::MDNS_REOPEN_BACKOFF.first;
            }
            match ended {
                Err(error) if backoff == timers::MDNS_REOPEN_BACKOFF.first => {
                    tracing::warn!(target: "dtt::node", %error, "lan: no multicast DNS; nobody is found on the local network");
                }
                Err(error) => tracing::debug!(target: "dtt::node", %error, "lan: the sockets are opened again"),
                Ok(()) => tracing::debug!(target: "dtt::node", "lan: the sockets are opened again"),
            }

            sleep(backoff).await;
            backoff = timers::MDNS_REOPEN_BACKOFF.after(backoff);
        }
    }

    /// Runs until the endpoint has other sockets.
    async fn use_sockets(&self, endpoint: &SharedEndpoint) -> Result<(), mdns_sd::Error> {
        // Members on the link were reached through the sockets before these.
        self.seen().clear();
        let link = LinkLocal::open(endpoint);
        let sockets = endpoint.bound_sockets();
        let has_same_sockets = || endpoint.bound_sockets() == sockets;
        while has_same_sockets() {
            if self.0.mode.is_paused() {
                self.0.changed.notified().await;
            } else {
                self.serve(&Service::start(endpoint, link.as_ref())?, has_same_sockets, endpoint.id()).await;
            }
        }
        Ok(())
    }

    /// Runs until the node is paused or has other sockets, or multicast DNS has ended.
    async fn serve(&self, service: &Service<'_>, has_same_sockets: impl Fn() -> bool, me: EndpointId) {
        let mut turns = interval(timers::TAG_ROTATION_INTERVAL);
        let mut turn = 0;
        let mut announced = None;
        let mut events = None;
        let mut pause = timers::ANNOUNCE_MIN_INTERVAL;
        let mut repeat_at = Instant::now();

        while !self.0.mode.is_paused() && has_same_sockets() {
            let (tags, next) = self.tags(turn, me);
            let is_new = announced.as_ref() != Some(&tags);
            if is_new || repeat_at <= Instant::now() {
                service.announce(&tags);
                announced = Some(tags);
                let longest = timers::ANNOUNCE_MAX_INTERVAL * (self.seen().len() / FULL_RATE_NODES).max(1) as u32;
                pause = if is_new {
                    timers::ANNOUNCE_MIN_INTERVAL
                } else {
                    Backoff::doubling(timers::ANNOUNCE_MIN_INTERVAL, longest).after(pause)
                };
                repeat_at = Instant::now() + pause;
            }

            let found = match events.take().map_or_else(|| service.daemon.browse(SERVICE), Ok) {
                Ok(found) => found,
                Err(error) => {
                    tracing::debug!(target: "dtt::node", %error, "lan: multicast DNS does not answer");
                    sleep(timers::BROWSE_RETRY_DELAY).await;
                    if matches!(error, mdns_sd::Error::DaemonShutdown) {
                        return;
                    }
                    continue;
                }
            };

            tokio::select! {
                event = found.recv_async() => {
                    match event {
                        Ok(ServiceEvent::ServiceResolved(found)) => self.take(&found, service.link, me),
                        Ok(ServiceEvent::ServiceRemoved(_, name)) => {
                            if let Some(id) = id_of(&name) {
                                self.seen().pop(&id);
                            }
                        }
                        Ok(_) => {}
                        Err(error) => {
                            tracing::debug!(target: "dtt::node", %error, "lan: browsing failed");
                            sleep(timers::BROWSE_RETRY_DELAY).await;
                            continue;
                        }
                    }
                }
                () = self.0.changed.notified() => {}
                () = sleep_until(repeat_at) => {}
                _ = turns.tick() => turn = next,
            }
            events = Some(found);
        }
    }

    /// Caches a node, and notifies the topics whose tags it announces.
    fn take(&self, service: &ResolvedService, link: Option<&LinkLocal>, me: EndpointId) {
        if let Some(seen) = id_of(&service.fullname).filter(|id| *id != me).and_then(|id| Seen::of(id, service, link)) {
            self.notice(seen);
        }
    }

    fn notice(&self, seen: Seen) {
        let known = self.seen().pop(&seen.address.id).filter(|known| known.address == seen.address);
        let mut tags = known.map_or_else(Vec::new, |known| known.tags);
        let news = seen.tags.iter().filter(|tag| !tags.contains(tag)).copied().collect();
        let news = Seen { tags: news, address: seen.address.clone() };

        // A node with more topics than these shows them in turns. None of them is new when its turn comes again.
        if seen.tags.len() >= TAGS_IN_TEXT * TAGS.len() {
            tags.retain(|tag| !seen.tags.contains(tag));
        } else {
            tags.clear();
        }
        tags.splice(0..0, seen.tags);
        tags.truncate(MAX_TAGS);
        self.seen().put(seen.address.id, Seen { address: seen.address, tags });

        let shown: Vec<u64> = {
            let topics = self.topics();
            topics.iter().filter(|(_, topic)| topic.is_shown(&news)).map(|(number, _)| *number).collect()
        };
        for number in shown {
            self.notify(number, news.address.clone());
        }
    }

    fn notify(&self, topic: u64, member: EndpointAddr) {
        if let Some(topic) = self.topics().get(&topic) {
            // If the queue is full, the topic has others to dial, and finds this one in the cache.
            let _ = topic.found.try_send(member);
        }
    }

    /// The tags that are announced from this topic on, and the first topic that did not fit.
    fn tags(&self, from: u64, me: EndpointId) -> (Vec<LanTag>, u64) {
        self.update_keys();
        let topics = self.topics();
        let room = TAGS_IN_TEXT * TAGS.len();
        let later = topics.range(from..);
        let all: Vec<_> = later.chain(topics.range(..from)).collect();
        let next = all.get(room).map_or(0, |(number, _)| **number);
        let tag = |topic: &Topic| topic.keys.first().map(|key| key.tag(me.as_bytes()));
        (all.iter().take(room).filter_map(|(_, topic)| tag(topic)).collect(), next)
    }

    /// Computes the keys of new periods. Nobody waits for a rotation that takes long.
    fn update_keys(&self) {
        let periods: Vec<_> = Period::to_read(unix_seconds()).collect();
        let old: Vec<_> = {
            let topics = self.topics();
            let old = topics.iter().filter(|(_, topic)| topic.periods != periods);
            old.map(|(number, topic)| (*number, topic.key.clone())).collect()
        };
        for (number, key) in old {
            let keys = keys_of(&*key, &periods);
            if let Some(topic) = self.topics().get_mut(&number) {
                topic.periods = periods.clone();
                topic.keys = keys;
            }
        }
    }

    fn topics(&self) -> MutexGuard<'_, BTreeMap<u64, Topic>> {
        self.0.topics.lock().unpoisoned()
    }

    fn seen(&self) -> MutexGuard<'_, LruCache<EndpointId, Seen>> {
        self.0.seen.lock().unpoisoned()
    }
}

impl Topic {
    fn is_shown(&self, seen: &Seen) -> bool {
        self.keys.iter().any(|key| seen.tags.contains(&key.tag(seen.address.id.as_bytes())))
    }
}

/// The keys of these periods. If the rotation panics, there are none, and the topic closes elsewhere.
fn keys_of(key: &KeyOf, periods: &[Period]) -> Vec<LanKey> {
    let keys = || periods.iter().map(|period| key(*period)).collect();
    catch_unwind(AssertUnwindSafe(keys)).unwrap_or_default()
}

impl Nearby {
    /// The next member that was found.
    pub(crate) async fn next(&self) -> Option<EndpointAddr> {
        self.found.lock().await.recv().await
    }

    /// The members that were seen.
    pub(crate) fn seen(&self) -> Vec<EndpointAddr> {
        let topics = self.lan.topics();
        let Some(topic) = topics.get(&self.number) else { return Vec::new() };
        let seen = self.lan.seen();
        seen.iter().map(|(_, seen)| seen).filter(|seen| topic.is_shown(seen)).map(|seen| seen.address.clone()).collect()
    }

    /// Whether any other node was seen, of whichever topic.
    pub(crate) fn has_seen_any_node(&self) -> bool {
        !self.lan.seen().is_empty()
    }

    /// The topic is no longer announced.
    pub(crate) fn close(&self) {
        self.lan.topics().remove(&self.number);
        self.lan.0.changed.notify_one();
    }
}

impl Drop for Nearby {
    fn drop(&mut self) {
        self.close();
    }
}

impl Seen {
    fn of(id: EndpointId, service: &ResolvedService, link: Option<&LinkLocal>) -> Option<Self> {
        let port = |key| service.get_property_val_str(key).and_then(|port| port.parse().ok()).unwrap_or(0);
        let mut addresses = Vec::new();
        let mut on_link = Vec::new();
        for ip in &service.addresses {
            match ip {
                ScopedIp::V6(ip) if ip.addr().is_unicast_link_local() => {
                    on_link.push(SocketAddrV6::new(*ip.addr(), port(LINK_LOCAL_PORT), 0, ip.scope_id().index));
                }
                ScopedIp::V6(ip) => addresses.push(SocketAddr::new((*ip.addr()).into(), port(IPV6_PORT))),
                other => addresses.push(SocketAddr::new(other.to_ip_addr(), service.port)),
            }
        }
        addresses.retain(|address| address.port() != 0);

        // A machine shows its link-local addresses on all of its networks, so most of them lead nowhere.
        if !addresses.iter().any(|address| address_ranking::is_near(address.ip())) {
            on_link.retain(|address| address.port() != 0);
            on_link.truncate(MAX_ADDRESSES);
            if let Some(link) = link {
                addresses.extend(on_link.iter().filter_map(|member| link.route_to(*member)));
            }
        }
        let addresses = address_ranking::of_peer(addresses, MAX_ADDRESSES);
        let address = EndpointAddr::from_parts(id, addresses.into_iter().map(TransportAddr::Ip));

        let texts = TAGS.iter().filter_map(|key| service.get_property_val_str(key));
        let tags = texts.filter_map(|text| BASE64URL_NOPAD.decode(text.as_bytes()).ok());
        let tags = tags.flat_map(|tags| tags.as_chunks().0.to_vec()).collect();
        (!address.is_empty()).then_some(Self { address, tags })
    }
}

/// The id in a service's name.
fn id_of(name: &str) -> Option<EndpointId> {
    let id = BASE32_NOPAD_NOCASE.decode(name.split('.').next()?.as_bytes()).ok()?;
    EndpointId::from_bytes(id.as_slice().try_into().ok()?).ok()
}

/// This node's entry in multicast DNS, which ends when it is dropped.
struct Service<'a> {
    daemon: ServiceDaemon,
    link: Option<&'a LinkLocal>,
    name: String,
    ipv4_port: u16,
    ipv6_port: u16,
    /// The addresses that the node is bound to. None if it is bound to all.
    addresses: Vec<IpAddr>,
}

impl<'a> Service<'a> {
    fn start(endpoint: &SharedEndpoint, link: Option<&'a LinkLocal>) -> Result<Self, mdns_sd::Error> {
        let sockets = endpoint.bound_sockets();
        let port = |is_ipv4| sockets.iter().find(|socket| socket.is_ipv4() == is_ipv4).map_or(0, SocketAddr::port);
        let bound = sockets.iter().map(SocketAddr::ip).filter(|ip| !ip.is_unspecified());
        let this = Self {
            daemon: ServiceDaemon::new()?,
            link,
            name: BASE32_NOPAD_NOCASE.encode(endpoint.id().as_bytes()).to_lowercase(),
            ipv4_port: port(true),
            ipv6_port: port(false),
            addresses: bound.collect(),
        };
        if this.addresses.is_empty() {
            this.daemon.disable_interface(IfKind::Predicate(IfPredicate::new(|interface| {
                address_ranking::is_surplus(&interface.name)
            })))?;
        } else {
            this.daemon.disable_interface(IfKind::All)?;
            this.daemon.enable_interface(this.interfaces())?;
        }
        Ok(this)
    }

    fn interfaces(&self) -> Vec<IfKind> {
        self.addresses.iter().copied().map(IfKind::Addr).collect()
    }

    fn announce(&self, tags: &[LanTag]) {
        let texts = TAGS.iter().zip(tags.chunks(TAGS_IN_TEXT));
        let mut texts: Vec<_> =
            texts.map(|(key, tags)| (key.to_string(), BASE64URL_NOPAD.encode(tags.as_flattened()))).collect();
        texts.push((IPV6_PORT.to_owned(), self.ipv6_port.to_string()));
        texts.extend(self.link.map(|link| (LINK_LOCAL_PORT.to_owned(), link.port().to_string())));
        let host = format!("{}.local.", self.name);
        let service = ServiceInfo::new(SERVICE, &self.name, &host, &self.addresses[..], self.ipv4_port, &texts[..]);
        let announced = service.and_then(|service| {
            let mut service = if self.addresses.is_empty() { service.enable_addr_auto() } else { service };
            // Nobody else has the name.
            service.set_requires_probe(false);
            self.daemon.register(service)
        });
        if let Err(error) = announced {
            tracing::debug!(target: "dtt::node", %error, "lan: the node could not be announced");
        }
    }
}

impl Drop for Service<'_> {
    fn drop(&mut self) {
        // The daemon sends its goodbye packets in the background.
        let _ = self.daemon.shutdown();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::mode::NodeMode;
    use crate::wire::v2::{Root, TopicKeys};

    #[tokio::test]
    async fn a_node_that_shows_its_many_topics_in_turns_is_found_once() {
        let (lan, id) = (Lan::new(NodeMode::default()), iroh::SecretKey::from_bytes(&[1; 32]).public());
        let keys = TopicKeys::new(Root::from_bytes(&[2; 32]), None);
        let period = Period::at(unix_seconds());
        let tag = keys.period(period).lan_key().tag(id.as_bytes());
        let nearby = lan.watch(move |period| keys.period(period).lan_key());
        let address = EndpointAddr::new(id).with_ip_addr(([192, 0, 2, 1], 4433).into());
        for turn in [tag, [7; 16], tag] {
            lan.notice(Seen { address: address.clone(), tags: vec![turn; TAGS_IN_TEXT * TAGS.len()] });
            assert_eq!(nearby.seen(), std::slice::from_ref(&address));
        }
        assert_eq!(nearby.next().await, Some(address.clone()));
        assert!(nearby.found.lock().await.try_recv().is_err(), "its topic was shown before");
        lan.notice(Seen { address, tags: vec![[7; 16]] });
        assert_eq!(nearby.seen(), [], "it has left the topic");
    }
}
