//! Why a relay cannot be used.

/// The texts have no URL, which may hold a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It does not let the node in.
    Refused,
    /// What is wrong with its certificate.
    Untrusted(String),
    /// The innermost error.
    Unreachable(String),
}

impl Fault {
    pub(super) fn unreachable(reason: impl ToString) -> Self {
        Self::Unreachable(reason.to_string())
    }
}
