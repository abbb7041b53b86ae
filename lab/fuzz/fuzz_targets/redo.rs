//! Whatever surrounds a record in a redo log, the record is replayed, and only onto its own state.

#![no_main]

use dtt_core::{
    frames,
    redo_records::{Head, decode, decode_format_3, encode},
};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let start = Head { id: [1; 8], number: 1, hash: [1; 16] };
    assert!(decode(start, bytes).changes.is_empty() && decode_format_3(start.hash, bytes).is_empty());
    let framed = frames::decode(start.id, bytes, |body| Some(body.len()));
    assert!(framed.iter().all(|frame| frame.value + frames::OVERHEAD <= frame.end && frame.end <= bytes.len()));
    let (head, record) = encode(start, bytes);
    let file = [&frames::header(start.id), bytes, &record, bytes].concat();
    let replay = decode(start, &file);
    assert_eq!((replay.changes, replay.head, replay.end), (vec![bytes.to_vec()], head, file.len() - bytes.len()));
    assert!(decode(head, &file).changes.is_empty());
});
