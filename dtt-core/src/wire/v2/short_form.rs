//! The short form of an envelope, which leaves out what the previous envelope on its stream has said already.
//!
//! In a burst, the messages have one author and one session, their numbers and times are close, and up to 32 of them have the same signature
//! and much of the same proof. The receiver restores the exact bytes, so verification and logs know nothing of this form.
//!
//! A payload is never compared with another one. Otherwise the sizes of encrypted packets would tell what two payloads have in common.

#![cfg_attr(not(any(feature = "simulation", feature = "fuzzing")), allow(unreachable_pub))]

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::envelope::{self, Head, MAX_TRAILER};

/// In a response, the first byte of an envelope in short form. No whole envelope begins with this byte or with the next one.
const SHORT: u8 = 0xD3;
/// Precedes any other frame that begins with one of these two bytes, such as a piece of a payload.
const ESCAPE: u8 = 0xD4;

/// What a short form says before the payload.
#[derive(Serialize, Deserialize)]
struct Difference {
    flags: u8,
    /// The author and the session, unless both are those of the previous envelope.
    origin: Option<([u8; 32], u64)>,
    /// These are added to the previous envelope's number and time, modulo 2^64.
    number: i64,
    sent_ms: i64,
    /// So many last bytes are those of the previous envelope, and are left out.
    omitted: u16,
}

/// What each end of a stream remembers of the last envelope that was sent in short form.
#[derive(Debug, Default)]
pub struct PreviousEnvelope {
    author: [u8; 32],
    head: Head,
    /// Its last bytes, as many as a proof and a signature can have.
    tail: Vec<u8>,
}

impl PreviousEnvelope {
    /// Appends the short form of the next envelope to `out`. Returns false, and changes nothing, if the bytes do not begin like an envelope.
    pub fn shorten(&mut self, whole: &[u8], out: &mut Vec<u8>) -> bool {
        let Some((flags, author, head, rest)) = envelope::split_head(whole) else { return false };
        let trailer = &whole[whole.len() - envelope::trailer_length(whole)..];
        let pairs = trailer.iter().rev().zip(self.tail.iter().rev());
        let omitted = pairs.take_while(|(one, other)| one == other).count();

        let origin = (author, head.session);
        let difference = Difference {
            flags,
            origin: (origin != (self.author, self.head.session)).then_some(origin),
            number: head.number.wrapping_sub(self.head.number).cast_signed(),
            sent_ms: head.sent_ms.wrapping_sub(self.head.sent_ms).cast_signed(),
            omitted: omitted as u16,
        };
        postcard::to_extend(&difference, &mut *out).expect("plain data is encoded into memory");
        out.extend_from_slice(&rest[..rest.len() - omitted]);

        self.remember(author, head, rest);
        true
    }

    /// The next envelope, whole. `None` if the short form is malformed.
    pub fn restore(&mut self, short: &[u8]) -> Option<Vec<u8>> {
        let (difference, sent): (Difference, _) = postcard::take_from_bytes(short).ok()?;
        let omitted = &self.tail[self.tail.len().checked_sub(difference.omitted.into())?..];
        let (author, session) = difference.origin.unwrap_or((self.author, self.head.session));
        let head = Head {
            session,
            number: self.head.number.wrapping_add_signed(difference.number),
            sent_ms: self.head.sent_ms.wrapping_add_signed(difference.sent_ms),
            ..Head::default()
        };

        let mut whole = Vec::with_capacity(envelope::HEAD + sent.len() + omitted.len());
        envelope::write(&mut whole, difference.flags, &author, &head, sent);
        whole.extend_from_slice(omitted);

        self.remember(author, head, &whole[envelope::HEAD..]);
        Some(whole)
    }

    fn remember(&mut self, author: [u8; 32], head: Head, rest: &[u8]) {
        self.author = author;
        self.head = head;
        rest[rest.len().saturating_sub(MAX_TRAILER)..].clone_into(&mut self.tail);
    }
}

/// One end of a response to a Want, in which envelopes alternate with the pieces of their payloads.
///
/// A responder of 0.1.12 ignores the wish for short forms, and its pieces may begin with any byte. But a piece never precedes the first
/// envelope, so that envelope's form tells the opener how to read all later frames.
#[derive(Debug, Default)]
pub struct ShortResponse {
    previous: PreviousEnvelope,
    /// For the opener: whether the responder uses short forms, once that is known.
    is_short: Option<bool>,
}

impl ShortResponse {
    /// What the responder sends for the next frame.
    pub fn shorten(&mut self, frame: Bytes) -> Bytes {
        match frame.first() {
            Some(&envelope::MAGIC) => {
                let mut short = Vec::with_capacity(frame.len());
                short.push(SHORT);
                if self.previous.shorten(&frame, &mut short) { short.into() } else { frame }
            }
            Some(&(SHORT | ESCAPE)) => [&[ESCAPE], &frame[..]].concat().into(),
            _ => frame,
        }
    }

    /// The next frame as it was before [`ShortResponse::shorten`]. `None` if it is malformed.
    pub fn restore(&mut self, frame: Bytes) -> Option<Bytes> {
        let Some(&first) = frame.first() else { return Some(frame) };
        let is_short = *self.is_short.get_or_insert(first == SHORT);
        match first {
            SHORT if is_short => self.previous.restore(&frame[1..]).map(Bytes::from),
            ESCAPE if is_short => Some(frame.slice(1..)),
            _ => Some(frame),
        }
    }
}

#[cfg(all(test, feature = "net"))]
mod tests {
    use ed25519_dalek::SigningKey;

    use super::*;
    use crate::wire::{TopicId, v2::Envelope};

    fn burst(author: u8, numbers: std::ops::Range<u64>, payload: &'static [u8]) -> Vec<Bytes> {
        let head = |number| Head { session: 7, number, sent_ms: 1000, ..Head::default() };
        let messages = Vec::from_iter(numbers.map(|number| (head(number), Bytes::from(payload))));
        Envelope::sign_all(&TopicId::new("topic"), &SigningKey::from_bytes(&[author; 32]), &messages)
    }

    /// Sends the envelopes over one stream, and returns their short forms.
    fn carry(envelopes: &[Bytes]) -> Vec<Vec<u8>> {
        let (mut sender, mut receiver) = (PreviousEnvelope::default(), PreviousEnvelope::default());
        let carry = |whole: &Bytes| {
            let mut short = Vec::new();
            assert!(sender.shorten(whole, &mut short));
            assert_eq!(receiver.restore(&short).as_deref(), Some(&whole[..]));
            short
        };
        envelopes.iter().map(carry).collect()
    }

    #[test]
    fn the_bytes_are_those_of_the_specification() {
        let head = |number, sent_ms| Head { session: 7, number, sent_ms, ..Head::default() };
        let envelopes = [head(3, 64), head(4, 62)].map(|head| Envelope::claim(&[9; 32], &head, b"text"));
        let first = [&[2, 1][..], &[9; 32], &[7, 6, 128, 1, 0], b"text"].concat();
        assert_eq!(carry(&envelopes), [first, [&[2, 0, 2, 3, 0][..], b"text"].concat()]);
    }

    #[test]
    fn a_burst_with_a_shared_signature_is_shorter_than_with_one_for_each_message() {
        for count in 2..=70 {
            let bytes: usize = carry(&burst(1, 0..count, b"")).iter().map(Vec::len).sum();
            assert!(bytes < count as usize * Envelope::OVERHEAD, "{count} messages take {bytes} bytes");
        }
        // Each of the 62 hashes in the tree is sent once, and so are the author, the session and the signature.
        let bytes: usize = carry(&burst(1, 0..32, b"")).iter().map(Vec::len).sum();
        assert!((62 * 32..62 * 32 + 32 * 7 + 100).contains(&bytes), "{bytes}");
    }

    #[test]
    fn envelopes_of_any_kind_and_in_any_order_are_restored() {
        let extreme =
            Head { session: u64::MAX, number: u64::MAX, sent_ms: 1 << 63, neighbors_only: true, detached: true };
        let mut envelopes = [burst(1, 0..5, b"one"), burst(2, 90..91, &[0; 300]), burst(1, 5..40, b"")].concat();
        envelopes.insert(3, Envelope::claim(&[0; 32], &extreme, b""));
        // This one claims a signature, and has none.
        envelopes.insert(9, envelopes[0].slice(..envelope::HEAD + 1));
        carry(&envelopes);
        envelopes.reverse();
        carry(&envelopes);
    }

    #[test]
    fn equal_payloads_are_sent_whole() {
        let envelopes = [0, 1].map(|number| Envelope::claim(&[1; 32], &Head { number, ..Head::default() }, &[5; 100]));
        assert!(carry(&envelopes)[1].ends_with(&[5; 100]));
    }

    #[test]
    fn no_more_bytes_can_be_omitted_than_a_proof_and_a_signature_have() {
        for (omitted, is_valid) in [([0x81, 2], true), ([0x82, 2], false)] {
            let mut receiver = PreviousEnvelope::default();
            assert!(receiver.restore(&[&[0; 5][..], &[1; 300]].concat()).is_some());
            assert_eq!(receiver.restore(&[&[0; 4][..], &omitted].concat()).is_some(), is_valid);
        }
        assert_eq!(PreviousEnvelope::default().restore(&[0, 0, 0, 0, 1]), None);
        assert_eq!(PreviousEnvelope::default().restore(&[0, 1, 0]), None);
    }

    #[test]
    fn a_piece_may_begin_with_any_byte_whether_or_not_the_responder_shortens() {
        let pieces = (0..=255).flat_map(|first| [1, 500].map(|length| Bytes::from(vec![first; length])));
        let frames = [vec![Bytes::new()], burst(1, 0..2, b"one"), pieces.collect(), burst(1, 2..4, b"two")].concat();
        for shortens in [true, false] {
            let (mut responder, mut opener) = (ShortResponse::default(), ShortResponse::default());
            for frame in &frames {
                let sent = if shortens { responder.shorten(frame.clone()) } else { frame.clone() };
                assert_eq!(opener.restore(sent).as_ref(), Some(frame));
            }
        }
    }
}
