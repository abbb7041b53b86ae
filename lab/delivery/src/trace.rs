//! What the programs of a run saw through the public API, and what happened to their machines.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Range,
    time::Duration,
};

use dtt_core::{AccessList, EndpointId, ErrorKind, KeptHistory, MessageId, SyncOutcome, Ticket};

pub(crate) use crate::outcome::Outcome;
use crate::{
    machine::{Contact, Failure, Lookup, Traffic},
    scenario::{Invitation, Plan, Scenario},
    values::ValueTrace,
};

/// replication.md: "The node keeps about 8 MiB of events ready in the subscriber's queue. For this limit, an event's size is the size of
/// its content plus 512 bytes."
pub(crate) const READ_AHEAD: usize = 8 << 20;
const EVENT_OVERHEAD: usize = 512;
/// What the queue may count for the changes of neighbors, which a subscriber's trace leaves out.
const UNTRACED_EVENTS: usize = 64 * EVENT_OVERHEAD;

#[derive(Debug, Default)]
pub(crate) struct Trace {
    pub(crate) published: BTreeMap<MessageId, Published>,
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) operations: Vec<Operation>,
    pub(crate) syncs: Vec<SyncResult>,
    /// Whether all faults have ended.
    pub(crate) is_healed: bool,
    /// When the members have had their time to converge.
    pub(crate) settled: Duration,
    pub(crate) reached: BTreeMap<&'static str, u64>,
    pub(crate) processes: Vec<Process>,
    /// Who reached whom, twice a second, and less often in long pauses.
    pub(crate) samples: Vec<Sample>,
    pub(crate) lookups: Vec<Lookup>,
    pub(crate) contacts: Vec<Contact>,
    pub(crate) failures: Vec<Failure>,
    /// The whole times in which a connection could carry no packet.
    pub(crate) silences: Vec<Failure>,
    pub(crate) incidents: Vec<Incident>,
    /// Each rebuild of a log, with the member and the time.
    pub(crate) rebuilds: Vec<(usize, Duration)>,
    /// The same for each restore of a backup that has left the side files of the replaced log in place.
    pub(crate) restores_beside_side_files: Vec<(usize, Duration)>,
    pub(crate) removal: Option<Removal>,
    pub(crate) invitation: Option<(Invitation, Ticket)>,
    pub(crate) calls: Vec<Call>,
    pub(crate) listings: Vec<Listing>,
    pub(crate) values: ValueTrace,
    /// What went wrong beside the messages.
    pub(crate) errors: Vec<String>,
}

/// A call of `post` that has not succeeded. Its message may have left all the same.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) author: EndpointId,
    pub(crate) began: Duration,
    pub(crate) size: usize,
    pub(crate) hash: blake3::Hash,
}

/// Something has happened to a member's files that may have lost what they held.
#[derive(Debug)]
pub(crate) struct Incident {
    pub(crate) member: usize,
    pub(crate) at: Duration,
    pub(crate) harm: Harm,
    /// The member's process that was running then.
    pub(crate) process: Option<usize>,
    /// Processes from this one on have started afterward.
    pub(crate) next_process: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Harm {
    /// A bit is wrong in the log's ciphertext.
    Entry,
    /// The log's path leads to no file, or to an older copy of the log.
    Replaced,
    /// The log's header is overwritten, so the file is no log any more.
    Overwritten,
    /// The log's file has kept its header, and may be no usable log any more.
    Structure,
    SideFileGone,
    /// A bit is wrong in a side file, and a whole record follows it.
    SideFileDamaged,
    /// A side file's last record is damaged, its end is cut off, or it is an older copy.
    SideFileShortened,
    /// A file in `state_dir` is gone, damaged or an older copy.
    State,
    /// One page of the log's database is damaged.
    Page,
    /// The log has lost its access list, and nothing else.
    List,
}

impl Harm {
    /// A long campaign has to reach each.
    pub(crate) const NAMES: [&str; 10] = [
        "entry_damaged",
        "log_replaced",
        "log_overwritten",
        "log_structure_damaged",
        "side_file_gone",
        "side_file_damaged",
        "side_file_shortened",
        "state_file_harmed",
        "page_damaged",
        "list_lost",
    ];

    pub(crate) fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub(crate) fn is_to_side_file(self) -> bool {
        matches!(self, Self::SideFileGone | Self::SideFileDamaged | Self::SideFileShortened)
    }

    /// Whether the log's path no longer leads to the log that was there.
    pub(crate) fn takes_log_away(self) -> bool {
        matches!(self, Self::Replaced | Self::Overwritten)
    }

    /// Whether it concerns the log's file as a whole.
    pub(crate) fn is_to_whole_log(self) -> bool {
        matches!(self, Self::Replaced | Self::Overwritten | Self::Structure | Self::Page)
    }
}

/// The owner's call of `remove_with`.
#[derive(Debug)]
pub(crate) struct Removal {
    pub(crate) member: usize,
    pub(crate) key: EndpointId,
    pub(crate) history: KeptHistory,
    /// The caller.
    pub(crate) process: usize,
    pub(crate) began: Duration,
    /// When the call has succeeded, and its result.
    pub(crate) report: Option<(Duration, Report)>,
}

/// The fields of [`dtt_core::Removal`], which a test cannot construct.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) kept: u64,
    pub(crate) unanswered: Vec<EndpointId>,
    pub(crate) is_pending: bool,
}

/// Fields of an [`AccessList`], which a test cannot construct.
#[derive(Debug, Default)]
pub(crate) struct List {
    pub(crate) version: u64,
    pub(crate) members: Vec<EndpointId>,
    pub(crate) removed: Vec<EndpointId>,
}

/// A call that has returned.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) process: usize,
    pub(crate) kind: OperationKind,
    pub(crate) time: Range<Duration>,
    pub(crate) outcome: Outcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperationKind {
    /// Noted only if it fails.
    Publish,
    Flush,
    Backup,
    Confirm(MessageId, usize),
    Sync,
    Values,
}

/// What a call of `sync_report` has returned.
#[derive(Debug)]
pub(crate) struct SyncResult {
    pub(crate) process: usize,
    pub(crate) time: Range<Duration>,
    pub(crate) outcome: SyncOutcome,
    pub(crate) keeper_answered: bool,
}

/// A request of one process to another.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) began: Duration,
    pub(crate) plan: Plan,
    /// How often a handler has got it.
    pub(crate) runs: u32,
    /// Which process has handled it and when, and when that answered.
    pub(crate) handled: Option<(usize, Duration)>,
    pub(crate) answered: Option<Duration>,
    /// When it ended, and whether the answer was the right one.
    pub(crate) end: Option<(Duration, Result<bool, ErrorKind>)>,
    /// Whether it was sent after the members had time to converge.
    pub(crate) is_last: bool,
}

impl Call {
    pub(crate) fn new(from: usize, to: usize, began: Duration, plan: Plan, is_last: bool) -> Self {
        Self { from, to, began, plan, runs: 0, handled: None, answered: None, end: None, is_last }
    }
}

/// The members of a topic with their nicks, as a process listed them at the end.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) process: usize,
    pub(crate) topic: usize,
    pub(crate) took: Duration,
    pub(crate) members: BTreeMap<EndpointId, String>,
}

#[derive(Debug)]
pub(crate) struct Published {
    pub(crate) process: usize,
    /// When `post` was called, and when it returned.
    pub(crate) began: Duration,
    pub(crate) at: Duration,
    pub(crate) size: usize,
    pub(crate) hash: blake3::Hash,
    /// Whether it has to survive a loss of power.
    pub(crate) flushed: bool,
    /// Whether the power failed before it was flushed.
    pub(crate) may_be_lost: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Process {
    pub(crate) member: usize,
    pub(crate) id: Option<EndpointId>,
    /// Whether it has a live subscriber, and one with a cursor.
    pub(crate) reads_live: bool,
    pub(crate) reads_log: bool,
    pub(crate) is_faulty: bool,
    pub(crate) is_unsigned: bool,
    /// Commands that it has not finished.
    pub(crate) pending: usize,
    pub(crate) started: Duration,
    /// When the call that joins the topic returned.
    pub(crate) opened: Option<Duration>,
    pub(crate) join_error: Option<(ErrorKind, String)>,
    /// The statistic `stored_damaged` when it had joined.
    pub(crate) damage_at_start: u64,
    /// When its access list first had a removal, or it learned of its own.
    pub(crate) knows_removal: Option<Duration>,
    /// The access lists that it has had, in their order.
    pub(crate) lists: Vec<List>,
    /// When it was last seen with a log that lacks its access list, and whether it had a neighbor at any such time.
    pub(crate) lacks_list_until: Option<Duration>,
    /// Whether the last sample found that.
    pub(crate) still_lacks_list: bool,
    pub(crate) serves_without_list: bool,
    /// Whether an operator has named a member that may supply the list.
    pub(crate) has_list_source: bool,
    pub(crate) killed: Option<Duration>,
    /// Whether side files lay beside its log when it ended.
    pub(crate) leaves_side_files: bool,
    /// When it began to close its node, and when that returned.
    pub(crate) closing: Option<Duration>,
    pub(crate) closed: Option<Duration>,
    /// Whether that call has succeeded.
    pub(crate) has_closed_well: bool,
    /// When it was last paused, suspended or resumed.
    pub(crate) interrupted: Option<Duration>,
    /// When each `NeighborUp` came, and whom those events named. `joined` and the samples overlook a neighbor that goes at once.
    pub(crate) neighbor_ups: Vec<Duration>,
    pub(crate) neighbors: BTreeSet<EndpointId>,
    /// When each `NeighborDown` came, and whom it named. The samples overlook a neighbor that returns at once.
    pub(crate) neighbor_downs: Vec<(Duration, EndpointId)>,
    /// When it first had a neighbor, and which one.
    pub(crate) joined: Option<Duration>,
    pub(crate) first_neighbor: Option<EndpointId>,
    /// The processes whose addresses its program has named.
    pub(crate) named: Vec<usize>,
    /// The other members of its ticket or, without any, those of its first call of `join_peers`.
    pub(crate) first_contacts: Vec<EndpointId>,
    /// The events of `subscribe`, and those of `subscribe_after` with the cursor that the member saved last.
    pub(crate) plain: Vec<(Duration, Seen)>,
    pub(crate) cursor: Vec<(Duration, Seen)>,
    /// Set if it has a log and no `log.reader`: the events that its first subscriber has handled. `plain` is then a later subscriber.
    pub(crate) resumed: Option<Vec<(Duration, Seen)>>,
    /// The events of a steady reader. Their times say nothing about when the node had them.
    pub(crate) steady: Vec<(Duration, Seen)>,
    /// The events of the reader that `log.reader` names, and how many of them its last finished `commit` covers.
    pub(crate) handled: Vec<(Duration, Seen)>,
    pub(crate) committed: usize,
    /// Its log before it met anybody, if it has read that.
    pub(crate) recovered: Option<Vec<Seen>>,
    /// When it first and last listed a member with a nick.
    pub(crate) listed: BTreeMap<(EndpointId, String), Range<Duration>>,
    /// What it answered at the end, if it lived then.
    pub(crate) last: Option<Answers>,
}

impl Process {
    /// Whether it reads messages, and watches all values. Extensions and most leaves do neither.
    pub(crate) fn subscribes(&self) -> bool {
        self.reads_live || self.reads_log
    }
}

#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// Its log, from the beginning.
    pub(crate) stored: Vec<Seen>,
    /// When it began to read that. A late message may arrive afterward.
    pub(crate) read_at: Option<Duration>,
    pub(crate) holders: Vec<(MessageId, Vec<EndpointId>)>,
    pub(crate) disk_bytes: usize,
    pub(crate) list: Option<AccessList>,
}

#[derive(Debug, Clone)]
pub(crate) enum Seen {
    Message {
        id: MessageId,
        hash: blake3::Hash,
        late: bool,
        from: EndpointId,
        /// Whether the node has asked for the message. Otherwise gossip has brought it.
        is_fetched: bool,
    },
    Gap {
        author: EndpointId,
        session: u64,
        numbers: Range<u64>,
    },
    /// `Lagged` without a count, and with one.
    Lagged,
    Overflow,
    HistoryEnd,
}

impl Seen {
    /// The id, if it is a message.
    pub(crate) fn message(&self) -> Option<&MessageId> {
        if let Self::Message { id, .. } = self { Some(id) } else { None }
    }

    /// Whether it reports this message as missed.
    pub(crate) fn names(&self, id: &MessageId) -> bool {
        let Self::Gap { author, session, numbers } = self else { return false };
        (*author, *session) == (id.author, id.session) && numbers.contains(&id.number)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Sample {
    pub(crate) at: Duration,
    /// For each process without a fault, one process of those to which a chain of such neighbors leads.
    pub(crate) components: BTreeMap<usize, usize>,
    /// Whether the network has a partition. NATs are one while neighbors have no reachable member among them.
    pub(crate) is_cut: bool,
    /// The members that a partition separates from the first one.
    pub(crate) cut_off: BTreeSet<usize>,
    /// The processes that are stopped, as by SIGSTOP.
    pub(crate) stopped: BTreeSet<usize>,
    /// The pairs of those processes that are neighbors, the lower one first.
    pub(crate) neighbors: BTreeSet<(usize, usize)>,
    /// The pairs of a paused process and a neighbor that has no fault.
    pub(crate) paused_neighbors: BTreeSet<(usize, usize)>,
    /// The same for a process that has lost its log's file.
    pub(crate) detached_neighbors: BTreeSet<(usize, usize)>,
    /// Whether a slow link is busy.
    pub(crate) is_congested: bool,
    /// Whether a living process has a fault, or is closing. Jobs do not count.
    pub(crate) has_fault: bool,
    pub(crate) traffic: Traffic,
}

impl Sample {
    pub(crate) fn are_connected(&self, one: usize, other: usize) -> bool {
        self.components.contains_key(&one) && self.components.get(&one) == self.components.get(&other)
    }

    pub(crate) fn neighbors_of(&self, process: usize) -> impl Iterator<Item = usize> {
        let pairs = self.neighbors.iter().filter(move |(one, other)| *one == process || *other == process);
        pairs.map(move |(one, other)| if *one == process { *other } else { *one })
    }

    pub(crate) fn are_neighbors(&self, one: usize, other: usize) -> bool {
        self.neighbors.contains(&(one.min(other), one.max(other)))
    }
}

impl Trace {
    /// The incidents that concern the messages in a member's log or its side files.
    pub(crate) fn harms(&self, member: usize) -> impl Iterator<Item = &Incident> {
        self.incidents.iter().filter(move |it| it.member == member && !matches!(it.harm, Harm::State | Harm::List))
    }

    /// The size of a message's content. If `post` has not returned the id, it is the size of the author's largest attempt.
    pub(crate) fn size_of(&self, id: &MessageId) -> usize {
        let attempted = || self.attempts.iter().filter(|it| it.author == id.author).map(|it| it.size).max();
        self.published.get(id).map(|it| it.size).or_else(attempted).unwrap_or(0)
    }

    /// Whether these events of a process fill a subscriber's queue from the start of its `close` up to this time.
    pub(crate) fn fills_queue_at_close(&self, process: usize, events: &[(Duration, Seen)], at: Duration) -> bool {
        let Some(closing) = self.processes[process].closing else { return false };
        let since_close = events.iter().filter(|(seen_at, _)| (closing..=at).contains(seen_at));
        let sizes = since_close.map(|(_, seen)| seen.message().map_or(0, |id| self.size_of(id)) + EVENT_OVERHEAD);
        sizes.sum::<usize>() + UNTRACED_EVENTS >= READ_AHEAD
    }

    /// Whether a process has lost its log's file while it ran.
    pub(crate) fn is_detached(&self, process: usize, at: Duration) -> bool {
        self.incidents.iter().any(|it| it.process == Some(process) && it.at <= at && it.harm.is_to_whole_log())
    }

    /// Whether two processes ran without a fault and were connected during all of this time.
    pub(crate) fn were_connected(&self, one: usize, other: usize, time: Range<Duration>) -> bool {
        self.during(time).iter().all(|sample| sample.are_connected(one, other))
    }

    pub(crate) fn were_neighbors(&self, one: usize, other: usize, time: Range<Duration>) -> bool {
        self.during(time).iter().all(|sample| sample.are_neighbors(one, other))
    }

    /// The same, but the first one may have been paused.
    pub(crate) fn had_neighbor(&self, one: usize, other: usize, time: Range<Duration>) -> bool {
        self.during(time).iter().all(|it| it.are_neighbors(one, other) || it.paused_neighbors.contains(&(one, other)))
    }

    /// Whether the first process got a `NeighborDown` for the other one in this time, or at its end.
    pub(crate) fn lost_neighbor(&self, one: usize, other: usize, time: Range<Duration>) -> bool {
        let mut downs = self.processes[one].neighbor_downs.iter();
        downs.any(|(at, peer)| (time.start..=time.end).contains(at) && self.processes[other].id == Some(*peer))
    }

    /// The members that have failed to reach a process in this time.
    pub(crate) fn failed_to_reach(&self, process: usize, time: Range<Duration>) -> impl Iterator<Item = usize> {
        let failures = self.failures.iter().filter(move |it| self.processes[process].id == Some(it.peer));
        failures.filter(move |it| it.time.start <= time.end && time.start <= it.time.end).map(|it| it.machine)
    }

    /// Whether a member's connection to a process was broken already before this time, and until its end.
    pub(crate) fn was_broken(&self, member: usize, process: usize, time: Range<Duration>) -> bool {
        let is_between_them = |it: &&Failure| it.machine == member && self.processes[process].id == Some(it.peer);
        self.silences.iter().filter(is_between_them).any(|it| it.time.start <= time.start && time.end <= it.time.end)
    }

    /// The samples up to this time.
    pub(crate) fn until(&self, at: Duration) -> &[Sample] {
        &self.samples[..self.samples.partition_point(|sample| sample.at <= at)]
    }

    /// Whether a process ran without a fault during all of this time.
    pub(crate) fn was_sound(&self, process: usize, time: Range<Duration>) -> bool {
        self.were_connected(process, process, time)
    }

    /// The processes that existed at some point of this time.
    pub(crate) fn living(&self, time: Range<Duration>) -> impl Iterator<Item = usize> {
        let lives = move |it: &Process| it.started <= time.end && it.killed.is_none_or(|at| at >= time.start);
        (0..self.processes.len()).filter(move |process| lives(&self.processes[*process]))
    }

    /// Whether the same processes ran during all of this time, and neither they nor the network had a fault.
    pub(crate) fn was_calm(&self, time: Range<Duration>) -> bool {
        let samples = self.during(time);
        samples
            .iter()
            .all(|it| !it.is_cut && !it.is_congested && !it.has_fault && it.components == samples[0].components)
    }

    pub(crate) fn was_congested(&self, time: Range<Duration>) -> bool {
        self.during(time).iter().any(|sample| sample.is_congested)
    }

    pub(crate) fn was_cut(&self, time: Range<Duration>) -> bool {
        self.during(time).iter().any(|sample| sample.is_cut)
    }

    pub(crate) fn during(&self, time: Range<Duration>) -> &[Sample] {
        let first = self.samples.partition_point(|sample| sample.at < time.start).saturating_sub(1);
        let last = self.samples.partition_point(|sample| sample.at <= time.end);
        &self.samples[first..self.samples.len().min(last + 1)]
    }
}

impl Trace {
    /// Prints the scenario and all events, in the order of their times.
    pub(crate) fn print(&self, scenario: &Scenario) {
        let Scenario { delay, nats, limits, slow_link, weak_link, ticket_members, .. } = scenario;
        println!(
            "delay {delay:?}, NATs {nats:?}, limits {limits:?}, slow link {slow_link:?}, weak link {weak_link:?}, \
             ticket {ticket_members:?}"
        );
        scenario.members.iter().enumerate().for_each(|(number, member)| println!("member {number}: {member:?}"));
        let mut at = Duration::ZERO;
        let mut lines: Vec<(Duration, String)> = Vec::new();
        for (pause, step) in &scenario.steps {
            at += *pause;
            lines.push((at, format!("{step:?}")));
        }
        for (id, published) in &self.published {
            lines.push((
                published.at,
                format!("process {} published {} ({} bytes)", published.process, short(id), published.size),
            ));
        }
        for (number, process) in self.processes.iter().enumerate() {
            let name = format!("member {} process {number}", process.member);
            lines.extend(process.id.map(|id| (process.started, format!("{name} starts as {}", id.fmt_short()))));
            lines.extend(
                process.recovered.iter().flatten().map(|seen| (process.started, format!("{name} finds: {seen}"))),
            );
            for (at, peer) in &process.neighbor_downs {
                lines.push((*at, format!("{name} loses its neighbor {}", peer.fmt_short())));
            }
            let Process { plain, cursor, steady, handled, .. } = process;
            let kinds = [("plain", plain), ("cursor", cursor), ("steady", steady), ("reader", handled)];
            for (kind, events) in kinds.into_iter().chain(process.resumed.as_ref().map(|events| ("resumed", events))) {
                lines.extend(events.iter().map(|(at, seen)| (*at, format!("{name} {kind}: {seen}"))));
            }
        }
        lines.extend(self.incidents.iter().map(|incident| (incident.at, format!("{incident:?}"))));
        lines.extend(self.failures.iter().map(|failure| (failure.time.start, format!("{failure:?}"))));
        lines.extend(self.removal.iter().map(|removal| (removal.began, format!("{removal:?}"))));
        lines.extend(self.calls.iter().map(|call| (call.began, format!("{call:?}"))));
        lines.extend(self.operations.iter().map(|operation| (operation.time.end, format!("{operation:?}"))));
        lines.extend(self.syncs.iter().map(|sync| (sync.time.end, format!("{sync:?}"))));
        let ValueTrace { writes, readings, changes } = &self.values;
        lines.extend(writes.iter().enumerate().map(|(number, it)| (it.time.start, format!("write {number}: {it:?}"))));
        lines.extend(readings.iter().map(|reading| (reading.at, format!("{reading:?}"))));
        lines.extend(changes.iter().map(|change| (change.at, format!("{change:?}"))));
        for (before, Sample { at, components, neighbors, .. }) in self.samples.iter().zip(&self.samples[1..]) {
            if before.components != *components || before.neighbors != *neighbors {
                lines.push((*at, format!("components {components:?}, neighbors {neighbors:?}")));
            }
        }
        lines.sort_by_key(|(at, _)| *at);
        lines.iter().for_each(|(at, line)| println!("{:8.3} {line}", at.as_secs_f64()));
    }
}

pub(crate) fn short(id: &MessageId) -> String {
    format!("{}/{}/{}", id.author.fmt_short(), id.session, id.number)
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message { id, late, .. } => write!(f, "{}{}", short(id), if *late { " late" } else { "" }),
            Self::Gap { author, session, numbers } => write!(f, "gap {}/{session}/{numbers:?}", author.fmt_short()),
            other => write!(f, "{other:?}"),
        }
    }
}
