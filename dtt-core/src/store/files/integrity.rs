//! Judges each page that redb reads. redb verifies no checksum then, and its next commit would give a wrong page a right one.
//!
//! A page of an earlier process must have the checksum that its parent has of it, and redb reads a parent before its children. A page of
//! this process must be as it was written.

use std::{io, ops::Range};

use redb::TableHandle;
use twox_hash::XxHash3_128;

use super::schema::{self, ENTRIES};
use crate::store::formats::pages::{self, Commit, Geometry, PAGE_SIZE, Page, Pointer, Source, Tree, Walk};

const BLOCK: usize = PAGE_SIZE as usize;

/// What each 4 KiB of a file should hold. That takes 2 MiB for a gigabyte.
#[derive(Debug, Default)]
pub(super) struct Integrity {
    blocks: Vec<Expected>,
    geometry: Geometry,
    /// No page of an earlier process lies beyond this.
    length_at_open: u64,
}

/// Each has the low bits of a hash.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Expected {
    #[default]
    Unknown,
    /// Of the page that begins here.
    Checksum(u32, Table),
    /// Of this block.
    Content(u32, Table),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Table {
    Entries,
    Other,
}

impl Integrity {
    /// For a commit whose list of tables and system tables are intact.
    pub(super) fn of<S: Source>(commit: &Commit<S>, length: u64) -> io::Result<Self> {
        let mut this = Self { blocks: Vec::new(), geometry: commit.geometry, length_at_open: length };
        let mut walk: Walk = commit.walk_system_tables()?;

        for (name, tree) in commit.user_tables(&mut walk)? {
            if let Some(root) = tree.root {
                this.expect(root, if name == ENTRIES.name() { Table::Entries } else { Table::Other });
            }
        }

        for place in walk.pages {
            let content = commit.source.read(place.clone())?.unwrap_or_default();
            this.note_content(place.start, &content);
        }
        Ok(this)
    }

    /// redb writes whole pages, except for the header.
    pub(super) fn note_content(&mut self, offset: u64, bytes: &[u8]) {
        if offset < PAGE_SIZE {
            return;
        }
        debug_assert!(offset.is_multiple_of(PAGE_SIZE) && bytes.len().is_multiple_of(BLOCK));

        for (start, block) in (offset..).step_by(BLOCK).zip(bytes.chunks(BLOCK)) {
            let is_of_entries = pages::first_key(block).is_some_and(|key| schema::fits(ENTRIES.name(), key));
            let table = if is_of_entries { Table::Entries } else { Table::Other };
            *self.at(start) = Expected::Content(hash(block), table);
        }
    }

    /// Whether redb may use a page that was read from the file.
    pub(super) fn accepts(&mut self, offset: u64, bytes: &[u8]) -> bool {
        if !pages::is_page(bytes) {
            return false;
        }

        let (is_intact, table) = match *self.at(offset) {
            Expected::Unknown => return true,
            Expected::Checksum(checksum, table) => (self.verify_checksum(bytes, checksum, table), table),
            Expected::Content(_, table) => (self.has_content(offset, bytes), table),
        };

        // A topic authenticates each entry, and knows which ones it must find. So one wrong bit in a message needs no rebuild.
        let is_checked_by_topic = || table == Table::Entries && is_leaf_of_entries(bytes);
        is_intact || is_checked_by_topic()
    }

    /// An intact branch tells the checksums of its children.
    fn verify_checksum(&mut self, bytes: &[u8], checksum: u32, table: Table) -> bool {
        let Some(page) = Page::parse(bytes, &Tree::default()) else { return false };
        if page.checksum() as u32 != checksum {
            return false;
        }

        for child in page.children {
            self.expect(child, table);
        }
        true
    }

    fn has_content(&mut self, offset: u64, bytes: &[u8]) -> bool {
        let mut blocks = (offset..).step_by(BLOCK).zip(bytes.chunks(BLOCK));
        blocks.all(|(start, block)| matches!(*self.at(start), Expected::Content(known, _) if known == hash(block)))
    }

    fn expect(&mut self, pointer: Pointer, table: Table) {
        if let Some(Range { start, end }) = self.geometry.place_of(pointer.number)
            && end <= self.length_at_open
            && *self.at(start) == Expected::Unknown
        {
            *self.at(start) = Expected::Checksum(pointer.checksum as u32, table);
        }
    }

    fn at(&mut self, offset: u64) -> &mut Expected {
        let index = (offset / PAGE_SIZE) as usize;
        if index >= self.blocks.len() {
            self.blocks.resize(index + 1, Expected::Unknown);
        }
        &mut self.blocks[index]
    }
}

fn hash(block: &[u8]) -> u32 {
    XxHash3_128::oneshot(block) as u32
}

fn is_leaf_of_entries(bytes: &[u8]) -> bool {
    let Some(page) = Page::parse(bytes, &Tree::default()) else { return false };
    !page.rows.is_empty() && page.rows.iter().all(|(key, _)| schema::fits(ENTRIES.name(), key))
}
