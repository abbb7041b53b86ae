//! A node's endpoint and router on a simulated host.

use std::sync::Arc;

use futures_util::{FutureExt, StreamExt};
use iroh::{SecretKey, address_lookup::AddressLookup};
use tokio_util::sync::CancellationToken;

use crate::{
    base::{simulation::Host, task},
    gossip::Gossip,
    peers::{Acceptor, Connections},
    transport::{AddressBook, SharedEndpoint},
};

/// As with iroh, a peer can be dialed only if its address is known.
pub(crate) fn endpoint(
    host: Arc<dyn Host>,
    key: SecretKey,
    connections: Connections,
    book: Arc<AddressBook>,
) -> SharedEndpoint {
    let address = host.listen(key.public());
    let dial = move |peer| {
        let host = host.clone();
        let connections = connections.clone();
        let addresses = book.resolve(peer);
        async move {
            addresses?.next().await?.ok()?;
            host.connect(peer).await.inspect(|connection| connections.watch(&**connection))
        }
        .boxed()
    };
    SharedEndpoint::simulated(key, address, Box::new(dial))
}

/// Accepts connections until the node closes, if the node is simulated.
pub(crate) fn serve(gossip: &Gossip, connections: &Connections, token: &CancellationToken) {
    let Some(host) = task::simulated() else { return };
    let acceptor = Arc::new(Acceptor { peers: gossip.peers().clone(), connections: connections.clone() });
    let own_link = gossip.peers().own_link().clone();
    host.filter_dials(Box::new(move || own_link.try_urgent_turn(None)));
    let gossip = gossip.clone();
    let token = token.clone();
    task::spawn(async move {
        while let Some(connection) = token.run_until_cancelled(host.accept()).await.flatten() {
            let acceptor = acceptor.clone();
            acceptor.connections.watch(&*connection);
            task::spawn(async move { acceptor.take(connection).await });
        }
        gossip.ended().await;
        host.close();
    });
}
