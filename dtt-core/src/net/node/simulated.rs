//! A node's endpoint and router on a simulated host.

use std::sync::Arc;

use futures_util::{FutureExt, StreamExt};
use iroh::{SecretKey, address_lookup::AddressLookup};
use tokio_util::sync::CancellationToken;

use crate::net::{
    book::Book,
    endpoint::SharedEndpoint,
    gossip::{Acceptor, Connections, Gossip},
    host,
    simulation::Host,
};

/// As with iroh, a peer can be dialed only if its address is known.
pub(super) fn endpoint(
    host: Arc<dyn Host>,
    key: SecretKey,
    connections: Connections,
    book: Arc<Book>,
) -> SharedEndpoint {
    let address = host.listen(key.public());
    let dial = move |peer| {
        let (host, connections, addresses) = (host.clone(), connections.clone(), book.resolve(peer));
        async move {
            addresses?.next().await?.ok()?;
            host.connect(peer).await.inspect(|connection| connections.watch(&**connection))
        }
        .boxed()
    };
    SharedEndpoint::simulated(key, address, Box::new(dial))
}

/// Accepts connections until the node closes, if the node is simulated.
pub(super) fn serve(gossip: &Gossip, connections: &Connections, token: &CancellationToken) {
    let Some(host) = host::simulated() else { return };
    let acceptor = Arc::new(Acceptor { gossip: gossip.clone(), connections: connections.clone() });
    let token = token.clone();
    host::spawn(async move {
        while let Some(connection) = token.run_until_cancelled(host.accept()).await.flatten() {
            let acceptor = acceptor.clone();
            acceptor.connections.watch(&*connection);
            host::spawn(async move { acceptor.take(connection).await });
        }
        acceptor.gossip.ended().await;
        host.close();
    });
}
