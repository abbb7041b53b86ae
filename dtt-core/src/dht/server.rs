//! A node of the DHT that serves others. It is one of the crate mainline.

use std::{
    io::ErrorKind,
    net::{Ipv4Addr, SocketAddr},
    panic::{AssertUnwindSafe, catch_unwind},
};

use mainline::async_dht::AsyncDht;

use crate::{
    base::{
        error::{Error, Result},
        ports::Ports,
        task::spawn_blocking,
    },
    config::DhtConfig,
};

/// A node that serves until this is dropped.
#[derive(Debug)]
pub(crate) struct Server {
    _node: AsyncDht,
    _port: Ports,
}

/// Starts a node, and returns its address.
pub(crate) async fn serve(config: DhtConfig) -> Result<(SocketAddr, Server)> {
    let own_config = config.clone();
    let started = spawn_blocking(move || {
        let config = own_config;
        let mut builder = mainline::Dht::builder();
        builder.server_mode().request_timeout(config.request_timeout());
        if let Some(names) = config.bootstrap() {
            builder.bootstrap(names);
        }
        if let Some(port) = config.port() {
            builder.port(port);
        }
        if let Some(address) = config.bind_address() {
            builder.bind_address(address);
        }
        start(&builder)
    });

    let started = started.await.map_err(|_| Error::Internal("starting the DHT node panicked".into()))?;
    let node = started.map_err(|error| bind_error(&config, &error))?.as_async();
    let address = node.info().await.local_addr();
    let ip = if address.ip().is_unspecified() { Ipv4Addr::LOCALHOST } else { *address.ip() };
    Ok(((ip, address.port()).into(), Server { _node: node, _port: Ports::of(&[address.into()]) }))
}

/// Names the option that has asked for what cannot be bound.
pub(super) fn bind_error(config: &DhtConfig, error: &std::io::Error) -> Error {
    let what = "the DHT socket";
    let asked = match (error.kind(), config.bind_address(), config.port()) {
        (ErrorKind::AddrNotAvailable, Some(address), _) => format!("{address} (option dht.bind_address)"),
        (ErrorKind::AddrInUse | ErrorKind::PermissionDenied, _, Some(port)) => {
            format!("UDP port {port} (option dht.port)")
        }
        _ => return Error::not_started(what, error),
    };
    Error::Bind { what, reason: format!("{asked}: {error}") }
}

/// Opens a node of the DHT. If its port is taken, mainline 8.0 returns the error or panics, as its threads happen to run.
pub(crate) fn start(builder: &mainline::DhtBuilder) -> std::io::Result<mainline::Dht> {
    catch_unwind(AssertUnwindSafe(|| builder.build())).unwrap_or_else(|_| Err(ErrorKind::AddrInUse.into()))
}
