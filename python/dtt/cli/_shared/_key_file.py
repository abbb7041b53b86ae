"""A node's secret key: that of ``--key-file``, or the one beside the log."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

import dtt
from dtt import _dtt
from dtt.cli._shared import _files, _notices, _options, _system

#: Follows the name of a log in that of its key.
SUFFIX = "-key"


def key(path: str | None, label: str = "--key-file") -> dtt.SecretKey:
    """The key in a file. If there is no file, this makes one that only its owner can read."""
    if path is None:
        return dtt.SecretKey.generate()
    with _options.naming(label, path):
        with contextlib.suppress(FileNotFoundError):
            return _read_key(path, label)
        made = dtt.SecretKey.generate()
        # If the path is a link to a missing file, that file is made.
        if _files.write_new(Path(os.path.realpath(path)), made.to_bytes(), 0o600):
            return made
        # Another process was quicker.
        return _read_key(path, label)


def existing_key(path: str) -> dtt.SecretKey:
    """The key in a file, which is not made."""
    with _options.naming("--key-file", path):
        return _read_key(path, "--key-file")


def beside_log(log: str | os.PathLike[str]) -> tuple[str, dtt.SecretKey] | None:
    """The file and the key of a command that has a log and no ``--key-file``. With it, all runs are one author.

    Each log has its own, since commands on two logs of one folder may run at once. It is never the ``key`` of a program
    or a keeper in that folder, with which the command would speak in their name.
    """
    real = Path(os.path.realpath(log))
    # The join reports such a path as the log's fault.
    if not os.path.isdir(real.parent) or (os.path.exists(real) and not os.path.isfile(real)):
        return None

    path = f"{real}{SUFFIX}"
    try:
        return path, key(path, "the log's key")
    except OSError as error:
        # A full disk must not keep the command from reading its log.
        _notices.tell(f"{error}; this run has a key of its own (--key-file)")
        return None


def _read_key(path: str, label: str) -> dtt.SecretKey:
    """The engine checks the key, as for the option ``dir``. The command reads the file itself, since it may be a pipe."""
    found, warning = _dtt.parse_key_file(_system.read(path))
    if warning is not None:
        _notices.tell(f"{label} {_files.shown(path)}: {warning}")
    return found
