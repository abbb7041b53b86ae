//! A request between two nodes on a testnet. tools/dist/check builds this program with the packed crate.

use std::time::Duration;

use dtt_core::{JoinOptions, Node, Testnet, Ticket};

#[tokio::main]
async fn main() -> Result<(), dtt_core::Error> {
    let testnet = Testnet::new()?;
    let server = Node::spawn(testnet.node_config()).await?;
    let client = Node::spawn(testnet.node_config()).await?;
    let ticket = Ticket::random();

    let options = JoinOptions::default().on_request(|request| async move {
        let _ = request.answer("pong");
    });
    let served = server.join_ticket(&ticket, options).await?;

    let topic = client.join_ticket(&ticket, JoinOptions::default()).await?;
    tokio::try_join!(topic.joined(), served.joined())?;
    let response = topic.request(server.id(), "ping", Duration::from_secs(60)).await?;
    assert_eq!(&response[..], b"pong");
    client.close().await;
    server.close().await;
    Ok(())
}
