//! A peer's acknowledgments of this node's messages.

use crate::{
    base::{ranges::Ranges, timeline::Millis},
    wire::v2::replication::{Have, MAX_PARTS},
};

/// What a peer has said of one of this node's sessions. The fields are those of a [`Have`].
#[derive(Debug, Default)]
pub(crate) struct Ack {
    pub(crate) confirmed: Ranges,
    pub(crate) trimmed: Ranges,
    pub(crate) declined: Ranges,
    /// Those of `declined` that this node has put there, since the peer's log cannot hold their whole file.
    pub(crate) unheld_pieces: Ranges,
    pub(crate) end: u64,
    pub(crate) settled: u64,
    /// The number after the last one that the peer holds.
    pub(crate) held_end: u64,
    /// When `settled` last rose.
    pub(crate) advanced_at: Option<Millis>,
}

impl Ack {
    /// Takes in a Have. Numbers that this node has not `published` are ignored.
    pub(crate) fn update(&mut self, now: Millis, have: &Have, published: &Ranges) {
        let fields = [
            (&mut self.confirmed, &have.confirmed),
            (&mut self.trimmed, &have.trimmed),
            (&mut self.declined, &have.declined),
        ];
        for (known, said) in fields {
            // A field at the wire's limit may be one page of a longer list. A shorter field is the whole truth.
            let is_page = said.parts() == MAX_PARTS;
            let said = said.within(published);
            *known = if is_page { known.with(&said) } else { said };
        }
        self.end = have.marks.iter().map(|(end, _)| *end).max().unwrap_or(0);
        if have.settled > self.settled {
            self.advanced_at = Some(now);
        }
        self.settled = have.settled;
        self.held_end = have.held.end().unwrap_or(0);
    }

    pub(crate) fn decline_pieces(&mut self, pieces: Ranges) {
        if !pieces.is_empty() {
            self.confirmed = self.confirmed.without(&pieces);
            self.trimmed = self.trimmed.without(&pieces);
            self.declined = self.declined.with(&pieces);
        }
        self.unheld_pieces = pieces;
    }

    /// The newest numbers, which a keeper has received and has neither written nor declined, as while its disk is full.
    pub(crate) fn unwritten(&self) -> Ranges {
        let decided_end = self.confirmed.end().max(self.trimmed.end()).max(self.declined.end());
        Ranges::of(0, self.held_end).without(&Ranges::of(0, decided_end.unwrap_or(0)))
    }
}
