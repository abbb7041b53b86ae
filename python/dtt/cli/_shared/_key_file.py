"""``--key-file``: a node's secret key."""

from __future__ import annotations

import contextlib
import os
import re
from pathlib import Path
from typing import TYPE_CHECKING

import dtt
from dtt.cli._shared import _files, _notices, _options, _system

if TYPE_CHECKING:
    pass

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
    """A key as this command writes it, or as hexadecimal digits."""
    content = _system.read(path)
    if not content:
        raise ValueError("the file is empty; name a new file, and a key is made there")
    if len(content) != KEY_BYTES:
        digits = (_files.text(content) or "").strip()
        if re.fullmatch(r"[0-9a-fA-F]{64}", digits) is None:
            raise ValueError(f"{len(content)} bytes are given, {KEY_BYTES} bytes are needed, or 64 hexadecimal digits")
        content = bytes.fromhex(digits)
    if not any(content):
        raise ValueError("the key is all zeros, as after a crash; restore the file, or delete it to get a new key")
    if _is_placeholder(content):
        _notices.tell(
            f"--key-file {_files.shown(path)}: the key looks like a placeholder, so others may be able to guess it"
        )
    return dtt.SecretKey(content)


def _is_placeholder(key: bytes) -> bool:
    """Fewer than one random key in a billion is ASCII, or has so few different bytes."""
    return key.isascii() or len(set(key)) <= KEY_BYTES // 2
