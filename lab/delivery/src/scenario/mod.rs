//! What a seed draws: the members, their limits, the workload and the faults.

mod access;
mod draft;
mod faults;
mod features;
mod files;
mod fleets;
mod options;
mod teams;
mod upkeep;
mod values;
mod weak_link;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use dtt_core::{KeptHistory, Role};

use self::draft::Draft;
pub(crate) use self::{
    features::Feature,
    files::{FileFault, Move, Target},
    fleets::LONGEST_CUT,
    values::WritePlan,
};
use crate::{
    bugs::Bug,
    machine::{Nat, Weakness},
    values::is_match,
};

/// `delivery.log_size` of a member with a small cache.
pub(crate) const SMALL_CACHE: usize = 8000;
/// The keepers of a fleet are its first two members. Both have a lasting key and a public address.
const KEEPERS: [usize; 2] = [0, 1];
/// The timeout of a caller that does not give up.
pub(crate) const PATIENT: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default)]
pub(crate) struct Scenario {
    pub(crate) features: BTreeSet<Feature>,
    /// One way.
    pub(crate) delay: Duration,
    /// The first one never leaves for good, has no NAT, and owns a managed topic.
    pub(crate) members: Vec<Member>,
    /// The members whose addresses are in the ticket.
    pub(crate) ticket_members: Vec<usize>,
    /// Each step follows the one before after a pause.
    pub(crate) steps: Vec<(Duration, Step)>,
    /// The topics on which the programs serve requests and list members. The first one has the messages.
    pub(crate) topics: usize,
    /// The NAT of each member, if any has one.
    pub(crate) nats: Vec<Option<Nat>>,
    /// The engine's internal limits that differ from their defaults.
    pub(crate) limits: BTreeMap<&'static str, usize>,
    /// Members that share one link to the others, and its bytes per second.
    pub(crate) slow_link: Option<(BTreeSet<usize>, u32)>,
    /// The member that has a weak link.
    pub(crate) weak_link: Option<(usize, Weakness)>,
    /// The members at a remote site, and its distance from the others, one way.
    pub(crate) remote_site: (BTreeSet<usize>, Duration),
    /// No seed draws one.
    pub(crate) bug: Option<Bug>,
}

impl Scenario {
    pub(crate) fn draw(seed: u64) -> Self {
        let mut draft = Draft::new(seed);
        if draft.has(Feature::Fleets) {
            fleets::appoint_keepers(&mut draft);
        }
        if draft.has(Feature::NamedKeepers) {
            draft.make_first_member_a_keeper();
        }
        workloads::add(&mut draft);
        files::add(&mut draft);
        access::add(&mut draft);
        faults::add(&mut draft);
        teams::add_album(&mut draft);
        weak_link::add(&mut draft);
        draft.draw_settings();
        if draft.has(Feature::Fleets) {
            fleets::make_keepers_public(&mut draft);
        }
        // Values come last, so that they change no other step or option of a scenario.
        values::add(&mut draft);
        draft.appoint_committing_readers();
        draft.choose_limit_sources();
        draft.finish()
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Whether a member is no keeper, and its ticket marks one.
    pub(crate) fn needs_keeper(&self, member: usize) -> bool {
        self.has(Feature::MarkedKeepers) && !self.members[member].is_keeper()
    }
}

/// What a request asks of its handler, and how long its caller waits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) topic: usize,
    pub(crate) size: usize,
    pub(crate) work: Duration,
    pub(crate) timeout: Duration,
    pub(crate) refuses: bool,
    /// Unless it is 0, the handler first asks its caller, with a depth of one less.
    pub(crate) depth: u8,
    /// Whether the caller uses `request_any`, and so names no member.
    pub(crate) is_to_any: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) log: Option<Log>,
    /// Whether each of its processes has the same key.
    pub(crate) keeps_key: bool,
    /// Otherwise, which of its processes have that key, counted from 0.
    pub(crate) runs_with_key: Range<usize>,
    /// The member whose key it has, which has left for good before this one starts.
    pub(crate) predecessor: Option<usize>,
    /// What the owner of a managed topic grants it.
    pub(crate) role: Role,
    pub(crate) conduct: Conduct,
    pub(crate) starts_first: bool,
    pub(crate) is_light: bool,
    pub(crate) skips: bool,
    pub(crate) batches: bool,
    pub(crate) small_cache: bool,
    pub(crate) max_payload: usize,
    /// `values.size`, if the workload may reach it.
    pub(crate) values_size: Option<usize>,
    /// Whether `delivery.history` is more than any workload publishes.
    pub(crate) wants_history: bool,
    pub(crate) history_age: Option<Duration>,
    pub(crate) is_unordered: bool,
    pub(crate) has_state_dir: bool,
    pub(crate) only_publishes: bool,
    /// Whether its program subscribes and watches all values, although it is a leaf.
    pub(crate) is_reading_leaf: bool,
    /// What its live subscriber takes for each event, if that subscriber is slow but steady.
    pub(crate) steady_pace: Option<Duration>,
    /// The members in `delivery.keepers`.
    pub(crate) named_keepers: Vec<usize>,
    /// `log.outbox`.
    pub(crate) is_outbox: bool,
    /// `values.keys`.
    pub(crate) value_filters: &'static [&'static str],
    /// Whether its first process sets `unsigned_messages`.
    pub(crate) begins_unsigned: bool,
    /// Whether its first process tampers with what it sends.
    pub(crate) is_faulty: bool,
}

/// How a member behaves on a managed topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conduct {
    Correct,
    /// It keeps the rules too, and joins with the invitation. The owner grants it nothing.
    Guest,
    Stranger,
    PublishingReader,
    /// It keeps the rules until the owner removes it.
    IgnoresRemoval,
}

/// What the guests get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Invitation {
    Valid,
    Expired,
    Canceled,
}

impl Default for Member {
    fn default() -> Self {
        Self {
            log: None,
            keeps_key: false,
            runs_with_key: 0..0,
            predecessor: None,
            role: Role::Writer,
            conduct: Conduct::Correct,
            starts_first: false,
            is_light: false,
            skips: false,
            batches: true,
            small_cache: false,
            max_payload: 1 << 20,
            values_size: None,
            wants_history: false,
            history_age: None,
            is_unordered: false,
            has_state_dir: false,
            only_publishes: false,
            is_reading_leaf: false,
            steady_pace: None,
            named_keepers: Vec::new(),
            is_outbox: false,
            value_filters: &[],
            begins_unsigned: false,
            is_faulty: false,
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Log {
    /// The limits in force, if the workload may reach them.
    pub(crate) size: Option<usize>,
    pub(crate) keep: Option<Duration>,
    pub(crate) source: LimitSource,
    pub(crate) slow_reader: bool,
    /// Whether `event_capacity` is 2. A live subscriber could not keep up with that, so the member reads only with its cursor.
    pub(crate) small_queue: bool,
    /// Whether it has `log.reader`. Its ordinary subscriber then reads the log and commits, so it has no live one.
    pub(crate) commits: bool,
}

/// Where a log's limits come from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum LimitSource {
    /// Each process gives them as options.
    #[default]
    Options,
    /// No process gives a limit, and the machine's engine has these limits as its defaults.
    Defaults,
    /// The first process that opens the log gives ample limits. The later ones give none, and their defaults are small.
    FirstRun,
}

impl Member {
    pub(crate) fn is_keeper(&self) -> bool {
        self.log.is_some() && !self.only_publishes
    }

    pub(crate) fn subscribes(&self) -> bool {
        !self.only_publishes || self.is_reading_leaf
    }

    /// Whether its program or its options ask for the messages of others.
    pub(crate) fn gets_messages(&self) -> bool {
        let asks_for_history = self.wants_history || self.history_age.is_some();
        self.subscribes() || asks_for_history || self.log.is_some() && !self.is_outbox
    }

    pub(crate) fn has_filters(&self) -> bool {
        !self.value_filters.is_empty()
    }

    /// Whether a filter of `values.keys` matches this key.
    pub(crate) fn selects(&self, key: &str) -> bool {
        self.value_filters.iter().any(|filter| is_match(filter, key))
    }
}

impl Log {
    /// Whether the workload reaches none of its limits.
    pub(crate) fn is_ample(&self) -> bool {
        self.size.is_none() && self.keep.is_none()
    }

    /// Whether no process gives a limit that the workload reaches.
    pub(crate) fn has_default_limits(&self) -> bool {
        self.source == LimitSource::Defaults || self.is_ample()
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Step {
    /// Messages of these sizes.
    Publish(usize, Vec<usize>),
    Flush(usize),
    /// Waits until so many logs hold a message of the member.
    Confirm(usize, usize, Which),
    Sync(usize),
    /// Publishes and calls `sync` so many times, without waiting for the earlier calls.
    OverlapSyncs(usize, u32),
    /// The first member's program names the second member, as a ticket with an address does.
    Name(usize, usize),
    /// Calls `set` or `delete`, and `values`.
    Write(usize, WritePlan),
    Values(usize),
    Pause(usize),
    Suspend(usize),
    /// Another process publishes with the key and the log of a suspended member, syncs and closes.
    Extension(usize),
    /// Kills these members at the moment when the first one has done its earlier steps.
    Halt(usize, Range<usize>),
    /// One member sends another one so many requests at once.
    Call(usize, usize, usize, Plan),
    /// Starts a member, or lets a stopped, paused or suspended one go on.
    Start(usize),
    Close(usize),
    Kill(usize),
    /// Kills a member, which never starts again.
    Depart(usize),
    Stop(usize),
    LosePower(usize),
    Partition(BTreeSet<usize>),
    Loss(f64),
    /// How many seconds the clock is off.
    SetClock(usize, i64),
    FullDisk(usize, bool),
    SlowDisk(usize, bool),
    FlipBit(usize),
    /// Copies all files of a machine in one instant, and puts them all back.
    CopyFiles(usize),
    Restore(usize),
    Harm(usize, Target, FileFault),
    DamagePage(usize),
    /// Erases a page that has a part of the log's index.
    DamageIndex(usize),
    DamageList(usize),
    /// The member keeps its key, and loses all files of its log.
    ReplaceDisk(usize),
    MoveLog(usize, Move),
    /// Calls `backup`, and replaces the log with that file.
    BackUp(usize),
    RestoreBackup(usize),
    /// The owner removes this member.
    Remove(usize, KeptHistory),
    /// The owner makes the guests' invitation.
    Invite(Invitation),
    /// A member without the right to publish posts a message of this size.
    PublishForbidden(usize, usize),
    /// The member is killed in the middle of a change to a file, after so many others.
    CrashAfterWrites(usize, usize),
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Which {
    Last,
    /// Also one of an earlier process, if the member's log is sure to know it.
    Any,
}
