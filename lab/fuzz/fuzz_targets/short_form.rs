//! Short forms of envelopes. Any frames are restored exactly, and whatever a peer sends, restoring adds only a head, a proof and a signature.

#![no_main]

use dtt_core::wire::v2::short_form::{PreviousEnvelope, ShortResponse};
use libfuzzer_sys::fuzz_target;

/// An envelope's head, six hashes with their count, and a signature.
const MAX_GROWTH: usize = 58 + 193 + 64;

fuzz_target!(|frames: Vec<Vec<u8>>| {
    let mut responder = ShortResponse::default();
    let mut opener = ShortResponse::default();
    // A response begins with an envelope.
    for frame in [vec![0xD2; 58]].iter().chain(&frames) {
        let sent = responder.shorten(frame.clone().into());
        assert_eq!(opener.restore(sent).as_deref(), Some(&frame[..]));
    }

    let mut receiver = PreviousEnvelope::default();
    for frame in &frames {
        let Some(whole) = receiver.restore(frame) else { continue };
        assert!(whole.starts_with(&[0xD2]) && (58..=frame.len() + MAX_GROWTH).contains(&whole.len()));
    }
});
