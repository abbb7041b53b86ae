"""Fills a topic's table of contacts from what the keeper learns anyway. It asks no member anything."""

from __future__ import annotations

import contextlib
import threading
import time
from datetime import datetime
from pathlib import Path

import dtt
from dtt import blocking
from dtt.cli import _files, _options, _system
from dtt.cli._contacts import file
from dtt.cli._contacts.table import Row, Table

#: The subfolder of a keeper's folder that has a file for each topic.
FOLDER = "members"

#: How often the log's new messages are read, and how often the table is saved, in seconds.
READ_INTERVAL, SAVE_INTERVAL = 1, 60

#: The pause after a batch of events, in seconds. Without it, each message would wake a thread.
EVENT_PAUSE = 0.01

#: How long a keeper that stops waits for each thread, in seconds. The disk may hang.
STOP_WAIT = 2


class Recorder:
    """Has to be made right after the join, since only a topic's first subscriber gets the earlier events."""

    def __init__(self, topic: blocking.Topic, own_id: dtt.NodeId, folder: Path) -> None:
        self.topic = topic
        self._own_id = own_id
        self._path = folder / FOLDER / str(topic.id)[:16]
        self._cursor = topic._native.cursor_at_join()
        self._events = topic.events()
        self._saved = b""
        self._saved_at = time.monotonic()
        self._has_warned = False
        self.table = self._load()

        self._stopped = threading.Event()
        tasks = (self._follow_events, self._follow_log)
        self._threads = [threading.Thread(target=task, name="dtt-contacts", daemon=True) for task in tasks]
        for thread in self._threads:
            thread.start()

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
        if time.monotonic() - self._saved_at >= SAVE_INTERVAL:
            self._save()

    def close(self) -> None:
        """Comes before the topic closes, so that its last messages can still be read."""
        self._stopped.set()
        self._events.close()
        for thread in self._threads:
            thread.join(STOP_WAIT)
        self._save()

    def _follow_events(self) -> None:
        with contextlib.suppress(dtt.DttError):
            for first in self._events:
                self._note(first)
                while (event := self._events.get_nowait()) is not None:
                    self._note(event)
                time.sleep(EVENT_PAUSE)
        self._set_neighbors(set())

    def _note(self, event: dtt.Event) -> None:
        match event:
            case dtt.Received():
                # The log has it, and also the uploads from outboxes, which a live subscriber does not get.
                pass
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

    def _follow_log(self) -> None:
        is_last = False
        while not is_last:
            is_last = self._stopped.wait(READ_INTERVAL)
            # The health check reports a closed topic and a failing log.
            with contextlib.suppress(dtt.DttError, OSError):
                self._read_log()

    def _read_log(self) -> None:
        start = self._cursor
        count = 0
        newest: dict[tuple[dtt.NodeId | None, int | None], datetime | None] = {}
        with self.topic.stored_after(start) as entries:
            for entry in entries:
                # A log that no longer knows the cursor begins anew.
                if isinstance(entry, dtt.Received) and (cursor := entry.cursor or 0) > start:
                    self._cursor = cursor
                    count += 1
                    newest[entry.author, entry.session] = entry.sent_at

        now = int(time.time())
        if count:
            self.table.count_stored(count, now)
        for (author, session), sent_at in newest.items():
            if author is not None and author != self._own_id:
                sent = now if sent_at is None else int(sent_at.timestamp())
                self.table.note_message(str(author), session, sent, now)

    def _load(self) -> Table:
        try:
            self._saved = _system.read(str(self._path), file.MAX_BYTES)
        except FileNotFoundError:
            pass
        except (OSError, ValueError) as error:
            _options.tell(f"the list of members in {_files.shown(self._path)} is ignored: {error}")

        table, damaged = file.decode(self._saved)
        if damaged:
            _options.tell(f"damaged lines in the list of members {_files.shown(self._path)} are ignored: {damaged}")
        return table

    def _save(self) -> None:
        self._saved_at = time.monotonic()
        content = file.encode(self.table, int(time.time()))
        if content == self._saved:
            return

        try:
            self._path.parent.mkdir(mode=0o700, exist_ok=True)
            _files.replace(self._path, content, 0o600)
        except OSError as error:
            if not self._has_warned:
                _options.tell(f"the list of members cannot be saved in {_files.shown(self._path)}: {error.strerror}")
            self._has_warned = True
        else:
            self._saved = content
            self._has_warned = False
