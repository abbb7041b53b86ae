//! Who is in a topic, and who comes and goes.

use std::{sync::Arc, time::SystemTime};

use dtt_core::{Event, Events};
use dtt_embed::{Owned, representable};
use tokio::sync::Mutex;

use super::{
    call::{Outcome, RawCancel, run_always},
    ids::NodeId,
};

/// A member of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Hash, uniffi::Record)]
#[uniffi::export(Eq, Hash)]
pub struct Member {
    /// Its id.
    pub id: NodeId,
    /// Its name for people. Several members may have the same. It is empty if the member has set none.
    pub nick: String,
    /// What its program says of it.
    pub status: Vec<u8>,
    /// When it joined, by its own clock. There is no time if the member has not told it yet.
    pub since: Option<SystemTime>,
}

impl From<dtt_core::Member> for Member {
    fn from(member: dtt_core::Member) -> Self {
        Self {
            id: member.id.into(),
            nick: member.nick,
            status: member.status.into(),
            since: member.since.map(representable),
        }
    }
}

/// A change among the members of a topic.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
pub enum MemberChange {
    /// A member is there, or has come.
    Joined {
        /// The member.
        member: Member,
    },
    /// A member has another name or status.
    Changed {
        /// The member, with the new ones.
        member: Member,
    },
    /// A member has left, or nobody can reach it.
    Left {
        /// The member, with what it said last.
        member: Member,
    },
}

/// The changes among a topic's members. It begins with those who are there, and keeps the topic open.
#[derive(uniffi::Object)]
pub struct RawMemberChanges(Owned<Arc<Mutex<Option<Events>>>>);

#[uniffi::export]
impl RawMemberChanges {
    /// Waits for the next change. There is none when the topic is closed.
    pub async fn next(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<Option<MemberChange>> {
        let events = self.0.get()?.clone();
        let next = async move {
            let mut events = events.lock().await;
            loop {
                match events.as_mut()?.next().await {
                    Some(Event::MemberJoined(member)) => return Some(MemberChange::Joined { member: member.into() }),
                    Some(Event::MemberChanged(member)) => return Some(MemberChange::Changed { member: member.into() }),
                    Some(Event::MemberLeft(member)) => return Some(MemberChange::Left { member: member.into() }),
                    Some(_) => {}
                    // The closed topic must not wait for a garbage collector.
                    None => *events = None,
                }
            }
        };
        run_always(cancel, next).await
    }
}

impl RawMemberChanges {
    pub(super) fn new(events: Events) -> Self {
        Self(Owned::new(Arc::new(Mutex::new(Some(events)))))
    }
}
