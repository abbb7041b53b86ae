//! What a released version has written opens, and is written in the same way: `tests/released`.

use std::{fs, path::Path};

use bytes::Bytes;
use dtt_core::wire::v2::Part;

fn data(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/0.1.0-2/data").join(file);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).expect("hexadecimal")).collect()
}

#[test]
fn frames_of_a_payload() {
    let frames = data("frames.txt");
    let mut count = 0;
    for line in frames.lines().filter_map(|line| line.strip_prefix("part ")) {
        let (hex, shown) = line.split_once(' ').expect("two words");
        let written = Bytes::from(bytes(hex));
        let part = Part::from_bytes(&written).expect(shown);
        assert_eq!((format!("{part:?}").as_str(), part.to_bytes()), (shown, written));
        count += 1;
    }
    assert_eq!(count, 2);
}
