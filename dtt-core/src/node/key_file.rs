//! A node's secret key in a file. Every call blocks.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read, Write},
    path::Path,
};

use iroh::SecretKey;
use zeroize::Zeroizing;

use crate::{
    base::{files, random},
    config::parse_key_file,
};

/// A larger file is no key, and is not read to its end.
const MAX_FILE_BYTES: u64 = 1 << 16;

/// Reads a key's file, which is created if it is missing. A damaged file fails with `InvalidData`, and stays as it is.
pub(super) fn load_key_file(path: &Path) -> io::Result<SecretKey> {
    match read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => create(path).and_then(|()| read(path)),
        result => result,
    }
}

fn read(path: &Path) -> io::Result<SecretKey> {
    read_key_file(&File::open(path)?)
}

/// Reads a file that has just been opened.
pub(super) fn read_key_file(file: &File) -> io::Result<SecretKey> {
    let damaged = |problem: String| io::Error::new(ErrorKind::InvalidData, problem);
    let mut content = Zeroizing::new(Vec::new());
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut content)?;

    if content.len() as u64 > MAX_FILE_BYTES {
        return Err(damaged(format!("more than {MAX_FILE_BYTES} bytes are given, 32 bytes are needed")));
    }
    parse_key_file(&content).map_err(damaged)
}

/// The file gets its name only when it is whole and flushed, so no crash leaves a damaged key. If another process is quicker, its key stays.
fn create(path: &Path) -> io::Result<()> {
    let unfinished = path.with_file_name(format!(".dtt-{:016x}", random::any::<u64>()));
    let created = write_new_key(&unfinished).and_then(|()| give_name(&unfinished, path));
    // A rename has removed it already.
    let _ = fs::remove_file(&unfinished);
    created?;

    #[cfg(unix)]
    files::sync_directory(path)?;
    Ok(())
}

fn write_new_key(path: &Path) -> io::Result<()> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create_new(true).open(path)?;

    file.write_all(&*Zeroizing::new(random::generate_secret_key().to_bytes()))?;
    files::flush(&file)
}

fn give_name(unfinished: &Path, path: &Path) -> io::Result<()> {
    match fs::hard_link(unfinished, path) {
        Ok(()) => Ok(()),
        Err(_) if path.symlink_metadata().is_ok() => Ok(()),
        // FAT and Android have no hard links. A rename would replace a key of the same moment, but a node holds its folder's lock.
        Err(_) => fs::rename(unfinished, path),
    }
}
