//! Calls from this module into code that is written in Python.
//!
//! Such code may give up the interpreter's lock. If the interpreter ends meanwhile, Python before 3.14 ends a daemon thread by
//! `pthread_exit`. With glibc, that unwinds the stack, and aborts the process at the first frame of Rust. So the thread is parked
//! instead, as Python 3.14 does, and as PyO3 does where it takes the lock itself.

use std::{ffi::OsString, hint::black_box, mem, path::PathBuf, thread};

use pyo3::{ffi, prelude::*, sync::PyOnceLock, types::PyTuple};

type Call = unsafe extern "C" fn(*mut ffi::PyObject, *mut ffi::PyObject) -> *mut ffi::PyObject;
type UnwindingCall = unsafe extern "C-unwind" fn(*mut ffi::PyObject, *mut ffi::PyObject) -> *mut ffi::PyObject;

/// Ends the unwinding that drops it.
struct ParkOnDrop;

impl Drop for ParkOnDrop {
    fn drop(&mut self) {
        loop {
            thread::park();
        }
    }
}

/// Use this in place of PyO3's `call1` for a function or a class that is written in Python.
pub(crate) fn call<'py, A>(callable: &Bound<'py, PyAny>, arguments: A) -> PyResult<Bound<'py, PyAny>>
where
    A: IntoPyObject<'py, Output = Bound<'py, PyTuple>, Error = PyErr>,
{
    let py = callable.py();
    let arguments = arguments.into_pyobject(py)?;
    // PyO3 declares that the function never unwinds. If the compiler saw which function this is, it would leave out the guard.
    // SAFETY: the two types differ only in that the second one may unwind.
    let call_object = unsafe { mem::transmute::<Call, UnwindingCall>(black_box(ffi::PyObject_CallObject as Call)) };

    let guard = ParkOnDrop;
    // SAFETY: this thread has the interpreter's lock, both objects are alive, and the second one is a tuple.
    let result = unsafe { call_object(callable.as_ptr(), arguments.as_ptr()) };
    mem::forget(guard);

    // SAFETY: the result is a new reference, or null with an exception set.
    unsafe { Bound::from_owned_ptr_or_err(py, result) }
}

/// A `str` or an `os.PathLike`. The conversion of a `pathlib.Path` is written in Python.
pub(crate) fn path(value: &Bound<'_, PyAny>) -> PyResult<PathBuf> {
    static FSPATH: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let text = call(FSPATH.import(value.py(), "os", "fspath")?, (value,))?;
    Ok(text.extract::<OsString>()?.into())
}
