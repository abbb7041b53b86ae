//! Counts the subscribers of `log.reader`, so that closing one ends the wait of a commit on a suspended node.
//!
//! Such a commit is usually made in the subscriber's callback, and closing a subscriber waits for its callback. Without this, a program
//! could not end while its node is suspended.

use tokio::sync::watch;

#[derive(Debug, Clone, Default)]
pub(super) struct NamedReaders(watch::Sender<Counts>);

#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    open: usize,
    closed: u64,
    /// How many had closed when the node was last suspended.
    closed_before_suspension: u64,
}

/// Counts as an open subscriber until it is dropped.
pub(super) struct OpenReader(NamedReaders);

impl NamedReaders {
    pub(super) fn open(&self) -> OpenReader {
        self.0.send_modify(|counts| counts.open += 1);
        OpenReader(self.clone())
    }

    pub(super) fn note_suspension(&self) {
        self.0.send_modify(|counts| counts.closed_before_suspension = counts.closed);
    }

    /// Completes when a subscriber closes after this call. A callback may also begin its commit only after the close, so the result
    /// completes at once if the last subscriber has closed during this suspension.
    pub(super) fn closed(&self) -> impl Future<Output = ()> + use<> {
        let readers = self.clone();
        let before = readers.0.borrow().closed;
        async move {
            let has_closed = |counts: &Counts| {
                let has_last_closed = counts.open == 0 && counts.closed > counts.closed_before_suspension;
                counts.closed > before || has_last_closed
            };
            // The sender lives as long as `readers`.
            let _ = readers.0.subscribe().wait_for(has_closed).await;
        }
    }
}

impl Drop for OpenReader {
    fn drop(&mut self) {
        self.0.0.send_modify(|counts| {
            counts.open -= 1;
            counts.closed += 1;
        });
    }
}
