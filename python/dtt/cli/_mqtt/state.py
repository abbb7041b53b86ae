"""What a bridge remembers beside its log."""

from __future__ import annotations

import contextlib
import sqlite3
import threading
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

from dtt.cli import _files
from dtt.cli._mqtt.message import Message
from dtt.cli._mqtt.throttle import Warnings

# A cursor can exceed SQLite's signed integers, so it is text. The subscriptions belong to no topic, since the
# broker's session outlasts a change of the ticket.
_SCHEMA = """
    pragma locking_mode = exclusive;
    pragma journal_mode = wal;
    pragma synchronous = full;
    begin;
    create table if not exists site (topic text primary key, first_start real not null, cursor text not null);
    create table if not exists subscriptions (id integer primary key autoincrement, filter text not null unique);
    create table if not exists sent (topic text, name text, fingerprint text, primary key (topic, name)) without rowid;
    commit;
"""


class State:
    """The first start and the subscriptions survive a loss of power. If a later write is lost, messages only repeat."""

    def __init__(self, path: Path, topic: str, filters: Sequence[str], warnings: Warnings) -> None:
        self._path = path
        self._topic = topic
        self._warnings = warnings
        self._lock = threading.Lock()

        path.touch(mode=0o600)
        with contextlib.ExitStack() as on_failure:
            try:
                self._database = sqlite3.connect(path, check_same_thread=False)
                on_failure.callback(self._database.close)
                self._load(filters)
            except (sqlite3.Error, ValueError) as error:
                raise OSError(f"the bridge's state in {_files.shown(path)} cannot be opened: {error}") from None
            on_failure.pop_all()

    def _load(self, filters: Sequence[str]) -> None:
        execute = self._database.execute
        self._database.executescript(_SCHEMA)
        known = {filter for (filter,) in execute("select filter from subscriptions")}
        with self._database:
            execute("insert or ignore into site values (?, ?, '0')", (self._topic, time.time()))
            for filter in filters:
                if filter not in known:
                    execute("insert into subscriptions (filter) values (?)", (filter,))
        execute("pragma synchronous = normal")

        first_start, cursor = execute("select first_start, cursor from site where topic = ?", (self._topic,)).fetchone()
        # A clock that was far ahead at the first start must not make every message look old.
        self.first_start = min(float(first_start), time.time())
        self.cursor = int(cursor)

        rows = execute("select filter, id from subscriptions order by id")
        #: The subscription identifier of each outbound filter, the oldest first.
        self.subscriptions: dict[str, int] = {filter: id for filter, id in rows if filter in filters}
        #: The filters of earlier runs, which the broker's session may still have.
        self.obsolete: list[str] = sorted(known - set(filters))
        self._sent: dict[str, str] = dict(execute("select name, fingerprint from sent where topic = ?", (self._topic,)))

    def save_cursor(self, cursor: int) -> None:
        self.cursor = cursor
        self._write("update site set cursor = ? where topic = ?", [(str(cursor), self._topic)])

    def forget_obsolete(self) -> None:
        self._write("delete from subscriptions where filter = ?", [(filter,) for filter in self.obsolete])

    def was_sent(self, message: Message) -> bool:
        """Whether this is the last retained message of its name that this site has sent."""
        return self._sent.get(message.name) == message.fingerprint

    def note_sent(self, messages: Iterable[Message]) -> None:
        last = {message.name: message for message in messages if message.retain}
        rows = [(name, message.fingerprint) for name, message in last.items() if not self.was_sent(message)]
        self._sent.update(rows)
        self._write("replace into sent values (?, ?, ?)", [(self._topic, *row) for row in rows])

    def close(self) -> None:
        with self._lock:
            self._database.close()

    def _write(self, statement: str, rows: Sequence[tuple[str, ...]]) -> None:
        if not rows:
            return

        try:
            with self._lock, self._database:
                self._database.executemany(statement, rows)
        except sqlite3.Error as error:
            detail = f"{_files.shown(self._path)}: {error}"
            self._warnings.add("the state is not saved, so a restart repeats messages", detail)
