use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, MutexGuard},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use zeroize::Zeroizing;

use super::{
    hash32,
    rotation::{DefaultSecretRotation, SecretRotation},
    v2::{PERIOD, Root},
};
use crate::base::{
    error::{Error, Result},
    sync::Unpoisoned,
};

const MINUTE: u64 = 60;

/// A rotation that changes the secret at a certain time: "this secret from that time on".
///
/// All members get the same changes, in time. Whoever lacks one is no member from then on: it finds nobody, and the others let it
/// go within a quarter of an hour. Members compute keys ahead, so a change that some of them would notice too late is refused.
///
/// ```
/// use std::{sync::Arc, time::{Duration, SystemTime}};
/// use dtt_core::{JoinOptions, RotationHandle, SecretSchedule};
///
/// let schedule = Arc::new(SecretSchedule::new());
/// let options = JoinOptions::default().rotation(RotationHandle::new(schedule.clone()));
/// // Later, while the topic is joined:
/// let begins = schedule.change(SystemTime::now() + Duration::from_secs(3600), b"the new secret")?;
/// # Ok::<(), dtt_core::Error>(())
/// ```
#[derive(Default)]
pub struct SecretSchedule(Mutex<Changes>);

#[derive(Default)]
struct Changes {
    /// The root of each secret, by the unix minute from which on it counts.
    roots: BTreeMap<u64, Root>,
    /// The last minute for which a key was computed.
    computed: Option<u64>,
}

/// Shows the times and no secret.
impl fmt::Debug for SecretSchedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretSchedule").field("minutes", &self.lock().roots.keys()).finish()
    }
}

impl SecretSchedule {
    /// A schedule without any change: the topic's own secret counts.
    pub fn new() -> Self {
        Self::default()
    }

    /// From this time on, members need this secret. It counts from the first half hour that begins then or later, which is returned.
    ///
    /// A program that starts again sets all changes before it joins, those of the past as well. While the topic is joined, a change has
    /// to be so early that no member has computed a key for its time. Otherwise it is refused. Stretching the secret takes some tens of
    /// milliseconds. An empty secret is refused too.
    pub fn change(&self, from: SystemTime, secret: &[u8]) -> Result<SystemTime> {
        if secret.is_empty() {
            return Err(Error::argument("secret", "it is empty, so the change would shut nobody out"));
        }
        let from = from.duration_since(UNIX_EPOCH).map_err(|_| Error::argument("from", "it is before 1970"))?;
        let begins = from.as_secs().div_ceil(PERIOD) * PERIOD;
        let time = |seconds: u64| UNIX_EPOCH.checked_add(Duration::from_secs(seconds));
        let begins_at = time(begins).ok_or_else(|| Error::argument("from", "it is too late for the system's clock"))?;
        let root = Root::from_secret(b"", secret)?;
        let mut changes = self.lock();
        if let Some(computed) = changes.computed.filter(|computed| begins / MINUTE <= *computed) {
            let earliest = (computed * MINUTE / PERIOD + 1) * PERIOD;
            let problem =
                format!("members have computed keys for unix second {begins} already, the earliest is {earliest}");
            return Err(Error::argument("from", problem));
        }
        changes.roots.insert(begins / MINUTE, root);
        Ok(begins_at)
    }

    fn lock(&self) -> MutexGuard<'_, Changes> {
        self.0.lock().unpoisoned()
    }
}

impl SecretRotation for SecretSchedule {
    fn derive(&self, topic_hash: [u8; 32], unix_minute: u64, initial_secret_hash: [u8; 32]) -> [u8; 32] {
        let mut changes = self.lock();
        changes.computed = changes.computed.max(Some(unix_minute));
        let secret = match changes.roots.range(..=unix_minute).next_back() {
            Some((_, root)) => Zeroizing::new(hash32(&[b"dtt schedule", &initial_secret_hash, root.as_bytes()])),
            None => Zeroizing::new(initial_secret_hash),
        };
        DefaultSecretRotation.derive(topic_hash, unix_minute, *secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000 / PERIOD * PERIOD;

    fn at(seconds: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(seconds)
    }

    fn key(schedule: &SecretSchedule, seconds: u64) -> [u8; 32] {
        schedule.derive([1; 32], seconds / MINUTE, [2; 32])
    }

    #[test]
    fn whoever_has_the_same_changes_has_the_same_keys() {
        let (one, two, former) = (SecretSchedule::new(), SecretSchedule::new(), SecretSchedule::new());
        let default = DefaultSecretRotation.derive([1; 32], NOW / MINUTE, [2; 32]);
        assert_eq!(key(&former, NOW), default, "without a change, it is everybody's rotation");
        for schedule in [&one, &two] {
            assert_eq!(schedule.change(at(NOW + 1), b"new").unwrap(), at(NOW + PERIOD), "the next half hour");
        }
        two.change(at(NOW + 3 * PERIOD), b"newer").unwrap();
        for later in [0, 1, 2] {
            let when = NOW + later * PERIOD;
            assert_eq!(key(&one, when), key(&two, when));
            assert_eq!(key(&one, when) == key(&former, when), later == 0);
        }
        assert_ne!(key(&one, NOW + 3 * PERIOD), key(&two, NOW + 3 * PERIOD));
        assert_eq!(format!("{former:?}"), "SecretSchedule { minutes: [] }");
    }

    #[test]
    fn a_change_to_an_empty_secret_is_refused() {
        let error = SecretSchedule::new().change(at(NOW), b"").unwrap_err();
        assert_eq!(error.to_string(), "secret: it is empty, so the change would shut nobody out");
    }

    #[test]
    fn a_change_that_comes_too_late_is_refused() {
        let schedule = SecretSchedule::new();
        schedule.change(at(NOW - 10 * PERIOD), b"of the past").unwrap();
        key(&schedule, NOW);
        key(&schedule, NOW - PERIOD);
        let error = schedule.change(at(NOW), b"late").unwrap_err();
        let expected =
            format!("from: members have computed keys for unix second {NOW} already, the earliest is {}", NOW + PERIOD);
        assert_eq!(error.to_string(), expected);
        schedule.change(at(NOW + PERIOD), b"in time").unwrap();
    }
}
