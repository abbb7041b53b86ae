//! With whom a private topic compares logs, and when: with each new neighbor, with each keeper that advertises itself, and with all of
//! them after news or a gap. Whoever is asked by a member that has more asks back. So news spreads without a timer.

mod on_demand;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture, join_all},
    stream::FuturesUnordered,
};
use iroh::EndpointId;
use rand::seq::IndexedRandom;
use tokio::sync::{Semaphore, mpsc};

use super::{
    control::GetDirectory,
    keepers::Work,
    proto::Consult,
    service::Delivery,
    sync::{Outcome, Sync, Synced},
    timers,
};
use crate::{
    base::{
        backoff::Backoff,
        ids::{PeerId, SessionId},
        random,
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    config::TopicConfig,
    gossip::Gossip,
    peers::Control,
    store::Directory,
    wire::TopicId,
};

/// Attempts for a member that is no neighbor. A neighbor is tried for as long as it is one.
const ATTEMPTS: u32 = 4;
/// Messages that wait for the driver.
const QUEUE: usize = 8;
/// Sessions that wait for their authors' logs at once. Further ones do not wait.
const MAX_SESSIONS: usize = 1024;

/// When the last comparison with a member began, and how it ended.
type Last = tokio::sync::Mutex<Option<(u64, Outcome)>>;

pub(crate) struct AntiEntropy {
    sync: Sync,
    /// The members with whom a comparison runs or waits, and a count of the calls for one.
    running: Mutex<(BTreeMap<PeerId, Weak<Last>>, u64)>,
    /// Since the first comparison: whether one was complete, whether a log has more, and whether this one has news for others.
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    has_compared: bool,
    is_interrupted: bool,
    has_news: bool,
    /// The session and number of the last message of this node that another member has confirmed.
    confirmed: Option<(u64, u64)>,
}

enum Done {
    Informed,
    /// A comparison, and which attempt it was.
    Compared(PeerId, Outcome, u32),
    /// The member may be asked again.
    Rested(PeerId),
}

impl AntiEntropy {
    pub(crate) fn new(
        delivery: Arc<Delivery>,
        gossip: Gossip,
        control: Control,
        topic: TopicId,
        config: &TopicConfig,
    ) -> (Box<Self>, mpsc::Receiver<Synced>) {
        let (synced, receiver) = mpsc::channel(QUEUE);
        let sync = Sync { delivery, gossip, control, topic, config: config.clone(), synced, turn: Semaphore::new(1) };
        (Box::new(Self { sync, running: Mutex::default(), progress: Mutex::default() }), receiver)
    }

    /// Runs for as long as somebody drives it.
    pub(crate) async fn run(self: Box<Self>) {
        let Sync { delivery, gossip, config, .. } = &self.sync;
        let (keepers, log) = (&delivery.keepers, delivery.log.as_ref());
        let mut own_address = log.map(|_| gossip.own_address(config.address_hints()));
        let (mut tasks, mut sessions) = (FuturesUnordered::<BoxFuture<Done>>::new(), FuturesUnordered::new());
        let mut on_demand = FuturesUnordered::new();
        let mut rests = FuturesUnordered::<BoxFuture<Done>>::new();
        // The members that are being compared with or rest, and whether another comparison is wanted.
        let mut busy = BTreeMap::<PeerId, bool>::new();
        let (mut address, mut was_at_border, mut next_sync) =
            (Vec::new(), false, Instant::now() + timers::SYNC_INTERVAL);
        let mut catching_up: OptionFuture<BoxFuture<()>> = None.into();
        let (mut is_caught_up, mut is_settling) = (log.is_none(), false);
        loop {
            let is_at_border = keepers.is_at_border();
            let is_new_border = !std::mem::replace(&mut was_at_border, is_at_border) && is_at_border;
            let has_news = std::mem::take(&mut self.progress.lock().unpoisoned().has_news);
            keepers.advertise(has_news || is_new_border, &address);
            if has_news || is_new_border {
                keepers.sync_with_all();
            }
            let work = if delivery.membership.is_paused() { Work::default() } else { keepers.take_work() };
            for keeper in &work.learned {
                EndpointId::from_bytes(&keeper.id).into_iter().for_each(|id| gossip.learn(id, &keeper.address));
            }
            delivery.talk().set_keepers(keepers.reachable());
            tasks.extend(work.inform.into_iter().map(|peer| self.inform(peer).map(|_| Done::Informed).boxed()));
            for peer in work.sync {
                if busy.insert(peer, busy.contains_key(&peer)).is_none() {
                    tasks.push(self.attempt(peer, 0, Duration::ZERO).boxed());
                }
            }
            for consult in work.sessions {
                sessions.push(self.consult(consult, sessions.len() < MAX_SESSIONS).boxed());
            }
            on_demand.extend(work.on_demand.into_iter().map(|done| self.sync_on_demand(done).boxed()));
            let is_done = tasks.is_empty() && {
                let progress = self.progress.lock().unpoisoned();
                progress.has_compared && !progress.is_interrupted
            };
            if !is_caught_up && std::mem::replace(&mut is_settling, is_done) != is_done {
                catching_up = is_done.then(|| self.settle().boxed()).into();
            }
            let done = tokio::select! {
                Some(done) = tasks.next() => done,
                Some(done) = rests.next() => done,
                Some(()) = sessions.next() => continue,
                Some(()) = on_demand.next() => continue,
                () = keepers.changed.notified() => continue,
                Some(()) = &mut catching_up => {
                    (is_caught_up, catching_up) = (true, None.into());
                    log.into_iter().for_each(|log| log.mark_caught_up());
                    continue;
                }
                Some(Some(new)) = OptionFuture::from(own_address.as_mut().map(StreamExt::next)) => {
                    address = new;
                    continue;
                }
                Some(()) = OptionFuture::from(log.map(|log| log.needs_sync.notified())) => {
                    self.progress.lock().unpoisoned().has_news = true;
                    continue;
                }
                () = gossip.peers().endpoint().mode().sleep_until(next_sync), if log.is_some() => {
                    next_sync = Instant::now() + timers::SYNC_INTERVAL;
                    keepers.partners().choose(&mut random::rng()).into_iter().for_each(|peer| keepers.sync_with(*peer));
                    continue;
                }
            };
            match done {
                Done::Informed => {}
                Done::Compared(peer, Outcome::Failed | Outcome::Interrupted, attempt)
                    if attempt + 1 < ATTEMPTS || keepers.is_neighbor(&peer) =>
                {
                    // The end of the history waits for a neighbor, and not for a keeper that may be gone for good.
                    let retry = self.attempt(peer, attempt + 1, backoff(attempt)).boxed();
                    if keepers.is_neighbor(&peer) && attempt + 1 < ATTEMPTS {
                        tasks.push(retry)
                    } else {
                        rests.push(retry)
                    }
                }
                Done::Compared(peer, ..) => {
                    rests.push(sleep(timers::SYNC_BACKOFF).map(move |()| Done::Rested(peer)).boxed())
                }
                Done::Rested(peer) if busy.remove(&peer) == Some(true) => keepers.sync_with(peer),
                Done::Rested(_) => {}
            }
        }
    }

    /// Waits until what the comparisons have brought is in the log, or was given up.
    async fn settle(&self) {
        let talk = || self.sync.delivery.talk();
        let marks = talk().marks();
        sleep(timers::SYNC_SETTLE).await;
        while talk().waits_for(&marks) {
            self.sleep(timers::SYNC_SETTLE).await;
        }
    }

    /// For loops, which must not go on while the node is suspended.
    async fn sleep(&self, time: Duration) {
        self.sync.gossip.peers().endpoint().mode().sleep_until(Instant::now() + time).await;
    }

    /// Exchanges directories with a neighbor.
    async fn inform(&self, peer: PeerId) -> Option<()> {
        let Sync { delivery, control, .. } = &self.sync;
        let response =
            control.call(EndpointId::from_bytes(&peer).ok()?, &GetDirectory(delivery.keepers.directory()), None).await;
        let theirs = response.ok()?.first().await.ok()?;
        delivery.keepers.merge(peer, Directory::from_bytes(&theirs)?);
        Some(())
    }

    async fn attempt(&self, peer: PeerId, attempt: u32, pause: Duration) -> Done {
        if !pause.is_zero() {
            self.sleep(pause).await;
        }
        // It is asked again when the pause is over.
        let outcome =
            if self.sync.delivery.membership.is_paused() { Outcome::Failed } else { self.compare(peer).await };
        Done::Compared(peer, outcome, attempt)
    }

    /// Compares with a member, in a comparison that begins after this call. Callers that wait together share one.
    async fn compare(&self, peer: PeerId) -> Outcome {
        let count = |running: &mut (_, u64)| {
            running.1 += 1;
            running.1
        };
        let (last, called) = {
            let running = &mut *self.running.lock().unpoisoned();
            running.0.retain(|_, last| last.strong_count() > 0);
            let last = running.0.get(&peer).and_then(Weak::upgrade).unwrap_or_default();
            running.0.insert(peer, Arc::downgrade(&last));
            (last, count(running))
        };
        let mut last = last.lock().await;
        if let Some((_, outcome)) = last.filter(|(began, _)| *began > called) {
            return outcome;
        }
        let began = count(&mut self.running.lock().unpoisoned());
        let Some(id) = EndpointId::from_bytes(&peer).ok().filter(|id| *id != self.sync.control.id()) else {
            return Outcome::Failed;
        };
        let (outcome, has_news) = Box::pin(self.sync.run(id)).await;
        tracing::debug!(target: "dtt::topic", peer = %id.fmt_short(), ?outcome, has_news, "compared");
        *last = Some((began, outcome));
        self.sync.delivery.keepers.set_reachable(peer, outcome != Outcome::Failed);
        if outcome != Outcome::Failed {
            self.sync.delivery.keepers.set_has_log(peer, outcome != Outcome::NoLog);
        }
        self.note_progress(peer, outcome, has_news);
        outcome
    }

    /// After an interrupted comparison, only a complete one ends the history: with the same member, or with a neighbor if that fails.
    fn note_progress(&self, peer: PeerId, outcome: Outcome, has_news: bool) {
        let Delivery { keepers, log, .. } = &*self.sync.delivery;
        let mut progress = self.progress.lock().unpoisoned();
        progress.has_news |= has_news;
        progress.has_compared |= matches!(outcome, Outcome::Synced | Outcome::NoLog);
        match (outcome, progress.is_interrupted) {
            _ if log.as_ref().is_none_or(|log| log.is_caught_up()) => {}
            (Outcome::Synced, _) => progress.is_interrupted = false,
            (Outcome::Interrupted, false) => {
                progress.is_interrupted = true;
                keepers.sync_with(peer);
            }
            (Outcome::Failed, true) => keepers.neighbors().into_iter().for_each(|(other, _)| keepers.sync_with(other)),
            _ => {}
        }
    }

    /// If the author has restarted, the connection to it may be that of the process before.
    async fn compare_with_author(&self, author: PeerId) -> Outcome {
        let Ok(id) = EndpointId::from_bytes(&author) else { return Outcome::Failed };
        self.sync.gossip.peers().closing_if_gone(id, self.compare(author)).await
    }

    /// Gets what a session waits for from its author's log, and lets the session go on.
    async fn consult(&self, consult: Consult, has_room: bool) {
        let (Consult { voice: SessionId { author, .. }, end, from, wait }, begin) = (consult, Instant::now());
        let (delivery, keepers) = (&self.sync.delivery, &self.sync.delivery.keepers);
        // An author without a log was asked for the missing numbers already.
        let waits = || has_room && (end == 0 || keepers.had_log(&author)) && delivery.talk().awaits(&consult);
        // A neighbor with a log spares the author a dial. It may still be finding them itself.
        for attempt in 0..ATTEMPTS {
            let is_relayed = delivery.log.is_some() && from != author && keepers.is_keeper(&from);
            if !(is_relayed && !keepers.is_neighbor(&author) && waits()) {
                break;
            }
            if self.compare(from).await == Outcome::Synced && waits() {
                sleep(timers::SETTLE_BACKOFF.delay(attempt)).await;
            }
        }
        let mut attempt = 0;
        while waits() {
            if !delivery.membership.is_paused() {
                if matches!(self.compare_with_author(author).await, Outcome::Synced | Outcome::NoLog) {
                    break;
                }
                if attempt == 0 && waits() {
                    join_all(keepers.reachable().into_iter().map(|keeper| self.compare(keeper))).await;
                }
            }
            if begin.elapsed() >= wait || !keepers.had_log(&author) {
                break;
            }
            self.sleep(backoff(attempt)).await;
            attempt += 1;
        }
        let _ = self.sync.synced.send(Synced::Consulted(consult)).await;
        // What was held back enters the log only now. Whoever has compared meanwhile lacks it.
        if begin.elapsed() > timers::SYNC_BACKOFF {
            self.sync.barrier().await;
            self.progress.lock().unpoisoned().has_news = true;
        }
    }
}

fn backoff(attempt: u32) -> Duration {
    Backoff::doubling(timers::SYNC_BACKOFF, timers::SYNC_BACKOFF * 8).delay(attempt)
}
