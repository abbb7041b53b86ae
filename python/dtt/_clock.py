"""The clock of this package's deadlines, which keeps running while a program's tests freeze time."""

from __future__ import annotations

import importlib.util
import time
from collections.abc import Callable


def _unpatched_monotonic() -> Callable[[], float]:
    """freezegun replaces ``time.monotonic`` and every module's reference to that function, possibly before this module
    is imported. A second instance of the built-in module has functions of its own, which freezegun does not know."""
    spec = time.__spec__
    assert spec is not None and spec.loader is not None
    private_time = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(private_time)
    monotonic: Callable[[], float] = private_time.monotonic
    return monotonic


#: Seconds on the system's monotonic clock.
now = _unpatched_monotonic()
