//! A peer that is a dtt node.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use dtt_core::{Event, JoinOptions, Message, Node, NodeConfig, Topic, diagnose, options::Options};
use dtt_lab_net::key;
use iroh::EndpointAddr;

use crate::{Joined, Peer, SECRET, indices, lines, topic};

/// A request with this content is answered only after `SLOW_ANSWER`.
const SLOW: &[u8] = b"slow";
const SLOW_ANSWER: Duration = Duration::from_secs(8);

pub(crate) async fn run(peer: Peer, protocol: &str) -> Result<()> {
    let (indices, mut lines) = (indices(), lines());
    let topic = topic(&mut lines).await?;
    let mut joined = Joined::clock();
    let mut options = Options::new();
    // All other options have their defaults.
    match peer.services.as_str() {
        "public" => {}
        "none" => options.set_all("relays=disabled,address_lookups=disabled")?,
        relay => options.set_all(&format!("relays={relay},address_lookups=disabled"))?,
    }
    options.set("protocol", protocol)?;
    for option in &peer.options {
        let (key, value) = option.split_once('=').with_context(|| format!("{option:?} is not KEY=VALUE"))?;
        options.set(key, value)?;
    }
    let config = options.to_node_builder().secret_key(key(peer.index)).build();
    let node = Node::spawn(config.clone()).await?;
    let topic = node.join(topic, SECRET, JoinOptions::default()).await?;
    let mut events = topic.subscribe();
    // Version 1 has no requests.
    if let Ok(mut requests) = topic.requests() {
        tokio::spawn(async move {
            while let Some(request) = requests.next().await {
                if request.content == SLOW {
                    tokio::time::sleep(SLOW_ANSWER).await;
                }
                let _ = request.answer(request.content.clone());
            }
        });
    }
    loop {
        tokio::select! {
            event = events.next() => match event.context("the topic is closed")? {
                Event::NeighborUp(id) => {
                    joined.now();
                    println!("up {}", indices[&id]);
                }
                Event::NeighborDown(id) => println!("down {}", indices[&id]),
                Event::Received(message) => {
                    joined.now();
                    let Message { content, origin, .. } = message;
                    let origin = origin.map(|it| format!("{}/{}/{}", indices[&it.author], it.session, it.number));
                    let text = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
                    println!("heard {} {}", origin.as_deref().unwrap_or("-"), String::from_utf8_lossy(text));
                }
                Event::Missed { count, .. } => println!("missed {count}"),
                _ => {}
            },
            line = lines.next_line() => match line? {
                Some(line) if line == "leave" => break,
                Some(line) => obey(&config, &node, &topic, &line).await?,
                None => break,
            },
        }
    }
    // A scenario may end a member that is cut off, and judges by what the others have got.
    node.end_close_wait();
    let _ = node.close().await;
    Ok(())
}

async fn obey(config: &NodeConfig, node: &Node, topic: &Topic, line: &str) -> Result<()> {
    match line.split_once(' ') {
        Some(("say", text)) => topic.broadcast(text.to_owned()).await?,
        Some(("fill", rest)) => {
            let (bytes, text) = rest.split_once(' ').context("no text")?;
            let mut content = format!("{text}\n").into_bytes();
            // No two payloads are equal.
            content.resize(bytes.parse()?, b'.');
            topic.broadcast(content).await?;
        }
        Some(("request", rest)) => {
            let (index, bytes) = rest.split_once(' ').context("no size")?;
            let (member, content) = (key(index.parse()?).public(), vec![7; bytes.parse()?]);
            let begin = Instant::now();
            match topic.request(member, content.clone(), Duration::from_secs(60)).await {
                Ok(answer) if answer == content => {
                    let is_relayed = node.path(member).is_some_and(|path| path.is_relayed);
                    println!("answer {} {:.2?}", if is_relayed { "relayed" } else { "direct" }, begin.elapsed());
                }
                other => println!("answer {:?}", other.map(|answer| answer.len())),
            }
        }
        Some(("slow-request", index)) => {
            let answer = topic.request(key(index.parse()?).public(), SLOW, Duration::from_secs(60)).await;
            println!("answer {:?}", answer.map(|answer| answer.len()));
        }
        Some(("dial", rest)) => {
            let (index, address) = rest.split_once(' ').context("no address")?;
            let member = EndpointAddr::new(key(index.parse()?).public()).with_ip_addr(address.parse()?);
            topic.join_peers(vec![member]).await?;
            println!("answer dialing");
        }
        Some(("sync", seconds)) => println!("answer {}", node.sync(Duration::from_secs(seconds.parse()?)).await?),
        Some(("set", seconds)) => {
            let options = dtt_core::SetOptions::default().stores(1).timeout(Duration::from_secs(seconds.parse()?));
            println!("answer {}", topic.set_with("key", "value", options).await.is_ok());
        }
        None if line == "suspend" => {
            node.suspend().await;
            println!("answer suspended");
        }
        None if line == "resume" => {
            node.resume().await;
            println!("answer resumed");
        }
        None if line == "network-changed" => {
            node.network_changed().await;
            println!("answer told");
        }
        None if line == "served" => println!("served {}", topic.stats().payloads_served),
        None if line == "found" => println!("answer {:?}", node.stats().await.first_neighbors),
        None if line == "address" => println!("answer {:?}", node.addr()),
        None if line == "stored" => println!("answer {}", topic.stats().stores > 0),
        None if line == "why" => {
            println!("answer {:?}", topic.joined_within(Duration::from_secs(4)).await.map_err(|it| it.to_string()))
        }
        None if line == "paths" => {
            let paths = topic.neighbors().into_iter().filter_map(|neighbor| node.path(neighbor));
            let paths = paths.map(|path| (if path.is_relayed { "relayed" } else { "direct" }, path.round_trip));
            println!("answer {:?}", paths.collect::<Vec<_>>());
        }
        None if line == "doctor" => {
            let checks =
                diagnose(config).await?.into_iter().map(|it| format!("{} {:?} {}", it.name, it.works, it.detail));
            println!("answer {}", checks.collect::<Vec<_>>().join(" | "));
        }
        _ => bail!("{line:?} is no word for a peer"),
    }
    Ok(())
}
