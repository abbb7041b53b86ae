//! The one place that decides what a call of `sync` reports. `handle/syncing.rs` collects the facts.

use crate::base::{
    error::Error,
    sync_report::{SyncOutcome, SyncReport},
};

/// What a call has found out about one topic. The default is a call that has met no problem and no keeper.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SyncFacts {
    /// The only keeper went away before it had answered, or before it had taken this log's messages.
    pub(super) has_lost_keeper: bool,
    /// Other members have values for which this node's table has no room.
    pub(super) is_table_full: bool,
    /// No reachable member takes one of this node's writes.
    pub(super) has_stranded_value: bool,
    /// The topic has closed before its part of the call was done.
    pub(super) has_closed: bool,
    pub(super) has_failed_flush: bool,
    /// No reachable member takes one of this node's messages.
    pub(super) has_stranded_message: bool,
    /// Damage to the log has destroyed a message or a value that nobody had confirmed.
    pub(super) has_lost_unconfirmed: bool,
    pub(super) has_keeper_answered: bool,
}

/// Why a call has stopped waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncEnd {
    AllTopicsDone,
    TimedOut,
    Interrupted,
}

/// The most serious problem on any topic is the outcome.
pub(crate) fn report(end: SyncEnd, topics: &[SyncFacts]) -> SyncReport {
    let any = |is_true: fn(&SyncFacts) -> bool| topics.iter().any(is_true);
    let outcome = match end {
        SyncEnd::AllTopicsDone if any(|it| it.has_stranded_message || it.has_lost_unconfirmed) => {
            SyncOutcome::MessagesLost
        }
        SyncEnd::AllTopicsDone if any(|it| it.has_failed_flush) => SyncOutcome::LogFailed,
        _ if any(|it| it.has_closed) => SyncOutcome::TopicClosed,

        // A program repeats a call that has ended early, and the next call finds the other problems again.
        SyncEnd::TimedOut => SyncOutcome::TimedOut,
        SyncEnd::Interrupted => SyncOutcome::Interrupted,

        SyncEnd::AllTopicsDone if any(|it| it.has_stranded_value) => SyncOutcome::ValuesUnconfirmed,
        SyncEnd::AllTopicsDone if any(|it| it.is_table_full) => SyncOutcome::TableFull,
        SyncEnd::AllTopicsDone if any(|it| it.has_lost_keeper) => SyncOutcome::KeeperLost,
        SyncEnd::AllTopicsDone => SyncOutcome::Complete,
    };

    let keeper_answered = !topics.is_empty() && topics.iter().all(|topic| topic.has_keeper_answered);
    SyncReport { outcome, keeper_answered }
}

/// Programs repeat a `sync` that is false. So an outcome is an error unless calling again can help.
pub(crate) fn error(outcome: SyncOutcome, flush_error: Option<Error>, file_error: Option<Error>) -> Option<Error> {
    let no_room = |problem: &str| Some(Error::TableFull(problem.into()));
    match outcome {
        SyncOutcome::Complete | SyncOutcome::TimedOut | SyncOutcome::Interrupted | SyncOutcome::KeeperLost => None,
        SyncOutcome::TableFull => no_room("this node's table has no room for the values of other members"),
        SyncOutcome::ValuesUnconfirmed => {
            no_room("no responding member has room for a value that this node has written")
        }
        SyncOutcome::TopicClosed => Some(Error::Closed("a topic of the node")),
        SyncOutcome::LogFailed => flush_error,
        SyncOutcome::MessagesLost => Some(file_error.unwrap_or(Error::MessagesLost)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In the order of "Outcomes of `sync`" in the manual.
    fn problems() -> [(SyncFacts, SyncOutcome); 8] {
        let none = SyncFacts::default();
        [
            (none, SyncOutcome::Complete),
            (SyncFacts { has_lost_keeper: true, ..none }, SyncOutcome::KeeperLost),
            (SyncFacts { is_table_full: true, ..none }, SyncOutcome::TableFull),
            (SyncFacts { has_stranded_value: true, ..none }, SyncOutcome::ValuesUnconfirmed),
            (SyncFacts { has_closed: true, ..none }, SyncOutcome::TopicClosed),
            (SyncFacts { has_failed_flush: true, ..none }, SyncOutcome::LogFailed),
            (SyncFacts { has_stranded_message: true, ..none }, SyncOutcome::MessagesLost),
            (SyncFacts { has_lost_unconfirmed: true, ..none }, SyncOutcome::MessagesLost),
        ]
    }

    #[test]
    fn the_last_outcome_that_applies_is_reported() {
        for (place, (worse, outcome)) in problems().into_iter().enumerate() {
            for (milder, _) in &problems()[..=place] {
                assert_eq!(report(SyncEnd::AllTopicsDone, &[*milder, worse]).outcome, outcome);
                assert_eq!(report(SyncEnd::AllTopicsDone, &[worse, *milder]).outcome, outcome);
            }
        }
    }

    #[test]
    fn a_call_that_ends_early_reports_no_problem_but_a_closed_topic() {
        for (end, early) in
            [(SyncEnd::TimedOut, SyncOutcome::TimedOut), (SyncEnd::Interrupted, SyncOutcome::Interrupted)]
        {
            for (facts, outcome) in problems() {
                let expected = if outcome == SyncOutcome::TopicClosed { outcome } else { early };
                assert_eq!(report(end, &[facts]).outcome, expected);
            }
        }
    }

    #[test]
    fn a_keeper_has_to_answer_on_every_topic() {
        let silent = SyncFacts::default();
        let answered = SyncFacts { has_keeper_answered: true, ..silent };
        for (topics, expected) in [(&[][..], false), (&[answered], true), (&[answered, silent], false)] {
            assert_eq!(report(SyncEnd::TimedOut, topics).keeper_answered, expected);
        }
    }
}
