//! Bounds the number of sessions that a log remembers after it has trimmed all of their messages.
//!
//! One time, the *horizon*, replaces the sessions that are forgotten. None of them has begun or sent a message after it. The log takes no
//! message that may belong to one of them, so no message is stored twice.

use super::{entry::Stored, log_index::Coverage};
use crate::{
    base::{ids::SessionId, timeline::Millis},
    store::proto::{Held, Session},
    wire::v2::replication::MAX_AGE,
};

/// So many of this node's own sessions are remembered in addition, until `sync` has reported their lost messages.
const MAX_UNREPORTED: usize = 1024;

impl Coverage {
    /// A time in the future shows that the clock was set back. It must not make the log refuse every new message.
    pub(crate) fn horizon(&self, now: Millis) -> Option<Millis> {
        self.forgotten.map(|(.., time)| time).filter(|time| *time <= now)
    }
}

impl Held {
    /// The log may have had and forgotten the messages of a session before this number.
    pub(crate) fn uncertain_end(&self, id: &SessionId, horizon: Option<Millis>) -> u64 {
        if horizon < Some(as_time(id.session)) {
            return 0;
        }
        self.session(id).and_then(Session::first_stored).unwrap_or(u64::MAX)
    }

    /// Declines a message that the log may have had and forgotten. Returns its session if it has done so.
    pub(crate) fn refuse_forgotten(
        &mut self,
        message: &Stored,
        published: Millis,
        horizon: Option<Millis>,
    ) -> Option<SessionId> {
        let horizon = horizon?;
        let (id, number) = message.id()?;
        let sent_ms = message.read()?.head.sent_ms;
        if as_time(sent_ms) > horizon || number >= self.uncertain_end(&id, Some(horizon)) {
            return None;
        }
        let session = self.sessions.entry(id).or_default();
        session.refuse(number);
        // When this record is forgotten in turn, the horizon covers the age that peers claim, and the message is not requested again.
        session.annex.timeline.note(number + 1, published);
        Some(id)
    }

    /// Records those of these numbers as reported that the log may have had and forgotten, so that no gap names them. Returns whether
    /// there were any.
    pub(crate) fn skip_forgotten(&mut self, id: &SessionId, first: u64, end: u64, horizon: Option<Millis>) -> bool {
        let end = end.min(self.uncertain_end(id, horizon));
        if first >= end {
            return false;
        }
        let session = self.sessions.entry(*id).or_default();
        let unreported = session.unreported(first, end);
        session.missed = session.missed.with(&unreported);
        !unreported.is_empty()
    }

    /// The sessions without entries that may be forgotten, each with the time that the horizon has to cover. The oldest comes first.
    pub(crate) fn empty_sessions(&self) -> Vec<(Millis, SessionId)> {
        let mut empty = Vec::new();
        let mut unreported = Vec::new();
        let mut unanswered = Vec::new();

        for (id, session) in self.sessions.iter().filter(|(_, session)| session.is_emptied()) {
            let stamped = as_time(id.session.max(session.annex.sent_ms));
            let time = session.annex.timeline.last().map_or(stamped, |published| published.max(stamped));
            if session.has_unconfirmed_for_sync() {
                unreported.push((time, *id));
            } else if session.annex.receipts.answered.is_some_and(|first| first < session.stored_end()) {
                // A receipt does not say whose it is, so a named keeper may still lack these.
                unanswered.push((time, *id));
            } else {
                empty.push((time, *id));
            }
        }

        for mut kept in [unreported, unanswered] {
            kept.sort_unstable();
            kept.truncate(kept.len().saturating_sub(MAX_UNREPORTED));
            empty.extend(kept);
        }
        empty.sort_unstable();
        empty
    }

    /// Drops one of the [`Held::empty_sessions`], and moves the horizon to its time.
    pub(crate) fn forget(
        &mut self,
        (time, id): (Millis, SessionId),
        coverage: &mut Coverage,
        now: Millis,
    ) -> Option<Session> {
        let session = self.sessions.remove(&id)?;
        let time = time.min(now);
        if coverage.horizon(now) <= Some(time) {
            coverage.forgotten = Some((id, session.next(), time));
        }
        Some(session)
    }
}

fn as_time(unix_ms: u64) -> Millis {
    unix_ms.min(MAX_AGE) as Millis
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{base::ranges::Ranges, store::proto::Receipts};

    /// Each session had two messages, which are trimmed.
    fn forgettable(receipts: impl IntoIterator<Item = Receipts>) -> Vec<u64> {
        let mut held = Held::default();
        for (session, receipts) in (0..).zip(receipts) {
            let session = held.sessions.entry(SessionId { author: [1; 32], session, signed: true }).or_default();
            session.trim(0, 2, 1);
            session.annex.receipts = receipts;
        }
        held.empty_sessions().iter().map(|(_, id)| id.session).collect()
    }

    #[test]
    fn the_newest_1024_sessions_stay_whose_lost_messages_sync_has_yet_to_report() {
        let own = |answered| Receipts { answered: Some(answered), ..Receipts::default() };
        let receipts = [
            Receipts::default(),
            own(2),
            own(1),
            Receipts { stored: Ranges::of(0, 1), ..own(0) },
            Receipts { stored: Ranges::of(0, 1), delivered: Ranges::of(1, 2), ..own(0) },
        ];
        assert_eq!(forgettable(receipts), [0, 1]);
        assert_eq!(forgettable(vec![Receipts { stored: Ranges::of(0, 2), ..own(0) }; 1025]), [0]);
        assert_eq!(forgettable(vec![own(0); 1024]), [0; 0]);
        assert_eq!(forgettable(vec![own(0); 1025]), [0]);
    }
}
