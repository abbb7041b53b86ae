//! An endpoint's address book: advertised and observed addresses of peers.

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    num::NonZeroUsize,
    sync::{Arc, LazyLock, Mutex, Weak},
};

use futures_util::{StreamExt, stream};
use iroh::{
    Endpoint, EndpointAddr, EndpointId, RelayUrl, TransportAddr,
    address_lookup::{AddressLookup, Error as LookupError, Item, memory::MemoryLookup},
};
use lru::LruCache;
use tokio::sync::watch;

use super::{address_ranking, timers, tunnels::Tunnels};
use crate::{
    base::{
        error::{Error, Result},
        platform::LookupStream,
        sync::Unpoisoned,
        time::{Instant, timeout_at},
    },
    wire::AddressHint,
};

/// Nodes whose addresses are remembered. When the book is full, the node whose entry changed longest ago is forgotten.
const CAPACITY: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
/// From this size on, a second-hand entry evicts another second-hand entry.
const SECOND_HAND_CAPACITY: usize = 512;
/// Addresses of one node that are kept. More are not worth dialing.
pub(super) const MAX_PER_NODE: usize = 16;
/// Topics for which a node's advertised addresses are kept.
const MAX_TOPICS: usize = 4096;

/// The address book of an endpoint, which looks up known addresses in it.
#[derive(Debug)]
pub(crate) struct AddressBook {
    lookup: MemoryLookup,
    sources: Mutex<LruCache<EndpointId, Sources>>,
    /// Notified of every change, for the dials that are in progress.
    changed: watch::Sender<()>,
    /// Tunnels to nodes that cannot be reached directly.
    pub(crate) tunnels: Tunnels,
}

/// The sources of a node's addresses.
#[derive(Debug, Clone, Default)]
struct Sources {
    /// When the node itself last announced its addresses, and the minute of the record in which it did.
    first_hand: Option<(Instant, u64)>,
    advertised: Advertised,
    /// Whether the node is known only second-hand.
    is_second_hand: bool,
    /// Addresses at which somebody else guesses the node.
    guessed: Vec<TransportAddr>,
}

/// The addresses that a node announced last on each topic, in its record or when it became a neighbor. Our records repeat only
/// these, since a node decides for each topic which of its addresses records may name. The keys are the topics' ids. The numbers are the
/// minutes of the last records.
#[derive(Debug, Clone, Default)]
struct Advertised(HashMap<[u8; 32], (u64, Arc<[AddressHint]>)>);

impl Advertised {
    /// `minute`: that of the record which says so. `None` if the node has said it itself just now.
    fn set(&mut self, topic: [u8; 32], minute: Option<u64>, hints: &[AddressHint]) {
        if self.0.len() >= MAX_TOPICS && !self.0.contains_key(&topic) {
            self.0.clear();
        }
        let last = self.0.get(&topic).map_or(0, |(minute, _)| *minute);
        let minute = minute.unwrap_or(last);
        if minute >= last {
            // Most nodes say the same on all topics.
            let same = self.0.values().map(|(_, known)| known).find(|known| ***known == *hints).cloned();
            self.0.insert(topic, (minute, same.unwrap_or_else(|| hints.into())));
        }
    }
}

impl Sources {
    /// Confirms addresses that were guessed.
    fn knows(&mut self, address: &EndpointAddr) {
        self.guessed.retain(|guess| !address.addrs.contains(guess));
    }
}

/// The books of endpoints that programs brought, by the endpoint's id and the memory address of its lookup services. A
/// lookup can be added to such an endpoint but not removed, so its second topic must find the book of the first. Each
/// endpoint owns its book.
static BOOKS: LazyLock<Mutex<Books>> = LazyLock::new(Mutex::default);
type Books = HashMap<(EndpointId, usize), Weak<AddressBook>>;

impl AddressBook {
    pub(crate) fn of(endpoint: &Endpoint) -> Result<Arc<Self>> {
        let services = endpoint.address_lookup().map_err(|_| Error::Closed("the endpoint"))?;
        let mut books = BOOKS.lock().unpoisoned();
        books.retain(|_, book| book.strong_count() > 0);
        let key = (endpoint.id(), std::ptr::from_ref(services) as usize);
        if let Some(book) = books.get(&key).and_then(Weak::upgrade) {
            return Ok(book);
        }
        let book = Arc::new(Self::new());
        services.add(book.clone());
        books.insert(key, Arc::downgrade(&book));
        Ok(book)
    }

    pub(crate) fn new() -> Self {
        Self {
            lookup: MemoryLookup::with_provenance("dtt"),
            sources: Mutex::new(LruCache::sparse(CAPACITY)),
            changed: watch::Sender::new(()),
            tunnels: Tunnels::default(),
        }
    }

    /// Learns what a record says about a node. `first_hand` is the record's minute and topic if the node itself wrote the record.
    pub(crate) fn learn(&self, id: EndpointId, hints: Vec<AddressHint>, first_hand: Option<(u64, [u8; 32])>) {
        let mut sources = self.lock();
        let mut entry = sources.peek(&id).cloned().unwrap_or_default();
        entry.is_second_hand = first_hand.is_none() && (entry.is_second_hand || !sources.contains(&id));
        let known = entry.first_hand.filter(|(at, _)| at.elapsed() < timers::FIRST_HAND_TTL);
        let address = EndpointAddr::from_parts(id, hints.iter().filter_map(to_transport));
        entry.knows(&address);
        if let Some((minute, topic)) = first_hand {
            entry.advertised.set(topic, Some(minute), &hints);
        }
        match (first_hand, known) {
            // What a node says about itself counts more than what others say, and a newer record counts more than an
            // older one.
            (None, Some(_)) => return,
            (Some((minute, _)), Some((_, newer))) if minute < newer => return self.keep(&mut sources, id, entry),
            (Some((minute, _)), Some((_, same))) if minute == same => self.lookup.add_endpoint_info(address),
            _ => drop(self.lookup.set_endpoint_info(address)),
        }
        if let Some((minute, _)) = first_hand {
            entry.first_hand = Some((Instant::now(), minute));
        }
        self.keep(&mut sources, id, entry);
    }

    /// Notes what a neighbor's records would say. This is newer than any record that was read: the neighbor may be back
    /// after a crash, at another address.
    pub(crate) fn note_advertised(&self, id: EndpointId, topic: &[u8; 32], hints: &[AddressHint]) {
        let mut sources = self.lock();
        let mut entry = entry_of(&sources, &id);
        let hints: Vec<_> = hints.iter().filter(|hint| to_transport(hint).is_some()).cloned().collect();
        if !hints.is_empty() || sources.contains(&id) {
            entry.advertised.set(*topic, None, &hints);
            self.keep(&mut sources, id, entry);
        }
    }

    /// The addresses that a dial of a node would try.
    pub(crate) fn addresses(&self, id: EndpointId) -> Vec<TransportAddr> {
        self.lookup.get_endpoint_info(id).into_iter().flat_map(|info| info.into_endpoint_addr().addrs).collect()
    }

    pub(crate) fn knows(&self, id: &EndpointId) -> bool {
        self.lock().contains(id)
    }

    /// Whether a second-hand entry fits. If necessary, evicts the least recently changed one.
    pub(crate) fn admits(&self, id: &EndpointId) -> bool {
        let mut sources = self.lock();
        if sources.contains(id) || sources.len() < SECOND_HAND_CAPACITY {
            return true;
        }
        let oldest = sources.iter().rev().find(|(_, entry)| entry.is_second_hand).map(|(id, _)| *id);
        if let Some(oldest) = oldest {
            sources.pop(&oldest);
            self.lookup.remove_endpoint_info(oldest);
        }
        oldest.is_some()
    }

    /// Remembers addresses that the application gives.
    pub(crate) fn add(&self, address: EndpointAddr) {
        let mut sources = self.lock();
        let mut entry = entry_of(&sources, &address.id);
        entry.knows(&address);
        let id = address.id;
        self.lookup.add_endpoint_info(address);
        self.keep(&mut sources, id, entry);
    }

    /// Takes addresses at which a node may be, instead of those that were guessed before.
    pub(super) fn guess(&self, EndpointAddr { id, addrs }: EndpointAddr) {
        let mut sources = self.lock();
        let mut entry = entry_of(&sources, &id);
        let known: BTreeSet<_> =
            self.addresses(id).into_iter().filter(|address| !entry.guessed.contains(address)).collect();
        entry.guessed =
            address_ranking::of_peer(addrs.into_iter().filter(|address| !known.contains(address)), MAX_PER_NODE);
        let all = known.into_iter().chain(entry.guessed.iter().cloned());
        let _ = self.lookup.set_endpoint_info(EndpointAddr::from_parts(id, all));
        self.keep(&mut sources, id, entry);
    }

    /// Remembers where a node was reached, unless the node has announced its addresses recently.
    pub(crate) fn met(&self, id: EndpointId, addresses: Vec<TransportAddr>) {
        let mut sources = self.lock();
        let mut entry = entry_of(&sources, &id);
        let advertised = entry.first_hand.is_some_and(|(at, _)| at.elapsed() < timers::FIRST_HAND_TTL);
        if !advertised && !addresses.is_empty() {
            let address = EndpointAddr::from_parts(id, addresses);
            entry.knows(&address);
            let _ = self.lookup.set_endpoint_info(address);
            self.keep(&mut sources, id, entry);
        }
    }

    fn keep(&self, sources: &mut LruCache<EndpointId, Sources>, id: EndpointId, entry: Sources) {
        if let Some((forgotten, _)) = sources.push(id, entry)
            && forgotten != id
        {
            self.lookup.remove_endpoint_info(forgotten);
        }
        self.changed.send_replace(());
    }

    /// The addresses that a node announced last on a topic.
    pub(super) fn advertised(&self, id: &EndpointId, topic: &[u8; 32]) -> Arc<[AddressHint]> {
        self.lock()
            .peek(id)
            .and_then(|entry| entry.advertised.0.get(topic))
            .map(|(_, advertised)| advertised.clone())
            .unwrap_or_default()
    }

    /// How many nodes it has.
    pub(crate) fn len(&self) -> usize {
        self.lock().len()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, LruCache<EndpointId, Sources>> {
        self.sources.lock().unpoisoned()
    }
}

/// A node's entry, for an update that is not second-hand.
fn entry_of(sources: &LruCache<EndpointId, Sources>, id: &EndpointId) -> Sources {
    Sources { is_second_hand: false, ..sources.peek(id).cloned().unwrap_or_default() }
}

impl AddressLookup for AddressBook {
    /// The addresses that are known, and then, for as long as a dial may take, those that are learned meanwhile. A
    /// node's first record may name an address that leads nowhere, and the dial would keep trying only that one.
    fn resolve(&self, id: EndpointId) -> Option<LookupStream<'static, std::result::Result<Item, LookupError>>> {
        let known = self.lookup.resolve(id)?;
        let lookup = self.lookup.clone();
        let end = Instant::now() + timers::MAX_DIAL_TIME;
        let start = (self.changed.subscribe(), lookup.get_endpoint_info(id));
        let learned = stream::unfold(start, move |(mut changed, last)| {
            let lookup = lookup.clone();
            async move {
                while let Ok(Ok(())) = timeout_at(end, changed.changed()).await {
                    let info = lookup.get_endpoint_info(id);
                    if info != last {
                        let item = Item::new(info.clone()?, "dtt", None);
                        return Some((Ok(item), (changed, info)));
                    }
                }
                None
            }
        });
        Some(Box::pin(known.chain(learned)))
    }
}

/// The address to dial for a hint. `None` for port 0, for an unspecified, multicast or broadcast address, and for a URL
/// that does not parse.
pub(crate) fn to_transport(hint: &AddressHint) -> Option<TransportAddr> {
    match hint {
        AddressHint::Relay(url) => url.parse::<RelayUrl>().ok().map(TransportAddr::Relay),
        AddressHint::Ip(address) => {
            let ip = address.ip();
            let dialable = address.port() != 0 && !ip.is_unspecified() && !ip.is_multicast() && !is_broadcast(ip);
            dialable.then_some(TransportAddr::Ip(*address))
        }
    }
}

fn is_broadcast(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.is_broadcast())
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn records_repeat_what_a_neighbor_said_last_on_their_topic() {
        let (book, topic, other) = (AddressBook::new(), [1; 32], [2; 32]);
        let id = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let [first, second, third] = [1, 2, 3].map(|last| AddressHint::Ip(([192, 168, 1, last], 4433).into()));
        book.note_advertised(id, &topic, &[]);
        assert!(!book.knows(&id), "it said nothing");
        book.note_advertised(id, &topic, std::slice::from_ref(&first));
        assert_eq!(*book.advertised(&id, &topic), [first]);
        assert_eq!(*book.advertised(&id, &other), [], "there it may want to be named by its relay alone");
        book.learn(id, vec![second.clone()], Some((7, topic)));
        book.learn(id, vec![third.clone()], None);
        assert_eq!(*book.advertised(&id, &topic), [second], "its own record, and not what others say");
        book.note_advertised(id, &topic, &[third.clone(), AddressHint::Ip(([192, 168, 1, 4], 0).into())]);
        assert_eq!(*book.advertised(&id, &topic), [third], "it is back at another address");
        book.note_advertised(id, &topic, &[]);
        assert_eq!(*book.advertised(&id, &topic), [], "it is back and wants to be named no longer");
    }

    #[test]
    fn hearsay_makes_room_for_hearsay_alone() {
        let book = AddressBook::new();
        let id = |number: usize| {
            let seed = std::array::from_fn(|at| number.to_le_bytes().get(at).copied().unwrap_or(9));
            iroh::SecretKey::from_bytes(&seed).public()
        };
        let advertised = vec![AddressHint::Ip(([192, 0, 2, 1], 4433).into())];
        book.learn(id(0), advertised.clone(), Some((7, [1; 32])));
        for number in 1..=SECOND_HAND_CAPACITY {
            assert!(book.admits(&id(number)));
            book.learn(id(number), advertised.clone(), None);
        }
        assert!(book.knows(&id(0)) && !book.knows(&id(1)) && book.knows(&id(2)));
        assert!(book.lookup.get_endpoint_info(id(1)).is_none());
        assert_eq!(book.len(), SECOND_HAND_CAPACITY);
    }

    #[test]
    fn guesses_replace_each_other_and_nothing_else() {
        let (book, id) = (AddressBook::new(), iroh::SecretKey::from_bytes(&[1; 32]).public());
        let address = |last| TransportAddr::Ip(([192, 168, 1, last], 4433).into());
        let known = || book.lookup.get_endpoint_info(id).unwrap().into_endpoint_addr().addrs;
        book.add(EndpointAddr::from_parts(id, [address(1)]));
        for guess in 2..5 {
            book.guess(EndpointAddr::from_parts(id, [address(guess)]));
            assert_eq!(known(), [address(1), address(guess)].into());
        }
        book.add(EndpointAddr::from_parts(id, [address(4)]));
        book.guess(EndpointAddr::from_parts(id, [address(9)]));
        assert_eq!(known(), [address(1), address(4), address(9)].into(), "a guess that is right is no guess");
    }

    #[tokio::test]
    async fn a_dial_under_way_learns_of_new_addresses() {
        let book = AddressBook::new();
        let [id, other] = [1, 2].map(|seed| iroh::SecretKey::from_bytes(&[seed; 32]).public());
        assert!(book.resolve(id).is_none(), "other services may know a node that this book does not");

        let private = AddressHint::Ip(([192, 168, 1, 2], 4433).into());
        let relay = AddressHint::Relay("https://relay.example/".into());
        book.learn(id, vec![private.clone()], Some((7, [1; 32])));
        let mut dial = book.resolve(id).unwrap();
        let mut next = || dial.next().now_or_never();
        let addresses = |item: Option<Option<std::result::Result<Item, LookupError>>>| {
            item.flatten().unwrap().unwrap().into_endpoint_addr().addrs.into_iter().collect::<Vec<_>>()
        };
        assert_eq!(addresses(next()), [to_transport(&private).unwrap()]);
        assert!(next().is_none(), "it waits");
        book.learn(other, vec![private.clone()], Some((7, [1; 32])));
        book.learn(id, vec![private], Some((7, [1; 32])));
        assert!(next().is_none(), "nothing new of this node");
        book.learn(id, vec![relay.clone()], Some((8, [1; 32])));
        assert_eq!(addresses(next()), [to_transport(&relay).unwrap()]);
    }
}
