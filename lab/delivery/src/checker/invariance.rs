//! What a log retains follows from its limits alone. No rule here asks whether a clock was wrong, a reader slow or a node paused.

use std::collections::BTreeSet;

use dtt_core::MessageId;

use super::{
    model::{Model, OVERHEAD, ids},
    subscriber::Subscriber,
    trimming::{HEADROOM, SPARED},
    violation,
};
use crate::world::CONVERGENCE;

/// The files of a log take at most so many times its size, and so many bytes more.
const FILE_FACTOR: usize = 4;
const FILE_BASE: usize = 4 << 20;

/// Holds a log at the end against what its reader has got from it.
pub(super) fn check(model: &Model<'_>, reader: &Subscriber) -> Option<String> {
    let (trace, process) = (model.trace, &model.trace.processes[reader.process]);
    let (answers, log) = (process.last.as_ref().filter(|_| reader.has_cursor)?, model.member(reader.process).log?);
    let (member, end) = (process.member, trace.samples.last()?.at);
    let retained: BTreeSet<MessageId> = ids(&answers.stored).collect();
    // threats.md: a liar can misstate ages, so "that a full log trims a message before older ones".
    let may_trim_any =
        !model.are_correct() && log.size.is_some() && model.trimmable[member].values().any(|at| *at <= end);
    let may_be_gone = |id: &MessageId| !model.is_intact(member) || model.may_have_trimmed(member, id, end);
    for (id, published) in &trace.published {
        let got = reader.got.get(id);
        if retained.contains(id) {
            if !model.fits(member, id) {
                return violation(8, id, "exceeds delivery.max_payload");
            }
            let is_old = log.keep.is_some() && got.is_some_and(|at| *at + CONVERGENCE < trace.settled);
            if is_old {
                return violation(8, id, "outlives log.keep");
            }
        } else if !may_be_gone(id) {
            if trace.processes[published.process].member == member && !published.may_be_lost {
                return violation(5, id, "is not in its author's log");
            }
            let was_there = got.is_some_and(|got| answers.read_at.is_none_or(|read_at| *got <= read_at));
            if was_there && !may_trim_any {
                return violation(6, id, "has left the log");
            }
        } else if let Some(size) = log.size.filter(|_| log.keep.is_none() && model.is_intact(member)) {
            // Later messages may have come after the log was read.
            if published.size < size / 2
                && got.is_some_and(|at| *at < trace.settled)
                && is_trimmed_too_early(model, reader, &retained, id, size)
            {
                return violation(8, id, "was trimmed before an older message of its session");
            }
        }
    }
    let size = log.size?;
    let bytes: usize = retained.iter().filter_map(|id| trace.published.get(id)).map(|it| it.size).sum();
    if bytes > size {
        return Some(format!("guarantee 8: the log has {bytes} bytes"));
    }
    let largest = trace.published.values().map(|it| it.size).max().unwrap_or(0);
    (answers.disk_bytes > size.max(largest) * FILE_FACTOR + FILE_BASE)
        .then(|| format!("guarantee 8: the files have {} bytes", answers.disk_bytes))
}

/// files.md: "Apart from that reserve, the log never trims newer messages to make room for old messages that the node fetches. But if
/// earlier trimming has left enough free space, the log may store a fetched old message in that space."
fn is_trimmed_too_early(
    model: &Model<'_>,
    reader: &Subscriber,
    retained: &BTreeSet<MessageId>,
    trimmed: &MessageId,
    size: usize,
) -> bool {
    let (published, older) = (&model.trace.published, MessageId::new(trimmed.author, trimmed.session, 0)..*trimmed);
    let is_newer = |id: &MessageId| published[id].began >= published[trimmed].began && reader.accounts_for(id);
    let others = published.iter().filter(|(id, _)| !older.contains(id) && (retained.contains(id) || is_newer(id)));
    let needed: usize = others.map(|(_, it)| it.size + OVERHEAD).sum();

    // Older messages of other authors may have been in the reserve at that time, even if the log has trimmed them since.
    let has_passed = |id: &MessageId| reader.got.contains_key(id) && !retained.contains(id) && !is_newer(id);
    let passed = published.iter().filter(|(id, _)| id.author != trimmed.author && has_passed(id));
    let reserved = passed.map(|(_, it)| it.size + OVERHEAD).sum::<usize>().min(size / SPARED);

    let had_room = needed + reserved <= size - size / HEADROOM;
    retained.range(older).any(|id| had_room || reader.got.get(id) < reader.got.get(trimmed))
}
