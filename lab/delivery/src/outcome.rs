//! How a program's call has ended.

use dtt_core::ErrorKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    Failed(ErrorKind),
    /// `sync` was incomplete before its time limit, and so has reported a loss.
    Loss,
    /// `sync` was incomplete, and the node was paused or stopped. Its duration does not tell a loss from a timeout.
    LossOrTimeout,
}

impl<T> From<&dtt_core::Result<T>> for Outcome {
    fn from(result: &dtt_core::Result<T>) -> Self {
        result.as_ref().map_or_else(|error| Self::Failed(error.kind()), |_| Self::Done)
    }
}
