//! The building blocks of the option table: rows, value types and groups. The groups are declared in `config` and
//! `node/config.rs`.

pub(crate) mod bootstrap_node;
mod kind;
mod row;
mod setting;
mod text;

pub(crate) use bootstrap_node::bootstrap_node;
pub use kind::{Choice, Kind, Limits, Word};
pub use row::{Row, Scope, Section};
#[cfg(feature = "net")]
pub(crate) use setting::entries;
pub(crate) use setting::{AT_LEAST_ONE, DEFAULT, INTERVAL, Setting, WORDS, choices, joined};
pub(super) use text::number_before;
pub use text::{parse_size, parse_time, show_size, show_time};

use crate::base::error::Result;

/// A group of options, whose keys are those of the table.
pub(crate) trait Group {
    /// Its part of the table.
    fn rows() -> Vec<Row>
    where
        Self: Sized;

    /// Sets an option; none if it is another group's. The error is what follows the key and a colon.
    fn set(&mut self, key: &str, text: &str) -> Option<Result<(), String>>;

    /// An option as text; none if it is another group's, or this group is switched off.
    fn get(&self, key: &str) -> Option<String>;

    /// Checks each option against its limits.
    fn check(&self) -> Result<()>;
}
