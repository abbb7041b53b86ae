//! The member list of a version 2 topic. `driver.rs` executes the outputs of its state machine.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex, MutexGuard, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;
use tokio::sync::watch;

use super::{
    control::WatchMembers,
    proto::{self, Members, servers::Server},
    subscriber::Subscriber,
    timers,
};
use crate::{
    base::{
        sync::Unpoisoned,
        task::Spawner,
        time::{Instant, sleep, sleep_until, timeout},
    },
    events::Member,
    peers::{FollowUp, Handlers},
    wire::{TopicId, v2::Card as PresenceRecord},
};

/// The member list of one topic.
#[derive(Debug)]
pub(crate) struct Presence {
    members: Mutex<Members>,
    /// The neighbors that the failure detector suspects. Locked before `members`.
    pub(super) suspected: Mutex<BTreeSet<EndpointId>>,
    /// Whether a program has got the list before.
    was_listed: AtomicBool,
    begin: Instant,
    /// Wakes the driver and the readers after each change.
    pub(crate) changed: watch::Sender<()>,
    pub(crate) subscribers: Mutex<Vec<Weak<Subscriber>>>,
    /// Notified when a change did not fit into a subscriber's queue.
    pub(crate) overflowed: watch::Sender<()>,
    /// Where subscribers are served. A program may subscribe on any thread.
    pub(crate) runtime: Spawner,
}

impl Presence {
    pub(crate) fn new(topic: TopicId, key: SigningKey, session: u64) -> Self {
        let members = Members::new(topic, key, session).into();
        Self {
            members,
            suspected: Mutex::default(),
            was_listed: AtomicBool::new(false),
            begin: Instant::now(),
            changed: watch::Sender::new(()),
            subscribers: Mutex::default(),
            overflowed: watch::Sender::new(()),
            runtime: Spawner::current(),
        }
    }

    pub(crate) fn register(self: &Arc<Self>, handlers: &mut Handlers) {
        handlers.register(self, Self::respond);
    }

    /// Changes the list, and wakes those who wait for a change.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut Members, Duration) -> T) -> T {
        let result = change(&mut self.lock(), self.now());
        self.changed.send_replace(());
        result
    }

    pub(crate) fn now(&self) -> Duration {
        // Zero means never.
        self.begin.elapsed() + Duration::from_secs(1)
    }

    pub(crate) fn instant(&self, at: Duration) -> Instant {
        self.begin + at.saturating_sub(Duration::from_secs(1))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Members> {
        self.members.lock().unpoisoned()
    }

    /// Changes this node's record.
    pub(crate) fn describe(&self, change: impl FnOnce(&mut PresenceRecord)) {
        self.update(|members, now| members.describe(now, change));
    }

    pub(crate) fn neighbor(&self, peer: &EndpointId, is_up: bool) {
        let mut suspected = self.suspected.lock().unpoisoned();
        suspected.remove(peer);
        self.link(peer, is_up);
    }

    pub(crate) fn link(&self, peer: &EndpointId, is_up: bool) {
        self.update(|members, now| {
            if is_up { members.neighbor_up(now, *peer.as_bytes()) } else { members.neighbor_down(now, peer.as_bytes()) }
        });
    }

    /// This node leaves the topic.
    pub(crate) fn leave(&self) {
        self.update(Members::leave);
    }

    /// The members, without this node. The first call waits until the list is complete, but not for long.
    pub(crate) async fn list(&self) -> Vec<Member> {
        let mut changed = self.changed.subscribe();
        self.update(Members::watch);
        let complete = async {
            while !self.was_listed.load(Ordering::Relaxed) && !self.lock().is_complete(self.now()) {
                let _ = timeout(timers::LIST_TIMEOUT / 100, changed.changed()).await;
            }
        };
        let _ = timeout(timers::LIST_TIMEOUT, complete).await;
        self.was_listed.store(true, Ordering::Relaxed);
        self.lock().list().iter().filter_map(to_member).collect()
    }

    /// Tells the other members that this node has a request handler.
    pub(crate) fn advertise_handler(&self) {
        self.update(Members::advertise_handler);
    }

    /// Turns on presence without its events, and waits for the records if it was off.
    pub(crate) async fn ready(&self) {
        self.renew();
        while self.lock().is_starting(self.now()) {
            sleep(timers::LIST_TIMEOUT / 100).await;
        }
    }

    /// The members that may have a request handler. It keeps presence on.
    pub(crate) fn servers(&self) -> Vec<Server> {
        self.renew();
        self.lock().servers()
    }

    /// Runs for each request, so it wakes the driver and the readers only if it has to.
    fn renew(&self) {
        if self.lock().renew(self.now()) {
            self.changed.send_replace(());
        }
    }

    /// A member's advertised addresses. `None` if it is gone, or if its record does not come.
    pub(crate) async fn locate(&self, member: &EndpointId) -> Option<Vec<u8>> {
        let mut changed = self.changed.subscribe();
        self.update(Members::subscribe);
        let located = async {
            loop {
                {
                    let members = self.lock();
                    if let Some(address) = members.address(member.as_bytes()) {
                        // A former neighbor declares a weak member lost if that member's record is only late.
                        let is_alive =
                            !members.is_gone(member.as_bytes()) || members.is_behind_weak_link(member.as_bytes());
                        return is_alive.then(|| address.to_vec());
                    }
                }
                changed.changed().await.ok()?;
            }
        };
        timeout(timers::LOCATE_TIMEOUT, located).await.ok()?
    }

    /// The records for another member that wants the list for this many milliseconds.
    pub(crate) fn respond(
        self: Arc<Self>,
        peer: EndpointId,
        WatchMembers(wanted_ms): WatchMembers,
        more: FollowUp,
    ) -> BoxStream<'static, Bytes> {
        let wanted = Duration::from_millis(wanted_ms);
        let number = self.update(|members, now| members.begins_to_read(now, *peer.as_bytes(), wanted));
        let changed = self.changed.subscribe();
        let reading = Reading { presence: self, number };

        stream::unfold((reading, more, changed), move |(reading, mut more, mut changed)| async move {
            loop {
                changed.mark_unchanged();
                let presence = &reading.presence;
                let number = reading.number;
                let (records, later) = {
                    let mut members = presence.lock();
                    let next = members.next_cards(presence.now(), number)?;
                    // The stream ends after this node's final record.
                    if next.0.is_empty() && members.has_left() {
                        return None;
                    }
                    next
                };
                if !records.is_empty() {
                    return Some((stream::iter(records), (reading, more, changed)));
                }

                tokio::select! {
                    _ = changed.changed() => {}
                    () = sleep_until(presence.instant(later)) => {}
                    frame = more.next() => presence.take_follow_up(peer, number, frame??),
                }
            }
        })
        .flatten()
        .boxed()
    }

    /// A reader renews its lease, or returns a record of this node that differs from the one that it was sent.
    fn take_follow_up(&self, peer: EndpointId, reader: u64, frame: Bytes) {
        self.update(|members, now| match frame.as_ref().try_into() {
            Ok(lease) => members.goes_on_reading(now, reader, Duration::from_millis(u64::from_le_bytes(lease))),
            Err(_) => drop(members.take(now, *peer.as_bytes(), frame)),
        });
    }
}

/// A member that reads the records here, until the stream is dropped.
struct Reading {
    presence: Arc<Presence>,
    number: u64,
}

impl Drop for Reading {
    fn drop(&mut self) {
        self.presence.lock().stops_reading(self.number);
    }
}

/// A member as programs see it. `None` if its id is no key.
pub(super) fn to_member(member: &proto::Member) -> Option<Member> {
    let id = EndpointId::from_bytes(&member.id).ok()?;
    let record = member.card.as_deref();
    let since = record.and_then(|record| UNIX_EPOCH.checked_add(Duration::from_millis(record.session)));
    let (nick, status) = record.map(|record| (record.nick.clone(), record.status.clone().into())).unwrap_or_default();
    Some(Member { id, nick, status, since })
}
