//! Nodes, and how they close at the end of the process.

use std::{path::PathBuf, sync::mpsc, thread, time::Duration};

use dtt_core::JoinOptions;
use dtt_embed::join_target::Joining;
use pyo3::{IntoPyObjectExt, prelude::*, types::PyDict};

use crate::{
    bytes::{buffer_or_text, text},
    call::{Call, nothing},
    config::{given_limits, node_config, optional, seconds, topic_config},
    error::Fault,
    ids::{NodeId, SecretKey},
    join_target,
    rotation::Rotation,
    runtime::{self, Engine},
    stats,
    topic::Topic,
};

/// How often the exit looks for a signal while the nodes close.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A running node, and whether its first subscribers resume from the position in a log.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct Node(Engine<dtt_core::Node>, bool);

/// Checks the options of a node.
#[pyfunction]
pub(crate) fn check_node_config(config: &Bound<'_, PyAny>) -> PyResult<()> {
    node_config(config).map(drop)
}

/// Starts a node with the options of a `NodeConfig`. `resumes` says whether a topic's first subscriber has the program's position.
#[pyfunction]
pub(crate) fn start_node(config: &Bound<'_, PyAny>, has_lasting_key: bool, resumes: bool) -> PyResult<Call> {
    let config = node_config(config)?;
    let config = if has_lasting_key { config } else { config.with_temporary_key() };
    let spawn = async { dtt_core::Node::spawn(config).await.map_err(Fault::of_start) };
    Ok(Call::begin(spawn, move |py, node| Ok(Py::new(py, Node(Engine::new(node), resumes))?.into_any()))?)
}

/// A folder's absolute path, and the id of the node that runs on it. Creates the folder and its key if they are missing.
#[pyfunction]
pub(crate) fn id_of_folder(dir: PathBuf) -> Result<(PathBuf, NodeId), Fault> {
    let (folder, key) = dtt_core::key_in_folder(&dir)?;
    Ok((folder, NodeId(key.public())))
}

/// The key in the content of a key's file, and a warning if there is one.
#[pyfunction]
pub(crate) fn parse_key_file(content: &[u8]) -> PyResult<(SecretKey, Option<&'static str>)> {
    let key = dtt_core::parse_key_file(content).map_err(pyo3::exceptions::PyValueError::new_err)?;
    let warning = dtt_core::key_warning(&key);
    Ok((SecretKey(key), warning))
}

#[pymethods]
impl Node {
    fn id(&self) -> Result<NodeId, Fault> {
        Ok(NodeId(self.0.get()?.id()))
    }

    /// The addresses at which the node can be reached, as far as it knows them now: relay URLs and socket addresses.
    fn address(&self) -> Result<(Vec<String>, Vec<String>), Fault> {
        let address = self.0.get()?.addr();
        let relays = address.relay_urls().map(|url| url.to_string()).collect();
        Ok((relays, address.ip_addrs().map(|address| address.to_string()).collect()))
    }

    /// Joins a topic by its name and secret, its id and secret, or a ticket. Returns a Topic. `shown` has the name and the status
    /// that other members see of this one, and `access` the options `access_dir` and `access_source`. `given` has the options
    /// that the call names itself, by their keys.
    #[pyo3(signature = (place, secret, timeout, config, rotation, shown, access, given))]
    #[allow(clippy::too_many_arguments, reason = "Python passes them")]
    fn join(
        &self,
        place: &Bound<'_, PyAny>,
        secret: &Bound<'_, PyAny>,
        timeout: Option<f64>,
        config: Option<Bound<'_, PyAny>>,
        rotation: Option<Bound<'_, PyAny>>,
        shown: (Option<Bound<'_, PyAny>>, Option<Bound<'_, PyAny>>),
        access: (Option<PathBuf>, Option<Bound<'_, NodeId>>),
        given: &Bound<'_, PyDict>,
    ) -> PyResult<Call> {
        let (node, place) = (self.0.get()?.clone(), join_target::place(place, secret)?);
        let mut options = JoinOptions::default().resumes(self.1).options(given_limits(given)?);
        let timeout = timeout.map(|timeout| seconds("timeout", timeout)).transpose()?;
        let (nick, status) = shown;
        let nick = nick.map(|nick| text(&nick, "nick")).transpose()?;
        let status = status.map(|status| buffer_or_text(&status, "status")).transpose()?;
        if let Some(config) = config.filter(|config| !config.is_none()) {
            options = options.config(topic_config(&config)?);
        }
        if let Some(rotation) = optional::<Rotation>(&rotation)? {
            options = options.rotation(rotation.get().handle());
        }
        let access_dir = access.0;
        let access_source = access.1.map(|source| source.get().0);
        let joining = Joining { nick, status, timeout, access_dir, access_source };
        let join = async move { place.join(&node, options, joining).await };
        Ok(Call::begin(join, |py, topic| Ok(Py::new(py, Topic::new(topic))?.into_any()))?)
    }

    /// Whether a peer is reached through a relay, and the round trip in seconds.
    fn path(&self, peer: &Bound<'_, NodeId>) -> Result<Option<(bool, f64)>, Fault> {
        Ok(self.0.get()?.path(peer.get().0).map(|path| (path.is_relayed, path.round_trip.as_secs_f64())))
    }

    /// The node's statistics, as a dictionary.
    fn stats(&self) -> Result<Call, Fault> {
        let node = self.0.get()?.clone();
        let ask = async move { Ok::<_, Fault>(node.stats().await) };
        Call::begin(ask, |py, found| Ok(stats::dict(py, &found)?.into_any().unbind()))
    }

    /// Tells the node that the network may have changed.
    fn network_changed(&self) -> Result<Call, Fault> {
        let node = self.0.get()?.clone();
        let tell = async move {
            node.network_changed().await;
            Ok::<_, Fault>(())
        };
        Call::begin(tell, nothing)
    }

    /// Pauses the node.
    fn pause(&self) -> Result<Call, Fault> {
        let node = self.0.get()?.clone();
        let rest = async move {
            node.pause().await;
            Ok::<_, Fault>(())
        };
        Call::begin(rest, nothing)
    }

    /// Suspends the node.
    fn suspend(&self) -> Result<Call, Fault> {
        let node = self.0.get()?.clone();
        let suspend = async move {
            node.suspend().await;
            Ok::<_, Fault>(())
        };
        Call::begin(suspend, nothing)
    }

    /// Sends what is pending and fetches what is missing. Returns false only if calling again can help.
    fn sync(&self, timeout: f64) -> PyResult<Call> {
        let (node, limit) = (self.0.get()?.clone(), seconds("timeout", timeout)?);
        Ok(Call::begin(async move { node.sync(limit).await }, |py, is_complete| is_complete.into_py_any(py))?)
    }

    /// Sends what is pending and fetches what is missing. Returns the outcome's name, and whether a keeper answered.
    fn sync_report(&self, timeout: f64) -> PyResult<Call> {
        let (node, limit) = (self.0.get()?.clone(), seconds("timeout", timeout)?);
        let sync = async move { node.sync_report(limit).await };
        Ok(Call::begin(sync, |py, report| (report.outcome.name(), report.keeper_answered).into_py_any(py))?)
    }

    /// Later joins save no limit in their logs. This is for the command.
    fn save_no_log_limits(&self) -> Result<(), Fault> {
        self.0.get()?.save_no_log_limits();
        Ok(())
    }

    /// Whether the node is suspended.
    fn is_suspended(&self) -> Result<bool, Fault> {
        Ok(self.0.get()?.is_suspended())
    }

    /// Ends a pause or a suspension.
    fn resume(&self) -> Result<Call, Fault> {
        let node = self.0.get()?.clone();
        let go_on = async move {
            node.resume().await;
            Ok::<_, Fault>(())
        };
        Call::begin(go_on, nothing)
    }

    /// Whether the node is paused.
    fn is_paused(&self) -> Result<bool, Fault> {
        Ok(self.0.get()?.is_paused())
    }

    /// Closes all topics and all connections.
    fn close(&self) -> Result<Call, Fault> {
        let closing = self.0.get()?.begin_close();
        Call::try_now(async move { closing.wait().await.result() }, nothing)
    }

    /// No topic waits for an acknowledgment when it closes, or not any longer.
    fn end_close_wait(&self) -> Result<(), Fault> {
        self.0.get()?.end_close_wait();
        Ok(())
    }

    /// Closes in the background. This is for a node that the program has forgotten, while something still has one of
    /// its topics.
    fn abandon(&self) -> Result<(), Fault> {
        self.0.get()?.begin_close();
        Ok(())
    }

    /// Whether it has been closed.
    fn is_closed(&self) -> Result<bool, Fault> {
        Ok(self.0.get()?.is_closed())
    }
}

/// Closes all nodes, and waits for it without the interpreter's lock. If the program has failed, no topic waits for an acknowledgment.
/// A signal handler's exception ends those waits too, and is raised once the nodes are closed.
#[pyfunction]
pub(crate) fn close_all_nodes(py: Python<'_>, has_failed: bool) -> PyResult<()> {
    runtime::not_forked()?;
    if has_failed {
        dtt_core::end_all_close_waits();
    }

    // This thread has to stay free for Python's signal handlers.
    let (running, ended) = mpsc::channel::<()>();
    let closer = thread::Builder::new().name("dtt-exit".to_owned()).spawn(move || {
        dtt_embed::signals::block();
        dtt_core::close_all_nodes();
        drop(running);
    });
    if closer.is_err() {
        py.detach(dtt_core::close_all_nodes);
        return Ok(());
    }

    py.detach(move || {
        let mut signaled = Ok(());
        while ended.recv_timeout(SIGNAL_POLL_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
            if let Some(Err(error)) = Python::try_attach(|py| py.check_signals()) {
                dtt_core::end_all_close_waits();
                signaled = Err(error);
            }
        }
        signaled
    })
}
