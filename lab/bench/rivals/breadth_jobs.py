"""What the rows of breadth.py do with two members. Each job prepares its nodes, and measures one block.

``count`` is the number of operations, and ``size`` the bytes of each content.
"""

from __future__ import annotations

import filecmp
import os
from pathlib import Path

from breadth_stage import PREFIX, Filling, Stage, flush_file

#: The most messages that are sent before the receiver is waited for. They fit into a queue of the default `event_capacity`.
BURST = 1000
#: The messages on a page of the log, as in breadth_members/orders.py.
PAGE = 50
#: How many pages or single keys a row reads, unless its table has fewer keys.
READS = 100


def split_off_warm_up(count: int) -> tuple[range, range]:
    """The numbers of a few operations that are not measured, and those of the measured ones."""
    first = 1 + count // 10
    return range(first), range(first, first + count)


def exchange(stage: Stage, first_order: str, second_order: str, numbers: range, size: int, text: str = "") -> None:
    """Gives both members an order at once."""
    stage.second.begin(second_order, numbers, size, text)
    stage.first.do(first_order, numbers, size, text)
    stage.second.finish()


def bursts(numbers: range) -> list[range]:
    return [numbers[start : start + BURST] for start in range(0, len(numbers), BURST)]


def send_in_bursts(stage: Stage, numbers: range, size: int, has_log: bool) -> None:
    for burst in bursts(numbers):
        exchange(stage, "send", "receive", burst, size)
    if has_log:
        stage.first.do("flush")


def messages(stage: Stage, count: int, size: int, has_log: bool = False) -> None:
    stage.open_both(stage.new_log() if has_log else None)
    stage.second.do("subscribe")
    warm_up, numbers = split_off_warm_up(count)
    send_in_bursts(stage, warm_up, size, has_log)
    with stage.measure(count):
        send_in_bursts(stage, numbers, size, has_log)

    # Only a further message shows that the last one did not come twice.
    exchange(stage, "send", "receive", range(numbers.stop, numbers.stop + 1), size)


def lone_messages(stage: Stage, count: int, size: int) -> None:
    """The members send in turn, so no message shares its work with another."""
    stage.open_both()
    for member in stage.members:
        member.do("subscribe")
    warm_up, numbers = split_off_warm_up(count)
    exchange(stage, "ping", "pong", warm_up, size)
    with stage.measure(2 * count):
        exchange(stage, "ping", "pong", numbers, size)


def confirm(stage: Stage, count: int, size: int) -> None:
    stage.open_both(second_log=stage.new_log())
    warm_up, numbers = split_off_warm_up(count)
    stage.first.do("confirm", warm_up, size)
    with stage.measure(count):
        stage.first.do("confirm", numbers, size)
    stage.second.do("read_stored", range(numbers.stop), size)


def read_and_commit(stage: Stage, count: int, size: int) -> None:
    stage.open_both(second_log=stage.new_log(), is_reader=True)
    stage.first.do("confirm", range(count), size)
    # A subscriber reads ahead, so subscribing belongs to the measurement.
    with stage.measure(count):
        stage.second.do("subscribe")
        stage.second.do("consume", range(count), size)


def read_stored(stage: Stage, count: int, size: int) -> None:
    stage.open_filled(stage.first, Filling("send", count, size))
    with stage.measure(count):
        stage.first.do("read_stored", range(count), size)


def read_last_page(stage: Stage, count: int, size: int) -> None:
    """``count`` is the length of the log."""
    stage.open_filled(stage.first, Filling("send", count, size))
    first = count - PAGE
    with stage.measure(READS):
        stage.first.do("read_page", range(first, first + READS), size)


def check_backup(stage: Stage, backup: Path, count: int, size: int) -> None:
    stage.open(stage.second, backup)
    stage.second.do("read_stored", range(count), size)


def back_up(stage: Stage, count: int, size: int) -> None:
    stage.open_filled(stage.first, Filling("send", count, size))
    backup = stage.new_log()
    with stage.measure():
        stage.first.do("backup", text=backup)

    # The second member could otherwise fetch from the first one what the backup lacks.
    stage.first.close()
    check_backup(stage, backup, count, size)


def set_alone(stage: Stage, count: int, size: int) -> None:
    stage.open(stage.first, stage.new_log())
    warm_up, numbers = split_off_warm_up(count)
    stage.first.do("set", warm_up, size, PREFIX)
    with stage.measure(count):
        stage.first.do("set", numbers, size, PREFIX)
        stage.first.do("flush")
    stage.first.do("watch", range(numbers.stop), size, PREFIX)


def set_and_watch(stage: Stage, count: int, size: int) -> None:
    stage.open_both(stage.new_log())
    warm_up, numbers = split_off_warm_up(count)
    exchange(stage, "set", "watch", warm_up, size, "warm-up")
    with stage.measure(count):
        exchange(stage, "set", "watch", numbers, size, PREFIX)
        stage.first.do("flush")


def get(stage: Stage, count: int, size: int) -> None:
    stage.open_filled(stage.first, Filling("set", count, size))
    with stage.measure(count):
        stage.first.do("get", range(count), size, PREFIX)


def find(stage: Stage, count: int, size: int) -> None:
    """The first call fetches the table of ``count`` keys, and is not measured."""
    stage.open_and_fill(stage.second, Filling("set", count, size))
    stage.open(stage.first)
    stage.first.do("find", range(1), size, PREFIX)

    numbers = range(min(count, READS))
    with stage.measure(len(numbers)):
        stage.first.do("find", numbers, size, PREFIX)


def join_and_list(stage: Stage, count: int, size: int) -> None:
    """A node begins to fetch the table when it joins, so joining belongs to the measurement."""
    stage.open_and_fill(stage.second, Filling("set", count, size))
    with stage.measure():
        stage.open(stage.first)
        stage.first.do("list", range(count), size, PREFIX)


def requests(stage: Stage, count: int, size: int) -> None:
    stage.open_both()
    stage.second.do("serve")
    warm_up, numbers = split_off_warm_up(count)
    stage.first.do("request", warm_up, size, stage.second.id)
    with stage.measure(count):
        stage.first.do("request", numbers, size, stage.second.id)


def members(stage: Stage, count: int, _size: int) -> None:
    """Only a topic's first call asks the other members, and that one is not measured."""
    stage.open_both()
    stage.first.do("members", range(1), text=stage.second.id)
    with stage.measure(count):
        stage.first.do("members", range(count), text=stage.second.id)


def random_file(stage: Stage, size: int) -> Path:
    path = stage.folder / "file"
    path.write_bytes(os.urandom(size))
    flush_file(path)
    return path


def begin_saving(stage: Stage) -> None:
    folder = stage.folder / "saved"
    folder.mkdir()
    stage.second.do("subscribe")
    stage.second.begin("save_file", text=folder)


def check_file(sent: Path, saved: str) -> None:
    if not filecmp.cmp(sent, saved, shallow=False):
        raise ValueError("the saved file differs from the one that was sent")


def file(stage: Stage, _count: int, size: int) -> None:
    stage.open_both(stage.new_log(), stage.new_log())
    sent = random_file(stage, size)
    begin_saving(stage)
    with stage.measure():
        stage.first.do("send_file", text=sent)
        saved = stage.second.finish()
    check_file(sent, saved)


def open_and_meet(stage: Stage, _count: int, _size: int) -> None:
    stage.open(stage.second)
    with stage.measure():
        stage.open(stage.first)
        stage.first.do("joined")


def open_log(stage: Stage, count: int, size: int) -> None:
    log = stage.copy_of_log(Filling("send", count, size))
    with stage.measure():
        stage.open(stage.first, log)
    first = count - PAGE
    stage.first.do("read_page", range(first, first + 1), size)


def close_beside_neighbor(stage: Stage, _count: int, _size: int) -> None:
    stage.open_both()
    with stage.measure():
        stage.first.close()


def close_alone(stage: Stage, _count: int, _size: int) -> None:
    stage.open(stage.first)
    with stage.measure():
        stage.first.close()
