//! Damages the inside of a log's file. redb reads a copy of the file to tell where its pages and rows are.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::ManuallyDrop,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{Arc, Mutex},
};

use dtt_core::simulation::pages::Commit;
use rand::{Rng, random_range, seq::IteratorRandom};
use redb::{
    BackendError, ReadTransaction, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition, TableHandle,
    backends::InMemoryBackend,
};

use crate::{
    machine::{Disk, lock},
    trace::Harm,
};

/// A long campaign has to reach each.
pub(crate) const PAGE_FAULTS: [&str; 3] = ["page_corrupt", "page_stale", "sector_unreadable"];

const SECTOR: usize = 512;
/// A page begins with its kind and its offsets. In a small one, the keys follow within so many bytes.
const PAGE_HEAD: usize = 128;

/// Damages one page that is in use, by the log's tables or by redb's own. Returns one of [`PAGE_FAULTS`], unless the file has no page.
pub(super) fn damage_page(disk: &mut Disk, path: &Path) -> Option<&'static str> {
    let mut bytes = disk.read(path)?.to_vec();
    let pages = Layout::of(&bytes).pages.into_iter().filter(|(start, length)| start + length <= bytes.len());
    let (start, length) = pages.choose(&mut rand::rng())?;

    let [corrupt, stale, unreadable] = PAGE_FAULTS;
    let page = &mut bytes[start..][..length];
    match random_range(0..8) {
        0 => page.fill(0),
        1 => rand::rng().fill_bytes(&mut page[..SECTOR]),
        2 => page[random_range(0..PAGE_HEAD)] ^= 1 << random_range(0..8),
        // A node may correct one bit, but never two.
        3 => page[random_range(0..PAGE_HEAD)] ^= 0b11_u8.rotate_left(random_range(0..8)),
        4 | 5 => {
            disk.make_stale(path, start..start + length);
            return Some(stale);
        }
        _ => {
            disk.make_unreadable(path, start + random_range(0..length));
            return Some(unreadable);
        }
    }
    disk.overwrite(path, &bytes);
    Some(corrupt)
}

/// Flips two bits in ciphertext. That is mostly a message, but a long row of the index looks the same.
pub(super) fn flip_bits(disk: &mut Disk, path: &Path) -> Harm {
    let index_of = |disk: &Disk| Layout::of(disk.read(path).unwrap_or_default()).index_rows;
    let index = index_of(disk);
    disk.flip_bits(path);
    if index_of(disk) == index { Harm::Entry } else { Harm::Page }
}

/// Fills the page that has the first row of the index with zeros. Returns false if the file has no such row.
pub(super) fn damage_index(disk: &mut Disk, path: &Path) -> bool {
    let mut bytes = disk.read(path).unwrap_or_default().to_vec();
    let Layout { pages, index_rows, .. } = Layout::of(&bytes);
    let Some(row) = index_rows.first() else { return false };
    for (start, length) in pages {
        let page = bytes.get_mut(start..start + length).unwrap_or_default();
        if page.windows(row.len()).any(|window| window == row) {
            page.fill(0);
        }
    }
    disk.overwrite(path, &bytes);
    true
}

/// Changes two bytes of each named record, such as the access list, in each page that has it. Returns false if the file has none.
pub(super) fn damage_list(disk: &mut Disk, path: &Path) -> bool {
    let bytes = disk.read(path).unwrap_or_default().to_vec();
    let Layout { pages, records, .. } = Layout::of(&bytes);
    for sealed in &records {
        for (start, length) in &pages {
            let page = bytes.get(*start..start + length).unwrap_or_default();
            if let Some(at) = page.windows(sealed.len()).position(|window| window == sealed) {
                // A flipped bit could undo an earlier damage of this record.
                let offset = start + at + random_range(0..sealed.len() - 1);
                disk.change_byte(path, offset, |byte| byte.wrapping_add(random_range(1..9)));
                // That may be a single bit, which a node corrects.
                disk.change_byte(path, offset + 1, |byte| byte.wrapping_add(1));
            }
        }
    }
    !records.is_empty()
}

#[derive(Debug, Default)]
struct Layout {
    /// The offset and the length of each page that is in use, without the file's header.
    pages: BTreeMap<usize, usize>,
    /// The sealed values of the named records.
    records: BTreeSet<Vec<u8>>,
    /// The sealed values of the rows of the index.
    index_rows: Vec<Vec<u8>>,
}

impl Layout {
    /// Of a file that is damaged already, it has what comes before the damage in each table.
    fn of(file: &[u8]) -> Self {
        let layout = Arc::default();
        let _ = catch_unwind(AssertUnwindSafe(|| Self::read_all(file, &layout)));
        let mut layout: Self = std::mem::take(&mut *lock(&layout));
        // redb reads its lists of freed pages only to commit.
        if let Ok(Some(commit)) = Commit::read(file) {
            for page in commit.walk_system_tables().expect("memory can be read").pages {
                layout.pages.insert(page.start as usize, (page.end - page.start) as usize);
            }
        }
        layout
    }

    fn read_all(file: &[u8], layout: &Arc<Mutex<Self>>) -> Result<(), redb::Error> {
        let copy = InMemoryBackend::new();
        copy.set_len(file.len() as u64).and_then(|()| copy.write(0, file)).expect("memory takes it");
        // Dropping it would commit, and so read the lists of freed pages.
        let database =
            ManuallyDrop::new(redb::Database::builder().create_with_backend(Observed(copy, layout.clone()))?);
        let reading = database.begin_read()?;
        for table in reading.list_tables()? {
            // Damage to one table must not hide the later ones, or a fault that is meant for them would leave them intact.
            let _ = catch_unwind(AssertUnwindSafe(|| Self::read_table(&reading, table.name(), layout)));
        }
        Ok(())
    }

    fn read_table(reading: &ReadTransaction, table: &str, layout: &Mutex<Self>) -> Result<(), redb::Error> {
        for row in reading.open_table(TableDefinition::<&[u8], &[u8]>::new(table))?.iter()? {
            let (key, value) = row?;
            // files.md has the layout.
            if table == "sessions" && !value.value().is_empty() {
                lock(layout).index_rows.push(value.value().to_vec());
            }
            if matches!(table, "records" | "copies") && matches!(key.value().first(), Some(1 | 2)) {
                lock(layout).records.insert(value.value().to_vec());
            }
        }
        Ok(())
    }
}

/// Notes the pages that redb reads.
#[derive(Debug)]
struct Observed(InMemoryBackend, Arc<Mutex<Layout>>);

impl StorageBackend for Observed {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        lock(&self.1).pages.extend((offset > 0 && out.len() >= SECTOR).then_some((offset as usize, out.len())));
        self.0.read(offset, out)
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.0.set_len(length)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), BackendError> {
        self.0.write(offset, bytes)
    }
}
