"""Programs with a wrong clock, through libfaketime.

The tests preload the library themselves. It leaves a semaphore behind for each process id, and the command ``faketime``
fails whenever it gets such an id again.
"""

from __future__ import annotations

import shutil
import sys

import pytest

needs_faketime = pytest.mark.skipif(
    sys.platform != "linux" or not shutil.which("faketime"), reason="it needs Linux and faketime"
)

#: The dynamic linker expands ``$LIB``.
PRELOAD = {"LD_PRELOAD": "/usr/$LIB/faketime/libfaketimeMT.so.1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


def with_clock(**settings: str) -> list[str]:
    """The prefix of a command that runs with these variables of libfaketime."""
    return ["env", *(f"{name}={value}" for name, value in (PRELOAD | settings).items())]
