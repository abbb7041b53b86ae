//! What the tests of whole swarms share. The checker's rules apply to each of those tests too.

use std::sync::Arc;

use super::Unwatched;
use crate::{
    DeliveryConfig,
    delivery::harness::{Event, MessageId, Options, Swarm},
    wire::v2::replication::{Have, MAX_AGE, Update, Watch},
};

pub(super) const SMALL: usize = 10;
/// Too large for a member that is [`picky`].
pub(super) const LARGE: usize = 5000;

pub(super) fn plain() -> Options {
    Options::default()
}

pub(super) fn keeper() -> Options {
    keeper_of(usize::MAX)
}

pub(super) fn keeper_of(messages: usize) -> Options {
    Options { log: Some(messages), ..plain() }
}

/// A job with a log for its own messages.
pub(super) fn outbox(messages: usize) -> Options {
    Options { delivery: DeliveryConfig::builder().publish_only(true).log_size(0).build(), ..keeper_of(messages) }
}

pub(super) fn picky(options: Options) -> Options {
    Options { delivery: DeliveryConfig::builder().max_payload(LARGE - 1).build(), ..options }
}

pub(super) fn without_cache(options: Options) -> Options {
    Options { delivery: DeliveryConfig::builder().log_size(0).build(), ..options }
}

pub(super) fn with_history(options: Options) -> Options {
    Options { delivery: DeliveryConfig::builder().history(1000).build(), ..options }
}

/// Members without neighbors.
pub(super) fn apart<const N: usize>(members: [Options; N]) -> (Swarm, [usize; N]) {
    let mut swarm = Swarm::new(0);
    let members = members.map(|options| swarm.add(options));
    (swarm, members)
}

/// Each member is the neighbor of the next one, and all have reconciled.
pub(super) fn line<const N: usize>(members: [Options; N]) -> (Swarm, [usize; N]) {
    let (mut swarm, members) = apart(members);
    for pair in members.windows(2) {
        swarm.link(pair[0], pair[1]);
    }
    swarm.wait(10_000);
    (swarm, members)
}

impl Swarm {
    pub(super) fn publish_all(&mut self, at: usize, sizes: impl IntoIterator<Item = usize>) -> Vec<MessageId> {
        sizes.into_iter().map(|size| self.publish(at, size).unwrap()).collect()
    }

    /// The answer as soon as it comes, or `None` after half a minute.
    pub(super) fn answer(&mut self, call: Option<u64>) -> Option<bool> {
        let call = call.expect("the call is accepted");
        for _ in 0..3000 {
            if let Some(answer) = self.checker.answers.get(&call) {
                return Some(*answer);
            }
            self.wait(10);
        }
        None
    }

    pub(super) fn synced(&mut self, at: usize) -> Option<bool> {
        let call = self.sync(at);
        self.answer(call)
    }

    pub(super) fn is_confirmed(&mut self, at: usize, message: MessageId, stores: usize) -> bool {
        let call = self.confirm(at, message, stores);
        let answer = self.answer(call);
        self.cancel_calls(at);
        answer.is_some()
    }

    pub(super) fn restart(&mut self, at: usize, neighbor: usize) {
        self.kill(at);
        self.start(at);
        self.link(at, neighbor);
    }

    pub(super) fn live(&self, at: usize) -> Vec<String> {
        self.checker.events(at).0.iter().map(text).collect()
    }

    pub(super) fn logged(&self, at: usize) -> Vec<String> {
        self.checker.events(at).1.iter().map(text).collect()
    }

    /// The frames that a new neighbor with an empty log would get.
    pub(super) fn updates(&mut self, at: usize) -> Vec<Update> {
        let watch = Watch {
            has_log: true,
            horizon_ms: MAX_AGE,
            history: 0,
            own_from: 0,
            is_neighbor: true,
            digest: None,
            own_end: None,
            only_authors: None,
            first_reserved: false,
            wants_downloads: false,
            has_earlier_ids: false,
            second_reserved: false,
            serial: None,
            wants_routes: false,
            ack_mode: Default::default(),
        };
        let updates = self.with(at, |member, now| {
            member.input(now, |replica| {
                let (task, hello, reconciler) = replica.add_watcher([0xEE; 32], &watch, Arc::new(Unwatched));
                replica.reconciled(task, reconciler);
                let mut updates = vec![Update::Hello(hello)];
                updates.extend(std::iter::from_fn(|| Some(replica.next_update(task)?.0)));
                replica.remove_watcher(task);
                updates
            })
        });
        updates.expect("the member runs")
    }

    pub(super) fn have(&mut self, at: usize, (id, _): MessageId) -> Have {
        let mut haves =
            self.updates(at).into_iter().flat_map(|it| if let Update::Haves(it, ..) = it { it } else { vec![] });
        haves.find(|have| have.id == id).expect("the member knows the session")
    }
}

fn text(event: &Event) -> String {
    match event {
        Event::Message { number, is_late: false, .. } => number.to_string(),
        Event::Message { number, is_late: true, .. } => format!("late {number}"),
        Event::Gap { first, end, .. } => format!("gap {first}..{end}"),
        Event::Lagged | Event::HistoryEnd => format!("{event:?}"),
    }
}
