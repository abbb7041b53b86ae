//! The events, as objects with a `type`.

use dtt_core::{DeliveryScope, Message, TopicState};
use napi_derive::napi;

use crate::{
    content::Content,
    ids::hex,
    member::{Date, Member},
};

/// Something that happened on a topic. `node/lib/events.ts` describes it.
#[napi(object_from_js = false, discriminant = "type", discriminant_case = "camelCase")]
pub enum Event {
    Received {
        content: Content,
        author: Option<String>,
        session: Option<f64>,
        number: Option<f64>,
        sent_at: Option<Date>,
        signed: bool,
        replayed: bool,
        late: bool,
        cursor: Option<String>,
        delivered_from: String,
        direct: bool,
        neighbors_only: bool,
    },
    NeighborUp {
        peer: String,
    },
    NeighborDown {
        peer: String,
    },
    Missed {
        author: String,
        session: f64,
        first: f64,
        count: f64,
    },
    Lagged {
        missed: Option<f64>,
    },
    StateChanged {
        #[napi(ts_type = "State")]
        state: &'static str,
    },
    KeyInUse,
    HistoryEnd,
    MemberJoined {
        member: Member,
    },
    MemberChanged {
        member: Member,
    },
    MemberLeft {
        member: Member,
    },
}

impl Event {
    /// `None`: a kind that this package does not know.
    pub(crate) fn of(event: dtt_core::Event) -> Option<Self> {
        use dtt_core::Event as Of;
        Some(match event {
            Of::Received(message) => Self::received(message),
            Of::NeighborUp(peer) => Self::NeighborUp { peer: hex(peer.as_bytes()) },
            Of::NeighborDown(peer) => Self::NeighborDown { peer: hex(peer.as_bytes()) },
            Of::Missed { author, session, first, count } => Self::Missed {
                author: hex(author.as_bytes()),
                session: session as f64,
                first: first as f64,
                count: count as f64,
            },
            Of::Lagged(missed) => Self::Lagged { missed: missed.map(|missed| missed as f64) },
            Of::StateChanged(state) => Self::StateChanged { state: state_name(state) },
            Of::KeyInUse => Self::KeyInUse,
            Of::HistoryEnd => Self::HistoryEnd,
            Of::MemberJoined(member) => Self::MemberJoined { member: member.into() },
            Of::MemberChanged(member) => Self::MemberChanged { member: member.into() },
            Of::MemberLeft(member) => Self::MemberLeft { member: member.into() },
            _ => return None,
        })
    }

    fn received(message: Message) -> Self {
        let origin = message.origin.as_ref();
        Self::Received {
            author: origin.map(|origin| hex(origin.author.as_bytes())),
            session: origin.map(|origin| origin.session as f64),
            number: origin.map(|origin| origin.number as f64),
            sent_at: origin.map(|origin| Date(origin.sent_at)),
            signed: origin.is_some_and(|origin| origin.signed),
            replayed: message.replayed,
            late: message.late,
            cursor: message.cursor.map(|cursor| cursor.to_string()),
            delivered_from: hex(message.delivered_from.as_bytes()),
            direct: message.is_direct(),
            neighbors_only: message.scope == DeliveryScope::Neighbors,
            content: Content(message.content),
        }
    }
}

pub(crate) fn state_name(state: TopicState) -> &'static str {
    match state {
        TopicState::LookingUp => "lookingUp",
        TopicState::Joined => "joined",
        TopicState::Alone => "alone",
    }
}
