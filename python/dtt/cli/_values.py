"""``dtt set``, ``dtt delete`` and ``dtt get``."""

from __future__ import annotations

import argparse
import contextlib
from collections.abc import Generator

import dtt
from dtt.cli import MISSING, NOBODY, Failed, _content, _options, _outbox, _session, _streams
from dtt.cli._peek import printable
from dtt.cli._session import Topic

#: The most bytes of a value.
MAX_CONTENT = 64 << 10


def run(options: argparse.Namespace) -> int:
    """Writes one value, or prints those that match a filter."""
    word = _options.word_after_topic(options)
    if options.command == "set":
        _content.check_input(options)
    _session.exit_on_signals()
    target = _session.Target(options)
    has_log = bool(options.log or target.config.topics.log.path)
    if options.command != "get":
        content = _content.whole(options, MAX_CONTENT, "a value") if options.command == "set" else None
        with _opened(options, target) as topic:
            _write(topic, word, content, options, has_log)
    elif options.watch:
        with _opened(options, target, keeps_running=True) as topic:
            _watch(topic, word, options)
    else:
        with _opened(options, target) as topic:
            values = _read(topic, word, options, has_log)
        if not values and not {"+", "#"} & set(word):
            raise Failed(MISSING, f"{printable(word)} has no value")
        for value in values.values():
            _show(value, options)
    return 0


@contextlib.contextmanager
def _opened(
    options: argparse.Namespace, target: _session.Target, keeps_running: bool = False
) -> Generator[Topic, None, None]:
    log = options.log or target.config.topics.log.path
    if (shared := target.shared(log)) is not None:
        with _session.sharing(shared):
            yield shared
    elif keeps_running:
        with target.hold(log=log) as (topic, share):
            share(None)
            yield topic
    elif log:
        with contextlib.closing(_outbox.Outbox(log, lambda: target.open(log=log), options.wait)) as outbox:
            yield outbox.acquire()
    else:
        with target.open() as topic:
            yield topic


def _write(topic: Topic, key: str, content: bytes | None, options: argparse.Namespace, has_log: bool) -> None:
    """Succeeds only if the write outlives this process."""
    # It refuses a wrong key before anything waits.
    topic.get(key)
    if not has_log:
        _session.wait_for_neighbor(topic, options.wait)
    try:
        if content is None:
            topic.delete(key, stores=options.stores, timeout=options.wait)
        else:
            topic.set(key, content, stores=options.stores, timeout=options.wait)
    except dtt.UnconfirmedError:
        if options.stores or not has_log:
            who = f"too few members with a log (--stores {options.stores}) have" if options.stores else "no member has"
            raise Failed(NOBODY, f"written, but {who} confirmed it within {options.wait:g} s (--wait)") from None
        topic.flush()
        _options.tell(
            "no other member has confirmed it; it is in the log, and members get it when the log is in use again"
        )
    except dtt.TimeoutError as error:
        raise Failed(NOBODY, f"{error} (--wait)") from None


def _read(topic: Topic, filter: str, options: argparse.Namespace, has_log: bool) -> dict[str, dtt.Value]:
    try:
        return topic.values(filter, timeout=options.wait, wait=options.wait > 0 or not has_log)
    except dtt.TimeoutError:
        why = "catching up has not finished" if topic.is_joined else "nobody is there"
        hint = "; --wait 0 reads the log alone" if has_log else ""
        raise Failed(NOBODY, f"{why} after {options.wait:g} s (--wait){hint}") from None


def _watch(topic: Topic, filter: str, options: argparse.Namespace) -> None:
    with topic.watch(filter, _streams.READER_POLL_INTERVAL) as values:
        while True:
            try:
                _show(next(values), options)
            except dtt.TimeoutError:
                _streams.check_reader()
            except StopIteration:
                raise dtt.ClosedError("the topic is closed") from None


def _show(value: dtt.Value, options: argparse.Namespace) -> None:
    if options.json:
        _content.write_json(_content.value_as_json(value))
    elif options.raw:
        _content.write(value.content or b"")
    else:
        # Neither part can begin another column or line.
        parts = [value.key] if value.content is None else [value.key, value.content.decode(errors="replace")]
        _content.write("\t".join(map(printable, parts)).encode() + b"\n")
