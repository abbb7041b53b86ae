//! The one rule for "confirmed". Messages and values have different acknowledgments, and each derives the same facts from them.

/// Whose receipts a call waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quorum {
    /// A keeper's, or any member's if no keeper can be had.
    Any,
    /// The same, and that of a keeper in `delivery.keepers`.
    Named,
    Keepers(usize),
}

impl Quorum {
    pub(crate) fn of(stores: usize) -> Self {
        if stores == 0 { Self::Any } else { Self::Keepers(stores) }
    }
}

/// The state of a write, or of some messages. It is that of the message which is worst off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// The quorum has stored it. The other states rest on the absence of keepers, so the listed ones have to be tried first.
    Stored,
    /// A keeper has stored it earlier, and none is connected now.
    StoredEarlier,
    /// A member without a log has delivered it, and no reachable keeper would take it.
    Delivered,
    Pending,
    /// Members are reachable, and none would take it.
    Stranded,
}

impl State {
    pub(crate) fn is_confirmed(self) -> bool {
        matches!(self, Self::Stored | Self::StoredEarlier | Self::Delivered)
    }
}

/// What a keeper in `delivery.keepers` has said. Among several, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NamedKeeper {
    Unreachable,
    Refuses,
    MayTake,
    HasStored,
}

/// What is known of a write, or of some messages. Some facts cost a visit to each link, so they are derived on demand.
pub(crate) trait Facts {
    /// Whether a keeper has ever had it on its disk.
    fn is_stored(&self) -> bool;

    /// How many keepers have it, and are connected now.
    fn connected_stores(&self) -> usize;

    /// Whether a keeper that is gone may count as one store.
    fn counts_earlier_store(&self) -> bool;

    /// `None` if the option names nobody, or this node.
    fn named_keeper(&self) -> Option<NamedKeeper>;

    /// Whether a reachable keeper would take it, or one may turn up.
    fn may_be_stored(&self) -> bool;

    fn is_delivered(&self) -> bool;

    /// Whether another reachable member would take it.
    fn may_be_delivered(&self) -> bool;

    /// Whether the node reaches nobody, or only leaves.
    fn is_isolated(&self) -> bool;
}

pub(crate) fn judge(facts: &impl Facts, quorum: Quorum) -> State {
    let awaits_named = || matches!(facts.named_keeper(), Some(NamedKeeper::Unreachable | NamedKeeper::MayTake));
    match quorum {
        Quorum::Keepers(stores) if facts.connected_stores() >= stores => State::Stored,
        Quorum::Keepers(1) if facts.counts_earlier_store() && facts.is_stored() => State::StoredEarlier,
        Quorum::Keepers(_) => State::Pending,
        Quorum::Named if awaits_named() => State::Pending,
        _ if facts.is_stored() => State::Stored,
        _ if facts.may_be_stored() => State::Pending,
        _ if facts.is_delivered() => State::Delivered,
        _ if facts.is_isolated() || facts.may_be_delivered() => State::Pending,
        _ => State::Stranded,
    }
}
