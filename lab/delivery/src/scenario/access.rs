//! Nodes that a managed topic has to keep out, or to keep silent. Each leaves for good before the faults end.

use dtt_core::Role;
use rand::RngExt;

use super::{Conduct, Feature, Invitation, Member, PATIENT, Plan, Step, draft::Draft};

pub(super) fn add(draft: &mut Draft) {
    if draft.has(Feature::Stranger) {
        rule_breaker(draft, Member { conduct: Conduct::Stranger, ..Member::default() });
    }
    if draft.has(Feature::PublishingReader) {
        rule_breaker(draft, Member { conduct: Conduct::PublishingReader, role: Role::Reader, ..Member::default() });
    }
    if draft.has(Feature::Guests) {
        guests(draft);
    }
}

/// It meets members and publishes, while the others publish too. A stranger also sends requests, and is sent some.
fn rule_breaker(draft: &mut Draft, member: Member) {
    let exchanges_requests = member.conduct == Conduct::Stranger && draft.scenario.topics > 0;
    let who = draft.add(member);
    draft.go_anywhere();
    draft.after(&[0], [Step::Start(who)]);
    for _ in draft.times(2..5) {
        let other = draft.anyone();
        draft.after(&[100, 3000], [Step::Name(who, other)]);
        let size = draft.pick(&[20, 6000]);
        draft.after(&[100, 3000], [Step::PublishForbidden(who, size)]);
        draft.publish(&[0, 1000], other);
        if exchanges_requests {
            let work = std::time::Duration::ZERO;
            let plan = Plan { topic: 0, size: 8, work, timeout: PATIENT, refuses: false, depth: 0, is_to_any: false };
            draft.after(&[0], [Step::Call(who, other, 1, plan), Step::Call(other, who, 1, plan)]);
        }
    }
    draft.after(&[5000], [Step::Depart(who)]);
}

/// Both guests try at about the same time, and again later. If the power can fail, it fails in the middle of one of the owner's writes.
fn guests(draft: &mut Draft) {
    let guests = [(); 2].map(|()| draft.add(Member { conduct: Conduct::Guest, ..Member::default() }));
    let invitation = draft.pick(&[Invitation::Valid, Invitation::Valid, Invitation::Expired, Invitation::Canceled]);
    draft.go_anywhere();
    draft.after(&[0], [Step::Start(0), Step::Invite(invitation)]);
    draft.at += 3000;
    let crashes = draft.has(Feature::PowerLoss) || draft.has(Feature::PowerCut);
    if crashes {
        let writes = draft.rng.random_range(0..30);
        draft.after(&[0], [Step::CrashAfterWrites(0, writes)]);
    }
    for guest in guests {
        draft.after(&[0, 15, 1000], [Step::Start(guest)]);
    }
    if crashes {
        draft.after(&[2000], [Step::LosePower(0), Step::Start(0)]);
    }
    for guest in guests.into_iter().rev() {
        draft.after(&[3000, 9000], [Step::Kill(guest), Step::Start(guest)]);
    }
    draft.after(&[5000], guests.map(Step::Depart));
}
