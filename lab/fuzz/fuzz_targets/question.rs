//! What one member asks another one. Byte 0 chooses what the rest is: the bytes of a question, or its parts.

#![no_main]

use arbitrary::{Arbitrary, Unstructured};
use dtt_core::{
    lab::{
        Card,
        log::{Day, Has, Held, from_frame},
    },
    wire::v2::{BehindNat, Detached, Forwarding, Introduction, Known, Question, Wanted},
};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let Some((mode, rest)) = data.split_first() else { return };
    assert_eq!(Card::from_bytes(&dtt_core::TopicId::from_hash(&[7; 32]), rest), None, "nobody has signed it");
    match mode % 2 {
        0 => read(rest),
        _ => drop(Parts::arbitrary(&mut Unstructured::new(rest)).map(|parts| write(parts.into()))),
    }
});

/// What another member says that its log has. Whatever it is, this one finds out what the other one lacks.
fn compare(bytes: &[u8]) {
    let theirs = from_frame::<Has>(bytes).unwrap_or_default();
    let theirs: Vec<Has> =
        theirs.into_iter().filter_map(|has| Some(Has { numbers: has.numbers.checked()?, ..has })).collect();
    let mut held = Held::default();
    for has in &theirs {
        for number in [0, 3, u64::MAX - 1] {
            held.insert(&has.voice(), number);
        }
    }
    let days: Vec<u32> = held.days().iter().map(|day| day.day).collect();
    for (voice, numbers) in held.wanted(&days, theirs.clone()) {
        assert!(numbers.iter().all(|(first, _)| held.contains(&voice, first)));
    }
    held.differs(&from_frame::<Day>(bytes).unwrap_or_default());
}

/// An introduction that is read is written again with the same meaning.
fn introduce(bytes: &[u8]) {
    for prefix in [&b""[..], b"dtt/ask/1 ", b"dtt/dial/1 "] {
        if let Some(read) = Introduction::from_bytes(&[prefix, bytes].concat()) {
            assert_eq!(Introduction::from_bytes(&read.to_bytes()), Some(read));
        }
    }
}

/// What is said about forwarding has one encoding.
fn forward(bytes: &[u8]) {
    assert!(Forwarding::from_bytes(bytes).is_none_or(|read| read.to_bytes() == bytes));
    for addresses in [bytes, &[bytes, b"dtt/nat/1"].concat()] {
        assert!(BehindNat::from_end(addresses).is_none_or(|read| addresses.ends_with(&read.to_bytes())));
    }
}

/// A question that is read is written again in no more bytes, and means the same.
fn read(bytes: &[u8]) {
    compare(bytes);
    introduce(bytes);
    forward(bytes);
    let Some(question) = Question::from_bytes(bytes) else { return };
    assert!(bytes.len() <= Question::MAX_BYTES);
    let again = question.to_bytes().expect("it was short enough before");
    assert!(again.len() <= bytes.len(), "{} bytes became {}", bytes.len(), again.len());
    assert_eq!(Question::from_bytes(&again).as_ref(), Some(&question));
    if let Question::Messages(wanted) = question {
        wanted.sessions.iter().for_each(lacks);
    }
}

/// A member lacks the ranges that it names, and everything from `next` on.
fn lacks(known: &Known) {
    for (first, count) in known.missing.iter().filter(|(_, count)| *count > 0) {
        assert!(known.lacks(*first) && known.lacks(first.saturating_add(count - 1)));
    }
    if let Some(next) = known.next {
        assert!(known.lacks(next) && known.lacks(u64::MAX));
    }
    assert!(known.next == Some(0) || !known.missing.is_empty() || !known.lacks(0));
}

#[derive(Debug, Arbitrary)]
enum Parts {
    Messages { sessions: Vec<Session>, since_ms: u64, last: u32, last_ms: u64, greets: bool },
    Payload { root: [u8; 32], length: u64 },
}

#[derive(Debug, Arbitrary)]
struct Session {
    author: u8,
    session: u64,
    signed: bool,
    missing: Vec<(u64, u64)>,
    next: Option<u64>,
    /// The session is there so many times.
    times: u8,
}

impl From<Parts> for Question {
    fn from(parts: Parts) -> Self {
        let known = |Session { author, session, signed, missing, next, times }| {
            let known = Known { author: [author; 32], session, signed, missing, next };
            std::iter::repeat_n(known, times.into())
        };
        match parts {
            Parts::Messages { sessions, since_ms, last, last_ms, greets } => {
                let sessions = sessions.into_iter().flat_map(known).collect();
                Self::Messages(Wanted { sessions, since_ms, last, last_ms, greets })
            }
            Parts::Payload { root, length } => Self::Payload(Detached { root, length }),
        }
    }
}

/// A question is read as it was written, unless it is too long to be written.
fn write(question: Question) {
    match question.to_bytes() {
        Some(bytes) => {
            read(&bytes);
            assert_eq!(Question::from_bytes(&bytes), Some(question));
            assert_eq!(Question::from_bytes(&[&bytes[..], &[0]].concat()), None, "a byte too many");
        }
        None => {
            let Question::Messages(wanted) = question else { panic!("a question for a payload has a fixed size") };
            // Its least size: the id and three numbers of each session, and two of each range.
            let ranges: usize = wanted.sessions.iter().map(|known| known.missing.len()).sum();
            assert!(wanted.sessions.len() * 57 + ranges * 20 + 32 > Question::MAX_BYTES);
        }
    }
}
