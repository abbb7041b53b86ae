//! Gossip frames whose envelope is in [short form](crate::wire::v2::short_form). They lack the message's id too, which is a hash.
//!
//! Only the stream has such frames. A link's queue keeps whole ones, since a frame may be withdrawn, or repeated on another stream.

use bytes::{Bytes, BytesMut};

use super::{
    frame::{LENGTH, PLUMTREE_TAG},
    plumtree::Scope,
};
use crate::wire::v2::short_form::PreviousEnvelope;

/// The first bytes of a frame with a program's message, and those of its short form.
const WHOLE: [u8; 2] = [PLUMTREE_TAG, 0];
const SHORT: [u8; 2] = [PLUMTREE_TAG, 7];

/// The fields of a whole frame: the id, the envelope and the scope.
type Fields<'a> = ([u8; 32], &'a [u8], Scope);

/// What a stream sends for these frames, each of which begins with its length.
pub(super) fn shorten(frames: &Bytes, previous: &mut PreviousEnvelope) -> Bytes {
    // A pushed payload is not copied.
    if !each(frames).any(|frame| frame[LENGTH..].starts_with(&WHOLE)) {
        return frames.clone();
    }

    let mut out = Vec::with_capacity(frames.len());
    for frame in each(frames) {
        let begin = out.len();
        if append_short(&frame[LENGTH..], previous, &mut out).is_none() {
            out.truncate(begin);
            out.extend_from_slice(frame);
        }
    }
    out.into()
}

fn each(mut frames: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = u32::from_be_bytes(*frames.first_chunk()?) as usize;
        frames.split_off(..LENGTH + length)
    })
}

/// `None` if the frame has no short form.
fn append_short(frame: &[u8], previous: &mut PreviousEnvelope, out: &mut Vec<u8>) -> Option<()> {
    let (_, envelope, scope): Fields = postcard::from_bytes(frame.strip_prefix(&WHOLE)?).ok()?;
    let begin = out.len();
    out.extend_from_slice(&[0; LENGTH]);
    out.extend_from_slice(&SHORT);
    postcard::to_extend(&scope, &mut *out).ok()?;
    previous.shorten(envelope, out).then_some(())?;

    let length = (out.len() - begin - LENGTH) as u32;
    out[begin..begin + LENGTH].copy_from_slice(&length.to_be_bytes());
    Some(())
}

/// The whole form of a frame without its length. `None` if it is a short frame, and malformed.
pub fn restore(frame: BytesMut, previous: &mut PreviousEnvelope) -> Option<Bytes> {
    let Some(fields) = frame.strip_prefix(&SHORT) else { return Some(frame.freeze()) };
    let (scope, short): (Scope, _) = postcard::take_from_bytes(fields).ok()?;
    let envelope = Bytes::from(previous.restore(short)?);
    let id: [u8; 32] = blake3::hash(&envelope).into();

    let mut whole = Vec::with_capacity(WHOLE.len() + size_of::<Fields>() + envelope.len());
    whole.extend_from_slice(&WHOLE);
    postcard::to_extend(&(id, envelope, scope), &mut whole).ok()?;
    Some(whole.into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{
        gossip::{
            frame::{self, Message},
            plumtree::{Output, Plumtree},
        },
        wire::v2::{Envelope, Head},
    };

    #[test]
    fn only_envelopes_are_shortened_and_each_frame_is_restored_exactly() {
        let envelope = |number| Envelope::claim(&[1; 32], &Head { number, ..Head::default() }, &[2; 200]);
        let (mut tree, mut out) = (Plumtree::new(true, 4096), Vec::new());
        tree.neighbor_up(0, &mut out);
        tree.broadcast(Duration::ZERO, envelope(0), &mut out);
        tree.broadcast(Duration::ZERO, "no envelope".into(), &mut out);
        tree.broadcast(Duration::ZERO, envelope(1), &mut out);
        tree.broadcast_neighbors(envelope(2), &mut out);
        let encode = |output| match output {
            Output::Send(_, message) => frame::encode(&Message::Tree(message), 4096).unwrap(),
            Output::Deliver(..) => panic!("nothing has come"),
        };
        let frames = Vec::from_iter(out.into_iter().map(encode));

        let sent = shorten(&frames.concat().into(), &mut PreviousEnvelope::default());
        let lengths = Vec::from_iter(each(&sent).map(<[u8]>::len));
        assert_eq!(lengths, [frames[0].len(), 4 + 4 + 38 + 200, frames[2].len(), 4 + 4 + 5 + 200, 4 + 3 + 5 + 200]);

        let mut previous = PreviousEnvelope::default();
        for (sent, whole) in each(&sent).zip(&frames) {
            assert_eq!(restore(sent[LENGTH..].into(), &mut previous), Some(whole.slice(LENGTH..)));
        }
        assert_eq!(restore(BytesMut::from(&[1, 7, 1, 0][..]), &mut previous), None);
    }
}
