//! What a log retains follows from its limits alone. No rule here asks whether a clock was wrong, a reader slow or a node paused.

use std::collections::BTreeSet;

use dtt_core::MessageId;

use super::{
    model::{Model, OVERHEAD, ids},
    subscriber::Subscriber,
    violation,
};
use crate::world::CONVERGENCE;

/// limits.md: the files of a log take "4 × (`log.size` + the write buffer + the waiting messages) + 4 MiB".
const FILE_FACTOR: usize = 4;
const FILE_BASE: usize = 4 << 20;

/// Holds a log at the end against what its reader has got from it.
pub(super) fn check(model: &Model<'_>, reader: &Subscriber) -> Option<String> {
    let (trace, process) = (model.trace, &model.trace.processes[reader.process]);
    let (answers, log) = (process.last.as_ref().filter(|_| reader.has_cursor)?, model.member(reader.process).log?);
    let (member, end) = (process.member, trace.samples.last()?.at);
    let retained: BTreeSet<MessageId> = ids(&answers.stored).collect();
    let may_be_gone = |id: &MessageId| !model.is_intact(member) || model.may_have_trimmed(member, id, end);
    for (id, published) in &trace.published {
        let got = reader.got.get(id);
        if retained.contains(id) {
            if !model.fits(member, id) {
                return violation(8, id, "exceeds delivery.max_payload");
            }
            let is_old = log.keep.is_some() && got.is_some_and(|at| *at + CONVERGENCE < trace.settled);
            if is_old && !model.may_spare(member, id) {
                return violation(8, id, "outlives log.keep");
            }
        } else if !may_be_gone(id) {
            if trace.processes[published.process].member == member && !published.may_be_lost {
                return violation(5, id, "is not in its author's log");
            }
            let was_there = got.is_some_and(|got| answers.read_at.is_none_or(|read_at| *got <= read_at));
            if was_there {
                return violation(6, id, "has left the log");
            }
        } else if model.is_intact(member) {
            // Later messages may have come after the log was read.
            let is_settled = got.is_some_and(|at| *at < trace.settled);
            if is_settled && is_trimmed_too_early(model, reader, &retained, id) {
                return violation(8, id, "was trimmed before a message of its author that was stored earlier");
            }
        }
    }
    let size = log.size?;
    let bytes_of = |counts: &dyn Fn(&MessageId) -> bool| -> usize {
        retained.iter().filter(|id| counts(id)).filter_map(|id| trace.published.get(id)).map(|it| it.size).sum()
    };
    let bytes = bytes_of(&|_| true);
    // files.md: a log that spares messages "can hold up to twice `log.size`".
    if bytes_of(&|id| !model.may_spare(member, id)) > size || bytes > 2 * size {
        return Some(format!("guarantee 8: the log has {bytes} bytes"));
    }
    let largest = trace.published.values().map(|it| it.size).max().unwrap_or(0);
    // limits.md: the write buffer is "a quarter of `log.size`, but at least 256 KiB and at most 16 MiB".
    let buffer = (size / 4).clamp(256 << 10, 16 << 20);
    let content = size.max(largest) + buffer + waiting_bytes(model, member);
    (answers.disk_bytes > content * FILE_FACTOR + FILE_BASE)
        .then(|| format!("guarantee 8: the files have {} bytes", answers.disk_bytes))
}

/// How many bytes may have waited for earlier messages in a member's memory. By replication.md, those are at most "4 MiB plus 32 times
/// `delivery.max_payload`". A message has not waited if a live subscriber got it later than the one before it.
fn waiting_bytes(model: &Model<'_>, member: usize) -> usize {
    let has_not_waited = |id: &MessageId| {
        let Some(number) = id.number.checked_sub(1) else { return false };
        model.processes_of(member).any(|process| {
            let times = &model.delivered[process];
            let earlier = times.get(&MessageId::new(id.author, id.session, number));
            earlier.zip(times.get(id)).is_some_and(|(earlier, at)| earlier < at)
        })
    };

    let mut bytes = 0;
    for (id, published) in &model.trace.published {
        let is_own = model.trace.processes[published.process].member == member;
        if !is_own && model.fits(member, id) && !has_not_waited(id) {
            bytes += published.size + OVERHEAD;
        }
    }
    bytes.min((4 << 20) + 32 * model.scenario.members[member].max_payload)
}

/// files.md: a full log "deletes its messages in the order in which it has stored them". The reserve for quiet authors treats all messages
/// of one author alike.
fn is_trimmed_too_early(
    model: &Model<'_>,
    reader: &Subscriber,
    retained: &BTreeSet<MessageId>,
    trimmed: &MessageId,
) -> bool {
    let member = model.trace.processes[reader.process].member;
    let was_stored_earlier = |id: &MessageId| reader.got.get(id).is_some_and(|at| Some(at) < reader.got.get(trimmed));
    retained.iter().any(|id| id.author == trimmed.author && was_stored_earlier(id) && !model.may_spare(member, id))
}
