"""Fills a topic's table of contacts from what the keeper learns anyway. It asks no member anything."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterable, Iterator
from datetime import datetime
from pathlib import Path

import dtt
from dtt import blocking
from dtt.cli import _files, _options, _system
from dtt.cli._contacts import file
from dtt.cli._contacts.table import Row, Table

#: The subfolder of a keeper's folder that has a file for each topic.
FOLDER = "members"

#: How often a table with new contacts is saved, in seconds.
SAVE_INTERVAL = 60

#: How often the table is saved while members only stay connected, in seconds. An idle keeper lets its disk rest.
IDLE_SAVE_INTERVAL = 3600

#: The most events in one batch, so that the table also changes while messages arrive without a break.
MAX_BATCH = 4096

#: The pause after a batch of events, in seconds. Without it, each message would wake a thread.
EVENT_PAUSE = 0.01

#: How long a keeper that stops waits for the thread, in seconds. The disk may hang.
STOP_WAIT = 2


class Recorder:
    """Has to be made right after the join, since it does not learn of neighbors that have already left."""

    def __init__(self, topic: blocking.Topic, own_id: dtt.NodeId, folder: Path) -> None:
        self.topic = topic
        self._own_id = own_id
        self._path = folder / FOLDER / str(topic.id)[:16]
        self._cursor = topic._native.cursor_at_join()
        # Unlike a live subscriber, this one also gets the uploads from outboxes.
        self._events = topic.events(after=self._cursor)
        self._saved = b""
        self._saved_at = time.monotonic()
        self._saved_changes = 0
        self._has_warned = False
        self._is_loaded = False
        self.table = Table({}, {})
        try:
            self._load()
        except OSError as error:
            _options.tell(f"the list of members in {_files.shown(self._path)} cannot be read: {error.strerror}")

        self._thread = threading.Thread(target=self._follow, name="dtt-contacts", daemon=True)
        self._thread.start()

    def rows(self, now: int) -> list[Row]:
        """The members, without this keeper and without removed keys."""
        listed: dict[str, str | None] = {}
        omitted = {str(self._own_id)}
        # Only a managed topic has an access list.
        with contextlib.suppress(dtt.DttError):
            access = self.topic.access()
            listed = {str(key): access.names.get(key) for key in access.members}
            omitted.update(map(str, access.removed))
        return [row for row in self.table.rows(listed, now) if row.id not in omitted]

    def save_if_due(self) -> None:
        is_idle = self._is_loaded and self.table.changes == self._saved_changes
        if time.monotonic() - self._saved_at >= (IDLE_SAVE_INTERVAL if is_idle else SAVE_INTERVAL):
            self._save()

    def close(self) -> None:
        """Comes before the topic closes, so that its last messages can still be read."""
        self._events.close()
        self._thread.join(STOP_WAIT)
        self._save()

    def _follow(self) -> None:
        # The health check reports a closed topic and a failing log.
        with contextlib.suppress(dtt.DttError, OSError):
            for first in self._events:
                self._note_batch(self._batch(first))
                time.sleep(EVENT_PAUSE)

            # Closing the subscriber has dropped the messages in its queue.
            with self.topic.stored_after(self._cursor) as rest:
                self._note_batch(rest)
        self._set_neighbors(set())

    def _batch(self, first: dtt.Event) -> Iterator[dtt.Event]:
        """An event, and those that already wait behind it."""
        yield first
        for _ in range(MAX_BATCH - 1):
            if (event := self._events.get_nowait()) is None:
                return
            yield event

    def _note(self, event: dtt.Event) -> None:
        match event:
            case dtt.NeighborUp() | dtt.NeighborDown():
                self.table.note_neighbor(str(event.peer), isinstance(event, dtt.NeighborUp), int(time.time()))
            case dtt.MemberJoined() | dtt.MemberChanged():
                self.table.note_nick(str(event.member.id), event.member.nick, int(time.time()))
            case dtt.Lagged():
                self._set_neighbors(set(map(str, self.topic.neighbors)))
            case _:
                pass

    def _set_neighbors(self, neighbors: set[str]) -> None:
        for member in neighbors ^ self.table.connected():
            self.table.note_neighbor(member, member in neighbors, int(time.time()))

    def _note_batch(self, events: Iterable[dtt.Event]) -> None:
        count = 0
        newest: dict[tuple[dtt.NodeId | None, int | None], datetime | None] = {}
        for event in events:
            if not isinstance(event, dtt.Received):
                self._note(event)
            # A repaired message comes again, and a log that no longer knows the cursor begins anew.
            elif (cursor := event.cursor or 0) > self._cursor:
                self._cursor = cursor
                count += 1
                newest[event.author, event.session] = event.sent_at

        now = int(time.time())
        if count:
            self.table.count_stored(count, now)
        for (author, session), sent_at in newest.items():
            if author is not None and author != self._own_id:
                sent = now if sent_at is None else int(sent_at.timestamp())
                self.table.note_message(str(author), session, sent, now)

    def _load(self) -> None:
        try:
            self._saved = _system.read(str(self._path), file.MAX_BYTES)
        except FileNotFoundError:
            pass
        except ValueError as error:
            _options.tell(f"the list of members in {_files.shown(self._path)} is ignored: {error}")

        table, damaged = file.decode(self._saved)
        if damaged:
            _options.tell(f"damaged lines in the list of members {_files.shown(self._path)} are ignored: {damaged}")
        self.table.add_earlier(table)
        self._is_loaded = True

    def _save(self) -> None:
        self._saved_at = time.monotonic()
        changes = self.table.changes
        try:
            # A file that could not be read at the start may be intact, and must not lose its members.
            if not self._is_loaded:
                self._load()

            content = file.encode(self.table, int(time.time()))
            if content != self._saved:
                self._path.parent.mkdir(mode=0o700, exist_ok=True)
                _files.replace(self._path, content, 0o600)
        except OSError as error:
            if not self._has_warned:
                _options.tell(f"the list of members cannot be saved in {_files.shown(self._path)}: {error.strerror}")
            self._has_warned = True
        else:
            self._saved = content
            self._saved_changes = changes
            self._has_warned = False
