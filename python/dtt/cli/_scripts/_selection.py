"""Which messages ``dtt sub`` prints, by their time and their position in the log."""

from __future__ import annotations

import argparse
import dataclasses
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import dtt
from dtt import blocking
from dtt._checks import seconds
from dtt.cli._shared import _history, _since

#: Members offer a history by measured ages. Asking for this much more covers an author's clock in any wrong time zone.
CLOCK_MARGIN = timedelta(days=1)
#: The limits of ``delivery.history_age`` and ``delivery.history``.
MAX_AGE = timedelta(days=365)
MAX_COUNT = 2**32 - 1


def history_since(since: datetime) -> int | timedelta:
    """The history that a node without a log needs for ``--since``."""
    age = max(datetime.now(UTC) - since, timedelta(0)) + CLOCK_MARGIN
    return age if age <= MAX_AGE else MAX_COUNT


def wanted(options: argparse.Namespace, delivery: dtt.DeliveryConfig) -> tuple[int | None, datetime | None]:
    """The count and the start of the history. A flag replaces both options."""
    if options.since is not None or options.history is not None:
        return options.history, options.since

    age = seconds("delivery.history_age", delivery.history_age)
    return delivery.history or None, _since.ago(age) if age else None


def cursor_before(topic: blocking.Topic, since: datetime) -> int:
    """Skips the old messages with which the log begins, and the gaps that trimming has left among them."""
    at_join = _history.start(topic, 0)
    cursor = 0

    with topic.stored_after(0) as events:
        for event in events:
            if not isinstance(event, dtt.Received) or event.cursor is None:
                continue
            if event.cursor > at_join or _is_since(event, since):
                break
            cursor = event.cursor
    return cursor


def newest_at_join(topic: blocking.Topic, count: int) -> tuple[int, int | None]:
    """A cursor before the log's last ``count`` messages, and that of the first one if older gaps may precede it.
    Counting from the join makes it independent of how much the log has fetched meanwhile."""
    at_join = _history.start(topic, 0)
    first = _page_start(topic, at_join + 1, count) if count else None
    if first is None:
        return _history.start(topic, count), None

    previous = _page_start(topic, first, 1)
    return (0, None) if previous is None else (previous, first)


def _page_start(topic: blocking.Topic, before: int, count: int) -> int | None:
    # Topic.stored_before would load the whole page.
    with dtt.Events(topic._native.stored_before(before, count)) as page:
        return next((event.cursor for event in page if isinstance(event, dtt.Received)), None)


def _is_since(message: dtt.Received, since: datetime) -> bool:
    return message.sent_at is None or message.sent_at >= since


@dataclasses.dataclass(frozen=True)
class Omitted:
    """Stands for a message that is not printed."""

    message: dtt.Received


@dataclasses.dataclass(frozen=True)
class Selection:
    """The messages that were sent from ``since`` on. With ``first_cursor``, also all from there on, and all new ones."""

    since: datetime | None = None
    first_cursor: float | None = None

    def includes(self, message: dtt.Received) -> bool:
        if self.since is not None and _is_since(message, self.since):
            return True
        if self.first_cursor is None:
            return self.since is None
        return not message.replayed or (message.cursor or 0) >= self.first_cursor

    def apply(self, events: Iterator[dtt.Event | None]) -> Iterator[dtt.Event | Omitted | None]:
        """Leaves out the other messages, and the gaps among them. None stands for a pause."""
        if self.since is not None:
            return self._by_time(events)
        return self._by_cursor(events, self.first_cursor) if self.first_cursor else events

    def _by_cursor(self, events: Iterator[dtt.Event | None], first: float) -> Iterator[dtt.Event | Omitted | None]:
        for event in events:
            if isinstance(event, dtt.Received):
                yield event if self.includes(event) else Omitted(event)
                if (event.cursor or 0) >= first:
                    break
            elif not isinstance(event, dtt.Missed):
                yield event
        yield from events

    def _by_time(self, events: Iterator[dtt.Event | None]) -> Iterator[dtt.Event | Omitted | None]:
        """A gap has no time, but it is too old if its author's next message is."""
        gaps: dict[dtt.NodeId | None, list[dtt.Missed]] = {}

        for event in events:
            if isinstance(event, dtt.Missed):
                gaps.setdefault(event.author, []).append(event)
                continue

            if isinstance(event, dtt.Received) and not self.includes(event):
                if not event.late:
                    gaps.pop(event.author, None)
                yield Omitted(event)
                continue

            if event is None or isinstance(event, dtt.Received | dtt.HistoryEnd):
                for of_author in gaps.values():
                    yield from of_author
                gaps.clear()
            yield event
