//! Runs a topic's values: a task for each link, and the flushes that acknowledgments wait for.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures_util::{
    FutureExt,
    future::{BoxFuture, OptionFuture},
};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    client::Client,
    proto::{Handle, Machine},
    service::Values,
};
use crate::{
    base::{task, time::sleep},
    delivery::timers::TICK,
    peers::Control,
};

impl Values {
    /// Runs until the token is canceled.
    pub(crate) fn start(self: &Arc<Self>, control: Control, token: CancellationToken) {
        task::spawn(token.run_until_cancelled_owned(self.clone().run(control).boxed()).map(drop).boxed());
    }

    async fn run(self: Arc<Self>, control: Control) {
        let mut tasks: BTreeMap<Handle, DropGuard> = BTreeMap::new();
        let mut log_status = self.delivery.log.as_ref().map(|log| log.status());
        let mut flush: Option<BoxFuture<'_, Option<u64>>> = None;
        let mut link_table = self.delivery.links.subscribe();
        let mut revision = 0;
        loop {
            let changed = self.changed.notified();
            let present = self.read(Machine::links_revision);
            if revision != present {
                revision = present;
                let links = self.read(|machine| BTreeSet::from_iter(machine.links()));
                tasks.retain(|link, _| links.contains(link));
                for link in links {
                    tasks.entry(link).or_insert_with(|| self.spawn(link, &control));
                }
            }
            if flush.is_none() {
                flush = self.read(Machine::flush_due).map(|serial| self.flush(serial).boxed());
            }

            tokio::select! {
                biased;
                Some(flushed) = OptionFuture::from(flush.as_mut()) => {
                    flush = None;
                    if let Some(serial) = flushed {
                        self.update(|machine| machine.flushed(serial));
                    }
                }
                Ok(()) = link_table.changed() => self.follow_links(),
                Some(Ok(())) = OptionFuture::from(log_status.as_mut().map(watch::Receiver::changed)) => self.follow_log(),
                () = changed => {}
            }
        }
    }

    /// `None` if the disk does not take the changes.
    async fn flush(&self, serial: u64) -> Option<u64> {
        if self.delivery.log.as_ref()?.flush_values().await.is_ok() {
            return Some(serial);
        }
        // A log that is closing fails at once, and this task has to let the others run.
        sleep(TICK).await;
        None
    }

    /// The task ends when the guard is dropped.
    fn spawn(self: &Arc<Self>, link: Handle, control: &Control) -> DropGuard {
        let token = CancellationToken::new();
        let client = Client { values: self.clone(), control: control.clone(), link };
        task::spawn(token.clone().run_until_cancelled_owned(client.run().boxed()).map(drop).boxed());
        token.drop_guard()
    }
}
