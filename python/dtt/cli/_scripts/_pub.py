"""``dtt pub``."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import math
import time
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import dtt
from dtt import _dtt
from dtt.cli._scripts import _pub_file
from dtt.cli._scripts._receipts import Receipts
from dtt.cli._shared import _amounts, _content, _job, _outbox, _session
from dtt.cli._shared._console import Console, Terminal
from dtt.cli._shared._exit import MISSING, NOBODY, Failed
from dtt.cli._shared._job import Host, Job, Turns

#: How many bytes of lines wait in memory while there is no neighbor. Older lines are sent anyway, so that the input goes on.
MAX_HELD = 8 << 20
#: What a line costs in memory beside its content, in bytes.
LINE_OVERHEAD = 64

#: How long a process keeps a log that another one waits for, in seconds: while its input is open, and afterward. Two
#: endless inputs alternate, so a turn has to be long enough to reach a member.
READING_TURN, WAITING_TURN = 5, 1

LOSS = (
    "messages of earlier runs are lost: the log has dropped them (log.size, log.keep), or no reachable member takes "
    "them. This run's messages need not be sent again"
)


def run(options: argparse.Namespace) -> int:
    """Sends messages, and succeeds only if each of them outlives this process."""
    if options.file is not None:
        return _pub_file.run(options)
    _content.check_input(options)
    _session.exit_on_signals()
    target, terminal = _session.Target(options), Terminal(options)
    job = Publish(options.wait, options.stores, target.log is not None, target.key if target.is_managed else None)
    outcomes: list[Outcome] = []
    try:
        # If a holder ends before the input does, the rest of the input needs another node.
        while not outcomes or terminal.has_more_input():
            outcomes.append(Outcome(**target.run(job, terminal, is_lasting=options.lines)))
            job = dataclasses.replace(job, sent_before=outcomes[-1].sent)
    except SystemExit:
        if options.lines:
            _tell_dropped(job, outcomes, terminal)
        raise
    problem = verdict(outcomes, options)
    has_lost = any(outcome.has_lost for outcome in outcomes)
    if has_lost and (problem is not None or terminal.input_error is not None):
        terminal.tell(LOSS)
    if problem is None and (hint := outcomes[-1].hint) is not None:
        terminal.tell(hint)
    if terminal.input_error is not None:
        if problem is not None:
            terminal.tell(problem)
        raise terminal.input_error
    if problem is not None:
        raise Failed(NOBODY, problem)
    if has_lost:
        raise Failed(MISSING, LOSS)
    return 0


def _tell_dropped(job: Publish, outcomes: list[Outcome], terminal: Terminal) -> None:
    """Names the lines that a signal leaves neither confirmed nor in the log."""
    first = max(terminal.safe_count, job.sent_before) + 1
    if not job.has_log:
        first = next((outcome.unconfirmed for outcome in outcomes if outcome.unconfirmed is not None), first)

    last = terminal.read_count
    if first > last:
        return

    lines = f"line {last}" if first == last else f"lines {first} to {last}"
    why = "the log may lack" if job.has_log else "may not have arrived"
    # After SIGHUP, the terminal is gone.
    with contextlib.suppress(OSError):
        terminal.tell(f"stopped by a signal; dropping the unconfirmed {lines}, which {why}")


@dataclass(frozen=True)
class Outcome:
    """What has become of the messages of one job. Lines count from the beginning of the input."""

    sent: int
    unconfirmed: int | None = None
    """The first unconfirmed line, if not all lines are safe."""
    dropped: int = 0
    """How many unconfirmed lines the log no longer has."""
    hint: str | None = None
    why_no_keeper: str = ""
    """The end of an error's text if the ticket marks a keeper, and none can be reached."""
    has_lost: bool = False
    """Whether messages of earlier runs are lost."""


def verdict(outcomes: list[Outcome], options: argparse.Namespace) -> str | None:
    """Why the command fails, if it does."""
    line = next((outcome.unconfirmed for outcome in outcomes if outcome.unconfirmed is not None), None)
    if line is None:
        return None
    who = f"too few members with a log (--stores {options.stores}) have" if options.stores else "no member has"
    if outcomes[-1].why_no_keeper and not options.stores:
        who = "no keeper has"
    what = f"line {line} of {outcomes[-1].sent}" if options.lines else "it"
    problem = f"sent, but {who} confirmed {what} within {options.wait:g} s (--wait)"
    if options.lines:
        problem += "; all lines before it are confirmed"
    if dropped := sum(outcome.dropped for outcome in outcomes):
        problem += f"; the log has dropped {dropped} unconfirmed (log.size, log.keep)"
    return problem + outcomes[-1].why_no_keeper


@dataclass(frozen=True)
class Publish(Job):
    """Sends the input until it ends, or until the holder does. The result has the fields of :class:`Outcome`."""

    stores: int
    has_log: bool
    listed_key: dtt.NodeId | None = None
    """On a managed topic, the key that has to be on the list."""
    sent_before: int = 0

    takes_turns = True

    def run(self, turns: Turns, console: Console) -> dict[str, Any]:
        host = turns.acquire()
        other_stores = host.other_stores(self.stores)
        sender = _Sender(self, console, Receipts(other_stores))
        try:
            if other_stores is None:
                outcome = sender.send_to_keepers_log(host)
            elif self.has_log:
                outcome = sender.send_with_log(turns)
            else:
                outcome = sender.send(host)

            if outcome.unconfirmed is not None or outcome.hint is not None:
                last = turns.share(math.inf)
                sender.tell_backlog(last)
                if last is not None:
                    outcome = dataclasses.replace(outcome, why_no_keeper=_job.why_no_keeper(last.topic))
            if host.is_keeper:
                host.topic.flush()
            # The command may be older than its holder, and would not know a newer field.
            fields = dataclasses.asdict(outcome)
            return {name: value for name, value in fields.items() if value or name == "sent"}
        finally:
            sender.use(None)


class _Sender:
    def __init__(self, job: Publish, console: Console, receipts: Receipts) -> None:
        self._job, self._console, self._receipts = job, console, receipts
        self._warned_of = 0

    def send(self, host: Host) -> Outcome:
        """Without a log, only a confirmation shows that a message is safe."""
        topic, held, size = host.topic, deque[bytes](), 0
        held_since = time.monotonic()
        for batch in self._input(host):
            if batch and not self._sent() and not held:
                host.wait_for_neighbor(self._job.wait)
            if not held:
                held_since = time.monotonic()
            held += batch
            size += sum(map(len, batch)) + LINE_OVERHEAD * len(batch)
            limit = 0 if held and topic.is_joined else MAX_HELD
            while size > limit:
                size -= len(held[0]) + LINE_OVERHEAD
                self._publish(host, held.popleft())
            self.use(host)
            self._warn_of_stall(time.monotonic() - held_since if held else 0)
        if held:
            with contextlib.suppress(dtt.TimeoutError):
                topic.joined(self._job.wait)
        for content in held:
            self._publish(host, content)
        if self._are_confirmed(lambda: host):
            return Outcome(self._sent())
        self._tell_declines()
        return Outcome(self._sent(), self._first_unconfirmed())

    def send_with_log(self, turns: Turns) -> Outcome:
        """The log has each message at once. The wait at the end gives the members a chance to fetch them."""
        job, first = self._job, turns.acquire()
        start = first.topic.cursor_before(0)
        stats = first.topic.stats()
        has_earlier = start > 0 or stats.value_keys > 0 or stats.stored_damaged > 0
        self._wait_until_listed(first)
        for batch in self._input(first):
            for content in batch:
                self._publish(turns.acquire(), content)
            self.use(turns.share(READING_TURN))
            if job.stores:
                self._warn_of_stall()

        def turn() -> Host | None:
            return turns.share(WAITING_TURN)

        later = "members get it when the log is in use again"
        if self._has_met(turn) and self._are_confirmed(turn):
            earlier = self._hand_over(turn) if has_earlier else "complete"
            if earlier == "complete":
                return Outcome(self._sent())
            if earlier == "messages_lost":
                return Outcome(self._sent(), has_lost=True)
            return Outcome(self._sent(), hint=f"not all that earlier runs left in the log is confirmed; {later}")
        self.use(host := turn())
        if job.wait and host is not None and (why := _job.why_alone(host.topic)):
            self._console.tell(f"no {'keeper' if host.topic.is_joined else 'member'} was reached{why}")
        # The log no longer spares a message that a keeper has declined.
        is_declined = self._tell_declines()
        if job.stores or is_declined:
            return Outcome(self._sent(), self._first_unconfirmed())
        if dropped := self._receipts.missing_from_log(turns.acquire().topic, start):
            return Outcome(self._sent(), self._first_unconfirmed(), dropped)
        return Outcome(self._sent(), hint=f"no other member has confirmed it; it is in the log, and {later}")

    def send_to_keepers_log(self, host: Host) -> Outcome:
        """The keeper's own log is the one store that is needed, so no member has to be there."""
        self._wait_until_listed(host)
        for batch in self._input(host):
            for content in batch:
                self._publish(host, content)
            self.use(host)
        return Outcome(self._sent())

    def tell_backlog(self, host: Host | None) -> None:
        """Says how much is left after a timeout, unless that is just the one message that the outcome names."""
        if host is None or not self._job.wait:
            return
        # Without a log or --stores, the topic may have no keeper, and the count would include delivered messages.
        expects_keeper = self._job.has_log or self._job.stores > 0
        stats = host.topic.stats()
        if expects_keeper and stats.unconfirmed_messages > min(self._receipts.sent, 1):
            self._console.tell(_amounts.backlog(stats))

    def _tell_declines(self) -> bool:
        """Names the keepers that have declined the first unconfirmed message. Returns whether there is one."""
        declines = self._receipts.declines()
        for decline in declines:
            self._console.tell(decline)
        return bool(declines)

    def _wait_until_listed(self, host: Host) -> None:
        """A new member gets the list from the first member that it meets, and cannot publish before."""
        if (key := self._job.listed_key) is not None:
            any(key in host.topic.access().members for _ in _job.attempts(self._job.wait))

    def _input(self, host: Host) -> Iterator[list[bytes]]:
        """The messages in batches, with empty batches between them while the input blocks."""
        while (batch := self._console.read(host.topic.max_message_size)) is not None:
            yield batch
            if host.is_ending():
                return

    def _publish(self, host: Host, content: bytes) -> None:
        self.use(host)
        # A slow member causes backpressure, which may last as long as a confirmation. A broadcast that has timed out
        # has sent nothing.
        deadline = time.monotonic() + self._job.wait
        message = None
        while message is None:
            try:
                message = host.topic.broadcast(content)
                assert message is not None, "only topics of version 1 give no id"
            except dtt.TimeoutError:
                if time.monotonic() >= deadline:
                    self.tell_backlog(host)
                    raise
        self._receipts.expect(message)
        if host.echo is not None:
            host.echo(message, content)

    def use(self, host: Host | None) -> None:
        """Notes the progress so far, and takes further confirmations from this host."""
        safe = self._receipts.sent if self._job.has_log else self._receipts.confirmed
        self._console.safe_count = self._job.sent_before + safe
        self._receipts.use(None if host is None else host.topic)

    def _has_met(self, turn: Callable[[], Host | None]) -> bool:
        """Waits for a neighbor, unless all is confirmed. Other processes get their turns at the log meanwhile."""
        for _ in _job.attempts(self._job.wait, _outbox.POLL_INTERVAL):
            if self._receipts.wait(0):
                return True
            self.use(host := turn())
            if host is not None and host.topic.is_joined:
                return True
        return False

    def _are_confirmed(self, turn: Callable[[], Host | None]) -> bool:
        """Waits for as long as each confirmation follows the one before within --wait."""
        begin = time.monotonic()
        while not self._receipts.wait(_outbox.POLL_INTERVAL):
            self.use(turn())
            if min(time.monotonic() - begin, self._receipts.stalled_for()) > self._job.wait:
                return False
        return True

    def _hand_over(self, turn: Callable[[], Host | None]) -> str:
        """Waits until members have all that was published through the log, under any key. Returns sync's outcome."""
        asked: Host | None = None
        call: _dtt.Call[str] | None = None
        for _ in _job.attempts(self._job.wait, _outbox.POLL_INTERVAL):
            host = turn()
            outcome = call.result() if call is not None and call.done() else None
            # The end of a turn closes the topic. A loss is reported only once, so it counts even then.
            if outcome is not None and (host is asked or outcome == "messages_lost"):
                return outcome
            if host is not asked:
                asked = host
                call = None if host is None else host.topic._native.hand_over()
        return "timed_out"

    def _warn_of_stall(self, held_for: float = 0) -> None:
        """An endless input has no exit code that would tell. Lines that are held back have no receipt yet."""
        line = self._first_unconfirmed()
        if line > self._warned_of and max(self._receipts.stalled_for(), held_for) > max(self._job.wait, 1):
            self._warned_of = line
            self._console.tell(f"line {line} is not confirmed yet (--wait); the input goes on")

    def _sent(self) -> int:
        return self._job.sent_before + self._receipts.sent

    def _first_unconfirmed(self) -> int:
        return self._job.sent_before + self._receipts.confirmed + 1
