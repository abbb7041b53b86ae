"""``-v`` and ``-vv``: the engine's log on the standard error output."""

from __future__ import annotations

import contextlib
import logging
import platform
import sys
from collections.abc import Generator

import dtt
from dtt import _logging
from dtt.cli._shared import _files
from dtt.cli._shared._printable import printable


class _Formatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        """A path may have a ticket, and a peer's text may control the terminal."""
        return printable(_files.without_secrets(super().format(record)))


class _Handler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        # A chat replaces the stream, to print above its prompt.
        print(self.format(record), file=sys.stderr, flush=True)


@contextlib.contextmanager
def printing(verbosity: int) -> Generator[None]:
    if not verbosity:
        yield
        return
    handler = _Handler()
    handler.setFormatter(_Formatter("%(asctime)s %(levelname)s %(name)s: %(message)s"))
    logger = _logging.logger
    level = logger.level
    logger.addHandler(handler)
    logger.setLevel(logging.INFO if verbosity == 1 else logging.DEBUG)
    _logging.refresh()
    logger.info("version %s, Python %s, %s", dtt.__version__, platform.python_version(), sys.platform)
    try:
        yield
    finally:
        logger.setLevel(level)
        logger.removeHandler(handler)
