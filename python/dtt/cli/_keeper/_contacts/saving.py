"""Loads and saves one topic's contacts, and remembers whether some were lost."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path

from dtt.cli._keeper._contacts import file
from dtt.cli._keeper._contacts.table import Contact, Table
from dtt.cli._shared import _files, _notices, _system

#: The subfolder of a keeper's folder that has a file for each topic.
FOLDER = "members"

#: How often changed times are saved, in seconds. A new member and a member's first message do not wait for that.
SAVE_INTERVAL = 60

#: How often the table is saved while members only stay connected, in seconds. An idle keeper lets its disk rest.
IDLE_SAVE_INTERVAL = 3600

#: A large file is rewritten only as often as this many bytes a second allow, since a keeper's disk may be a memory card.
REWRITE_RATE = 500

#: Between two rewrites, each save appends the new members and at most this many changed ones.
MAX_UPDATES = 100

#: A cursor that belongs to no log.
UNKNOWN_CURSOR = (1 << 63) - 1


class Saver:
    def __init__(self, path: Path, table: Table, has_run_before: bool) -> None:
        """``has_run_before`` says that a missing file is a loss."""
        self._path = path
        self._table = table
        self._has_run_before = has_run_before
        #: An empty file that keeps a loss known across restarts, until the operator deletes it.
        self._marker = path.with_suffix(".lost")
        self._is_marker_due = False

        #: The file's content as of the last rewrite. None if the file is missing, or a write has failed.
        self._saved: bytes | None = None
        self._saved_changes = 0
        self._saved_firsts = 0
        self._saved_members: dict[str, Contact] = {}
        self._appended_bytes = 0
        self._rewritten_at = self._tried_at = time.monotonic()

        self._has_warned = False
        self.is_loaded = False
        #: How far the file covered its log when it was loaded.
        self.loaded_cursor: int | None = None
        try:
            self._load()
        except OSError as error:
            _notices.tell(f"the list of members in {_files.shown(path)} cannot be read: {error.strerror}")

        # Without a file, a crash in the first minute would look like a loss.
        if self.is_loaded and self._saved is None:
            self.save()

    def loss(self) -> str | None:
        """Why the table may lack members, if it may."""
        if not self.is_loaded:
            return f"the list of members in {_files.shown(self._path)} cannot be read; repair the file"
        if self._is_marker_due or os.path.lexists(self._marker):
            remedy = f"delete {_files.shown(self._marker)} once all devices have reported"
            return f"this keeper has lost its earlier contacts, so it may not know a silent device; {remedy}"
        return None

    def note_loss(self) -> None:
        """The loss outlasts a restart from the next save on."""
        self._is_marker_due = True

    def save_if_due(self) -> None:
        now = time.monotonic()
        has_news = self._saved is None or self._table.changes != self._saved_changes
        age = now - self._rewritten_at
        if now - self._tried_at >= SAVE_INTERVAL and (has_news or age >= IDLE_SAVE_INTERVAL):
            size = len(self._saved or b"")
            is_affordable = age >= min(size / REWRITE_RATE, IDLE_SAVE_INTERVAL)
            self.save(is_whole=is_affordable or self._appended_bytes >= size)
        elif self._saved is not None and self._table.firsts != self._saved_firsts:
            self._attempt(self._append_firsts)

    def save(self, is_whole: bool = True) -> None:
        self._tried_at = time.monotonic()
        self._attempt(self._rewrite if is_whole else self._append_changes)

    def is_saved(self) -> bool:
        """Whether the last write has succeeded."""
        return self._saved is not None

    def _attempt(self, write: Callable[[], None]) -> None:
        try:
            write()
        except OSError as error:
            if not self._has_warned:
                _notices.tell(f"the list of members cannot be saved in {_files.shown(self._path)}: {error.strerror}")
            self._has_warned = True
            self._saved = None
        else:
            self._has_warned = False

    def _load(self) -> None:
        content = None
        try:
            content = _system.read(str(self._path), file.MAX_BYTES)
        except FileNotFoundError:
            self._is_marker_due = self._has_run_before
        except ValueError as error:
            _notices.tell(f"the list of members in {_files.shown(self._path)} is ignored: {error}")
            self._is_marker_due = True

        earlier, damaged = file.decode(content or b"")
        if damaged:
            _notices.tell(f"damaged lines in the list of members {_files.shown(self._path)} are ignored: {damaged}")
            self._is_marker_due = True

        self._saved_members = earlier.contacts(int(time.time()))
        self._table.add_earlier(earlier)
        is_intact = content is not None and not damaged
        self.loaded_cursor = earlier.cursor if is_intact else UNKNOWN_CURSOR
        # Lines cannot be appended to a file that an editor has saved in another encoding.
        is_plain = content is not None and content.isascii()
        self._saved = content if is_plain and not damaged else None
        self.is_loaded = True

    def _rewrite(self) -> None:
        # A file that could not be read at the start may be intact, and must not lose its members.
        if not self.is_loaded:
            self._load()

        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        # The marker comes first, since the new file looks complete.
        if self._is_marker_due:
            _files.write_new(self._marker, b"", 0o600)
            self._is_marker_due = False

        now = int(time.time())
        changes = self._table.changes
        firsts = self._table.firsts
        members = self._table.contacts(now)
        content = file.encode(self._table, now)
        if content != self._saved or self._appended_bytes:
            _files.replace(self._path, content, 0o600)

        self._saved = content
        self._saved_changes = changes
        self._saved_firsts = firsts
        self._saved_members = members
        self._appended_bytes = 0
        self._rewritten_at = time.monotonic()

    def _append_changes(self) -> None:
        """After a crash, an outdated time can only cause a false alarm. A forgotten device would cause none at all."""
        now = int(time.time())
        changes = self._table.changes
        firsts = self._table.firsts
        cursor = self._table.cursor
        contacts = self._table.contacts(now)
        saved = self._saved_members
        new = self._unsaved_firsts(contacts)
        changed = [member for member in contacts if member not in new and contacts[member] != saved[member]]
        changed.sort(key=lambda member: saved[member].last_seen)
        appended = new | {member: contacts[member] for member in changed[:MAX_UPDATES]}

        self._append(appended, self._table.stored_by_hour(now), cursor, now)
        self._saved_firsts = firsts
        if len(changed) <= MAX_UPDATES:
            self._saved_changes = changes

    def _append_firsts(self) -> None:
        now = int(time.time())
        firsts = self._table.firsts
        if new := self._unsaved_firsts(self._table.contacts(now)):
            self._append(new, {}, None, now)
        self._saved_firsts = firsts

    def _unsaved_firsts(self, contacts: dict[str, Contact]) -> dict[str, Contact]:
        """The members that the file lacks, or wrongly lists without a message."""

        def is_first(member: str, contact: Contact) -> bool:
            saved = self._saved_members.get(member)
            return saved is None or (saved.last_message is None and contact.last_message is not None)

        return {member: contact for member, contact in contacts.items() if is_first(member, contact)}

    def _append(self, contacts: dict[str, Contact], stored: dict[int, int], cursor: int | None, now: int) -> None:
        # An editor may have left the last line without its end.
        content = b"\n" + file.encode(Table(contacts, stored, cursor), now)
        with self._path.open("r+b") as opened:
            opened.seek(0, os.SEEK_END)
            opened.write(content)
            opened.flush()
            _files.flush(opened.fileno())

        self._saved_members.update(contacts)
        self._appended_bytes += len(content)
