//! The message store of a private topic: what was delivered, in that order, for cursors and for members who lack it.
//!
//! `disk` opens and locks files. `tables` is the database, and `file` shares it among topics. `journal` is the write-ahead log of the
//! node's own messages. `topic_log` is the store of one topic, with `recovery` (opening), `writing`, `trimming`, `reading` and `serving`.
//! `cursors` knows which positions exist, and `retention` how old they are. `begun` keeps payloads that have come in part.
//! `suspending` unlocks the file while the node is suspended.

mod begun;
mod cursors;
mod disk;
mod entry;
mod file;
mod journal;
mod reading;
mod recovery;
mod retention;
mod serving;
mod suspending;
mod tables;
#[cfg(test)]
mod tests;
mod topic_log;
mod trimming;
mod writing;

pub(in crate::net) use self::{
    entry::{Entry, Stored},
    reading::{Batch, Damaged},
    serving::Serving,
    topic_log::Log,
};
