//! Requests to a member beside streams of a raw QUIC connection: the time of one, many at once, and many bytes.

use std::{
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::Result;
use bytes::Bytes;
use dtt_core::{EndpointId, JoinOptions, Node, Testnet, Topic};
use iroh::{
    Endpoint,
    endpoint::{Connection, PortmapperConfig, presets},
};

const SMALL: usize = 100;
const ONE_BY_ONE: u32 = 2_000;
const AT_ONCE: u32 = 10_000;
const TASKS: u32 = 50;
/// 200 MB, in pieces of a MiB.
const PIECES: u32 = 200;
const PIECE: usize = 1 << 20;
const TASKS_FOR_PIECES: u32 = 4;
/// No request takes this long.
const LIMIT: Duration = Duration::from_secs(60);
const ALPN: &[u8] = b"bench";

/// The time of one question and answer, questions a second, and MB a second.
pub(crate) struct Speed {
    pub(crate) round_trip_us: f64,
    pub(crate) per_second: f64,
    pub(crate) mb_per_second: f64,
}

/// Asks for so many bytes.
#[derive(Clone)]
enum Way {
    Member(Topic, EndpointId),
    Raw(Connection),
}

impl Way {
    async fn ask(&self, wanted: usize) -> Result<()> {
        let mut question = vec![7; SMALL];
        question[..4].copy_from_slice(&(wanted as u32).to_le_bytes());
        let answer = match self {
            Self::Member(topic, member) => topic.request(*member, question, LIMIT).await?.len(),
            Self::Raw(connection) => {
                let (mut send, mut receive) = connection.open_bi().await?;
                send.write_all(&question).await?;
                send.finish()?;
                receive.read_to_end(PIECE).await?.len()
            }
        };
        anyhow::ensure!(answer == wanted, "{answer} bytes instead of {wanted}");
        Ok(())
    }
}

fn wanted(question: &[u8]) -> usize {
    question.first_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes) as usize)
}

/// Requests to a neighbor.
pub(crate) async fn members() -> Result<Speed> {
    let testnet = Testnet::new()?;
    let (a, b) = (Node::spawn(testnet.node_config()).await?, Node::spawn(testnet.node_config()).await?);
    let one = a.join("requests", b"secret", JoinOptions::default()).await?;
    let two = b.join("requests", b"secret", JoinOptions::default()).await?;
    tokio::try_join!(one.joined(), two.joined())?;
    let mut requests = two.requests()?;
    let answers = tokio::spawn(async move {
        let content = Bytes::from(vec![7; PIECE]);
        while let Some(request) = requests.next().await {
            request.answer(content.slice(..wanted(&request.content)))?;
        }
        anyhow::Ok(())
    });
    let speed = measure(Way::Member(one.clone(), b.id())).await;
    tokio::try_join!(a.close(), b.close())?;
    answers.await??;
    speed
}

/// Streams of a connection between two endpoints.
pub(crate) async fn raw() -> Result<Speed> {
    let bind = async || {
        let endpoint = Endpoint::builder(presets::Minimal)
            .portmapper_config(PortmapperConfig::Disabled)
            .clear_ip_transports()
            .bind_addr((Ipv4Addr::LOCALHOST, 0))?;
        anyhow::Ok(endpoint.alpns(vec![ALPN.to_vec()]).bind().await?)
    };
    let (one, two) = (bind().await?, bind().await?);
    let address = two.addr();
    let accepts = tokio::spawn(async move {
        let connection = two.accept().await.expect("the endpoint is open").await?;
        let content = Arc::new(vec![7; PIECE]);
        while let Ok((mut send, mut receive)) = connection.accept_bi().await {
            let content = content.clone();
            tokio::spawn(async move {
                let question = receive.read_to_end(SMALL).await?;
                send.write_all(&content[..wanted(&question)]).await?;
                send.finish()?;
                anyhow::Ok(())
            });
        }
        anyhow::Ok(())
    });
    let connection = one.connect(address, ALPN).await?;
    let speed = measure(Way::Raw(connection.clone())).await;
    connection.close(0u32.into(), b"done");
    accepts.await??;
    speed
}

async fn measure(way: Way) -> Result<Speed> {
    let mut times = Vec::new();
    for _ in 0..ONE_BY_ONE {
        let asked = Instant::now();
        way.ask(SMALL).await?;
        times.push(asked.elapsed().as_secs_f64() * 1e6);
    }
    let per_second = f64::from(AT_ONCE) / all(&way, AT_ONCE, TASKS, SMALL).await?;
    let seconds = all(&way, PIECES, TASKS_FOR_PIECES, PIECE).await?;
    let mb_per_second = f64::from(PIECES) * PIECE as f64 / 1e6 / seconds;
    Ok(Speed { round_trip_us: crate::median::median(times), per_second, mb_per_second })
}

/// Seconds for so many questions by so many tasks.
async fn all(way: &Way, questions: u32, tasks: u32, wanted: usize) -> Result<f64> {
    let (asked, start) = (Arc::new(AtomicU32::new(0)), Instant::now());
    let tasks: Vec<_> = (0..tasks)
        .map(|_| {
            let (way, asked) = (way.clone(), asked.clone());
            tokio::spawn(async move {
                while asked.fetch_add(1, Ordering::Relaxed) < questions {
                    way.ask(wanted).await?;
                }
                anyhow::Ok(())
            })
        })
        .collect();
    for task in tasks {
        task.await??;
    }
    Ok(start.elapsed().as_secs_f64())
}
