//! Simulated processes for scripted scenarios.

use std::{env, ops::Range, process::Command, sync::Arc, thread, time::Duration};

use dtt_core::{
    EndpointId, JoinOptions, Node, Request, Result, SecretKey, Testnet, Ticket, Topic, generate_secret_key,
    simulation::run_on,
};
use tokio::time::{sleep, timeout};

use crate::{
    entropy,
    machine::{Clock, Network, Process, lock},
};

/// One way.
pub(crate) const DELAY: Duration = Duration::from_millis(20);
/// No request that is answered takes this long.
pub(crate) const LONG: Duration = Duration::from_secs(120);
const SEED: &str = "DTT_SEED";

pub(crate) fn seconds(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds)
}

/// Runs the calling test in virtual time, with seed 1 or `DTT_SEED`. It gets a process of its own, since a process has one source of
/// random numbers.
pub(crate) fn simulate<S: AsyncFnOnce(World) + Send + 'static>(scenario: S) {
    simulate_seeds(1..2, scenario);
}

/// The same for each of these seeds, or of `DTT_SEED=FIRST..END`.
pub(crate) fn simulate_seeds<S: AsyncFnOnce(World) + Send + 'static>(seeds: Range<u64>, scenario: S) {
    if env::var_os("DTT_SIMULATED").is_none() {
        let path = std::any::type_name::<S>().trim_end_matches("::{{closure}}");
        let (_crate, test) = path.split_once("::").unwrap();
        let number = |text: &str| text.parse::<u64>().unwrap();
        let seeds = env::var(SEED).map_or(seeds, |text| {
            text.split_once("..")
                .map_or_else(|| number(&text)..number(&text) + 1, |(first, end)| number(first)..number(end))
        });
        assert!(!seeds.is_empty());
        let fails = |seed: &u64| {
            let mut command = Command::new(env::current_exe().unwrap());
            command.args(["--exact", test, "--nocapture"]).env("DTT_SIMULATED", "1").env(SEED, seed.to_string());
            let output = command.output().unwrap();
            let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            print!("seed {seed}:{text}");
            !text.contains("ok. 1 passed") || text.contains("panicked")
        };
        return assert_eq!(seeds.filter(fails).collect::<Vec<_>>(), [0; 0], "these values of {SEED} fail");
    }
    entropy::seed(env::var(SEED).map_or(1, |seed| seed.parse().unwrap()));
    // Some scenarios read the log themselves.
    if env::var_os("RUST_LOG").is_some() {
        crate::machine::show_logging();
    }
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let scenario = async { timeout(seconds(4.0 * 3600.0), scenario(World(Network::new(DELAY), 0))).await };
        runtime.block_on(scenario).expect("the scenario ends");
        // Nothing of a killed process may be dropped.
        std::mem::forget(runtime);
    };
    thread::spawn(run).join().unwrap();
}

/// The network, and how many machines it has.
pub(crate) struct World(Arc<Network>, usize);

/// A node in a process of its own.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) process: Arc<Process>,
    pub(crate) node: Node,
}

/// A peer's handle of a topic.
#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) peer: Peer,
    pub(crate) topic: Topic,
}

impl World {
    pub(crate) async fn peer(&mut self) -> Peer {
        self.peer_with(generate_secret_key(), 0).await
    }

    /// Its wall clock is off by `offset` seconds.
    pub(crate) async fn peer_with(&mut self, key: SecretKey, offset: i64) -> Peer {
        let clock = Arc::new(Clock::default());
        *lock(&clock.0) = offset;
        let process = Process::new(self.1, self.0.clone(), Arc::default(), clock);
        self.1 += 1;
        let config = Testnet::node_config_for(&["127.0.0.1:1".into()]).secret_key(key).build();
        Peer { node: run_on(process.clone(), Node::spawn(config)).await.unwrap(), process }
    }

    /// Another process on the newest machine.
    pub(crate) async fn restart(&mut self, key: SecretKey) -> Peer {
        self.1 -= 1;
        self.peer_with(key, 0).await
    }

    /// The network, and the number of another machine on it.
    pub(crate) fn next_machine(&mut self) -> (Arc<Network>, usize) {
        self.1 += 1;
        (self.0.clone(), self.1 - 1)
    }

    /// The bytes of all streams so far, and the number of connections.
    pub(crate) fn cost(&self) -> (usize, usize) {
        let traffic = self.0.traffic();
        (traffic.gossip + traffic.replication + traffic.presence, traffic.connections)
    }

    /// Members of a new topic.
    pub(crate) async fn swarm<const N: usize>(&mut self) -> [Member; N] {
        let mut members = vec![self.peer().await.join(&Ticket::random()).await];
        for earlier in 0..N - 1 {
            members.push(self.peer().await.meet(&members[earlier]).await);
        }
        sleep(seconds(1.0)).await;
        members.try_into().ok().unwrap()
    }
}

impl Peer {
    /// Starts a task in this process at once.
    pub(crate) fn run<F>(&self, task: F) -> impl Future<Output = F::Output> + use<F>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let task = tokio::spawn(run_on(self.process.clone(), task));
        async { task.await.unwrap() }
    }

    pub(crate) async fn join_with(&self, ticket: &Ticket, options: JoinOptions) -> Member {
        let (node, ticket) = (self.node.clone(), ticket.clone());
        let topic = self.run(async move { node.join_ticket(&ticket, options).await }).await.unwrap();
        Member { peer: self.clone(), topic }
    }

    pub(crate) async fn join(&self, ticket: &Ticket) -> Member {
        self.join_with(ticket, JoinOptions::default()).await
    }

    /// Joins the topic of another member, and waits for a neighbor.
    pub(crate) async fn meet(&self, other: &Member) -> Member {
        let member = self.join(&other.invitation()).await;
        member.topic.joined().await.unwrap();
        member
    }
}

impl Member {
    pub(crate) fn id(&self) -> EndpointId {
        self.peer.node.id()
    }

    pub(crate) fn ticket(&self) -> Ticket {
        self.topic.ticket(false).unwrap()
    }

    pub(crate) fn invitation(&self) -> Ticket {
        self.ticket().with_nodes([self.peer.node.addr()]).unwrap()
    }

    /// Its program subscribes, so the member confirms even without a log. The first subscriber is left to the scenario.
    pub(crate) fn begin_reading(&self) {
        drop(self.topic.subscribe_beside());
    }

    /// Begins at once to close the topic, or its whole node.
    pub(crate) fn close(&self, whole_node: bool) -> impl Future<Output = ()> + use<> {
        let closing = self.try_close(whole_node);
        // Many scenarios close a member on purpose although nobody has its messages, or although its disk is full.
        async move { drop(closing.await) }
    }

    /// The same, with the result.
    pub(crate) fn try_close(&self, whole_node: bool) -> impl Future<Output = dtt_core::Result<()>> + use<> {
        let (node, topic) = (self.peer.node.clone(), self.topic.clone());
        self.peer.run(async move { if whole_node { node.close().await } else { topic.close().await } })
    }

    pub(crate) async fn members(&self) -> Vec<dtt_core::Member> {
        let topic = self.topic.clone();
        self.peer.run(async move { topic.members().await }).await.unwrap()
    }

    /// Sends a request at once.
    pub(crate) fn ask(&self, member: EndpointId, content: Vec<u8>) -> impl Future<Output = Result<Vec<u8>>> + use<> {
        let topic = self.topic.clone();
        self.peer.run(async move { topic.request(member, content, LONG).await.map(Vec::from) })
    }

    /// Runs the handler in a task for each request.
    pub(crate) fn serve<F>(&self, handler: impl Fn(Request) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (mut requests, peer) = (self.topic.requests().unwrap(), self.peer.clone());
        drop(self.peer.run(async move {
            while let Some(request) = requests.next().await {
                drop(peer.run(handler(request)));
            }
        }));
    }

    /// Answers each request with its content, after this time.
    pub(crate) fn echo(&self, work: Duration) {
        self.serve(move |request| async move {
            sleep(work).await;
            let _ = request.answer(request.content.clone());
        });
    }
}
