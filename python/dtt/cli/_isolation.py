"""Says why a topic has no neighbor, while a command waits."""

from __future__ import annotations

import contextlib
import logging
import re
import time
from collections.abc import Callable

import dtt
from dtt import _dtt, _logging, _services, _wait, blocking
from dtt.cli._peek import printable

#: How long a topic is alone before the first report, and between later looks at its reason, in seconds.
FIRST_WAIT, LATER_WAIT = 10, 30

#: How often a topic with neighbors is looked at, in seconds.
POLL_INTERVAL = 1


def log_reasons(topic: dtt.Topic | blocking.Topic) -> None:
    """Reports to the output of ``-v``, if that is on."""
    if _logging.logger.isEnabledFor(logging.INFO):
        report_reasons(topic, _logging.logger.info)


def report_reasons(topic: dtt.Topic | blocking.Topic, say: Callable[[str], None]) -> None:
    """Calls ``say`` from another thread with each new reason, until the topic or the output is closed."""
    native = topic._native

    def run() -> None:
        with contextlib.suppress(dtt.DttError, OSError):
            while not topic.closed:
                _report_until_joined(native, say)
                time.sleep(POLL_INTERVAL)

    _services.start("dtt-isolation", run)


def _report_until_joined(topic: _dtt.Topic, say: Callable[[str], None]) -> None:
    told = None
    while True:
        try:
            # The engine looks for a wrong clock and probes the relay only while somebody waits.
            _wait.block(topic.joined(FIRST_WAIT if told is None else LATER_WAIT))
            return
        except dtt.TimeoutError as error:
            reason = str(error).partition(": ")[2]

        # Counts and the time change without being news.
        gist = re.sub(r"\d+", "", reason)
        if gist != told:
            told = gist
            say(printable(f"alone: {reason}"))
