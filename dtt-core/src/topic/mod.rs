//! The topic module.

mod driver;
mod handle;
pub(crate) use driver::Driver;
pub use handle::Topic;
pub(crate) use handle::WeakTopic;
pub(crate) use handle::spawn_topic;
