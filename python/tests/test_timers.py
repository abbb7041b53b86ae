"""The timers behind the timeouts of asynchronous readers."""

from __future__ import annotations

import functools
import gc
import queue

from conftest import PATIENCE, eventually

from dtt import _clock, _services, _timers


def test_timers_fire_in_order_and_canceled_ones_do_not_pile_up() -> None:
    def count_timers() -> int:
        return sum(type(one) is _timers.Timer for one in gc.get_objects())

    _services.ensure("dtt-timers", _timers.run)
    fired: queue.Queue[int] = queue.Queue()
    start = _clock.now()
    _timers.call_at(start + 1e12, functools.partial(fired.put, -1)).cancel()
    for number in range(3):
        _timers.call_at(start + 0.1 * number, functools.partial(fired.put, number))
    for _ in range(10_000):
        _timers.call_at(start + 1e12, functools.partial(fired.put, -1)).cancel()

    assert [fired.get(timeout=PATIENCE) for _ in range(3)] == [0, 1, 2]
    eventually(lambda: count_timers() < 1000, "the canceled timers are discarded")
