//! Rule 9: "Closing succeeds only if the newest `broadcast` and the newest write are in the node's log, or another member has acknowledged
//! them."

use super::facts::Facts;
use crate::trace::{Process, Seen, short};

/// No program sees an acknowledgment. But an honest member acknowledges only what its subscriber or its disk has got.
pub(super) fn unacknowledged(facts: &Facts<'_>, process: usize) -> Option<String> {
    let own = &facts.trace.processes[process];
    let closed = own.closed.filter(|_| own.has_closed_well)?;
    let (id, published) = facts.trace.published.iter().rfind(|(_, it)| it.process == process)?;
    let machine = facts.machine(process);

    if facts.options(process).log.is_some() {
        let is_judged = facts.trace.harms(machine).next().is_none() && facts.has_room(machine, id, closed);
        let is_lacking = is_judged && !facts.disks.log(machine, closed).contains(id);
        return is_lacking.then(|| format!("contract 9: process {process} closes, and its log lacks {}", short(id)));
    }

    // Such a member has turned the wait off.
    if facts.options(process).skips {
        return None;
    }

    let may_have_it = |peer: &usize| {
        let other = &facts.trace.processes[*peer];
        let has_seen = events(other).any(|seen| seen.message() == Some(id));
        let has_stored = || facts.disks.ever_had(other.member, id, published.began..closed, closed);
        // Nothing shows what a member has got whose program reads nothing, or has not read it yet.
        let is_untraced = !other.reads_live && !facts.options(*peer).is_keeper();
        has_seen || is_untraced || has_stored()
    };
    let is_held = facts.peers(process, &(published.began..closed)).iter().any(may_have_it);
    (!is_held).then(|| format!("contract 9: process {process} closes, and no other member has {}", short(id)))
}

fn events(process: &Process) -> impl Iterator<Item = &Seen> {
    let lists = [&process.plain, &process.cursor, &process.steady, &process.handled];
    lists.into_iter().chain(&process.resumed).flatten().map(|(_, seen)| seen)
}
