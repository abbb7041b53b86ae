//! Members that start at once, list each other, and ask one that is no neighbor.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use dtt_core::{JoinOptions, Node, Topic};
use tokio::time::sleep;

use super::{Place, member::options_for};
use crate::Process;

const LIMIT: Duration = Duration::from_secs(60);
/// By then, all have listed all.
const REST: Duration = Duration::from_secs(5);

/// A process: joins, lists the members until so many others are there, and then asks one that is no neighbor twice.
pub fn be_listed(arguments: &[String]) -> Result<()> {
    let [bootstrap, topic, others] = arguments else { anyhow::bail!("a listed member needs three arguments") };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(list(bootstrap, topic, others.parse()?))
}

async fn list(bootstrap: &str, topic: &str, others: usize) -> Result<()> {
    let node = Node::spawn(options_for(bootstrap)?.to_node_config()).await?;
    let topic = node.join(topic, b"hearing", JoinOptions::default()).await?;
    let mut requests = topic.requests()?;
    tokio::spawn(async move {
        while let Some(request) = requests.next().await {
            let content = request.content.clone();
            request.answer(content)?;
        }
        anyhow::Ok(())
    });
    topic.joined().await?;
    println!("joined");
    while topic.members().await?.len() < others {
        sleep(Duration::from_millis(20)).await;
    }
    println!("complete");
    sleep(REST).await;
    let (first, again) = (ask(&topic).await?, ask(&topic).await?);
    println!("asked {first} {again}");
    std::future::pending().await
}

/// How many microseconds the first member takes to answer that is no neighbor. 0 if all are neighbors.
async fn ask(topic: &Topic) -> Result<u128> {
    let neighbors = topic.neighbors();
    let far = topic.members().await?.into_iter().find(|member| !neighbors.contains(&member.id));
    let Some(far) = far else { return Ok(0) };
    let begin = Instant::now();
    topic.request(far.id, "hello", LIMIT).await?;
    Ok(begin.elapsed().as_micros())
}

/// What came of [`listing`].
#[derive(Debug, Clone, Default)]
pub struct Listing {
    /// From the last `joined` until every member has listed all others.
    pub complete: Vec<Duration>,
    /// How long a member that is no neighbor takes to answer, for the first time and again.
    pub first: Vec<Duration>,
    /// The same again.
    pub again: Vec<Duration>,
}

/// Members that start at once and list each other.
pub fn listing(program: &Path, place: Place, members: usize, rounds: usize) -> Result<Listing> {
    let mut outcome = Listing::default();
    for round in 0..rounds {
        let start = |seat| {
            let mut command = place.command(program, seat)?;
            command.args([
                "hearing",
                "listed",
                &place.bootstrap(),
                &format!("listing {round}"),
                &(members - 1).to_string(),
            ]);
            Process::start(command, format!("member {seat}"))
        };
        let mut all = (0..members).map(start).collect::<Result<Vec<_>>>()?;
        let (mut joined, mut complete, begin) = (None, None, Instant::now());
        for member in &mut all {
            for _ in 0..3 {
                ensure!(begin.elapsed() < 2 * LIMIT, "not every member has listed all");
                let line = member.line(2 * LIMIT)?.context("a member says nothing")?;
                let words: Vec<&str> = line.text.split(' ').collect();
                match words[..] {
                    ["joined"] => joined = joined.max(Some(line.at)),
                    ["complete"] => complete = complete.max(Some(line.at)),
                    ["asked", first, again] => {
                        let time = |text: &str| anyhow::Ok(Duration::from_micros(text.parse()?));
                        outcome.first.extend(Some(time(first)?).filter(|time| !time.is_zero()));
                        outcome.again.extend(Some(time(again)?).filter(|time| !time.is_zero()));
                    }
                    _ => anyhow::bail!("{}", line.text),
                }
            }
        }
        let times = joined.zip(complete).context("nobody joined")?;
        outcome.complete.push(times.1.saturating_duration_since(times.0));
    }
    Ok(outcome)
}
