//! Which messages a subscriber that resumes is owed, and which of those it has had in this run.

use std::{collections::HashMap, sync::Arc};

use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::{Millis, Timeline},
    },
    delivery::{history::MAX_CLOCK_SKEW, timers::ms},
    store::{Log, Stored},
};

/// So many sessions are remembered beyond those of the log. A full disk has none of the sessions that it will fetch again.
const SPARE_SESSIONS: usize = 8192;

#[derive(Debug)]
pub(super) struct Owed {
    log: Arc<Log>,
    own: PeerId,
    /// Whether this is the run of the subscriber's first subscription.
    is_first_run: bool,
    sessions: HashMap<SessionId, Progress>,
    /// The number of sessions at which those are forgotten that the log has forgotten.
    forget_at: usize,
}

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The first number that a live event has named.
    live_from: Option<u64>,
    pub(super) delivered: Ranges,
    pub(super) reported: Ranges,
}

impl Owed {
    pub(super) fn new(log: Arc<Log>, own: PeerId, is_first_run: bool) -> Self {
        Self { log, own, is_first_run, sessions: HashMap::new(), forget_at: SPARE_SESSIONS }
    }

    pub(super) fn is_first_run(&self) -> bool {
        self.is_first_run
    }

    /// In the first run, a live event precedes each entry that the subscriber is owed, so the log's dates need not decide anything.
    /// That ends once another process has written to the log, since its entries are there before their live events.
    pub(super) fn is_only_live(&self) -> bool {
        self.is_first_run && !self.log.status().borrow().had_other_writer
    }

    pub(super) fn progress(&mut self, id: &SessionId) -> &mut Progress {
        if self.sessions.len() >= self.forget_at {
            self.forget_sessions();
        }
        self.sessions.entry(*id).or_default()
    }

    fn forget_sessions(&mut self) {
        self.log.index(|held| self.sessions.retain(|id, _| held.session(id).is_some()));
        self.forget_at = 2 * self.sessions.len() + SPARE_SESSIONS;
    }

    /// A live event has named this number. Whatever an ordinary subscriber gets, this one is owed too.
    pub(super) fn note_live(&mut self, id: &SessionId, number: u64) {
        let live_from = &mut self.progress(id).live_from;
        *live_from = Some(live_from.map_or(number, |first| first.min(number)));
    }

    /// Whether the subscriber has yet to get a message that the log has.
    pub(super) fn lacks(&mut self, id: &SessionId, number: u64, message: &Stored) -> bool {
        // After a quick restart under another key, a neighbor replays the last run's messages, so a live event does not make them owed.
        if self.log.index(|held| held.session(id).is_some_and(|session| session.annex.receipts.answered.is_some())) {
            return false;
        }

        let progress = self.progress(id);
        if progress.delivered.contains(number) {
            return false;
        }
        if progress.live_from.is_some_and(|first| first <= number) {
            return true;
        }

        let sent_at = message.read().map(|envelope| envelope.head.sent_ms as Millis);
        self.ask_timeline(id, |timeline, since| !message.replayed || !is_older(timeline, number, sent_at, since))
    }

    /// Those numbers of a gap in the log of which the subscriber has yet to be told.
    pub(super) fn unreported(&mut self, id: &SessionId, first: u64, end: u64) -> Ranges {
        let by_age = self.ask_timeline(id, |timeline, since| Some(end_of_older(timeline, id.session as Millis, since)));
        let progress = self.progress(id);
        let starts = [progress.live_from, progress.delivered.first(), by_age];
        let Some(owed_from) = starts.into_iter().flatten().min() else { return Ranges::default() };
        Ranges::of(owed_from.clamp(first, end), end).without(&progress.delivered).without(&progress.reported)
    }

    /// The default stands for "nothing is owed beyond the live events".
    fn ask_timeline<T: Default>(&self, id: &SessionId, ask: impl FnOnce(&Timeline, Millis) -> T) -> T {
        // The log dates the point again when a member has accepted this node's clock.
        let point = self.log.resume_point().filter(|_| !self.is_only_live() && id.author != self.own);
        let Some(since) = point.map(|point| point.since) else { return T::default() };
        self.log.index(|held| match held.session(id) {
            // An earlier run has published the session under another key.
            Some(session) if session.annex.receipts.answered.is_some() => T::default(),
            Some(session) => ask(&session.annex.timeline, since),
            None => ask(&Timeline::default(), since),
        })
    }
}

/// The number after the messages that were published by the time `since`, of those that the author's clock dates at `stamped_at` or later.
///
/// The timeline rests on ages. A keeper that restarts with a clock that has stepped forward overstates those, by as much as clocks may
/// differ. If the author's clock contradicts the timeline, one of the two is wrong. An unasked message then does less harm than a lost one.
fn end_of_older(timeline: &Timeline, stamped_at: Millis, since: Millis) -> u64 {
    let doubt = if stamped_at > since { ms(MAX_CLOCK_SKEW) } else { 0 };
    timeline.end_at(since - doubt)
}

/// Whether a message was published by the time `since`.
///
/// The timeline is coarse, and a message can look younger than it is. Between the two marks around `since`, the author's timestamp
/// therefore decides, if it fits those marks and leaves no doubt.
fn is_older(timeline: &Timeline, number: u64, sent_at: Option<Millis>, since: Millis) -> bool {
    let Some((old_end, old_at)) = timeline.marks().take_while(|(_, at)| *at <= since).last() else { return false };
    if number < old_end {
        return number < end_of_older(timeline, sent_at.unwrap_or(Millis::MIN), since);
    }

    let is_before_next_mark = timeline.time_of(number) == timeline.time_of(old_end);
    let certainly_older = old_at - ms(MAX_CLOCK_SKEW)..since - ms(MAX_CLOCK_SKEW);
    is_before_next_mark && sent_at.is_some_and(|at| certainly_older.contains(&at))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Millis = 3_600_000;

    #[test]
    fn a_timestamp_decides_only_between_the_marks_around_the_first_subscription() {
        let mut timeline = Timeline::default();
        for (end, hour) in [(10, 100), (20, 110), (30, 120)] {
            timeline.note(end, hour * HOUR);
        }
        let since = 105 * HOUR;
        let cases = [
            (9, 200 * HOUR, true),
            (10, 104 * HOUR, true),
            // The author's clock may be some minutes behind.
            (10, since - 60_000, false),
            // This author's clock is plainly wrong.
            (10, 0, false),
            (20, 104 * HOUR, false),
        ];
        for (number, sent_at, expected) in cases {
            assert_eq!(is_older(&timeline, number, Some(sent_at), since), expected, "{number} at {sent_at}");
        }
    }

    #[test]
    fn a_later_timestamp_outweighs_an_age_only_as_far_as_clocks_may_differ() {
        const MINUTE: Millis = 60_000;
        let since = 100 * HOUR;
        let cases = [(14, since + 1, false), (14, since, true), (15, since + 1, true)];
        for (minutes, sent_at, expected) in cases {
            let mut timeline = Timeline::default();
            timeline.note(1, since - minutes * MINUTE);
            assert_eq!(is_older(&timeline, 0, Some(sent_at), since), expected, "{minutes} minutes, sent at {sent_at}");
        }
    }
}
