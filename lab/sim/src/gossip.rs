//! A node's gossip layer: the engine's, or iroh-gossip's state machine alone for the rules of the peer implementation.

use std::time::Duration;

use bytes::Bytes;
use dtt_core::lab::{
    hyparview::Swarm,
    plumtree::{self, Plumtree},
};
use iroh_gossip::proto::{
    Command, Config, Event, PeerData,
    topic::{self, InEvent, OutEvent, State},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::Instant;

use crate::{network::NodeId, policy::Rules};

/// How often iroh-gossip looks for expired messages. This is rarer than its default, which would be most of the events.
const EVICT_INTERVAL: Duration = Duration::from_secs(15);

/// What happens to a gossip layer.
#[derive(Debug)]
pub(crate) enum Input {
    Iroh(InEvent<NodeId>),
    Tree(NodeId, plumtree::Message),
    TreeTimer,
}

impl From<InEvent<NodeId>> for Input {
    fn from(event: InEvent<NodeId>) -> Self {
        Self::Iroh(event)
    }
}

#[derive(Debug)]
pub(crate) enum Message {
    Iroh(topic::Message<NodeId>),
    Tree(plumtree::Message),
}

impl Message {
    pub(crate) fn arrives_from(self, from: NodeId) -> Input {
        match self {
            Self::Iroh(message) => InEvent::RecvMessage(from, message).into(),
            Self::Tree(message) => Input::Tree(from, message),
        }
    }
}

/// What a gossip layer wants.
#[derive(Debug)]
pub(crate) enum Output {
    Send(NodeId, Message),
    After(Duration, Input),
    Disconnect(NodeId),
    Emit(Emitted),
}

#[derive(Debug)]
pub(crate) enum Emitted {
    NeighborUp(NodeId),
    NeighborDown(NodeId),
    Received(NodeId, Bytes),
}

#[derive(Debug)]
pub(crate) enum Gossip {
    Dtt(Box<Dtt>),
    Peer(Box<State<NodeId, StdRng>>),
}

/// The two state machines, joined as in `gossip/driver.rs`.
#[derive(Debug)]
pub(crate) struct Dtt {
    swarm: Swarm<NodeId>,
    tree: Plumtree<NodeId>,
    wakes: Option<Duration>,
}

impl Gossip {
    pub(crate) fn new(rules: Rules, me: NodeId, seed: u64) -> Self {
        Self::with_config(rules, me, seed, Config::default())
    }

    pub(crate) fn with_config(rules: Rules, me: NodeId, seed: u64, mut config: Config) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        config.broadcast.cache_evict_interval = EVICT_INTERVAL;
        match rules {
            Rules::Dtt | Rules::DttV1 => {
                let tree = Plumtree::new(rules == Rules::Dtt, config.max_message_size);
                let swarm = Swarm::new(me, PeerData::default(), config, rng.random());
                Self::Dtt(Box::new(Dtt { swarm, tree, wakes: None }))
            }
            Rules::Peer => {
                let rng = StdRng::from_rng(&mut rng);
                Self::Peer(Box::new(State::with_rng(me, Some(PeerData::default()), config, rng)))
            }
        }
    }

    /// Hands an input to the state machine, so long after `begin`, and adds what it wants to `outputs`.
    pub(crate) fn handle(&mut self, input: Input, begin: Instant, now: Duration, outputs: &mut Vec<Output>) {
        match (self, input) {
            (Self::Dtt(dtt), input) => dtt.handle(input, begin, now, outputs),
            (Self::Peer(state), Input::Iroh(event)) => {
                outputs.extend(state.handle(event, begin + now).filter_map(output))
            }
            (Self::Peer(_), _) => unreachable!("all nodes of a run have the same rules"),
        }
    }

    /// Notes that a neighbor answers nothing. The peer implementation does not notice it.
    pub(crate) fn set_silent(&mut self, peer: NodeId) {
        if let Self::Dtt(dtt) = self {
            dtt.swarm.set_silent(&peer, true);
        }
    }
}

impl Dtt {
    fn handle(&mut self, input: Input, begin: Instant, now: Duration, outputs: &mut Vec<Output>) {
        let mut out = Vec::new();
        match input {
            Input::Iroh(InEvent::Command(Command::Broadcast(content, _))) => {
                self.tree.broadcast(now, content, &mut out)
            }
            Input::Iroh(event) => {
                for event in self.swarm.handle(event, begin + now) {
                    match event {
                        OutEvent::EmitEvent(Event::NeighborUp(peer)) => self.tree.neighbor_up(peer, &mut out),
                        OutEvent::EmitEvent(Event::NeighborDown(peer)) => self.tree.neighbor_down(peer),
                        OutEvent::ScheduleTimer(_, topic::Timer::Gossip(_)) => continue,
                        _ => {}
                    }
                    outputs.extend(output(event));
                }
            }
            Input::Tree(from, message) => self.tree.receive(now, from, message, &mut out),
            Input::TreeTimer => {
                self.wakes.take_if(|at| *at <= now);
                self.tree.handle_timeout(now, &mut out);
            }
        }
        outputs.extend(out.into_iter().map(|output| match output {
            plumtree::Output::Send(to, message) => Output::Send(to, Message::Tree(message)),
            plumtree::Output::Deliver(from, gossip) => Output::Emit(Emitted::Received(from, gossip.content)),
        }));
        if let Some(at) = self.tree.next_deadline().filter(|at| self.wakes.is_none_or(|wakes| *at < wakes)) {
            self.wakes = Some(at);
            outputs.push(Output::After(at.saturating_sub(now), Input::TreeTimer));
        }
    }
}

fn output(event: OutEvent<NodeId>) -> Option<Output> {
    Some(match event {
        OutEvent::SendMessage(to, message) => Output::Send(to, Message::Iroh(message)),
        OutEvent::ScheduleTimer(delay, timer) => Output::After(delay, InEvent::TimerExpired(timer).into()),
        OutEvent::DisconnectPeer(peer) => Output::Disconnect(peer),
        OutEvent::EmitEvent(Event::NeighborUp(peer)) => Output::Emit(Emitted::NeighborUp(peer)),
        OutEvent::EmitEvent(Event::NeighborDown(peer)) => Output::Emit(Emitted::NeighborDown(peer)),
        OutEvent::EmitEvent(Event::Received(it)) => Output::Emit(Emitted::Received(it.delivered_from, it.content)),
        OutEvent::PeerData(..) => return None,
    })
}
