"""``dtt sub``."""

from __future__ import annotations

import argparse
import contextlib
import functools
import itertools
import math
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from datetime import UTC, datetime

import dtt
from dtt import blocking
from dtt.cli._scripts import _selection, _sub_save
from dtt.cli._scripts._cursor import CursorFile
from dtt.cli._scripts._selection import Omitted, Selection
from dtt.cli._shared import _content, _history, _job, _notices, _session, _signals, _since, _streams
from dtt.cli._shared._exit import MISSING, NOBODY, Failed
from dtt.cli._shared._progress import ProgressBar

#: How long --until-caught-up stays without a neighbor, or the ticket's keeper, unless --wait is given, in seconds.
NEIGHBOR_TIMEOUT = 30
#: How long --history looks for a neighbor before it settles for what the log has, in seconds.
OFFLINE_TIMEOUT = 5
#: How much memory the messages of a ``dtt pub`` may take before it waits for the output, and what each costs beside its content.
MAX_OWN_BYTES, EVENT_OVERHEAD = 4 << 20, 256
#: How long a ``dtt pub`` waits for an output that takes nothing, in seconds. Then the output misses its messages.
STALL_TIMEOUT = 1


def run(options: argparse.Namespace) -> int:
    """Prints messages until there are enough, it has caught up, the time is over, or a signal comes."""
    signals, target = _session.exit_on_signals(), _session.Target(options)
    config = target.config.topics
    log = None if config.protocol == "v1" else options.log or config.log.path
    if options.resume or options.until_caught_up or options.since is not None:
        _session.require_v2(options, target.config)

    if options.save is not None:
        _sub_save.check(options, has_log=log is not None)

    future_warning = None if options.since is None else _since.future_warning(options.since)
    if future_warning is not None:
        _notices.tell(future_warning)

    if log is None:
        _check_without_log(options, config.delivery)
        history = options.history if options.since is None else _selection.history_since(options.since)
        with target.hold(history=history) as (topic, share):
            own = _OwnMessages(is_signed=not config.unsigned_messages)
            # Only the first subscriber gets the events since the join, and a check of the topic's health subscribes too.
            events = _polled(_events(topic, options, None), own.take)
            share(own.put)
            return _print(topic, Selection(options.since).apply(events), options, signals, ProgressBar(), None, None)

    with target.hold(history=options.history) as (topic, share), contextlib.ExitStack() as stack:
        saved = stack.enter_context(contextlib.closing(CursorFile(log, topic))) if _resumes(options) else None
        share(None)

        after, selection, lags = _start_in_log(topic, options, config.delivery, saved)
        starts_later = future_warning is not None and selection.since is not None
        if saved is not None and starts_later:
            _notices.tell(
                "--resume: no cursor is saved before a message is printed, so a corrected --since hides nothing"
            )

        events = itertools.chain(lags, _polled(_events(topic, options, after)))
        bar = ProgressBar()
        stack.callback(bar.clear)
        return _print(topic, selection.apply(events), options, signals, bar, after, saved, starts_later)


def _resumes(options: argparse.Namespace) -> bool:
    """Whether the run begins at the command's cursor, and moves that cursor."""
    return options.resume or (options.after is None and options.since is None and options.history is None)


def _start_in_log(
    topic: blocking.Topic, options: argparse.Namespace, delivery: dtt.DeliveryConfig, saved: CursorFile | None
) -> tuple[int, Selection, list[dtt.Lagged]]:
    """The cursor to read from, which messages to print, and the losses that were reported meanwhile."""
    count, since = _selection.wanted(options, delivery)
    if options.after is not None:
        return options.after, Selection(), []
    if saved is not None and saved.is_set():
        return saved.cursor, Selection(), []
    if saved is not None and count is None and since is None:
        if not options.resume:
            # The log fetches from now on, so the next run has to begin here even if this one prints nothing.
            saved.set(_history.start(topic, 0))
        return saved.cursor, Selection(), []
    if options.since is not None:
        return _selection.cursor_before(topic, options.since), Selection(options.since), []

    # A log that has run before is owed all that it has missed.
    if _history.start(topic, 0) != 0:
        after, first = _selection.newest_at_join(topic, count or 0)
        if since is not None:
            return min(after, _selection.cursor_before(topic, since)), Selection(since, after + 1), []
        return after, Selection(None, first), []

    if count:
        first, lags = _history_start(topic, options, count)
        return 0, Selection(since, first), lags
    return 0, Selection() if since is None else Selection(since, math.inf), []


class _OwnMessages:
    """What ``dtt pub`` sends through this process. Only a subscriber with a cursor gets its node's own messages."""

    def __init__(self, is_signed: bool) -> None:
        self._is_signed = is_signed
        self._changed = threading.Condition()
        self._pending: deque[dtt.Received] = deque()
        self._bytes = 0
        self._missed = 0

    def put(self, sent: dtt.MessageId, content: bytes) -> None:
        """A reader that has stalled misses messages, as it misses those of other members."""
        with self._changed:
            if self._missed or not self._changed.wait_for(lambda: self._bytes < MAX_OWN_BYTES, STALL_TIMEOUT):
                self._missed += 1
                return
            self._bytes += len(content) + EVENT_OVERHEAD
            self._pending.append(
                dtt.Received(
                    content,
                    sent.author,
                    author=sent.author,
                    session=sent.session,
                    number=sent.number,
                    sent_at=datetime.now(UTC),
                    signed=self._is_signed,
                )
            )

    def take(self) -> dtt.Event | None:
        if not self._pending and not self._missed:
            return None
        with self._changed:
            if self._pending:
                message = self._pending.popleft()
                self._bytes -= len(message.content) + EVENT_OVERHEAD
                self._changed.notify_all()
                return message
            missed = self._missed
            self._missed = 0
            return dtt.Lagged(missed)


def _history_start(topic: blocking.Topic, options: argparse.Namespace, count: int) -> tuple[int, list[dtt.Lagged]]:
    """A log catches up from the oldest message on, so the newest are known only afterward. Returns the cursor of the
    first of ``count``, or 0 if none has to be left out, and the losses that were reported meanwhile."""
    lags: list[dtt.Lagged] = []
    newest: deque[int] = deque(maxlen=count + 1)
    last = time.monotonic()
    with _events(topic, options, 0) as events:
        while not isinstance(event := _next(events), dtt.HistoryEnd):
            if isinstance(event, dtt.Received):
                last = time.monotonic()
                if event.replayed and event.cursor is not None:
                    newest.append(event.cursor)
                continue
            if isinstance(event, dtt.Lagged) and event.missed is None:
                lags.append(event)
            idle = time.monotonic() - last
            is_offline = idle >= OFFLINE_TIMEOUT and not topic.is_joined
            if newest and (is_offline or (options.wait is not None and idle >= options.wait)):
                break
            _streams.check_reader()
            _check_idle(topic, options, idle)
    return newest[1] if len(newest) > count else 0, lags


def _check_without_log(options: argparse.Namespace, delivery: dtt.DeliveryConfig) -> None:
    if options.resume or options.after is not None:
        flag = "--resume" if options.resume else "--after"
        raise dtt.InvalidArgumentError(f"{flag}: a cursor is a place in a log, so --log is needed as well")
    history = (delivery.history or delivery.history_age) if options.history is None else options.history
    if options.until_caught_up and not history and options.since is None:
        raise dtt.InvalidArgumentError(
            "--until-caught-up: --since, --log, or --history of at least 1, is needed as well"
        )


def _print(
    topic: blocking.Topic,
    events: Iterator[dtt.Event | Omitted | None],
    options: argparse.Namespace,
    signals: _signals.Handler,
    bar: ProgressBar,
    after: int | None,
    saved: CursorFile | None,
    starts_later: bool = False,
) -> int:
    """Prints the events that follow a cursor, which is None without a log. Returns the exit code.

    ``starts_later`` says that ``--since`` lies in the future. That may be a mistake until a message has been printed.
    """
    show = functools.partial(_show, options) if options.save is None else _sub_save.Saver(topic, options, bar).save
    last = time.monotonic()
    count, code, is_first = 0, 0, True
    trailing_gaps: list[dtt.Event] = []
    # A saved cursor ends the selection for later runs, so it passes omitted messages only after all of them have come.
    is_first_run = saved is not None and not saved.is_set()
    omitted_until = after or 0
    while options.count is None or count < options.count:
        if saved is not None:
            saved.checkpoint()
        event = next(events)
        if isinstance(event, Omitted) and event.message.replayed:
            omitted_until = event.message.cursor or omitted_until
            last = time.monotonic()
        elif isinstance(event, dtt.Received):
            if saved is None or event.cursor is None:
                count += show(event)
            else:
                with signals.deferred():
                    count += show(event)
                    saved.save(event.cursor)
            last, trailing_gaps = time.monotonic(), []
        elif isinstance(event, dtt.Missed | dtt.Lagged):
            bar.clear()
            _notices.tell(_describe_gap(event, after, is_first))
            if options.json:
                _content.write_json(_content.event_as_json(event))
            code = MISSING
            trailing_gaps.append(event)
        elif isinstance(event, dtt.HistoryEnd):
            may_skip = count > 0 or not starts_later
            if saved is not None and may_skip and is_first_run:
                saved.set(max(saved.cursor, omitted_until))
            if saved is not None and may_skip and trailing_gaps:
                _skip_reported(topic, saved, trailing_gaps)
            if options.until_caught_up:
                break
        else:
            _streams.check_reader()
            _check_idle(topic, options, time.monotonic() - last)
        is_first = False
    return code


def _check_idle(topic: blocking.Topic, options: argparse.Namespace, seconds: float) -> None:
    if options.wait is None:
        is_overdue = options.until_caught_up and seconds >= NEIGHBOR_TIMEOUT
        if is_overdue and (not topic.is_joined or _job.why_no_keeper(topic)):
            raise Failed(
                NOBODY, f"nobody is there to catch up with after {NEIGHBOR_TIMEOUT} s (--wait){_job.why_alone(topic)}"
            )
    elif seconds >= options.wait:
        raise Failed(NOBODY, f"no message came within {options.wait:g} s (--wait){_job.why_alone(topic)}")


def _skip_reported(topic: blocking.Topic, saved: CursorFile, gaps: list[dtt.Event]) -> None:
    """Gaps have no cursor, so each run would report those at the end of the log again."""
    end = topic.cursor_before(0)
    with topic.stored_after(saved.cursor) as rest:
        if all(entry in gaps for entry in rest):
            saved.save(end)


def _events(topic: blocking.Topic, options: argparse.Namespace, after: int | None) -> dtt.Events:
    # Other events must not restart the time of --wait, so the caller keeps it, and looks at it this often.
    # The same goes for the messages that a `dtt pub` with this key sends, unless a log has them.
    is_polled = options.wait is not None or (after is None and options.key_file is not None)
    timeout = 0.1 if is_polled else _streams.READER_POLL_INTERVAL
    return topic.events(timeout) if after is None else topic.events(timeout, after=after)


def _polled(events: dtt.Events, pending: Callable[[], dtt.Event | None] = lambda: None) -> Iterator[dtt.Event | None]:
    """Gives None after each timeout. ``pending`` gives events that do not come from the subscriber."""
    while True:
        yield pending() or _next(events)


def _next(events: dtt.Events) -> dtt.Event | None:
    try:
        return next(events)
    except dtt.TimeoutError:
        return None
    except StopIteration:
        raise dtt.ClosedError("the topic is closed") from None


def _show(options: argparse.Namespace, message: dtt.Received) -> bool:
    """Returns whether the message counts for ``--count``."""
    if options.json:
        _content.write_json(_content.event_as_json(message))
    else:
        _content.write(message.content if options.raw else message.content + b"\n")
    return True


def _describe_gap(event: dtt.Missed | dtt.Lagged, after: int | None, is_first: bool) -> str:
    if isinstance(event, dtt.Missed):
        return f"messages of {event.author.short()} are missing: {event.count}"
    if event.missed is not None:
        if after is None:
            return "messages are missing, since the output is read too slowly; --log prevents that"
        return "events that the log does not store are missing, since the output is read too slowly"
    if after and is_first:
        return f"the cursor {after} is not one of this log, which may have been replaced; all of the log follows"
    return (
        "an unknown number of messages may be missing: a member that had them has left or forgotten them"
        f"{'' if after is None else ', or a part of the log was trimmed or cannot be read'}"
    )
