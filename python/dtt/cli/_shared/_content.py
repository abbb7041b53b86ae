"""The bytes of messages and requests: from the command line or the input, and to the output."""

from __future__ import annotations

import argparse
import base64
import json
import os
import sys
from collections.abc import Iterator

import dtt
from dtt import _dtt
from dtt.cli._shared import _files, _notices, _streams, _system
from dtt.cli._shared._printable import printable

_READ = 1 << 16
_MAX_PAYLOAD = "delivery.max_payload"


def check_input(options: argparse.Namespace) -> None:
    """Refuses to read two things from the standard input: the second would be empty."""
    for name in ("secret_file", "ticket_file", "key_file", "config"):
        if options.message is None and getattr(options, name) == _system.STDIN:
            option = f"--{name.replace('_', '-')}"
            raise dtt.InvalidArgumentError(
                f"{option}: the standard input has the content; name a file, or use --message"
            )


def whole(options: argparse.Namespace, limit: int, limit_of: str = _MAX_PAYLOAD) -> bytes:
    """The content of ``--message``, or all of the input. ``limit_of`` names the limit in an error."""
    return fitting(source(options), up_to(options, limit), limit, limit_of)


def source(options: argparse.Namespace) -> str:
    return "the input" if options.message is None else "--message"


def up_to(options: argparse.Namespace, limit: int) -> bytes:
    """The content, of which the input may lack the rest if it has more than ``limit`` bytes."""
    if options.message is not None:
        return os.fsencode(options.message)
    read, content = _system.reader(sys.stdin.fileno()), bytearray()
    # The input may be endless.
    while len(content) <= limit and (data := read(_READ)):
        content += data
    return bytes(content)


def lines(limit: int) -> Iterator[list[bytes]]:
    """The lines of the input without their line feeds, as many at a time as have come."""
    read, rest = _system.reader(sys.stdin.fileno()), b""
    beginning = b""
    while data := read(_READ):
        # A pipe may bring the first bytes one by one.
        if len(beginning) < 2:
            beginning += data[:2]
            if _dtt.decode_text(beginning)[1].startswith("UTF-16"):
                _notices.tell("--lines: the input is UTF-16, so its lines arrive garbled; convert it to UTF-8")
        *complete, rest = (rest + data).split(b"\n")
        fit = next((place for place, line in enumerate(complete) if len(line) > limit), len(complete))
        yield complete[:fit]
        for line in (*complete[fit:], rest):
            fitting("a line of the input", line, limit)
    if rest:
        yield [rest]


def fitting(what: str, content: bytes, limit: int, limit_of: str = _MAX_PAYLOAD) -> bytes:
    if len(content) > limit:
        raise dtt.TooLargeError(
            f"{what}: {len(content)} bytes or more are given, the limit is {limit} bytes ({limit_of})"
        )
    return content


def write(content: bytes) -> None:
    """Writes bytes as they are. Only a terminal gets text without the characters that could control it."""
    if sys.stdout.isatty():
        text = printable(_files.displayed(content), keep="\n\t")
        print(text, end="" if text.endswith("\n") else "\n", flush=True)
        return
    _streams.write_all(sys.stdout.fileno(), content)


def write_json(value: object) -> None:
    """Writes a line of JSON."""
    write(json_line(value))


def json_line(value: object) -> bytes:
    return json.dumps(value).encode() + b"\n"


def as_json(content: bytes) -> dict[str, object]:
    """Bytes for JSON: as ``text`` if they are UTF-8, and otherwise as ``base64``."""
    try:
        return {"text": content.decode()}
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(content).decode()}


def event_as_json(event: dtt.Received | dtt.Missed | dtt.Lagged) -> dict[str, object]:
    """A message or a gap, as ``dtt sub --json`` and ``dtt log export`` show it."""
    if isinstance(event, dtt.Missed):
        return {"event": "missed", "author": str(event.author), "first": event.first, "count": event.count}
    if isinstance(event, dtt.Lagged):
        return {"event": "lagged", "missed": event.missed}
    return {
        "event": "received",
        **as_json(event.content),
        "author": _text(event.author),
        # These two exceed 2**53, so jq and JavaScript would round them as numbers.
        "session": _text(event.session),
        "cursor": _text(event.cursor),
        "number": event.number,
        "sent_at": None if event.sent_at is None else event.sent_at.isoformat(),
        "signed": event.signed,
        "replayed": event.replayed,
    }


def value_as_json(value: dtt.Value) -> dict[str, object]:
    """A value, as ``dtt get --json`` and ``dtt log export`` show it."""
    return {
        "event": "deleted" if value.content is None else "value",
        "key": value.key,
        **({} if value.content is None else as_json(value.content)),
        "author": str(value.author),
        "sent_at": value.sent_at.isoformat(),
    }


def _text(value: object) -> str | None:
    return None if value is None else str(value)
