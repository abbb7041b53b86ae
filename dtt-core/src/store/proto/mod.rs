//! Which messages a member has in its log, and how two members find out what each of them lacks.
//!
//! The client sends a digest of each day, and the server lists the days that differ. The client then sends its session summaries for those
//! days, and receives what it lacks. This module does no I/O.

mod index;

#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) use index::Receipts;
pub use index::{Held, Session};

use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    base::ids::{PeerId, SessionId},
    wire::v2::Question,
};

pub use crate::base::ranges::Ranges;

/// A digest of the sessions that began on one day.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Day {
    /// Days since 1970.
    pub day: u32,
    /// The digest.
    pub sign: u64,
}

/// A session summary: the messages that a member has.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Has {
    /// The author's id.
    pub author: PeerId,
    /// The author's session.
    pub session: u64,
    /// Whether the messages are signed.
    pub signed: bool,
    /// Their numbers.
    pub numbers: Ranges,
}

impl Has {
    /// The session's id.
    pub fn voice(&self) -> SessionId {
        SessionId { author: self.author, session: self.session, signed: self.signed }
    }
}

/// A partial download of a large payload.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Begun {
    /// The root of the payload ([`crate::wire::v2::Detached`]).
    pub root: [u8; 32],
    /// The numbers of its pieces.
    pub pieces: Ranges,
}

/// A list, in frames of limited size. The last frame has an empty list.
pub fn to_frames<T: Serialize>(list: impl IntoIterator<Item = T>) -> Vec<Vec<u8>> {
    // The number of entries comes first, in up to three bytes.
    const MAX_LIST_BYTES: usize = Question::MAX_BYTES - 3;

    let mut frames = Vec::new();
    let mut close = |frame: &mut Vec<u8>, count: &mut u32| {
        let mut bytes = postcard::to_allocvec(count).unwrap_or_default();
        bytes.append(frame);
        *count = 0;
        frames.push(bytes);
    };

    let mut frame = Vec::new();
    let mut count = 0u32;
    for entry in list {
        let Some(mut bytes) = postcard::to_allocvec(&entry).ok().filter(|bytes| bytes.len() <= MAX_LIST_BYTES) else {
            continue;
        };
        if frame.len() + bytes.len() > MAX_LIST_BYTES {
            close(&mut frame, &mut count);
        }
        frame.append(&mut bytes);
        count += 1;
    }

    if count > 0 {
        close(&mut frame, &mut count);
    }
    close(&mut frame, &mut count);
    frames
}

/// Reads one frame of a list. `None` if it is malformed.
pub fn from_frame<T: DeserializeOwned>(frame: &[u8]) -> Option<Vec<T>> {
    let (list, rest) = postcard::take_from_bytes(frame).ok()?;
    rest.is_empty().then_some(list)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn session_id(author: u8, session: u64) -> SessionId {
        SessionId { author: [author; 32], session, signed: true }
    }

    /// What one member gets from another one.
    fn exchange(client: &Held, server: &Held) -> Vec<(SessionId, u64)> {
        let days: Vec<Day> = to_frames(client.days()).iter().flat_map(|frame| from_frame(frame).unwrap()).collect();
        let differs = server.differs(&days);
        let theirs = to_frames(client.of_days(&differs)).iter().flat_map(|frame| from_frame(frame).unwrap()).collect();
        let wanted = server.wanted(&differs, theirs);
        let numbers = |(session_id, numbers): (SessionId, Ranges)| {
            numbers
                .iter()
                .flat_map(|(first, end)| first..end)
                .map(move |number| (session_id, number))
                .collect::<Vec<_>>()
        };
        wanted.into_iter().flat_map(numbers).collect()
    }

    proptest! {
        #[test]
        fn two_members_have_everything_after_they_have_asked_each_other(
            messages in prop::collection::vec((0u8..4, 0u64..5, 0u64..30, 0u8..4), 0..300)
        ) {
            let (mut one, mut other) = (Held::default(), Held::default());
            let mut all = std::collections::BTreeSet::new();
            for (author, session, number, who) in messages {
                let session_id = session_id(author, session * 50_000_000);
                all.insert((session_id, number));
                if who != 1 { one.insert(&session_id, number); }
                if who != 2 { other.insert(&session_id, number); }
            }
            for (session_id, number) in exchange(&one, &other) {
                prop_assert!(one.insert(&session_id, number), "only what is missing is sent");
            }
            for (session_id, number) in exchange(&other, &one) {
                prop_assert!(other.insert(&session_id, number), "only what is missing is sent");
            }
            prop_assert_eq!(one.days(), other.days());
            prop_assert!(exchange(&one, &other).is_empty());
            prop_assert!(all.iter().all(|(session_id, number)| one.contains(session_id, *number)));
        }
    }

    #[test]
    fn a_long_list_needs_several_frames() {
        let mut held = Held::default();
        for session in 0..1000 {
            held.insert(&session_id(1, session), 3);
        }
        let frames = to_frames(held.of_days(&[0]));
        assert!(frames.len() > 3 && frames.iter().all(|frame| frame.len() <= Question::MAX_BYTES));
        let last: Vec<Has> = from_frame(frames.last().unwrap()).unwrap();
        assert!(last.is_empty());
        let count: usize = frames.iter().map(|frame| from_frame::<Has>(frame).unwrap().len()).sum();
        assert_eq!(count, 1000);
        assert_eq!(from_frame::<Has>(&frames[0][1..]), None);
    }

    #[test]
    fn what_was_trimmed_is_neither_taken_nor_asked_for_again() {
        let (mut small, mut large, author) = (Held::default(), Held::default(), session_id(1, 7));
        for number in 0..10 {
            assert!(small.insert(&author, number) && large.insert(&author, number));
        }
        small.sessions.get_mut(&author).unwrap().trim(0, 10, 99);
        assert!(!small.insert(&author, 3) && !small.contains(&author, 3));
        assert_eq!((exchange(&small, &large), exchange(&Held::default(), &small)), (vec![], vec![]));
    }

    #[test]
    fn a_day_that_is_named_again_and_again_counts_once() {
        let mut held = Held::default();
        held.insert(&session_id(1, 7), 0);
        assert_eq!(held.of_days(&[0; 100_000]).count(), 1);
    }
}
