//! Encodes and decodes the bytes of a log's files. Nothing here touches a disk, so all of it is fuzzed.

pub mod frames;
pub mod pages;
pub mod redo_records;
