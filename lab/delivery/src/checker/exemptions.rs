//! Where a guarantee does not apply. Each case quotes the manual, from `docs` or `spec`.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use dtt_core::{DeliveryConfig, MessageId};

use super::{
    model::{MOMENT, Model, REACHABLE, before, ids},
    subscriber::Subscriber,
};
use crate::{
    disks::Has,
    program::STATE_DIR,
    redials::KEEPERS,
    scenario::{Feature, Step},
    trace::{Harm, Incident, Sample, Seen},
    values::{Occasion, Stamp},
};

/// A connection to a peer that is gone lasts at most this long, and so does a packet on its way.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(16);
/// The default.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const ACKNOWLEDGMENT_WAIT: Duration = Duration::from_secs(30);
const NOTICING: Duration = Duration::from_secs(30);
/// A node that is resumed has its log again within this time, even on a slow disk.
const REOPENING: Duration = Duration::from_secs(5);
const MIN_FORGOTTEN_AGE: Duration = Duration::from_secs(1800);
/// replication.md: a message may have been forgotten "If marks date it at most 60 s after the horizon".
const AGE_TOLERANCE: Duration = Duration::from_secs(60);
/// replication.md: "When a keeper other than a neighbor answers the call, that keeper counts as connected for the next 1 s."
const ANSWER_LIFETIME: Duration = Duration::from_secs(1);
/// How many entries of the directory may be alive before an unlisted keeper stays unlisted.
const FEW_KEEPERS: usize = 4;

impl Model<'_> {
    /// guarantees.md: "D3, D4, D7, D8 and the guarantees of values assume that no member lies."
    pub(super) fn are_correct(&self) -> bool {
        !self.scenario.has(Feature::FaultyMember)
    }

    /// replication.md: "Ages pass from holder to holder without a wall clock, except through a reopened log."
    pub(super) fn are_clocks_right(&self) -> bool {
        !self.scenario.has(Feature::WrongClock)
    }

    /// The same for one message: whether its age may have passed through a reopened log with a wrong clock. replication.md: "A node
    /// without a log then gets those messages only from a member that has *measured* their age".
    pub(super) fn may_have_wrong_age(&self, id: &MessageId) -> bool {
        let processes = &self.trace.processes;
        let is_reopened = |process: usize| {
            let is_restart = self.processes_of(processes[process].member).any(|earlier| earlier < process);
            is_restart && self.member(process).log.is_some()
        };
        let mut later = (0..processes.len()).filter(|it| processes[*it].started >= self.trace.published[id].began);
        !self.are_clocks_right() && later.any(is_reopened)
    }

    /// How much older than it is an extension's message may look. logs.md counts a log as closed "while the node is suspended", so an app
    /// reopens its log to get that message. The message then looks older by as much as the machine's clock was set forward in between.
    pub(super) fn extra_age(&self, id: &MessageId) -> Duration {
        let (trace, published) = (self.trace, &self.trace.published[id]);
        let extension = &trace.processes[published.process];
        let mut living = trace.living(published.at..published.at);
        if !living.any(|app| app < published.process && trace.processes[app].member == extension.member) {
            return Duration::ZERO;
        }

        // The app gets its log when it is resumed after the extension's end. At the latest, that follows the last step.
        let ended = extension.closed.or(extension.killed).unwrap_or(Duration::MAX);
        let resumes = |(at, step): &(Duration, &Step)| {
            *at >= ended && matches!(step, Step::Start(who) if *who == extension.member)
        };
        let resumed = self.timed_steps().find(resumes).map_or(Duration::MAX, |(at, _)| at + REOPENING);

        let when_written = self.clock_offsets(extension.member, extension.started..published.at).into_iter().min();
        let when_read = self.clock_offsets(extension.member, published.at..resumed).into_iter().max();
        let seconds = when_read.unwrap_or(0) - when_written.unwrap_or(0);
        Duration::from_secs(seconds.max(0).unsigned_abs())
    }

    fn timed_steps(&self) -> impl Iterator<Item = (Duration, &Step)> {
        self.scenario.steps.iter().scan(Duration::ZERO, |now, (pause, step)| {
            *now += *pause;
            Some((*now, step))
        })
    }

    /// The seconds by which a member's clock is off in this time. All clocks are set right after the last step.
    fn clock_offsets(&self, member: usize, time: Range<Duration>) -> Vec<i64> {
        let mut offsets = vec![0];
        let mut last_step = Duration::ZERO;
        for (at, step) in self.timed_steps() {
            last_step = at;
            if let Step::SetClock(who, offset) = step
                && *who == member
                && at <= time.end
            {
                if at < time.start {
                    offsets.clear();
                }
                offsets.push(*offset);
            }
        }
        offsets.extend((last_step < time.end).then_some(0));
        offsets
    }

    /// guarantees.md: "The members' clocks agree within 15 minutes. Otherwise, members may be unable to connect." A neighbor whose
    /// clock jumps stays a neighbor, and refuses each new request.
    pub(super) fn may_refuse_for_clock(&self, process: usize, time: Range<Duration>) -> bool {
        let member = self.trace.processes[process].member;
        let mut now = Duration::ZERO;
        let mut is_wrong = false;
        for (pause, step) in &self.scenario.steps {
            now += *pause;
            if let Step::SetClock(who, offset) = step
                && *who == member
                && now <= time.start
            {
                is_wrong = offset.unsigned_abs() > 15 * 60;
            }
        }
        is_wrong && !self.trace.was_sound(process, time)
    }

    fn sets_clock(&self, member: usize) -> bool {
        self.scenario.steps.iter().any(|(_, step)| matches!(step, Step::SetClock(who, _) if *who == member))
    }

    /// guarantees.md: "If an author loses its log, and the author's clock is also set back, members may sort the new session
    /// before older sessions."
    pub(super) fn may_be_numbered_too_low(&self, process: usize) -> bool {
        let member = self.trace.processes[process].member;
        let has_lost_log = self.incidents_until_open(process).any(|it| it.harm.is_to_whole_log());
        has_lost_log && self.sets_clock(member)
    }

    /// guarantees.md: without `delivery.in_order`, "the node delivers each message as it arrives, in any order".
    pub(super) fn is_unordered(&self, process: usize) -> bool {
        self.member(process).is_unordered
    }

    /// damage.md: if an entry is damaged, "A subscriber that reaches the damaged entry gets `Missed` at once".
    pub(super) fn is_damaged(&self, member: usize) -> bool {
        self.trace.harms(member).any(|it| matches!(it.harm, Harm::Entry | Harm::Structure | Harm::Page))
    }

    /// The list is in the table `records`. files.md: after damage to that, "A topic that is not open reports a loss".
    pub(super) fn has_damaged_list(&self, member: usize, at: Duration) -> bool {
        self.trace.incidents.iter().any(|it| it.member == member && it.harm == Harm::List && it.at <= at)
    }

    /// results.md: for `messages_lost`, "damage to the log has destroyed an unconfirmed value, or the index of an unconfirmed message".
    pub(super) fn may_have_lost_unconfirmed(&self, process: usize) -> bool {
        let own = &self.trace.processes[process];
        let is_earlier = |other: usize| other != process && self.trace.processes[other].member == own.member;
        let has_written = self.trace.published.values().any(|it| is_earlier(it.process))
            || self.trace.values.writes.iter().any(|it| is_earlier(it.process));
        has_written
            && self
                .incidents_until_open(process)
                .any(|it| matches!(it.harm, Harm::Entry | Harm::Structure | Harm::Page))
    }

    /// The contract: "A loss is reported only if the node cannot rule it out." A side file that was lost in this time may have held an
    /// unconfirmed message. An older copy of an open log's file lacks its side files too.
    ///
    /// logs.md restores a backup thus: "stop the node, delete `<log.path>-wal*`, and copy the backup to `log.path`". If those files
    /// stay, the node finds side files that it cannot use.
    pub(super) fn may_have_lost_side_file(&self, member: usize, time: Range<Duration>) -> bool {
        let may_be_older_file = |harm: Harm| harm == Harm::Replaced && self.scenario.has(Feature::OlderFile);
        let mut incidents = self.trace.harms(member).filter(|it| (time.start..=time.end).contains(&it.at));
        let has_harmed_side_file = incidents.any(|it| it.harm.is_to_side_file() || may_be_older_file(it.harm));

        let mut restores = self.trace.restores_beside_side_files.iter();
        let has_foreign_side_file = restores.any(|(who, at)| *who == member && (time.start..=time.end).contains(at));
        has_harmed_side_file || has_foreign_side_file
    }

    /// results.md: "When a topic with a log closes, only 8 MiB of an unread history stay readable. The subscriber gets `Lagged` in place of
    /// the rest."
    pub(super) fn closes_during_history(&self, subscriber: &Subscriber, at: Duration) -> bool {
        let own = &self.trace.processes[subscriber.process];
        let member = self.member(subscriber.process);
        let Some(closing) = own.closing.filter(|closing| *closing <= at) else { return false };
        let has_history = member.log.is_some() && (member.wants_history || member.history_age.is_some());
        let has_ended = own.plain.iter().any(|(at, seen)| *at < closing && matches!(seen, Seen::HistoryEnd));
        let has_read_full_queue = || self.trace.fills_queue_at_close(subscriber.process, &own.plain, at);
        !subscriber.has_cursor && has_history && !has_ended && has_read_full_queue()
    }

    /// logs.md: if "The file is damaged beyond repair, or is not a log", "Joining fails with an error that names `log.path`".
    /// errors.md has an error for "Both copies of the list in a `state_dir` are damaged". Without room for a rebuild,
    /// by damage.md, "If the log is not open yet, and opening it requires the damaged part of the file, joining the topic fails".
    pub(super) fn may_be_unusable(&self, process: usize, error: &str) -> bool {
        let count = |harms: &[Harm]| self.incidents_until_open(process).filter(|it| harms.contains(&it.harm)).count();
        let lacks_room =
            error.contains("cannot be rebuilt") && self.has_full_disk(self.trace.processes[process].member);
        lacks_room && count(&[Harm::Entry, Harm::List]) > 0
            || error.contains("log.path") && count(&[Harm::Overwritten, Harm::Structure, Harm::Page]) > 0
            || error.contains(STATE_DIR) && count(&[Harm::State]) > 1
    }

    /// damage.md: the log reports nothing if "The last record of a side file is damaged, or the file's end is cut off", or if "A
    /// side file was replaced by an older copy of itself".
    pub(super) fn is_noticeable(&self, harm: Harm) -> bool {
        matches!(harm, Harm::SideFileGone | Harm::SideFileDamaged)
    }

    /// events.md: `close` "returns only when the log is closed". A full disk refuses that work.
    pub(super) fn has_closed_log(&self, process: usize) -> bool {
        self.trace.processes[process].closed.is_some() && !self.has_full_disk(self.trace.processes[process].member)
    }

    /// errors.md has an error for "The owner's disk is full".
    pub(super) fn has_full_disk(&self, member: usize) -> bool {
        self.scenario.steps.iter().any(|(_, step)| matches!(step, Step::FullDisk(who, true) if *who == member))
    }

    /// Until when closing may wait before its `close_timeout` begins. events.md: "The wait ends 30 s after that `broadcast` or `set`, or later
    /// while bytes are moving."
    pub(super) fn acknowledgment_deadline(&self, process: usize, closes: &Range<Duration>) -> Duration {
        let member = self.member(process);
        if member.log.is_some() || member.skips {
            return closes.start;
        }

        let messages = self.trace.published.values().filter(|it| it.process == process).map(|it| it.at);
        let writes =
            self.trace.values.writes.iter().filter(|it| it.process == process).map(|it| it.time.end.min(closes.end));
        // Bytes have moved as long as another member has got messages of this process.
        let is_own = |seen: &Seen| seen.message().is_some_and(|id| Some(id.author) == self.trace.processes[process].id);
        let events = self.trace.processes.iter().flat_map(|other| other.plain.iter().chain(&other.cursor));
        let arrivals = events.filter(|(at, seen)| *at < closes.end && is_own(seen)).map(|(at, _)| *at);

        let Some(latest) = messages.chain(writes).chain(arrivals).max() else { return closes.start };
        // results.md: "the wait for an acknowledgment lasts at least 1.5 s".
        (latest + ACKNOWLEDGMENT_WAIT).max(closes.start + Duration::from_millis(1500))
    }

    /// events.md: "On a slow disk, that can take longer than `close_timeout`."
    pub(super) fn has_slow_disk(&self, member: usize) -> bool {
        self.scenario.steps.iter().any(|(_, step)| matches!(step, Step::SlowDisk(who, true) if *who == member))
    }

    /// The times at which the disk may show what a process confirms at `at`. files.md: "A node detects damage only in what it reads, and
    /// confirms a lost message until then." So the message was there before the damage.
    pub(super) fn times_of_evidence(&self, process: usize, at: Duration) -> Vec<Duration> {
        let own = &self.trace.processes[process];
        let may_be_unnoticed = |it: &&Incident| {
            let is_inside = matches!(it.harm, Harm::Entry | Harm::Structure | Harm::Page);
            it.process == Some(process) || is_inside && !self.is_repaired(own.member, own.started..at)
        };
        let incidents = self.trace.harms(own.member).filter(|it| it.at <= at).filter(may_be_unnoticed);
        [at].into_iter().chain(incidents.map(|it| it.at.saturating_sub(MOMENT))).collect()
    }

    /// Whether a process has flushed a message or a value in this time, which only damage to its open files keeps from the next process.
    /// files.md: "A node detects damage only in what it reads, and confirms a lost message until then."
    pub(super) fn has_flushed_behind_damage(&self, process: usize, time: Range<Duration>, has: Has<'_>) -> bool {
        let member = self.trace.processes[process].member;
        let hides_later_data = |it: &&Incident| match it.harm {
            Harm::Structure | Harm::Page => !self.is_repaired(member, time.clone()),
            Harm::SideFileDamaged | Harm::SideFileShortened => true,
            _ => false,
        };
        let mut incidents = self.trace.harms(member).filter(|it| it.process == Some(process)).filter(hides_later_data);
        incidents.any(|it| self.disks.had_but_for_damage(member, it.at, time.start.max(it.at)..time.end, has))
    }

    /// Whether a process has had the time to notice that its log was "deleted, moved or overwritten", and to tell its neighbor.
    pub(super) fn has_withdrawn_all(&self, keeper: usize, neighbor: usize, at: Duration) -> bool {
        let mut incidents = self.trace.incidents.iter().filter(|it| it.process == Some(keeper));
        incidents.any(|it| it.harm.takes_log_away() && it.at + NOTICING + REACHABLE <= at)
            && self.has_withdrawn(keeper, neighbor, at)
    }

    /// Whether a member's log was rebuilt before this time, and has not been harmed since.
    fn is_repaired(&self, member: usize, time: Range<Duration>) -> bool {
        let last_harm = self.trace.harms(member).map(|it| it.at).filter(|at| *at <= time.end).max();
        self.trace.rebuilds.iter().any(|(who, at)| *who == member && Some(*at) > last_harm && *at <= time.start)
    }

    /// damage.md: after a rebuild, the node "withdraws its confirmations of the lost messages".
    pub(super) fn has_withdrawn_lost(&self, keeper: usize, neighbor: usize, at: Duration) -> bool {
        let time = before(at, REACHABLE);
        let is_heard =
            self.trace.were_neighbors(keeper, neighbor, time.clone()) && !self.trace.was_congested(time.clone());
        self.is_repaired(self.trace.processes[keeper].member, time)
            && (is_heard || self.has_withdrawn(keeper, neighbor, at))
    }

    /// damage.md: a node notices the loss of its log's file "at its next write to the log or call of `flush`, and otherwise
    /// within 30 s. It then withdraws its confirmations".
    fn has_withdrawn(&self, keeper: usize, neighbor: usize, at: Duration) -> bool {
        let samples = self.trace.during(before(at, NOTICING + REACHABLE));
        samples.iter().all(|it| it.detached_neighbors.contains(&(keeper, neighbor)) && !it.is_congested)
    }

    /// threats.md: "If a node loses its copy of the access list, the node forgets all removals".
    pub(super) fn may_have_forgotten_removal(&self, process: usize) -> bool {
        let member = self.member(process);
        let loses_list = |harm: Harm| harm.is_to_whole_log() || harm == Harm::List;
        let has_log = member.log.is_some() && !self.incidents_before(process).any(|it| loses_list(it.harm));
        let has_folder = member.has_state_dir && !self.incidents_before(process).any(|it| it.harm == Harm::State);
        !has_log && !has_folder
    }

    /// From when on a message may be void. access.md: at first, "the manifest lists the messages that the owner has in its own log", and a
    /// member "gives void messages to nobody except the owner".
    pub(super) fn may_be_void(&self, id: &MessageId) -> Option<Duration> {
        let removal = self.trace.removal.as_ref().filter(|removal| removal.key == id.author)?;
        let is_in_manifest = self.keeps_all(0) && self.has_had(removal.process, id, removal.began);
        (!is_in_manifest).then_some(removal.began)
    }

    /// guarantees.md: if "the file was replaced or restored from a backup", a subscriber with an unknown cursor "gets `Lagged`
    /// without a count, and then all messages in the log".
    pub(super) fn may_have_unknown_cursor(&self, process: usize, at: Duration) -> bool {
        let own = &self.trace.processes[process];
        let is_first_event = own.cursor.first().is_some_and(|(first, _)| *first == at);
        self.incidents_until_open(process).any(|it| it.harm.is_to_whole_log() || it.harm.is_to_side_file())
            && is_first_event
    }

    /// Whether the last harm to a log has replaced its file. Only then is it certain that a subscriber gets "all messages in the log".
    pub(super) fn has_other_file(&self, process: usize) -> bool {
        let harms = self.incidents_before(process).map(|it| it.harm);
        let last = harms.filter(|harm| harm.is_to_whole_log() || harm.is_to_side_file()).last();
        last == Some(Harm::Replaced) && !self.may_have_lost_index(process)
    }

    /// damage.md, if both copies of the index are damaged: "a subscriber with a cursor gets `Lagged` first, and may get those messages a
    /// second time". That concerns messages that the log "had already trimmed or lost".
    pub(super) fn may_have_lost_index(&self, process: usize) -> bool {
        self.incidents_until_open(process).any(|it| matches!(it.harm, Harm::Page | Harm::Structure))
    }

    /// `trimming.rs` has the rules.
    pub(super) fn may_have_trimmed(&self, member: usize, id: &MessageId, at: Duration) -> bool {
        self.trimmable[member].get(id).is_some_and(|since| *since <= at)
    }

    /// Until when each index that knows a message has to remember its session. replication.md limits the "idle sessions in the index", and
    /// no run reaches the limit for those that were "active in the last 30 minutes".
    pub(super) fn remembered_until(&self, id: &MessageId) -> Duration {
        let limit = self.scenario.limits.get("index_sessions");
        let first_beyond = limit.and_then(|limit| self.trace.processes.get(*limit));
        first_beyond.map_or(Duration::MAX, |process| process.started.max(self.old_from(id)))
    }

    /// From when on a message may look old enough to be forgotten. threats.md: a liar can "Misstate ages".
    fn old_from(&self, id: &MessageId) -> Duration {
        let began = self.trace.published[id].began;
        if self.may_have_wrong_age(id) || !self.are_correct() {
            began
        } else {
            began + (MIN_FORGOTTEN_AGE - AGE_TOLERANCE).saturating_sub(self.extra_age(id))
        }
    }

    /// guarantees.md: subscribers get `Lagged` if "a node is offline during an author's session", and "the neighbors forget that
    /// session".
    /// results.md: the same if the log has "forgotten its oldest sessions, and another member offers a message that is as old as those
    /// sessions".
    fn may_have_forgotten_any(&self, at: Duration) -> bool {
        self.trace.published.keys().any(|id| self.remembered_until(id) <= at)
            || (0..self.scenario.members.len()).any(|member| self.may_forget_trimmed(member, at))
    }

    /// files.md: beyond a number of sessions whose messages were all trimmed, "the log forgets the oldest of these sessions".
    fn may_forget_trimmed(&self, member: usize, at: Duration) -> bool {
        let Some(limit) = self.scenario.limits.get("empty_sessions").filter(|_| at >= MIN_FORGOTTEN_AGE) else {
            return false;
        };
        let trimmed = self.trace.published.keys().filter(|id| self.may_have_trimmed(member, id, at));
        let sessions: BTreeSet<_> = trimmed.map(|id| (id.author, id.session)).collect();
        let unknown = self.trace.attempts.len() + usize::from(self.scenario.has(Feature::Unsigned));
        self.scenario.members[member].log.is_some_and(|log| !log.is_ample()) && sessions.len() + unknown > *limit
    }

    /// replication.md: a keeper confirms a trimmed message "until its log has forgotten the session".
    pub(super) fn may_have_forgotten(&self, keeper: usize, id: &MessageId, at: Duration) -> bool {
        let member = self.trace.processes[keeper].member;
        self.trace.published[id].began + MIN_FORGOTTEN_AGE <= at
            && self.may_have_trimmed(member, id, at)
            && self.may_forget_trimmed(member, at)
    }

    /// results.md: "A paused node does not dial any member", so it cannot find out that a listed keeper is gone.
    pub(super) fn may_await_resume(&self, process: usize, keeper: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let is_paused = |sample: &Sample| sample.paused_neighbors.iter().any(|(paused, _)| *paused == process);
        trace.processes[keeper].id != trace.processes[process].id && trace.during(time).iter().any(is_paused)
    }

    /// results.md: "If no other keeper gives the node a complete list, the subscriber gets `Lagged` and then `HistoryEnd`".
    /// confirming.md: `sync` is false if "the only keeper went away before it had said what it holds".
    pub(super) fn may_have_lost_keeper(&self, process: usize, time: Range<Duration>) -> bool {
        let (trace, time) = (self.trace, time.start.saturating_sub(IDLE_TIMEOUT)..time.end);
        let has_left = |other: usize| {
            let is_in = |sample: &Sample| sample.components.contains_key(&other);
            let has_died = trace.processes[other].killed.is_some_and(|killed| killed <= time.end);
            let (samples, started) = (trace.during(time.clone()), trace.processes[other].started);
            let was_out = started < samples[0].at && !is_in(&samples[0]);
            has_died || was_out || samples.windows(2).any(|pair| is_in(&pair[0]) && !is_in(&pair[1]))
        };
        let mut keepers = trace.living(time.clone()).filter(|it| *it != process && self.member(*it).is_keeper());
        keepers.any(|keeper| has_left(keeper) || has_left(process) || trace.was_cut(time.clone()))
    }

    /// The cases above, and files.md: "The subscriber gets `Lagged` instead if the log no longer knows which of the trimmed messages
    /// came after the subscriber's cursor." results.md: the same if the node missed sessions, and "the other members had forgotten those
    /// sessions".
    /// damage.md: if a side file is missing or damaged, "Subscribers get `Lagged`".
    pub(super) fn may_lag(&self, subscriber: &Subscriber, at: Duration) -> bool {
        let member = self.trace.processes[subscriber.process].member;
        let is_trimmed = |id| !subscriber.got.contains_key(id) && self.may_have_trimmed(member, id, at);
        self.may_have_forgotten_any(at)
            || self.reads_harmed_log(subscriber, at)
            || subscriber.has_cursor && self.has_damaged_list(member, at)
            || subscriber.has_cursor && self.trace.published.keys().any(is_trimmed)
            || self.may_end_partial_history(subscriber, at)
            || self.closes_during_history(subscriber, at)
    }

    /// Whether a `Lagged` at this time may stand for a message although a reachable member holds it: the message itself was trimmed, lost
    /// or forgotten. After an unknown cursor, by results.md, the subscriber can "Expect to get all messages in the log again".
    pub(super) fn may_lag_for(&self, subscriber: &Subscriber, id: &MessageId, at: Duration) -> bool {
        let processes = &self.trace.processes;
        let member = processes[subscriber.process].member;
        let may_have_lost = |it: &Incident| {
            let is_other_file = it.harm.takes_log_away() && it.process != Some(subscriber.process);
            let written_until = it.process.map_or(it.at, |process| processes[process].killed.unwrap_or(at));
            it.at <= at && !is_other_file && self.trace.published[id].began <= written_until
        };
        subscriber.has_cursor && (self.may_have_trimmed(member, id, at) || self.losses(member).any(may_have_lost))
            || self.closes_during_history(subscriber, at)
            || self.old_from(id) <= at && self.may_have_forgotten_any(at)
    }

    /// The same for a message that nobody holds. guarantees.md: "That `Lagged` also stands for every other missed session that was last
    /// active before the event. If the neighbors later forget such a session too, the subscriber need not get a second `Lagged`."
    pub(super) fn may_lag_for_lost(&self, subscriber: &Subscriber, id: &MessageId, at: Duration) -> bool {
        let mut rest = self.trace.published.range(*id..MessageId::new(id.author, id.session, u64::MAX));
        self.reads_harmed_log(subscriber, at) || rest.all(|(_, it)| it.began <= at) && self.may_have_forgotten_any(at)
    }

    fn reads_harmed_log(&self, subscriber: &Subscriber, at: Duration) -> bool {
        subscriber.has_cursor && self.losses(self.trace.processes[subscriber.process].member).any(|it| it.at <= at)
    }

    /// The `Lagged` of a keeper that has left comes right before `HistoryEnd`.
    fn may_end_partial_history(&self, subscriber: &Subscriber, at: Duration) -> bool {
        let own = &self.trace.processes[subscriber.process];
        let events = if subscriber.has_cursor { &own.cursor } else { &own.plain };
        let is_last =
            |pair: &[(Duration, Seen)]| matches!(pair, [(time, Seen::Lagged), (_, Seen::HistoryEnd)] if *time == at);
        events.windows(2).any(is_last) && self.may_have_lost_keeper(subscriber.process, own.started..at)
    }

    /// Whether a process had an open connection to another one at some point of this time. results.md: "That many keepers are connected
    /// now". The simulated network closes a connection that is silent for 15 s.
    pub(super) fn may_seem_connected(&self, process: usize, other: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let (own, theirs) = (&trace.processes[process], &trace.processes[other]);
        // A stopped process learns only afterward that a connection has ended.
        let recently = time.start.saturating_sub(ANSWER_LIFETIME);
        let stop = trace.until(recently).iter().rev().take_while(|it| it.stopped.contains(&process)).last();
        let since = stop.map_or(recently, |sample| sample.at.saturating_sub(ANSWER_LIFETIME));
        let both_lived = own.started.max(theirs.started)..=theirs.killed.unwrap_or(Duration::MAX).min(time.end);
        let mut contacts = trace.contacts.iter().filter(|it| (it.machine, it.peer) == (own.member, theirs.member));
        contacts.any(|it| both_lived.contains(&it.open.start) && since <= it.open.end)
    }

    /// results.md, on a keeper that seems to be gone: "The node dials such a keeper too, but the call waits only 1 s".
    pub(super) fn has_nobody_missed(&self, keeper: usize, at: Duration) -> bool {
        let own = &self.trace.processes[keeper];
        let since = own.joined.unwrap_or(own.started) + MOMENT;
        self.trace.failed_to_reach(keeper, since..at).next().is_none()
    }

    /// replication.md: "The directory has the 8 advertisements with the highest versions", and a keeper advertises itself "if
    /// at most 4 entries are unsuspected".
    pub(super) fn is_listed(&self, keeper: usize, time: Range<Duration>) -> bool {
        let keepers = |time| self.trace.living(time).filter(|it| self.member(*it).is_keeper());
        let ever: BTreeSet<_> = keepers(Duration::ZERO..time.end).map(|it| self.trace.processes[it].id).collect();
        self.member(keeper).is_keeper()
            && (ever.len() <= KEEPERS
                || keepers(time.start.saturating_sub(IDLE_TIMEOUT)..time.end).count() <= FEW_KEEPERS)
    }

    /// Whether a message is too old for the live subscriber of a process. replication.md: "Latency and the merging of marks can make a
    /// message look younger", and "Ages from a reopened log rest on a wall clock".
    pub(super) fn is_before_floor(&self, process: usize, id: &MessageId) -> bool {
        let (trace, member) = (self.trace, self.member(process));
        let reach = member.history_age.unwrap_or(DeliveryConfig::default().recent());
        let floor = trace.processes[process].started.saturating_sub(reach + IDLE_TIMEOUT);
        let Some(published) = trace.published.get(id).filter(|it| it.at < floor) else { return false };
        let came = self.delivered[process].get(id).copied().unwrap_or(Duration::MAX);
        let has_measured = |other: usize| {
            let holder = &trace.processes[other];
            let is_from_log = ids(holder.recovered.iter().flatten()).any(|found| found == *id);
            self.has_delivered(other, id, floor) && !is_from_log && holder.killed.is_none_or(|at| at > came)
        };
        let measurers: Vec<usize> = (0..trace.processes.len()).filter(|it| has_measured(*it)).collect();
        let may_have_estimate = |other: usize| {
            other != process
                && self.member(other).log.is_some()
                && trace.processes[other].started > published.began
                && !measurers.iter().any(|measurer| trace.were_connected(other, *measurer, floor..came))
        };
        // replication.md: with a log, live subscribers "may get a message from long before the join, if no member that has measured the
        // message's age responds".
        let has_true_age =
            member.log.is_none() || !measurers.is_empty() && !trace.living(floor..came).any(may_have_estimate);
        has_true_age
            && !trace.was_congested(published.at..floor)
            && !member.wants_history
            && self.are_clocks_right()
            && self.are_correct()
    }
}

/// Retained values. All quotations are from guarantees.md, results.md, limits.md and values.md.
impl<'a> Model<'a> {
    /// The guarantees of values "assume that no member lies", and "that all tables have room".
    pub(super) fn do_values_spread(&self) -> bool {
        self.are_correct() && self.have_tables_room()
    }

    /// The limit of "the table, with the values of other members" is "twice `values.size`".
    fn have_tables_room(&self) -> bool {
        self.scenario.members.iter().filter_map(|it| it.values_size).all(|limit| self.largest_table() <= 2 * limit)
    }

    /// The later write wins "if all writers of the key have had correct clocks".
    pub(super) fn have_writers_right_clocks(&self, key: &str) -> bool {
        let mut writes = self.trace.values.writes.iter().filter(|it| it.stamp.key == key);
        writes.all(|write| !self.sets_clock(self.trace.processes[write.process].member))
    }

    /// "Each remaining member takes the void values out of its table", and "If any member still has that earlier value, the key gets that
    /// value again on all members." A value stays valid if the owner has it.
    pub(super) fn may_go_back(&self, key: &str, at: Duration) -> bool {
        let Some(removal) = self.trace.removal.as_ref().filter(|it| it.began <= at) else { return false };
        let is_kept =
            |it: &Stamp| removal.report.is_some() && self.is_intact(0) && self.table_at_removal().contains(it);
        let mut writes = self.trace.values.writes.iter().filter(|it| it.has_happened != Some(false));
        writes.any(|it| it.stamp.key == key && it.stamp.author == removal.key && !is_kept(&it.stamp))
    }

    pub(super) fn table_at_removal(&self) -> &'a [Stamp] {
        let reading = self.trace.values.readings.iter().find(|it| it.occasion == Occasion::BeforeRemoval);
        reading.map_or(&[], |it| &it.table.values)
    }

    /// For a void value, "`watch` reports that key as deleted".
    pub(super) fn may_report_void(&self, stamp: &Stamp, at: Duration) -> bool {
        let is_removed = self.trace.removal.as_ref().is_some_and(|it| it.key == stamp.author);
        is_removed && stamp.content.is_none() && self.may_go_back(&stamp.key, at)
    }

    /// "A leaf fetches only the keys that it writes".
    pub(super) fn has_whole_table(&self, process: usize) -> bool {
        !self.member(process).only_publishes
    }

    /// `values` "keeps waiting if the only keeper leaves before sending its table".
    pub(super) fn may_await_keeper(&self, process: usize, time: Range<Duration>) -> bool {
        let trace = self.trace;
        let keepers = || (0..trace.processes.len()).filter(|it| *it != process && self.member(*it).is_keeper());
        let has_left =
            |it| self.may_seem_connected(process, it, time.clone()) && !trace.were_connected(process, it, time.clone());
        keepers().any(has_left) && !keepers().any(|it| trace.were_neighbors(process, it, before(time.end, REACHABLE)))
    }

    /// Without room, "`values` and `sync` fail with `REFUSED`". `sync` is true only if "each write of the node is confirmed", which takes
    /// a member that accepts the write.
    pub(super) fn may_values_fail_sync(&self, process: usize, time: Range<Duration>) -> bool {
        let (trace, member) = (self.trace, self.trace.processes[process].member);
        let mut writes = trace.values.writes.iter().filter(|it| it.time.start <= time.end);
        let accepts = |other: usize| {
            self.has_whole_table(other)
                && self.is_intact(trace.processes[other].member)
                && trace.were_neighbors(process, other, time.clone())
        };
        !self.have_tables_room()
            || writes.any(|it| trace.processes[it.process].member == member) && !trace.living(time.clone()).any(accepts)
    }
}
