//! Nodes.

use dtt_core::{JoinOptions, parse};
use dtt_embed::Owned;
use napi::bindgen_prelude::{ClassInstance, Uint8ArraySlice};
use napi_derive::napi;

use crate::{
    address::NodeAddress,
    call::Call,
    content::Given,
    fault::{Fault, Result},
    ids::{self, hex},
    join_target::{GivenPlace, place},
    options::{OptionValue, Pairs, read, time},
    rotation::Rotation,
    stats::Shown,
    topic::Topic,
};

/// A running node.
#[napi]
pub struct Node(Owned<dtt_core::Node>);

/// How a node reaches a peer.
#[napi(object)]
pub struct PeerPath {
    /// Whether the packets go through a relay or another member, and not directly.
    pub relayed: bool,
    /// The smoothed round-trip time, in milliseconds.
    pub round_trip: f64,
}

/// The result of `Node.syncReport`.
#[napi(object)]
pub struct SyncReport {
    /// Why the call ended: "complete", "timed_out", "interrupted", "topic_closed", "keeper_lost", "table_full",
    /// "values_unconfirmed", "log_failed" or "messages_lost". Later versions may have more names.
    pub outcome: String,
    /// Whether, on every topic, another member that is a keeper answered the call's catch-up or has confirmed its messages.
    pub keeper_answered: bool,
}

/// How a topic is joined, beside its options.
#[napi(object)]
pub struct Joining {
    /// Milliseconds.
    pub timeout: Option<f64>,
    pub nick: Option<String>,
    pub access_dir: Option<String>,
    pub access_source: Option<String>,
}

/// Starts a node.
#[napi]
pub fn start_node(options: Vec<(String, OptionValue)>, key: Option<Uint8ArraySlice<'_>>) -> Result<Call<Node>> {
    let mut builder = read(options)?.to_node_builder();
    if let Some(key) = key {
        builder = builder.secret_key(parse::secret_key(&key)?);
    }
    let config = builder.build();
    config.validate()?;
    Call::begin(async move { Ok::<_, Fault>(Node(Owned::new(dtt_core::Node::spawn(config).await?))) })
}

/// Closes the nodes of a thread that exits. For the main thread, that is put off until the program's own `exit` listeners have run.
/// A thread that has failed waits for no acknowledgment.
#[napi]
pub fn close_nodes(nodes: Vec<ClassInstance<'_, Node>>, is_main_thread: bool, has_failed: bool) -> Result<()> {
    if has_failed && is_main_thread {
        dtt_core::end_all_close_waits();
    } else if has_failed {
        nodes.iter().try_for_each(|node| node.end_close_wait())?;
    }

    if is_main_thread && dtt_embed::exit::register() {
        return Ok(());
    }
    let closing = nodes.iter().map(|node| Ok(node.0.get()?.begin_close())).collect::<Result<Vec<_>>>()?;
    for node in closing {
        let closed = node.wait_blocking();
        // The engine has logged the error. But the main thread's logger gets no further turn, and there is none if only workers use dtt.
        let is_logged = !is_main_thread && dtt_embed::log::takes_warnings();
        if !is_logged && let Err(error) = closed.result() {
            dtt_embed::log::write_to_stderr(error);
        }
    }
    Ok(())
}

#[napi]
impl Node {
    #[napi(getter)]
    pub fn id(&self) -> Result<String> {
        Ok(hex(self.0.get()?.id().as_bytes()))
    }

    /// The addresses at which the node can be reached, as far as it knows them now.
    #[napi(getter, ts_return_type = "Required<NodeAddress>")]
    pub fn address(&self) -> Result<NodeAddress> {
        let address = self.0.get()?.addr();
        Ok(NodeAddress {
            id: hex(address.id.as_bytes()),
            relay_urls: Some(address.relay_urls().map(|url| url.to_string()).collect()),
            ip_addresses: Some(address.ip_addrs().map(|address| address.to_string()).collect()),
        })
    }

    /// Joins a topic.
    #[napi]
    pub fn join(
        &self,
        place: GivenPlace,
        secret: Option<Given>,
        options: Vec<(String, OptionValue)>,
        joining: Joining,
        status: Option<Given>,
        rotation: Option<&Rotation>,
    ) -> Result<Call<Topic>> {
        let (node, place) = (self.0.get()?.clone(), self::place(place, secret)?);
        let (timeout, nick) = (joining.timeout.map(|timeout| time("timeout", timeout)).transpose()?, joining.nick);
        let status = status.map(|status| status.0);
        let access_dir = joining.access_dir.map(Into::into);
        let access_source = joining.access_source.map(|member| ids::node("accessSource", &member)).transpose()?;
        let mut options = JoinOptions::default().options(read_topic(options)?);
        if let Some(rotation) = rotation {
            options = options.rotation(rotation.handle());
        }
        Call::begin(async move {
            let joining = dtt_embed::join_target::Joining { nick, status, timeout, access_dir, access_source };
            place.join(&node, options, joining).await.map(Topic::new)
        })
    }

    #[napi]
    pub fn path(&self, peer: String) -> Result<Option<PeerPath>> {
        let path = self.0.get()?.path(ids::node("peer", &peer)?);
        Ok(path.map(|path| PeerPath { relayed: path.is_relayed, round_trip: path.round_trip.as_secs_f64() * 1000.0 }))
    }

    #[napi]
    pub fn stats(&self) -> Result<Call<Shown<dtt_core::NodeStats>>> {
        let node = self.0.get()?.clone();
        Call::begin(async move { Ok::<_, Fault>(Shown(node.stats().await)) })
    }

    #[napi]
    pub fn network_changed(&self) -> Result<Call<()>> {
        let node = self.0.get()?.clone();
        Call::begin(async move {
            node.network_changed().await;
            Ok::<_, Fault>(())
        })
    }

    #[napi]
    pub fn pause(&self) -> Result<Call<()>> {
        let node = self.0.get()?.clone();
        Call::begin(async move {
            node.pause().await;
            Ok::<_, Fault>(())
        })
    }

    #[napi]
    pub fn suspend(&self) -> Result<Call<()>> {
        let node = self.0.get()?.clone();
        Call::begin(async move {
            node.suspend().await;
            Ok::<_, Fault>(())
        })
    }

    /// The timeout is in milliseconds.
    #[napi]
    pub fn sync(&self, timeout: f64) -> Result<Call<bool>> {
        let (node, limit) = (self.0.get()?.clone(), time("timeout", timeout)?);
        Call::begin(async move { node.sync(limit).await })
    }

    /// The timeout is in milliseconds.
    #[napi]
    pub fn sync_report(&self, timeout: f64) -> Result<Call<SyncReport>> {
        let (node, limit) = (self.0.get()?.clone(), time("timeout", timeout)?);
        Call::begin(async move {
            let report = node.sync_report(limit).await?;
            Ok::<_, Fault>(SyncReport {
                outcome: report.outcome.name().to_owned(),
                keeper_answered: report.keeper_answered,
            })
        })
    }

    #[napi(getter)]
    pub fn is_suspended(&self) -> Result<bool> {
        Ok(self.0.get()?.is_suspended())
    }

    #[napi]
    pub fn resume(&self) -> Result<Call<()>> {
        let node = self.0.get()?.clone();
        Call::begin(async move {
            node.resume().await;
            Ok::<_, Fault>(())
        })
    }

    #[napi(getter)]
    pub fn is_paused(&self) -> Result<bool> {
        Ok(self.0.get()?.is_paused())
    }

    #[napi(getter)]
    pub fn is_closed(&self) -> Result<bool> {
        Ok(self.0.get()?.is_closed())
    }

    /// Closes all topics and all connections.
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

/// The options of a topic. Those of a node alone are refused.
fn read_topic(options: Pairs) -> Result<dtt_core::options::Options> {
    let options = read(options)?;
    options.check_topic()?;
    Ok(options)
}
