"""The last contacts of one topic's members. All times are Unix times by the keeper's clock."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from dataclasses import dataclass, replace

#: How many members of one topic are remembered.
MAX_MEMBERS = 10_000

HOUR = 3600
#: For how many hours the stored messages are counted, the present one included.
HOURS = 24

#: A time that lies further in the future, in seconds, was noted by a wrong clock and proves nothing.
CLOCK_TOLERANCE = 60


@dataclass
class Contact:
    first_seen: int
    last_seen: int
    last_message: int | None = None
    session: int | None = None
    """That of its last message. Each run of a program has another."""
    has_connected: bool = False
    has_returned: bool = False
    nick: str = ""

    def came_once(self) -> bool:
        """A device that has stayed connected for long is no job, although it has never had to return."""
        return not self.has_returned and self.last_seen - self.first_seen < HOUR


@dataclass(frozen=True)
class Row:
    """A member as the operator sees it."""

    id: str
    name: str | None
    nick: str | None
    connected: bool
    last_seen: int | None
    last_message: int | None
    came_once: bool

    def is_silent(self, since: float, now: float) -> bool:
        if self.connected:
            return False
        return self.last_seen is None or not since <= self.last_seen <= now + CLOCK_TOLERANCE


@dataclass(frozen=True)
class Members:
    """A topic's rows, and which of them can raise the alarm."""

    rows: list[Row]
    expected: frozenset[str] | None = None
    """The ids in the operator's list, if there is one."""
    problem: str | None = None
    """Why a silent device may be missing from the rows. The text may quote paths."""

    def silent(self, since: float, now: float) -> list[Row]:
        watched = [row for row in self.rows if self.expected is None or row.id in self.expected]
        return [row for row in watched if row.is_silent(since, now)]


class Table:
    """Any thread may use it."""

    def __init__(
        self,
        contacts: Mapping[str, Contact],
        stored: Mapping[int, int],
        cursor: int | None = None,
        token: str | None = None,
    ) -> None:
        self._lock = threading.Lock()
        self._contacts = dict(contacts)
        #: The number of stored messages, by the hour since the epoch.
        self._stored = dict(stored)
        self._connected: set[str] = set()
        #: The ids that were listed at the last call of :meth:`rows`. A full table drops them last.
        self._listed: frozenset[str] = frozenset()
        #: Grows with each contact and each count of messages, but not while members only stay connected.
        self.changes = 0
        #: Grows with each new member, and with each member's first message.
        self.firsts = 0
        #: The authors of the log's messages up to this cursor have been noted. A file of 0.1.10 does not say that.
        self.cursor = cursor
        #: A random text that the log has too, if this table has followed that log. A file of 0.1.12 has none.
        self.token = token

    def add_earlier(self, earlier: Table) -> None:
        """Takes over the table of the keeper's earlier runs, which no other thread may use."""
        with self._lock:
            self.token = earlier.token or self.token
            for hour, count in earlier._stored.items():
                self._stored[hour] = self._stored.get(hour, 0) + count

            for member, old in earlier._contacts.items():
                contact = self._contacts.setdefault(member, old)
                if contact is not old:
                    contact.first_seen = old.first_seen
                    contact.last_seen = max(contact.last_seen, old.last_seen)
                    contact.last_message = contact.last_message or old.last_message
                    contact.nick = contact.nick or old.nick
                    contact.has_returned = True

    def add_authors(self, authors: Mapping[str, Contact]) -> None:
        """Takes over what the log shows of the messages that an earlier run has stored."""
        with self._lock:
            for author, found in authors.items():
                contact = self._contacts.get(author)
                if contact is None:
                    self._contacts[author] = found
                elif (found.last_message or 0) > (contact.last_message or 0):
                    contact.has_returned |= contact.session not in (None, found.session)
                    contact.session = found.session
                    contact.last_message = found.last_message
                    contact.last_seen = max(contact.last_seen, found.last_seen)
                else:
                    continue
                self.changes += 1

    def note_neighbor(self, member: str, is_connected: bool, now: int) -> None:
        with self._lock:
            contact = self._see(member, now, now)
            if not is_connected:
                self._connected.discard(member)
            elif member not in self._connected:
                self._connected.add(member)
                contact.has_returned |= contact.has_connected
                contact.has_connected = True

    def note_nick(self, member: str, nick: str, now: int) -> None:
        with self._lock:
            self._see(member, now, now).nick = nick

    def note_message(self, author: str, session: int | None, sent_at: int, now: int) -> None:
        """An old message that another keeper hands over does not show that its author is still alive."""
        with self._lock:
            contact = self._see(author, min(sent_at, now), now)
            contact.has_returned |= contact.session not in (None, session)
            contact.session = session
            if contact.last_message is None:
                self.firsts += 1
            contact.last_message = now

    def count_stored(self, messages: int, now: int) -> None:
        with self._lock:
            self.changes += 1
            hour = now // HOUR
            if hour not in self._stored:
                self._stored = {other: count for other, count in self._stored.items() if abs(hour - other) < HOURS}
            self._stored[hour] = self._stored.get(hour, 0) + messages

    def stored_by_hour(self, now: int) -> dict[int, int]:
        """The last :data:`HOURS` hours, the oldest first."""
        present = now // HOUR
        with self._lock:
            return {hour: self._stored.get(hour, 0) for hour in range(present - HOURS + 1, present + 1)}

    def connected(self) -> set[str]:
        with self._lock:
            return set(self._connected)

    def contacts(self, now: int) -> dict[str, Contact]:
        """A copy, in which the connected members were seen just now."""
        with self._lock:
            for member in self._connected:
                self._contacts[member].last_seen = now
            self._trim()
            return {member: replace(contact) for member, contact in self._contacts.items()}

    def rows(self, listed: Mapping[str, str | None], now: int) -> list[Row]:
        """The longest absent first. ``listed`` has the expected keys and those on the access list, with their names."""
        self._listed = frozenset(listed)
        connected = self.connected()
        contacts = self.contacts(now)
        rows = [Row(key, name, None, False, None, None, False) for key, name in listed.items() if key not in contacts]
        for member, contact in contacts.items():
            row = Row(
                id=member,
                name=listed.get(member),
                nick=contact.nick or None,
                connected=member in connected,
                last_seen=contact.last_seen,
                last_message=contact.last_message,
                came_once=contact.came_once() and member not in listed,
            )
            rows.append(row)
        return sorted(rows, key=lambda row: (row.connected, row.last_seen or 0, row.id))

    def _see(self, member: str, at: int, now: int) -> Contact:
        self.changes += 1

        # Trimming sorts the table, so it is not done for each new id.
        if len(self._contacts) >= 2 * MAX_MEMBERS:
            self._trim()

        if member not in self._contacts:
            self.firsts += 1
        contact = self._contacts.setdefault(member, Contact(first_seen=at, last_seen=at))
        if at > contact.last_seen or contact.last_seen > now + CLOCK_TOLERANCE:
            contact.last_seen = at
        return contact

    def _trim(self) -> None:
        excess = len(self._contacts) - MAX_MEMBERS
        if excess <= 0:
            return

        # Many members share a second. The id decides between them, since a set's order differs in each process, and a
        # keeper that restarts after a crash must drop the same members from its file as it had dropped from its table.
        def priority(member: str) -> tuple[bool, bool, int, str]:
            contact = self._contacts[member]
            return member in self._listed, not contact.came_once(), contact.last_seen, member

        for member in sorted(self._contacts.keys() - self._connected, key=priority)[:excess]:
            del self._contacts[member]
