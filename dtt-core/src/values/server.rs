//! The serving side of a watch.

use std::{collections::BTreeSet, sync::Arc};

use futures_util::{FutureExt, StreamExt, stream};
use iroh::EndpointId;
use tokio::sync::Notify;
use tokio_util::sync::DropGuard;

use super::{
    proto::{Handle, Machine},
    service::Values,
};
use crate::{
    base::{task, time::timeout},
    delivery::timers::{FINAL_HAVE_WAIT, WATCH_LIFETIME},
    peers::{FollowUp, Handlers, ResponseBody},
    wire::v2::{
        replication::Frame,
        values::{GetVoidedValues, Request, Update, WatchValues},
    },
};

impl Values {
    pub(crate) fn register(self: &Arc<Self>, handlers: &mut Handlers) {
        handlers.register(self, Self::serve);
        handlers.register(self, |this, peer, GetVoidedValues { author }, _| this.serve_voided(peer, author));
    }

    fn serve(self: Arc<Self>, peer: EndpointId, watch: WatchValues, requests: FollowUp) -> ResponseBody {
        let handle = self.update(|machine| machine.add_feed(*peer.as_bytes(), watch));
        let token = self.closed.child_token();
        // Requests are read while a write waits. Otherwise both ends could wait for each other to read.
        let read = token.clone().run_until_cancelled_owned(self.clone().read_requests(handle, requests).boxed());
        let values = self.clone();
        task::spawn(read.map(move |_| values.update(|machine| machine.remove_feed(handle))).boxed());
        let registration = Registration { values: self.clone(), handle };
        let feed = Feed { wakeup: self.wakeup(handle), values: self, handle, _reading: token.drop_guard() };
        let batches = stream::unfold(feed, |feed| async move { Some((stream::iter(feed.next().await?), feed)) });
        let frames = batches.flatten().map(move |update| {
            // The response is dropped when its last frame has arrived, and closing waits for that.
            let _held = &registration;
            Some(update.to_bytes().into())
        });
        frames.boxed()
    }

    /// Gives the writers among the peers their last acknowledgments, as delivery does with its last Haves.
    pub(crate) async fn send_last_acks(&self) {
        self.ending.send_modify(|feeds| *feeds = self.update(Machine::close));
        let mut ending = self.ending.subscribe();
        if timeout(FINAL_HAVE_WAIT, ending.wait_for(BTreeSet::is_empty)).await.is_err() {
            tracing::debug!(target: "dtt::topic", "not every writer has taken the last acknowledgments");
        }
    }

    /// Ends when the opener does, or when the watch has had its lifetime.
    async fn read_requests(self: Arc<Self>, handle: Handle, mut requests: FollowUp) {
        let read = async {
            while let Some(request) = requests.next().await.flatten().and_then(|frame| Request::from_bytes(&frame)) {
                self.update(|machine| machine.request(handle, request));
            }
        };
        let _ = timeout(WATCH_LIFETIME, read).await;
    }
}

/// Closing waits for an ending watch until this is dropped.
struct Registration {
    values: Arc<Values>,
    handle: Handle,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.values.ending.send_if_modified(|feeds| feeds.remove(&self.handle));
    }
}

struct Feed {
    values: Arc<Values>,
    handle: Handle,
    wakeup: Arc<Notify>,
    _reading: DropGuard,
}

impl Feed {
    /// `None` when the watch has ended.
    async fn next(&self) -> Option<Vec<Update>> {
        loop {
            let updates = self.values.update(|machine| machine.next_updates(self.handle))?;
            if !updates.is_empty() {
                return Some(updates);
            }
            self.wakeup.notified().await;
        }
    }
}
