"""``--key-file``: a node's secret key."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

import dtt
from dtt import _dtt
from dtt.cli._shared import _files, _notices, _options, _system

#: The bytes of a node's secret key.
KEY_BYTES = 32


def key(path: str | None) -> dtt.SecretKey:
    """The key in a file. If there is no file, this makes one that only its owner can read."""
    if path is None:
        return dtt.SecretKey.generate()
    with _options.naming("--key-file", path):
        with contextlib.suppress(FileNotFoundError):
            return _read_key(path)
        made = dtt.SecretKey.generate()
        # If the path is a link to a missing file, that file is made.
        if _files.write_new(Path(os.path.realpath(path)), made.to_bytes(), 0o600):
            return made
        # Another process was quicker.
        return _read_key(path)


def existing_key(path: str) -> dtt.SecretKey:
    """The key in a file, which is not made."""
    with _options.naming("--key-file", path):
        return _read_key(path)


def _read_key(path: str) -> dtt.SecretKey:
    """The engine parses the key, as for the option ``dir``. The command reads the file itself, since it may be a pipe."""
    content = _system.read(path)
    if not content:
        raise ValueError("the file is empty; name a new file, and a key is made there")
    found = _dtt.parse_key_file(content)
    if _is_placeholder(found.to_bytes()):
        _notices.tell(
            f"--key-file {_files.shown(path)}: the key looks like a placeholder, so others may be able to guess it"
        )
    return found


def _is_placeholder(key: bytes) -> bool:
    """Fewer than one random key in a billion is ASCII, or has so few different bytes."""
    return key.isascii() or len(set(key)) <= KEY_BYTES // 2
