//! What the command shares with the engine about files: their text, their locks, and `~` in their paths.

use std::{ffi::OsString, path::PathBuf, sync::Mutex};

use dtt_core::Unmarked;
use dtt_embed::Unpoisoned;
use pyo3::{exceptions::PyValueError, prelude::*};

/// The text in a file's content, the name of its encoding, and whether it has invalid bytes.
#[pyfunction]
#[pyo3(signature = (content, *, guess = false))]
pub(crate) fn decode_text(py: Python<'_>, content: &[u8], guess: bool) -> (String, &'static str, bool) {
    let unmarked = if guess { Unmarked::Guessed } else { Unmarked::Utf8 };
    let decoded = py.detach(|| dtt_core::decode_text(content, unmarked));
    (decoded.text, decoded.encoding, decoded.has_invalid_bytes)
}

/// Decodes a text that comes in pieces. An empty piece ends it.
#[pyclass(frozen, module = "dtt._dtt")]
pub(crate) struct TextStream(Mutex<dtt_core::TextStream>);

#[pymethods]
impl TextStream {
    #[new]
    fn new() -> Self {
        Self(Mutex::default())
    }

    fn decode(&self, piece: &[u8]) -> String {
        self.0.lock().unpoisoned().decode(piece)
    }
}

/// The path with the home folder in place of a leading `~`. The caller adds the option's name to an error.
#[pyfunction]
pub(crate) fn expand_home(path: PathBuf) -> PyResult<OsString> {
    match dtt_core::expand_home("path", &path, "".as_ref()) {
        Ok(expanded) => Ok(expanded.into_os_string()),
        Err(dtt_core::Error::InvalidArgument { problem, .. }) => Err(PyValueError::new_err(problem)),
        Err(error) => Err(PyValueError::new_err(error.to_string())),
    }
}

#[cfg(unix)]
pub(crate) mod locks {
    use std::{
        fs::File,
        mem::ManuallyDrop,
        os::fd::{FromRawFd, RawFd},
    };

    use dtt_core::Sharing;
    use pyo3::{exceptions::PyValueError, prelude::*};

    /// Locks an open file until it is unlocked or closed. Returns false if somebody else has the lock.
    #[pyfunction]
    #[pyo3(signature = (descriptor, *, shared = false))]
    pub(crate) fn try_lock_file(py: Python<'_>, descriptor: RawFd, shared: bool) -> PyResult<bool> {
        let file = borrowed(descriptor)?;
        let sharing = if shared { Sharing::Shared } else { Sharing::Exclusive };
        Ok(py.detach(|| dtt_core::try_lock_file(&file, sharing))?)
    }

    #[pyfunction]
    pub(crate) fn unlock_file(py: Python<'_>, descriptor: RawFd) -> PyResult<()> {
        let file = borrowed(descriptor)?;
        py.detach(|| dtt_core::unlock_file(&file));
        Ok(())
    }

    fn borrowed(descriptor: RawFd) -> PyResult<ManuallyDrop<File>> {
        if descriptor < 0 {
            return Err(PyValueError::new_err("descriptor: an open file is needed"));
        }
        // SAFETY: the caller keeps the descriptor open during its call, and this file is never dropped.
        Ok(ManuallyDrop::new(unsafe { File::from_raw_fd(descriptor) }))
    }
}
