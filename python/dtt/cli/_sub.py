"""``dtt sub``."""

from __future__ import annotations

import argparse
import time

import dtt
from dtt import blocking
from dtt.cli import MISSING, NOBODY, Failed, _content, _options, _session


def run(options: argparse.Namespace) -> int:
    """Prints messages until there are enough, the time is over, or a signal comes."""
    _session.exit_on_signals()
    count, is_complete = 0, True
    with _session.topic(options, log=options.log, history=options.history) as topic:
        events, last = _events(topic, options), time.monotonic()
        while options.count is None or count < options.count:
            event = _next(events)
            if isinstance(event, dtt.Received):
                _show(event, options)
                count, last = count + 1, time.monotonic()
            elif isinstance(event, dtt.Missed | dtt.Lagged):
                _show_loss(event, options)
                is_complete = False
            elif options.wait is not None and time.monotonic() - last >= options.wait:
                raise Failed(NOBODY, f"no message came within {options.wait:g} s (--wait)")
    return 0 if is_complete else MISSING


def _events(topic: blocking.Topic, options: argparse.Namespace) -> dtt.Events:
    # Other events must not restart the time of --wait, so the caller keeps it, and looks at it this often.
    timeout = None if options.wait is None else 0.1
    if _session.has_log(topic):
        after = topic.cursor_before(options.history or 0) if options.after is None else options.after
        return topic.events(timeout, after=after)
    if options.after is not None:
        raise dtt.InvalidArgumentError("--after: a cursor is a place in a log, so --log is needed as well")
    return topic.events(timeout)


def _next(events: dtt.Events) -> dtt.Event | None:
    try:
        return next(events)
    except dtt.TimeoutError:
        return None
    except StopIteration:
        raise dtt.ClosedError("the topic is closed") from None


def _show(message: dtt.Received, options: argparse.Namespace) -> None:
    if options.json:
        _content.write_json(_content.event_as_json(message))
    else:
        _content.write(message.content if options.raw else message.content + b"\n")


def _show_loss(event: dtt.Missed | dtt.Lagged, options: argparse.Namespace) -> None:
    if isinstance(event, dtt.Missed):
        _options.tell(f"messages of {event.author.short()} are missing: {event.count}")
    else:
        _options.tell("messages are missing, since the output is read too slowly; --log prevents that")
    if options.json:
        _content.write_json(_content.event_as_json(event))
