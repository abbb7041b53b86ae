//! What dtt says about messages is true: confirmed, caught up, missed.

mod begun;
mod confirm;
mod history;
mod latency;
mod limits;
mod marks;
mod named;
mod newcomers;
mod outbox;
mod outcomes;
mod relaying;
mod replayed;
mod reports;
mod sync;

use std::collections::BTreeSet;

use dtt_core::{Event, Events, JoinOptions, SyncOutcome, Ticket};
use tokio::time::{sleep, timeout};

use crate::{script::*, world::*};

/// A keeper that declines payloads of [`LARGE`] bytes.
const PICKY_KEEPER: &str = "log.path=/log,delivery.max_payload=4KiB";
const LARGE: usize = 6000;

async fn restart(machine: &Machine, ticket: &Ticket, options: JoinOptions) -> Member {
    machine.start().await.join_with(ticket, options).await
}

/// Begins a `sync` of a minute at once. Returns its outcome, and whether a keeper has answered.
fn report(member: &Member) -> impl Future<Output = (SyncOutcome, bool)> + use<> {
    let node = member.peer.node.clone();
    member.peer.run(async move {
        let report = node.sync_report(seconds(60.0)).await.unwrap();
        (report.outcome, report.keeper_answered)
    })
}

/// What a subscriber has got up to `HistoryEnd`.
#[derive(Debug, Default)]
struct History {
    numbers: BTreeSet<u32>,
    missed: u64,
    lagged: usize,
    cursor: u64,
}

impl History {
    async fn read(events: &mut Events) -> Self {
        let mut history = Self::default();
        loop {
            match timeout(2 * LONG, events.next()).await.expect("the history ends").unwrap() {
                Event::Received(message) => {
                    assert!(history.numbers.insert(number(&message)), "{} comes twice", number(&message));
                    history.cursor = message.cursor.unwrap_or(0);
                }
                Event::Missed { count, .. } => history.missed += count,
                Event::Lagged(_) => history.lagged += 1,
                Event::HistoryEnd => return history,
                _ => {}
            }
        }
    }

    /// How many messages were delivered, how many were missed, and how often `Lagged` came.
    fn counts(&self) -> (usize, u64, usize) {
        (self.numbers.len(), self.missed, self.lagged)
    }
}
