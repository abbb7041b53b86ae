"""``dtt members``."""

from __future__ import annotations

import argparse
import time

import dtt
from dtt.cli import NOBODY, Failed, _content, _session
from dtt.cli._peek import printable

#: How long members may take to say who they are, in seconds. Those with an older version of dtt never do.
SAYS = 10


def run(options: argparse.Namespace) -> int:
    """Lists the other members."""
    _session.exit_on_signals()
    with _session.topic(options) as topic:
        _session.wait_for_neighbor(topic, options.wait)
        members = _members(topic, options.wait)
    if not members:
        raise Failed(NOBODY, f"nobody is there after {options.wait:g} s (--wait)")
    for member in sorted(members, key=lambda member: (member.nick, member.id)):
        if options.json:
            _content.write_json(_as_json(member))
        else:
            print(
                member.id,
                printable(member.nick),
                printable(member.status.decode(errors="replace")),
                sep="\t",
                flush=True,
            )
    return 0


def _members(topic: _session.Topic, wait: float) -> list[dtt.Member]:
    """On a slow machine the first list may lack a neighbor or its nick, and a script has no second look."""
    members: list[dtt.Member] = []
    deadline = time.monotonic() + SAYS
    for _ in _session.attempts(wait):
        members = topic.members()
        known = {member.id for member in members if member.since is not None}
        if members and (time.monotonic() > deadline or known >= topic.neighbors | {member.id for member in members}):
            break
    return members


def _as_json(member: dtt.Member) -> dict[str, object]:
    since = None if member.since is None else member.since.isoformat()
    return {"id": str(member.id), "nick": member.nick, "status": _content.as_json(member.status), "since": since}
