//! The keepers that tickets mark: which ones this node's tickets mark, and how a timeout names them.

use std::{collections::BTreeSet, time::Duration};

use iroh::EndpointId;

use super::Topic;
use crate::{base::error::Error, topic::features::Features};

impl Topic {
    /// Not for programs: this node's tickets mark it as a keeper from now on. It is for `dtt keep`.
    #[doc(hidden)]
    pub fn mark_as_keeper(&self) {
        if let Some(features) = self.inner.outbound.features() {
            features.mark_keepers(&[features.control.id()].into());
        }
    }

    /// The topic was joined once more, by a ticket with these marks.
    pub(crate) fn mark_keepers(&self, keepers: &BTreeSet<EndpointId>) {
        if let Some(features) = self.inner.outbound.features() {
            features.mark_keepers(keepers);
        }
    }

    /// The keepers that a new ticket marks. Having a log is no reason, since a laptop may have one too.
    ///
    /// A mark of this node's own ticket is passed on only for a neighbor, so a keeper that has retired drops out.
    pub(super) fn keepers_to_mark(&self, features: &Features) -> BTreeSet<EndpointId> {
        let present = self.neighbors().into_iter().chain([features.control.id()]);
        let marked = features.delivery.replica().marked_keepers().clone();
        let passed_on = present.filter(|member| marked.contains(member.as_bytes()));
        passed_on.chain(self.context().config.delivery().keepers().iter().copied()).collect()
    }

    /// Not for programs: why calls wait, if the ticket marks a keeper and this node reaches no keeper.
    #[doc(hidden)]
    pub fn absent_keepers(&self) -> Option<String> {
        let features = self.inner.outbound.features()?;
        let marks = features.describe_marks()?;
        (!features.delivery.replica().reaches_keeper()).then(|| format!("{marks}, and no keeper can be reached"))
    }

    /// The error of a call that has timed out, if an absent keeper explains that.
    pub(super) fn no_keeper(&self, what: &'static str, after: Duration, is_written: bool) -> Option<Error> {
        let mut why = self.absent_keepers()?;
        if is_written {
            why.insert_str(0, "this node has the write and goes on spreading it, but ");
        }
        Some(Error::NoKeeper { what, after, is_written, why })
    }
}
