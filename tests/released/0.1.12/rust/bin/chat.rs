//! A chat: run it twice with the same topic and secret. It shows what was said before it came. The line `/send PATH` sends
//! a file of up to 1 MiB.
//!
//! usage: chat TOPIC SECRET        (with `DTT_BOOTSTRAP` set, on a testnet)

use std::process::ExitCode;

use anyhow::Result;
use dtt_core::{Event, JoinOptions, Message, Node, options::Options};
use dtt_examples::{Input, arguments, node_config};

#[tokio::main]
async fn main() -> ExitCode {
    dtt_examples::init_logging();
    dtt_examples::finish(chat().await)
}

async fn chat() -> Result<()> {
    let [name, secret] = arguments("chat TOPIC SECRET")?;

    let node = Node::spawn(node_config()).await?;
    let mut options = Options::new();
    options.set("delivery.history", "20")?;
    let topic = node.join(name, secret, JoinOptions::default().options(options)).await?;
    println!("I am {}", node.id().fmt_short());

    let mut events = topic.subscribe();
    let mut input = Input::read();
    loop {
        tokio::select! {
            event = events.next() => match event {
                Some(Event::NeighborUp(peer)) => println!("* met {}", peer.fmt_short()),
                Some(Event::NeighborDown(peer)) => println!("* lost {}", peer.fmt_short()),
                Some(Event::Received(message)) => println!("{}", shown(&message)),
                Some(Event::Missed { author, count, .. }) => println!("* {count} of {} are lost", author.fmt_short()),
                Some(Event::Lagged(Some(missed))) => println!("* too slow: {missed} events are missing"),
                Some(Event::Lagged(None)) => println!("* too slow: events are missing"),
                Some(Event::KeyInUse) => println!("* another process uses this key"),
                Some(Event::StateChanged(state)) => println!("* {state:?}"),
                Some(_) => {}
                None => break,
            },
            line = input.line() => {
                let Some(line) = line else { break };
                let content = match line.strip_prefix("/send ") {
                    Some(path) => std::fs::read(path),
                    None => Ok(line.into_bytes()),
                };
                let sent = async { anyhow::Ok(topic.broadcast(content?).await?) };
                if let Err(error) = sent.await {
                    eprintln!("not sent: {error}");
                }
            }
        }
    }
    // Upgrade step: "Rust's `close` returns a result"
    node.close().await?;
    Ok(())
}

/// A message with its author, as a line.
fn shown(message: &Message) -> String {
    let author = message.origin.map_or_else(|| "somebody".to_owned(), |origin| origin.author.fmt_short().to_string());
    let earlier = if message.replayed { ", earlier" } else { "" };
    match std::str::from_utf8(&message.content) {
        Ok(text) if text.len() < 1000 => format!("{author}{earlier}: {text}"),
        _ => format!("{author}{earlier}: a file of {} bytes", message.content.len()),
    }
}
