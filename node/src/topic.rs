//! A topic that has been joined.

use bytes::Bytes;
use dtt_core::{EndpointAddr, KeptHistory, Protocol};
use dtt_embed::{Owned, access, closing, request_any_options};
use napi_derive::napi;

use crate::{
    access::{AccessList, OpenInvitation, Removal},
    address::NodeAddress,
    call::Call,
    content::{Content, Given},
    event::state_name,
    fault::{Fault, Result},
    files::{SavedFile, Upload},
    ids::{self, hex},
    maybe::Maybe,
    member::Member,
    options::{time, time_at_least, whole},
    queue::Queue,
    requests::{MemberResponse, Requests},
    stats::Shown,
    ticket,
    values::{self, Value, Watch},
};

/// A handle to a topic.
#[napi]
pub struct Topic(Owned<dtt_core::Topic>);

/// Which message it is, everywhere and for good. A received message has the same three properties.
#[napi(object)]
pub struct MessageId {
    /// The node that wrote it.
    pub author: String,
    /// The session in which the author sent it: a later one has a larger number.
    pub session: f64,
    /// Its number within the session: 0, 1, 2 and so on.
    pub number: f64,
}

impl From<dtt_core::MessageId> for MessageId {
    fn from(id: dtt_core::MessageId) -> Self {
        Self { author: hex(id.author.as_bytes()), session: id.session as f64, number: id.number as f64 }
    }
}

impl Topic {
    pub(crate) fn new(topic: dtt_core::Topic) -> Self {
        Self(Owned::new(topic))
    }

    fn write(&self, key: String, content: Option<Vec<u8>>, stores: Option<f64>, timeout: f64) -> Result<Call<()>> {
        let (topic, limit) = (self.0.get()?.clone(), time("timeout", timeout)?);
        let stores = stores.map(|stores| whole("stores", stores)).transpose()?;
        let stores = stores.map(|stores| usize::try_from(stores).unwrap_or(usize::MAX));
        Call::try_now(topic.write_in_order(key, content, stores, limit))
    }
}

#[napi]
impl Topic {
    #[napi(getter)]
    pub fn id(&self) -> Result<String> {
        Ok(self.0.get()?.id().to_string())
    }

    #[napi(getter, ts_return_type = "'v1' | 'v2'")]
    pub fn protocol(&self) -> Result<&'static str> {
        Ok(match self.0.get()?.protocol() {
            Protocol::V1 => "v1",
            Protocol::V2 => "v2",
        })
    }

    /// A ticket for the topic, with or without addresses of nodes.
    #[napi]
    pub fn ticket(&self, addresses: bool) -> Result<String> {
        Ok(self.0.get()?.ticket(addresses)?.to_text().to_string())
    }

    #[napi]
    pub fn invite(&self, role: String, expires: f64, name: Option<String>) -> Result<Call<String>> {
        let (topic, role, expires) = (self.0.get()?.clone(), role.parse()?, time_at_least("expires", expires, 1000.0)?);
        Call::begin(async move {
            access::invite(topic, role, expires, name).await.map(|invitation| invitation.to_text().to_string())
        })
    }

    #[napi]
    pub fn invitations(&self) -> Result<Call<Vec<OpenInvitation>>> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.invitations().await.map(|open| open.into_iter().map(Into::into).collect()) })
    }

    #[napi]
    pub fn cancel_invitation_by_handle(&self, handle: String) -> Result<Call<()>> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.cancel_invitation_by_handle(&handle).await })
    }

    #[napi]
    pub fn cancel_invitation(&self, invitation: String) -> Result<Call<()>> {
        let (topic, invitation) = (self.0.get()?.clone(), ticket::read(&invitation)?);
        Call::begin(async move { topic.cancel_invitation(&invitation).await })
    }

    #[napi]
    pub fn grant(&self, keys: Vec<String>, role: String, name: Option<String>) -> Result<Call<()>> {
        let (topic, role) = (self.0.get()?.clone(), role.parse()?);
        let keys = keys.iter().map(|key| ids::node("keys", key)).collect::<Result<Vec<_>>>()?;
        Call::begin(access::grant(topic, keys, role, name))
    }

    #[napi]
    pub fn remove(&self, key: String) -> Result<Call<()>> {
        let (topic, key) = (self.0.get()?.clone(), ids::node("key", &key)?);
        Call::begin(async move { topic.remove(key).await })
    }

    #[napi]
    pub fn remove_with(&self, key: String, is_owner_only: bool, timeout: f64) -> Result<Call<Removal>> {
        let topic = self.0.get()?.clone();
        let key = ids::node("key", &key)?;
        let history = if is_owner_only { KeptHistory::OwnerOnly } else { KeptHistory::Reachable };
        let limit = time("timeout", timeout)?;
        Call::begin(async move { topic.remove_with(key, history, limit).await.map(Removal::from) })
    }

    #[napi]
    pub fn collect_history(&self, key: String, keepers: Vec<String>) -> Result<Call<Removal>> {
        let topic = self.0.get()?.clone();
        let key = ids::node("key", &key)?;
        let keepers = keepers.iter().map(|keeper| ids::node("keepers", keeper)).collect::<Result<Vec<_>>>()?;
        Call::begin(async move { topic.collect_history(key, &keepers).await.map(Removal::from) })
    }

    #[napi]
    pub fn access(&self) -> Result<AccessList> {
        Ok(self.0.get()?.access()?.into())
    }

    #[napi]
    pub fn access_after(&self, version: f64) -> Result<Call<AccessList>> {
        let (topic, version) = (self.0.get()?.clone(), whole("version", version)?);
        Call::begin(async move { topic.access_after(version).await.map(AccessList::from) })
    }

    #[napi(getter)]
    pub fn max_message_size(&self) -> Result<f64> {
        Ok(self.0.get()?.max_message_size() as f64)
    }

    #[napi(getter)]
    pub fn neighbors(&self) -> Result<Vec<String>> {
        Ok(self.0.get()?.neighbors().iter().map(|id| hex(id.as_bytes())).collect())
    }

    /// The state of the topic, or `undefined` when it is closed.
    #[napi(getter, ts_return_type = "Maybe<State>")]
    pub fn state(&self) -> Result<Maybe<&'static str>> {
        Ok(Maybe(self.0.get()?.state().map(state_name)))
    }

    #[napi]
    pub fn stats(&self) -> Result<Shown<dtt_core::TopicStats>> {
        Ok(Shown(self.0.get()?.stats()))
    }

    /// A queue for the caller alone, which begins after a place in the topic's log if one is given. Cursors are texts, since JavaScript's
    /// numbers are too small for them.
    #[napi]
    pub fn subscribe(&self, after: Option<String>) -> Result<Queue> {
        match after {
            Some(cursor) => {
                let cursor = parse_cursor("after", &cursor)?;
                Queue::of_log(self.0.get()?, |topic| topic.subscribe_after(cursor))
            }
            None => Ok(Queue::new(self.0.get()?)),
        }
    }

    /// A queue of what the topic's log has now, after a place.
    #[napi]
    pub fn stored_after(&self, cursor: String) -> Result<Queue> {
        let cursor = parse_cursor("cursor", &cursor)?;
        Queue::of_log(self.0.get()?, |topic| topic.stored_after(cursor))
    }

    /// A queue of the log's last entries before a place, or before its end.
    #[napi]
    pub fn stored_before(&self, cursor: Option<String>, count: f64) -> Result<Queue> {
        let cursor = cursor.map_or(Ok(u64::MAX), |cursor| parse_cursor("cursor", &cursor))?;
        let count = whole("count", count)?;
        Queue::of_log(self.0.get()?, |topic| topic.stored_before(cursor, count))
    }

    /// Saves the position of the topic's reader.
    #[napi]
    pub fn commit(&self, cursor: Option<String>) -> Result<Call<()>> {
        let cursor = cursor.map(|cursor| parse_cursor("cursor", &cursor)).transpose()?;
        // The commit takes its place in the order here, on the program's thread.
        Call::begin(self.0.get()?.commit(cursor))
    }

    /// The cursor after which a new subscriber of `log.reader` would begin.
    #[napi]
    pub fn last_commit(&self) -> Result<String> {
        Ok(self.0.get()?.last_commit().to_string())
    }

    /// This node's messages and files that no keeper has stored yet.
    #[napi]
    pub fn unconfirmed(&self, limit: f64) -> Result<Call<Vec<Upload>>> {
        let (topic, limit) = (self.0.get()?.clone(), usize::try_from(whole("limit", limit)?).unwrap_or(usize::MAX));
        Call::begin(async move { topic.unconfirmed(limit).await.map(|all| all.into_iter().map(Into::into).collect()) })
    }

    /// Publishes a file, and waits until it is flushed to the log.
    #[napi]
    pub fn send_file(&self, path: String, note: Given) -> Result<Call<()>> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.send_file(path, note.0).await })
    }

    /// Saves a piece of a file in a folder. There is no result if the content is no piece.
    #[napi]
    pub fn save_piece(
        &self,
        author: String,
        signed: bool,
        content: Given,
        folder: String,
    ) -> Result<Call<Maybe<SavedFile>>> {
        let (topic, author) = (self.0.get()?.clone(), ids::node("author", &author)?);
        Call::begin(async move {
            let saved = topic.save_piece_of(author, signed, content.0.into(), folder.into()).await;
            saved.map(|file| Maybe(file.map(SavedFile::from)))
        })
    }

    /// Waits until all that is in the topic's log survives a loss of power.
    #[napi]
    pub fn flush(&self) -> Result<Call<()>> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.flush().await })
    }

    /// Writes a consistent copy of the log's file.
    #[napi]
    pub fn backup(&self, path: String) -> Result<Call<()>> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.backup(path).await })
    }

    /// Deletes the topic's messages and values from its log, and closes the topic.
    #[napi]
    pub fn delete_log(&self) -> Result<Call<()>> {
        Call::begin(closing::delete_log(self.0.get()?.clone()))
    }

    /// The cursor that precedes the last `count` messages of the topic's log.
    #[napi]
    pub fn cursor_before(&self, count: f64) -> Result<String> {
        Ok(self.0.get()?.cursor_before(whole("count", count)?)?.to_string())
    }

    /// Sends a message to the whole swarm. The result is its id. On a topic of version 1 it has none.
    #[napi]
    pub fn broadcast(&self, content: Given) -> Result<Call<Maybe<MessageId>>> {
        let (topic, content) = (self.0.get()?, Bytes::from(content.0));
        Call::try_now(topic.send_in_order(|topic| async move {
            match topic.protocol() {
                Protocol::V1 => topic.broadcast(content).await.map(|()| Maybe(None)),
                Protocol::V2 => topic.post(content).await.map(|id| Maybe(Some(MessageId::from(id)))),
            }
        }))
    }

    /// Sends a message to the direct neighbors only.
    #[napi]
    pub fn broadcast_neighbors(&self, content: Given) -> Result<Call<()>> {
        let (topic, content) = (self.0.get()?, Bytes::from(content.0));
        Call::try_now(topic.send_in_order(|topic| async move { topic.broadcast_neighbors(content).await }))
    }

    /// Waits until so many other members have stored a message of this node, for this many milliseconds at most.
    #[napi]
    pub fn confirm(&self, message: MessageId, stores: f64, timeout: f64) -> Result<Call<()>> {
        let (topic, limit) = (self.0.get()?.clone(), time("timeout", timeout)?);
        let (session, number) = (whole("session", message.session)?, whole("number", message.number)?);
        let id = dtt_core::MessageId::new(ids::node("author", &message.author)?, session, number);
        let stores = usize::try_from(whole("stores", stores)?).unwrap_or(usize::MAX);
        Call::begin(async move { topic.confirm(id, stores, limit).await })
    }

    #[napi]
    pub fn set(&self, key: String, content: Given, stores: Option<f64>, timeout: f64) -> Result<Call<()>> {
        self.write(key, Some(content.0), stores, timeout)
    }

    #[napi]
    pub fn delete(&self, key: String, stores: Option<f64>, timeout: f64) -> Result<Call<()>> {
        self.write(key, None, stores, timeout)
    }

    /// It is a call, since a web page has to ask its Worker.
    // napi-rs takes a type of this name for JSON, and declares it as `any`.
    #[napi(ts_return_type = "Call<Maybe<Value>>")]
    pub fn get(&self, key: String) -> Result<Call<Maybe<Value>>> {
        let found = self.0.get()?.get(&key).map(|found| Maybe(found.map(Value::from)));
        Call::try_now(std::future::ready(found))
    }

    /// The values that match a filter. Without a timeout, it asks no other member.
    #[napi(ts_return_type = "Call<Array<Value>>")]
    pub fn values(&self, filter: String, timeout: Option<f64>) -> Result<Call<Vec<Value>>> {
        let topic = self.0.get()?.clone();
        let limit = timeout.map(|timeout| time("timeout", timeout)).transpose()?;
        Call::begin(async move {
            match limit {
                Some(limit) => topic.values(&filter, limit).await.map(values::list),
                None => topic.local_values(&filter).map(values::list),
            }
        })
    }

    #[napi]
    pub fn watch(&self, filter: String) -> Result<Watch> {
        Watch::new(self.0.get()?, &filter)
    }

    /// The members that have a message.
    #[napi]
    pub fn holders(&self, message: MessageId) -> Result<Call<Vec<Member>>> {
        let topic = self.0.get()?.clone();
        let (session, number) = (whole("session", message.session)?, whole("number", message.number)?);
        let id = dtt_core::MessageId::new(ids::node("author", &message.author)?, session, number);
        Call::begin(async move { topic.holders(id).await.map(members) })
    }

    /// The members that are there now.
    #[napi]
    pub fn members(&self) -> Result<Call<Vec<Member>>> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.members().await.map(members) })
    }

    /// A queue of the members that are there, and then of the changes.
    #[napi]
    pub fn member_changes(&self) -> Result<Queue> {
        Queue::of_members(self.0.get()?)
    }

    /// Asks one member, and waits for the answer for this many milliseconds at most.
    #[napi]
    pub fn request(&self, member: String, content: Given, timeout: f64) -> Result<Call<Content>> {
        let (topic, member) = (self.0.get()?.clone(), ids::node("member", &member)?);
        let (content, limit) = (content.0, time("timeout", timeout)?);
        Call::begin(async move { topic.request(member, content, limit).await.map(Content) })
    }

    /// Asks any member that has a handler, and waits for its response for this many milliseconds at most.
    #[napi]
    pub fn request_any(
        &self,
        content: Given,
        timeout: f64,
        nick: Option<String>,
        wait: Option<f64>,
    ) -> Result<Call<MemberResponse>> {
        let (topic, content, limit) = (self.0.get()?.clone(), content.0, time("timeout", timeout)?);
        let options = request_any_options(nick, wait.map(|wait| time("wait", wait)).transpose()?);
        Call::begin(async move { topic.request_any_with(content, limit, options).await.map(MemberResponse::from) })
    }

    /// The requests of other members, from now on.
    #[napi]
    pub fn requests(&self) -> Result<Requests> {
        Ok(Requests::new(self.0.get()?.requests()?))
    }

    #[napi]
    pub fn set_nick(&self, nick: String) -> Result<()> {
        Ok(self.0.get()?.set_nick(nick)?)
    }

    #[napi]
    pub fn set_status(&self, status: Given) -> Result<()> {
        Ok(self.0.get()?.set_status(status.0)?)
    }

    #[napi]
    pub fn join_peers(&self, peers: Vec<NodeAddress>) -> Result<Call<()>> {
        let topic = self.0.get()?.clone();
        let peers = peers.into_iter().map(EndpointAddr::try_from).collect::<Result<Vec<_>>>()?;
        Call::begin(async move { topic.join_peers(peers).await })
    }

    /// Waits for a first neighbor, for this many milliseconds at most.
    #[napi]
    pub fn joined(&self, timeout: Option<f64>) -> Result<Call<()>> {
        let topic = self.0.get()?.clone();
        let limit = timeout.map(|timeout| time("timeout", timeout)).transpose()?;
        Call::try_now(async move {
            match limit {
                Some(limit) => topic.joined_within(limit).await,
                None => topic.joined().await,
            }
        })
    }

    #[napi]
    pub fn dht_health(&self) -> Result<Call<Shown<dtt_core::DhtHealth>>> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { Ok::<_, Fault>(Shown(topic.dht_health().await)) })
    }

    #[napi]
    pub fn close(&self) -> Result<Call<()>> {
        let closing = self.0.get()?.begin_close();
        Call::try_now(async move { closing.wait().await.result() })
    }

    /// Closing does not wait for an acknowledgment, or not any longer.
    #[napi]
    pub fn end_close_wait(&self) -> Result<()> {
        self.0.get()?.end_close_wait();
        Ok(())
    }
}

fn parse_cursor(name: &'static str, cursor: &str) -> Result<u64> {
    cursor.parse().map_err(|_| Fault::argument(name, "this is no cursor of a log"))
}

fn members(members: Vec<dtt_core::Member>) -> Vec<Member> {
    members.into_iter().map(Member::from).collect()
}
