//! The engine for a browser. It runs in a Worker, where `lib/worker.ts` calls it.

mod access;
mod call;
mod database;
mod fault;
mod log;
mod node;
mod options;
mod secrets;
mod table;
mod topic;
mod values;
