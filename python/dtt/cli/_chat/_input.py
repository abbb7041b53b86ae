"""The lines that a chat sends: typed, or from a pipe or a file."""

from __future__ import annotations

from collections.abc import Iterator

from dtt import _dtt
from dtt.cli._shared import _system

_SIZE = 1 << 16

#: A line that exceeds its limit by more characters ends the input, which is then a wrong file, and may be endless.
_MAX_SKIPPED = 16 << 20


def lines(file: int, limit: int) -> Iterator[str | ValueError]:
    """The lines of a text. A line of more than ``limit`` characters gives an error at once, and its rest is skipped."""
    line = ""
    length = 0
    number = 1
    for text in _decoded(file):
        for place, part in enumerate(text.split("\n")):
            if place > 0:
                if length <= limit:
                    yield line.rstrip("\r")
                line = ""
                length = 0
                number += 1

            is_reported = length > limit
            length += len(part)
            if length <= limit:
                line += part
            elif not is_reported:
                yield ValueError(f"line {number} of the input is too long, the limit is {limit} bytes")
            elif length > limit + _MAX_SKIPPED:
                yield ValueError(f"the rest of the input, since line {number} does not end")
                return

    if length <= limit:
        yield line.rstrip("\r")


def _decoded(file: int) -> Iterator[str]:
    """The pieces of a text, whichever program has saved it. What cannot be read as text becomes U+FFFD."""
    read = _system.reader(file)
    stream = _dtt.TextStream()
    while data := read(_SIZE):
        yield stream.decode(data)
    yield stream.decode(b"")
