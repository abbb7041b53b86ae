//! What an operating system offers. `page/platform.rs` is the same for a browser.

pub(crate) use futures_util::stream::BoxStream as LookupStream;
pub(crate) use tokio::{net::UdpSocket, time};

/// Without UDP, a node needs a relay, and a gateway to the DHT.
pub(crate) const HAS_UDP: bool = true;
pub(crate) const HAS_FILES: bool = true;

pub(super) fn since_epoch() -> std::time::Duration {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Only a node without UDP makes HTTP requests of its own.
pub(crate) async fn http(_url: String, _body: Option<Vec<u8>>) -> Result<bytes::Bytes, String> {
    Err("this platform has no HTTP client".into())
}
