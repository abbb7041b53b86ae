//! No decoder of retained values panics, what one accepts survives encoding, and no made-up record verifies. The same bytes are a script
//! for a swarm of tables, which has to converge whatever frames a member makes up.

#![no_main]

use dtt_core::{
    TopicId,
    wire::v2::{
        replication::Frame,
        values::{GetVoidedValues, Record, Request, Update, WatchValues},
    },
};
use libfuzzer_sys::fuzz_target;

fn decode<T: Frame + PartialEq>(bytes: &[u8]) {
    T::from_bytes(bytes).inspect(|frame| assert!(T::from_bytes(&frame.to_bytes()).as_ref() == Some(frame)));
}

fuzz_target!(|bytes: &[u8]| {
    decode::<WatchValues>(bytes);
    decode::<GetVoidedValues>(bytes);
    decode::<Request>(bytes);
    decode::<Update>(bytes);
    if let Some(record) = Record::decode(bytes.to_vec().into()) {
        assert_eq!(record.size(), record.key().len() + record.content().map_or(0, |content| content.len()));
        assert!(!record.verify(&TopicId::from_hash(&[7; 32])));
    }
    dtt_core::play_values(&bytes[..bytes.len().min(1000)], true);
});
