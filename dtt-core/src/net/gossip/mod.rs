//! The gossip layer of a node, which speaks the protocol of iroh-gossip 0.101.
//!
//! iroh-gossip's own `net` part runs all topics of a node in one task. It lets go of a peer on every topic when one
//! topic does, it holds up every topic when one peer reads slowly, and it overwrites events that are not taken in time.
//! Here each topic has its own task and its own streams, on connections that the topics share.
//!
//! From the wire up: `door` (how a private topic's streams begin) and `private`; `frame`; `peers` (the peer table, with `backoff`) and `channel`; `topics`
//! (which topic a stream belongs to); `exchange` (questions among members) and
//! `requesting` (those of programs, with `window`); `link` (one topic and one peer); `member` (one
//! topic, by the state machines in `crate::swarm` and `crate::plumtree`); `silence` (peers that answer nothing); `own` (all topics of a node); and `layer`,
//! which a topic runs on: this one, or iroh-gossip's own if the program brings it. `acceptor` handles peers that were killed and are
//! back, and `moves` those that lose sight of this node. Where NATs leave no direct path, members reach each other through a third one:
//! `routes`, `tunneling`, `reservation` and `forwarding`.

mod acceptor;
mod backoff;
mod channel;
mod connections;
mod door;
mod exchange;
mod forwarding;
mod frame;
mod layer;
mod link;
mod member;
mod moves;
mod neighborhood;
mod own;
mod peer_data;
mod peers;
mod predecessor;
mod private;
mod question;
mod readers;
mod requesting;
mod reservation;
mod routes;
mod silence;
mod timers;
mod topics;
mod tunneling;
mod window;

pub(in crate::net) use acceptor::Acceptor;
pub(in crate::net) use backoff::{Backoff, Need};
pub(in crate::net) use connections::{Connections, LOOK, NO_ANSWER};
pub(crate) use door::Door;
pub(in crate::net) use exchange::MAX_FRAME;
pub(crate) use layer::{Layer, TopicSender};
pub(in crate::net) use moves::follow_moves;
pub(in crate::net) use neighborhood::Neighborhood;
pub(crate) use own::Gossip;
pub(in crate::net) use peers::UnixSeconds;
pub(crate) use private::Private;
pub(in crate::net) use private::{Answer, Answers, More, Query};
pub(in crate::net) use requesting::Failure;
