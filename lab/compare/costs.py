"""Measures each member's peak memory, traffic and disk writes. Linux counts them in the same way for all builds."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

from judging import Cost, Result

#: By so many bytes, two runs of one build can differ: by a thread's heap, some handshakes, or a few commits.
MEMORY_NOISE = 8_000_000
TRAFFIC_NOISE = 250_000
WRITES_NOISE = 2_000_000
#: The same for one job on a weak link.
CARRIED_NOISE = 50_000
#: Packets on these interfaces stay in the host, or pass its real interface too.
INNER_INTERFACES = ("lo", "up0", "down0")


def _numbers(path: Path) -> dict[str, int]:
    return {name: int(number) for name, number in re.findall(r"^(\w+):\s+(\d+)", path.read_text(), re.MULTILINE)}


def _interfaces(process_id: int) -> dict[str, tuple[int, int]]:
    """The bytes that each interface of a process's host has received and sent since it was made."""
    interfaces = {}
    for line in Path("/proc", str(process_id), "net/dev").read_text().splitlines()[2:]:
        name, counters = line.split(":")
        interfaces[name.strip()] = int(counters.split()[0]), int(counters.split()[8])
    return interfaces


def carried_bytes(process_id: int) -> int:
    """What the weak link of a process's host has carried in both directions. Packets that its queues dropped do not count."""
    interfaces = _interfaces(process_id)
    return interfaces["up0"][1] + interfaces["down0"][1]


class Meter:
    def __init__(self) -> None:
        self._memory: Counter[str] = Counter()
        self._traffic: Counter[str] = Counter()
        self._writes: Counter[str] = Counter()

    def add(self, member: str, process_id: int) -> None:
        """Counts a process that is about to end. Raises `OSError` if the process has died."""
        folder = Path("/proc", str(process_id))
        status = _numbers(folder / "status")
        if "VmHWM" not in status:
            raise ProcessLookupError(process_id)
        # The pages of the library's code would hide a rise of the heap.
        peak = 1024 * (status["VmHWM"] - status["RssFile"])
        self._memory[member] = max(self._memory[member], peak)
        interfaces = _interfaces(process_id)
        self._traffic[member] = sum(sum(counts) for name, counts in interfaces.items() if name not in INNER_INTERFACES)
        # The files are in memory, so no device counts them. `wchar` leaves out what is sent with the calls for sockets.
        self._writes[member] += _numbers(folder / "io")["wchar"]

    def results(self) -> dict[str, Result]:
        results = {}
        for member, memory in self._memory.items():
            results[f"cost: {member}'s peak memory"] = Result(cost=Cost(memory, MEMORY_NOISE))
            results[f"cost: {member}'s traffic"] = Result(cost=Cost(self._traffic[member], TRAFFIC_NOISE))
            results[f"cost: {member}'s disk writes"] = Result(cost=Cost(self._writes[member], WRITES_NOISE))
        return results
