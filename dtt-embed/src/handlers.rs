//! The limit on running request handlers. The engine limits open requests, but a handler may go on after its member has given up.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use dtt_core::{EndpointId, Request, sync::Unpoisoned};

/// Handlers of one member's requests, and of all. It is more than the engine's limits, so that some abandoned ones block nothing.
const MAX_OF_ONE: usize = 256;
const MAX_RUNNING: usize = 1024;

/// Counts the running handlers of a topic, by member.
#[derive(Debug, Clone, Default)]
pub struct Handlers(Arc<Mutex<HashMap<EndpointId, usize>>>);

/// A handler counts as running until this is dropped.
#[derive(Debug)]
pub struct Running(Handlers, EndpointId);

impl Handlers {
    /// Counts a handler for this request. If too many run, the member gets `BUSY` instead.
    pub fn admit(&self, request: &Request) -> Option<Running> {
        let running = self.begin(request.author);
        if running.is_none() {
            // The member may have given up.
            let _ = request.refuse_as_busy();
        }
        running
    }

    fn begin(&self, member: EndpointId) -> Option<Running> {
        let mut counts = self.0.lock().unpoisoned();
        let is_full = counts.get(&member) == Some(&MAX_OF_ONE) || counts.values().sum::<usize>() == MAX_RUNNING;
        (!is_full).then(|| {
            *counts.entry(member).or_default() += 1;
            Running(self.clone(), member)
        })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut counts = self.0.0.lock().unpoisoned();
        if let Some(count) = counts.remove(&self.1).filter(|count| *count > 1) {
            counts.insert(self.1, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use dtt_core::SecretKey;

    use super::*;

    #[test]
    fn handlers_are_limited_for_each_member_and_in_all() {
        let handlers = Handlers::default();
        let fill = |n: u8| {
            let member = SecretKey::from_bytes(&[n; 32]).public();
            std::iter::from_fn(|| handlers.begin(member)).collect::<Vec<_>>()
        };
        let mut running: Vec<_> = (0..5).map(fill).collect();
        assert_eq!(running.iter().map(Vec::len).collect::<Vec<_>>(), [256, 256, 256, 256, 0]);
        running[0].pop();
        assert_eq!((fill(1).len(), fill(4).len()), (0, 1));
        drop(running);
        assert!(handlers.0.lock().unpoisoned().is_empty());
    }
}
