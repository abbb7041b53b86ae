//! A file of which some pieces have come. `spec/file-pieces.md` has the layout. Every call blocks.
//!
//! The pieces lie in slots, in the order of their arrival. At their places in the file, one piece that claims a late place would take
//! gigabytes on a file system without sparse files.

use std::{
    io,
    path::{Path, PathBuf},
};

use redb::StorageBackend;

use crate::{
    store::disk,
    wire::v2::piece::{self, FileHead, Piece, piece_count, piece_length, piece_offset},
};

/// The subfolder for all that is not whole.
const FOLDER: &str = ".dtt-partial";
/// The suffixes of the files with the pieces, with their indexes, and with the pieces in their order.
const DATA: &str = "data";
const MARKS: &str = "marks";
const SORTED: &str = "sorted";

/// The marks begin with the Unix time of their last use in milliseconds, or with this if the clock was not confirmed.
const UNDATED: u64 = 0;
const DATE_BYTES: usize = 8;
const MARK_BYTES: usize = 4;

/// What a piece has led to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// So many bytes of the file are saved, and the program has nothing to do about it.
    Saved(u64),
    /// The program has to hear of the whole file.
    Whole,
    /// All pieces have come, and they differ from the digest. They were deleted.
    Void,
}

/// Saves a piece durably. With the last piece, the file appears in `folder` under `name`.
pub(super) fn save(folder: &Path, name: &str, piece: &Piece, now_ms: Option<u64>) -> io::Result<Progress> {
    let whole = folder.join(name);
    let stem = folder.join(FOLDER).join(name);
    if disk::identity(&whole)?.is_some() {
        return after_completion(&stem, piece);
    }

    let mut partial = Partial::open(&stem, &piece.file)?;
    partial.add(piece, now_ms)?;
    if partial.slots.len() < piece_count(piece.file.size) as usize {
        let lengths = partial.slots.iter().map(|index| piece_length(piece.file.size, *index) as u64);
        return Ok(Progress::Saved(lengths.sum()));
    }

    let verified = partial.join().inspect_err(|_| disk::remove(&stem.with_extension(SORTED)))?;
    let Some(path) = verified else {
        remove(&stem);
        return Ok(Progress::Void);
    };
    disk::rename(&path, &whole)?;
    after_completion(&stem, piece)?;
    Ok(Progress::Whole)
}

/// Deletes what a whole file no longer needs, and decides whether the program hears of that file again.
///
/// It has to for the piece that has completed the file, since a kill may have come before the program could act. The marks stay to name
/// that piece, unless it is the file's last one. Of a file that is sent again, the program hears once, and not for each piece.
fn after_completion(stem: &Path, piece: &Piece) -> io::Result<Progress> {
    let last = piece_count(piece.file.size) - 1;
    let marks = stem.with_extension(MARKS);
    let mut completing = last;
    if disk::identity(&marks)?.is_some() {
        completing = read_slots(&*disk::open(&marks)?, &piece.file)?.pop().unwrap_or(last);
    }

    disk::remove(&stem.with_extension(SORTED));
    disk::remove(&stem.with_extension(DATA));
    if completing == last {
        disk::remove(&marks);
    }
    Ok(if [completing, last].contains(&piece.index) { Progress::Whole } else { Progress::Saved(piece.file.size) })
}

/// Deletes the partial files that have got no piece for `keep_ms`. An undated one counts as used now.
pub(super) fn remove_stale(folder: &Path, now_ms: u64, keep_ms: u64) -> io::Result<()> {
    for path in disk::list(&folder.join(FOLDER)) {
        if path.extension().is_none_or(|suffix| suffix != MARKS) {
            continue;
        }

        let marks = disk::open(&path)?;
        let mut date = [0; DATE_BYTES];
        if marks.len()? >= DATE_BYTES as u64 {
            marks.read(0, &mut date)?;
        }

        let used_ms = u64::from_le_bytes(date);
        if used_ms == UNDATED {
            marks.write(0, &now_ms.to_le_bytes())?;
        } else if now_ms.saturating_sub(used_ms) >= keep_ms {
            drop(marks);
            remove(&path);
        }
    }
    Ok(())
}

/// The marks go last, since a sweep finds the other files by them.
fn remove(stem: &Path) {
    for suffix in [SORTED, DATA, MARKS] {
        disk::remove(&stem.with_extension(suffix));
    }
}

struct Partial<'a> {
    stem: &'a Path,
    file: &'a FileHead,
    data: Box<dyn StorageBackend>,
    marks: Box<dyn StorageBackend>,
    /// The index of the piece in each slot.
    slots: Vec<u32>,
}

impl<'a> Partial<'a> {
    fn open(stem: &'a Path, file: &'a FileHead) -> io::Result<Self> {
        let marks_path = stem.with_extension(MARKS);
        let data_path = stem.with_extension(DATA);
        if let Some(folder) = stem.parent()
            && disk::identity(&marks_path)?.is_none()
        {
            disk::create_folder(folder)?;
        }

        let marks = disk::open(&marks_path)?;
        let mut slots = read_slots(&*marks, file)?;
        let data = disk::open(&data_path)?;

        // The marks may have outlasted their pieces, which became a whole file that the program has moved away.
        if data.len()? < used_bytes(file, &slots) {
            slots.clear();
            marks.set_len(0)?;
            marks.sync_data()?;
        }
        if slots.is_empty() {
            // That flushes the folder, and so the names of both files.
            disk::open_durably(&data_path)?;
        }
        Ok(Self { stem, file, data, marks, slots })
    }

    /// The piece is flushed before its mark. A repeated piece flushes the marks too, since the first attempt may have ended before that.
    fn add(&mut self, piece: &Piece, now_ms: Option<u64>) -> io::Result<()> {
        self.marks.write(0, &now_ms.unwrap_or(UNDATED).to_le_bytes())?;
        if !self.slots.contains(&piece.index) {
            let slot = self.slots.len();
            self.data.write(piece_offset(slot as u32), &piece.data)?;
            self.data.sync_data()?;
            self.marks.write((DATE_BYTES + slot * MARK_BYTES) as u64, &(piece.index + 1).to_le_bytes())?;
            self.slots.push(piece.index);
        }
        Ok(self.marks.sync_data()?)
    }

    /// The path of a flushed file with all pieces in their order. `None` if they differ from the digest.
    fn join(self) -> io::Result<Option<PathBuf>> {
        let is_in_order = self.slots.is_sorted();
        let path = self.stem.with_extension(if is_in_order { DATA } else { SORTED });
        let sorted = if is_in_order { None } else { Some(disk::open(&path)?) };

        let mut by_index: Vec<(u32, u32)> = self.slots.iter().copied().zip(0..).collect();
        by_index.sort_unstable();
        let mut hasher = piece::hasher(&self.file.note);
        let mut data = Vec::new();
        for (index, slot) in by_index {
            data.resize(piece_length(self.file.size, index), 0);
            self.data.read(piece_offset(slot), &mut data)?;
            hasher.update(&data);
            if let Some(sorted) = &sorted {
                sorted.write(piece_offset(index), &data)?;
            }
        }
        if hasher.finalize() != self.file.digest {
            return Ok(None);
        }

        let joined = sorted.unwrap_or(self.data);
        joined.set_len(self.file.size)?;
        joined.sync_data()?;
        Ok(Some(path))
    }
}

/// A mark is its piece's index plus 1, so that the zeros of an interrupted write end the list.
fn read_slots(marks: &dyn StorageBackend, file: &FileHead) -> io::Result<Vec<u32>> {
    let count = piece_count(file.size) as usize;
    let mut bytes = vec![0; marks.len()?.min((DATE_BYTES + count * MARK_BYTES) as u64) as usize];
    marks.read(0, &mut bytes)?;

    let mut is_unseen = vec![true; count];
    let mut slots = Vec::new();
    for mark in bytes.get(DATE_BYTES..).unwrap_or_default().as_chunks::<MARK_BYTES>().0 {
        let index = u32::from_le_bytes(*mark).wrapping_sub(1);
        if !is_unseen.get_mut(index as usize).is_some_and(std::mem::take) {
            break;
        }
        slots.push(index);
    }
    Ok(slots)
}

fn used_bytes(file: &FileHead, slots: &[u32]) -> u64 {
    let Some((last, earlier)) = slots.split_last() else { return 0 };
    piece_offset(earlier.len() as u32) + piece_length(file.size, *last) as u64
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::wire::v2::piece::{MAX_FILE_SIZE, PIECE_SIZE};

    struct Folder(PathBuf);

    impl Folder {
        fn new(test: &str) -> Self {
            Self(std::env::temp_dir().join(format!("dtt-partial-{}-{test}", std::process::id())))
        }

        fn save(&self, piece: &Piece) -> Progress {
            save(&self.0, "file", piece, None).unwrap()
        }

        fn partial(&self, suffix: &str) -> PathBuf {
            self.0.join(FOLDER).join("file").with_extension(suffix)
        }

        fn partial_bytes(&self) -> u64 {
            disk::list(&self.0.join(FOLDER)).iter().map(|path| fs::metadata(path).unwrap().len()).sum()
        }

        fn whole(&self) -> Option<Vec<u8>> {
            fs::read(self.0.join("file")).ok()
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    fn content(size: usize) -> Vec<u8> {
        (0..size).map(|at| (at % 251) as u8).collect()
    }

    fn pieces(content: &[u8]) -> Vec<Piece> {
        let digest = *piece::hasher(b"").update(content).finalize().as_bytes();
        let file = FileHead { digest, size: content.len() as u64, note: "".into() };
        let piece = |index| {
            let data = &content[piece_offset(index) as usize..][..piece_length(file.size, index)];
            Piece { file: file.clone(), index, data: data.to_vec().into() }
        };
        (0..piece_count(file.size)).map(piece).collect()
    }

    #[test]
    fn a_file_appears_with_its_last_piece_in_any_order_and_despite_repeats() {
        let content = content(2 * PIECE_SIZE + 5);
        let pieces = pieces(&content);
        for [first, second, last] in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let folder = Folder::new("orders");
            let mut saved = 0;
            for piece in [&pieces[first], &pieces[second]] {
                saved += piece.data.len() as u64;
                assert_eq!([folder.save(piece), folder.save(piece)], [saved; 2].map(Progress::Saved));
                assert_eq!(folder.whole(), None);
            }

            assert_eq!(folder.save(&pieces[last]), Progress::Whole);
            assert!(folder.whole().unwrap() == content);
            let left = if last == 2 { Vec::new() } else { vec![folder.partial(MARKS)] };
            assert_eq!(disk::list(&folder.0.join(FOLDER)), left);

            for (index, piece) in pieces.iter().enumerate() {
                let gives_path = index == last || index == 2;
                let expected = if gives_path { Progress::Whole } else { Progress::Saved(content.len() as u64) };
                assert_eq!(folder.save(piece), expected);
            }
        }
    }

    #[test]
    fn an_empty_file_is_whole_at_once() {
        let folder = Folder::new("empty");
        assert_eq!(folder.save(&pieces(b"")[0]), Progress::Whole);
        assert_eq!(folder.whole(), Some(Vec::new()));
    }

    #[test]
    fn pieces_that_differ_from_their_digest_leave_nothing() {
        let folder = Folder::new("void");
        let mut pieces = pieces(&content(PIECE_SIZE + 1));
        pieces[1].data = vec![0xFF].into();
        assert_eq!([folder.save(&pieces[1]), folder.save(&pieces[0])], [Progress::Saved(1), Progress::Void]);
        assert_eq!((folder.whole(), folder.partial_bytes()), (None, 0));
    }

    #[test]
    fn a_false_size_takes_only_the_room_of_the_pieces_that_were_sent() {
        let folder = Folder::new("false-size");
        let file = FileHead { digest: [0; 32], size: MAX_FILE_SIZE, note: "".into() };
        folder.save(&Piece { index: piece_count(file.size) - 1, file, data: content(PIECE_SIZE).into() });
        assert_eq!(folder.partial_bytes(), (PIECE_SIZE + DATE_BYTES + MARK_BYTES) as u64);
    }

    #[test]
    fn what_a_loss_of_power_leaves_counts_as_no_piece() {
        let content = content(PIECE_SIZE + 1);
        let pieces = pieces(&content);

        let folder = Folder::new("torn-mark");
        folder.save(&pieces[1]);
        let marks = fs::read(folder.partial(MARKS)).unwrap();
        fs::write(folder.partial(MARKS), [marks, vec![0; MARK_BYTES]].concat()).unwrap();
        assert_eq!([folder.save(&pieces[1]), folder.save(&pieces[0])], [Progress::Saved(1), Progress::Whole]);
        assert!(folder.whole().unwrap() == content);

        let folder = Folder::new("marks-alone");
        folder.save(&pieces[0]);
        fs::remove_file(folder.partial(DATA)).unwrap();
        assert_eq!([folder.save(&pieces[1]), folder.save(&pieces[0])], [Progress::Saved(1), Progress::Whole]);
        assert!(folder.whole().unwrap() == content);
    }

    #[test]
    fn a_partial_file_is_deleted_once_it_has_been_unused_for_the_limit() {
        let pieces = pieces(&content(PIECE_SIZE + 1));
        for saved_at in [Some(1000), None] {
            let folder = Folder::new("stale");
            save(&folder.0, "file", &pieces[0], saved_at).unwrap();
            for now_ms in [1000, 1099] {
                remove_stale(&folder.0, now_ms, 100).unwrap();
                assert!(folder.partial_bytes() > 0);
            }

            remove_stale(&folder.0, 1100, 100).unwrap();
            assert_eq!(folder.partial_bytes(), 0);
        }
    }
}
