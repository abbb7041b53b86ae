//! Which topic a program means, and how it joins it.

use std::{path::PathBuf, time::Duration};

use dtt_core::{EndpointId, JoinOptions, Node, Result, Ticket, Topic, TopicId};

/// How a program gives a topic.
#[derive(Debug, Clone)]
pub enum Place {
    /// Its name and secret.
    Name(Vec<u8>, Vec<u8>),
    /// The id of a topic of protocol version 1, and its secret.
    Id(TopicId, Vec<u8>),
    /// A ticket.
    Ticket(Ticket),
}

/// What a program says of itself, how long it waits for a first neighbor, and where it finds the access list.
#[derive(Debug, Clone, Default)]
pub struct Joining {
    /// Its name for people.
    pub nick: Option<String>,
    /// Any bytes.
    pub status: Option<Vec<u8>>,
    /// How long it waits.
    pub timeout: Option<Duration>,
    /// See [`JoinOptions::access_dir`].
    pub access_dir: Option<PathBuf>,
    /// See [`JoinOptions::access_source`].
    pub access_source: Option<EndpointId>,
}

impl Joining {
    /// Adds this to the other options of a join.
    pub fn over(self, options: JoinOptions) -> JoinOptions {
        let options = self.nick.into_iter().fold(options, JoinOptions::nick);
        let options = self.status.into_iter().fold(options, JoinOptions::status);
        let options = self.access_dir.into_iter().fold(options, JoinOptions::access_dir);
        let options = self.access_source.into_iter().fold(options, JoinOptions::access_source);
        self.timeout.into_iter().fold(options, JoinOptions::timeout)
    }
}

impl Place {
    /// Joins the topic.
    pub async fn join(self, node: &Node, options: JoinOptions, joining: Joining) -> Result<Topic> {
        let options = joining.over(options);
        match self {
            Self::Name(name, secret) => node.join(name, secret, options).await,
            Self::Id(id, secret) => node.join_id(id, secret, options).await,
            Self::Ticket(ticket) => node.join_ticket(&ticket, options).await,
        }
    }
}
