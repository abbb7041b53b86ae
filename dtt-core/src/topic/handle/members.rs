//! Who is in the topic.

use bytes::Bytes;

use super::Topic;
use crate::{
    base::error::{Error, Result},
    events::{Events, Member, Status},
    wire::v2::Card,
};

impl Topic {
    /// The members that are there now, without this node. Neighbors or not.
    ///
    /// The first call asks the neighbors, who ask theirs, so it takes a moment: with 30 members less than a second, and at most two. Later
    /// calls do not wait: the node tracks the members, and reports changes as events: [`crate::Event::MemberJoined`],
    /// [`crate::Event::MemberChanged`], [`crate::Event::MemberLeft`]. Presence causes no traffic until some program asks.
    ///
    /// A member that leaves is removed at once, and one that is killed or cut off within 15 s. A neighbor whose nick and status have not
    /// arrived has an id alone. Fails on a topic of protocol version 1.
    pub async fn members(&self) -> Result<Vec<Member>> {
        let features = self.v2_features()?;
        self.inner.parts.membership.ensure_open()?;
        Ok(features.presence.list().await)
    }

    /// Takes a queue of who comes, changes and goes, and of nothing else. It begins with [`crate::Event::MemberJoined`] for each member that
    /// is there, however late it is taken, and turns on presence like [`Topic::members`].
    ///
    /// It never lags. A reader that falls behind by more than `event_capacity` gets the net change instead of each step. The queue ends when
    /// the topic closes. Fails if the topic is closed, or has protocol version 1.
    pub fn member_changes(&self) -> Result<Events> {
        let features = self.v2_features()?;
        self.inner.parts.membership.ensure_open()?;
        let mut status = self.inner.parts.subscribers.status();
        let ended = async move { drop(status.wait_for(|status| !matches!(status, Status::Open(_))).await) };
        let queue = features.presence.changes(self.context().config.event_capacity(), ended);
        Ok(Events::new(queue, Some(self.inner.clone())))
    }

    /// Sets this node's display name, of at most 64 bytes. Other members may have the same.
    pub fn set_nick(&self, nick: impl Into<String>) -> Result<()> {
        let nick = nick.into();
        within("nick", nick.len(), Card::MAX_NICK)?;
        let features = self.v2_features()?;
        features.presence.describe(|own| own.nick = nick);
        Ok(())
    }

    /// Sets the status that other members see, in at most 1,024 bytes.
    pub fn set_status(&self, status: impl Into<Bytes>) -> Result<()> {
        let status = status.into();
        within("status", status.len(), Card::MAX_STATUS)?;
        let features = self.v2_features()?;
        features.presence.describe(|own| own.status = status.into());
        Ok(())
    }
}

pub(super) fn within(argument: &'static str, size: usize, limit: usize) -> Result<()> {
    if size > limit {
        return Err(Error::argument(argument, format!("{size} bytes, at most {limit} are allowed")));
    }
    Ok(())
}
