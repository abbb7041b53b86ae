//! Puts calls for retained values beside the steps for messages, and so into each workload and next to each fault.

use dtt_core::Role;
use rand::RngExt;

use super::{Feature, Step, draft::Draft};
use crate::values::KEYS;

/// Two keys are busier than the others.
const WRITTEN: [&str; 6] = [KEYS[0], KEYS[0], KEYS[1], KEYS[1], KEYS[2], KEYS[3]];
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

pub(super) fn add(draft: &mut Draft) {
    if !draft.has(Feature::Values) {
        return;
    }
    draft.insert_before_each(before);
    let size = draft.pick(&[1024, 4000, 70_000]);
    for member in draft.members_with(Feature::SmallTable) {
        draft.scenario.members[member].values_size = Some(size);
    }
    if draft.has(Feature::Managed) {
        draw_role(draft);
    }
}

/// The steps that come right before this one.
fn before(draft: &mut Draft, step: &Step) -> Vec<Step> {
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

/// Makes a regular member of a managed topic a reader or an admin. A reader publishes nothing, but still tries to write values.
fn draw_role(draft: &mut Draft) {
    let (who, role) = (draft.anyone_but(0), draft.pick(&[Role::Reader, Role::Reader, Role::Admin, Role::Writer]));
    let members = &mut draft.scenario.members;
    members[who].role = role;
    for successor in 0..members.len() {
        members[successor].role = members[members[successor].predecessor.unwrap_or(successor)].role;
    }
}

fn plan(draft: &mut Draft) -> WritePlan {
    WritePlan { key: draft.pick(&WRITTEN), size: draft.pick(&SIZES), stores: None }
}
