"""``dtt set``, ``dtt delete`` and ``dtt get``."""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import time
from dataclasses import dataclass

import dtt
from dtt import _dtt, _wait, blocking
from dtt._topic import BaseTopic
from dtt.cli._shared import _content, _files, _options, _session, _streams
from dtt.cli._shared._console import Console
from dtt.cli._shared._exit import MISSING, NOBODY, Failed
from dtt.cli._shared._job import Host, Job, Turns, why_alone
from dtt.cli._shared._printable import printable

#: The most bytes of a value.
MAX_CONTENT = 64 << 10

#: How many deletions wait for their confirmations at once.
PIPELINE = 256

#: The time limit of one attempt of a watch to catch up, in seconds. The attempt is repeated.
CATCH_UP_TIMEOUT = 3600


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
        printed: list[tuple[str, str]] = []
        while options.watch:
            printed = target.run(WatchValues(wait, word, form, printed), is_lasting=True)
        target.follow_only(word)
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
            raise Failed(
                NOBODY, f"written, but {who} confirmed it within {self.wait:g} s (--wait){why_alone(host.topic)}"
            )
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
        other_stores = host.other_stores(self.stores)
        if other_stores is None:
            _read_on_keeper(host, self.key, self.wait)
        elif not self.has_log:
            host.wait_for_neighbor(self.wait)

        # Without a log, the engine looks the key up by itself, and a keeper has caught up above.
        if other_stores is None or host.log is None:
            is_confirmed = _is_confirmed(self._begin_write(host.topic, other_stores, self.wait))
        else:
            is_confirmed = self._write_after_lookup(host, other_stores)
        if not is_confirmed:
            self._settle_for_log(host, console)
        if host.is_keeper:
            host.topic.flush()

    def _write_after_lookup(self, host: Host, stores: int) -> bool:
        """A write loses to an unseen value from a clock that was ahead, and members confirm it all the same. After the
        write, such a value could not be told from a member's answer to that write. Returns whether it is confirmed."""
        deadline = time.monotonic() + self.wait
        try:
            is_fetched = _wait.block(self._begin_lookup(host))
        except dtt.TimeoutError:
            # A managed topic's list has not come. The write says so.
            is_fetched = False
        except BaseException:
            # A script may end an offline command early, and still relies on the log.
            if self.has_log:
                _wait.block(self._begin_write(host.holders_topic or host.topic, None, self.wait))
            raise

        wait = self.wait if is_fetched else max(0.0, deadline - time.monotonic())
        is_confirmed = _is_confirmed(self._begin_write(host.topic, stores, wait))
        if is_confirmed and not is_fetched:
            why = f"the key's present value cannot be looked up within {self.wait:g} s (--wait), or the table is full"
            raise Failed(NOBODY, f"written, but an earlier value may stay: {why}")
        return is_confirmed

    def _begin_write(self, topic: BaseTopic, stores: int | None, wait: float) -> _dtt.Call[None]:
        if self.content is None:
            return topic._native.delete_value(self.key, stores, wait)
        return topic._native.set_value(self.key, self.content, stores, wait)

    def _begin_lookup(self, host: Host) -> _dtt.Call[bool]:
        return host.topic._native.prepare_write(self.key, self.content, self.wait)


def _is_confirmed(writing: _dtt.Call[None]) -> bool:
    """Waits for a write."""
    try:
        _wait.block(writing)
    except dtt.UnconfirmedError:
        return False
    except dtt.TimeoutError as error:
        raise Failed(NOBODY, f"{error} (--wait)") from None
    return True


@dataclass(frozen=True)
class DeleteValues(_Write):
    filter: str

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        stores = host.other_stores(self.stores)
        if stores is None:
            keys = list(_read_on_keeper(host, self.filter, self.wait))
        else:
            # With --stores, the deletions have to beat what the keepers have, so the log alone is not enough.
            keys = list(_read(host, self.filter, self.wait, self.has_log and not self.stores))
        deleted = 0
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
        if host.is_keeper:
            host.topic.flush()
        if not is_confirmed:
            self._settle_for_log(host, console)


@dataclass(frozen=True)
class GetValues(Job):
    has_log: bool
    filter: str
    form: str

    takes_turns = True

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        values = _read(host, self.filter, self.wait, self.has_log)
        filters = host.node.config.topics.values.keys
        if not values and filters not in ((), (self.filter,)):
            console.tell(f"no value matches; values.keys limits this node to {' and '.join(map(repr, filters))}")
        if not values and not {"+", "#"} & set(self.filter):
            raise Failed(MISSING, f"{printable(self.filter)} has no value")
        for value in values.values():
            console.write(_shown(value, self.form))


@dataclass(frozen=True)
class WatchValues(Job):
    """Returns only if its holder ends. The result is ``printed`` for the job that goes on with another node."""

    filter: str
    form: str
    printed: list[tuple[str, str]]
    """Each key that has a value in the output so far, with a digest of that value."""

    def run(self, turns: Turns, console: Console) -> list[tuple[str, str]]:
        host = turns.acquire()
        output = _WatchOutput(self, host.topic, console)
        with host.topic.watch(self.filter, _streams.READER_POLL_INTERVAL) as values:
            while not host.is_ending():
                output.print_missed_deletions()
                try:
                    output.print(next(values))
                except dtt.TimeoutError:
                    console.check_reader()
                except StopIteration:
                    raise dtt.ClosedError("the topic is closed") from None
        return list(output.printed.items())


class _WatchOutput:
    """Continues the output of a watch on another node. That node begins with all present values, and reports no
    deletion of a key for which it never had a value."""

    def __init__(self, job: WatchValues, topic: blocking.Topic, console: Console) -> None:
        self._job, self._topic, self._console = job, topic, console
        self.printed = dict(job.printed)
        #: The printed keys of which this node has said nothing yet.
        self._unseen = set(self.printed)
        self._catch_up: _dtt.Call[dict[str, dtt.Value]] | None = None

    def print(self, value: dtt.Value) -> None:
        self._unseen.discard(value.key)
        if value.content is None:
            self.printed.pop(value.key, None)
        else:
            digest = hashlib.sha256(f"{value.author} {value.sent_at} ".encode() + value.content).hexdigest()[:16]
            if self.printed.get(value.key) == digest:
                return
            self.printed[value.key] = digest
        self._console.write(_shown(value, self._job.form))

    def print_missed_deletions(self) -> None:
        """Does not wait for the node to catch up, since the node's own writes are printed also while it is alone."""
        if not self._unseen:
            return
        if self._catch_up is None:
            self._catch_up = self._topic._native.values(self._job.filter, CATCH_UP_TIMEOUT)
        if not self._catch_up.done():
            return
        call = self._catch_up
        self._catch_up = None
        with contextlib.suppress(dtt.TimeoutError, dtt.UnsupportedError, dtt.RefusedError):
            for key in sorted(self._unseen - _wait.block(call).keys()):
                del self.printed[key]
                self._console.write(_shown_deletion(key, self._job.form))
            self._unseen.clear()


def _read(host: Host, filter: str, wait: float, has_log: bool) -> dict[str, dtt.Value]:
    try:
        return host.topic.values(filter, timeout=wait, wait=wait > 0 or not has_log)
    except dtt.TimeoutError:
        why = "catching up has not finished" if host.topic.is_joined else "nobody is there"
        hint = "; --wait 0 reads the log alone" if has_log else ""
        raise Failed(NOBODY, f"{why} after {wait:g} s (--wait){why_alone(host.topic)}{hint}") from None


def _read_on_keeper(host: Host, filter: str, wait: float) -> dict[str, dtt.Value]:
    """A keeper that has just started first catches up with its neighbors, so that its next write beats their values."""
    if host.topic.is_joined:
        with contextlib.suppress(dtt.TimeoutError, dtt.UnsupportedError, dtt.RefusedError):
            return host.topic.values(filter, timeout=wait)
    return host.topic.values(filter, wait=False)


def _shown_deletion(key: str, form: str) -> bytes:
    """A deletion whose author and time are unknown."""
    if form == "json":
        return _content.json_line({"event": "deleted", "key": key, "author": None, "sent_at": None})
    return b"" if form == "raw" else printable(key).encode() + b"\n"


def _shown(value: dtt.Value, form: str) -> bytes:
    if form == "json":
        return _content.json_line(_content.value_as_json(value))
    if form == "raw":
        return value.content or b""
    parts = [value.key]
    if value.content is not None:
        # `echo` and most other programs end their output with a line feed.
        parts.append(_files.displayed(value.content).removesuffix("\n"))
    # Neither part can begin another column or line.
    return "\t".join(map(printable, parts)).encode() + b"\n"
