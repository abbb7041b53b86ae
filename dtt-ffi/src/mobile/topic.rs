//! A topic that has been joined.

use std::sync::{Arc, Mutex, Weak};

use dtt_core::{Protocol, Topic};
use dtt_embed::{Unpoisoned, closing, request_any_options, runtime};

use super::{
    call::{Held, Outcome, RawCancel, close_in_background, finish_closing, run, run_always},
    choices::ProtocolVersion,
    error::RawError,
    event::{MessageId, TopicState},
    events::RawEvents,
    ids::{NodeAddress, NodeId, TopicId},
    listener::{EventListener, RawListening},
    members::{Member, RawMemberChanges},
    millis::Millis,
    requests::{RawRequests, RawResponse},
    stats::{DhtHealth, TopicStats},
    ticket::RawTicket,
};

/// A topic that has been joined.
#[derive(uniffi::Object)]
pub struct RawTopic {
    id: TopicId,
    protocol: ProtocolVersion,
    max_message_size: u32,
    pub(super) topic: Held<Topic>,
    /// Its statistics when it was closed.
    last_stats: Mutex<Option<TopicStats>>,
    /// A second close waits for the first one by this.
    turn: tokio::sync::Mutex<()>,
    queues: Mutex<Vec<Weak<RawEvents>>>,
}

#[uniffi::export]
impl RawTopic {
    /// The topic's id.
    pub fn id(&self) -> TopicId {
        self.id.clone()
    }

    /// The version of the protocol that it speaks.
    pub fn protocol(&self) -> ProtocolVersion {
        self.protocol
    }

    /// A ticket for the topic, with or without addresses of nodes.
    pub fn ticket(&self, addresses: bool) -> Outcome<RawTicket> {
        Ok(self.topic.get()?.ticket(addresses)?.into())
    }

    /// Sends a message to the whole swarm.
    pub async fn broadcast(&self, content: Vec<u8>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        run(cancel, topic.send_in_order(|topic| async move { topic.broadcast(content).await })).await
    }

    /// Sends a message to the whole swarm, and returns its id.
    pub async fn post(&self, content: Vec<u8>, cancel: Option<Arc<RawCancel>>) -> Outcome<MessageId> {
        let topic = self.topic.get()?;
        Ok(run(cancel, topic.send_in_order(|topic| async move { topic.post(content).await })).await?.into())
    }

    /// Waits until so many other members have stored a message of this node, but no longer than the limit.
    pub async fn confirm(
        &self,
        message: MessageId,
        stores: i64,
        limit: Millis,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome {
        let (topic, MessageId { author, session, number }) = (self.topic.get()?, message);
        let id = dtt_core::MessageId::new(author.parse()?, session, number);
        let stores = usize::try_from(stores)
            .map_err(|_| RawError::argument("stores", format!("{stores} is given, a count from 0 is needed")))?;
        run(cancel, async move { topic.confirm(id, stores, limit.into()).await }).await
    }

    /// The members that have a message.
    pub async fn holders(&self, message: MessageId, cancel: Option<Arc<RawCancel>>) -> Outcome<Vec<Member>> {
        let (topic, MessageId { author, session, number }) = (self.topic.get()?, message);
        let id = dtt_core::MessageId::new(author.parse()?, session, number);
        let members = run(cancel, async move { topic.holders(id).await }).await?;
        Ok(members.into_iter().map(Member::from).collect())
    }

    /// Sends a message to the direct neighbors only.
    pub async fn broadcast_neighbors(&self, content: Vec<u8>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        run(cancel, topic.send_in_order(|topic| async move { topic.broadcast_neighbors(content).await })).await
    }

    /// Asks one member, and waits for the answer of its program, but no longer than the limit.
    pub async fn request(
        &self,
        member: NodeId,
        content: Vec<u8>,
        limit: Millis,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<Vec<u8>> {
        let (topic, member) = (self.topic.get()?, member.parse()?);
        let answer = run(cancel, async move { topic.request(member, content, limit.into()).await }).await?;
        Ok(answer.into())
    }

    /// Asks any member that has a handler, and waits for its response, but no longer than the limit.
    pub async fn request_any(
        &self,
        content: Vec<u8>,
        limit: Millis,
        nick: Option<String>,
        wait: Option<Millis>,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<RawResponse> {
        let topic = self.topic.get()?;
        let options = request_any_options(nick, wait.map(Into::into));
        let response = run(cancel, async move { topic.request_any_with(content, limit.into(), options).await }).await?;
        Ok(RawResponse { member: response.member.into(), content: response.content.into() })
    }

    /// Takes the requests of other members, from now on. Whoever took them before gets no more.
    pub fn requests(&self) -> Outcome<Arc<RawRequests>> {
        Ok(Arc::new(RawRequests::new(self.topic.get()?.requests()?)))
    }

    /// The members that are there now, without this node.
    pub async fn members(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<Vec<Member>> {
        let topic = self.topic.get()?;
        let members = run(cancel, async move { topic.members().await }).await?;
        Ok(members.into_iter().map(Member::from).collect())
    }

    /// The changes among the members, beginning with those who are there.
    pub async fn member_changes(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<Arc<RawMemberChanges>> {
        let topic = self.topic.get()?;
        Ok(Arc::new(RawMemberChanges::new(run(cancel, async move { topic.member_changes() }).await?)))
    }

    /// Sets this node's name for people.
    pub fn set_nick(&self, nick: String) -> Outcome {
        Ok(self.topic.get()?.set_nick(nick)?)
    }

    /// Sets what this node says of itself.
    pub fn set_status(&self, status: Vec<u8>) -> Outcome {
        Ok(self.topic.get()?.set_status(status)?)
    }

    /// Joins peers that the application knows.
    pub async fn join_peers(&self, peers: Vec<NodeAddress>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        let peers: Vec<_> = peers.iter().map(NodeAddress::parse).collect::<Outcome<_>>()?;
        run(cancel, async move { topic.join_peers(peers).await }).await
    }

    /// The present direct neighbors. A closed topic has none.
    pub fn neighbors(&self) -> Vec<NodeId> {
        self.topic.get().map_or_else(|_| Vec::new(), |topic| topic.neighbors().into_iter().map(NodeId::from).collect())
    }

    /// The state of the topic. A closed topic has none.
    pub fn state(&self) -> Option<TopicState> {
        self.topic.get().ok()?.state().map(TopicState::from)
    }

    /// Waits until there is a neighbor, but no longer than the limit if there is one.
    pub async fn joined(&self, limit: Option<Millis>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        run(cancel, async move {
            match limit {
                Some(limit) => topic.joined_within(limit.into()).await,
                None => topic.joined().await,
            }
        })
        .await
    }

    /// Takes an event queue for the caller alone.
    pub fn subscribe(self: Arc<Self>) -> Outcome<Arc<RawEvents>> {
        self.queue(|topic| Ok(RawEvents::new(topic, Arc::downgrade(&self))))
    }

    /// Takes an event queue that begins after a place in the topic's log.
    pub fn subscribe_after(&self, cursor: u64) -> Outcome<Arc<RawEvents>> {
        self.queue(|topic| RawEvents::of_log(topic, |topic| topic.subscribe_after(cursor)))
    }

    /// Takes an event queue of what the topic's log has now, after a place.
    pub fn stored_after(&self, cursor: u64) -> Outcome<Arc<RawEvents>> {
        self.queue(|topic| RawEvents::of_log(topic, |topic| topic.stored_after(cursor)))
    }

    /// Takes an event queue of the log's last entries before a place, or before its end.
    pub fn stored_before(&self, cursor: Option<u64>, count: u64) -> Outcome<Arc<RawEvents>> {
        let cursor = cursor.unwrap_or(u64::MAX);
        self.queue(|topic| RawEvents::of_log(topic, |topic| topic.stored_before(cursor, count)))
    }

    /// Saves the position of the topic's reader.
    pub async fn commit(&self, cursor: Option<u64>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        // The commit takes its place here, since the library's threads may take calls in any order.
        let commit = self.topic.get()?.commit(cursor);
        run(cancel, commit).await
    }

    /// Waits until all that is in the topic's log survives a loss of power.
    pub async fn flush(&self, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        run(cancel, async move { topic.flush().await }).await
    }

    /// Writes a consistent copy of the log's file.
    pub async fn backup(&self, path: String, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let topic = self.topic.get()?;
        run(cancel, async move { topic.backup(path).await }).await
    }

    /// Deletes the topic's messages and values from its log, and closes the topic. [`RawTopic::close`] then releases it.
    pub async fn delete_log(&self, cancel: Option<Arc<RawCancel>>) -> Outcome {
        run(cancel, closing::delete_log(self.topic.get()?)).await
    }

    /// The cursor that precedes the last `count` messages of the topic's log.
    pub fn cursor_before(&self, count: u64) -> Outcome<u64> {
        Ok(self.topic.get()?.cursor_before(count)?)
    }

    /// Sends each event to a listener, from a queue of its own.
    pub fn listen(&self, listener: Arc<dyn EventListener>) -> Outcome<Arc<RawListening>> {
        Ok(Arc::new(RawListening::start(&self.topic.get()?, listener)?))
    }

    /// The most bytes that a message to the whole swarm carries.
    pub fn max_message_size(&self) -> u32 {
        self.max_message_size
    }

    /// The topic's statistics, or those at the time when it was closed.
    pub fn stats(&self) -> TopicStats {
        match self.topic.get() {
            Ok(topic) => topic.stats().into(),
            Err(_) => self.last_stats().clone().unwrap_or_else(|| dtt_core::TopicStats::default().into()),
        }
    }

    /// The state of the DHT client.
    pub async fn dht_health(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<DhtHealth> {
        let topic = self.topic.get()?;
        run_always(cancel, async move { topic.dht_health().await.into() }).await
    }

    /// Closes the topic, and waits until its log is closed or, without a log, a member has acknowledged the newest message and write. If
    /// the caller stops waiting, the wait for that member ends, and the rest goes on. It may be called twice.
    pub async fn close(self: Arc<Self>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let closing = self.topic.get().ok().map(|topic| topic.begin_close());
        let released = self.clone();
        finish_closing(cancel, closing, || self.end_close_wait(), Box::pin(async move { released.release().await }))
            .await
    }

    /// Closing does not wait for an acknowledgment, or not any longer.
    pub fn end_close_wait(&self) {
        if let Ok(topic) = self.topic.get() {
            topic.end_close_wait();
        }
    }

    /// Closes the topic in the background.
    pub fn begin_close(self: Arc<Self>) {
        // Before the call returns, so that the next join does not get this topic.
        let closing = self.topic.get().ok().map(|topic| topic.begin_close());
        close_in_background(closing, Box::pin(async move { self.release().await }));
    }
}

impl RawTopic {
    pub(super) fn new(topic: Topic) -> Self {
        Self {
            id: topic.id().into(),
            protocol: match topic.protocol() {
                Protocol::V1 => ProtocolVersion::V1,
                Protocol::V2 => ProtocolVersion::V2,
            },
            max_message_size: u32::try_from(topic.max_message_size()).unwrap_or(u32::MAX),
            topic: Held::new("the topic", topic),
            last_stats: Mutex::default(),
            turn: Default::default(),
            queues: Mutex::default(),
        }
    }

    /// Closes the topic and releases everything of it. Events in its queues can still be taken.
    pub(super) async fn release(&self) {
        let _turn = self.turn.lock().await;
        let Ok(topic) = self.topic.get() else { return };
        // A caller that waits gets the result from its own `Closing`, and the engine logs it for all others.
        let _ = topic.close().await;
        *self.last_stats() = Some(topic.stats().into());
        // Until here, the topic itself answers calls for its statistics.
        drop(topic);
        drop(self.topic.take());
        for queue in std::mem::take(&mut *self.queues()).iter().filter_map(Weak::upgrade) {
            queue.settle();
        }
    }

    fn queue(&self, make: impl FnOnce(&Topic) -> Outcome<RawEvents>) -> Outcome<Arc<RawEvents>> {
        let _context = runtime::handle()?.enter();
        // The lock makes sure that a close at the same time either closes this queue, or is noticed here.
        let mut queues = self.queues();
        let events = Arc::new(make(&self.topic.get()?)?);
        queues.retain(|queue| queue.strong_count() > 0);
        queues.push(Arc::downgrade(&events));
        Ok(events)
    }

    fn queues(&self) -> std::sync::MutexGuard<'_, Vec<Weak<RawEvents>>> {
        self.queues.lock().unpoisoned()
    }

    fn last_stats(&self) -> std::sync::MutexGuard<'_, Option<TopicStats>> {
        self.last_stats.lock().unpoisoned()
    }
}
