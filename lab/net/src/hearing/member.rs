//! One member: a process that says its name, and prints whose names it hears.

use std::{fs::File, path::Path, time::Duration};

use anyhow::{Context, Result};
use dtt_core::{Event, JoinOptions, Node, Testnet, Topic, options::Options};
use tokio::time::{MissedTickBehavior, interval};

/// Runs until it is killed. `pause`: between two messages, in milliseconds; 0 says nothing. If `LOGS` names a folder, each member writes a log there.
pub fn be_member(arguments: &[String]) -> Result<()> {
    let [bootstrap, topic, name, pause] = arguments else { anyhow::bail!("a member needs four arguments") };
    let pause = Duration::from_millis(pause.parse().context("the pause is no number")?);
    if let Ok(folder) = std::env::var("LOGS") {
        let file = File::create(Path::new(&folder).join(format!("{topic}-{name}.log")))?;
        tracing_subscriber::fmt().with_env_filter("dtt=debug").with_ansi(false).with_writer(file).init();
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(talk(bootstrap, topic, name.clone(), pause))
}

/// A node's options for this DHT.
pub(crate) fn options_for(bootstrap: &str) -> Result<Options> {
    let mut options = Options::new();
    match bootstrap {
        // In the network lab, the public names lead to its DHT, and there are no other services.
        "" => options.set_all("relays=disabled,address_lookups=disabled")?,
        list => options.extend(&Testnet::options_for(&list.split(',').map(str::to_owned).collect::<Vec<_>>())?),
    }
    Ok(options)
}

async fn talk(bootstrap: &str, topic: &str, name: String, pause: Duration) -> Result<()> {
    let node = Node::spawn(options_for(bootstrap)?.to_node_config()).await?;
    let topic = node.join(topic, b"hearing", JoinOptions::default()).await?;
    let mut events = topic.subscribe();
    if !pause.is_zero() {
        tokio::spawn(say(topic.clone(), name, pause));
    }
    topic.joined().await?;
    println!("joined");
    while let Some(event) = events.next().await {
        if let Event::Received(message) = &event {
            let number = message.origin.map(|origin| origin.number);
            let (name, from) = (String::from_utf8_lossy(&message.content), message.delivered_from.fmt_short());
            tracing::debug!(target: "dtt::lab", %name, number, replayed = message.replayed, %from, "heard");
        }
        match event {
            Event::Received(message) if !message.replayed => {
                println!("heard {}", String::from_utf8_lossy(&message.content))
            }
            Event::Received(message) => println!("replayed {}", String::from_utf8_lossy(&message.content)),
            Event::Missed { count, .. } => {
                tracing::debug!(target: "dtt::lab", ?event);
                println!("missed {count}");
            }
            Event::NeighborUp(_) | Event::NeighborDown(_) => tracing::debug!(target: "dtt::lab", ?event),
            _ => {}
        }
    }
    Ok(())
}

/// Without neighbors nobody hears it, and whoever comes a moment later does.
async fn say(topic: Topic, name: String, pause: Duration) -> dtt_core::Result<()> {
    let mut turns = interval(pause);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        turns.tick().await;
        topic.broadcast(name.clone()).await?;
    }
}
