"""Counts a log's new messages, and notes the authors of those that have not come as events.

A subscriber gets no event for a message from before the join, for one that fills a gap late, or for the node's own.
Only the log has them all, but reading a message there decrypts its whole content. So the reader skips each part of the
log that provably holds only messages which have come as events.
"""

from __future__ import annotations

import itertools
import threading
import time
from datetime import datetime
from typing import NamedTuple

import dtt
from dtt import blocking
from dtt.cli._keeper._contacts.live import Span, identify, note_message
from dtt.cli._keeper._contacts.table import Contact, Table

#: How many entries :func:`sample_authors` reads at most, and after how many bytes it stops. A keeper's start waits for it.
SAMPLE_ENTRIES = 100
SAMPLE_BYTES = 4 << 20

#: Logs begin at random cursors below 2^52, and each start skips up to 2^29. So only cursors of one log, or of its
#: copies, lie this close.
MAX_CURSOR_DISTANCE = 1 << 40


class Sample(NamedTuple):
    authors: dict[str, Contact]
    """Each as last seen when it sent its message."""
    reached: int
    """The cursor up to which the log was read."""


def sample_authors(topic: blocking.Topic, after: int) -> Sample:
    """The authors of the first messages after a cursor."""
    now = int(time.time())
    authors: dict[str, Contact] = {}
    reached = after
    size = 0
    with topic.stored_after(after) as entries:
        for entry in itertools.islice(entries, SAMPLE_ENTRIES):
            if not isinstance(entry, dtt.Received) or entry.author is None or entry.sent_at is None:
                continue

            authors[str(entry.author)] = _contact(entry.sent_at, entry.session, now)
            reached = entry.cursor or reached
            size += len(entry.content)
            if size >= SAMPLE_BYTES:
                break
    return Sample(authors, reached)


def sample_later_authors(topic: blocking.Topic, cursor: int) -> Sample:
    """Like :func:`sample_authors`, but an older copy of the log, which does not know the cursor, has no authors."""
    return sample_authors(topic, cursor) if knows_cursor(topic, cursor) else Sample({}, cursor)


def knows_cursor(topic: blocking.Topic, cursor: int) -> bool:
    with topic.stored_after(cursor) as entries:
        return not isinstance(next(entries, None), dtt.Lagged)


def all_authors(topic: blocking.Topic, after: int, last: int) -> dict[str, Contact]:
    """The authors of the messages after the first cursor, and up to the second one. That may take long."""
    now = int(time.time())
    authors: dict[str, Contact] = {}
    with topic.stored_after(after) as entries:
        for entry in entries:
            # A log that does not know the first cursor begins with earlier messages.
            if not isinstance(entry, dtt.Received) or entry.cursor is None or entry.cursor <= after:
                continue
            if entry.cursor > last:
                break
            if entry.author is not None and entry.sent_at is not None:
                authors[str(entry.author)] = _contact(entry.sent_at, entry.session, now)
    return authors


def _contact(sent_at: datetime, session: int | None, now: int) -> Contact:
    seen = min(int(sent_at.timestamp()), now)
    return Contact(seen, seen, seen, session)


def has_messages_between(topic: blocking.Topic, after: int, last: int) -> bool:
    """Whether the log has a message after the first cursor, and up to the second one."""
    with topic.stored_after(after) as entries:
        cursor = next((entry.cursor for entry in entries if isinstance(entry, dtt.Received)), None)
    return cursor is not None and cursor <= last


def is_of_this_log(topic: blocking.Topic, cursor: int) -> bool:
    """Also true for a cursor from a later state of the log, whose backup this file is, and for one from a copy."""
    return cursor != 0 and abs(cursor - topic.cursor_before(0)) < MAX_CURSOR_DISTANCE


class LogReader:
    """Begins at the log's present end. Unlike a subscriber with a cursor, it reads only during a call."""

    def __init__(self, topic: blocking.Topic, own_id: dtt.NodeId, table: Table) -> None:
        self._topic = topic
        self._own_id = own_id
        self._table = table
        self._cursor = topic.cursor_before(0)
        table.cursor = self._cursor
        #: The cursor after which the table may lack authors of an earlier run, if it may.
        self._forgotten_after: int | None = None
        #: Whether the cursor is that of a span's last message. Otherwise the reader may have overtaken the events, and
        #: the next span may begin before the cursor.
        self._is_at_end_of_span = False

        #: Guards the two fields below.
        self._lock = threading.Lock()
        #: How many messages of the span that is being read have not been counted yet, at least.
        self._uncounted = 0
        self._is_closed = False

    def recover_after(self, cursor: int) -> None:
        """Lets the first :meth:`advance` add the authors of an earlier run that follow this cursor."""
        self._forgotten_after = cursor
        # If the keeper ends before that, its next start has to read this part again.
        self._table.cursor = cursor

    def add_authors(self, authors: dict[str, Contact]) -> None:
        """Notes the authors of an earlier run's messages."""
        self._table.add_authors({author: contact for author, contact in authors.items() if author != str(self._own_id)})

    def advance(self, span: Span) -> None:
        """Goes on to the span's last message. If the span is empty, it goes on to the end of the log."""
        with self._lock:
            span.is_taken = True
            self._uncounted = span.count
        try:
            if self._forgotten_after is not None:
                self.add_authors(all_authors(self._topic, self._forgotten_after, self._cursor))
                self._forgotten_after = None
            self._pass(span)
            self._table.cursor = self._cursor
        finally:
            with self._lock:
                self._uncounted = 0

    def close(self, last: Span) -> None:
        """Ends the counting. If a slow disk holds the reading up, the messages that have come as events still count."""
        with self._lock:
            unread = max(self._uncounted, 0) + (0 if last.is_taken else last.count)
            if unread and not self._is_closed:
                self._table.count_stored(unread, int(time.time()))
            self._is_closed = True

    def _count(self, messages: int) -> None:
        with self._lock:
            self._uncounted -= messages
            if not self._is_closed:
                self._table.count_stored(messages, int(time.time()))

    def _pass(self, span: Span) -> None:
        if span.count and self._is_at_end_of_span and self._skip(span, span.count):
            return

        has_more = self._read_until(span, span.first) and span.count > 1
        if has_more and not self._skip(span, span.count - 1):
            self._read_until(span, span.last)

    def _read_until(self, span: Span, wanted: object) -> bool:
        """Returns whether it has found the wanted message. It never reads beyond the span's last message."""
        with self._topic.stored_after(self._cursor) as entries:
            for entry in entries:
                if not isinstance(entry, dtt.Received) or entry.cursor is None:
                    continue
                if entry.cursor <= self._cursor:
                    # A log that no longer knows the cursor begins anew, with messages that were counted before.
                    self._cursor = self._topic.cursor_before(0)
                    self._is_at_end_of_span = False
                    return False

                self._cursor = entry.cursor
                self._is_at_end_of_span = identify(entry) == span.last
                self._count(1)
                session = (entry.author, entry.session)
                if session not in span.sessions and entry.author != self._own_id:
                    note_message(self._table, session, entry.sent_at)
                if identify(entry) in (wanted, span.last):
                    return identify(entry) == wanted
        return False

    def _skip(self, span: Span, rest: int) -> bool:
        """Skips the span's ``rest`` last messages, if the last one's cursor leaves no room for any other message."""
        expected = self._cursor + rest
        with self._topic.stored_after(expected - 1) as entries:
            entry = next(entries, None)
        if not isinstance(entry, dtt.Received) or (entry.cursor, identify(entry)) != (expected, span.last):
            return False

        self._cursor = expected
        self._is_at_end_of_span = True
        self._count(rest)
        return True
