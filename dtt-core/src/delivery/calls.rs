//! The calls of `confirm` and `sync` that wait for the replica's answers.

use std::{collections::BTreeMap, sync::Mutex};

use tokio::sync::oneshot;

use super::replica::CallId;
use crate::base::{sync::Unpoisoned, sync_report::SyncOutcome};

#[derive(Debug, Default)]
pub(super) struct Calls(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    count: u64,
    open: BTreeMap<CallId, oneshot::Sender<SyncOutcome>>,
}

impl Calls {
    pub(super) fn begin(&self) -> (CallId, oneshot::Receiver<SyncOutcome>) {
        let mut state = self.0.lock().unpoisoned();
        let (sender, answer) = oneshot::channel();
        state.count += 1;
        let call = CallId(state.count);
        state.open.insert(call, sender);
        (call, answer)
    }

    /// Ends a call. `None` if it has ended already.
    pub(super) fn end(&self, call: CallId) -> Option<oneshot::Sender<SyncOutcome>> {
        self.0.lock().unpoisoned().open.remove(&call)
    }
}
