//! A member in the acts of `demo --acts`. It has a log, and resumes where its last process ended.
//!
//! usage: demo-member FOLDER NAME TOPIC BOOTSTRAP     (the secret is the environment variable `DTT_DEMO_SECRET`)
//!
//! It publishes each line of its input, and ends when that ends. It prints `heard NAME: TEXT` for each message of another member,
//! and one line for the result of its first search: `found` or `alone`.

use std::{path::Path, process::ExitCode, time::Duration};

use anyhow::Result;
use dtt_core::{Event, JoinOptions, LogConfig, Node, Testnet, Topic, TopicConfig, parse};
use dtt_examples::{Input, Usage, arguments};

#[tokio::main]
async fn main() -> ExitCode {
    dtt_examples::init_logging();
    dtt_examples::finish(member().await)
}

async fn member() -> Result<()> {
    let usage = "DTT_DEMO_SECRET=... demo-member FOLDER NAME TOPIC BOOTSTRAP";
    let [folder, name, topic, bootstrap] = arguments(usage)?;
    let secret = std::env::var("DTT_DEMO_SECRET").map_err(|_| Usage(usage))?;
    let bootstrap = parse::bootstrap_list(&bootstrap)?;

    let log = LogConfig::builder().path(Some("messages".into())).reader(Some("demo".into())).build();
    let config = TopicConfig::builder().dht_config(Testnet::dht_config_for(&bootstrap)).log(log).build();
    let node =
        Node::spawn(Testnet::node_config_for(&bootstrap).dir(Some(Path::new(&folder).join(&name))).build()).await?;
    let topic = node.join(topic, secret, JoinOptions::default().config(config)).await?;
    let mut events = topic.subscribe();
    println!("{}", first_search(&topic).await);

    let prefix = format!("{name}: ");
    let mut input = Input::read();
    loop {
        tokio::select! {
            line = input.line() => match line {
                Some(text) => topic.broadcast(format!("{prefix}{text}")).await?,
                None => break,
            },
            event = events.next() => match event {
                Some(Event::Received(message)) => {
                    // The demo may kill this process as soon as it has read the line, so the commit comes first.
                    topic.commit(message.cursor).await?;

                    let text = String::from_utf8_lossy(&message.content);
                    if !text.starts_with(&prefix) {
                        println!("heard {text}");
                    }
                }
                Some(_) => {}
                None => break,
            },
        }
    }

    node.close().await?;
    Ok(())
}

/// A node reads the topic's records in the DHT before it stores its own.
async fn first_search(topic: &Topic) -> &'static str {
    loop {
        let stats = topic.stats();
        if stats.first_record.is_some() || stats.first_neighbor.is_some() {
            return "found";
        }
        if stats.first_store.is_some() {
            return "alone";
        }

        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
