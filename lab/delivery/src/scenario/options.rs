//! A member's settings as the options of its topic.

use std::{fmt::Display, path::Path};

use dtt_core::{
    EndpointId,
    options::{Options, show_time},
};

use super::{LimitSource, Member, SMALL_CACHE};

/// More messages than any workload has.
const WHOLE_HISTORY: usize = 10_000;

impl Member {
    /// `named_keepers` has the keys of the members in [`Member::named_keepers`].
    pub(crate) fn options(&self, log_path: &Path, named_keepers: &[EndpointId]) -> Options {
        let mut options = Options::new();
        let mut set = |key: &str, value: &dyn Display| options.set(key, &value.to_string()).expect("it is valid");

        set("delivery.max_payload", &self.max_payload);
        set("delivery.in_order", &!self.is_unordered);
        set("delivery.batch_signatures", &self.batches);
        set("delivery.publish_only", &self.only_publishes);
        if self.skips {
            set("delivery.slow_members", &"skip");
            // A member that leaves slow members behind waits for nobody when it closes, either.
            set("delivery.confirm_on_close", &false);
        }
        if self.small_cache {
            set("delivery.log_size", &SMALL_CACHE);
        }
        if self.wants_history {
            set("delivery.history", &WHOLE_HISTORY);
        }
        if let Some(age) = self.history_age {
            set("delivery.history_age", &show_time(age));
        }
        if !named_keepers.is_empty() {
            let keys: Vec<String> = named_keepers.iter().map(ToString::to_string).collect();
            set("delivery.keepers", &keys.join(","));
        }

        if let Some(log) = self.log {
            set("log.path", &log_path.display());
            set("log.outbox", &self.is_outbox);
            let gives_limits = log.source == LimitSource::Options;
            if let Some(size) = log.size.filter(|_| gives_limits) {
                set("log.size", &size);
            }
            if let Some(keep) = log.keep.filter(|_| gives_limits) {
                set("log.keep", &show_time(keep));
            }
            if log.commits {
                set("log.reader", &"reader");
            }
            if log.small_queue {
                set("event_capacity", &2);
            }
        }

        if let Some(size) = self.values_size {
            set("values.size", &size);
        }
        if self.has_filters() {
            set("values.keys", &self.value_filters.join(","));
        }
        options
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use dtt_core::{SecretKey, options::rows};

    use super::*;
    use crate::scenario::Scenario;

    /// The options that no seed draws, each with the reason.
    const NOT_DRAWN: [(&str, &str); 4] = [
        ("delivery.gap_wait", "the checker's limits for reachability and progress are multiples of the default"),
        ("delivery.log_age", "the workload Hours has absences on both sides of the default"),
        ("delivery.recent", "it sets the same window as delivery.history_age, which seeds draw"),
        ("log.lock_wait", "no seed runs two processes on one log at the same time"),
    ];

    #[test]
    fn seeds_draw_each_option_of_delivery_the_log_and_values() {
        let is_concerned = |key: &&str| ["delivery.", "log.", "values."].iter().any(|group| key.starts_with(group));
        let mut undrawn: BTreeSet<&str> = rows().iter().map(|row| row.key).filter(is_concerned).collect();

        for member in (0..300).flat_map(|seed| Scenario::draw(seed).members) {
            let key_of = |who: &usize| SecretKey::from_bytes(&[*who as u8; 32]).public();
            let keepers: Vec<EndpointId> = member.named_keepers.iter().map(key_of).collect();
            for (row, value) in member.options(Path::new("/log"), &keepers).iter() {
                if value != row.default {
                    undrawn.remove(row.key);
                }
            }
        }

        assert_eq!(undrawn, NOT_DRAWN.map(|(key, _)| key).into());
    }
}
