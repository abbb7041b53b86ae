//! Several replicas with any options, faults and calls, and with any frames and envelopes from a faulty member. The harness has the rules.
//! With `DTT_TRACE` set, each step is printed.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let Some((first, script)) = data.split_first() else { return };
    let is_traced = std::env::var_os("DTT_TRACE").is_some();
    dtt_core::harness::play(script, first % 2 == 1, &mut |step| {
        if is_traced {
            eprintln!("{step}");
        }
    });
});
