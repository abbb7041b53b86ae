//! Reads the pages of a redb file without redb, and verifies redb's checksums.
//!
//! redb trusts its own tables: the lists of freed pages, and the allocator's state. One wrong bit there aborts the process, or makes redb
//! overwrite a page that is in use. Its own check reads the whole file, which takes seconds for a gigabyte, and refuses the file for one
//! damaged message. The layout is that of redb's file format 3, from its `docs/design.md`.

#![cfg_attr(not(any(feature = "simulation", feature = "fuzzing")), allow(unreachable_pub))]

use std::{collections::HashSet, io, ops::Range};

use twox_hash::XxHash3_128;

pub(crate) const PAGE_SIZE: u64 = 4096;

const MAGIC: &[u8] = b"redb\x1a\x0a\xa9\x0d\x0a";
const FORMAT: u8 = 3;
/// The header has these bytes, and then two commits.
const PREAMBLE: usize = 64;
const COMMIT: usize = 128;
/// The flags of the header.
const SECOND_IS_PRIMARY: u8 = 1;
const TWO_PHASE_COMMIT: u8 = 4;
/// The kinds of pages.
const LEAF: u8 = 1;
const BRANCH: u8 = 2;
/// No row of a log needs a page above 4 KiB shifted by this, which is 256 MiB.
const MAX_ORDER: u64 = 16;
/// The same for a part of an entry, and for a retained value.
const MAX_SCANNED_ORDER: u64 = 5;
/// The search for a wrong bit hashes a page once for each of its bits.
const MAX_CORRECTED_BYTES: usize = 16 << 10;

/// Whether bytes begin like a page of a tree.
pub fn is_page(bytes: &[u8]) -> bool {
    matches!(bytes.first(), Some(&(LEAF | BRANCH)))
}

/// The first key of a leaf whose rows vary in size. The beginning of the leaf suffices.
pub fn first_key(bytes: &[u8]) -> Option<&[u8]> {
    let [LEAF, _, low, high] = *bytes.first_chunk()? else { return None };
    let count = usize::from(u16::from_le_bytes([low, high]));
    bytes.get(4 + 2 * ends_length(count, None)..u32_at(bytes, 4)?)
}

/// The bytes of a file.
pub trait Source {
    /// `None` if the range ends behind the file.
    fn read(&self, range: Range<u64>) -> io::Result<Option<Vec<u8>>>;
}

impl Source for &[u8] {
    fn read(&self, range: Range<u64>) -> io::Result<Option<Vec<u8>>> {
        let range = usize::try_from(range.start).ok().zip(usize::try_from(range.end).ok());
        Ok(range.and_then(|(start, end)| self.get(start..end)).map(<[u8]>::to_vec))
    }
}

/// The number of a page, with the checksum that its parent has of it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pointer {
    pub(crate) number: u64,
    pub(crate) checksum: u128,
}

/// A B-tree. A size is `None` if it varies from row to row.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tree {
    /// The number of rows of a table.
    pub length: u64,
    pub(crate) root: Option<Pointer>,
    key_size: Option<usize>,
    value_size: Option<usize>,
}

/// What a walk through trees has met.
#[derive(Debug, Default)]
pub struct Walk {
    /// The places of the pages that were read.
    pub pages: Vec<Range<u64>>,
    /// Whether a page was missing, malformed, or had another checksum.
    pub has_damage: bool,
}

/// The last commit of a file.
#[derive(Debug)]
pub struct Commit<S> {
    pub(crate) source: S,
    /// Whether redb relies on the commit. Otherwise it verifies the whole file, and makes its own tables anew.
    pub is_trusted: bool,
    pub(crate) geometry: Geometry,
    /// Each has the definitions of tables: those of the log, and those of redb.
    user_tables: Tree,
    system_tables: Tree,
}

impl<S: Source> Commit<S> {
    /// `None` if the header is damaged, or of another format.
    pub fn read(source: S) -> io::Result<Option<Self>> {
        let header = source.read(0..(PREAMBLE + 2 * COMMIT) as u64)?;
        Ok(header.and_then(|header| Self::parse(source, &header)))
    }

    fn parse(source: S, header: &[u8]) -> Option<Self> {
        let flags = *header.strip_prefix(MAGIC)?.first()?;
        let commit = header.get(PREAMBLE + COMMIT * usize::from(flags & SECOND_IS_PRIMARY)..)?.get(..COMMIT)?;
        let (checked, checksum) = commit.split_last_chunk()?;
        let is_intact = XxHash3_128::oneshot(checked) == u128::from_le_bytes(*checksum);
        let is_known = commit[0] == FORMAT && u32_at(header, 12)? as u64 == PAGE_SIZE;
        if !is_intact || !is_known {
            return None;
        }
        let tree =
            |has_root: u8, at: usize| Tree { root: root_at(commit, at).filter(|_| has_root != 0), ..Tree::default() };
        Some(Self {
            source,
            is_trusted: flags & TWO_PHASE_COMMIT != 0,
            geometry: Geometry {
                region_header_pages: u32_at(header, 16)? as u64,
                region_data_pages: u32_at(header, 20)? as u64,
            },
            user_tables: tree(commit[1], 8),
            system_tables: tree(commit[2], 40),
        })
    }

    /// Reads all pages of redb's own tables. They are few, however large the file is.
    pub fn walk_system_tables(&self) -> io::Result<Walk> {
        let mut walk = Walk::default();
        for (_, tree) in self.tables(self.system_tables, &mut walk)? {
            self.rows::<io::Error>(tree, &mut walk, |_, _| Ok(()))?;
        }
        Ok(walk)
    }

    /// The tables of the log, with their names.
    pub fn user_tables(&self, walk: &mut Walk) -> io::Result<Vec<(String, Tree)>> {
        self.tables(self.user_tables, walk)
    }

    fn tables(&self, definitions: Tree, walk: &mut Walk) -> io::Result<Vec<(String, Tree)>> {
        let mut tables = Vec::new();
        self.rows::<io::Error>(definitions, walk, |name, definition| {
            tables.extend(parse_definition(definition).map(|tree| (String::from_utf8_lossy(name).into_owned(), tree)));
            Ok(())
        })?;
        Ok(tables)
    }

    /// Visits each row that can be read, also in a page with a wrong checksum.
    pub fn rows<E: From<io::Error>>(
        &self,
        tree: Tree,
        walk: &mut Walk,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let is_intact = self.pages(tree, |page| {
            walk.pages.push(page.place);
            page.rows.into_iter().try_for_each(|(key, value)| visit(key, value))
        })?;
        walk.has_damage |= !is_intact;
        Ok(())
    }

    /// Visits each page that can be read. Returns whether the whole tree is intact.
    pub fn pages<E: From<io::Error>>(
        &self,
        tree: Tree,
        mut visit: impl FnMut(Page<'_>) -> Result<(), E>,
    ) -> Result<bool, E> {
        let mut pending = Vec::from_iter(tree.root.map(|root| (root, true)));
        // Only a damaged page can lead in a circle, so the memory does not grow with the intact ones.
        let mut damaged = HashSet::new();
        let mut is_intact = true;

        while let Some((pointer, is_parent_intact)) = pending.pop() {
            let place = self.geometry.place_of(pointer.number).unwrap_or_default();
            let bytes = self.source.read(place.clone())?.unwrap_or_default();
            let Some(mut page) = Page::parse(&bytes, &tree) else {
                is_intact = false;
                continue;
            };

            let has_checksum = page.checksum() == pointer.checksum;
            page.is_intact = has_checksum && is_parent_intact;
            is_intact &= page.is_intact;
            if has_checksum || damaged.insert(place.start) {
                pending.extend(page.children.iter().rev().map(|child| (*child, page.is_intact)));
                visit(Page { place, ..page })?;
            }
        }
        Ok(is_intact)
    }

    /// The offset and the right value of a byte, if the first damaged page of a log's table has only one wrong bit.
    pub fn find_correction(&self, tree: Tree) -> io::Result<Option<(u64, u8)>> {
        let mut pending = Vec::from_iter(tree.root);
        while let Some(pointer) = pending.pop() {
            let place = self.geometry.place_of(pointer.number).unwrap_or_default();
            let mut bytes = self.source.read(place.clone())?.unwrap_or_default();

            if let Some(page) = Page::parse(&bytes, &tree)
                && page.checksum() == pointer.checksum
            {
                pending.extend(page.children.iter().rev());
                continue;
            }

            let corrected = correct_one_bit(&mut bytes, pointer.checksum);
            return Ok(corrected.map(|at| (place.start + at as u64, bytes[at])));
        }
        Ok(None)
    }

    /// Visits the rows of all that looks like a leaf, in the whole file. That finds the leaves below a lost branch, but also freed ones.
    pub fn scan<E: From<io::Error>>(&self, mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>) -> Result<(), E> {
        let mut start = PAGE_SIZE;
        while let Some(kind) = self.source.read(start..start + 1)? {
            for order in (0..=MAX_SCANNED_ORDER).filter(|_| kind == [LEAF]) {
                let bytes = self.source.read(start..start + (PAGE_SIZE << order))?.unwrap_or_default();
                if let Some(page) = Page::parse(&bytes, &Tree::default()) {
                    page.rows.into_iter().try_for_each(|(key, value)| visit(key, value))?;
                    break;
                }
            }
            start += PAGE_SIZE;
        }
        Ok(())
    }
}

/// Returns which byte it has changed. The checksum has 128 bits, so no stale or foreign page gets it by chance.
fn correct_one_bit(page: &mut [u8], checksum: u128) -> Option<usize> {
    if page.len() > MAX_CORRECTED_BYTES {
        return None;
    }

    for at in 0..page.len() {
        for bit in 0..8 {
            page[at] ^= 1 << bit;
            if used_bytes(page).is_some_and(|used| at < used.len() && XxHash3_128::oneshot(used) == checksum) {
                return Some(at);
            }
            page[at] ^= 1 << bit;
        }
    }
    None
}

/// What the checksum covers of a page whose rows vary in size. It reads only the last offset, which is much faster than parsing.
fn used_bytes(page: &[u8]) -> Option<&[u8]> {
    let [kind, _, low, high] = *page.first_chunk()?;
    let count = usize::from(u16::from_le_bytes([low, high]));
    let keys_at = match kind {
        LEAF => 4 + 2 * ends_length(count, None),
        BRANCH => 8 + (16 + 8) * (count + 1) + ends_length(count, None),
        _ => return None,
    };
    page.get(..u32_at(page, keys_at - 4)?)
}

/// How a file is divided into regions.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Geometry {
    region_header_pages: u64,
    region_data_pages: u64,
}

impl Geometry {
    pub(crate) fn place_of(&self, number: u64) -> Option<Range<u64>> {
        let order = Some(number >> 59).filter(|order| *order <= MAX_ORDER)?;
        let region = (number >> 20) & 0xF_FFFF;
        let index = number & (0xF_FFFF >> order);
        let region_start = 1 + region * (self.region_header_pages + self.region_data_pages);
        let start = (region_start + self.region_header_pages + (index << order)).checked_mul(PAGE_SIZE)?;
        Some(start..start.checked_add(PAGE_SIZE << order)?)
    }
}

/// A leaf has rows, and a branch has children.
#[derive(Debug, Default)]
pub struct Page<'a> {
    place: Range<u64>,
    /// Whether it and all pages above it have their checksums. Otherwise its rows may be outdated, or of another table.
    pub is_intact: bool,
    /// The bytes that the checksum covers.
    used: &'a [u8],
    /// Keys with their values.
    pub rows: Vec<(&'a [u8], &'a [u8])>,
    pub(crate) children: Vec<Pointer>,
}

impl<'a> Page<'a> {
    pub(crate) fn checksum(&self) -> u128 {
        XxHash3_128::oneshot(self.used)
    }

    pub(crate) fn parse(bytes: &'a [u8], tree: &Tree) -> Option<Self> {
        let [kind, _, low, high] = *bytes.first_chunk()?;
        let count = usize::from(u16::from_le_bytes([low, high]));
        match kind {
            LEAF => Self::leaf(bytes, count, tree),
            BRANCH => Self::branch(bytes, count, tree),
            _ => None,
        }
    }

    /// A leaf has the ends of its keys and of its values, unless their sizes are fixed, and then the keys and the values.
    fn leaf(bytes: &'a [u8], count: usize, tree: &Tree) -> Option<Self> {
        let value_ends_at = 4 + ends_length(count, tree.key_size);
        let keys_at = value_ends_at + ends_length(count, tree.value_size);
        let keys = ranges(bytes, 4, keys_at, count, tree.key_size)?;
        let values = ranges(bytes, value_ends_at, keys.last()?.end, count, tree.value_size)?;
        let mut page = Self { used: bytes.get(..values.last()?.end)?, ..Self::default() };
        for (key, value) in keys.into_iter().zip(values) {
            page.rows.extend(bytes.get(key).zip(bytes.get(value)));
        }
        Some(page)
    }

    /// A branch has the checksums and the numbers of its children, the ends of its keys, and the keys.
    fn branch(bytes: &'a [u8], count: usize, tree: &Tree) -> Option<Self> {
        let numbers_at = 8 + 16 * (count + 1);
        let key_ends_at = numbers_at + 8 * (count + 1);
        let keys = ranges(bytes, key_ends_at, key_ends_at + ends_length(count, tree.key_size), count, tree.key_size)?;
        let mut page = Self { used: bytes.get(..keys.last()?.end)?, ..Self::default() };
        for child in 0..=count {
            let number = u64::from_le_bytes(array_at(bytes, numbers_at + 8 * child)?);
            page.children.push(Pointer { number, checksum: u128::from_le_bytes(array_at(bytes, 8 + 16 * child)?) });
        }
        Some(page)
    }
}

fn ends_length(count: usize, size: Option<usize>) -> usize {
    if size.is_some() { 0 } else { 4 * count }
}

/// The places of `count` keys or values that follow each other from `start` on.
fn ranges(
    bytes: &[u8],
    ends_at: usize,
    mut start: usize,
    count: usize,
    size: Option<usize>,
) -> Option<Vec<Range<usize>>> {
    let mut ranges = Vec::new();
    for number in 0..count {
        let end = match size {
            Some(size) => start.checked_add(size)?,
            None => u32_at(bytes, ends_at + 4 * number)?,
        };
        ranges.push(start..end);
        start = end;
    }
    Some(ranges)
}

/// A table's definition has its kind and its length, and then the root and the two sizes, each behind a byte that says whether it is set.
fn parse_definition(bytes: &[u8]) -> Option<Tree> {
    let is_set = |at: usize| bytes.get(at).is_some_and(|flag| *flag != 0);
    Some(Tree {
        length: u64::from_le_bytes(array_at(bytes, 1)?),
        root: is_set(9).then_some(root_at(bytes, 10)?),
        key_size: is_set(42).then_some(u32_at(bytes, 43)?),
        value_size: is_set(47).then_some(u32_at(bytes, 48)?),
    })
}

fn root_at(bytes: &[u8], at: usize) -> Option<Pointer> {
    Some(Pointer {
        number: u64::from_le_bytes(array_at(bytes, at)?),
        checksum: u128::from_le_bytes(array_at(bytes, at + 8)?),
    })
}

fn u32_at(bytes: &[u8], at: usize) -> Option<usize> {
    usize::try_from(u32::from_le_bytes(array_at(bytes, at)?)).ok()
}

fn array_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}
