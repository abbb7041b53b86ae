"""What a job needs of the process that the user has started: its input and its output."""

from __future__ import annotations

import argparse
import queue
import threading
from typing import Protocol

from dtt.cli._shared import _content, _notices, _streams

#: How long a read waits for the input, in seconds.
READ_TIMEOUT = 0.1


class Console(Protocol):
    """A job uses no stream directly, since it may run in the holder's process."""

    safe_count: int
    """How many messages from the beginning of the input would outlive the command. The job keeps it current."""

    def read(self, limit: int) -> list[bytes] | None:
        """The next messages of the input, of up to ``limit`` bytes each. The list is empty if the input blocks, and
        None stands for its end."""

    def write(self, content: bytes) -> None:
        """Writes bytes to the output."""

    def print(self, line: str) -> None:
        """Writes a line of text to the output."""

    def tell(self, what: str) -> None:
        """Writes a hint to the error output."""

    def check_reader(self) -> None:
        """Ends the command if the reader of the output has exited."""


class Terminal:
    """The console of this process."""

    def __init__(self, source: argparse.Namespace | None = None) -> None:
        """``source`` has the options ``lines`` and ``message``. Without it, there is no input."""
        self._source = source
        self._batches: queue.Queue[list[bytes] | None] = queue.Queue(1)
        self._reader: threading.Thread | None = None
        self._next: list[bytes] | None = None if source is None else []
        self.safe_count = 0
        #: How many messages were taken from the input, including those that no job has got yet.
        self.read_count = 0
        #: What has ended the input. The messages before it are still sent.
        self.input_error: Exception | None = None

    def read(self, limit: int) -> list[bytes] | None:
        if self._reader is None and self._source is not None:
            self._reader = threading.Thread(
                target=self._read, args=(self._source, limit), name="dtt-input", daemon=True
            )
            self._reader.start()
        self._poll()
        batch = self._next
        if batch is not None:
            self._next = []
        return batch

    def has_more_input(self) -> bool:
        """After a first :meth:`read`, waits until the input goes on or ends."""
        while self._next == []:
            self._poll()
        return self._next is not None

    def write(self, content: bytes) -> None:
        _content.write(content)

    def print(self, line: str) -> None:
        print(line, flush=True)

    def tell(self, what: str) -> None:
        _notices.tell(what)

    def check_reader(self) -> None:
        _streams.check_reader()

    def _poll(self) -> None:
        if self._next == []:
            try:
                self._next = self._batches.get(timeout=READ_TIMEOUT)
            except queue.Empty:
                pass

    def _read(self, source: argparse.Namespace, limit: int) -> None:
        try:
            for batch in _content.lines(limit) if source.lines else [[_content.whole(source, limit)]]:
                self.read_count += len(batch)
                self._batches.put(batch)
        except Exception as error:
            self.input_error = error
        self._batches.put(None)
