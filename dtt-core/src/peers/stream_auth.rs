//! Stream authentication: the header of a version 2 topic's stream identifies the topic to members only, and proves membership.
//!
//! A stream of version 1 begins with the topic's id. A stream of version 2 begins with 32 bytes that are a keyed hash of
//! the connection's exported secret ([`PeriodKeys::stream_proof`]). Only a member knows the key, which changes with each
//! period and follows the rotation. So whoever is no member cannot open such a stream, and learns nothing from one.
//!
//! A proof is valid as long as records of its period are read. Members therefore begin new streams in each period, and evict neighbors that
//! do not. So a former member, whose rotation lacks the new secret, receives nothing from then on.

use std::{
    collections::{HashMap, HashSet},
    num::NonZeroUsize,
    panic::AssertUnwindSafe,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use iroh::EndpointId;
use iroh_gossip::proto::TopicId;
use lru::LruCache;

use super::{
    admission::{ACCESS_REQUEST, Admission},
    routes::Routes,
    timers,
};
use crate::{
    base::{clock::unix_seconds, connection::Connection, ids::PeerId, sync::Unpoisoned, task, time::timeout},
    wire::v2::{Period, PeriodKeys, TOLERANCE, TopicKeys},
};

const LABEL: &[u8] = b"dtt/2 stream";
/// Periods whose keys an authenticator remembers: those that are accepted, and one whose time is over.
const CACHED_PERIODS: usize = 3;
/// Departed members that are remembered.
const MAX_LEFT: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// Whether the proofs of this period have expired.
pub(crate) fn is_over(period: Period, unix_seconds: u64) -> bool {
    period < Period::at(unix_seconds.saturating_sub(TOLERANCE))
}

/// The first 32 bytes of a stream.
pub(crate) type Header = [u8; 32];

/// The stream authenticator of one version 2 topic: it creates and verifies headers. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct StreamAuth(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// No other authenticator of the process has this number.
    number: u64,
    keys: TopicKeys,
    /// Whether this node keeps messages for members who missed them.
    repairs: bool,
    /// The keys of the last periods. `None` if the rotation failed.
    periods: Mutex<Vec<(Period, Option<Arc<PeriodKeys>>)>>,
    left: Mutex<LruCache<PeerId, Left>>,
    routes: Routes,
    /// Set if the topic is managed.
    admission: Option<Arc<Admission>>,
}

/// How a member has gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Left {
    /// It sent `Disconnect`.
    Gracefully,
    /// It no longer proves that it is a member: it lacks the next secret of the rotation.
    Unproven,
}

impl StreamAuth {
    /// `repairs`: whether this node keeps messages for members who missed them.
    pub(crate) fn new(keys: TopicKeys, repairs: bool, admission: Option<Arc<Admission>>) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let left = LruCache::sparse(MAX_LEFT).into();
        Self(Arc::new(Inner {
            number,
            keys,
            repairs,
            periods: Mutex::default(),
            left,
            routes: Routes::default(),
            admission,
        }))
    }

    /// A neighbor says that it leaves the topic.
    pub(crate) fn on_leave(&self, peer: EndpointId) {
        self.0.left.lock().unpoisoned().put(*peer.as_bytes(), Left::Gracefully);
        self.0.routes.forget(&peer);
    }

    /// A neighbor no longer proves that it is a member.
    pub(crate) fn on_proof_expired(&self, peer: EndpointId) {
        self.0.left.lock().unpoisoned().put(*peer.as_bytes(), Left::Unproven);
        self.0.routes.forget(&peer);
    }

    /// Whether a former neighbor is no member anymore, and need not be looked for.
    pub(crate) fn is_former_member(&self, peer: &EndpointId) -> bool {
        self.0.left.lock().unpoisoned().peek(peer.as_bytes()) == Some(&Left::Unproven)
    }

    /// A member is a neighbor again.
    pub(crate) fn on_neighbor_up(&self, peer: &EndpointId) {
        self.0.left.lock().unpoisoned().pop(peer.as_bytes());
        self.0.routes.add_member(*peer);
    }

    /// Whether a member has said that it leaves the topic. One that was killed, or is offline, has not.
    pub(crate) fn has_left(&self, peer: &PeerId) -> bool {
        self.0.left.lock().unpoisoned().peek(peer) == Some(&Left::Gracefully)
    }

    pub(crate) fn routes(&self) -> &Routes {
        &self.0.routes
    }

    pub(crate) fn admission(&self) -> Option<&Arc<Admission>> {
        self.0.admission.as_ref()
    }

    /// The same, unless this control request is exempt.
    pub(super) fn admission_of(&self, request: &[u8]) -> Option<&Arc<Admission>> {
        self.admission().filter(|_| request.first() != Some(&ACCESS_REQUEST))
    }

    pub(crate) fn repairs(&self) -> bool {
        self.0.repairs
    }

    pub(crate) fn number(&self) -> u64 {
        self.0.number
    }

    /// Whether a topic that is joined again may go on with its earlier authenticator. Each join of a managed topic has its own admission.
    /// The rotation has to be the same object, since the program may release the rotation of a closed topic.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.0.keys.has_same_root_and_rotation_object(&other.0.keys) && self.admission().is_none()
    }

    /// The header of a stream that this node opens in this period. `None` if the connection is gone, or if the rotation failed.
    pub(crate) fn header(&self, connection: &Connection, me: EndpointId, period: Period) -> Option<Header> {
        let exported = exported(connection, me)?;
        self.period(period).map(|keys| keys.stream_proof(&exported))
    }

    /// Whether a member that accepts a stream now thereby confirms this node's clock. With a rotation that ignores the time, it does not.
    pub(crate) fn confirms_clock(&self) -> bool {
        let periods = Vec::from_iter(Period::to_read(unix_seconds()));
        matches!(self.proofs(&[0; 32], &periods)[..], [(one, _), (other, _)] if one != other)
    }

    /// Whether a topic with these keys would now accept the streams of one of the others. The default rotation hashes the topic's id,
    /// so only the program's are compared.
    pub(crate) async fn collides(keys: &TopicKeys, others: Vec<Self>, unix_seconds: u64) -> bool {
        let mut samples = FuturesUnordered::new();
        for other in others.into_iter().filter(|other| other.0.keys.has_own_rotation()) {
            samples.push(other.sample_proofs(unix_seconds));
        }
        if samples.is_empty() {
            return false;
        }

        let compare = async {
            let own = Self::new(keys.clone(), false, None).sample_proofs(unix_seconds).await;
            while let Some(sample) = samples.next().await {
                if sample.iter().any(|proof| own.contains(proof)) {
                    return true;
                }
            }
            false
        };
        timeout(timers::PROOF_COMPARISON_TIMEOUT, compare).await.unwrap_or(false)
    }

    /// The valid proofs for a fixed connection secret. The rotation may block, so it is called on another thread.
    async fn sample_proofs(self, unix_seconds: u64) -> Vec<Header> {
        let periods = Vec::from_iter(Period::to_read(unix_seconds));
        let is_cached = |period| self.0.periods.lock().unpoisoned().iter().any(|(cached, _)| cached == period);
        let needs_rotation = !periods.iter().all(is_cached);

        let sample = move || self.proofs(&[0; 32], &periods).into_iter().map(|(proof, _)| proof).collect();
        if needs_rotation { task::blocking(sample).await.unwrap_or_default() } else { sample() }
    }

    fn proofs(&self, exported: &[u8; 32], periods: &[Period]) -> Vec<(Header, Period)> {
        let keys = periods.iter().filter_map(|period| Some((self.period(*period)?, *period)));
        keys.map(|(keys, period)| (keys.stream_proof(exported), period)).collect()
    }

    /// The keys of a period. The rotation is the application's: it may take its time, and it may panic, which closes its
    /// topic elsewhere and must not end the task of a connection that other topics use.
    fn period(&self, period: Period) -> Option<Arc<PeriodKeys>> {
        if let Some((_, keys)) = self.0.periods.lock().unpoisoned().iter().find(|(cached, _)| *cached == period) {
            return keys.clone();
        }
        let derive = AssertUnwindSafe(|| Arc::new(self.0.keys.period(period)));
        let keys = std::panic::catch_unwind(derive).ok();
        let mut periods = self.0.periods.lock().unpoisoned();
        periods.truncate(CACHED_PERIODS - 1);
        periods.insert(0, (period, keys.clone()));
        keys
    }
}

/// 32 bytes that both ends of a connection know, and nobody else. They differ by direction.
fn exported(connection: &Connection, opener: EndpointId) -> Option<[u8; 32]> {
    connection.export_secret(LABEL, opener.as_bytes())
}

/// What a header proves.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Proven {
    pub(crate) topic: TopicId,
    /// The number of the topic's authenticator.
    pub(crate) auth: u64,
    pub(crate) period: Period,
}

/// The version 2 topics of the node, as the peer of one connection proves that it knows them. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Proofs {
    /// `None` if the connection is gone.
    exported: Option<[u8; 32]>,
    cached: Arc<Mutex<ProofCache>>,
}

/// What was computed for one connection. An outsider may open many of them, so this is small: about 90 bytes for each topic.
#[derive(Debug, Default)]
struct ProofCache {
    /// The numbers of the authenticators that `by_prefix` has.
    auths: HashSet<u64>,
    /// The authenticators, by the prefixes of their valid headers.
    by_prefix: HashMap<[u8; 8], Weak<Inner>>,
    /// The latest period that the peer has proven to each authenticator, with that proof.
    newest: HashMap<u64, (Period, Header)>,
    periods: Vec<Period>,
    generation: u64,
}

impl Proofs {
    /// For the streams that the peer of this connection opens.
    pub(crate) fn new(connection: &Connection) -> Self {
        Self { exported: exported(connection, connection.remote_id()), cached: Arc::default() }
    }

    /// Whether the header is this authenticator's proof for the period.
    pub(crate) fn opens(&self, auth: &StreamAuth, period: Period, header: &Header) -> bool {
        let proofs = self.exported.as_ref().map(|exported| auth.proofs(exported, &[period]));
        proofs.is_some_and(|proofs| proofs.iter().any(|(proof, _)| proof == header))
    }

    /// Identifies a header's topic, which may have closed meanwhile. Given a generation, `since` returns the current one and the
    /// authenticators added in between.
    pub(crate) fn topic(
        &self,
        header: &Header,
        unix_seconds: u64,
        since: impl FnOnce(u64) -> (u64, Vec<StreamAuth>),
    ) -> Option<Proven> {
        let exported = self.exported.as_ref()?;
        let mut cached = self.cached.lock().unpoisoned();
        let periods: Vec<Period> = Period::to_read(unix_seconds).collect();
        if cached.periods != periods {
            let mut newest = std::mem::take(&mut cached.newest);
            newest.retain(|_, (period, _)| periods.contains(period));
            *cached = ProofCache { newest, periods, ..ProofCache::default() };
        }
        let (generation, auths) = since(cached.generation);
        cached.generation = generation;
        for auth in auths {
            if cached.auths.insert(auth.number()) {
                let proofs = auth.proofs(exported, &cached.periods).into_iter();
                cached.by_prefix.extend(proofs.map(|(header, _)| (start(&header), Arc::downgrade(&auth.0))));
            }
        }
        let auth = StreamAuth(cached.by_prefix.get(&start(header))?.upgrade()?);
        let (_, period) = auth.proofs(exported, &cached.periods).into_iter().find(|(proof, _)| proof == header)?;

        if cached.newest.get(&auth.number()).is_none_or(|(known, _)| *known < period) {
            cached.newest.insert(auth.number(), (period, *header));
        }
        Some(Proven { topic: TopicId::from_bytes(auth.0.keys.topic_id().hash()), auth: auth.number(), period })
    }

    /// The peer's newest proof to the authenticator with this number, from any stream of the connection. It may have expired.
    pub(super) fn newest(&self, auth: u64) -> Option<Header> {
        self.cached.lock().unpoisoned().newest.get(&auth).map(|(_, header)| *header)
    }
}

fn start(header: &Header) -> [u8; 8] {
    std::array::from_fn(|index| header[index])
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::wire::v2::Root;

    const NOW: u64 = 1_800_000_000;

    fn auths(count: usize) -> Vec<StreamAuth> {
        let auth = |number: usize| {
            let mut root = [7; 32];
            root[..8].copy_from_slice(&(number as u64).to_le_bytes());
            StreamAuth::new(TopicKeys::new(Root::from_bytes(&root), None), true, None)
        };
        (0..count).map(auth).collect()
    }

    #[test]
    fn an_unknown_stream_costs_little_with_a_thousand_private_topics() {
        let auths = auths(1000);
        let since = |cached: u64| (auths.len() as u64, auths[cached as usize..].to_vec());
        let proofs = |exported| Proofs { exported: Some(exported), cached: Arc::default() };
        // The keys of the periods are made once.
        assert!(proofs([0; 32]).topic(&[1; 32], NOW, since).is_none());
        let start = Instant::now();
        for connection in 1..=100 {
            assert!(proofs([connection; 32]).topic(&[1; 32], NOW, since).is_none());
        }
        println!("{:?} for the first unknown stream of a connection", start.elapsed() / 100);
        let cached = proofs([9; 32]);
        for auth in &auths {
            let (header, period) = auth.proofs(&[9; 32], &[Period::at(NOW)])[0];
            let proven = cached.topic(&header, NOW, since).expect("a member opens it");
            assert_eq!((proven.auth, proven.period), (auth.number(), period));
            assert_eq!(*proven.topic.as_bytes(), auth.0.keys.topic_id().hash());
            let other = std::array::from_fn(|index| header[index] ^ u8::from(index == 31));
            assert!(cached.topic(&other, NOW, since).is_none());
        }
    }
}
