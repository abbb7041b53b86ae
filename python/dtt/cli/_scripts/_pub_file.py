"""``dtt pub --file``."""

from __future__ import annotations

import argparse
import os
import time
from dataclasses import dataclass

import dtt
from dtt.cli._shared import _job, _session
from dtt.cli._shared._console import Console
from dtt.cli._shared._exit import MISSING, NOBODY, Failed
from dtt.cli._shared._job import Host, Job, Turns
from dtt.cli._shared._progress import ProgressBar

#: How often the progress is read, in seconds.
POLL_INTERVAL = 0.1

#: The limit of one call of ``sync``, in seconds. An upload that takes longer goes on with the next call.
SYNC_LIMIT = 3600


def run(options: argparse.Namespace) -> int:
    """Sends a file, and succeeds only if the file outlives this process."""
    _session.exit_on_signals()
    target = _session.Target(options)
    if target.log is None:
        raise dtt.InvalidArgumentError("--file: a file is sent from a log, so --log is needed as well")
    if options.stores > 1:
        raise dtt.InvalidArgumentError(f"--stores: {options.stores} is given, but with --file at most 1 is possible")

    # The holder of the key would have to open the file, and may be another user.
    target.run_alone(SendFile(options.wait, options.file, options.stores, target.key if target.is_managed else None))
    return 0


@dataclass(frozen=True)
class SendFile(Job):
    path: str
    stores: int
    listed_key: dtt.NodeId | None
    """On a managed topic, the key that has to be on the list."""

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        topic = host.topic
        if self.listed_key is not None:
            any(self.listed_key in topic.access().members for _ in _job.attempts(self.wait))

        bar = ProgressBar()
        upload = _Upload(host, self.path, bar)
        try:
            upload.publish()
            is_confirmed = upload.hand_over(self.wait, needs_keeper=self.stores > 0)
        except dtt.LostError as error:
            raise Failed(MISSING, str(error)) from None
        finally:
            bar.clear()
        if is_confirmed:
            return

        why = _job.why_alone(topic) if self.wait else ""
        problem = f"no keeper has confirmed all of the file (--wait){why}"
        later = "the file is in the log, and the same command goes on with it"
        if self.stores:
            raise Failed(NOBODY, f"{problem}; {later}")
        console.tell(f"{problem}; {later}")


class _Upload:
    def __init__(self, host: Host, path: str, bar: ProgressBar) -> None:
        self._node = host.node
        self._topic = host.topic
        self._path = path
        self._note = os.fsencode(os.path.basename(path))
        self._bar = bar

    def publish(self) -> None:
        sending = self._topic._native.send_file(self._path, self._note)
        while not sending.done():
            self._show()
            time.sleep(POLL_INTERVAL)
        sending.result()

    def hand_over(self, wait: float, needs_keeper: bool) -> bool:
        """Waits for as long as each confirmation follows the one before within ``wait``. A loss raises an error."""
        syncing = self._node._running().sync(SYNC_LIMIT)
        waiting = self._topic.stats().unconfirmed_messages
        progressed_at = time.monotonic()
        while time.monotonic() - progressed_at < wait:
            time.sleep(POLL_INTERVAL)
            is_listed = self._show()
            if syncing.done():
                if syncing.result() and not (needs_keeper and is_listed):
                    return True
                syncing = self._node._running().sync(SYNC_LIMIT)

            if (left := self._topic.stats().unconfirmed_messages) < waiting:
                waiting = left
                progressed_at = time.monotonic()
        return False

    def _show(self) -> bool:
        """Returns whether the file is still unconfirmed. Files of earlier runs may come before it."""
        rows = self._topic.unconfirmed(self._topic.stats().unconfirmed_messages + 1)
        row = next((row for row in reversed(rows) if row.note == self._note), None)
        if row is not None:
            self._bar.draw(row.note, row.stored, row.size)
        return row is not None
