"""The cases of the benchmark of weak links, and how the command line names one."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

JOBS = ("send", "receive", "value", "request", "catch-up", "fan-out", "serve", "close")
STANDARD = (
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
        return self.job in ("receive", "catch-up", "fan-out", "serve")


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
    "loss": _number(int, 0, 50),
    "log": _word("yes", "no"),
    "old": _word("nobody", "phone", "team"),
}


def parse(text: str) -> Case:
    """For example: send,16,1,60000,rtt=300,loss=2"""
    words = text.split(",")
    if len(words) < 4:
        raise argparse.ArgumentTypeError(f"{text!r} is not JOB,KB_PER_S,COUNT,BYTES[,SETTING=VALUE...]")
    try:
        job = _word(*JOBS)(words[0])
        rate, count, size = (int(_number(int, 1, 10_000_000)(word)) for word in words[1:4])
        case = Case(text, job, 1000 * rate, count, size)
        for setting in words[4:]:
            name, _, value = setting.partition("=")
            parse_value = SETTINGS[_word(*SETTINGS)(name)]
            case = replace(case, **{name: parse_value(value)})
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"in {text}: {error}") from None
    return case
