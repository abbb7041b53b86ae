//! Option text. A wrong text sets nothing, and no line changes the path on the line before it, unless it names that option.

#![no_main]

use dtt_core::options::Options;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let mut options = Options::new();
    if options.set_all(text).is_err() {
        assert_eq!(options, Options::new());
    }
    match options.set_all(&format!("log.path=before\n{text}")) {
        Ok(()) if text.replace('\u{FEFF}', "").to_ascii_lowercase().contains("log.path") => {}
        Ok(()) => assert_eq!(options.get("log.path").unwrap(), "before"),
        Err(error) => assert!(error.to_string().contains(" (line "), "{error}"),
    }
});
