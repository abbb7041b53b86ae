//! Asks the router for a port by PCP or NAT-PMP. iroh 1.4 has a client for both, but never probes for them, so it uses UPnP alone.

use std::net::SocketAddr;

use futures_util::{StreamExt, stream};

/// The external address of a local UDP port, whenever it changes. The mapping is renewed while the stream is polled, and expires afterward.
#[cfg(feature = "port-mapping")]
pub(crate) fn follow(port: u16) -> stream::BoxStream<'static, Option<SocketAddr>> {
    use std::num::NonZeroU16;

    use crate::base::time::sleep;
    use futures_util::FutureExt;

    use super::timers;

    /// The client sends each packet once. A router that gives no port after so many attempts is left alone.
    const ATTEMPTS: u32 = 4;

    let Some(port) = NonZeroU16::new(port) else { return stream::empty().boxed() };
    let client = portmapper::Client::new(portmapper::Config { enable_upnp: false, ..Default::default() });
    let mapped = client.watch_external_address();
    let changes = stream::unfold(mapped.clone(), |mut mapped| async move {
        mapped.changed().await.ok()?;
        let address = mapped.borrow_and_update().map(SocketAddr::V4);
        Some((address, mapped))
    });
    let ask = async move {
        let (mut attempts, mut has_mapped) = (0, false);
        while has_mapped || attempts < ATTEMPTS {
            if matches!(client.probe().await, Ok(Ok(router)) if router.pcp || router.nat_pmp) {
                client.update_local_port(port);
            }
            sleep(if has_mapped { timers::MAPPING_PROBE_INTERVAL } else { timers::MAPPING_RETRY_DELAY }).await;
            attempts += 1;
            has_mapped |= mapped.borrow().is_some();
        }
        None
    };
    stream::select(changes, ask.into_stream()).boxed()
}

#[cfg(not(feature = "port-mapping"))]
pub(crate) fn follow(_port: u16) -> stream::BoxStream<'static, Option<SocketAddr>> {
    stream::empty().boxed()
}

/// The port that others would dial.
pub(crate) fn ipv4_port(sockets: &[SocketAddr]) -> Option<u16> {
    sockets.iter().find(|socket| socket.is_ipv4() && !socket.ip().is_loopback()).map(SocketAddr::port)
}
