//! The embedded DHT.

use std::sync::Mutex;

use dtt_embed::{Owned, Unpoisoned};
use napi_derive::napi;

use crate::{
    call::Call,
    fault::{Fault, Result},
};

/// A running testnet.
#[napi]
pub struct Testnet {
    bootstrap: Vec<String>,
    running: Mutex<Option<Owned<dtt_core::Testnet>>>,
}

/// Starts an embedded DHT with this many nodes, the first one at this port.
#[napi]
pub fn start_testnet(nodes: u32, port: Option<u16>) -> Result<Call<Testnet>> {
    Call::begin(async move {
        let start = move || match port {
            Some(port) => dtt_core::Testnet::with_port(nodes as usize, port),
            None => dtt_core::Testnet::with_nodes(nodes as usize),
        };
        let testnet = tokio::task::spawn_blocking(start).await.map_err(Fault::internal)??;
        let bootstrap = testnet.bootstrap().to_vec();
        Ok::<_, Fault>(Testnet { bootstrap, running: Mutex::new(Some(Owned::new(testnet))) })
    })
}

#[napi]
impl Testnet {
    /// The addresses of its nodes.
    #[napi(getter)]
    pub fn bootstrap(&self) -> Vec<String> {
        self.bootstrap.clone()
    }

    /// Ends its nodes.
    #[napi]
    pub fn close(&self) -> Result<Call<()>> {
        let running = self.running.lock().unpoisoned().take();
        Call::begin(async move { tokio::task::spawn_blocking(move || drop(running)).await.map_err(Fault::internal) })
    }
}
