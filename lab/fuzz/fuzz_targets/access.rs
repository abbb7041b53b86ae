//! No decoder of managed topics panics, what one accepts survives encoding, and no made-up list, roster or notice verifies.

#![no_main]

use dtt_core::{
    SecretKey, TopicId,
    wire::v2::{
        access::{Reply, Request, verify_notice},
        replication::Frame,
    },
};
use libfuzzer_sys::fuzz_target;

fn decode<T: Frame + PartialEq>(bytes: &[u8]) -> Option<T> {
    T::from_bytes(bytes).inspect(|frame| assert!(T::from_bytes(&frame.to_bytes()).as_ref() == Some(frame)))
}

fuzz_target!(|bytes: &[u8]| {
    let (topic, owner) = (TopicId::from_hash(&[7; 32]), *SecretKey::from_bytes(&[1; 32]).public().as_bytes());
    decode::<Request>(bytes);
    match decode(bytes) {
        Some(Reply::List(list)) => assert!(list.includes(&list) && !list.verify(&topic, &owner)),
        Some(Reply::Roster(roster)) => assert!(roster.includes(&roster) && !roster.verify(&topic, &owner)),
        Some(Reply::Notice(notice)) => assert!(!verify_notice(&topic, &owner, &[2; 32], &notice)),
        _ => {}
    }
});
