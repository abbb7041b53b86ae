//! What an operating system offers. `page/platform.rs` is the same for a browser.

pub(crate) use futures_util::stream::BoxStream as LookupStream;
pub(crate) use tokio::{net::UdpSocket, time};

/// Without UDP, a node needs a relay, and a gateway to the DHT.
pub(crate) const HAS_UDP: bool = true;
pub(crate) const HAS_FILES: bool = true;

/// A value that needs files. A page cannot have one, so the compiler leaves out the code that uses or drops it.
pub(crate) type OnDisk<T> = T;

pub(crate) fn on_disk<T, E>(open: impl FnOnce() -> Result<T, E>) -> Result<OnDisk<T>, E> {
    open()
}

pub(super) fn since_epoch() -> std::time::Duration {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Only a node without UDP makes HTTP requests of its own.
pub(crate) async fn http(_url: String, _body: Option<Vec<u8>>) -> Result<bytes::Bytes, String> {
    Err("this platform has no HTTP client".into())
}
