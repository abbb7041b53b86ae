"""Keeps a restored folder from replaying messages.

The bridge records how far it has come in a value of the topic. The other members hold that value, so it also survives
when the whole machine, with its broker, returns to a backup.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Iterable
from typing import NamedTuple

import dtt
from dtt.cli._mqtt import names
from dtt.cli._mqtt.connection import WINDOW
from dtt.cli._mqtt.message import Message, decode, encode
from dtt.cli._mqtt.site import Site
from dtt.cli._mqtt.table import FETCH_TIMEOUT

#: The least time between two records, in seconds. Every site stores a record, which costs as much as a message.
INTERVAL = 60

#: How long a message waits for its record if that time has passed already, in seconds.
DELAY = 1

#: A record covers so many authors, those with the latest messages.
MAX_AUTHORS = 64


class Position(NamedTuple):
    """A message's place among those of its author."""

    sent_at: float
    session: int
    number: int

    def covers(self, other: Position) -> bool:
        if other.session == self.session:
            return other.number <= self.number
        return other.session < self.session and other.sent_at <= self.sent_at


class Progress:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._key = f"{names.PROGRESS}{site.node.id}"
        self._notes = site.state.progress
        self._lock = threading.Lock()
        saved: dict[str, tuple[float, int, int]] = self._notes.get("positions", {})
        self._positions = {author: Position(*fields) for author, fields in saved.items()}
        self._has_news = False
        #: Whether the other members were asked for the record. Before that, a write could replace a newer record.
        self._has_asked = site.state.is_new
        self._first_log_end = site.topic.cursor_before(0)
        self._read()

    def run(self) -> None:
        while True:
            self._site.sleep(DELAY)
            if self._is_due():
                self.record()
                self._site.sleep(INTERVAL - DELAY)

    def was_handled(self, event: dtt.Received) -> bool:
        """Whether this site had published the message before its folder or its log went back in time."""
        if not self._has_asked and self._has_met_a_member(event):
            self._site.table.fetch(self._fetch_timeout())
            self._read()
            self._has_asked = True

        handled = self._notes.get("handled")
        if not handled or event.late or _author(event) not in handled:
            return False
        return Position(*handled[_author(event)]).covers(_position(event))

    def save_attempt(self, events: Iterable[dtt.Received]) -> None:
        """Notes messages that must not repeat, before they are published. A kill replays one window at most."""
        attempted = [*self._notes.get("attempted", []), *map(_identity, events)]
        self._notes.set("attempted", attempted[-WINDOW:])
        self._site.state.save_notes()

    def was_attempted(self, event: dtt.Received) -> bool:
        return _identity(event) in self._notes.get("attempted", [])

    def expect_replay(self) -> None:
        """The log may give its messages again, as when only the log was restored."""
        with self._lock:
            self._notes.set("handled", dict(self._positions))

    def note(self, events: Iterable[dtt.Received]) -> None:
        """The folder gets the positions with the next cursor, since a lost log makes that cursor useless."""
        last = {event.author: event for event in events if not event.late}
        with self._lock:
            for event in last.values():
                self._advance(_author(event), _position(event))
                self._has_news = True
            self._note_positions()

    def record(self) -> None:
        if not self._is_due():
            return

        self._read()
        with self._lock:
            self._has_news = False
            latest = self._note_positions()
            self._positions = dict(latest)
            serial = self._notes.get("serial", 0) + 1
            self._notes.set("serial", serial)

        # The folder comes first, so that only a folder that has gone back in time has a lower serial number.
        self._site.state.save_notes()
        payload = json.dumps({"serial": serial, "authors": latest}, separators=(",", ":"))
        try:
            self._site.topic.set(self._key, encode(Message(self._key, payload.encode(), retain=True)))
        except dtt.DttError as error:
            kind = "the progress is not recorded, so a restored folder would repeat messages"
            self._site.warnings.add_once(kind, str(error))

    def _note_positions(self) -> dict[str, Position]:
        latest = dict(sorted(self._positions.items(), key=lambda item: item[1])[-MAX_AUTHORS:])
        self._notes.set("positions", latest)
        return latest

    def _is_due(self) -> bool:
        return self._has_news and self._has_asked

    def _fetch_timeout(self) -> float:
        """The wait must not make new commands stale. With a short ``--max-age``, few old ones can repeat anyway."""
        max_age = self._site.settings.max_age
        return FETCH_TIMEOUT if max_age is None else min(FETCH_TIMEOUT, max_age / 2)

    def _has_met_a_member(self, event: dtt.Received) -> bool:
        return self._site.topic.is_joined or (event.cursor or 0) > self._first_log_end

    def _read(self) -> None:
        site = self._site
        value = site.topic.get(self._key)
        if value is None or value.author != site.node.id:
            return
        try:
            serial, positions = decode_record(value.content or b"")
        except ValueError as error:
            site.warnings.add_once("the record of this site's progress is ignored", str(error))
            return

        with self._lock:
            for author, position in positions.items():
                self._advance(author, position)

            if serial > self._notes.get("serial", 0):
                self._notes.set("handled", dict(self._positions))
                self._notes.set("serial", serial)
                kind = "the folder is older than this site's last run, as after a restore from a backup"
                site.warnings.add(kind, "the messages that were published since then are skipped")

    def _advance(self, author: str, position: Position) -> None:
        known = self._positions.get(author)
        if known is None or not known.covers(position):
            self._positions[author] = position


def decode_record(content: bytes) -> tuple[int, dict[str, Position]]:
    """Returns the serial number, and the last position of each author. Raises ValueError."""
    try:
        record = json.loads(decode(content).payload)
        positions: dict[str, Position] = {}
        for author, (sent_at, session, number) in record["authors"].items():
            positions[author] = Position(float(sent_at), int(session), int(number))
        return int(record["serial"]), positions
    except TypeError, KeyError, AttributeError, OverflowError, RecursionError:
        raise ValueError("its fields are not those of a record") from None


def _author(event: dtt.Received) -> str:
    return str(event.author)[:16]


def _identity(event: dtt.Received) -> list[object]:
    return [_author(event), *_position(event)]


def _position(event: dtt.Received) -> Position:
    sent_at = 0 if event.sent_at is None else event.sent_at.timestamp()
    return Position(sent_at, event.session or 0, event.number or 0)
