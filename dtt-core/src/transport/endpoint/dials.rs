//! The open dials of one endpoint. Each of them holds the endpoint and its sockets, so a suspension ends them.

use std::sync::Mutex;

use tokio_util::sync::CancellationToken;

use crate::base::sync::Unpoisoned;

#[derive(Debug, Default)]
pub(super) struct Dials(Mutex<CancellationToken>);

impl Dials {
    /// Runs a dial until it ends or is abandoned. The error is a text for the log.
    pub(super) async fn run<T>(&self, dial: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        let abandoned = self.0.lock().unpoisoned().clone();
        abandoned.run_until_cancelled(dial).await.ok_or("the node is suspended")?
    }

    /// Ends the open dials.
    pub(super) fn abandon(&self) {
        std::mem::take(&mut *self.0.lock().unpoisoned()).cancel();
    }
}
