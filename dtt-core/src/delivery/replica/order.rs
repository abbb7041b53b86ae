//! The order among each author's sessions. Every question costs one lookup, however many sessions the author has.

use std::{collections::BTreeSet, ops::Bound};

use crate::base::ids::{PeerId, SessionId};

/// Sessions, sorted so that those of one author are adjacent. An unsigned session only claims its author, so it is ordered apart.
#[derive(Debug, Default)]
pub(super) struct ByAuthor(BTreeSet<(PeerId, bool, u64)>);

impl ByAuthor {
    pub(super) fn set(&mut self, id: &SessionId, is_member: bool) {
        let key = (id.author, id.signed, id.session);
        if is_member {
            self.0.insert(key);
        } else {
            self.0.remove(&key);
        }
    }

    /// The first session of the same author.
    pub(super) fn first(&self, id: &SessionId) -> Option<SessionId> {
        let mut all = self.0.range((id.author, id.signed, 0)..=(id.author, id.signed, u64::MAX));
        all.next().map(|(.., session)| SessionId { session: *session, ..*id })
    }

    /// The author's last session before this one.
    pub(super) fn before(&self, id: &SessionId) -> Option<SessionId> {
        let mut earlier = self.0.range((id.author, id.signed, 0)..(id.author, id.signed, id.session));
        earlier.next_back().map(|(.., session)| SessionId { session: *session, ..*id })
    }

    /// The author's sessions after this one.
    pub(super) fn after(&self, id: SessionId) -> impl Iterator<Item = SessionId> {
        let later =
            (Bound::Excluded((id.author, id.signed, id.session)), Bound::Included((id.author, id.signed, u64::MAX)));
        self.0.range(later).map(move |(.., session)| SessionId { session: *session, ..id })
    }
}

/// Sessions, sorted by their start. So a queue serves the oldest first, and each author's sessions in their order.
#[derive(Debug, Default)]
pub(super) struct ByStart(BTreeSet<(u64, SessionId)>);

impl ByStart {
    pub(super) fn insert(&mut self, id: SessionId) {
        self.0.insert((id.session, id));
    }

    pub(super) fn remove(&mut self, id: &SessionId) {
        self.0.remove(&(id.session, *id));
    }

    pub(super) fn contains(&self, id: &SessionId) -> bool {
        self.0.contains(&(id.session, *id))
    }

    pub(super) fn pop(&mut self) -> Option<SessionId> {
        self.0.pop_first().map(|(_, id)| id)
    }

    /// Moves the sessions that meet a condition into a set of their own.
    pub(super) fn extract(&mut self, condition: impl Fn(&SessionId) -> bool) -> Self {
        Self(self.0.extract_if(.., |(_, id)| condition(id)).collect())
    }

    pub(super) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Extend<SessionId> for ByStart {
    fn extend<T: IntoIterator<Item = SessionId>>(&mut self, sessions: T) {
        self.0.extend(sessions.into_iter().map(|id| (id.session, id)));
    }
}
