//! Events, and the functions that read them.

use std::time::UNIX_EPOCH;

use dtt_core::{DeliveryScope, EndpointId, Event, Origin, TopicState};

use super::{
    entry::{Fault, entry, peek, view},
    error::dtt_error_t,
    handle::{self, Opaque, Out, Tagged},
    member::dtt_member_t,
    status::dtt_status_t::{self, DTT_EMPTY},
};

/// Something that happened on a topic.
///
/// An event that a callback gets is valid until the callback returns. An event from dtt_events_recv,
/// dtt_events_try_recv or dtt_event_clone belongs to the caller, who frees it with dtt_event_free. An event never
/// changes, and any thread may read it.
pub struct dtt_event_t(Event, Option<Box<Tagged<dtt_member_t>>>);

impl Opaque for dtt_event_t {
    const NAME: &'static str = "dtt_event_t";
}

impl dtt_event_t {
    pub(super) fn new(event: Event) -> Self {
        let member = match &event {
            Event::MemberJoined(member) | Event::MemberChanged(member) | Event::MemberLeft(member) => {
                Some(member.clone())
            }
            _ => None,
        };
        Self(event, member.map(|member| Box::new(dtt_member_t::tagged(member))))
    }

    pub(super) fn event(&self) -> &Event {
        &self.0
    }
}

/// The kinds of events. Later versions may have more: ignore kinds that you do not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum dtt_event_kind_t {
    /// There is no event: the pointer is NULL or points to something else.
    DTT_EVENT_NONE = 0,
    /// A message came: dtt_event_data, dtt_event_author, dtt_event_session, dtt_event_number, dtt_event_sent_at_ms,
    /// dtt_event_is_signed, dtt_event_is_replayed, dtt_event_is_late, dtt_event_peer.
    DTT_EVENT_RECEIVED = 1,
    /// A node became a direct neighbor: dtt_event_peer.
    DTT_EVENT_NEIGHBOR_UP = 2,
    /// A direct neighbor went: dtt_event_peer.
    DTT_EVENT_NEIGHBOR_DOWN = 3,
    /// Events are missing here. Either the reader was too slow and its queue was full, or no member can name the messages
    /// that this node may have missed.
    /// dtt_event_missed says how many.
    DTT_EVENT_LAGGED = 4,
    /// The topic looks for neighbors, has joined, or is alone again: dtt_event_state.
    DTT_EVENT_STATE_CHANGED = 5,
    /// An event that this version of the library does not know.
    DTT_EVENT_OTHER = 6,
    /// Another process uses this node's key. Other nodes think that the two are one node, so each misses messages and
    /// neighbors. Each node needs a key of its own. If the two find each other, this comes once on each topic of both.
    DTT_EVENT_KEY_IN_USE = 7,
    /// Messages of an author are missing here: this node lacked them, and no other member had them. dtt_event_author
    /// has their author, dtt_event_session its session, dtt_event_number the number of the first one, and dtt_event_missed
    /// says how many. Only version 2 topics have this event.
    DTT_EVENT_MISSED = 8,
    /// The history that the options `delivery.history` and `delivery.history_age` ask for has come. This event comes once,
    /// also if there was no message. It does not come while the topic has no neighbor, nor if neither option is set. A queue
    /// that is made later begins with it.
    DTT_EVENT_HISTORY_END = 9,
    /// Another member has come, neighbor or not: dtt_event_member, dtt_event_peer. This event and the two after it come once
    /// dtt_topic_members was called.
    DTT_EVENT_MEMBER_JOINED = 10,
    /// A member has another name or status: dtt_event_member has the new ones.
    DTT_EVENT_MEMBER_CHANGED = 11,
    /// A member has left, or cannot be reached by anyone: dtt_event_member has what it said last.
    DTT_EVENT_MEMBER_LEFT = 12,
}

/// The state of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum dtt_state_t {
    /// It is closed. This is also the answer if the argument is not a topic, or not an event with a state.
    DTT_STATE_CLOSED = 0,
    /// It looks for a first neighbor.
    DTT_STATE_LOOKING_UP = 1,
    /// It has a neighbor.
    DTT_STATE_JOINED = 2,
    /// Its last neighbor has gone, and it looks for another one.
    DTT_STATE_ALONE = 3,
}

pub(super) fn state_of(state: Option<TopicState>) -> dtt_state_t {
    match state {
        None => dtt_state_t::DTT_STATE_CLOSED,
        Some(TopicState::LookingUp) => dtt_state_t::DTT_STATE_LOOKING_UP,
        Some(TopicState::Joined) => dtt_state_t::DTT_STATE_JOINED,
        Some(TopicState::Alone) => dtt_state_t::DTT_STATE_ALONE,
    }
}

/// The kind of the event. DTT_EVENT_NONE for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_kind(event: *const dtt_event_t) -> dtt_event_kind_t {
    use dtt_event_kind_t::*;
    peek(DTT_EVENT_NONE, || {
        Ok(match handle::borrow(event, "event")?.0 {
            Event::Received(_) => DTT_EVENT_RECEIVED,
            Event::NeighborUp(_) => DTT_EVENT_NEIGHBOR_UP,
            Event::NeighborDown(_) => DTT_EVENT_NEIGHBOR_DOWN,
            Event::Lagged(_) => DTT_EVENT_LAGGED,
            Event::StateChanged(_) => DTT_EVENT_STATE_CHANGED,
            Event::KeyInUse => DTT_EVENT_KEY_IN_USE,
            Event::Missed { .. } => DTT_EVENT_MISSED,
            Event::HistoryEnd => DTT_EVENT_HISTORY_END,
            Event::MemberJoined(_) => DTT_EVENT_MEMBER_JOINED,
            Event::MemberChanged(_) => DTT_EVENT_MEMBER_CHANGED,
            Event::MemberLeft(_) => DTT_EVENT_MEMBER_LEFT,
            _ => DTT_EVENT_OTHER,
        })
    })
}

/// The payload of a DTT_EVENT_RECEIVED. It is valid as long as the event. `length` may be NULL. An empty payload has a
/// length of 0, and its pointer may have any value. Other events have NULL and a length of 0. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_data(event: *const dtt_event_t, length: *mut usize) -> *const u8 {
    view(length, || match &handle::borrow(event, "event")?.0 {
        Event::Received(message) => Ok(&message.content),
        _ => Err(Fault::new(DTT_EMPTY, "this event has no data")),
    })
}

/// The id of the event's node: DTT_ID_LEN bytes that are valid as long as the event. For DTT_EVENT_RECEIVED it is the
/// node that handed the message over, which need not be its author. NULL for events without a node. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_peer(event: *const dtt_event_t) -> *const u8 {
    peek(std::ptr::null(), || {
        Ok(match &handle::borrow(event, "event")?.0 {
            Event::Received(message) => message.delivered_from.as_bytes().as_ptr(),
            Event::NeighborUp(peer) | Event::NeighborDown(peer) => peer.as_bytes().as_ptr(),
            Event::MemberJoined(member) | Event::MemberChanged(member) | Event::MemberLeft(member) => {
                member.id.as_bytes().as_ptr()
            }
            _ => std::ptr::null(),
        })
    })
}

/// The member of a DTT_EVENT_MEMBER_JOINED, DTT_EVENT_MEMBER_CHANGED or DTT_EVENT_MEMBER_LEFT. It is valid as long as the event.
/// NULL for other events. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_member(event: *const dtt_event_t) -> *const dtt_member_t {
    peek(std::ptr::null(), || {
        Ok(handle::borrow(event, "event")?.1.as_ref().map_or(std::ptr::null(), |member| member.view()))
    })
}

/// Who wrote a message, and when. On topics of protocol version 1, messages do not say so.
fn origin_of(event: &Event) -> Option<&Origin> {
    if let Event::Received(message) = event { message.origin.as_ref() } else { None }
}

/// The node that wrote the message of a DTT_EVENT_RECEIVED, or the missing messages of a DTT_EVENT_MISSED: DTT_ID_LEN
/// bytes that are valid as long as the event. NULL for other events, and for messages on a topic of protocol version 1,
/// which do not say who wrote them. The message is signed by this node, unless dtt_event_is_signed says otherwise. Any
/// thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_author(event: *const dtt_event_t) -> *const u8 {
    peek(std::ptr::null(), || {
        let author = match &handle::borrow(event, "event")?.0 {
            Event::Missed { author, .. } => Some(author),
            event => origin_of(event).map(|origin| &origin.author),
        };
        Ok(author.map_or(std::ptr::null(), |author: &EndpointId| author.as_bytes().as_ptr()))
    })
}

/// The number of the message of a DTT_EVENT_RECEIVED, or of the first missing one of a DTT_EVENT_MISSED. An author
/// counts its messages from 0 on, and starts again whenever it joins the topic. Messages to its neighbors only have
/// numbers of their own. 0 if dtt_event_author is NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_number(event: *const dtt_event_t) -> u64 {
    peek(0, || {
        Ok(match &handle::borrow(event, "event")?.0 {
            Event::Missed { first, .. } => *first,
            event => origin_of(event).map_or(0, |origin| origin.number),
        })
    })
}

/// The session in which the author sent the message of a DTT_EVENT_RECEIVED, or the missing messages of a
/// DTT_EVENT_MISSED (0 if a log of format 1 has noted the loss). Author, session and number together
/// identify the message everywhere and forever. So a program can recognize messages that it has already. A session
/// begins when an author joins the topic, and a later session has a larger number. 0 for other events, and if
/// dtt_event_author is NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_session(event: *const dtt_event_t) -> u64 {
    peek(0, || {
        Ok(match &handle::borrow(event, "event")?.0 {
            Event::Missed { session, .. } => *session,
            event => origin_of(event).map_or(0, |origin| origin.session),
        })
    })
}

/// Whether the author has signed the message of a DTT_EVENT_RECEIVED. If not, any member may have written it. Such
/// messages come only with the option `unsigned_messages`. False for other events, and if dtt_event_author is NULL. Any
/// thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_is_signed(event: *const dtt_event_t) -> bool {
    peek(false, || Ok(origin_of(&handle::borrow(event, "event")?.0).is_some_and(|origin| origin.signed)))
}

/// When the author sent the message of a DTT_EVENT_RECEIVED: unix time in milliseconds. The author's clock decides, so
/// it can be any time. 0 for other events, and if dtt_event_author is NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_sent_at_ms(event: *const dtt_event_t) -> u64 {
    peek(0, || {
        let origin = origin_of(&handle::borrow(event, "event")?.0);
        let since = origin.and_then(|origin| origin.sent_at.duration_since(UNIX_EPOCH).ok());
        Ok(since.map_or(0, |since| since.as_millis() as u64))
    })
}

/// Whether the message of a DTT_EVENT_RECEIVED was sent before this node joined, and came because of the option
/// `delivery.history` or `delivery.history_age`. False for other events. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_is_replayed(event: *const dtt_event_t) -> bool {
    peek(false, || {
        Ok(match &handle::borrow(event, "event")?.0 {
            Event::Received(message) => message.replayed,
            _ => false,
        })
    })
}

/// Whether a later message of the same author has come before the message of a DTT_EVENT_RECEIVED. That happens if
/// nobody who had this one could be reached in time. False for other events. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_is_late(event: *const dtt_event_t) -> bool {
    peek(false, || Ok(matches!(&handle::borrow(event, "event")?.0, Event::Received(message) if message.late)))
}

/// The header's DTT_MISSED_UNKNOWN.
const MISSED_UNKNOWN: u64 = u64::MAX;

/// For DTT_EVENT_LAGGED, the exact number of events that are missing because the reader's queue was full.
/// DTT_MISSED_UNKNOWN if nobody can count them. For DTT_EVENT_MISSED, the number of the
/// author's messages that are missing. 0 for other events. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_missed(event: *const dtt_event_t) -> u64 {
    peek(0, || {
        Ok(match handle::borrow(event, "event")?.0 {
            Event::Lagged(missed) => missed.unwrap_or(MISSED_UNKNOWN),
            Event::Missed { count, .. } => count,
            _ => 0,
        })
    })
}

/// The new state of a DTT_EVENT_STATE_CHANGED. DTT_STATE_CLOSED for other events. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_state(event: *const dtt_event_t) -> dtt_state_t {
    peek(dtt_state_t::DTT_STATE_CLOSED, || {
        Ok(match handle::borrow(event, "event")?.0 {
            Event::StateChanged(state) => state_of(Some(state)),
            _ => dtt_state_t::DTT_STATE_CLOSED,
        })
    })
}

/// Whether the message of a DTT_EVENT_RECEIVED came straight from its author, so that dtt_event_peer is the author.
/// False for other events. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_is_direct(event: *const dtt_event_t) -> bool {
    peek(false, || {
        Ok(match &handle::borrow(event, "event")?.0 {
            Event::Received(message) => message.is_direct(),
            _ => false,
        })
    })
}

/// Whether the message of a DTT_EVENT_RECEIVED was sent to its author's neighbors only: dtt_topic_broadcast_neighbors. False for other
/// events. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_is_neighbors_only(event: *const dtt_event_t) -> bool {
    peek(false, || {
        Ok(match &handle::borrow(event, "event")?.0 {
            Event::Received(message) => message.scope == DeliveryScope::Neighbors,
            _ => false,
        })
    })
}

/// Makes another event with the same content, which belongs to the caller. So a callback can keep its event. The
/// payload is shared, not copied. Free the event with dtt_event_free. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_clone(
    event: *const dtt_event_t,
    out: *mut *mut dtt_event_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, event) = (Out::new(out, "out")?, handle::borrow(event, "event")?);
        out.give(dtt_event_t::new(event.0.clone()));
        Ok(())
    })
}

/// Frees an event that belongs to the caller. NULL is fine. Never free the event that a callback gets. Any thread, also
/// in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_event_free(event: *mut dtt_event_t) {
    drop(handle::take(event));
}
