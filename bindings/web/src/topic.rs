//! A topic, its queues of events, and the requests that it gets.

use std::{cell::Cell, rc::Rc};

use dtt_core::{ErrorKind, Events, HandlerLimit, HandlerPermit, Node, Protocol, RequestAnyOptions};
use futures_util::FutureExt;
use tokio::sync::Mutex;
use wasm_bindgen::prelude::*;

use crate::{
    call::Call,
    fault::Result,
    secrets::text,
    values::{self, array, bytes, content, member, message_id, object, statistics, time, whole},
};

#[wasm_bindgen]
pub struct Topic {
    pub(crate) topic: dtt_core::Topic,
    node: Node,
}

impl Topic {
    pub fn new(topic: dtt_core::Topic, node: Node) -> Self {
        Self { topic, node }
    }
}

#[wasm_bindgen]
impl Topic {
    /// What the page reads without waiting.
    pub fn snapshot(&self) -> JsValue {
        let topic = &self.topic;
        let neighbor = |peer| {
            let path = self
                .node
                .path(peer)
                .map(|it| object! { relayed: it.is_relayed, roundTrip: it.round_trip.as_secs_f64() * 1000.0 });
            object! { id: peer.to_string(), path: path }
        };
        // The page throws the error in place of the list.
        let access = match topic.access() {
            Ok(access) => object! { list: values::access_list(access) },
            Err(error) => object! { code: error.kind().name(), message: error.to_string() },
        };
        object! {
            id: data_encoding::HEXLOWER.encode(&topic.id().hash()),
            protocol: if topic.protocol() == Protocol::V1 { "v1" } else { "v2" },
            maxMessageSize: topic.max_message_size(),
            state: topic.state().map(values::state),
            neighbors: array(topic.neighbors().into_iter().map(neighbor)),
            tickets: array([false, true].into_iter().flat_map(|addresses| topic.ticket(addresses)).map(text)),
            access: access,
            stats: statistics(&topic.stats()),
        }
    }

    pub fn subscribe(&self) -> Queue {
        Queue(Rc::new(self.topic.subscribe().into()))
    }

    #[wasm_bindgen(js_name = memberChanges)]
    pub fn member_changes(&self) -> Result<Queue> {
        Ok(Queue(Rc::new(self.topic.member_changes()?.into())))
    }

    pub fn requests(&self) -> Result<Requests> {
        Ok(Requests(Rc::new((self.topic.requests()?.into(), HandlerLimit::default()))))
    }

    pub fn broadcast(&self, given: &JsValue, neighbors_only: bool) -> Result<Call> {
        let content = bytes("content", given)?;
        let sent = self.topic.send_in_order(move |topic| async move {
            match topic.protocol() {
                _ if neighbors_only => topic.broadcast_neighbors(content).await.map(|()| None),
                Protocol::V1 => topic.broadcast(content).await.map(|()| None),
                _ => topic.post(content).await.map(Some),
            }
        });
        Ok(Call::of(async move { Ok(sent.await?.map(values::sent)) }))
    }

    pub fn confirm(&self, message: &JsValue, stores: &JsValue, timeout: f64) -> Result<Call> {
        let (topic, id, limit) = (self.topic.clone(), message_id(message)?, time("timeout", timeout)?);
        let stores = usize::try_from(whole("stores", stores)?).unwrap_or(usize::MAX);
        Ok(Call::done(async move { topic.confirm(id, stores, limit).await }))
    }

    pub fn unconfirmed(&self, limit: &JsValue) -> Result<Call> {
        let (topic, limit) = (self.topic.clone(), usize::try_from(whole("limit", limit)?).unwrap_or(usize::MAX));
        Ok(Call::of(async move { Ok(array(topic.unconfirmed(limit).await?.into_iter().map(values::upload))) }))
    }

    pub fn holders(&self, message: &JsValue) -> Result<Call> {
        let (topic, id) = (self.topic.clone(), message_id(message)?);
        Ok(Call::of(async move { Ok(array(topic.holders(id).await?.into_iter().map(member))) }))
    }

    pub fn members(&self) -> Call {
        let topic = self.topic.clone();
        Call::of(async move { Ok(array(topic.members().await?.into_iter().map(member))) })
    }

    pub fn request(&self, member: &JsValue, given: &JsValue, timeout: f64) -> Result<Call> {
        let (topic, member) = (self.topic.clone(), values::id("member", member)?);
        let (request, limit) = (bytes("content", given)?, time("timeout", timeout)?);
        Ok(Call::of(async move { Ok(content(&topic.request(member, request, limit).await?)) }))
    }

    #[wasm_bindgen(js_name = requestAny)]
    pub fn request_any(&self, given: &JsValue, timeout: f64, nick: Option<String>, wait: Option<f64>) -> Result<Call> {
        let (topic, request, limit) = (self.topic.clone(), bytes("content", given)?, time("timeout", timeout)?);
        let mut options = RequestAnyOptions::default();
        if let Some(nick) = nick {
            options = options.nick(nick);
        }
        if let Some(wait) = wait {
            options = options.wait(time("wait", wait)?);
        }
        Ok(Call::of(async move {
            let response = topic.request_any_with(request, limit, options).await?;
            Ok(object! { member: response.member.to_string(), content: content(&response.content) })
        }))
    }

    #[wasm_bindgen(js_name = setNick)]
    pub fn set_nick(&self, nick: String) -> Result<()> {
        Ok(self.topic.set_nick(nick)?)
    }

    #[wasm_bindgen(js_name = setStatus)]
    pub fn set_status(&self, status: &JsValue) -> Result<()> {
        Ok(self.topic.set_status(bytes("status", status)?)?)
    }

    #[wasm_bindgen(js_name = joinPeers)]
    pub fn join_peers(&self, peers: Vec<JsValue>) -> Result<Call> {
        let (topic, peers) = (self.topic.clone(), peers.iter().map(values::address).collect::<Result<Vec<_>>>()?);
        Ok(Call::done(async move { topic.join_peers(peers).await }))
    }

    pub fn joined(&self, timeout: Option<f64>) -> Result<Call> {
        let (topic, limit) = (self.topic.clone(), timeout.map(|it| time("timeout", it)).transpose()?);
        Ok(Call::done(async move {
            match limit {
                Some(limit) => topic.joined_within(limit).await,
                None => topic.joined().await,
            }
        }))
    }

    #[wasm_bindgen(js_name = dhtHealth)]
    pub fn dht_health(&self) -> Call {
        let topic = self.topic.clone();
        Call::of(async move { Ok(statistics(&topic.dht_health().await)) })
    }

    pub fn close(&self) -> Call {
        let topic = self.topic.clone();
        Call::done(async move { topic.close().await })
    }

    #[wasm_bindgen(js_name = endCloseWait)]
    pub fn end_close_wait(&self) {
        self.topic.end_close_wait();
    }

    /// Closes without waiting for anybody, since the tab is about to go.
    pub fn leave(&self) {
        // No program is left to hear of an error.
        let _ = self.topic.close().now_or_never();
    }
}

#[wasm_bindgen]
pub struct Queue(Rc<Mutex<Events>>);

#[wasm_bindgen]
impl Queue {
    /// No events are the end.
    pub fn next(&self, most: usize) -> Call {
        let events = self.0.clone();
        Call::of(
            async move { Ok(array(events.lock().await.next_batch(most).await.into_iter().filter_map(values::event))) },
        )
    }
}

#[wasm_bindgen]
pub struct Requests(Rc<(Mutex<dtt_core::Requests>, HandlerLimit)>);

#[wasm_bindgen]
impl Requests {
    pub fn next(&self) -> Call {
        let shared = self.0.clone();
        Call::of(async move {
            let mut requests = shared.0.lock().await;
            while let Some(request) = requests.next().await {
                if let Some(permit) = shared.1.admit(&request) {
                    return Ok(Some(Request(request, Some(permit).into())));
                }
            }
            Ok(None)
        })
    }
}

#[wasm_bindgen]
pub struct Request(dtt_core::Request, Cell<Option<HandlerPermit>>);

#[wasm_bindgen]
impl Request {
    pub fn describe(&self) -> JsValue {
        object! { author: self.0.author.to_string(), content: content(&self.0.content) }
    }

    #[wasm_bindgen(js_name = isOpen)]
    pub fn is_open(&self) -> bool {
        self.0.is_open()
    }

    pub fn answer(&self, given: &JsValue) -> Result<()> {
        self.1.take();
        match self.0.answer(bytes("content", given)?) {
            Err(error) if error.kind() != ErrorKind::Closed => {
                self.refuse(Some(error.to_string()));
                Err(error.into())
            }
            _ => Ok(()),
        }
    }

    /// Without a reason, it is busy.
    pub fn refuse(&self, reason: Option<String>) {
        self.1.take();
        // It fails only if nobody waits anymore.
        let _ = reason.map_or_else(|| self.0.refuse_as_busy(), |reason| self.0.refuse(reason));
    }
}
