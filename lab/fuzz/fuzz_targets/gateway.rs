//! The items of a gateway's body encode to its beginning.

#![no_main]

use dtt_core::wire::gateway::{decode, encode};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| assert!(bytes.starts_with(&encode(&decode(bytes).collect::<Vec<_>>()))));
