//! A topic that has been joined.

use std::path::PathBuf;

use bytes::Bytes;
use dtt_core::{
    AccessList, EndpointAddr, KeptHistory, Member, MessageId, OpenInvitation, Protocol, Removal, Upload, parse,
};
use dtt_embed::{access, closing, request_any_options};
use pyo3::{
    IntoPyObjectExt,
    prelude::*,
    types::{IntoPyDict, PyBytes, PyDict, PyFrozenSet, PyList, PySet, PyString},
};

use crate::{
    bytes::{buffer_or_text, text},
    call::{Call, nothing},
    config::seconds,
    error::Fault,
    event::state_name,
    ids::{self, NodeId, TopicId},
    member::member,
    queue::Queue,
    requests::Requests,
    runtime::Engine,
    stats,
    ticket::Ticket,
    values::{self, Watch},
};

/// A handle to a topic.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Topic(Engine<dtt_core::Topic>);

impl Topic {
    pub(crate) fn new(topic: dtt_core::Topic) -> Self {
        Self(Engine::new(topic))
    }

    fn write(&self, key: String, content: Option<Vec<u8>>, stores: Option<usize>, timeout: f64) -> PyResult<Call> {
        let (topic, limit) = (self.0.get()?.clone(), seconds("timeout", timeout)?);
        Ok(Call::try_now(topic.write_in_order(key, content, stores, limit), nothing)?)
    }
}

#[pymethods]
impl Topic {
    /// The topic's id.
    fn id(&self) -> Result<TopicId, Fault> {
        Ok(TopicId(*self.0.get()?.id()))
    }

    /// The version of the protocol: `v1` or `v2`.
    fn protocol(&self) -> Result<&'static str, Fault> {
        Ok(match self.0.get()?.protocol() {
            Protocol::V1 => "v1",
            Protocol::V2 => "v2",
        })
    }

    /// A ticket for the topic, with or without addresses of nodes.
    fn ticket(&self, addresses: bool) -> Result<Ticket, Fault> {
        Ok(Ticket(self.0.get()?.ticket(addresses)?))
    }

    fn invite(&self, role: &Bound<'_, PyAny>, expires: f64, name: &Bound<'_, PyAny>) -> PyResult<Call> {
        let (topic, role) = (self.0.get()?.clone(), text(role, "role")?.parse().map_err(Fault::from)?);
        let (expires, name) = (seconds("expires", expires)?, optional_name(name)?);
        let invite = access::invite(topic, role, expires, name);
        Ok(Call::begin(invite, |py, invitation| Ticket(invitation).into_py_any(py))?)
    }

    /// The fields of each `dtt.OpenInvitation`.
    fn invitations(&self) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        let fields = |it: OpenInvitation| {
            (it.handle, it.role.to_string(), it.name, NodeId(it.issuer), it.expires_in.as_secs_f64())
        };
        Call::begin(async move { topic.invitations().await }, move |py, open| {
            open.into_iter().map(fields).collect::<Vec<_>>().into_py_any(py)
        })
    }

    fn cancel_invitation_by_handle(&self, handle: &Bound<'_, PyAny>) -> PyResult<Call> {
        let (topic, handle) = (self.0.get()?.clone(), text(handle, "handle")?);
        Ok(Call::begin(async move { topic.cancel_invitation_by_handle(&handle).await }, nothing)?)
    }

    fn cancel_invitation(&self, invitation: &Bound<'_, Ticket>) -> Result<Call, Fault> {
        let (topic, invitation) = (self.0.get()?.clone(), invitation.get().0.clone());
        Call::begin(async move { topic.cancel_invitation(&invitation).await }, nothing)
    }

    fn grant(&self, keys: Vec<Bound<'_, NodeId>>, role: &Bound<'_, PyAny>, name: &Bound<'_, PyAny>) -> PyResult<Call> {
        let (topic, role) = (self.0.get()?.clone(), text(role, "role")?.parse().map_err(Fault::from)?);
        let keys: Vec<_> = keys.iter().map(|key| key.get().0).collect();
        let name = optional_name(name)?;
        Ok(Call::begin(access::grant(topic, keys, role, name), nothing)?)
    }

    fn remove(&self, key: &Bound<'_, NodeId>) -> Result<Call, Fault> {
        let (topic, key) = (self.0.get()?.clone(), key.get().0);
        Call::begin(async move { topic.remove(key).await }, nothing)
    }

    fn remove_with(&self, key: &Bound<'_, NodeId>, is_stolen: bool, timeout: f64) -> PyResult<Call> {
        let (topic, key, limit) = (self.0.get()?.clone(), key.get().0, seconds("timeout", timeout)?);
        let history = if is_stolen { KeptHistory::OwnerOnly } else { KeptHistory::Reachable };
        Ok(Call::begin(async move { topic.remove_with(key, history, limit).await }, removal)?)
    }

    fn collect_history(&self, key: &Bound<'_, NodeId>, keepers: Vec<Bound<'_, NodeId>>) -> Result<Call, Fault> {
        let (topic, key) = (self.0.get()?.clone(), key.get().0);
        let keepers: Vec<_> = keepers.iter().map(|keeper| keeper.get().0).collect();
        Call::begin(async move { topic.collect_history(key, &keepers).await }, removal)
    }

    /// Whether the log has messages, and waits for an access list.
    fn lacks_access_list(&self) -> Result<bool, Fault> {
        Ok(self.0.get()?.lacks_access_list())
    }

    /// Lets this node's tickets mark it as a keeper.
    fn mark_as_keeper(&self) -> Result<(), Fault> {
        self.0.get()?.mark_as_keeper();
        Ok(())
    }

    /// Why calls wait, if the ticket marks a keeper and the node reaches none.
    fn absent_keepers(&self) -> Result<Option<String>, Fault> {
        Ok(self.0.get()?.absent_keepers())
    }

    fn access(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        access_list(py, self.0.get()?.access().map_err(Fault::from)?)
    }

    fn access_after(&self, version: u64) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.access_after(version).await }, access_list)
    }

    /// The most bytes that a message to the whole swarm carries.
    fn max_message_size(&self) -> Result<usize, Fault> {
        Ok(self.0.get()?.max_message_size())
    }

    /// The present direct neighbors.
    fn neighbors<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PySet>> {
        ids::set(py, self.0.get()?.neighbors())
    }

    /// The state of the topic, or None when it is closed.
    fn state<'py>(&self, py: Python<'py>) -> Result<Option<&Bound<'py, PyString>>, Fault> {
        Ok(self.0.get()?.state().map(|state| state_name(py, state)))
    }

    /// The topic's statistics.
    fn stats<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        stats::dict(py, &self.0.get()?.stats())
    }

    /// A queue for the caller alone.
    fn subscribe(&self) -> Result<Queue, Fault> {
        Ok(Queue::new(self.0.get()?))
    }

    /// A queue that begins after a place in the topic's log.
    fn subscribe_after(&self, cursor: u64) -> Result<Queue, Fault> {
        Queue::of_log(self.0.get()?, |topic| topic.subscribe_after(cursor))
    }

    /// A queue of what the topic's log has now, after a place.
    fn stored_after(&self, cursor: u64) -> Result<Queue, Fault> {
        Queue::of_log(self.0.get()?, |topic| topic.stored_after(cursor))
    }

    /// A queue of the log's last entries before a place, or before its end.
    #[pyo3(signature = (cursor, count))]
    fn stored_before(&self, cursor: Option<u64>, count: u64) -> Result<Queue, Fault> {
        Queue::of_log(self.0.get()?, |topic| topic.stored_before(cursor.unwrap_or(u64::MAX), count))
    }

    /// Saves the position of the topic's reader.
    #[pyo3(signature = (cursor))]
    fn commit(&self, cursor: Option<u64>) -> Result<Call, Fault> {
        Call::begin(self.0.get()?.commit(cursor), nothing)
    }

    /// The cursor after which a new subscriber of `log.reader` would begin.
    fn last_commit(&self) -> Result<u64, Fault> {
        Ok(self.0.get()?.last_commit())
    }

    /// The fields of each `dtt.Upload`.
    fn unconfirmed(&self, limit: u64) -> Result<Call, Fault> {
        let (topic, limit) = (self.0.get()?.clone(), usize::try_from(limit).unwrap_or(usize::MAX));
        Call::begin(async move { topic.unconfirmed(limit).await }, |py, uploads| {
            let fields = |it: Upload| {
                let id = (NodeId(it.id.author), it.id.session, it.id.number);
                (id, PyBytes::new(py, &it.note), it.size, it.published, it.stored)
            };
            uploads.into_iter().map(fields).collect::<Vec<_>>().into_py_any(py)
        })
    }

    /// Publishes a file, and waits until it is flushed to the log.
    fn send_file(&self, path: PathBuf, note: &Bound<'_, PyAny>) -> PyResult<Call> {
        let (topic, note) = (self.0.get()?.clone(), buffer_or_text(note, "note")?);
        Ok(Call::begin(async move { topic.send_file(path, note).await }, nothing)?)
    }

    /// The fields of `dtt.SavedFile`, or None if the content is no piece.
    fn save_piece(
        &self,
        author: &Bound<'_, NodeId>,
        is_signed: bool,
        content: &[u8],
        folder: PathBuf,
    ) -> Result<Call, Fault> {
        let (topic, author, content) = (self.0.get()?.clone(), author.get().0, Bytes::copy_from_slice(content));
        Call::begin(async move { topic.save_piece_of(author, is_signed, content, folder).await }, |py, file| {
            file.map(|it| (PyBytes::new(py, &it.note), it.size, it.saved, it.path)).into_py_any(py)
        })
    }

    /// Waits until all that is in the topic's log survives a loss of power.
    fn flush(&self) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.flush().await }, nothing)
    }

    /// Writes a consistent copy of the log's file.
    fn backup(&self, path: PathBuf) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.backup(path).await }, nothing)
    }

    /// Reads every entry of the log. Returns the counts of messages, bytes, missing and trimmed messages and values, the
    /// problems, and the count of damaged messages.
    fn check_log(&self) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.check_log().await }, |py, it| {
            (it.messages, it.bytes, it.missing, it.trimmed, it.values, it.problems, it.damaged).into_py_any(py)
        })
    }

    /// What the command has stored in the log under a name, or None.
    fn log_record(&self, name: String) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.log_record(&name).await }, |py, value| {
            value.map(|value| PyBytes::new(py, &value)).into_py_any(py)
        })
    }

    fn set_log_record(&self, name: String, value: Vec<u8>) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.set_log_record(&name, &value).await }, nothing)
    }

    fn save_log_limits(&self, text: Vec<u8>) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.save_log_limits(text).await }, nothing)
    }

    /// How many messages the log's start has deleted since the last call: under `log.keep`, and under `log.size`.
    fn take_trimmed_at_start(&self) -> Result<(u64, u64), Fault> {
        Ok(self.0.get()?.take_trimmed_at_start())
    }

    /// Writes a copy of the log into an empty file that exists.
    fn copy_log(&self, path: PathBuf) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.copy_log(path).await }, nothing)
    }

    /// Syncs this topic alone, without a time limit. Returns the outcome's name.
    fn hand_over(&self) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        let sync = async move { Ok::<_, Fault>(topic.hand_over().await) };
        Call::begin(sync, |py, report| report.outcome.name().into_py_any(py))
    }

    /// The access list that the owner has now.
    fn owner_access(&self) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.owner_access().await }, access_list)
    }

    /// Removes a key. With a version, the owner refuses if its list has another one.
    #[pyo3(signature = (key, is_stolen, version))]
    fn remove_at_version(&self, key: &Bound<'_, NodeId>, is_stolen: bool, version: Option<u64>) -> Result<Call, Fault> {
        let (topic, key) = (self.0.get()?.clone(), key.get().0);
        let history = if is_stolen { KeptHistory::OwnerOnly } else { KeptHistory::Reachable };
        Call::begin(async move { topic.remove_at_version(key, history, version).await }, nothing)
    }

    /// Deletes the topic's messages and values from its log, and closes the topic.
    fn delete_log(&self) -> Result<Call, Fault> {
        Call::begin(closing::delete_log(self.0.get()?.clone()), nothing)
    }

    /// The cursor that precedes the last `count` messages of the topic's log.
    fn cursor_before(&self, count: u64) -> Result<u64, Fault> {
        Ok(self.0.get()?.cursor_before(count)?)
    }

    /// The cursor that precedes everything that has arrived since the join.
    fn cursor_at_join(&self) -> Result<u64, Fault> {
        Ok(self.0.get()?.cursor_at_join()?)
    }

    /// Sends a message to the whole swarm. Returns the parts of its id. On a topic of version 1 it has none.
    fn broadcast(&self, content: &Bound<'_, PyAny>) -> PyResult<Call> {
        let (topic, content) = (self.0.get()?, Bytes::from(buffer_or_text(content, "content")?));
        let send = |topic: dtt_core::Topic| async move {
            match topic.protocol() {
                Protocol::V1 => topic.broadcast(content).await.map(|()| None),
                Protocol::V2 => topic.post(content).await.map(Some),
            }
        };
        let parts = |id: MessageId| (NodeId(id.author), id.session, id.number);
        Ok(Call::try_now(topic.send_in_order(send), move |py, id| id.map(parts).into_py_any(py))?)
    }

    /// Waits until so many other members have stored a message of this node, for this many seconds at most.
    fn confirm(
        &self,
        author: &Bound<'_, NodeId>,
        session: u64,
        number: u64,
        stores: usize,
        timeout: f64,
    ) -> PyResult<Call> {
        let (topic, id) = (self.0.get()?.clone(), MessageId::new(author.get().0, session, number));
        let limit = seconds("timeout", timeout)?;
        Ok(Call::begin(async move { topic.confirm(id, stores, limit).await }, nothing)?)
    }

    /// Which connected keepers have declined a message of this node, and why.
    fn declines(&self, author: &Bound<'_, NodeId>, session: u64, number: u64) -> Result<Vec<String>, Fault> {
        Ok(self.0.get()?.declines(MessageId::new(author.get().0, session, number))?)
    }

    /// The members that have a message.
    fn holders(&self, author: &Bound<'_, NodeId>, session: u64, number: u64) -> Result<Call, Fault> {
        let (topic, id) = (self.0.get()?.clone(), MessageId::new(author.get().0, session, number));
        Call::begin(async move { topic.holders(id).await }, members)
    }

    /// Sends a message to the direct neighbors only.
    fn broadcast_neighbors(&self, content: &Bound<'_, PyAny>) -> PyResult<Call> {
        let (topic, content) = (self.0.get()?, Bytes::from(buffer_or_text(content, "content")?));
        Ok(Call::try_now(
            topic.send_in_order(|topic| async move { topic.broadcast_neighbors(content).await }),
            nothing,
        )?)
    }

    /// Sets a key's value.
    fn set_value(
        &self,
        key: &Bound<'_, PyAny>,
        content: &Bound<'_, PyAny>,
        stores: Option<usize>,
        timeout: f64,
    ) -> PyResult<Call> {
        self.write(text(key, "key")?, Some(buffer_or_text(content, "content")?), stores, timeout)
    }

    /// Deletes a key's value.
    fn delete_value(&self, key: &Bound<'_, PyAny>, stores: Option<usize>, timeout: f64) -> PyResult<Call> {
        self.write(text(key, "key")?, None, stores, timeout)
    }

    /// The value that this node has for a key now, or None.
    fn value<'py>(&self, py: Python<'py>, key: &Bound<'_, PyAny>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let found = self.0.get()?.get(&text(key, "key")?).map_err(Fault::from)?;
        found.map(|found| values::value(py, &found)).transpose()
    }

    /// The values that match a filter, by key. Without a timeout, it asks no other member.
    fn values(&self, filter: &Bound<'_, PyAny>, timeout: Option<f64>) -> PyResult<Call> {
        let (topic, filter) = (self.0.get()?.clone(), text(filter, "filter")?);
        let limit = timeout.map(|timeout| seconds("timeout", timeout)).transpose()?;
        let read = async move {
            match limit {
                Some(limit) => topic.values(&filter, limit).await,
                None => topic.local_values(&filter),
            }
        };
        Ok(Call::begin(read, values::table)?)
    }

    /// Before a write, fetches the value that other members have for its key. Returns whether that has succeeded in time.
    fn prepare_write(&self, key: String, content: Option<Vec<u8>>, timeout: f64) -> PyResult<Call> {
        let (topic, limit) = (self.0.get()?.clone(), seconds("timeout", timeout)?);
        let fetch = async move { topic.prepare_write(&key, content.as_deref(), limit).await };
        Ok(Call::begin(fetch, |py, is_fetched| is_fetched.into_py_any(py))?)
    }

    /// The values that match a filter, and then their changes.
    fn watch(&self, filter: &Bound<'_, PyAny>) -> PyResult<Watch> {
        Ok(Watch::new(self.0.get()?, &text(filter, "filter")?)?)
    }

    /// Asks one member, and waits for the answer for this many seconds at most. Returns bytes.
    fn request(&self, member: &Bound<'_, NodeId>, content: &Bound<'_, PyAny>, timeout: f64) -> PyResult<Call> {
        let (topic, member) = (self.0.get()?.clone(), member.get().0);
        let (content, limit) = (buffer_or_text(content, "content")?, seconds("timeout", timeout)?);
        let ask = async move { topic.request(member, content, limit).await };
        Ok(Call::begin(ask, |py, answer| Ok(PyBytes::new(py, &answer).into_any().unbind()))?)
    }

    /// Asks any member that has a handler. Returns its id and bytes.
    fn request_any(
        &self,
        content: &Bound<'_, PyAny>,
        timeout: f64,
        nick: Option<&Bound<'_, PyAny>>,
        wait: Option<f64>,
    ) -> PyResult<Call> {
        let (topic, content, limit) =
            (self.0.get()?.clone(), buffer_or_text(content, "content")?, seconds("timeout", timeout)?);
        let nick = nick.map(|nick| text(nick, "nick")).transpose()?;
        let options = request_any_options(nick, wait.map(|wait| seconds("wait", wait)).transpose()?);
        let ask = async move { topic.request_any_with(content, limit, options).await };
        Ok(Call::begin(ask, |py, response| {
            (NodeId(response.member), PyBytes::new(py, &response.content)).into_py_any(py)
        })?)
    }

    /// The requests of other members, from now on.
    fn requests(&self) -> Result<Requests, Fault> {
        Ok(Requests::new(self.0.get()?.requests()?))
    }

    /// The members that are there now, as a list.
    fn members(&self) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        Call::begin(async move { topic.members().await }, members)
    }

    /// A queue of the members that are there, and then of the changes.
    fn member_changes(&self) -> Result<Queue, Fault> {
        Queue::of_members(self.0.get()?)
    }

    /// Sets this node's name for people.
    fn set_nick(&self, nick: &Bound<'_, PyAny>) -> PyResult<()> {
        Ok(self.0.get()?.set_nick(text(nick, "nick")?).map_err(Fault::from)?)
    }

    /// Sets what this node says of itself.
    fn set_status(&self, status: &Bound<'_, PyAny>) -> PyResult<()> {
        Ok(self.0.get()?.set_status(buffer_or_text(status, "status")?).map_err(Fault::from)?)
    }

    /// Joins peers. Each is a NodeId with relay URLs and socket addresses, both of which may be empty.
    fn join_peers(&self, peers: Vec<(Bound<'_, PyAny>, Vec<String>, Vec<String>)>) -> PyResult<Call> {
        let topic = self.0.get()?.clone();
        let peers: PyResult<Vec<_>> = peers.iter().map(|(id, relays, ips)| address(id, relays, ips)).collect();
        let peers = peers?;
        Ok(Call::begin(async move { topic.join_peers(peers).await }, nothing)?)
    }

    /// Waits for a first neighbor, for this many seconds at most.
    #[pyo3(signature = (timeout))]
    fn joined(&self, timeout: Option<f64>) -> PyResult<Call> {
        let topic = self.0.get()?.clone();
        let limit = timeout.map(|timeout| seconds("timeout", timeout)).transpose()?;
        let wait = async move {
            match limit {
                Some(limit) => topic.joined_within(limit).await,
                None => topic.joined().await,
            }
        };
        Ok(Call::try_now(wait, nothing)?)
    }

    /// The statistics of the DHT client, as a dictionary.
    fn dht_health(&self) -> Result<Call, Fault> {
        let topic = self.0.get()?.clone();
        let ask = async move { Ok::<_, Fault>(topic.dht_health().await) };
        Call::begin(ask, |py, health| Ok(stats::dict(py, &health)?.into_any().unbind()))
    }

    /// Closes the topic.
    fn close(&self) -> Result<Call, Fault> {
        let closing = self.0.get()?.begin_close();
        Call::try_now(async move { closing.wait().await.result() }, nothing)
    }

    /// Closing does not wait for an acknowledgment, or not any longer.
    fn end_close_wait(&self) -> Result<(), Fault> {
        self.0.get()?.end_close_wait();
        Ok(())
    }
}

fn members(py: Python<'_>, members: Vec<Member>) -> PyResult<Py<PyAny>> {
    let members: PyResult<Vec<_>> = members.iter().map(|about| member(py, about)).collect();
    Ok(PyList::new(py, members?)?.into_any().unbind())
}

fn address(id: &Bound<'_, PyAny>, relays: &[String], ips: &[String]) -> PyResult<EndpointAddr> {
    let mut address = EndpointAddr::new(NodeId::of(id)?);
    for relay in relays {
        address = address.with_relay_url(parse::relay_url(relay).map_err(Fault::from)?);
    }
    for ip in ips {
        address = address.with_ip_addr(parse::socket_addr(ip).map_err(Fault::from)?);
    }
    Ok(address)
}

/// The fields of `dtt.AccessList`.
fn access_list(py: Python<'_>, list: AccessList) -> PyResult<Py<PyAny>> {
    let members = list.members.into_iter().map(|(id, role)| (NodeId(id), role.to_string())).into_py_dict(py)?;
    let removed = PyFrozenSet::new(py, list.removed.into_iter().map(NodeId))?;
    let names = list.names.into_iter().map(|(id, name)| (NodeId(id), name)).into_py_dict(py)?;
    (list.version, NodeId(list.owner), members, removed, list.has_conflict, names).into_py_any(py)
}

/// The fields of `dtt.Removal`.
fn removal(py: Python<'_>, removal: Removal) -> PyResult<Py<PyAny>> {
    let unanswered = PyFrozenSet::new(py, removal.unanswered.into_iter().map(NodeId))?;
    (removal.kept, unanswered, removal.is_pending).into_py_any(py)
}

fn optional_name(name: &Bound<'_, PyAny>) -> PyResult<Option<String>> {
    Ok(if name.is_none() { None } else { Some(text(name, "name")?) })
}
