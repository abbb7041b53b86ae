//! The one rule for "confirmed". Messages and values have different acknowledgments, and each derives the same facts from them.

/// Whose receipts a call waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quorum {
    /// A keeper's, or any member's if no keeper can be had and the ticket marks none.
    Any,
    /// That of a keeper in `delivery.keepers`. Without that option, the same as `Any`.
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
    /// Members are reachable, and none of those that count would take it.
    Stranded,
}

impl State {
    pub(crate) fn is_confirmed(self) -> bool {
        matches!(self, Self::Stored | Self::StoredEarlier | Self::Delivered)
    }
}

/// What is known of a write, or of some messages. Some facts cost a visit to each link, so they are derived on demand.
pub(crate) trait Facts {
    /// Whether a keeper has ever had it on its disk.
    fn is_stored(&self) -> bool;

    /// Whether a keeper has it, and is connected now.
    fn has_connected_store(&self) -> bool;

    /// How many such keepers are known to have [separate logs](super::links::Link::has_separate_log).
    fn separate_stores(&self) -> usize;

    /// Whether a keeper that is gone may count as one store.
    fn counts_earlier_store(&self) -> bool;

    /// Whether `delivery.keepers` names keepers, and not this node.
    fn has_named_keepers(&self) -> bool;

    fn is_stored_by_named(&self) -> bool;

    /// Whether a named keeper may ever have it. That includes one that is out of reach, or cannot store now.
    fn may_be_stored_by_named(&self) -> bool;

    /// Whether this node's log holds it for a keeper that is out of reach.
    fn awaits_absent_keeper(&self) -> bool;

    /// Whether a reachable keeper would take it, or one may turn up.
    fn may_be_stored(&self) -> bool;

    /// Whether this node is no keeper, and its ticket marks one.
    fn needs_keeper(&self) -> bool;

    fn reaches_keeper(&self) -> bool;

    fn is_delivered(&self) -> bool;

    /// Whether another reachable member would take it.
    fn may_be_delivered(&self) -> bool;

    /// Whether the node reaches nobody, or only members that have nothing to confirm with, such as leaves.
    fn is_isolated(&self) -> bool;
}

pub(crate) fn judge(facts: &impl Facts, quorum: Quorum) -> State {
    let needs_named = quorum == Quorum::Named && facts.has_named_keepers();
    match quorum {
        Quorum::Keepers(1) if facts.has_connected_store() => State::Stored,
        Quorum::Keepers(1) if facts.counts_earlier_store() && facts.is_stored() => State::StoredEarlier,
        Quorum::Keepers(stores) if facts.separate_stores() >= stores => State::Stored,
        Quorum::Keepers(_) => State::Pending,

        _ if needs_named && facts.is_stored_by_named() => State::Stored,
        _ if needs_named && facts.may_be_stored_by_named() => State::Pending,
        _ if needs_named => State::Stranded,

        _ if facts.is_stored() => State::Stored,
        _ if facts.may_be_stored() => State::Pending,

        _ if facts.needs_keeper() && (!facts.reaches_keeper() || facts.awaits_absent_keeper()) => State::Pending,
        _ if facts.needs_keeper() => State::Stranded,

        _ if facts.is_delivered() => State::Delivered,
        _ if facts.is_isolated() || facts.may_be_delivered() || facts.awaits_absent_keeper() => State::Pending,
        _ => State::Stranded,
    }
}
