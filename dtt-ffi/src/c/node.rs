//! Nodes.

use std::{
    ffi::{c_char, c_int},
    hash::Hash,
    sync::Arc,
    time::{Duration, Instant},
};

use dtt_core::{Error, JoinOptions, Node, NodeConfig, Result, SyncOutcome, Topic, TopicId, parse, wire::v2};
use dtt_embed::{
    Listeners,
    call::{defer_waits, use_topic_while_pending},
    exit,
};
use zeroize::Zeroizing;

use super::{
    call,
    config::dtt_config_t,
    entry::{Outcome, answer, entry, release},
    error::dtt_error_t,
    fault::Fault,
    handle::{self, Opaque, Out},
    ids::DTT_ID_LEN,
    join_options::{Settings, dtt_join_options_t},
    stats,
    status::dtt_status_t,
    ticket,
    topic::dtt_topic_t,
};

/// A node has what topics need: an endpoint, the gossip layer and the DHT. Its topics keep it alive. When the node and
/// its last topic are freed, it closes in the background. A process that exits normally waits for that, and closes the
/// nodes that are still open, except on Windows.
#[derive(Clone)]
pub struct dtt_node_t {
    node: Node,
    listeners: Arc<Listeners>,
}

impl Opaque for dtt_node_t {
    const NAME: &'static str = "dtt_node_t";
}

/// Starts a node. `config` may be NULL for the defaults, and may be freed right after the call. The call returns when
/// the sockets are bound. The DHT and the relay connection open in the background. Free the node with dtt_node_free.
/// Any thread. The call usually takes a moment, but it has no limit: it waits until the system has opened sockets and
/// started threads. DTT_OK, DTT_INVALID_ARGUMENT, DTT_BIND, DTT_SYSTEM, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_spawn(
    config: *const dtt_config_t,
    out: *mut *mut dtt_node_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let config = handle::borrow_optional(config, "config")?;
        let identity = config.map(|config| config.held().identity());
        let config = match config {
            Some(config) => config.held().to_node_config(),
            None => NodeConfig::default(),
        };
        crate::exit::link_handler();
        let node = call::run(identity, || Node::spawn(config))??;
        out.give(dtt_node_t { node, listeners: Arc::default() });
        Ok(())
    })
}

/// Joins a topic by its name and a secret that its members share. Both may have any bytes, and are copied. `options`
/// may be NULL.
///
/// It returns once the topic is open, and the node looks for other members in the background. With
/// dtt_join_options_set_timeout_ms, it also waits for a first neighbor, and gives the topic up if none comes, as may
/// happen to a topic's first member. Next, call dtt_topic_subscribe to receive, dtt_topic_broadcast to publish, or
/// dtt_topic_wait_joined to wait for a neighbor.
///
/// Without the secret, nobody can find the topic or take part, unless the option `protocol` selects version 1. A wrong
/// secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds, which
/// dtt_node_join_ticket avoids. Version 2 refuses an empty secret: see dtt_ticket_public_topic.
///
/// Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of the
/// first call. Closing one handle closes them all. Free each with dtt_topic_free.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: an option is invalid, the topic is open with another rotation, or the log cannot be opened,
///   as when another process has it (dtt_error_is_log_locked).
/// - DTT_TIMEOUT: no neighbor came within the timeout.
/// - DTT_SYSTEM: no thread can be started, or the stored access list of a managed topic is unusable.
/// - DTT_CLOSED: the node is closed.
/// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_join(
    node: *mut dtt_node_t,
    name: *const u8,
    name_len: usize,
    secret: *const u8,
    secret_len: usize,
    options: *const dtt_join_options_t,
    out: *mut *mut dtt_topic_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let node = handle::borrow(node, "node")?;
        let place = (handle::bytes(name, name_len, "name")?, handle::bytes(secret, secret_len, "secret")?);
        let name = place.0.to_vec();
        let secret = Zeroizing::new(place.1.to_vec());
        let join = |node: Node, options| async move { node.join(name, secret, options).await };
        node.join(place, None, options, out, join)
    })
}

/// Joins a version 2 topic by a ticket (see dtt_ticket_create), whatever the option `protocol` says. If the ticket names
/// nodes, the topic dials them at once and also looks in the DHT. Otherwise like dtt_node_join. It can also return
/// DTT_BAD_UTF8.
///
/// With an invitation, the call waits until the owner has admitted this node. It fails with DTT_REFUSED if the
/// invitation is not valid or the node was removed, and with DTT_NOT_A_MEMBER if the owner cannot be reached. Such a
/// join needs a log or the option `state_dir`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_join_ticket(
    node: *mut dtt_node_t,
    ticket: *const c_char,
    options: *const dtt_join_options_t,
    out: *mut *mut dtt_topic_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let node = handle::borrow(node, "node")?;
        let text = handle::text(ticket, "ticket")?;
        let ticket = ticket::read(ticket)?;
        let topic_id = *v2::TopicKeys::new(ticket.root().clone(), None).topic_id();
        let join = |node: Node, options| async move { node.join_ticket(&ticket, options).await };
        node.join(text, Some(topic_id), options, out, join)
    })
}

/// Joins a topic of protocol version 1 by its id (DTT_ID_LEN bytes), whatever the option `protocol` says. Otherwise like
/// dtt_node_join.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_join_id(
    node: *mut dtt_node_t,
    id: *const u8,
    id_len: usize,
    secret: *const u8,
    secret_len: usize,
    options: *const dtt_join_options_t,
    out: *mut *mut dtt_topic_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let node = handle::borrow(node, "node")?;
        let id = TopicId::from_hash(&handle::array(id, id_len, "id")?);
        let place = (id.hash(), handle::bytes(secret, secret_len, "secret")?);
        let secret = Zeroizing::new(place.1.to_vec());
        let join = move |node: Node, options| async move { node.join_id(id, secret, options).await };
        node.join(place, None, options, out, join)
    })
}

impl dtt_node_t {
    /// Calls a function with the node on the library's threads. `arguments` are those that a repeated call must not change.
    fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        arguments: impl Hash,
        run: impl FnOnce(Node) -> F + Send + 'static,
    ) -> Outcome<T> {
        let node = self.node.clone();
        call::run((self.node.id(), arguments), || run(node))
    }

    /// Like [`Self::run`], for a sync. It keeps all topics open, so no destructor may wait for a rotation until it has returned.
    fn sync<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        sync: impl FnOnce(Node) -> F + Send + 'static,
    ) -> Outcome<T> {
        let _deferring = defer_waits();
        let rotations = self.listeners.holders().use_rotations();
        let found = self.run((), sync);
        if found.as_ref().is_err_and(|fault| fault.status == dtt_status_t::DTT_EMPTY) {
            use_topic_while_pending(|| rotations);
        }
        Ok(found??)
    }

    fn close(&self) -> Outcome {
        exit::unpark();
        // Peers that were not told in time notice it by their own time-outs.
        let closed = self.node.begin_close().wait_blocking();
        let quiet = self.listeners.wait_for_all(Instant::now() + closed.time_left);
        closed.result()?;
        Ok(quiet?)
    }

    /// Only a ticket gives a `topic_id`: a secret is stretched first, and version 1 topics with different secrets can share an id.
    fn join<J: Future<Output = Result<Topic>> + Send + 'static>(
        &self,
        place: impl Hash,
        topic_id: Option<TopicId>,
        options: *const dtt_join_options_t,
        out: *mut *mut dtt_topic_t,
        join: impl FnOnce(Node, JoinOptions) -> J + Send + 'static,
    ) -> Outcome {
        let _deferring = defer_waits();
        let out = Out::new(out, "out")?;
        let Settings { engine, mut joining, handler, rotation } = match handle::borrow_optional(options, "options")? {
            Some(options) => options.options().clone(),
            None => Settings::default(),
        };

        let engine = match &rotation {
            Some(rotation) => rotation.over(engine),
            None => engine,
        };
        let rotation = rotation.map(|rotation| rotation.registration);

        // Without its id, a topic can be held only once the engine has returned it. That has to come before the wait for a neighbor.
        let neighbor_timeout = joining.timeout.take_if(|_| topic_id.is_none());
        let usage = self.listeners.holders().begin_join(topic_id, rotation);
        let weak_usage = Arc::downgrade(&usage);
        let listeners = self.listeners.clone();
        let open = move |node| async move {
            let topic = join(node, joining.over(engine)).await?;
            if let Some(usage) = weak_usage.upgrade() {
                usage.add(listeners.holders().use_topic(&topic));
            }
            if let Some(limit) = neighbor_timeout {
                topic.joined_within(limit).await?;
            }
            // A pending call drops its own reference before the handle is made.
            Ok::<_, Error>((topic, weak_usage.upgrade()))
        };

        let found = self.run(place, open);
        if found.as_ref().is_err_and(|fault| fault.status == dtt_status_t::DTT_EMPTY) {
            use_topic_while_pending(|| usage);
        }
        let (topic, usage_of_first_attempt) = found??;
        let topic = dtt_topic_t::new(topic, self.listeners.clone());
        if let Some(usage) = usage_of_first_attempt {
            usage.pass_to(&topic.usage);
        }

        handler.map(|handler| handler.serve(&topic)).transpose()?;
        out.give(topic);
        Ok(())
    }
}

/// Sends what is pending and fetches what is missing, on all topics. A topic without another member is never done. A paused or
/// suspended node is active meanwhile, and is paused or suspended again before the call returns. dtt_node_sync_report has the
/// details.
///
/// Any thread. Returns DTT_OK when that is done, or:
/// - DTT_TIMEOUT: calling again can help. `timeout_ms` (which may be DTT_FOREVER) is over, the node was paused, or the only
///   keeper has gone away meanwhile.
/// - DTT_LOST: a message or a value of this node may be lost. Only one call reports that, so publish the data again.
/// - DTT_REFUSED: a table of values is full, on this node or on all responding members.
/// - DTT_SYSTEM: a log cannot be written.
/// - DTT_CLOSED: the node or one of its topics is closed.
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_sync(
    node: *const dtt_node_t,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let after = Duration::from_millis(timeout_ms);
        let outcome = handle::borrow(node, "node")?.sync(move |node| async move { node.sync_or_fail(after).await })?;
        match outcome {
            SyncOutcome::Complete => Ok(()),
            SyncOutcome::TimedOut => Err(Error::Timeout { what: "sync", after }.into()),
            other => Err(Fault::new(dtt_status_t::DTT_TIMEOUT, format!("sync ended unfinished: {}", other.name()))),
        }
    })
}

/// Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
///
/// It returns with the outcome "complete" once the node has caught up with the responding members, and its new messages
/// and values are confirmed. That covers the broadcasts and writes that were begun before the call. Otherwise it ends
/// after `timeout_ms` (which may be DTT_FOREVER), or earlier if it cannot finish. A topic without another member is
/// never complete.
///
/// Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
/// "messages_lost", and the next can be complete without those messages. The other outcomes are "table_full",
/// "values_unconfirmed", "topic_closed" and "log_failed", and later versions may add more. Free `outcome` with
/// dtt_string_free.
///
/// A member that has a message only in memory can complete the call too. `keeper_answered` says whether a keeper has
/// answered on every topic, and is true even if that keeper has declined the message. So delete your own copy only
/// after dtt_topic_confirm has succeeded for one or more stores, or after a complete call with `delivery.keepers` set
/// to keepers other than this node.
/// That call covers only the messages published since the last call that was complete or reported a loss. It
/// covers messages of earlier runs only if the node has an intact log.
///
/// A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
/// reserves the last 0.5 s for that.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_CLOSED: the node is closed. An incomplete outcome is no error.
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_sync_report(
    node: *const dtt_node_t,
    timeout_ms: u64,
    outcome: *mut *mut c_char,
    keeper_answered: *mut bool,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (node, limit) = (handle::borrow(node, "node")?, Duration::from_millis(timeout_ms));
        let (outcome, keeper_answered) = (Out::new(outcome, "outcome")?, Out::new(keeper_answered, "keeper_answered")?);
        let report = node.sync(move |node| async move { node.sync_report(limit).await })?;
        outcome.give_text(report.outcome.name().to_owned());
        keeper_answered.set(report.keeper_answered);
        Ok(())
    })
}

/// Closes the node and all its topics, and tells the peers. Calls that wait for an event or for a neighbor return
/// DTT_CLOSED, and so do further calls. Events in the queues can still be received. Closing frees the node's ports.
///
/// Each topic without a log first waits until another member has acknowledged its newest message and write: see dtt_topic_close.
///
/// The call then returns when the connected peers could take notice and all callbacks and destructors have returned, but
/// after 2 s at the latest (the option close_timeout). The call also waits until the logs are closed, however long the disk takes.
/// Inside a callback it does not wait for callbacks. Closing twice is fine.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_TIMEOUT: no member has acknowledged a newest message or write, which may be lost. Or callbacks have taken too long, and no
///   further one begins. The message says which. The node is closed all the same.
/// - DTT_SYSTEM: the disk has refused the rest of a log. The node is closed all the same.
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_close(node: *mut dtt_node_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || handle::borrow(node, "node")?.close())
}

/// dtt_node_close for an event loop: see dtt_topic_close_async.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_close_async(node: *mut dtt_node_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        let node = handle::borrow(node, "node")?.clone();
        let waiting = node.node.clone();
        call::unblock(node.node.id(), move || node.close(), move || waiting.end_close_wait())
    })
}

/// dtt_topic_end_close_wait for each topic that the node has now. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_end_close_wait(
    node: *const dtt_node_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        handle::borrow(node, "node")?.node.end_close_wait();
        Ok(())
    })
}

/// Frees a node, and never waits. Its topics go on. NULL is fine. Any thread, also inside a callback. No other thread
/// may be in a call with this node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_free(node: *mut dtt_node_t) {
    release(|| drop(handle::take(node)));
}

/// Writes the node's id, which is its public key, to `id`: DTT_ID_LEN bytes. Any thread. DTT_OK, DTT_NULL,
/// DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_id(
    node: *const dtt_node_t,
    id: *mut u8,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || handle::put(id, handle::borrow(node, "node")?.node.id().as_bytes(), "id"))
}

/// The addresses at which the node can be reached, as far as it knows them now. They are relay URLs and IP addresses
/// with ports, with commas between them, as dtt_topic_join_peer takes them. Free the text with dtt_string_free. Any
/// thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_addresses(
    node: *const dtt_node_t,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, node) = (Out::new(out, "out")?, handle::borrow(node, "node")?);
        let address = node.node.addr();
        let relays = address.relay_urls().map(ToString::to_string);
        let all: Vec<String> = relays.chain(address.ip_addrs().map(ToString::to_string)).collect();
        out.give_text(all.join(","));
        Ok(())
    })
}

/// Writes the node's statistics to `values`, each at its place in dtt_node_stat_t. `count` is the number of places in
/// `values`, usually DTT_NODE_STATS. Places that this library does not know get DTT_NEVER. Any thread. The call may
/// block for a moment. DTT_OK, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_stats(
    node: *const dtt_node_t,
    values: *mut u64,
    count: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let found = handle::borrow(node, "node")?.run((), |node| async move { node.stats().await })?;
        stats::fill(values, count, &found)
    })
}

/// dtt_node_path: the node has no connection to the peer.
pub const DTT_PATH_NONE: c_int = 0;
/// dtt_node_path: the packets go to the peer directly.
pub const DTT_PATH_DIRECT: c_int = 1;
/// dtt_node_path: the packets go through a relay or another member.
pub const DTT_PATH_RELAYED: c_int = 2;

/// How the node reaches a peer now, such as a neighbor: DTT_PATH_DIRECT, DTT_PATH_RELAYED or DTT_PATH_NONE, and the smoothed
/// round-trip time in microseconds, which is 0 without a path. Any thread. DTT_OK, DTT_INVALID_ARGUMENT (no node's id), DTT_NULL,
/// DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_path(
    node: *const dtt_node_t,
    peer: *const u8,
    peer_len: usize,
    kind: *mut c_int,
    round_trip_us: *mut u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let node = &handle::borrow(node, "node")?.node;
        let (kind, round_trip_us) = (Out::new(kind, "kind")?, Out::new(round_trip_us, "round_trip_us")?);
        let path = node.path(parse::endpoint_id(&handle::array::<DTT_ID_LEN>(peer, peer_len, "peer")?)?);
        kind.set(path.map_or(DTT_PATH_NONE, |path| if path.is_relayed { DTT_PATH_RELAYED } else { DTT_PATH_DIRECT }));
        round_trip_us.set(path.map_or(0, |path| path.round_trip.as_micros().try_into().unwrap_or(u64::MAX)));
        Ok(())
    })
}

/// Tells the node that the network may have changed. Most systems notice by themselves; Android needs it. Any thread.
/// DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_network_changed(
    node: *const dtt_node_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || handle::borrow(node, "node")?.run((), |node| async move { node.network_changed().await }))
}

/// Pauses the node, for an application that goes to the background. Until dtt_node_resume, its topics look nothing up,
/// publish nothing, and dial nobody by themselves. Neighbors stay as long as the system lets packets through, and calls
/// of the application still work. After some minutes, newcomers do not find a paused node. Pausing twice is fine. Any
/// thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_pause(node: *const dtt_node_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || handle::borrow(node, "node")?.run((), |node| async move { node.pause().await }))
}

/// Suspends the node. Until dtt_node_resume it has no socket, sets no timer and locks no file. Handles and queues of events stay
/// valid. Broadcasts and requests wait for the node to resume, or time out. Of this call, dtt_node_pause and dtt_node_resume, the latest
/// one wins. After a signed broadcast on a version 2 topic without a log, the call waits up to 0.5 s until a neighbor has
/// the message. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_suspend(node: *const dtt_node_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || handle::borrow(node, "node")?.run((), |node| async move { node.suspend().await }))
}

/// Ends a pause or a suspension. Topics without neighbors look for one at once, records are published again, and the sockets check
/// the network as after dtt_node_network_changed. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_resume(node: *const dtt_node_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || handle::borrow(node, "node")?.run((), |node| async move { node.resume().await }))
}

/// Whether the node is paused or suspended. False if the argument is not a node. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_is_paused(node: *const dtt_node_t) -> bool {
    answer(false, || Ok(handle::borrow(node, "node")?.node.is_paused()))
}

/// Whether the node is suspended. False if the argument is not a node. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_is_suspended(node: *const dtt_node_t) -> bool {
    answer(false, || Ok(handle::borrow(node, "node")?.node.is_suspended()))
}

/// Whether the node is closed. True if the argument is not a node. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_node_is_closed(node: *const dtt_node_t) -> bool {
    answer(true, || Ok(handle::borrow(node, "node")?.node.is_closed()))
}
