//! What one member tells another one outside of replication. Byte 0 chooses what the rest is: a presence record, or about a NAT.

#![no_main]

use dtt_core::{
    TopicId,
    lab::Card,
    wire::v2::{BehindNat, Forwarding, Introduction},
};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let Some((mode, rest)) = data.split_first() else { return };
    if mode % 2 == 0 {
        introduce(rest);
        forward(rest);
    } else {
        assert_eq!(Card::from_bytes(&TopicId::from_hash(&[7; 32]), rest), None, "nobody has signed it");
    }
});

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
