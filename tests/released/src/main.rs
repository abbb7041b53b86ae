//! The Rust programs of the last release in one program, so that there is one to link.
//!
//! usage: DTT_RELEASED=PROGRAM released ARGUMENT ...
//!
//! `make lint` looks whether these names of that release are still there:
#![doc = include_str!(concat!(env!("OUT_DIR"), "/names.md"))]

use std::process::{ExitCode, Termination};

/// Its name, and what it does.
type Program = (&'static str, fn() -> ExitCode);

include!(concat!(env!("OUT_DIR"), "/programs.rs"));

fn main() -> ExitCode {
    let name = std::env::var("DTT_RELEASED").unwrap_or_default();
    match PROGRAMS.iter().find(|(known, _)| *known == name) {
        Some((_, run)) => run(),
        None => {
            eprintln!("DTT_RELEASED: {name:?} is given, one of {:?} is needed", PROGRAMS.map(|(known, _)| known));
            ExitCode::from(2)
        }
    }
}
