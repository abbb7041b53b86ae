//! Puts calls for retained values beside the steps for messages, and so into each workload and next to each fault.

use rand::RngExt;

use super::{Step, draft::Draft};

const KEYS: [&str; 6] = ["door", "door", "slow/lamp", "slow/lamp", "slow/oven/temp", "wind"];
/// `None` deletes. Members send up to 4 KiB unasked, and offer what is larger.
const SIZES: [Option<usize>; 10] =
    [None, None, Some(0), Some(20), Some(20), Some(20), Some(20), Some(1500), Some(5000), Some(64 << 10)];

/// A call of `set` or `delete`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WritePlan {
    pub(crate) key: &'static str,
    pub(crate) size: Option<usize>,
    pub(crate) stores: Option<usize>,
}

impl WritePlan {
    pub(crate) const PLAIN: Self = Self { key: KEYS[0], size: Some(20), stores: None };
}

/// The steps that come right before this one.
pub(super) fn before(draft: &mut Draft, step: &Step) -> Vec<Step> {
    match *step {
        Step::Publish(who, _) => match draft.rng.random_range(0..20) {
            0..9 => vec![Step::Write(who, plan(draft))],
            9 => vec![Step::Write(who, WritePlan { size: Some(1500), ..plan(draft) }); 6],
            10..12 => {
                let (plan, other) = (plan(draft), draft.anyone());
                vec![Step::Write(who, plan), Step::Write(other, WritePlan { size: draft.pick(&SIZES), ..plan })]
            }
            12..14 => vec![Step::Write(who, WritePlan { stores: Some(draft.stores()), ..plan(draft) })],
            14..16 => vec![Step::Write(who, plan(draft)), Step::Values(draft.anyone())],
            16 => vec![Step::Write(who, plan(draft)), Step::Flush(who)],
            17 => vec![Step::Write(who, plan(draft)), Step::Sync(draft.anyone())],
            _ => Vec::new(),
        },
        Step::Confirm(who, stores, _) if draft.chance(0.3) => {
            vec![Step::Write(who, WritePlan { stores: Some(stores), ..plan(draft) })]
        }
        Step::Flush(who) | Step::Sync(who) | Step::Close(who) | Step::Kill(who) | Step::Remove(who, _)
            if draft.chance(0.4) =>
        {
            vec![Step::Write(who, plan(draft))]
        }
        _ => Vec::new(),
    }
}

fn plan(draft: &mut Draft) -> WritePlan {
    WritePlan { key: draft.pick(&KEYS), size: draft.pick(&SIZES), stores: None }
}
