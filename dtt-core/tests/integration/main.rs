//! The engine's tests over real sockets and files. They are one program, since each program compiles and links much of iroh again.

#[path = "../common/mod.rs"]
mod common;

mod delivery;
mod gossip;
mod losses;
mod meet;
mod own_gossip;
mod peer_cache;
mod persistence;
mod rejoin;
mod released;
mod requests;
mod same_key;
mod survive;
mod v2;
mod wire;
mod wire_v2;
