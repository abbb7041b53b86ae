//! Calls and events that wait until the replica has caught up, or until a message is confirmed.

use tokio::sync::oneshot;

use super::{index::Index, links::Links, session::Session};
use crate::base::{ids::SessionId, ranges::Ranges, timeline::Millis};

#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) since: Millis,
    pub(super) barrier: Option<Barrier>,
    /// A message of this node, and how many keepers have to hold it.
    pub(super) message: Option<(SessionId, u64)>,
    pub(super) stores: usize,
    pub(super) done: oneshot::Sender<()>,
}

/// The ends of the sessions that were incomplete when the links had said what they have. Later messages do not hold it up.
#[derive(Debug, Default)]
pub(super) struct Barrier(Option<Vec<(SessionId, u64)>>);

impl Barrier {
    pub(super) fn is_passed(
        &mut self,
        is_informed: bool,
        index: &Index,
        links: &Links,
        end: impl Fn(&Session) -> u64,
    ) -> bool {
        if is_informed && self.0.is_none() {
            self.0 = Some(index.active.iter().map(|id| (*id, end(&index.sessions[id]))).collect());
        }
        let Some(targets) = &mut self.0 else { return false };
        targets.retain(|(id, end)| {
            index.sessions.get(id).is_some_and(|session| {
                let is_offered = || {
                    let wanted = index.lacking(id, |_| true).within(&Ranges::of(0, *end));
                    links.values().any(|link| link.is_credible() && !link.offered(id, &wanted).is_empty())
                };
                session.waiting.range(..end).next().is_some()
                    || session.gap().is_some_and(|(first, ..)| first < *end)
                    || is_offered()
            })
        });
        targets.is_empty()
    }
}
