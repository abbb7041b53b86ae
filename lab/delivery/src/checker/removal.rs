//! The guarantees of `docs/reference/guarantees.md` that concern a removal.

use std::{ops::Range, time::Duration};

use dtt_core::{EndpointId, KeptHistory, MessageId};

use super::model::{Model, REACHABLE, ids};
use crate::trace::{Removal, Seen, short};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let Some(removal) = &model.trace.removal else { return Vec::new() };
    let forgotten = (0..model.trace.processes.len()).filter_map(|process| forgotten(model, process));
    let late = (0..model.trace.processes.len()).filter_map(|process| late_message(model, removal, process));
    forgotten.chain(late).chain(leak(model, removal)).chain(wrong_count(model, removal)).collect()
}

fn forgotten(model: &Model<'_>, process: usize) -> Option<String> {
    let (processes, own) = (&model.trace.processes, &model.trace.processes[process]);
    let knew = |it: &usize| *it < process && processes[*it].knows_removal.is_some_and(|since| since <= own.started);
    let earlier = model.processes_of(own.member).find(knew)?;
    let has_forgotten = own.opened.is_some() && own.knows_removal != own.opened;
    (has_forgotten && !model.may_have_forgotten_removal(process))
        .then(|| format!("access 6: process {process} starts without the removal that process {earlier} knew of"))
}

/// A message that was published after a member had learned of the removal, and that has passed between the two, or is the removed one's.
fn late_message(model: &Model<'_>, removal: &Removal, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    own.plain.iter().find_map(|(at, seen)| {
        let Seen::Message { id, from, .. } = seen else { return None };
        let began = model.trace.published.get(id)?.began;
        let problem = if own.member == removal.member {
            let is_sent = *from != removal.key && has_known(model, *from, began..*at);
            is_sent.then_some("access 3: a member that knows of the removal has sent the removed one")?
        } else if own.knows_removal.is_none_or(|since| since >= began) {
            return None;
        } else if *from == removal.key {
            "access 3: the removed member has sent"
        } else if id.author == removal.key && is_after_manifest(model, removal, began) {
            "access 5: no manifest can name"
        } else {
            return None;
        };
        Some(format!("{problem} {}: process {process}", short(id)))
    })
}

/// Whether all processes that had a key during this time knew of the removal before it.
fn has_known(model: &Model<'_>, key: EndpointId, time: Range<Duration>) -> bool {
    let processes = model.trace.living(time.clone()).map(|it| &model.trace.processes[it]);
    let mut senders = processes.filter(|it| it.id == Some(key)).peekable();
    senders.peek().is_some() && senders.all(|it| it.knows_removal.is_some_and(|since| since < time.start))
}

/// threats.md: "Until the owner has collected, the removed member can publish to a keeper that has not yet heard of the removal".
fn is_after_manifest(model: &Model<'_>, removal: &Removal, at: Duration) -> bool {
    let has_collected = removal.report.as_ref().is_some_and(|(ended, report)| !report.is_pending && *ended < at);
    (removal.history == KeptHistory::OwnerOnly || has_collected) && model.has_untouched_files(0)
}

fn leak(model: &Model<'_>, removal: &Removal) -> Option<String> {
    let trace = model.trace;
    let is_secret = |id: &MessageId| {
        let Some(published) = trace.published.get(id) else { return false };
        trace.processes[published.process].knows_removal.is_some_and(|since| since < published.began)
    };
    let own = trace.processes.iter().filter(|it| it.member == removal.member);
    let events = own.flat_map(|it| it.plain.iter().chain(&it.cursor)).map(|(_, seen)| seen);
    let id = ids(events).find(is_secret)?;
    Some(format!("access 4: {} has reached the removed member", short(&id)))
}

fn wrong_count(model: &Model<'_>, removal: &Removal) -> Option<String> {
    let (trace, (_, report)) = (model.trace, removal.report.as_ref()?);
    let own = || trace.published.keys().filter(|id| id.author == removal.key);
    let least = own().filter(|id| model.stays_valid(id)).count();
    let values = trace.values.writes.iter().filter(|it| it.stamp.author == removal.key).count();
    let most = own().count() + trace.attempts.len() + values;
    let is_wrong = !(least..=most).contains(&(report.kept as usize));
    is_wrong.then(|| format!("access 5: {least} to {most} messages and values stay, and the report is {report:?}"))
}

impl Model<'_> {
    /// Whether the owner had begun to remove the member of a process at this time.
    pub(super) fn is_removed(&self, process: usize, at: Duration) -> bool {
        let member = self.trace.processes[process].member;
        self.trace.removal.as_ref().is_some_and(|removal| removal.member == member && removal.began <= at)
    }

    /// Whether a message is of a key that is never removed, or is sure to be in the manifest in the end.
    pub(super) fn stays_valid(&self, id: &MessageId) -> bool {
        let Some(removal) = self.trace.removal.as_ref().filter(|_| self.may_be_void(id).is_some()) else { return true };
        let Some((ended, report)) = &removal.report else { return false };
        let is_collected = removal.history == KeptHistory::Reachable && !report.is_pending && self.is_intact(0);
        let (trace, time) = (self.trace, removal.began.saturating_sub(REACHABLE)..*ended);
        let is_third = |it: &usize| ![0, removal.member].contains(&trace.processes[*it].member);
        // Whichever member the owner has reached knows of this keeper.
        let has_answered = |keeper: usize| {
            let process = &trace.processes[keeper];
            self.keeps_all(process.member)
                && self.has_had(keeper, id, removal.began)
                && self.is_listed(keeper, time.clone())
                && trace.living(time.clone()).filter(is_third).all(|it| trace.were_connected(it, keeper, time.clone()))
                && report.unanswered.iter().all(|it| Some(*it) != process.id)
        };
        is_collected && trace.living(time.clone()).filter(is_third).any(has_answered)
    }
}
