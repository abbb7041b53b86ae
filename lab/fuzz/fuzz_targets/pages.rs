//! Whatever a log's file has, a walk through its pages ends, and reads only within the file.

#![no_main]

use dtt_core::pages::{Commit, Walk, first_key};
use libfuzzer_sys::fuzz_target;
use twox_hash::XxHash3_128;

const PAGE: usize = 4096;
/// So many bytes of the input begin each page, which keeps inputs small.
const PAGE_HEAD: usize = 128;

/// A header that redb would trust. The log's tables begin in the first page, and redb's own in the second.
fn header() -> Vec<u8> {
    let mut header = vec![0; PAGE];
    header[..10].copy_from_slice(b"redb\x1a\x0a\xa9\x0d\x0a\x04");
    header[12..16].copy_from_slice(&(PAGE as u32).to_le_bytes());
    header[20..24].copy_from_slice(&(1u32 << 20).to_le_bytes());
    header[64..67].copy_from_slice(&[3, 1, 1]);
    header[104] = 1;
    let checksum = XxHash3_128::oneshot(&header[64..176]);
    header[176..192].copy_from_slice(&checksum.to_le_bytes());
    header
}

fuzz_target!(|bytes: &[u8]| {
    Commit::read(bytes).unwrap();
    assert!(first_key(bytes).is_none_or(|key| key.len() < bytes.len()));
    let mut file = header();
    for head in bytes.chunks(PAGE_HEAD) {
        file.extend_from_slice(head);
        file.resize(file.len().next_multiple_of(PAGE), 0);
    }
    let commit = Commit::read(&file[..]).unwrap().expect("the header is intact");
    let system = commit.walk_system_tables().unwrap();
    assert!(system.has_damage, "no page has the checksum 0");
    let mut walk = Walk::default();
    for (_, tree) in commit.user_tables(&mut walk).unwrap() {
        commit.rows::<std::io::Error>(tree, &mut walk, |_, _| Ok(())).unwrap();
        assert!(commit.find_correction(tree).unwrap().is_none_or(|(offset, _)| offset < file.len() as u64));
    }
    commit.scan::<std::io::Error>(|_, _| Ok(())).unwrap();
    assert!(walk.pages.iter().chain(&system.pages).all(|page| page.end <= file.len() as u64));
});
