"""The rows of breadth.py. The counts give each measurement a few tenths of a second on the shipped build."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial

import breadth_command as command
import breadth_jobs as jobs
from breadth_stage import Stage

KIB = 1 << 10
MIB = 1 << 20


class Nats(Enum):
    """How a row runs on NATS. Its server flushes the disk where dtt does so too."""

    NO_COUNTERPART = auto()
    WITHOUT_FLUSH = auto()
    WITH_FLUSH = auto()


@dataclass(frozen=True)
class Row:
    name: str
    job: Callable[[Stage, int, int], None]
    count: int
    size: int
    command_job: Callable[[command.CommandStage, int, int], None] | None = None
    nats: Nats = Nats.NO_COUNTERPART


def all_rows(scale: float) -> list[Row]:
    """``scale`` multiplies the counts, and the size of the large file."""

    def scaled(count: int) -> int:
        return max(1, round(count * scale))

    stored = max(jobs.PAGE, scaled(20_000))
    photos = scaled(20)
    keys = max(11, scaled(10_000))
    file_mib = scaled(16)
    plain = Nats.WITHOUT_FLUSH
    flushed = Nats.WITH_FLUSH
    logged = partial(jobs.messages, has_log=True)
    logged_lines = partial(command.messages, has_log=True)
    return [
        Row("message in a burst, 256 B", jobs.messages, scaled(4000), 256, command.messages, plain),
        Row("message in a burst, 8 kB", jobs.messages, scaled(1000), 8000, command.messages, plain),
        Row("message in a burst, 1 MiB", jobs.messages, photos, MIB, command.messages, plain),
        Row("message alone, 256 B", jobs.lone_messages, scaled(200), 256, command.lone_message, plain),
        Row("loop with a log, 256 B", logged, scaled(2000), 256, logged_lines, plain),
        Row("loop with a log, 1 MiB", logged, scaled(10), MIB, logged_lines, plain),
        Row("confirm, 256 B", jobs.confirm, scaled(150), 256, command.confirm, flushed),
        Row("confirm, 1 MiB", jobs.confirm, scaled(8), MIB, command.confirm, flushed),
        Row("read and commit, 256 B", jobs.read_and_commit, scaled(150), 256, nats=flushed),
        Row("read and commit, 1 MiB", jobs.read_and_commit, scaled(8), MIB, nats=flushed),
        Row("stored message, 256 B", jobs.read_stored, stored, 256, command.read_stored, plain),
        Row("stored message, 1 MiB", jobs.read_stored, photos, MIB, command.read_stored, plain),
        Row(f"stored page of {jobs.PAGE}, 256 B", jobs.read_last_page, stored, 256),
        Row("value, set, 100 B", jobs.set_alone, scaled(2000), 100, nats=plain),
        Row("value, set, 64 KiB", jobs.set_alone, scaled(100), 64 * KIB, nats=plain),
        Row("value, set and watch, 100 B", jobs.set_and_watch, scaled(2000), 100, command.set_and_watch, plain),
        Row("value, set and watch, 64 KiB", jobs.set_and_watch, scaled(100), 64 * KIB, command.set_and_watch, plain),
        Row("value, get, 100 B", jobs.get, keys, 100),
        Row("value, get, 64 KiB", jobs.get, scaled(100), 64 * KIB),
        Row("values, one key of 10", jobs.find, 10, 100, command.find, plain),
        Row(f"values, one key of {keys:,}", jobs.find, keys, 100, command.find, plain),
        Row("values, join and list 10", jobs.join_and_list, 10, 100, command.join_and_list, plain),
        Row(f"values, join and list {keys:,}", jobs.join_and_list, keys, 100, command.join_and_list, plain),
        Row("request, 100 B", jobs.requests, scaled(400), 100, command.request, plain),
        Row("request, 512 KiB", jobs.requests, scaled(20), 512 * KIB, command.request, plain),
        Row("members", jobs.members, scaled(1000), 0, command.members),
        Row("file, 100 kB", jobs.file, 1, 100_000, command.file, flushed),
        Row(f"file, {file_mib} MiB", jobs.file, 1, file_mib * MIB, command.file, flushed),
        Row("open, join and meet", jobs.open_and_meet, 1, 0, nats=plain),
        Row(f"open a log of {stored:,}", jobs.open_log, stored, 256),
        Row("close beside a neighbor", jobs.close_beside_neighbor, 1, 0, nats=plain),
        Row("close alone", jobs.close_alone, 1, 0),
        Row(f"backup of {stored:,} times 256 B", jobs.back_up, stored, 256, command.back_up),
        Row(f"backup of {photos} times 1 MiB", jobs.back_up, photos, MIB, command.back_up),
    ]
