//! Bugs that a run can plant, to show that the checker's exemptions do not hide them.
//!
//! They sit around the engine: in its disk and its streams (`world/bugs.rs`), or between it and the program (`program/bugs.rs`). The
//! checker cannot tell that from a bug in the engine.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// After one damaged entry, a keeper confirms messages that it has not flushed.
    DamagedLogSkipsFlush,
    /// So does a keeper whose log is full.
    FullLogSkipsFlush,
    /// A log with a small size or age offers its messages, and sends none.
    SmallLogServesNothing,
    /// In place of a timeout, `confirm` counts the keepers that are no longer connected.
    ConfirmCountsLostKeepers,
    /// A newcomer's `sync` is true as soon as it has a neighbor.
    SyncSkipsSearch,
    /// `sync` is true if the node has lost a neighbor during the call.
    SyncForgetsLostNeighbor,
    /// `values` evicts the neighbors, and does not wait for them.
    ValuesEvictsNeighbors,
    /// A live subscriber gets `Lagged` in place of each session's second message.
    LaggedReplacesMessage,
    /// After `Lagged`, a history ends before the first message that is fetched.
    LaggedEndsHistory,
    /// `commit` returns, and the position stays where it was.
    CommitSavesNothing,
    /// A reader with a position begins at the end of its log.
    ReaderStartsAtEnd,
    /// The first subscriber of a topic with a log begins at the present, as in 0.1.12.
    FirstSubscriberStartsAtPresent,
    /// `close` waits for no acknowledgment, and succeeds, as in 0.1.12.
    CloseSkipsWait,
}

impl Bug {
    const ALL: [Self; 13] = [
        Self::DamagedLogSkipsFlush,
        Self::FullLogSkipsFlush,
        Self::SmallLogServesNothing,
        Self::ConfirmCountsLostKeepers,
        Self::SyncSkipsSearch,
        Self::SyncForgetsLostNeighbor,
        Self::ValuesEvictsNeighbors,
        Self::LaggedReplacesMessage,
        Self::LaggedEndsHistory,
        Self::CommitSavesNothing,
        Self::ReaderStartsAtEnd,
        Self::FirstSubscriberStartsAtPresent,
        Self::CloseSkipsWait,
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|bug| format!("{bug:?}") == name)
    }
}
