//! What goes wrong.

use std::collections::BTreeSet;

use rand::RngExt;

use super::{Feature, Log, Member, Step, Which, draft::Draft};
use crate::machine::EPOCH;

const DAY: i64 = 24 * 3600;
const YEAR: i64 = 365 * DAY;

/// Faults that last for a while.
const INTERRUPTIONS: [Feature; 13] = {
    use Feature::*;
    [
        Close, Kill, Stop, Pause, Suspension, PowerLoss, Partition, PacketLoss, WrongClock, FullDisk, SlowDisk,
        FlippedBit, Restore,
    ]
};

pub(super) fn add(draft: &mut Draft) {
    if draft.has(Feature::PowerCut) {
        power_cuts(draft);
    }
    if draft.has(Feature::Replacement) {
        replacement(draft);
    }
    if draft.has(Feature::Departure) {
        departure(draft);
    }
    if draft.has(Feature::FaultyMember) {
        faulty_member(draft);
    }
    for fault in INTERRUPTIONS {
        if draft.has(fault) {
            draft.times(1..4).for_each(|_| interrupt(draft, fault));
        }
    }
}

fn interrupt(draft: &mut Draft, fault: Feature) {
    let who = if fault.needs_log() { draft.anyone_with_log() } else { draft.anyone() };
    let (begins, ends) = interruption(draft, fault, who);
    draft.go_anywhere();
    // By chance, a fault would rarely come after a message has arrived and before its payload has.
    if draft.chance(0.4) {
        draft.publish(&[0], who);
        let delay = draft.scenario.delay.as_millis() as u64;
        draft.at += draft.rng.random_range(delay..4 * delay);
    }
    draft.after(&[0], [begins]);
    let (longest, mut ends_at) = (draft.pick(&[1000, 10_000, 30_000]), draft.at);
    ends_at += draft.rng.random_range(1..longest);
    // Nor would a call often wait during it.
    if draft.chance(0.4) {
        let caller = if draft.chance(0.5) { who } else { draft.anyone() };
        draft.publish(&[1, 200], caller);
        ask(draft, caller);
    }
    draft.at = ends_at;
    draft.after(&[0], [ends]);
}

/// One of the calls that this seed has drawn.
fn ask(draft: &mut Draft, who: usize) {
    if draft.has(Feature::Confirm) && (!draft.has(Feature::Sync) || draft.chance(0.5)) {
        let (stores, which) = (draft.stores(), draft.pick(&[Which::Last, Which::Any]));
        draft.after(&[0], [Step::Confirm(who, stores, which)]);
    } else if draft.has(Feature::Sync) {
        draft.after(&[0], [Step::Sync(who)]);
    }
}

/// The steps with which one of the [`INTERRUPTIONS`] begins and ends.
pub(super) fn interruption(draft: &mut Draft, fault: Feature, who: usize) -> (Step, Step) {
    match fault {
        Feature::Close => (Step::Close(who), Step::Start(who)),
        Feature::Kill => (Step::Kill(who), Step::Start(who)),
        Feature::Stop => (Step::Stop(who), Step::Start(who)),
        Feature::Pause => (Step::Pause(who), Step::Start(who)),
        Feature::Suspension => (Step::Suspend(who), Step::Start(who)),
        Feature::PowerLoss => (Step::LosePower(who), Step::Start(who)),
        Feature::Partition => {
            let share = draft.pick(&[0.0, 0.5]);
            let side = (0..draft.count).filter(|other| *other == who || draft.chance(share)).collect();
            (Step::Partition(side), Step::Partition(BTreeSet::new()))
        }
        Feature::PacketLoss => (Step::Loss(draft.pick(&[0.01, 0.1])), Step::Loss(0.0)),
        Feature::WrongClock => {
            // Two clocks that are wrong in the same way would confirm each other.
            let own = who as i64 * DAY;
            let offset = draft.pick(&[own - EPOCH.as_secs() as i64, -300, -5, 5, 300, YEAR + own]);
            (Step::SetClock(who, offset), Step::SetClock(who, 0))
        }
        Feature::FullDisk => (Step::FullDisk(who, true), Step::FullDisk(who, false)),
        Feature::SlowDisk => (Step::SlowDisk(who, true), Step::SlowDisk(who, false)),
        Feature::FlippedBit => (Step::FlipBit(who), Step::Start(who)),
        Feature::Restore => (Step::CopyFiles(who), Step::Restore(who)),
        other => unreachable!("{other} does not end"),
    }
}

/// The power fails at the moment when a message is said to be durable: at its author, or everywhere.
fn power_cuts(draft: &mut Draft) {
    draft.go_anywhere();
    for _ in draft.times(1..4) {
        let who = draft.anyone_with_log();
        let (promise, victims) = match draft.rng.random_range(0..4) {
            0 => (Step::Confirm(who, 1, Which::Last), 0..draft.count),
            1 => (Step::Sync(who), 0..draft.count),
            _ => (Step::Flush(who), who..who + 1),
        };
        draft.publish(&[3000, 9000], who);
        draft.after(&[0], [promise, Step::Halt(who, victims.clone())]);
        draft.after(&[3000], victims.flat_map(|it| [Step::LosePower(it), Step::Start(it)]));
    }
}

fn depart(draft: &mut Draft, who: usize) {
    if draft.chance(0.5) {
        draft.after(&[0], [Step::Close(who)]);
        draft.at += 2500;
    }
    draft.after(&[0], [Step::Depart(who)]);
}

/// Another member asks for its messages before and afterward.
fn replacement(draft: &mut Draft) {
    let old = draft.anyone_but(0);
    let (author, member) = (draft.anyone_but(old), draft.scenario.members[old].clone());
    let predecessor = (member.keeps_key && draft.chance(0.5)).then_some(old);
    let new = draft.add(Member { predecessor, starts_first: false, ..member });
    draft.go_anywhere();
    draft.publish(&[0], author);
    ask(draft, author);
    draft.at += 3000;
    depart(draft, old);
    draft.after(&[100, 25_000], [Step::Start(new)]);
    for _ in 0..2 {
        draft.at += draft.pick(&[0, 300, 3000]);
        ask(draft, author);
    }
    draft.publish(&[0, 5000], new);
    ask(draft, new);
}

/// An author leaves for good, soon after its last messages.
fn departure(draft: &mut Draft) {
    let log = (!draft.has(Feature::NoLogs) && draft.chance(0.6)).then(Log::default);
    let who = draft.add(Member { log, starts_first: true, ..Member::default() });
    draft.go_anywhere();
    draft.publish(&[0], who);
    draft.publish(&[5000], who);
    draft.at += draft.pick(&[0, 15, 60, 3000]);
    depart(draft, who);
}

/// Members are left alone with the faulty one after an absence, so that they have to fetch from it.
fn faulty_member(draft: &mut Draft) {
    let log = (!draft.has(Feature::NoLogs) && draft.chance(0.6)).then(Log::default);
    let faulty = draft.add(Member { log, is_faulty: true, starts_first: true, ..Member::default() });
    draft.at = 0;
    for _ in 0..2 {
        let who = draft.anyone();
        let author = draft.anyone_but(who);
        draft.publish(&[5000], faulty);
        draft.after(&[5000], [Step::Partition([who].into())]);
        draft.after(&[16_000], [Step::Publish(author, vec![20, 40_000, 1500])]);
        draft.after(&[1000], [Step::Partition([who, faulty].into())]);
        draft.after(&[12_000], [Step::Partition(BTreeSet::new())]);
    }
    draft.at += 20_000;
    (0..draft.count).for_each(|who| draft.after(&[500], [Step::Publish(who, vec![20, 20])]));
    draft.after(&[10_000], [Step::Kill(faulty)]);
}
