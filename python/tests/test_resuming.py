"""A reader with a log skips no message: not after a restart, and not when its handler fails."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import threading
from collections.abc import AsyncIterable, Callable, Generator, Iterable
from dataclasses import dataclass
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually, run_program

import dtt
from dtt import blocking

SENT = [b"0", b"1", b"2", b"3", b"4"]
READER = "log.reader=loader"


class HandlerError(Exception):
    pass


@dataclass
class Program:
    """Its first run has subscribed, and has left the messages of ``SENT`` unread in its log."""

    config: dtt.NodeConfig
    writer: blocking.Topic
    log: Path

    @contextlib.contextmanager
    def run(self, options: str | None = None) -> Generator[blocking.Topic]:
        ticket = self.writer.ticket(addresses=True)
        with blocking.Node(self.config) as node, node.join(ticket, log=self.log, options=options) as topic:
            yield topic

    def next_message(self, options: str | None = None) -> bytes:
        """The message with which the next run begins."""
        with self.run(options) as topic:
            return take(topic.events(PATIENCE), 1)[0]


@pytest.fixture
def program(testnet: dtt.Testnet, tmp_path: Path) -> Generator[Program]:
    with blocking.Node(testnet.node_config()) as node:
        made = Program(testnet.node_config(), node.join(dtt.Ticket.create()), tmp_path / "log")
        with made.run() as topic:
            topic.events()
            topic.joined(PATIENCE)
            for content in SENT:
                made.writer.confirm(made.writer.post(content), timeout=PATIENCE)
        yield made


def take(events: Iterable[dtt.Event], count: int) -> list[bytes]:
    taken: list[bytes] = []
    for event in events:
        if isinstance(event, dtt.Received):
            taken.append(event.content)
        if len(taken) == count:
            break
    return taken


def handle(event: dtt.Event) -> None:
    if isinstance(event, dtt.Received) and event.content == b"2":
        raise HandlerError


def test_the_messages_of_the_downtime_come_once(program: Program) -> None:
    with program.run() as topic:
        assert take(topic, 5) == SENT

    program.writer.broadcast(b"downtime")
    with program.run() as topic:
        message = next(event for event in topic.events(PATIENCE) if isinstance(event, dtt.Received))
        assert (message.content, message.replayed) == (b"downtime", True)


def test_each_run_may_handle_one_message_and_leave_its_loop(program: Program) -> None:
    assert [program.next_message() for _ in SENT] == SENT


def fail_in_loop(topic: blocking.Topic) -> None:
    for event in topic:
        handle(event)


def fail_behind_generator(topic: blocking.Topic) -> None:
    for event in (event for event in topic if isinstance(event, dtt.Received)):
        handle(event)


def fail_behind_variable(topic: blocking.Topic) -> None:
    events: Iterable[dtt.Event] = filter(lambda event: isinstance(event, dtt.Received), topic)
    for event in events:
        handle(event)


def fail_without_loop(topic: blocking.Topic) -> None:
    while True:
        handle(next(topic))


def fail_after_loop(topic: blocking.Topic) -> None:
    with topic:
        take(topic, 3)
        raise HandlerError


FAILURES = [fail_in_loop, fail_behind_generator, fail_behind_variable, fail_without_loop, fail_after_loop]


@pytest.mark.parametrize("fail", FAILURES)
def test_a_failed_message_comes_again_although_the_program_closes_in_order(
    program: Program, fail: Callable[[blocking.Topic], None]
) -> None:
    with program.run() as topic, contextlib.suppress(HandlerError):
        fail(topic)
    assert program.next_message() == b"2"


@pytest.mark.parametrize("has_left_loop", [False, True])
def test_closing_does_not_mark_what_another_task_is_handling(program: Program, has_left_loop: bool) -> None:
    async def work(topic: dtt.Topic, is_busy: asyncio.Event) -> None:
        async for event in topic:
            if isinstance(event, dtt.Received) and event.content == b"2":
                is_busy.set()
                if has_left_loop:
                    break
                await asyncio.Event().wait()
        await asyncio.Event().wait()

    async def main() -> None:
        is_busy = asyncio.Event()
        async with dtt.Node(program.config) as node, node.join(program.writer.ticket(), log=program.log) as topic:
            worker = asyncio.create_task(work(topic, is_busy))
            await is_busy.wait()
        worker.cancel()

    asyncio.run(main())
    assert program.next_message() == b"2"


def test_closing_the_node_marks_the_last_message_of_an_asynchronous_loop(program: Program) -> None:
    async def main() -> None:
        async with dtt.Node(program.config) as node:
            topic = await node.join(program.writer.ticket(), log=program.log)
            async for event in topic:
                if isinstance(event, dtt.Received):
                    break

    asyncio.run(main())
    assert program.next_message() == b"1"


KILLED = """
import os, sys
import dtt
node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[3:]))
for event in node.join(dtt.Ticket(sys.argv[1]), log=sys.argv[2]):
    if isinstance(event, dtt.Received) and event.content == b"2":
        os._exit(9)
"""


def test_a_kill_repeats_only_the_message_that_was_being_handled(testnet: dtt.Testnet, program: Program) -> None:
    done = run_program(KILLED, str(program.writer.ticket()), str(program.log), *testnet.bootstrap)
    assert done.returncode == 9, done.stderr
    assert program.next_message() == b"2"


def test_a_callback_goes_on_after_its_exception(program: Program, monkeypatch: pytest.MonkeyPatch) -> None:
    failures: list[threading.ExceptHookArgs] = []
    monkeypatch.setattr(threading, "excepthook", failures.append)

    def on_event(event: dtt.Event) -> None:
        handle(event)
        if isinstance(event, dtt.Received) and event.content == b"4":
            sys.exit()

    with program.run() as topic:
        subscription = topic.subscribe(on_event, thread=True)
        eventually(lambda: subscription.closed, "the callback has had the last message")
    assert [failure.exc_type for failure in failures] == [HandlerError]
    assert program.next_message() == b"4"


@pytest.mark.parametrize("has_own_queue", [False, True])
def test_a_named_readers_loop_begins_again_after_the_last_commit(program: Program, has_own_queue: bool) -> None:
    with program.run(READER) as topic:
        events = topic.events(PATIENCE) if has_own_queue else topic
        with pytest.raises(HandlerError):
            for event in events:
                handle(event)
                if isinstance(event, dtt.Received):
                    topic.commit(event.cursor)
        assert take(events, 2) == [b"2", b"3"]
        # After a break, only the loop over the topic itself goes back.
        assert take(events, 1) == [b"4" if has_own_queue else b"2"]


def test_a_named_readers_loop_goes_on_if_its_last_message_is_committed(program: Program) -> None:
    def take_one(topic: blocking.Topic) -> dtt.Event:
        for event in topic:
            if isinstance(event, dtt.Received):
                topic.commit(event.cursor)
            return event
        raise AssertionError("the topic has ended")

    with program.run(READER) as topic:
        messages = []
        # Each new subscriber begins with the topic's state, so loops that went back would never get further.
        for _ in range(50):
            if isinstance(event := take_one(topic), dtt.Received):
                messages.append(event.content)
            if messages == SENT:
                break
        assert messages == SENT

        topic.commit(0)
        assert take(topic, 1) == [b"0"]


def test_a_named_readers_loop_begins_after_the_commit_of_another_handle(program: Program) -> None:
    ticket = program.writer.ticket(addresses=True)
    with blocking.Node(program.config) as node:
        first, second = (node.join(ticket, log=program.log, options=READER) for _ in range(2))
        cursors = [entry.cursor for entry in first.stored_before() if isinstance(entry, dtt.Received)]
        assert take(first, 1) == [b"0"]
        first.commit(cursors[0])
        second.commit(cursors[2])
        assert take(first, 1) == [b"3"]


def test_a_named_readers_first_loop_may_follow_its_block_while_another_block_is_open(program: Program) -> None:
    ticket = program.writer.ticket(addresses=True)
    with blocking.Node(program.config) as node, node.join(ticket, log=program.log, options=READER) as outer:
        with node.join(ticket, log=program.log, options=READER) as inner:
            pass

        # The loop may end before the engine has read all of the log.
        taken = take(inner, len(SENT))
        assert taken == SENT[: len(taken)]
        assert take(outer, len(SENT)) == SENT


@pytest.mark.parametrize("thread", [False, True])
def test_an_exception_ends_a_named_readers_callback(
    program: Program, monkeypatch: pytest.MonkeyPatch, thread: bool
) -> None:
    failures: list[object] = []
    monkeypatch.setattr(threading, "excepthook", failures.append)

    async def main(topic: blocking.Topic) -> None:
        def on_event(event: dtt.Event) -> None:
            handle(event)
            if isinstance(event, dtt.Received):
                topic.commit(event.cursor)

        asyncio.get_running_loop().set_exception_handler(lambda _, context: failures.append(context))
        subscription = topic.subscribe(on_event, thread=thread)
        await asyncio.to_thread(eventually, lambda: subscription.closed, "the subscription has ended")

    with program.run(READER) as topic:
        asyncio.run(main(topic))
    assert len(failures) == 1
    assert program.next_message(READER) == b"2"


@pytest.mark.skipif(sys.platform != "linux", reason="it counts threads in /proc")
def test_overlapping_commits_keep_their_order_and_take_no_threads(testnet: dtt.Testnet, tmp_path: Path) -> None:
    count = 500

    async def main() -> None:
        async with dtt.Node(testnet.node_config()) as node:
            topic = await node.join(dtt.Ticket.create(), log=tmp_path / "log", options=READER)
            await asyncio.gather(*(topic.broadcast(b"handled") for _ in range(count)))
            cursors = [event.cursor async for event in topic.stored_after() if isinstance(event, dtt.Received)]

            threads = len(os.listdir("/proc/self/task"))
            await asyncio.gather(*map(topic.commit, cursors))
            # The threads of the engine's pool stay for some seconds after their work.
            assert len(os.listdir("/proc/self/task")) < threads + 16

            await topic.broadcast(b"new")
            assert await asyncio.to_thread(take, topic.events(PATIENCE), 1) == [b"new"]

    asyncio.run(main())


def test_a_message_to_the_neighbors_waits_for_the_loop_after_overlapping_commits(program: Program) -> None:
    async def receive(events: AsyncIterable[dtt.Event], count: int) -> list[dtt.Received]:
        messages: list[dtt.Received] = []
        async for event in events:
            if isinstance(event, dtt.Received):
                messages.append(event)
            if len(messages) == count:
                break
        return messages

    async def main() -> None:
        async with dtt.Node(program.config) as node:
            topic = await node.join(program.writer.ticket(addresses=True), log=program.log, options=READER)
            await topic.joined()
            messages = await receive(topic, len(SENT))
            # The calls finish in any order, so one round could pass by chance.
            for _ in range(10):
                await asyncio.gather(*(topic.commit(message.cursor) for message in messages))
                with topic.events() as witness:
                    program.writer.broadcast_neighbors(b"ping")
                    await receive(witness, 1)

                [first] = await receive(topic, 1)
                assert first.content == b"ping"

                await asyncio.gather(*(topic.broadcast(b"stored") for _ in range(20)))
                messages = await receive(topic, 20)

    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_closing_a_subscription_ends_its_commit_on_a_suspended_node(program: Program) -> None:
    is_committing = threading.Event()
    errors: list[dtt.ClosedError] = []

    def on_event(event: dtt.Event) -> None:
        if isinstance(event, dtt.Received):
            node.suspend()
            is_committing.set()
            try:
                topic.commit(event.cursor)
            except dtt.ClosedError as error:
                errors.append(error)

    with blocking.Node(program.config) as node:
        topic = node.join(program.writer.ticket(), log=program.log, options=READER)
        with topic.subscribe(on_event, thread=True):
            assert is_committing.wait(PATIENCE)
        eventually(lambda: len(errors) == 1, "the commit has failed")


def test_the_report_of_a_lost_side_file_precedes_newer_messages(testnet: dtt.Testnet, tmp_path: Path) -> None:
    killed = """
import os, sys
import dtt
node = dtt.blocking.Node(dtt.Testnet.node_config_for(sys.argv[3:]))
topic = node.join(dtt.Ticket(sys.argv[1]), log=sys.argv[2])
topic.broadcast(b"lost")
topic.flush()
os._exit(0)
"""
    ticket, log = dtt.Ticket.create(), tmp_path / "log"
    with blocking.Node(testnet.node_config()) as node:
        with node.join(ticket, log=log) as topic:
            topic.broadcast(b"old")
        assert run_program(killed, str(ticket), str(log), *testnet.bootstrap).returncode == 0
        for side_file in tmp_path.glob("log-wal*"):
            side_file.unlink()
        with node.join(ticket, log=log) as topic:
            topic.broadcast(b"new")

        with node.join(ticket, log=log, options=READER) as topic:
            entries = (event for event in topic.events(PATIENCE) if isinstance(event, dtt.Received | dtt.Lagged))
            seen = [getattr(next(entries), "content", "lagged") for _ in range(3)]
    assert seen == [b"old", "lagged", b"new"]


def test_the_report_of_trimmed_messages_precedes_newer_messages(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with blocking.Node(testnet.node_config()) as node:
        # The reader has to begin while the log is trimming, which happens in about half of the turns.
        for turn in range(8):
            with node.join(dtt.Ticket.create(), log=tmp_path / str(turn), options="log.size=40KiB") as topic:
                for number in range(500):
                    topic.broadcast(f"{number:0100}")
                events = topic.events(PATIENCE, after=0)
                first = next(event for event in events if isinstance(event, dtt.Received | dtt.Missed | dtt.Lagged))
                assert not isinstance(first, dtt.Received) or first.number == 0
