//! A network with limited uplinks, in virtual time.

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicU64, Ordering},
};

use futures_util::stream::FuturesUnordered;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;
use crate::{base::time::sleep_until, delivery::replica::Share};

/// Members whose uplinks are limited, and who is a neighbor of whom.
pub(super) struct Network {
    pub(super) members: Vec<Arc<Payloads>>,
    neighbors: Vec<Vec<usize>>,
    pub(super) uplinks: Vec<Arc<Uplink>>,
}

pub(super) struct Uplink {
    bytes_per_second: f64,
    free_at: Mutex<Instant>,
    pub(super) sent: Counter,
}

impl Uplink {
    /// Waits until these bytes have left.
    async fn send(&self, bytes: usize) {
        let at = {
            let mut free_at = self.free_at.lock().unpoisoned();
            *free_at = (*free_at).max(Instant::now()) + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second);
            *free_at
        };
        self.sent.add(bytes as u64);
        sleep_until(at).await;
    }
}

/// What comes out of this stream arrives later. It leaves by an uplink, if there is one.
fn delayed<T: Send + 'static>(
    mut source: BoxStream<'static, T>,
    uplink: Option<Arc<Uplink>>,
    bytes: fn(&T) -> usize,
    delay: Duration,
) -> BoxStream<'static, T> {
    let (sender, receiver) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Some(item) = source.next().await {
            if let Some(uplink) = &uplink {
                uplink.send(bytes(&item)).await;
            }
            if sender.send((Instant::now() + delay, item)).is_err() {
                break;
            }
        }
    });
    let arrive = |mut receiver: mpsc::UnboundedReceiver<(Instant, T)>| async {
        let (at, item) = receiver.recv().await?;
        sleep_until(at).await;
        Some((item, receiver))
    };
    stream::unfold(receiver, arrive).boxed()
}

impl Network {
    pub(super) fn new(count: usize, degree: usize, rate: impl Fn(usize) -> f64) -> Self {
        Self::limited(MIB, count, degree, rate)
    }

    /// `max`: the largest payload. `rate`: bytes per second of each uplink.
    pub(super) fn limited(max: usize, count: usize, degree: usize, rate: impl Fn(usize) -> f64) -> Self {
        Self::seeded(0, max, count, degree, rate)
    }

    /// The seed decides the topology.
    pub(super) fn seeded(seed: u64, max: usize, count: usize, degree: usize, rate: impl Fn(usize) -> f64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut neighbors = vec![Vec::new(); count];
        // A ring, and random chords, as far as each member has capacity.
        let ring = (0..count).map(|at| (at, (at + 1) % count));
        let chords = std::iter::repeat_with(|| (rng.random_range(0..count), rng.random_range(0..count)));
        for (one, other) in ring.chain(chords.take(count * count)) {
            let has_capacity = neighbors[one].len() < degree && neighbors[other].len() < degree;
            if one != other && has_capacity && !neighbors[one].contains(&other) {
                neighbors[one].push(other);
                neighbors[other].push(one);
            }
        }
        let uplink =
            |at| Uplink { bytes_per_second: rate(at), free_at: Instant::now().into(), sent: Counter::default() };
        Self {
            members: (0..count).map(|_| Arc::new(Payloads::new(max))).collect(),
            neighbors,
            uplinks: (0..count).map(|at| Arc::new(uplink(at))).collect(),
        }
    }

    /// The members, each with the neighbor from which it receives a message of the first one, and after how many hops.
    fn broadcast_tree(&self) -> Vec<(usize, usize, u32)> {
        let (mut broadcast_tree, mut queue) = (vec![(0, 0, 0)], VecDeque::from([(0, 0)]));
        while let Some((from, hops)) = queue.pop_front() {
            for to in &self.neighbors[from] {
                if broadcast_tree.iter().all(|(existing, ..)| existing != to) {
                    broadcast_tree.push((*to, from, hops + 1));
                    queue.push_back((*to, hops + 1));
                }
            }
        }
        broadcast_tree
    }

    pub(super) async fn fetch(&self, wanted: Detached, me: usize, from: usize, hops: u32) -> Duration {
        let start = Instant::now();
        sleep(DELAY * hops).await;
        let neighbors = {
            let others = self.neighbors[me].iter().filter(|other| **other != from);
            providers(std::iter::once(from).chain(others.copied()).map(|at| at as u8))
        };
        let request = |peer: PeerId, wants| {
            let (member, uplink) = (self.members[peer[0] as usize].clone(), self.uplinks[peer[0] as usize].clone());
            async move {
                let more = delayed(more(wants), None, |_| 0, DELAY);
                let response = async move { member.serve(wanted, [me as u8; 32], more, |_| true).await };
                let response = stream::once(response).flatten().boxed();
                Some(delayed(response, Some(uplink), Bytes::len, DELAY))
            }
        };
        let content = self.members[me].fetch(MESSAGE, wanted, neighbors, request).await.expect("it comes");
        assert_eq!(content.len() as u64, wanted.length);
        start.elapsed()
    }

    /// The second member fetches from the first, whose path counts as congested. Returns the time, and the most pieces that were outstanding.
    pub(super) async fn fetch_over_congested_path(&self, length: usize, delay: Duration) -> (Duration, u64) {
        let wanted = self.members[0].load(&payload(length));
        let (outstanding, most) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let request = |_, wants| {
            let (author, uplink) = (self.members[0].clone(), self.uplinks[0].clone());
            let (asked, answered, most) = (outstanding.clone(), outstanding.clone(), most.clone());
            let wants = more(wants).inspect(move |numbers| {
                let count = numbers.as_ref().map_or(0, Bytes::len) as u64 / 4;
                most.fetch_max(asked.fetch_add(count, Ordering::Relaxed) + count, Ordering::Relaxed);
            });
            let wants = delayed(wants.boxed(), None, |_| 0, delay);
            let response = stream::once(async move { author.serve(wanted, [1; 32], wants, |_| true).await }).flatten();
            let response = delayed(response.boxed(), Some(uplink), Bytes::len, delay).inspect(move |frame| {
                answered.fetch_sub(u64::from(frame.len() > Detached::PIECE), Ordering::Relaxed);
            });
            async { Some(response.boxed()) }
        };

        let author = Provider { peer: [0; 32], is_holder: true, share: Share::One };
        let other = Provider { peer: [2; 32], is_holder: false, share: Share::None };
        let start = Instant::now();
        self.members[1].fetch(MESSAGE, wanted, |_| Ok(vec![author, other]), request).await.expect("it comes");
        (start.elapsed(), most.load(Ordering::Relaxed))
    }

    /// The first member sends many payloads to all others, as fast as it may. Returns how long that takes.
    pub(super) async fn stream(&self, count: usize, length: usize) -> Duration {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let (start, broadcast_tree, mut fetches) = (Instant::now(), self.broadcast_tree(), FuturesUnordered::new());
        for _ in 0..count {
            let mut content = vec![7; length];
            content[..8].copy_from_slice(&NEXT.fetch_add(1, Ordering::Relaxed).to_le_bytes());
            // This stands for the backlog.
            while (fetches.len() + 4) * length >= CACHE_FACTOR * self.members[0].max() {
                fetches.next().await;
            }
            let wanted = self.members[0].load(&content.into());
            fetches.extend(broadcast_tree.iter().skip(1).map(|(me, from, hops)| self.fetch(wanted, *me, *from, *hops)));
        }
        while fetches.next().await.is_some() {}
        start.elapsed()
    }

    /// The first member sends a payload to all others. Returns how long each of them waits for it.
    pub(super) async fn spread(&self, length: usize) -> Vec<Duration> {
        let wanted = self.members[0].load(&payload(length));
        let broadcast_tree = self.broadcast_tree().into_iter().skip(1);
        let fetches = broadcast_tree.map(|(me, from, hops)| self.fetch(wanted, me, from, hops));
        let mut times = futures_util::future::join_all(fetches).await;
        times.sort();
        times
    }
}
