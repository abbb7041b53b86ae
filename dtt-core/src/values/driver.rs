//! Runs a topic's values: a task for each link, the flushes that acknowledgments wait for, and the end of visits to keepers.

use std::{collections::BTreeMap, sync::Arc};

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
    base::{
        task,
        time::{Instant, sleep, sleep_until},
    },
    delivery::timers::{LINK_LINGER, TICK},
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
        let mut linger_ends = None;
        loop {
            let (changed, frame_taken) = (self.changed.notified(), self.delivery.frame_taken());
            let uses_directory = self.read(Machine::uses_directory);
            if uses_directory {
                self.follow_directory();
            }
            let (links, flush_due, is_lingering) =
                self.read(|machine| (Vec::from_iter(machine.links()), machine.flush_due(), machine.is_lingering()));
            tasks.retain(|link, _| links.contains(link));
            for link in links {
                tasks.entry(link).or_insert_with(|| self.spawn(link, &control));
            }
            flush = flush.or_else(|| flush_due.map(|serial| self.flush(serial).boxed()));
            linger_ends = is_lingering.then(|| linger_ends.unwrap_or_else(|| Instant::now() + LINK_LINGER));
            tokio::select! {
                biased;
                Some(flushed) = OptionFuture::from(flush.as_mut()) => {
                    flush = None;
                    flushed.into_iter().for_each(|serial| self.update(|machine| machine.flushed(serial)));
                }
                Some(()) = OptionFuture::from(linger_ends.map(sleep_until)) => self.update(Machine::stop_lingering),
                Some(Ok(())) = OptionFuture::from(log_status.as_mut().map(watch::Receiver::changed)) => self.follow_log(),
                () = changed => {}
                () = frame_taken, if uses_directory => {}
            }
        }
    }

    /// `None` if the disk does not take the changes.
    async fn flush(&self, serial: u64) -> Option<u64> {
        if self.delivery.log.as_ref()?.flush().await.is_ok() {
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
