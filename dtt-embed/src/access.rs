//! The calls of a managed topic that take an optional name in other languages.

use std::time::Duration;

use dtt_core::{EndpointId, Result, Role, Ticket, Topic};

/// [`Topic::invite`], or with a name [`Topic::invite_named`].
pub async fn invite(topic: Topic, role: Role, expires: Duration, name: Option<String>) -> Result<Ticket> {
    match name {
        Some(name) => topic.invite_named(role, expires, &name).await,
        None => topic.invite(role, expires).await,
    }
}

/// [`Topic::grant`], or with a name [`Topic::grant_named`].
pub async fn grant(topic: Topic, keys: Vec<EndpointId>, role: Role, name: Option<String>) -> Result<()> {
    match name {
        Some(name) => topic.grant_named(&keys, role, &name).await,
        None => topic.grant(&keys, role).await,
    }
}
