"""``dtt members``."""

from __future__ import annotations

import argparse
import time
from dataclasses import dataclass

import dtt
from dtt import blocking
from dtt.cli._shared import _content, _job, _session, _table
from dtt.cli._shared._console import Console
from dtt.cli._shared._exit import NOBODY, Failed
from dtt.cli._shared._job import Job, Turns

#: How long members may take to say who they are, in seconds.
SAYS = 10


def run(options: argparse.Namespace) -> int:
    """Lists the other members."""
    _session.exit_on_signals()
    _session.Target(options).run(ListMembers(options.wait, options.json))
    return 0


@dataclass(frozen=True)
class ListMembers(Job):
    as_json: bool

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        host.wait_for_neighbor(self.wait)
        members = _members(host.topic, self.wait)
        if not members:
            raise Failed(NOBODY, f"nobody is there after {self.wait:g} s (--wait)")
        for member in sorted(members, key=lambda member: (member.nick, member.id)):
            if self.as_json:
                console.write(_content.json_line(_as_json(member)))
            else:
                columns = (str(member.id), member.nick, member.status.decode(errors="replace"))
                console.print(_table.line(columns))


def _members(topic: blocking.Topic, wait: float) -> list[dtt.Member]:
    """On a slow machine the first list may lack a neighbor or its nick, and a script has no second look."""
    members: list[dtt.Member] = []
    deadline = time.monotonic() + SAYS
    for _ in _job.attempts(wait):
        members = topic.members()
        known = {member.id for member in members if member.since is not None}
        if members and (time.monotonic() > deadline or known >= topic.neighbors | {member.id for member in members}):
            break
    return members


def _as_json(member: dtt.Member) -> dict[str, object]:
    since = None if member.since is None else member.since.isoformat()
    return {"id": str(member.id), "nick": member.nick, "status": _content.as_json(member.status), "since": since}
