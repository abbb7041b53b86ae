"""``dtt request``."""

from __future__ import annotations

import argparse
import random

import dtt
from dtt import blocking
from dtt.cli import NO_ANSWER, NOBODY, REFUSED, Failed, _content, _session
from dtt.cli._peek import printable


def run(options: argparse.Namespace) -> int:
    """Asks one member, and prints its answer."""
    _content.check_input(options)
    _session.exit_on_signals()
    with _session.topic(options) as topic:
        content = _content.whole(options, topic.max_message_size)
        _session.wait_for_neighbor(topic, options.wait)
        _content.write(_ask(topic, content, options))
    return 0


def _ask(topic: blocking.Topic, content: bytes, options: argparse.Namespace) -> bytes:
    """Goes on to another member only after errors which say that no handler has seen the request."""
    why = "no such member is there"
    for _ in _session.attempts(options.wait):
        for member in _candidates(topic, options.to):
            try:
                return topic.request(member, content, options.timeout)
            except (dtt.UnsupportedError, dtt.BusyError, dtt.NotAMemberError) as error:
                why = str(error)
            except dtt.RefusedError as error:
                raise Failed(REFUSED, f"{member.short()}: {printable(str(error))}") from None
            except (dtt.TimeoutError, dtt.LostError) as error:
                raise Failed(NO_ANSWER, f"no answer from {member.short()}, which may have acted: {error}") from None
    raise Failed(NOBODY, f"nobody took the request within {options.wait:g} s (--wait): {why}")


def _candidates(topic: blocking.Topic, to: str | None) -> list[dtt.NodeId]:
    """In random order, so that several members share the load."""
    wanted = _as_id(to)
    if wanted is not None:
        # A nick that looks like the id does not count: anyone can take it.
        is_there = wanted in topic.neighbors or any(member.id == wanted for member in topic.members())
        return [wanted] if is_there else []
    found = [member.id for member in topic.members() if to is None or member.nick == to]
    return random.sample(found, len(found))


def _as_id(text: str | None) -> dtt.NodeId | None:
    try:
        return None if text is None else dtt.NodeId(text)
    except ValueError:
        return None
