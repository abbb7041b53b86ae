//! The errors of this layer.

/// Why a call failed. Each language turns this into an error of its own.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// This is the child of a process that used the engine.
    #[error("this process was forked from one that uses the library, and does not have its threads")]
    Forked,
    /// The system refused a thread, a descriptor or a handler.
    #[error("{0}")]
    System(String),
    /// The queue has a listener, so it cannot be read in another way.
    #[error("events: the queue has a callback already")]
    HasListener,
    /// The queue has a descriptor, so it takes no listener.
    #[error("events: the queue has a descriptor already, so it takes no callback")]
    HasDescriptor,
    /// The queue is closed, so it takes no listener.
    #[error("the event queue is closed, so it takes no callback; its events can still be received")]
    Closed,
    /// The thread has entered a call that is pending with another function, or with other arguments.
    #[error(
        "call: it is pending with another function or other arguments; repeat that one until it ends, or free the call"
    )]
    CallPending,
    /// A listener's call took longer than the time for closing.
    #[error("a callback has not returned in time; no further one begins")]
    ListenerRuns,
    /// No call was running when the time for closing ended, but a listener or an answerer is not released yet.
    #[error("closing ran out of time before every destructor had returned; no callback is running, and none begins")]
    NotReleased,
}

/// The result of a call of this layer.
pub type Result<T = ()> = std::result::Result<T, Error>;
