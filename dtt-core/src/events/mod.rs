//! The events module.

mod member;
mod message;
mod queue;
mod subscribers;
pub use member::Member;
pub use message::Gap;
pub use message::Message;
pub use message::MessageId;
pub use message::Origin;
pub use queue::Event;
pub use queue::Events;
pub(crate) use queue::Keep;
pub(crate) use queue::Queue;
pub(crate) use subscribers::Hub;
pub(crate) use subscribers::Status;
