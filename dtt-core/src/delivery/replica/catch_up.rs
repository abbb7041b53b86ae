//! Decides when a node has caught up, on messages or on values: the search has ended, one source has answered, and every other source has
//! answered or failed. Each message that the sources have named is decided, too.
//!
//! A catch-up only reads the facts in the link table, so it changes nothing for another one. A catch-up without a source never ends.

use super::{
    directory::Directory,
    index::Index,
    io::{Purpose, Stamp, TableKind},
    links::{Link, LinkState, Links, Subject},
    session::Session,
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::timers::{self, ms},
    discovery::findings::{Contact, PeerKind},
};

/// What a catch-up waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The history of live subscribers.
    History,
    /// Every message that the node lacks.
    Messages,
    Values(Purpose),
}

/// Everything that says who the sources are, and what they have answered.
pub(super) struct Sources<'a> {
    pub(super) now: Millis,
    /// What this node is.
    pub(super) is_keeper: bool,
    /// Whether it is a keeper whose log has caught up on values, in this run or an earlier one.
    pub(super) has_caught_up_before: bool,
    /// Whether it is no keeper, and its ticket marks one.
    pub(super) needs_keeper: bool,
    pub(super) table: TableKind,
    /// Whether it is a leaf that takes no messages, and whose host is a keeper.
    pub(super) relies_on_host: bool,
    pub(super) reads_values: bool,
    pub(super) links: &'a Links,
    pub(super) directory: &'a Directory,
    pub(super) is_searching: bool,
    /// Whether the peers that have reconciled may hold only a part of the history.
    pub(super) is_history_short: bool,
    /// A paused node reaches only its neighbors.
    pub(super) is_paused: bool,
}

#[derive(Debug)]
pub(super) struct CatchUp {
    scope: Scope,
    /// Only rounds that began at this stamp or later answer it.
    pub(super) since: Stamp,
    /// Set when the search has ended and one source has answered. Members that come later are sources only if they are keepers, or a steady
    /// stream of newcomers would hold the catch-up up for good.
    members_until: Option<Stamp>,
    /// Whether a program's `sync` or `values` waits for it. Such a call also asks the keepers that seem to be gone.
    is_of_call: bool,
    /// Until when that call waits for those keepers. It is set together with `members_until`.
    suspects_until: Option<Millis>,
    targets: Option<Targets>,
    /// The newest sessions that keepers and other sources have dropped, and that this node's log has never heard of.
    forgotten_by_keepers: Option<Millis>,
    forgotten_by_others: Option<Millis>,
}

/// The incomplete sessions, each with its end when the sources had answered. Later messages do not hold the catch-up up.
#[derive(Debug)]
struct Targets {
    listed_at: Stamp,
    sessions: Vec<(SessionId, u64)>,
}

impl CatchUp {
    pub(super) fn new(since: Stamp, scope: Scope) -> Self {
        Self {
            scope,
            since,
            members_until: None,
            is_of_call: false,
            suspects_until: None,
            targets: None,
            forgotten_by_keepers: None,
            forgotten_by_others: None,
        }
    }

    /// The catch-up of a call of `sync` or `values`.
    pub(super) fn of_call(since: Stamp, scope: Scope) -> Self {
        Self { is_of_call: true, ..Self::new(since, scope) }
    }

    /// When the wait for the suspected keepers ends.
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.suspects_until
    }

    fn subject(&self) -> Subject {
        match self.scope {
            Scope::History | Scope::Messages => Subject::Messages,
            Scope::Values(_) => Subject::Values,
        }
    }

    /// Whether the first sources have yet to answer. Until then, the links to all sources stay open.
    pub(super) fn is_asking(&self) -> bool {
        self.targets.is_none()
    }

    /// A history that the peers offer whole takes nothing from a keeper that is not linked.
    pub(super) fn needs_listed_keepers(&self, sources: &Sources<'_>) -> bool {
        match self.scope {
            Scope::History => sources.is_history_short || self.lacks_expected_keeper(sources),
            Scope::Messages => !sources.relies_on_host,
            Scope::Values(Purpose::Write) => !sources.relies_on_host || sources.reads_values,
            Scope::Values(_) => true,
        }
    }

    /// Whether a keeper may have something that this node has not heard of, and no other keeper stands in for it.
    pub(super) fn is_partial(&self, links: &Links) -> bool {
        links.has_lost_keeper(self.subject(), self.since)
    }

    fn has_keeper(&self, links: &Links) -> bool {
        links.has_keeper_answered(self.subject(), self.since)
    }

    /// Rule 4 of the contract: whether the ticket marks a keeper, and no keeper has answered. A write and the flag `replayed` go on
    /// without one, since neither says that something is absent.
    fn lacks_expected_keeper(&self, sources: &Sources<'_>) -> bool {
        let is_exempt = matches!(self.scope, Scope::Values(Purpose::Write | Purpose::Replay));
        sources.needs_keeper && !is_exempt && !self.has_keeper(sources.links)
    }

    /// When the newest session published that the sources have dropped, and this node's log has missed. Keepers know more than other members.
    pub(super) fn forgotten_at(&self, links: &Links) -> Option<Millis> {
        if self.has_keeper(links) { self.forgotten_by_keepers } else { self.forgotten_by_others }
    }

    /// Whether a peer is a source, with or without a log, and has not failed. A neighbor stays one when gossip replaces it.
    pub(super) fn counts_on(&self, link: &Link) -> bool {
        let is_in_time = |since: Stamp| self.members_until.is_none_or(|until| since <= until);
        self.is_asking() && link.source_for(self.since).is_some_and(is_in_time) && !link.has_failed(self.since)
    }

    /// Whether this catch-up needs a round of a link.
    pub(super) fn awaits(&self, sources: &Sources<'_>, peer: &PeerId, link: &Link) -> bool {
        let is_reachable_keeper = link.is_keeper() && link.state() != LinkState::Unreachable;
        let is_awaited_keeper = || self.needs_listed_keepers(sources) && self.is_worth_waiting_for(sources, peer);
        let is_keeper = is_reachable_keeper || is_awaited_keeper();
        // The failure detector's verdict may be about a process that was killed before the call, whose dial then finds the next one.
        let awaits_dial = || !link.is_failing() && self.asks_suspect(sources, peer);
        (is_keeper || self.counts_on(link))
            && (link.is_neighbor() || !sources.is_paused)
            && !self.has_answer(link)
            && (!link.has_failed(self.since) || awaits_dial())
    }

    /// Whether a call still waits for a listed keeper, even if that keeper seems to be gone.
    fn asks_suspect(&self, sources: &Sources<'_>, peer: &PeerId) -> bool {
        let is_in_time = self.suspects_until.is_none_or(|until| sources.now < until);
        self.is_of_call && is_in_time && sources.directory.get(peer).is_some()
    }

    /// Whether a listed keeper may answer. A suspected keeper may have restarted behind a NAT, so each call gives it a short time. For other
    /// catch-ups, another member's failed dial suffices to give the keeper up if some keeper has answered.
    fn is_worth_waiting_for(&self, sources: &Sources<'_>, peer: &PeerId) -> bool {
        let Sources { now, directory, links, .. } = *sources;
        let is_asked_suspect = self.asks_suspect(sources, peer);
        let may_be_first_keeper = || !self.has_keeper(links) && directory.may_answer_own_dial(now, peer);
        is_asked_suspect || directory.unsuspected().any(|keeper| keeper == *peer) || may_be_first_keeper()
    }

    /// Whether a known or named keeper has not answered, or a member of the ticket that may be a full member.
    pub(super) fn has_unreached_contact(&self, sources: &Sources<'_>) -> bool {
        let Sources { links, directory, .. } = sources;
        let is_silent = |peer: &PeerId| !self.has_answer_of(links, peer);

        // An unnamed keeper that has left may have been a visitor with a log. If the ticket names nobody, it may be the topic's only keeper.
        let has_members = directory.ticket_members().next().is_some();
        let is_ticket_answered = has_members && !directory.ticket_members().any(|member| is_silent(&member.id));
        let has_left = |peer: &PeerId| directory.contacts.iter().any(|it| it.id == *peer && it.has_left);
        let is_visitor = |peer: &PeerId| is_ticket_answered && has_left(peer);

        links.required.iter().any(is_silent)
            || directory.known(PeerKind::Unknown).any(|peer| is_silent(&peer) && !is_visitor(&peer))
    }

    fn has_answer_of(&self, links: &Links, peer: &PeerId) -> bool {
        links.get(peer).is_some_and(|link| self.has_answer(link))
    }

    /// Whether it waits for the ticket's members, which have to be dialed for that.
    pub(super) fn needs_ticket_members(&self) -> bool {
        self.scope == Scope::Values(Purpose::ProveAbsence)
    }

    /// Whether it has ended a call of `values` with answers that do not show which keys have no value.
    pub(super) fn leaves_absence_open(&self, sources: &Sources<'_>) -> bool {
        let is_proof = |link: &Link| self.has_answer(link) && self.proves_absence(sources, link);
        self.scope == Scope::Values(Purpose::Read) && !sources.links.any_remote(is_proof)
    }

    /// Rule 4 of the contract: whether a key that an answering peer lacks may be reported as absent.
    fn proves_absence(&self, sources: &Sources<'_>, link: &Link) -> bool {
        let is_keeper =
            |member: &Contact| member.kind == PeerKind::Keeper || sources.directory.get(&member.id).is_some();
        let mut silent = sources.directory.ticket_members().filter(|it| !self.has_answer_of(sources.links, &it.id));
        match link.table() {
            _ if sources.has_caught_up_before => true,
            TableKind::Whole => true,
            TableKind::OfLeaf => !silent.any(is_keeper),
            TableKind::Filtered => silent.next().is_none() && !self.has_unreached_contact(sources),
        }
    }

    /// Whether a member that has not answered may have older values. Leaves alone suggest a keeper that is down.
    pub(super) fn may_lack_old_values(&self, sources: &Sources<'_>) -> bool {
        let has_whole_table =
            sources.links.any_remote(|link| self.has_answer(link) && link.table() == TableKind::Whole);
        let lacks_whole_table = !has_whole_table && !sources.is_keeper;
        self.has_unreached_contact(sources) || lacks_whole_table
    }

    /// Whether only leaves are linked, and all of them have answered.
    pub(super) fn has_heard_all_leaves(&self, links: &Links) -> bool {
        let mut open = links.remote().filter(|(_, link)| link.is_neighbor() || link.is_connected()).peekable();
        open.peek().is_some() && open.all(|(_, link)| self.has_answer(link) && link.table() != TableKind::Whole)
    }

    /// The one rule for what an answer proves. A leaf's shows only what that leaf holds, which suffices if this node is a keeper, or
    /// knows of nobody who holds more. Reporting a key as absent takes more.
    fn suffices(&self, sources: &Sources<'_>, link: &Link) -> bool {
        let Scope::Values(purpose) = self.scope else { return true };
        if purpose == Purpose::ProveAbsence && !self.proves_absence(sources, link) {
            return false;
        }

        // After a complete `sync`, a program takes its table for whole. A new log gives no reason for that.
        let trusts_own_table = if purpose == Purpose::Sync { sources.has_caught_up_before } else { sources.is_keeper };
        if link.table() == TableKind::Whole || trusts_own_table {
            return true;
        }

        // Without `values.keys`, calls have never waited for a ticket's members, and programs may have tickets that are stale.
        let awaits_contacts = match purpose {
            _ if link.table() == TableKind::Filtered => true,
            Purpose::Replay => sources.table != TableKind::Whole,
            Purpose::Read | Purpose::ProveAbsence | Purpose::Sync => sources.table == TableKind::Filtered,
            Purpose::Write => false,
        };
        !awaits_contacts || !self.has_unreached_contact(sources)
    }

    /// A history is selected among the offers of reconciled peers, so it waits for a watch that is being renewed.
    fn has_answer(&self, link: &Link) -> bool {
        link.has_answered(self.subject(), self.since) && (self.scope != Scope::History || link.is_reconciled())
    }

    pub(super) fn has_heard_all(&mut self, sources: &Sources<'_>) -> bool {
        let links = sources.links;
        if self.is_asking() {
            // A source that has left before the targets are listed has taken its offers with it.
            let is_source = |link: &Link| link.is_keeper() || link.source_for(self.since).is_some();
            let has_source =
                links.any_remote(|link| is_source(link) && self.has_answer(link) && self.suffices(sources, link));
            if sources.is_searching || !has_source {
                return false;
            }
            self.members_until.get_or_insert(links.clock());
            if self.is_of_call {
                self.suspects_until.get_or_insert(sources.now + ms(timers::SUSPECT_WAIT));
            }
            let waits_for_keeper =
                matches!(self.scope, Scope::Values(Purpose::Read | Purpose::ProveAbsence | Purpose::Replay))
                    && self.is_partial(links);
            let needs_named_keeper = self.scope != Scope::Values(Purpose::Write);
            let lacks_named_answer = || needs_named_keeper && !links.has_required_answer(self.subject(), self.since);
            if waits_for_keeper || lacks_named_answer() || self.lacks_expected_keeper(sources) {
                return false;
            }
        }
        !links.remote().any(|(peer, link)| self.awaits(sources, peer, link))
    }

    /// The one rule for "caught up": for `HistoryEnd`, `sync`, `values` and the flag `replayed` of values.
    pub(super) fn has_ended(&mut self, index: &Index, sources: &Sources<'_>) -> bool {
        if !self.has_heard_all(sources) {
            return false;
        }
        // A round of values ends only when they are fetched.
        if self.subject() == Subject::Values || !index.takes_messages() {
            return true;
        }
        let links = sources.links;
        let has_new_keeper =
            |targets: &Targets| links.any_remote(|link| link.is_keeper() && link.rounds().met_at > targets.listed_at);
        if self.targets.as_ref().is_none_or(has_new_keeper) {
            self.list_targets(index, links);
        }
        let Some(Targets { sessions, .. }) = &mut self.targets else { return false };
        // One open target is enough to go on waiting, so each target is checked about once.
        while sessions.pop_if(|(id, end)| is_decided(index, links, id, *end)).is_some() {}
        sessions.is_empty()
    }

    fn list_targets(&mut self, index: &Index, links: &Links) {
        for (_, link) in links.remote().filter(|(_, link)| link.has_answered(Subject::Messages, self.since)) {
            let forgotten =
                if link.is_keeper() { &mut self.forgotten_by_keepers } else { &mut self.forgotten_by_others };
            *forgotten = link.forgotten_at().max(*forgotten);
        }
        let sessions = index.active.iter().map(|id| (*id, self.end_of(index, &index.sessions[id]))).collect();
        self.targets = Some(Targets { listed_at: links.clock(), sessions });
    }

    fn end_of(&self, index: &Index, session: &Session) -> u64 {
        if self.scope != Scope::History {
            return session.end();
        }
        let end = session.replay_end(&index.window);
        if end > session.positions.floor() { end } else { 0 }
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
    !links.active().any(|link| link.fetch.is_credible() && !link.offered(id, &wanted).is_empty())
}
