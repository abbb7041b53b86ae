"""``dtt request``."""

from __future__ import annotations

import argparse

import dtt
from dtt.cli import NO_ANSWER, NOBODY, REFUSED, Failed, _content, _ids, _options, _session
from dtt.cli._peek import printable

#: After these errors, no handler has acted on the request.
_NOT_HANDLED = (dtt.UnsupportedError, dtt.BusyError, dtt.NotAMemberError)

#: A longer text is no nick, so it has to be an id.
_NICK_LIMIT = 64


def run(options: argparse.Namespace) -> int:
    """Asks one member, and prints its answer."""
    _content.check_input(options)
    # A nick that looks like an id does not count: anyone can take it.
    member = _as_id(options.to)
    _session.exit_on_signals()
    with _session.topic(options) as topic:
        content = _content.whole(options, topic.max_message_size)
        _session.wait_for_neighbor(topic, options.wait)
        response = _ask(topic, member, content, options)
        if options.show_member:
            _options.tell(f"answered by {response.member}")
        _content.write(response.content)
    return 0


def _ask(
    topic: _session.Topic, member: dtt.NodeId | None, content: bytes, options: argparse.Namespace
) -> dtt.MemberResponse:
    try:
        if member is None:
            return topic.request_any(content, options.timeout, nick=options.to, wait=options.wait)
        return dtt.MemberResponse(member, _ask_member(topic, member, content, options))
    except _NOT_HANDLED as error:
        raise Failed(NOBODY, f"nobody took the request within {options.wait:g} s (--wait): {error}") from None
    except dtt.RefusedError as error:
        raise Failed(REFUSED, printable(str(error))) from None
    except (dtt.TimeoutError, dtt.LostError) as error:
        raise Failed(NO_ANSWER, f"no answer from the member, which may have acted: {error}") from None


def _ask_member(topic: _session.Topic, member: dtt.NodeId, content: bytes, options: argparse.Namespace) -> bytes:
    """Waits until this member is there and takes the request."""
    last: dtt.DttError = dtt.NotAMemberError("no such member is there")
    for _ in _session.attempts(options.wait):
        if member in topic.neighbors or any(other.id == member for other in topic.members()):
            try:
                return topic.request(member, content, options.timeout)
            except _NOT_HANDLED as error:
                last = error
    raise last


def _as_id(text: str | None) -> dtt.NodeId | None:
    if text is None:
        return None
    try:
        return _ids.named("--to", text)
    except dtt.InvalidArgumentError:
        if len(text) > _NICK_LIMIT:
            raise
        return None
