//! The options, limits, workloads and faults that a seed draws, each on its own.

use std::{collections::BTreeSet, fmt};

use dtt_core::simulation::LIMITS;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    /// Two keepers, devices and power cuts, on a network without a DHT. It brings `Values` with it.
    Fleets,
    /// No member has a log, or all have one. Without either, some have.
    NoLogs,
    OnlyLogs,
    /// Up to 16 members in place of 5.
    Crowd,
    Managed,
    /// The owner removes a writer. It brings `Managed` with it.
    Removal,
    Nat,
    SlowLink,
    /// All connections of one member share a narrow uplink and downlink, with a queue and short outages. Photos cross that link.
    WeakLink,
    /// Each lookup takes 1.5 s more.
    SlowDht,
    /// One of the engine's internal limits is at most twice its least value.
    Limit(&'static str),

    // Options of some members.
    SmallLog,
    ShortKeep,
    /// The small limits of logs are the engine's defaults, and no options. It brings `SmallLog` with it, unless there is `ShortKeep`.
    SmallDefaults,
    /// Only the first process on a log gives limits. They are far above the defaults of the later processes.
    SavedLimits,
    SlowReader,
    SmallQueue,
    /// A member has `log.reader`, and commits what it reads.
    Commits,
    SmallCache,
    SmallMaxPayload,
    Light,
    Skip,
    SingleSignatures,
    History,
    HistoryAge,
    /// `delivery.in_order` is false.
    Unordered,
    /// `values.size` is small. It brings `Values` with it.
    SmallTable,
    /// `delivery.keepers` names the first member, and perhaps another keeper.
    NamedKeepers,

    // What the programs do.
    Confirm,
    Sync,
    /// The programs write, read and watch retained values.
    Values,
    Requests,
    RequestAny,
    ManyTopics,
    Presence,
    LargePayloads,
    /// One author overflows the caches while a reader is cut off.
    Flood,
    /// Short-lived members publish, like `dtt pub`.
    Jobs,
    /// Jobs run while a reader with a log is away.
    Absence,
    /// An author with a log publishes while it is cut off.
    Outbox,
    /// Such an author returns to a keeper that newer messages have filled.
    Backlog,
    /// More logs come and go than the directory of keepers has entries.
    PassingLogs,
    Newcomers,
    /// Two members start together at a remote site, and meet each other before any other member.
    Together,
    /// A program calls `sync` again before the earlier calls have returned, and cancels some.
    OverlappingSyncs,
    /// Members that only publish stay connected, more of them than one member takes as neighbors. It brings `Values` with it.
    Sensors,
    /// All keepers fall silent just before a call, while another member still answers.
    LostKeepers,
    /// Leaves subscribe, and watch all values.
    ReadingLeaves,
    /// A member with a log comes once, and leaves for good.
    Visitor,
    Hours,
    /// Another process uses the key and the log of a suspended one.
    Extension,
    /// A log has entries that all other members refuse.
    Unsigned,
    /// Phones share photos, and sleep at any moment. It brings `OnlyLogs` with it.
    Teams,
    /// A new phone slowly reads a long history of photos. It counts only with `Teams`.
    Albums,

    // Faults.
    Close,
    Kill,
    Stop,
    Pause,
    Suspension,
    PowerLoss,
    /// The power fails at the moment when a message is said to be durable.
    PowerCut,
    Partition,
    PacketLoss,
    WrongClock,
    FullDisk,
    SlowDisk,
    FlippedBit,
    /// All files of a machine are replaced by older copies.
    Restore,
    /// These four hit a single file of a running, killed or closed member.
    FileDeletion,
    FileDamage,
    FileRenaming,
    OlderFile,
    /// One page of a log's database is damaged.
    PageDamage,
    /// Both copies of the access list in a log are damaged. It brings `Managed` with it.
    LostList,
    /// A killed or closed log is renamed, linked or copied, and is then used by its new path.
    MovedLog,
    /// A program calls `backup`, and its log may be restored from that file.
    Backups,
    /// A member leaves for good, and one with an empty disk takes its place.
    Replacement,
    Departure,
    FaultyMember,

    // These count only on a managed topic.
    /// A node that is not on the list has the ticket, and ignores every rule.
    Stranger,
    PublishingReader,
    /// The removed writer ignores its removal. It counts only with `Removal`.
    IgnoredRemoval,
    /// Two nodes have the same invitation, which may have expired or been canceled.
    Guests,

    // These count only in a fleet.
    /// A sensor makes many short runs: with a lasting key, without one, or changing from one to the other.
    ShortRuns,
    /// A keeper's disk is replaced, or restored from a backup.
    LostKeeperDisk,
    FullKeeperDisk,
    /// A sensor's log loses a page, and is rebuilt.
    RebuiltOutbox,
    /// A member reads the values while it reaches only a device.
    AbsentKeepers,
    /// Readers with a log and a new key come and go.
    PassingReaders,
    /// A reader's log is smaller than the history that it asks for.
    LongHistory,
    /// The ticket marks the keepers that it names.
    MarkedKeepers,
}

use Feature::*;

/// The percentage of seeds that draw each. Those that take much processor time, or suspend many guarantees, are rare.
const PERCENTAGES: [(Feature, u32); 90] = [
    (Fleets, 6),
    (NoLogs, 20),
    (OnlyLogs, 30),
    (Crowd, 6),
    (Managed, 15),
    (Removal, 8),
    (Nat, 15),
    (SlowLink, 12),
    (SmallLog, 35),
    (ShortKeep, 12),
    (SlowReader, 20),
    (SmallQueue, 15),
    (SmallCache, 25),
    (SmallMaxPayload, 25),
    (Light, 20),
    (Skip, 20),
    (SingleSignatures, 25),
    (History, 20),
    (HistoryAge, 20),
    (Unordered, 15),
    (SmallTable, 10),
    (Values, 45),
    (Confirm, 60),
    (Sync, 60),
    (Requests, 12),
    (RequestAny, 10),
    (ManyTopics, 5),
    (Presence, 10),
    (LargePayloads, 8),
    (Flood, 4),
    (Jobs, 20),
    (Absence, 20),
    (Outbox, 15),
    (PassingLogs, 4),
    (Newcomers, 20),
    (Hours, 4),
    (Extension, 10),
    (Unsigned, 5),
    (Close, 20),
    (Kill, 20),
    (Stop, 15),
    (Pause, 15),
    (Suspension, 15),
    (PowerLoss, 10),
    (PowerCut, 10),
    (Partition, 20),
    (PacketLoss, 15),
    (WrongClock, 12),
    (FullDisk, 10),
    (SlowDisk, 12),
    (FlippedBit, 7),
    (Restore, 7),
    (FileDeletion, 7),
    (FileDamage, 7),
    (FileRenaming, 5),
    (OlderFile, 7),
    (MovedLog, 10),
    (Backups, 7),
    (Replacement, 15),
    (Departure, 12),
    (FaultyMember, 8),
    (PageDamage, 7),
    (LostList, 7),
    (SlowDht, 10),
    (Together, 15),
    (OverlappingSyncs, 12),
    (Sensors, 2),
    (Stranger, 30),
    (PublishingReader, 30),
    (IgnoredRemoval, 60),
    (Guests, 30),
    (LostKeepers, 5),
    (NamedKeepers, 15),
    (ReadingLeaves, 12),
    (Visitor, 10),
    (Teams, 8),
    (Albums, 40),
    (WeakLink, 12),
    (ShortRuns, 25),
    (LostKeeperDisk, 50),
    (FullKeeperDisk, 40),
    (RebuiltOutbox, 35),
    (AbsentKeepers, 40),
    (PassingReaders, 25),
    (LongHistory, 10),
    (Commits, 12),
    (SmallDefaults, 12),
    (SavedLimits, 10),
    (Backlog, 8),
    (MarkedKeepers, 50),
];
const LIMIT_PERCENTAGE: u32 = 15;

fn table() -> impl Iterator<Item = (Feature, u32)> {
    PERCENTAGES.into_iter().chain(LIMITS.iter().map(|(name, _)| (Limit(name), LIMIT_PERCENTAGE)))
}

impl Feature {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        table().map(|(feature, _)| feature)
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::all().find(|feature| feature.to_string() == name)
    }

    /// Whether a seed draws a feature follows from the feature's name, so a new feature changes only the seeds that draw it. Of two that
    /// exclude each other, the earlier one in the table stays.
    pub(crate) fn draw(seed: u64) -> BTreeSet<Self> {
        let mut drawn = BTreeSet::<Self>::new();
        for (feature, percentage) in table() {
            let hash = blake3::hash(format!("{seed} {feature}").as_bytes());
            let random = u32::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"));
            let lacks_team = feature == Albums && !drawn.contains(&Teams);
            if random % 100 < percentage && !lacks_team && drawn.iter().all(|other| other.can_meet(feature)) {
                drawn.insert(feature);
            }
        }
        if drawn.contains(&Removal) || drawn.contains(&LostList) {
            drawn.insert(Managed);
        }
        if !drawn.contains(&Managed) {
            drawn.retain(|feature| !feature.concerns_access());
        }
        if !drawn.contains(&Fleets) {
            drawn.retain(|feature| !feature.concerns_fleets() && *feature != MarkedKeepers);
        }
        if drawn.contains(&Teams) {
            drawn.insert(OnlyLogs);
        }
        if !drawn.contains(&Removal) {
            drawn.remove(&IgnoredRemoval);
        }
        // A log forgets a session only with all three, which would meet once in a thousand seeds.
        let forgetting = [ShortKeep, Limit("empty_sessions")];
        if drawn.contains(&Hours) && !drawn.contains(&NoLogs) && forgetting.iter().any(|it| drawn.contains(it)) {
            drawn.extend(forgetting);
        }
        if drawn.contains(&SmallDefaults) && !drawn.contains(&ShortKeep) {
            drawn.insert(SmallLog);
        }
        if drawn.contains(&SmallTable) || drawn.contains(&Sensors) || drawn.contains(&Fleets) {
            drawn.insert(Values);
        }
        drawn
    }

    pub(crate) fn can_meet(self, other: Self) -> bool {
        !self.excludes(other) && !other.excludes(self)
    }

    fn excludes(self, other: Self) -> bool {
        match self {
            NoLogs => other.needs_log() || other == NamedKeepers,
            Fleets => {
                let changes_keepers = matches!(other, NoLogs | OnlyLogs | Replacement | PassingLogs | Backlog);
                let takes_minutes = matches!(other, Crowd | Sensors | Flood | Hours | ManyTopics | FaultyMember);
                changes_keepers || takes_minutes
            }
            Teams | Albums => {
                let has_other_members = matches!(other, NoLogs | Fleets | Backlog) || other.concerns_fleets();
                let takes_minutes =
                    matches!(other, Crowd | Sensors | Flood | Hours | ManyTopics | FaultyMember | PassingLogs);
                has_other_members || takes_minutes || (self, other) == (Albums, SlowLink)
            }
            // Their workloads would take hours on such a link.
            WeakLink => {
                let has_much_data = matches!(other, Flood | LargePayloads | Albums | Fleets | FaultyMember);
                let takes_minutes = matches!(other, Sensors | Hours | ManyTopics | PassingLogs);
                other == SlowLink || other.concerns_fleets() || has_much_data || takes_minutes
            }
            // A managed topic refuses unsigned messages, and has features of its own for members that break its rules.
            Managed | Removal | LostList => matches!(other, Unsigned | FaultyMember),
            Unsigned | FaultyMember => other.concerns_access(),
            // Each of these pairs takes minutes.
            Crowd | Sensors => matches!(other, Flood | Hours | ManyTopics | FaultyMember),
            ManyTopics => matches!(other, Hours | PassingLogs),
            MarkedKeepers => !Fleets.can_meet(other),
            _ => self.concerns_fleets() && Fleets.excludes(other),
        }
    }

    pub(super) fn needs_log(self) -> bool {
        let is_option = matches!(self, OnlyLogs | Managed | SmallLog | ShortKeep | SlowReader | SmallQueue | Commits);
        let is_use = matches!(self, Absence | Outbox | PassingLogs | Extension | Unsigned | Removal | Together);
        let is_fault = matches!(self, PowerLoss | PowerCut | FullDisk | SlowDisk | FlippedBit | Restore | LostKeepers);
        let concerns_limits = matches!(self, SmallDefaults | SavedLimits | Backlog);
        is_option || is_use || is_fault || concerns_limits || self.concerns_single_files() || self.concerns_access()
    }

    pub(super) fn concerns_fleets(self) -> bool {
        matches!(
            self,
            ShortRuns | LostKeeperDisk | FullKeeperDisk | RebuiltOutbox | AbsentKeepers | PassingReaders | LongHistory
        )
    }

    fn concerns_access(self) -> bool {
        matches!(self, Stranger | PublishingReader | IgnoredRemoval | Guests)
    }

    pub(crate) fn concerns_single_files(self) -> bool {
        matches!(
            self,
            FileDeletion | FileDamage | FileRenaming | OlderFile | PageDamage | LostList | MovedLog | Backups
        )
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit(name) => f.write_str(name),
            other => write!(f, "{other:?}"),
        }
    }
}
