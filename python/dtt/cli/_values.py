"""``dtt set``, ``dtt delete`` and ``dtt get``."""

from __future__ import annotations

import argparse
from dataclasses import dataclass

import dtt
from dtt import _wait
from dtt.cli import MISSING, NOBODY, Failed, _content, _options, _session, _streams
from dtt.cli._console import Console
from dtt.cli._job import Host, Job, Turns
from dtt.cli._peek import printable

#: The most bytes of a value.
MAX_CONTENT = 64 << 10

#: How many deletions wait for their confirmations at once.
PIPELINE = 256


def run(options: argparse.Namespace) -> int:
    """Writes values, or prints those that match a filter."""
    word = _options.word_after_topic(options)
    if options.command == "set":
        _content.check_input(options)
    _session.exit_on_signals()
    target = _session.Target(options)
    wait, has_log = options.wait, target.log is not None
    if options.command == "set":
        target.run(WriteValue(wait, has_log, options.stores, word, _content.whole(options, MAX_CONTENT, "a value")))
    elif options.command == "delete" and options.filter is None:
        target.run(WriteValue(wait, has_log, options.stores, word, None))
    elif options.command == "delete":
        target.run(DeleteValues(wait, has_log, options.stores, options.filter))
    else:
        form = "json" if options.json else "raw" if options.raw else "plain"
        # A watch returns only if its holder ends.
        while options.watch:
            target.run(WatchValues(wait, word, form), is_lasting=True)
        target.run(GetValues(wait, has_log, word, form))
    return 0


@dataclass(frozen=True)
class _Write(Job):
    """Succeeds only if its writes outlive the command."""

    has_log: bool
    """Whether the command names a log. A holder may have one in any case."""
    stores: int

    takes_turns = True

    def _settle_for_log(self, host: Host, console: Console) -> None:
        """Follows a write that was not confirmed."""
        if self.stores or not self.has_log:
            who = f"too few members with a log (--stores {self.stores}) have" if self.stores else "no member has"
            raise Failed(NOBODY, f"written, but {who} confirmed it within {self.wait:g} s (--wait)")
        host.topic.flush()
        console.tell(
            "no other member has confirmed it; it is in the log, and members get it when the log is in use again"
        )


@dataclass(frozen=True)
class WriteValue(_Write):
    key: str
    content: bytes | None

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        # It refuses a wrong key before anything waits.
        host.topic.get(self.key)
        if not self.has_log:
            host.wait_for_neighbor(self.wait)
        # A node with a log writes at once. Its write would lose to a value from a clock that was ahead, and a keeper
        # would confirm it all the same.
        if host.log is not None and (self.stores or not self.has_log):
            self._look_up(host)
        try:
            self._write(host, self.stores)
        except dtt.UnconfirmedError:
            self._settle_for_log(host, console)
        except dtt.TimeoutError as error:
            raise Failed(NOBODY, f"{error} (--wait)") from None

    def _look_up(self, host: Host) -> None:
        try:
            host.topic.values(self.key, timeout=self.wait)
        except (dtt.TimeoutError, dtt.UnsupportedError, dtt.RefusedError) as error:
            problem = f"the key's present value cannot be looked up (--wait): {error}"
            if not self.has_log:
                raise Failed(NOBODY, f"nothing was written, since {problem}") from None
            self._write(host, None)
            host.topic.flush()
            raise Failed(NOBODY, f"written, but not confirmed (--stores {self.stores}), since {problem}") from None

    def _write(self, host: Host, stores: int | None) -> None:
        if self.content is None:
            host.topic.delete(self.key, stores=stores, timeout=self.wait)
        else:
            host.topic.set(self.key, self.content, stores=stores, timeout=self.wait)


@dataclass(frozen=True)
class DeleteValues(_Write):
    filter: str

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        # With --stores, the deletions have to beat what the keepers have, so the log alone is not enough.
        keys = list(_read(host, self.filter, self.wait, self.has_log and not self.stores))
        deleted, stores = 0, self.stores
        is_confirmed = True
        try:
            for start in range(0, len(keys), PIPELINE):
                # After one wait in vain, the other deletions do not wait.
                calls = [
                    host.topic._native.delete_value(key, stores if is_confirmed else None, self.wait)
                    for key in keys[start : start + PIPELINE]
                ]
                for call in calls:
                    try:
                        _wait.block(call)
                    except dtt.UnconfirmedError:
                        is_confirmed = False
                    deleted += 1
        finally:
            console.print(f"deleted keys: {deleted}")
        if not is_confirmed:
            self._settle_for_log(host, console)


@dataclass(frozen=True)
class GetValues(Job):
    has_log: bool
    filter: str
    form: str

    takes_turns = True

    def run(self, turns: Turns, console: Console) -> None:
        values = _read(turns.acquire(), self.filter, self.wait, self.has_log)
        if not values and not {"+", "#"} & set(self.filter):
            raise Failed(MISSING, f"{printable(self.filter)} has no value")
        for value in values.values():
            console.write(_shown(value, self.form))


@dataclass(frozen=True)
class WatchValues(Job):
    filter: str
    form: str

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        with host.topic.watch(self.filter, _streams.READER_POLL_INTERVAL) as values:
            while not host.is_ending():
                try:
                    console.write(_shown(next(values), self.form))
                except dtt.TimeoutError:
                    console.check_reader()
                except StopIteration:
                    raise dtt.ClosedError("the topic is closed") from None


def _read(host: Host, filter: str, wait: float, has_log: bool) -> dict[str, dtt.Value]:
    try:
        return host.topic.values(filter, timeout=wait, wait=wait > 0 or not has_log)
    except dtt.TimeoutError:
        why = "catching up has not finished" if host.topic.is_joined else "nobody is there"
        hint = "; --wait 0 reads the log alone" if has_log else ""
        raise Failed(NOBODY, f"{why} after {wait:g} s (--wait){hint}") from None


def _shown(value: dtt.Value, form: str) -> bytes:
    if form == "json":
        return _content.json_line(_content.value_as_json(value))
    if form == "raw":
        return value.content or b""
    parts = [value.key]
    if value.content is not None:
        # `echo` and most other programs end their output with a line feed.
        parts.append(value.content.removesuffix(b"\n").decode(errors="replace"))
    # Neither part can begin another column or line.
    return "\t".join(map(printable, parts)).encode() + b"\n"
