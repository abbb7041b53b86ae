//! No decoder of replication panics, what one accepts survives encoding, and no made-up advertisement verifies.

#![no_main]

use std::fmt::Debug;

use dtt_core::{
    TopicId,
    wire::v2::replication::{
        AwaitStored, Envelopes, Frame, GetHave, GetVoided, Have, Update, Want, Watch, WatchRequest,
    },
};
use libfuzzer_sys::fuzz_target;

fn decode<T: Frame + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let frame = T::from_bytes(bytes)?;
    let mut encoded = frame.to_bytes();
    assert_eq!(T::from_bytes(&encoded).as_ref(), Some(&frame));
    encoded.push(0xFF);
    assert_eq!(T::from_bytes(&encoded).as_ref(), Some(&frame), "later versions may add fields");
    Some(frame)
}

fuzz_target!(|bytes: &[u8]| {
    decode::<Watch>(bytes);
    decode::<WatchRequest>(bytes);
    decode::<Want>(bytes);
    decode::<GetHave>(bytes);
    decode::<AwaitStored>(bytes);
    decode::<GetVoided>(bytes);
    decode::<Envelopes>(bytes);
    decode::<Have>(bytes);
    if let Some(Update::Keepers(keepers, _, _)) = decode(bytes) {
        assert!(!keepers.iter().any(|it| it.verify(&TopicId::from_hash(&[7; 32]))));
    }
});
