//! How a topic's parts are put together, and its tasks started.

use std::{panic::AssertUnwindSafe, sync::Arc};

use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

use super::{Inner, Topic, publishing::limit};
use crate::{
    base::{error::Result, task},
    delivery::{AntiEntropy, Inbox, Outbox, Verifier},
    discovery::{Context, Keys, Nearby},
    events::{Hub, Keep},
    gossip::Layer,
    peers::{Door, Private},
    store::Log,
    topic::driver::Driver,
};

/// Subscribes to the gossip topic and starts the task that drives it. The task ends when `token` is cancelled. The topic
/// keeps `keep` alive. It starts paused if `paused` is set.
pub(crate) async fn spawn_topic(
    mut context: Context,
    token: CancellationToken,
    keep: Option<Keep>,
    paused: bool,
) -> Result<Topic> {
    context.config.validate()?;
    // A ticket, a topic id and the names of the peer implementation decide the version, whatever the option says.
    context.config = context.config.speaking(context.keys.protocol());
    let (topic, policy) = (*context.topic_id(), context.config.address_hints());
    let (key, earlier) = (context.signing_key.clone(), context.earlier_session);
    let (outbox, private) = match &context.keys {
        Keys::V1(_) => (None, None),
        Keys::V2(keys) => {
            let room = limit(context.gossip.max_message_size());
            let log = Log::open(context.config.log(), keys.log_key()).await?;
            let outbox = Outbox::new(topic, key, earlier, &context.config, room, log);
            let private = Private {
                door: Door::new(keys.clone(), context.config.delivery().log_size() > 0),
                answers: outbox.clone(),
            };
            (Some(outbox), Some(private))
        }
    };
    let door = private.as_ref().map(|private| private.door.clone());
    let subscribed = context.gossip.subscribe(topic, policy, private.as_ref()).await;
    if let Some(log) = outbox.as_ref().and_then(|outbox| outbox.log.as_ref()).filter(|_| subscribed.is_err()) {
        log.close().await;
    }
    let (sender, events) = subscribed?;
    let (capacity, same_key) = (context.config.event_capacity(), context.same_key().cloned());
    let hub = Hub::new(sender, capacity, paused, same_key, outbox.clone());
    let inbox = match (&context.gossip, private, &outbox) {
        (Layer::Own(gossip), Some(private), Some(outbox)) => {
            let verifier = Verifier::new(topic, &context.config);
            let dht = context.dht.clone();
            let (anti_entropy, synced) =
                AntiEntropy::new(outbox.clone(), gossip.clone(), private.door.clone(), topic, &context.config);
            task::spawn(token.clone().run_until_cancelled_owned(anti_entropy.run()));
            Some(Inbox::new(outbox.clone(), verifier, gossip.clone(), private.door, hub.clone(), dht, synced))
        }
        _ => None,
    };
    let context = Arc::new(context);
    let closes = CloseOnDrop(hub.clone(), context.nearby.clone(), outbox.clone());
    let driver = Box::new(Driver::new(context.clone(), inbox, events, hub.clone()));
    let (other_slots, token_of_topic) = (Arc::default(), token.clone());
    let inner = Inner { context, hub, other_slots, outbox, door, token: token_of_topic, _keep: keep };
    if let (Layer::Own(gossip), Some(door), Some(outbox)) = (&inner.context.gossip, &inner.door, &inner.outbox) {
        let (presence, hub) = (outbox.presence.clone(), inner.hub.clone());
        task::spawn(presence.run(gossip.clone(), door.clone(), hub, policy, token.clone()));
    }
    let log = inner.outbox.as_ref().and_then(|outbox| outbox.log.clone());
    let topic = Topic::new_handle(Arc::new(inner));
    task::spawn(async move {
        let _closes = closes;
        // A rotation that the application provides may panic. Then this topic closes, and nothing else does.
        let drive = async move { driver.run(token).await };
        if AssertUnwindSafe(drive).catch_unwind().await.is_err() {
            tracing::error!(target: "dtt::topic", "the topic's task panicked; the topic is closed");
        }
        if let Some(log) = log {
            log.close().await;
        }
    });
    Ok(topic)
}

/// Closes the topic however its task ends, also when its runtime shuts down. Otherwise callers could wait forever.
struct CloseOnDrop(Arc<Hub>, Option<Arc<Nearby>>, Option<Arc<Outbox>>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        // First, since the hub ends the wait of whoever closes the topic.
        if let Some(outbox) = &self.2 {
            outbox.requests.close();
            outbox.presence.leave();
        }
        self.0.close();
        self.1.iter().for_each(|nearby| nearby.close());
    }
}
