//! The number of a new session. If it repeats an earlier one, members drop the new messages as duplicates.
//!
//! A working clock gives each process a number of its own. Where the clock cannot, a random offset does.

use crate::base::random;

/// 2025-01-01. A clock before this is not set, and may read the same after every boot.
const UNSET_BEFORE_MS: u64 = 1_735_689_600_000;
/// About 50 days, so the session still lies in the past.
const UNSET_SPREAD_MS: u64 = 1 << 32;
/// This one is short, since newcomers ask for all of a session that lies in the future.
const STORED_SPREAD_MS: u64 = 1 << 12;

/// The least number for a new session. `stored` is the author's last one in its log, which may be from a backup.
pub(crate) fn least_session(unix_ms: u64, stored: Option<u64>) -> u64 {
    let beyond = |session: u64, spread: u64| session.saturating_add(1 + random::any::<u64>() % spread);
    let time = if unix_ms < UNSET_BEFORE_MS { beyond(unix_ms, UNSET_SPREAD_MS) } else { unix_ms };
    stored.filter(|stored| *stored >= time).map_or(time, |stored| beyond(stored, STORED_SPREAD_MS))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    #[test]
    fn a_working_clock_gives_the_session() {
        assert_eq!([None, Some(NOW - 1)].map(|stored| least_session(NOW, stored)), [NOW; 2]);
        assert_eq!(least_session(UNSET_BEFORE_MS, None), UNSET_BEFORE_MS);
        assert_eq!(least_session(NOW, Some(u64::MAX)), u64::MAX);
    }

    #[test]
    fn starts_with_the_same_clock_and_the_same_log_get_different_sessions() {
        let cases =
            [(NOW, Some(NOW)), (NOW, Some(NOW + 300_000)), (0, Some(NOW)), (0, None), (UNSET_BEFORE_MS - 1, None)];
        for (unix_ms, stored) in cases {
            let sessions: BTreeSet<u64> = (0..100).map(|_| least_session(unix_ms, stored)).collect();
            let last = stored.map_or(NOW, |stored| stored + STORED_SPREAD_MS);
            assert!(sessions.len() > 50, "{unix_ms}, {stored:?}");
            assert!(
                sessions.iter().all(|session| Some(*session) > stored && *session <= last),
                "{unix_ms}, {stored:?}"
            );
        }
    }
}
