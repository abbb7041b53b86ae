//! Notices that sessions may have been dropped while this node and its neighbors were cut off together.
//!
//! A Hello names only the newest session that a peer has dropped. If the node knows that session, it has normally heard of the older ones
//! too. That does not hold when a partition ends at a neighbor. The neighbor then passes on the sessions that are left, without a Hello,
//! and the node knows the next session that anybody drops.

use crate::{
    base::timeline::Millis,
    delivery::timers::{self, ms},
    wire::v2::replication::Have,
};

/// The last time that this node has heard of sessions which were already old enough to be dropped.
#[derive(Debug, Default)]
pub(in crate::delivery::replica) struct Reunion(Option<LateSessions>);

#[derive(Debug, Clone, Copy)]
struct LateSessions {
    /// When the oldest of them last published.
    published_at: Millis,
    /// By this time, each neighbor has sent another Hello. A peer that drops these sessions only later still had the older ones.
    expires_at: Millis,
}

impl Reunion {
    /// A reconciled peer names a session that the index lacks. The node first met a peer at `met`.
    pub(in crate::delivery::replica) fn note_new_session(&mut self, now: Millis, met: Millis, have: &Have) {
        let Some(age) = have.marks.iter().map(|(_, age)| *age as Millis).min() else { return };
        let published_at = now - age;
        // An author with a log may publish offline, so its old sessions show no partition.
        let is_late = have.author_has_log == Some(false) && age > ms(timers::MIN_SESSION_IDLE);
        if !is_late || published_at <= met {
            return;
        }

        let earlier = self.0.filter(|it| now <= it.expires_at);
        self.0 = Some(LateSessions {
            published_at: earlier.map_or(published_at, |it| it.published_at.min(published_at)),
            expires_at: now + ms(timers::WATCH_LIFETIME) + ms(timers::AGE_TOLERANCE),
        });
    }

    /// A peer's newest dropped session has this age. Returns true, once, if that peer may have dropped sessions that the node has missed.
    pub(in crate::delivery::replica) fn report(&mut self, now: Millis, age: Millis) -> bool {
        let dropped_until = now - age + ms(timers::AGE_TOLERANCE);
        self.0.take_if(|late| now <= late.expires_at && late.published_at <= dropped_until).is_some()
    }
}
