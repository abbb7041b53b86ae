//! The engine for a browser. `lib/worker.ts` calls the classes, and the page's own thread the functions that need no node.

mod call;
mod log;
mod node;
mod options;
mod secrets;
mod topic;
mod values;
