"""Fills a topic's table of contacts from what the keeper learns anyway. It asks no member anything."""

from __future__ import annotations

import contextlib
import threading
import time
from pathlib import Path

import dtt
from dtt import blocking
from dtt.cli._keeper._contacts import follower, saving, stored
from dtt.cli._keeper._contacts.expected import FOLDER, Devices, Expected
from dtt.cli._keeper._contacts.live import Listener, Span
from dtt.cli._keeper._contacts.table import MAX_MEMBERS, Members, Table
from dtt.cli._shared import _files

#: How often the log is read while messages come as events, in seconds. Each time decrypts a message, and may flush.
READ_INTERVAL = 5

#: How often the log is read while its size stays the same, in seconds. A full log may trim as much as it stores.
IDLE_READ_INTERVAL = 60

#: How long a keeper that stops waits for the log's last messages, in seconds. The disk may hang.
STOP_WAIT = 2


class Recorder:
    """Has to be made right after the join, since it takes what the log already holds for the work of earlier runs."""

    def __init__(self, topic: blocking.Topic, own_id: dtt.NodeId, folder: Path, has_run_before: bool = False) -> None:
        self.topic = topic
        self._own_id = own_id
        self._folder = folder
        new_token = follower.new_token()
        self.table = Table({}, {}, token=new_token)

        self._log = stored.LogReader(topic, own_id, self.table)
        self._reading: threading.Thread | None = None
        self._read_at = time.monotonic()
        #: The log's size before the last reading, if that reading went on to the log's end.
        self._read_size: int | None = None

        self._saver = saving.Saver(folder / saving.FOLDER / str(topic.id)[:16], self.table, has_run_before)
        saved_members = set(self.table.contacts(int(time.time())))
        self._listener = Listener(topic, self.table)

        saved_cursor = self._saver.loaded_cursor
        has_saved_token = self.table.token != new_token
        own_name = follower.name(own_id, self.table.token)
        last_follower = None
        # The health check reports a closed topic and a failing log.
        with contextlib.suppress(dtt.DttError, OSError):
            last_follower = follower.read(topic)

        # A full table has dropped members on purpose.
        if has_run_before and saved_cursor is not None and len(saved_members) < MAX_MEMBERS:
            has_followed = last_follower == own_name if has_saved_token and last_follower is not None else None
            with contextlib.suppress(dtt.DttError, OSError):
                self._add_forgotten(saved_members | {str(own_id)}, saved_cursor, has_followed)
        # After a crash, the next start can add the authors of this run only if the file has a cursor.
        if self._saver.is_loaded and (saved_cursor != self.table.cursor or last_follower != own_name):
            self._saver.save()
        # The file comes first, since it has what the comparison has found.
        if self._saver.is_saved() and last_follower != own_name:
            with contextlib.suppress(dtt.DttError, OSError):
                follower.write(topic, own_name)

    def members(self, ticket_name: str, expected: Expected, now: int) -> Members:
        """The members, without this keeper and without removed keys."""
        self._listener.refresh()
        listed: Devices = {}
        omitted = {str(self._own_id)}
        # Only a managed topic has an access list.
        with contextlib.suppress(dtt.DttError):
            access = self.topic.access()
            listed = {str(key): access.names.get(key) for key in access.members}
            omitted.update(map(str, access.removed))

        for key, name in (expected.devices or {}).items():
            listed[key] = name or listed.get(key)

        problem = "; ".join(expected.problems) or None
        # Either list also names the devices whose contacts are lost.
        if problem is None and not listed and (loss := self._saver.loss()) is not None:
            problem = f"{loss}, or list the expected devices in {_files.shown(self._folder / FOLDER / ticket_name)}"

        rows = [row for row in self.table.rows(listed, now) if row.id not in omitted]
        return Members(rows, None if expected.devices is None else frozenset(expected.devices), problem)

    def read_log_if_due(self, stored_bytes: int) -> None:
        """Takes the log's present size, and returns at once."""
        waited = time.monotonic() - self._read_at
        if self._listener.has_messages():
            is_due = waited >= READ_INTERVAL
        else:
            is_due = stored_bytes != self._read_size or waited >= IDLE_READ_INTERVAL

        is_reading = self._reading is not None and self._reading.is_alive()
        if is_due and not is_reading:
            span = self._listener.take_span()
            self._read_at = time.monotonic()
            self._read_size = None if span.count else stored_bytes
            self._start_reading(span)

    def save_if_due(self) -> None:
        self._saver.save_if_due()

    def close(self) -> None:
        """Comes before the topic closes, so that its last messages can still be read."""
        self._listener.close()
        last = self._listener.take_span()
        self._start_reading(last, Span()).join(STOP_WAIT)
        self._log.close(last)
        # If this empty log has messages at the next start, no crash explains them, so a backup has replaced the log.
        if self.table.cursor == 0:
            self.table.cursor = saving.UNKNOWN_CURSOR
        self._saver.save()

    def _add_forgotten(self, known: set[str], saved_cursor: int, has_followed: bool | None) -> None:
        """Compares the saved contacts with the ends of the log, since reading all of it would take too long.

        A crash loses the times of its last minute, whose messages follow the saved cursor. If that minute has more
        messages than the start reads, a thread reads them later. An unknown author before the saved cursor is one whom
        the operator has deleted.

        But another log may have replaced the one that the cursor comes from. An unknown author at the oldest end then
        shows that the contacts do not cover this log. If that log has messages between its sampled ends, nothing shows
        that the contacts have their authors.

        ``has_followed`` says whether these contacts were the last to follow this log. It is None if the file or the log
        does not tell, as after 0.1.12.
        """
        end = self.topic.cursor_before(0)
        before_newest = self.topic.cursor_before(stored.SAMPLE_ENTRIES)
        if self._covers_log_up_to(saved_cursor, has_followed):
            newest = stored.sample_later_authors(self.topic, max(saved_cursor, before_newest))
            authors = newest.authors
            if self._has_messages_in((saved_cursor, before_newest), (newest.reached, end)):
                self._log.recover_after(saved_cursor)
        else:
            oldest = stored.sample_authors(self.topic, 0)
            newest = stored.sample_authors(self.topic, before_newest)
            authors = oldest.authors | newest.authors
            # If the log was empty at the last save, a crash explains the newest authors.
            explained = known | set(newest.authors) if saved_cursor == 0 else known
            has_unread = self._has_messages_in((oldest.reached, before_newest), (newest.reached, end))
            # A new keeper that is killed in its first minute may have stored many messages.
            is_other_log = saved_cursor != 0 or has_followed is False
            if (is_other_log and has_unread) or oldest.authors.keys() - explained:
                self._saver.note_loss()
            elif has_unread:
                self._log.recover_after(saved_cursor)

        self._log.add_authors(authors)

    def _covers_log_up_to(self, saved_cursor: int, has_followed: bool | None) -> bool:
        if saved_cursor == 0:
            return has_followed is True
        if not stored.is_of_this_log(self.topic, saved_cursor):
            return False
        # An older backup of this keeper does not know the cursor either, but has no author that is news.
        return has_followed is not False or stored.knows_cursor(self.topic, saved_cursor)

    def _has_messages_in(self, *parts: tuple[int, int]) -> bool:
        return any(after < last and stored.has_messages_between(self.topic, after, last) for after, last in parts)

    def _start_reading(self, *spans: Span) -> threading.Thread:
        """Reads in a thread, so that a disk which hangs does not stop the keeper's main loop."""
        earlier = self._reading

        def read() -> None:
            if earlier is not None:
                earlier.join()
            # The health check reports a closed topic and a failing log.
            with contextlib.suppress(dtt.DttError, OSError):
                for span in spans:
                    self._log.advance(span)

        thread = threading.Thread(target=read, name="dtt-contacts-log", daemon=True)
        thread.start()
        self._reading = thread
        return thread
