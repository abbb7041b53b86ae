//! Each message is genuine, and comes once and in its turn.

use std::time::Duration;

use dtt_core::MessageId;

use super::{
    model::{Model, REACHABLE, before},
    subscriber::Subscriber,
    violation,
};
use crate::{trace::Seen, world::AUTHOR_WAIT};

pub(super) fn check(model: &Model<'_>, subscriber: &Subscriber, at: Duration, seen: &Seen) -> Option<String> {
    let Seen::Message { id, hash, late, .. } = seen else { return None };
    let published = model.trace.published.get(id);
    if published.is_some_and(|published| published.hash != *hash) {
        return violation(1, id, "has another content");
    }
    if published.is_none() && !model.trace.attempts.iter().any(|it| it.author == id.author && it.hash == *hash) {
        return violation(1, id, "was never published");
    }
    if subscriber.got.contains_key(id) {
        return violation(1, id, "comes twice");
    }
    if !subscriber.has_cursor && model.is_before_floor(subscriber.process, id) {
        return violation(6, id, "is from long before the join");
    }
    if model.is_unordered(subscriber.process) {
        return None;
    }
    // damage.md: "Subscribers get `Lagged`, or `Missed` if the node knows the ids of the lost messages."
    let reads_harmed_log = subscriber.has_cursor && !model.is_intact(model.trace.processes[subscriber.process].member);
    let has_lagged = || reads_harmed_log && published.is_some() && subscriber.has_lagged_for(model, id);
    let was_reported = || subscriber.was_told(id) || has_lagged();
    if subscriber.numbers(id).next_back() > Some(id.number) && !(*late && was_reported()) {
        return violation(2, id, "comes after a later message of its session");
    }
    let published = published?;
    if *late && all_keep(model, id) && !published.may_be_lost && at < published.at + AUTHOR_WAIT {
        return violation(2, id, "is late, although its author's log has it");
    }
    let (last, began_in, began) = *subscriber.sessions.get(&id.author)?;
    if id.session >= last || model.member(published.process).log.is_none() {
        return None;
    }
    if model.may_be_numbered_too_low(published.process) {
        return None;
    }
    if !late {
        return violation(2, id, "comes after a later session, and is not marked late");
    }
    let knew_author = subscriber.got.iter().any(|(it, at)| it.author == id.author && *at < began);
    let mut sources = model.sources(began_in, id, before(began, REACHABLE));
    let was_obtainable = sources.any(|source| model.trace.processes[source].id == Some(id.author));
    let is_judged = model.are_correct() && subscriber.is_prompt(model) && !subscriber.was_told(id);
    if is_judged && (subscriber.has_cursor || knew_author) && was_obtainable && !model.is_saturated(began) {
        return violation(2, id, "comes after a later session, although its author was reachable");
    }
    None
}

/// Whether every member keeps a message, stays, and waits for its turn. Then it is not given up before the wait for its author is over.
fn all_keep(model: &Model<'_>, id: &MessageId) -> bool {
    let members = &model.scenario.members;
    let keeps = |who: usize| {
        let member = &members[who];
        member.is_keeper() && member.predecessor.is_none() && !member.is_unordered && model.keeps_all(who)
    };
    (0..members.len()).all(|who| keeps(who) && model.fits(who, id))
        && model.are_clocks_right()
        && model.are_correct()
        && model.may_be_void(id).is_none()
}
