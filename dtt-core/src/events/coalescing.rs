//! Reduces events about a topic's state to their net effect, for a reader that is far behind.

use std::collections::{HashMap, VecDeque};

use iroh::EndpointId;

use super::event::Event;

/// What an event describes. Only the first and the last event about one subject matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Subject {
    Neighbor(EndpointId),
    Member(EndpointId),
    State,
    Key,
    Loss,
}

/// `None` for an event that no later one outdates.
fn subject(event: &Event) -> Option<Subject> {
    match event {
        Event::NeighborUp(peer) | Event::NeighborDown(peer) => Some(Subject::Neighbor(*peer)),
        Event::MemberJoined(member) | Event::MemberChanged(member) | Event::MemberLeft(member) => {
            Some(Subject::Member(member.id))
        }
        Event::StateChanged(_) => Some(Subject::State),
        Event::KeyInUse => Some(Subject::Key),
        Event::Lagged(None) => Some(Subject::Loss),
        _ => None,
    }
}

/// Whether [`coalesce`] leaves at most one event about the same subject.
pub(super) fn describes_state(event: &Event) -> bool {
    subject(event).is_some()
}

/// Leaves at most one event about each subject, in the place of the last one. Messages stay as they are.
pub(crate) fn coalesce(events: &mut VecDeque<Event>) {
    let mut kept: Vec<Option<Event>> = Vec::with_capacity(events.len());
    let mut places = HashMap::new();
    for event in events.drain(..) {
        let earlier = subject(&event).and_then(|subject| places.insert(subject, kept.len()));
        let net = match earlier.and_then(|place: usize| kept[place].take()) {
            Some(earlier) => combine(&earlier, event),
            None => Some(event),
        };
        kept.push(net);
    }
    events.extend(kept.into_iter().flatten());
}

/// The one event that has the effect of two about the same subject, or `None` if they cancel out.
fn combine(earlier: &Event, later: Event) -> Option<Event> {
    match (earlier, later) {
        (Event::NeighborUp(_), Event::NeighborDown(_)) | (Event::NeighborDown(_), Event::NeighborUp(_)) => None,
        (Event::MemberJoined(_), Event::MemberLeft(_)) => None,
        (Event::MemberJoined(_), Event::MemberChanged(member)) => Some(Event::MemberJoined(member)),
        (Event::MemberLeft(_), Event::MemberJoined(member)) => Some(Event::MemberChanged(member)),
        (_, later) => Some(later),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Member;

    #[test]
    fn only_the_net_effect_is_left() {
        let [one, two, three] = [1, 2, 3].map(|seed| iroh::SecretKey::from_bytes(&[seed; 32]).public());
        let member = |id, nick: &str| Member { id, nick: nick.into(), status: Default::default(), since: None };
        let mut events = VecDeque::from([
            Event::NeighborUp(one),
            Event::NeighborDown(two),
            Event::MemberJoined(member(one, "first")),
            Event::MemberLeft(member(two, "old")),
            Event::MemberJoined(member(three, "brief")),
            Event::NeighborDown(one),
            Event::HistoryEnd,
            Event::NeighborUp(one),
            Event::NeighborUp(two),
            Event::MemberChanged(member(one, "second")),
            Event::MemberJoined(member(two, "new")),
            Event::MemberLeft(member(three, "brief")),
        ]);
        coalesce(&mut events);
        let left = [
            Event::HistoryEnd,
            Event::NeighborUp(one),
            Event::MemberJoined(member(one, "second")),
            Event::MemberChanged(member(two, "new")),
        ];
        assert_eq!(events, left);
    }
}
