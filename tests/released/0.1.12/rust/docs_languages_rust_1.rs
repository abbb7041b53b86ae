use dtt_core::{Event, JoinOptions, Node, NodeConfig};

#[tokio::main]
async fn main() -> Result<(), dtt_core::Error> {
    let secret = std::env::var("SECRET").expect("set SECRET to a long random text");
    let node = Node::spawn(NodeConfig::default()).await?;
    let topic = node.join("my-topic", secret, JoinOptions::default()).await?;
    let mut events = topic.subscribe();
    topic.joined().await?;                                          // waits for the first neighbor
    topic.broadcast(format!("hello from {}", node.id())).await?;
    while let Some(event) = events.next().await {
        if let Event::Received(message) = event {
            println!("{}", String::from_utf8_lossy(&message.content));
        }
    }
    Ok(())
}
