//! What a browser offers. Everything runs on one thread.

pub(crate) mod time;

use std::{io, net::SocketAddr, time::Duration};

use bytes::Bytes;
pub(crate) use futures_util::stream::LocalBoxStream as LookupStream;
use send_wrapper::SendWrapper;

pub(crate) const HAS_UDP: bool = false;
pub(crate) const HAS_FILES: bool = false;

pub(super) fn since_epoch() -> Duration {
    n0_future::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// A GET, or a PUT with this body. The error is for people.
pub(crate) fn http(url: String, body: Option<Vec<u8>>) -> impl Future<Output = Result<Bytes, String>> + Send {
    SendWrapper::new(async move {
        let client = reqwest::Client::new();
        let request = match body {
            Some(body) => client.put(url).body(body),
            None => client.get(url),
        };
        // A browser does not tell a page the reason.
        let response = request.send().await.or(Err("it cannot be reached"))?;
        let (status, body) = (response.status(), response.bytes().await.or(Err("its response broke off"))?);
        if status.is_success() {
            return Ok(body);
        }
        Err(format!("it answers {status}: {}", super::error::shown(&String::from_utf8_lossy(&body))))
    })
}

/// None can be opened.
pub(crate) enum UdpSocket {}

impl UdpSocket {
    pub(crate) fn from_std(_: std::net::UdpSocket) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) async fn bind<A>(_: A) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) async fn connect(&self, _: SocketAddr) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn send(&self, _: &[u8]) -> io::Result<usize> {
        match *self {}
    }

    pub(crate) async fn recv(&self, _: &mut [u8]) -> io::Result<usize> {
        match *self {}
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn try_recv_from(&self, _: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match *self {}
    }
}
