//! A phone on a weak link: photos, bursts and large requests cross the link, which also fails for moments.

use std::{collections::BTreeSet, time::Duration};

use super::{Feature, Plan, Step, draft::Draft};
use crate::machine::Weakness;

pub(super) fn add(draft: &mut Draft) {
    if !draft.has(Feature::WeakLink) {
        return;
    }

    let phone = draft.anyone();
    let bytes_per_second = draft.pick(&[8_000, 8_000, 16_000, 32_000, 128_000]);
    let queue = Duration::from_millis(draft.pick(&[300, 1000, 1000, 4000]));
    draft.scenario.weak_link = Some((phone, Weakness { bytes_per_second, queue }));

    for _ in draft.times(1..4) {
        draft.go_anywhere();
        let other = draft.anyone_but(phone);
        let (sender, receiver) = if draft.chance(0.6) { (phone, other) } else { (other, phone) };
        transfer(draft, sender, receiver);

        if draft.chance(0.4) {
            draft.after(&[500, 3000, 10_000], [Step::Partition([phone].into())]);
            draft.after(&[1000, 5000, 20_000], [Step::Partition(BTreeSet::new())]);
        }
    }
}

fn transfer(draft: &mut Draft, sender: usize, receiver: usize) {
    let takes_large_requests = draft.scenario.topics > 0 && !draft.has(Feature::SmallMaxPayload);
    if takes_large_requests && draft.chance(0.5) {
        let timeout = Duration::from_secs(240);
        let plan =
            Plan { topic: 0, size: 100_000, work: Duration::ZERO, timeout, refuses: false, depth: 0, is_to_any: false };
        return draft.after(&[0], [Step::Call(sender, receiver, 3, plan)]);
    }

    let (count, size) = draft.pick(&[(1, 30_000), (1, 120_000), (3, 60_000), (1, 200_000), (50, 1000)]);
    draft.after(&[0], [Step::Publish(sender, vec![size; count])]);
}
