//! A file that is being sent. It is read twice: for its digest, which each piece carries, and then piece by piece.

use std::{
    fs::{self, File},
    io,
    path::PathBuf,
    sync::Arc,
    time::SystemTime,
};

use bytes::Bytes;
use redb::StorageBackend;
use twox_hash::XxHash3_128;

use crate::{
    base::{
        error::{Error, Result},
        task,
    },
    store::disk,
    wire::v2::piece::{self, FileHead, Piece, piece_count, piece_length, piece_offset},
};

/// So many pieces are hashed at once. A cancellation takes effect between two such steps.
const PIECES_PER_STEP: usize = 32;

#[derive(Debug)]
pub(crate) struct Source(Arc<Opened>);

#[derive(Debug)]
struct Opened {
    /// How an error names the file.
    name: String,
    bytes: Box<dyn StorageBackend>,
    /// A simulated file has no descriptor, and no time of its last change.
    file: Option<File>,
    size: u64,
    changed_at: Option<SystemTime>,
}

/// A file with the result of its first reading.
#[derive(Debug)]
pub(crate) struct Hashed {
    opened: Arc<Opened>,
    pub(crate) head: FileHead,
    /// One for each piece. A piece of a changed file must never be published: a later call would continue behind that piece.
    checksums: Vec<u128>,
}

impl Source {
    pub(crate) async fn at(path: PathBuf) -> Result<Self> {
        let name = format!("the file {}", path.display());
        let open = move || {
            #[cfg(feature = "simulation")]
            if task::simulated().is_some() {
                disk::identity(&path)?.ok_or(io::ErrorKind::NotFound)?;
                return Ok((disk::open(&path)?, None));
            }
            // Opening a named pipe would wait for its writer.
            ensure_regular(&fs::metadata(&path)?)?;
            readable(File::open(&path)?)
        };
        Self::open(name, open).await
    }

    pub(crate) async fn of(file: File) -> Result<Self> {
        Self::open("the file".to_owned(), move || readable(file)).await
    }

    async fn open(name: String, open: impl FnOnce() -> io::Result<Readable> + Send + 'static) -> Result<Self> {
        let work = move || {
            let unusable = |error| Error::argument("path", format!("{name} cannot be sent: {error}"));
            let (bytes, file) = open().map_err(unusable)?;
            let (size, changed_at) = version(&*bytes, file.as_ref()).map_err(unusable)?;
            Ok(Opened { name, bytes, file, size, changed_at })
        };
        Ok(Self(Arc::new(on_disk(work).await?)))
    }

    pub(crate) fn size(&self) -> u64 {
        self.0.size
    }

    pub(crate) async fn hash(self, note: Bytes) -> Result<Hashed> {
        let Self(opened) = self;
        let count = piece_count(opened.size);
        let mut hasher = Box::new(piece::hasher(&note));
        let mut checksums = Vec::new();
        for first in (0..count).step_by(PIECES_PER_STEP) {
            let opened = opened.clone();
            let step = move || {
                for index in (first..count).take(PIECES_PER_STEP) {
                    let data = opened.read(index)?;
                    hasher.update(&data);
                    checksums.push(XxHash3_128::oneshot(&data));
                }
                Ok((hasher, checksums))
            };
            (hasher, checksums) = on_disk(step).await?;
        }

        let head = FileHead { digest: *hasher.finalize().as_bytes(), size: opened.size, note };
        Ok(Hashed { opened, head, checksums })
    }
}

impl Hashed {
    /// The content of a piece's message. Fails if the file has changed since it was opened.
    pub(crate) async fn piece(&self, index: u32) -> Result<Bytes> {
        let opened = self.opened.clone();
        let file = self.head.clone();
        let checksum = self.checksums[index as usize];
        let read = move || {
            let data = opened.read(index)?;
            if XxHash3_128::oneshot(&data) != checksum {
                return Err(opened.changed());
            }
            Ok(Piece { file, index, data: data.into() }.to_bytes())
        };
        on_disk(read).await
    }
}

impl Opened {
    fn read(&self, index: u32) -> Result<Vec<u8>> {
        let mut data = vec![0; piece_length(self.size, index)];
        let read = self.bytes.read(piece_offset(index), &mut data).map_err(io::Error::from);

        // A file that has shrunk also makes the read fail, so this check comes first.
        let unreadable = |error| Error::System(format!("{} cannot be read: {error}", self.name));
        if version(&*self.bytes, self.file.as_ref()).map_err(unreadable)? != (self.size, self.changed_at) {
            return Err(self.changed());
        }
        read.map_err(unreadable)?;
        Ok(data)
    }

    fn changed(&self) -> Error {
        Error::argument("path", format!("{} has changed while it was read; send it when it is complete", self.name))
    }
}

type Readable = (Box<dyn StorageBackend>, Option<File>);

fn readable(file: File) -> io::Result<Readable> {
    ensure_regular(&file.metadata()?)?;
    Ok((disk::reader_of(file.try_clone()?)?, Some(file)))
}

fn ensure_regular(metadata: &fs::Metadata) -> io::Result<()> {
    if metadata.is_file() {
        return Ok(());
    }
    Err(io::Error::other("it is no regular file, so it cannot be read twice; copy its content to a file first"))
}

/// The size, and the time of the last change if the file system has one.
fn version(bytes: &dyn StorageBackend, file: Option<&File>) -> io::Result<(u64, Option<SystemTime>)> {
    let metadata = file.map(File::metadata).transpose()?;
    Ok((bytes.len()?, metadata.and_then(|it| it.modified().ok())))
}

async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    task::blocking(work).await.ok_or(Error::Closed("the topic"))?
}
