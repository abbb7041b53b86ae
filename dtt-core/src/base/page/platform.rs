//! What a browser offers. Everything runs on one thread.

pub(crate) mod time;

use std::{
    convert::Infallible,
    fmt, io,
    marker::PhantomData,
    net::SocketAddr,
    ops::{Deref, DerefMut},
    time::Duration,
};

use bytes::Bytes;
pub(crate) use futures_util::stream::LocalBoxStream as LookupStream;
use send_wrapper::SendWrapper;

pub(crate) const HAS_UDP: bool = false;
pub(crate) const HAS_FILES: bool = false;

/// It has no value.
pub(crate) struct OnDisk<T>(Infallible, PhantomData<T>);

pub(crate) fn on_disk<T, E: From<io::Error>>(_open: impl FnOnce() -> Result<T, E>) -> Result<OnDisk<T>, E> {
    Err(io::Error::from(io::ErrorKind::Unsupported).into())
}

impl<T> Deref for OnDisk<T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        match self.0 {}
    }
}

impl<T> DerefMut for OnDisk<T> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut T {
        match self.0 {}
    }
}

impl<T> fmt::Debug for OnDisk<T> {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {}
    }
}

pub(super) fn since_epoch() -> Duration {
    n0_future::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// A GET of the gateway, or a PUT with this body. The error is for people.
pub(crate) fn http(url: String, body: Option<Vec<u8>>) -> impl Future<Output = Result<Bytes, String>> + Send {
    SendWrapper::new(async move {
        let client = reqwest::Client::new();
        let request = match body {
            Some(body) => client.put(url).body(body),
            None => client.get(url),
        };
        // A browser does not tell the reason. `bindings/web/lib/network.ts` finds out what it can, and appends that to this text.
        let response = request.send().await.or(Err("it cannot be reached"))?;

        let header = |name| response.headers().get(name).and_then(|it| it.to_str().ok()).unwrap_or_default().to_owned();
        let status = response.status();
        let kind = header("content-type");
        let body = response.bytes().await.or(Err("its response broke off"))?;

        if !status.is_success() {
            let text =
                Some(String::from_utf8_lossy(&body)).filter(|it| kind.starts_with("text/plain") && !it.is_empty());
            let text = text.map(|it| format!(": {}", super::error::shown(&it))).unwrap_or_default();
            return Err(format!("it answers {status}{text}"));
        }

        // Many web servers answer any path with a page or with nothing.
        if kind == "application/octet-stream" {
            return Ok(body);
        }
        let kind = if kind.is_empty() { "no content type".into() } else { super::error::shown(&kind) };
        Err(format!("another server answers in its place, with {kind}; check the path in the URL and in the proxy"))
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
