//! A suspended node has no endpoint, and gets another one when it resumes.

use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use iroh::Endpoint;

use super::{Held, SharedEndpoint};
use crate::{
    base::mode::NodeMode,
    transport::{platform, ports::Ports},
};

impl SharedEndpoint {
    pub(crate) fn mode(&self) -> &NodeMode {
        &self.0.mode
    }

    /// Releases the endpoint until [`SharedEndpoint::put_back`]. The suspension is on from before this until after that.
    pub(crate) fn take_out(&self) -> Option<Endpoint> {
        let mut held = self.held();
        let Held::Open(endpoint, _) = &*held else { return None };
        let endpoint = endpoint.clone();
        *held = Held::Suspended(self.outside().add_to(endpoint.addr()));
        Some(endpoint)
    }

    /// Ends the open dials.
    pub(crate) fn abandon_dials(&self) {
        self.0.dials.abandon();
    }

    /// Changes nothing if the node has closed.
    pub(crate) fn put_back(&self, endpoint: &Endpoint) {
        let mut held = self.held();
        if matches!(*held, Held::Suspended(_)) {
            *held = Held::Open(endpoint.clone(), Ports::of(&platform::bound_sockets(endpoint)));
        }
    }

    /// Follows a stream of the endpoint, and then that of each successor, until the node has closed. A stream is cut off by a
    /// suspension: it would not end while the program holds the endpoint.
    pub(crate) fn each<T: Send + 'static>(
        &self,
        watch: fn(&Endpoint) -> BoxStream<'static, T>,
    ) -> BoxStream<'static, T> {
        let next = move |this: Self| async move {
            let mut changes = this.mode().watch_suspended();
            changes.wait_for(|is_suspended| !is_suspended).await.ok()?;
            let items = match &*this.held() {
                Held::Open(endpoint, _) => watch(endpoint),
                Held::Suspended(_) => stream::empty().boxed(),
                Held::Gone(_) => return None,
            };
            Some((items.take_until(async move { changes.changed().await }), this))
        };
        stream::unfold(self.clone(), next).flatten().boxed()
    }

    /// Runs a task, and again after each suspension. It never returns.
    pub(crate) async fn between_suspensions<F: Future<Output = ()>>(&self, task: impl Fn() -> F) {
        let mut changes = self.mode().watch_suspended();
        while changes.wait_for(|is_suspended| !is_suspended).await.is_ok() {
            tokio::select! {
                _ = changes.changed() => continue,
                () = task() => {}
            }
            let _ = changes.changed().await;
        }
    }
}
