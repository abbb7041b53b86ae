//! What people and failing media do to single files, and the removal of a member, which no such fault may undo.

use std::collections::BTreeSet;

use dtt_core::KeptHistory;

use super::{Conduct, Feature, Log, Member, Step, Which, draft::Draft};

/// The file that a fault hits. The world chooses among those that exist then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    Log,
    /// The redo log or the journal.
    SideFile,
    /// A file in `state_dir`.
    StateFile,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum FileFault {
    Delete,
    /// Flips a bit, cuts the end off, or overwrites the beginning.
    Damage,
    /// The program goes on using the old path.
    Rename,
    /// Puts back the copy of [`Step::CopyFiles`], into the same inode or a new one.
    RestoreCopy,
}

/// How a log gets a new path, which its program uses from then on.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Move {
    Rename,
    HardLink,
    SymbolicLink,
    /// The originals are deleted, as in a move to another file system.
    CopyAlone,
    CopyWithSideFiles,
}

pub(super) fn add(draft: &mut Draft) {
    let drawn: Vec<Feature> = draft.scenario.features.iter().copied().filter(|it| it.concerns_single_files()).collect();
    if draft.has(Feature::Removal) {
        removal(draft, &drawn);
    }
    for fault in drawn {
        for _ in draft.times(1..4) {
            let may_hit_folder =
                draft.has(Feature::Managed) && !matches!(fault, Feature::PageDamage | Feature::LostList);
            let who = if may_hit_folder { draft.anyone() } else { draft.anyone_with_log() };
            draft.go_anywhere();
            prepare(draft, fault, who);
            strike(draft, fault, who);
        }
    }
}

/// Takes the copy that a fault puts back, and gives the member something to lose.
fn prepare(draft: &mut Draft, fault: Feature, who: usize) {
    draft.after(&[0], [Step::Start(who)]);
    draft.publish(&[100, 2000], who);
    match fault {
        Feature::OlderFile => draft.after(&[0, 1000], [Step::CopyFiles(who)]),
        Feature::Backups => draft.after(&[0, 1000], [Step::BackUp(who)]),
        _ => {}
    }
    for _ in draft.times(1..4) {
        let author = if draft.chance(0.5) { who } else { draft.anyone() };
        draft.publish(&[0, 20, 700], author);
    }
}

/// The fault hits a running, a killed or a closed member, which then starts anew.
fn strike(draft: &mut Draft, fault: Feature, who: usize) {
    let has_log = draft.scenario.members[who].log.is_some();
    let mut targets = if has_log { vec![Target::Log, Target::SideFile, Target::SideFile] } else { Vec::new() };
    if draft.has(Feature::Managed) {
        targets.push(Target::StateFile);
    }
    let target = draft.pick(&targets);
    let step = match fault {
        Feature::FileDeletion => Step::Harm(who, target, FileFault::Delete),
        Feature::FileDamage => Step::Harm(who, target, FileFault::Damage),
        Feature::FileRenaming => Step::Harm(who, target, FileFault::Rename),
        Feature::OlderFile => Step::Harm(who, target, FileFault::RestoreCopy),
        Feature::PageDamage => Step::DamagePage(who),
        Feature::LostList => Step::DamageList(who),
        Feature::MovedLog => {
            use Move::*;
            Step::MoveLog(who, draft.pick(&[Rename, HardLink, SymbolicLink, CopyAlone, CopyWithSideFiles]))
        }
        Feature::Backups if draft.chance(0.5) => Step::RestoreBackup(who),
        Feature::Backups => Step::BackUp(who),
        other => unreachable!("{other} concerns no single file"),
    };
    let hits_running = matches!(step, Step::Harm(..) | Step::DamagePage(_) | Step::BackUp(_)) && draft.chance(0.4);
    if hits_running {
        draft.after(&[0, 30, 1000], [step]);
        // Others ask for confirmations, before and after the node can have noticed.
        for _ in 0..2 {
            let author = draft.anyone();
            draft.publish(&[1, 500, 5000, 40_000], author);
            let (stores, which) = (draft.stores().max(1), draft.pick(&[Which::Last, Which::Last, Which::Any]));
            draft.after(&[0], [Step::Confirm(author, stores, which)]);
        }
        stop(draft, who, 0.5);
    } else {
        // A closed log has no side files.
        let needs_side_file = target == Target::SideFile && !matches!(step, Step::DamagePage(_) | Step::DamageList(_));
        stop(draft, who, if needs_side_file { 0.0 } else { 0.5 });
        draft.after(&[0], [step]);
    }
    draft.after(&[1, 3000], [Step::Start(who)]);
}

/// Closes a member with this probability, or else kills it.
fn stop(draft: &mut Draft, who: usize, closes: f64) {
    draft.at += draft.pick(&[0, 30, 1000]);
    if draft.chance(closes) {
        draft.after(&[0], [Step::Close(who)]);
        draft.at += 3000;
    }
    draft.after(&[0], [Step::Kill(who)]);
}

/// The owner removes a writer. Then another member restarts, perhaps after a fault, and meets nobody but the removed one.
fn removal(draft: &mut Draft, faults: &[Feature]) {
    let log = draft.chance(0.6).then(Log::default);
    let ignores_removal = draft.has(Feature::IgnoredRemoval);
    let conduct = if ignores_removal { Conduct::IgnoresRemoval } else { Conduct::Correct };
    let writer = draft.add(Member { log, conduct, starts_first: true, ..Member::default() });
    let witness = draft.anyone();
    let fault = (!faults.is_empty()).then(|| draft.pick(faults));
    draft.go_anywhere();
    draft.after(&[0], (0..draft.count).map(Step::Start));
    draft.publish(&[8000], writer);
    fault.into_iter().for_each(|fault| prepare(draft, fault, witness));
    // Only other members hold what the writer publishes while the owner is away.
    if draft.chance(0.6) {
        draft.after(&[1000], [Step::Close(0)]);
    }
    draft.publish(&[3000], writer);
    // It learns of its removal at once, or only from the witness.
    if draft.chance(0.7) {
        draft.after(&[15, 2000], [Step::Partition([writer].into())]);
        draft.publish(&[0], writer);
    }
    let history = draft.pick(&[KeptHistory::Reachable, KeptHistory::Reachable, KeptHistory::OwnerOnly]);
    draft.after(&[0, 3000], [Step::Start(0), Step::Remove(writer, history)]);
    draft.publish(&[0, 3000], 0);
    draft.publish(&[5000, 25_000], witness);
    if ignores_removal {
        draft.publish(&[0], writer);
    } else if draft.has(Feature::Sync) {
        draft.after(&[0], [Step::Sync(writer)]);
    }
    draft.after(&[2000], [Step::Kill(writer), Step::Partition([writer, witness].into())]);
    match fault {
        Some(fault) => strike(draft, fault, witness),
        None => {
            stop(draft, witness, 0.5);
            draft.after(&[1], [Step::Start(witness)]);
        }
    }
    draft.after(&[0], [Step::Start(writer)]);
    draft.after(&[12_000], [Step::Partition(BTreeSet::new()), Step::Kill(writer), Step::Start(writer)]);
    if ignores_removal {
        for who in [writer, witness, 0, writer] {
            draft.publish(&[500, 3000], who);
        }
    }
    draft.after(&[3000], [Step::Depart(writer)]);
    let newcomer = draft.add(Member { log: Some(Log::default()), ..Member::default() });
    draft.after(&[0], [Step::Start(newcomer)]);
}
