//! The native half of the Python package `dtt`. Programs use `python/dtt/`, which uses this.
//!
//! There is one rule: **no thread of the engine ever touches Python.** Such a thread would wait for the interpreter's
//! lock while it holds locks that others need, and the end of the interpreter would stop it in the middle of Rust code.
//! So the engine puts its messages into a `mailbox`: a queue is no longer empty, a call is done, there is a line for
//! the log or a question to a rotation. Threads of Python empty the mailbox. They stop when the interpreter begins to
//! end.

mod bytes;
mod call;
mod config;
mod diagnosis;
mod error;
mod event;
mod files;
mod gateway;
mod ids;
mod join_target;
mod log;
mod log_limits;
mod loops;
mod mailbox;
mod member;
mod node;
mod peek;
mod process;
mod queue;
mod requests;
mod rotation;
mod runtime;
mod schedule;
mod stats;
mod testnet;
mod ticket;
mod time;
mod topic;
mod values;

use pyo3::prelude::*;

/// The native half of `dtt`. Private: its names may change with every version.
#[pymodule]
mod _dtt {
    #[pymodule_export]
    use super::call::Call;
    #[pymodule_export]
    use super::config::{
        ambiguous_options, check_option, default_topic_config, is_node_option, option_keys, parse_options, parse_time,
        show_node_options, show_option, show_topic_config, testnet_request_timeout,
    };
    #[pymodule_export]
    use super::diagnosis::diagnose;
    #[pymodule_export]
    use super::event::{HistoryEnd, KeyInUse, Lagged, Missed, NeighborDown, NeighborUp, Received, StateChanged};
    #[cfg(unix)]
    #[pymodule_export]
    use super::files::locks::{try_lock_file, unlock_file};
    #[pymodule_export]
    use super::files::{TextStream, decode_text, expand_home};
    #[pymodule_export]
    use super::gateway::Gateway;
    #[pymodule_export]
    use super::ids::{NodeId, SecretKey, TopicId};
    #[pymodule_export]
    use super::log::{count_log, set_log_level, stop_log, take_log};
    #[pymodule_export]
    use super::log_limits::saved_log_limits;
    #[pymodule_export]
    use super::loops::{LoopEnd, LoopGuard};
    #[pymodule_export]
    use super::mailbox::{stop_wakes, take_wakes};
    #[pymodule_export]
    use super::node::{Node, check_node_config, close_all_nodes, id_of_folder, parse_key_file, start_node};
    #[pymodule_export]
    use super::peek::peek;
    #[pymodule_export]
    use super::process::block_signals;
    #[pymodule_export]
    use super::queue::{Marker, Queue};
    #[pymodule_export]
    use super::requests::{Reply, Requests};
    #[pymodule_export]
    use super::rotation::{Asked, Rotation, answer_rotation, stop_rotations, take_rotations};
    #[pymodule_export]
    use super::runtime::{check_fork, unix_minute};
    #[pymodule_export]
    use super::schedule::SecretSchedule;
    #[pymodule_export]
    use super::testnet::{Testnet, start_testnet};
    #[pymodule_export]
    use super::ticket::Ticket;
    #[pymodule_export]
    use super::topic::Topic;
    #[pymodule_export]
    use super::values::Watch;

    use super::*;

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        process::claim(module.py())?;
        module.add("VERSION", env!("CARGO_PKG_VERSION"))?;
        module.add("CLOSE_LIMIT", dtt_embed::closing::CALLBACK_LIMIT.as_secs_f64())
    }
}
