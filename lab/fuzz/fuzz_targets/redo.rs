//! Whatever follows a record in a redo log, the record is replayed, and only onto its own state.

#![no_main]

use dtt_core::redo_records::{decode, encode};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    assert_eq!(decode([1; 16], bytes), (Vec::new(), 0));
    let (hash, record) = encode([1; 16], bytes);
    let file = [&record, bytes].concat();
    assert_eq!(decode([1; 16], &file), (vec![(hash, bytes.to_vec())], record.len()));
    assert_eq!(decode(hash, &file), (Vec::new(), 0));
});
