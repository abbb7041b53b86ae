//! Decides when a node has caught up: every source has said what it holds, and each message that the sources named is decided.
//!
//! The sources are the neighbors and the keepers. No timer takes part, so a catch-up without a reconciled source never ends.

use std::collections::BTreeSet;

use super::{
    directory::Directory,
    index::Index,
    links::{Link, Links, Source},
    session::Session,
};
use crate::base::{
    ids::{PeerId, SessionId},
    probe,
    ranges::Ranges,
    timeline::Millis,
};

/// Which messages a catch-up waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The history of live subscribers.
    History,
    /// Everything that the node lacks.
    Everything,
}

#[derive(Debug)]
pub(super) struct CatchUp {
    scope: Scope,
    pub(super) began: Millis,
    keepers: Sources,
    others: Sources,
    /// Whether a keeper's watch has ended while the keeper was saying what it holds.
    has_interrupted_keeper: bool,
    targets: Targets,
}

#[derive(Debug, Default)]
struct Sources {
    reconciled: BTreeSet<PeerId>,
    /// Whether one of them has dropped a session that this node's log has never heard of.
    have_forgotten: bool,
}

#[derive(Debug)]
enum Targets {
    /// The first sources are reconciling.
    Unknown,
    /// Another keeper has reconciled since the targets were listed.
    Outdated,
    /// The incomplete sessions, each with its end when the sources had reconciled. Later messages do not hold the catch-up up.
    Listed(Vec<(SessionId, u64)>),
}

impl CatchUp {
    pub(super) fn new(now: Millis, scope: Scope) -> Self {
        Self {
            scope,
            began: now,
            keepers: Sources::default(),
            others: Sources::default(),
            has_interrupted_keeper: false,
            targets: Targets::Unknown,
        }
    }

    pub(super) fn source_reconciled(&mut self, peer: PeerId, source: Source) {
        let sources = if source.is_keeper { &mut self.keepers } else { &mut self.others };
        // After the first sources, a neighbor without a log adds nothing that a keeper or gossip would not bring.
        if !source.is_keeper && !matches!(self.targets, Targets::Unknown) {
            return;
        }
        sources.have_forgotten |= source.has_forgotten;
        if sources.reconciled.insert(peer) && matches!(self.targets, Targets::Listed(_)) {
            self.targets = Targets::Outdated;
        }
    }

    pub(super) fn keeper_interrupted(&mut self) {
        self.has_interrupted_keeper = true;
    }

    pub(super) fn has_keeper(&self) -> bool {
        !self.keepers.reconciled.is_empty()
    }

    /// Whether a keeper may hold messages that this node has not heard of, and no other keeper stands in for it.
    pub(super) fn is_partial(&self) -> bool {
        self.has_interrupted_keeper && !self.has_keeper()
    }

    /// Whether the sources have dropped sessions that this node's log has missed. Keepers know more than other members.
    pub(super) fn has_missed_sessions(&self) -> bool {
        if self.has_keeper() { self.keepers.have_forgotten } else { self.others.have_forgotten }
    }

    /// Whether one source has reconciled, and none is about to.
    pub(super) fn has_heard_all(&self, links: &Links, directory: &Directory) -> bool {
        let is_first_round = matches!(self.targets, Targets::Unknown);
        let is_source =
            |peer: &PeerId, link: &Link| is_first_round || link.is_keeper() || directory.get(peer).is_some();
        // A source that leaves before the targets are listed takes its offers with it.
        let counts = |peer: &PeerId| !is_first_round || links.get(peer).is_some_and(Link::is_reconciled);
        let has_source = self.keepers.reconciled.iter().chain(&self.others.reconciled).any(counts);
        has_source && !links.remote().any(|(peer, link)| link.is_connecting() && is_source(peer, link))
    }

    pub(super) fn has_ended(&mut self, index: &Index, links: &Links, directory: &Directory) -> bool {
        if !self.has_heard_all(links, directory) {
            return false;
        }
        if !matches!(self.targets, Targets::Listed(_)) {
            let target = |id: &SessionId| (*id, self.end_of(index, &index.sessions[id]));
            self.targets = Targets::Listed(index.active.iter().map(target).collect());
        }
        let Targets::Listed(targets) = &mut self.targets else { return false };
        // One open target is enough to go on waiting, so each target is checked about once.
        while targets.pop_if(|(id, end)| is_decided(index, links, id, *end)).is_some() {}
        targets.is_empty()
    }

    fn end_of(&self, index: &Index, session: &Session) -> u64 {
        match self.scope {
            Scope::Everything => session.end(),
            Scope::History => {
                let end = session.replay_end(&index.window);
                if end > session.positions.floor() { end } else { 0 }
            }
        }
    }
}

/// Whether each number before `end` is delivered or given up, and no credible peer offers one that the node lacks.
fn is_decided(index: &Index, links: &Links, id: &SessionId, end: u64) -> bool {
    probe::reached("index step");
    let Some(session) = index.sessions.get(id) else { return true };
    if session.waiting.range(..end).next().is_some() || session.gap().is_some_and(|gap| gap.first < end) {
        return false;
    }
    let wanted = index.wanted(id).within(&Ranges::of(0, end));
    !links.all().any(|link| link.is_credible() && !link.offered(id, &wanted).is_empty())
}
