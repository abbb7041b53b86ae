"""The cases of the benchmark of weak links, and how the command line names one."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

EVERYDAY_JOBS = ("send", "receive", "value", "request", "catch-up", "fan-out", "serve", "close")
CHAT_JOBS = ("chat-send", "chat-receive")
SYNC_JOBS = ("sync-send", "sync-receive")

EVERYDAY = (
    "send,8,1,30000",
    "send,8,1,120000",
    "send,16,1,60000",
    "send,16,1,500000",
    "send,32,1,120000",
    "send,64,8,100000",
    "send,128,1,1000000",
    "send,16,100,1000",
    "receive,8,3,60000",
    "receive,32,4,120000",
    "receive,64,1,1000000",
    "receive,16,100,1000",
    "value,16,1,60000",
    "request,32,4,300000",
    "catch-up,32,10,100000,queue=4",
    "catch-up,16,500,500",
    "fan-out,32,4,100000",
    "fan-out,16,100,1000",
)
#: The part of a name before its last hyphen selects the whole group.
NAMED = {
    "twelve-send": "chat-send,8,1,120000,members=12",
    "twelve-receive": "chat-receive,8,1,120000,members=12",
    "keepers-send": "chat-send,8,1,120000,members=12,keepers=11",
    "keepers-receive": "chat-receive,8,1,120000,members=12,keepers=11",
    "twenty-send": "chat-send,8,1,120000,members=20,requests=yes",
    "twenty-receive": "chat-receive,8,1,120000,members=20,requests=yes",
    "nat-send": "chat-send,8,1,120000,members=20,requests=yes,network=nat",
    "nat-receive": "chat-receive,8,1,120000,members=20,requests=yes,network=nat",
    "relay-send": "chat-send,8,1,120000,members=20,requests=yes,network=relay",
    "relay-receive": "chat-receive,8,1,120000,members=20,requests=yes,network=relay",
    "syncs-send": "sync-send,32,1,300000,keepers=5",
    "syncs-receive": "sync-receive,32,1,300000,keepers=5",
}


@dataclass(frozen=True)
class Case:
    name: str
    job: str
    #: Bytes a second, in each direction.
    rate: int
    count: int
    size: int
    #: The round trip in milliseconds, while the queues are empty.
    rtt: int = 80
    #: The seconds that a full queue needs to drain.
    queue: float = 1
    #: With the phone and the keeper.
    members: int = 6
    #: How many members have a log, apart from the phone.
    keepers: int = 1
    #: What lies between the members. `weak_networks.py` builds it.
    network: str = "open"
    #: Whether the phone and another member send each other a request during a chat's photo.
    requests: str = "no"
    #: In percent, on every path and in each direction.
    loss: int = 0
    #: Whether the phone has a log.
    log: str = "yes"
    #: Who runs the release in place of the measured build.
    old: str = "nobody"

    @property
    def payload(self) -> int:
        return self.count * self.size

    @property
    def patience(self) -> float:
        """After this many seconds, the job counts as unfinished."""
        return 20 + 6 * self.payload / self.rate

    @property
    def is_download(self) -> bool:
        """Whether the payload travels toward the weak links."""
        return self.job in ("receive", "catch-up", "fan-out", "serve", "chat-receive", "sync-receive")


def _number(kind: Callable[[str], float], least: float, most: float) -> Callable[[str], float]:
    def parse(text: str) -> float:
        if not least <= kind(text) <= most:
            raise ValueError(f"{text} is not between {least} and {most}")
        return kind(text)

    return parse


def _word(*choices: str) -> Callable[[str], str]:
    def parse(text: str) -> str:
        if text not in choices:
            raise ValueError(f"{text!r} is not one of {', '.join(choices)}")
        return text

    return parse


SETTINGS: dict[str, Callable[[str], Any]] = {
    "rtt": _number(int, 0, 10_000),
    "queue": _number(float, 0, 60),
    "members": _number(int, 2, 100),
    "keepers": _number(int, 1, 99),
    "network": _word("open", "nat", "bare-nat", "relay"),
    "requests": _word("yes", "no"),
    "loss": _number(int, 0, 50),
    "log": _word("yes", "no"),
    "old": _word("nobody", "phone", "team"),
}


def _check(case: Case, given: set[str]) -> None:
    """Refuses settings that would have no effect, since the row's name would claim something that was not measured."""
    if case.keepers >= case.members:
        raise ValueError(f"{case.members} members are too few for the phone and {case.keepers} keepers")
    if case.job not in CHAT_JOBS and (case.network != "open" or case.requests == "yes"):
        raise ValueError(f"only {' and '.join(CHAT_JOBS)} have the settings network and requests")
    if case.network != "open" and "rtt" in given:
        raise ValueError("the round trip between NATs is always 40 ms")


def parse(text: str) -> Case:
    """For example: send,16,1,60000,rtt=300,loss=2 or twelve-send,loss=2"""
    first, *rest = text.split(",")
    words = [*NAMED.get(first, first).split(","), *rest]
    if len(words) < 4:
        names = ", ".join(["everyday", *NAMED])
        raise argparse.ArgumentTypeError(f"{text!r} is neither JOB,KB_PER_S,COUNT,BYTES nor one of {names}")
    try:
        job = _word(*EVERYDAY_JOBS, *CHAT_JOBS, *SYNC_JOBS)(words[0])
        rate, count, size = (int(_number(int, 1, 10_000_000)(word)) for word in words[1:4])
        case = Case(text, job, 1000 * rate, count, size)
        given = set()
        for setting in words[4:]:
            name, _, value = setting.partition("=")
            parse_value = SETTINGS[_word(*SETTINGS)(name)]
            case = replace(case, **{name: parse_value(value)})
            given.add(name)
        _check(case, given)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"in {text}: {error}") from None
    return case


def _expand_group(word: str) -> list[str]:
    if word == "everyday":
        return list(EVERYDAY)
    return [name for name in NAMED if name.rpartition("-")[0] == word] or [word]


def select(texts: list[str], common_settings: list[str]) -> list[Case]:
    """The cases that the command line names, or else all."""
    cases = []
    for text in texts or ["everyday", *NAMED]:
        first, *rest = text.split(",")
        cases += [parse(",".join([beginning, *rest, *common_settings])) for beginning in _expand_group(first)]
    return cases
