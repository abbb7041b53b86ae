//! A node.

use dtt_core::{JoinOptions, TopicId, parse};
use js_sys::Array;
use wasm_bindgen::prelude::*;

use crate::{
    call::Call,
    fault::{Result, invalid},
    options,
    secrets::Schedule,
    topic::Topic,
    values::{array, bytes, field, object, statistics, time, unhex},
};

#[wasm_bindgen]
pub struct Node(dtt_core::Node);

#[wasm_bindgen(js_name = startNode)]
pub fn start_node(pairs: Vec<Array>, key: Option<Vec<u8>>, gateway: Option<String>) -> Result<Call> {
    let mut config = options::read(pairs)?.to_node_builder();
    if let Some(key) = key {
        config = config.secret_key(parse::secret_key(&key)?);
    }
    dtt_core::page::set_database(&crate::database::IndexedDb);
    gateway.iter().for_each(|url| dtt_core::gateway::set_url(url));
    Ok(Call::of(async { Ok(Node(dtt_core::Node::spawn(config.build()).await?)) }))
}

#[wasm_bindgen]
impl Node {
    /// What the page reads without waiting.
    pub fn snapshot(&self) -> JsValue {
        let (node, relays) = (&self.0, array(self.0.addr().relay_urls().map(ToString::to_string)));
        let address = object! { id: node.id().to_string(), relayUrls: relays, ipAddresses: Array::new() };
        object! { address: address, isClosed: node.is_closed(), isPaused: node.is_paused(), isSuspended: node.is_suspended() }
    }

    pub fn join(
        &self,
        place: JsValue,
        secret: JsValue,
        pairs: Vec<Array>,
        joining: &JsValue,
        status: &JsValue,
        rotation: Option<Schedule>,
    ) -> Result<Call> {
        let timeout = field(joining, "timeout").as_f64().map(|it| time("timeout", it)).transpose()?;
        let status = (!status.is_undefined()).then(|| bytes("status", status)).transpose()?;
        let options =
            timeout.into_iter().fold(JoinOptions::default().options(options::read(pairs)?), JoinOptions::timeout);
        let options = field(joining, "nick").as_string().into_iter().fold(options, JoinOptions::nick);
        let options = status.into_iter().fold(options, JoinOptions::status);
        let (node, options) =
            (self.0.clone(), rotation.into_iter().fold(options, |options, it| options.rotation(it.1)));
        Ok(Call::of(async move {
            let topic = match (field(&place, "ticket").as_string(), field(&place, "id")) {
                (Some(ticket), _) if secret.is_undefined() => node.join_ticket(&ticket.parse()?, options).await,
                (Some(_), _) => return Err(invalid("secret", "a ticket needs none")),
                (None, id) if id.is_undefined() => {
                    node.join(bytes("name", &place)?, bytes("secret", &secret)?, options).await
                }
                (None, id) => {
                    node.join_id(TopicId::from_hash(&unhex("id", &id)?), bytes("secret", &secret)?, options).await
                }
            };
            Ok(Topic::new(topic?, node))
        }))
    }

    pub fn stats(&self) -> Call {
        let node = self.0.clone();
        Call::of(async move { Ok(statistics(&node.stats().await)) })
    }

    pub fn sync(&self, timeout: f64) -> Result<Call> {
        let (node, limit) = (self.0.clone(), time("timeout", timeout)?);
        Ok(Call::of(async move { Ok(node.sync(limit).await?) }))
    }

    #[wasm_bindgen(js_name = syncReport)]
    pub fn sync_report(&self, timeout: f64) -> Result<Call> {
        let (node, limit) = (self.0.clone(), time("timeout", timeout)?);
        Ok(Call::of(async move {
            let report = node.sync_report(limit).await?;
            Ok(object! { outcome: report.outcome.name(), keeperAnswered: report.keeper_answered })
        }))
    }

    #[wasm_bindgen(js_name = networkChanged)]
    pub fn network_changed(&self) -> Call {
        self.run(async |node| node.network_changed().await)
    }

    pub fn pause(&self) -> Call {
        self.run(async |node| node.pause().await)
    }

    pub fn suspend(&self) -> Call {
        self.run(async |node| node.suspend().await)
    }

    pub fn resume(&self) -> Call {
        self.run(async |node| node.resume().await)
    }

    pub fn close(&self) -> Call {
        let node = self.0.clone();
        Call::done(async move { node.close().await })
    }

    #[wasm_bindgen(js_name = endCloseWait)]
    pub fn end_close_wait(&self) {
        self.0.end_close_wait();
    }
}

impl Node {
    fn run(&self, call: impl AsyncFnOnce(dtt_core::Node) + 'static) -> Call {
        let node = self.0.clone();
        Call::done(async {
            call(node).await;
            Ok(())
        })
    }
}
