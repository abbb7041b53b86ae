//! Small frames are written and read in larger pieces, since each write and each read locks the connection.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use super::Kind;
use crate::peers::READ_BUFFER_BYTES;

const PIECE_BYTES: usize = 16 * 1024;

/// Makes one entry of the queue's first frames, as far as they are of one kind and fit into a piece.
pub(super) fn join_first_frames(queue: &mut VecDeque<(Bytes, Kind)>) {
    let Some(&(_, kind)) = queue.front().filter(|(_, kind)| *kind != Kind::Essential) else { return };
    let mut count = 0;
    let mut bytes = 0;
    for (frame, _) in queue.iter().take_while(|(_, other)| *other == kind) {
        if bytes + frame.len() > PIECE_BYTES {
            break;
        }
        count += 1;
        bytes += frame.len();
    }

    if count > 1 {
        let mut piece = Vec::with_capacity(bytes);
        for (frame, _) in queue.drain(..count) {
            piece.extend_from_slice(&frame);
        }
        queue.push_front((piece.into(), kind));
    }
}

/// A busy stream is read in large pieces. An idle stream gives that buffer back, since there is one for each topic and neighbor.
pub(super) fn fit_read_buffer(buffer: &mut BytesMut, has_frame: bool) {
    let is_busy = has_frame && !buffer.is_empty();
    let is_idle = !has_frame && buffer.is_empty();
    if is_busy && buffer.capacity() < READ_BUFFER_BYTES {
        buffer.reserve(PIECE_BYTES);
    } else if is_idle && buffer.try_reclaim(2 * READ_BUFFER_BYTES) {
        *buffer = BytesMut::with_capacity(READ_BUFFER_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lengths_after_joining(frames: &[(usize, Kind)]) -> Vec<usize> {
        let mut queue = frames.iter().map(|(length, kind)| (vec![0; *length].into(), *kind)).collect();
        join_first_frames(&mut queue);
        queue.iter().map(|(frame, _)| frame.len()).collect()
    }

    #[test]
    fn frames_are_joined_up_to_the_limit_and_only_within_one_kind() {
        use Kind::{Essential, Forwarded, Repairable};
        assert_eq!(lengths_after_joining(&[(16_000, Repairable), (384, Repairable), (1, Repairable)]), [16_384, 1]);
        assert_eq!(lengths_after_joining(&[(16_000, Repairable), (385, Repairable)]), [16_000, 385]);
        assert_eq!(lengths_after_joining(&[(1, Forwarded), (2, Forwarded), (4, Repairable)]), [3, 4]);
        assert_eq!(lengths_after_joining(&[(1, Essential), (2, Essential)]), [1, 2]);
    }

    #[test]
    fn an_idle_stream_gives_its_large_buffer_back() {
        let mut buffer = BytesMut::from(&[0; 10][..]);
        fit_read_buffer(&mut buffer, true);
        assert!(buffer.capacity() >= 16_384);

        drop(buffer.split());
        fit_read_buffer(&mut buffer, false);
        assert!(!buffer.try_reclaim(2048));
    }
}
