"""What every language has to do. A limit is passed ten times, so that what leaks or works only once shows."""

from __future__ import annotations

import asyncio
import fcntl
import itertools
import json
import resource
import secrets
import shutil
import socket
import sys
import time
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from protocol import Call, Code, Command, Driver

TIMES = 10

#: The limits for one member: open requests, and running handlers.
OPEN_REQUESTS = 64
RUNNING_HANDLERS = 256
#: Lowered from the defaults, so that they are cheap to reach.
MAX_PAYLOAD = 16384
CAPACITY = 64
#: The most bytes of a key, and of a value.
MAX_KEY, MAX_VALUE = 255, 65536

#: Requests that are held at once. It is less than the 32 that a node sends, so that others still get through.
HELD = 16

#: No timer of the engine that can be set may expire on a busy machine.
PATIENT = (
    "close_timeout=20min,timeouts.broadcast_timeout=20min,timeouts.join_peer_timeout=20min,delivery.gap_wait=20min"
)
#: A scenario ends by closing all its nodes at once, so nobody would be left to acknowledge a last message.
CARELESS = "delivery.confirm_on_close=false"
NO_TIMEOUT = 1_200_000
READER, WRITER, ADMIN = range(3)
REACHABLE, OWNER_ONLY = range(2)

#: A managed topic of a release that kept the access list in files beside the log. The secret keys are 32 times 1 and 2.
RELEASED_TOPIC = Path(__file__).resolve().parents[1] / "released/0.1.0-5/data/managed"

#: A log with messages of the year 2025, whose keeper has saved `log.keep=36500d`. Its ticket is beside it.
KEEPERS_LOG = Path(__file__).resolve().parent / "data/keeper.log"


@dataclass(frozen=True)
class Node:
    name: str
    id: str


@dataclass(frozen=True)
class Topic:
    name: str
    node: Node


@dataclass(frozen=True)
class Message:
    author: str
    number: int
    cursor: int
    content: bytes


def messages(items: list[list[str]]) -> list[Message]:
    """The messages of a queue that has lost nothing."""
    assert all(item[0] == "message" for item in items), [item for item in items if item[0] != "message"]
    return [
        Message(author, int(number), int(cursor or 0), bytes.fromhex(data))
        for _, author, number, cursor, data, *_ in items
    ]


def contents(items: list[list[str]]) -> list[bytes]:
    return [message.content for message in messages(items)]


def numbered(first: int, count: int) -> list[bytes]:
    return [b"%d" % number for number in range(first, first + count)]


def present(items: list[list[str]]) -> dict[str, tuple[str, str]]:
    """The nick and status of the members that are there after these changes, none of which may be redundant."""
    members: dict[str, tuple[str, str]] = {}
    for kind, id, *card in items:
        assert (kind == "joined") == (id not in members), items
        if kind == "left":
            del members[id]
        else:
            members[id] = (card[0], card[1])
    return members


def table(items: list[list[str]]) -> dict[bytes, bytes | None]:
    """The last content of each key, which is None if the key was deleted."""
    return {bytes.fromhex(key): None if data == "deleted" else bytes.fromhex(data) for key, data, *_ in items}


def has(command: Command, *item: str) -> Coroutine[Any, Any, None]:
    """Waits until the command has given this item."""
    return command.until(lambda: list(item) in command.items)


#: The id of the topic that 0.1.12 joins by the name "lobby" and the empty secret.
LOBBY = "ec4b522112aa9cfadc038b9adc63d208f49f88d1298470efb375adbf05781974"

_names = (f"n{number}" for number in itertools.count())


class Refused(Exception):
    """The scenario needs an option that the driver has rightly refused."""


class World:
    """The nodes of a scenario. Handlers echo, except for requests that begin with `hold`, `refuse` or `double`."""

    def __init__(self, driver: Driver, folder: Path, is_page: bool) -> None:
        self.driver, self.folder, self.is_page = driver, folder, is_page
        self.calls: list[Call] = []
        self._nodes: list[Node] = []
        self._expected: dict[bytes, asyncio.Future[Call]] = {}
        driver.on_call = self._on_call

    def _on_call(self, call: Call) -> None:
        self.calls.append(call)
        if call.content in self._expected:
            self._expected.pop(call.content).set_result(call)
        elif call.content.startswith(b"refuse"):
            self.driver.begin("refuse", call.id, call.content.decode())
        elif not call.content.startswith(b"hold"):
            self.driver.begin("answer", call.id, call.content * (2 if call.content.startswith(b"double") else 1))

    async def node(self, *options: str, key: bytes | None = None, base: tuple[str, ...] = (PATIENT, CARELESS)) -> Node:
        """With an empty key, the driver generates one. The options replace those of the base."""
        name = next(_names)
        text = ",".join([*base, f"delivery.max_payload={MAX_PAYLOAD}", *options])
        words = ("node", name, text) if key is None else ("keyed", name, text, key)
        for option in ("dir", "log.path", "state_dir"):
            if self.is_page and f",{option}=" in text:
                await self.driver.begin(*words).fails(Code.INVALID_ARGUMENT, option)
                raise Refused(option)
        self._nodes.append(Node(name, await self.driver.do(*words)))
        return self._nodes[-1]

    async def keyed(self, option: str = "log.path") -> Node:
        """A node that can be a member of a managed topic."""
        return await self.node(f"{option}={self.folder / next(_names)}", key=b"")

    async def join(self, node: Node, ticket: str, nick: str = "", status: str = "", handler: str = "") -> Topic:
        topic = Topic(next(_names), node)
        await self.driver.do("join", topic.name, node.name, ticket, nick, status, handler)
        return topic

    async def alone(self, *options: str) -> Topic:
        return await self.join(await self.node(*options), await self.driver.do("create"))

    async def meet(self, first: Topic, node: Node, nick: str = "", status: str = "", handler: str = "") -> Topic:
        """Joins the topic of another node, and waits until both have a neighbor."""
        second = await self.join(node, await self.driver.do("ticket", first.name), nick, status, handler)
        for topic in (second, first):
            await self.driver.do("joined", topic.name)
        return second

    async def pair(self, *options: str, handler: str = "") -> tuple[Topic, Topic]:
        """Two members. The options and the handler are those of the second."""
        first = await self.alone()
        return first, await self.meet(first, await self.node(*options), handler=handler)

    async def queue(self, topic: Topic, cursor: int | str = "", verb: str = "subscribe") -> str:
        name = next(_names)
        await self.driver.do(verb, name, topic.name, cursor)
        return name

    def ask(self, topic: Topic, member: Topic | Node, content: bytes, timeout: int = NO_TIMEOUT) -> Command:
        node = member.node if isinstance(member, Topic) else member
        return self.driver.begin("request", topic.name, node.id, content, timeout)

    def ask_any(self, topic: Topic, content: bytes, timeout: int = NO_TIMEOUT) -> Command:
        return self.driver.begin("any", topic.name, content, timeout)

    def expect(self, content: bytes) -> asyncio.Future[Call]:
        """The next call of a handler with this content, which the scenario answers itself."""
        call = self._expected[content] = asyncio.get_running_loop().create_future()
        return call

    async def echoes(self, topic: Topic, member: Topic, content: bytes) -> None:
        assert bytes.fromhex(await self.ask(topic, member, content).ok()) == content

    async def hold(self, topic: Topic, member: Topic, count: int = HELD) -> list[tuple[Command, Call]]:
        """Sends requests, and waits until their handlers run."""

        async def one() -> tuple[Command, Call]:
            content = f"hold-{next(_names)}".encode()
            call = self.expect(content)
            while True:
                request = self.ask(topic, member, content)
                either: list[asyncio.Future[Any]] = [call, request.outcome]
                await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
                if call.done():
                    return request, call.result()
                # Nothing tells when the member has freed the capacity of earlier requests. If it never does, this hangs.
                await request.fails(Code.BUSY)
                await asyncio.sleep(0.05)

        return await asyncio.gather(*(one() for _ in range(count)))

    async def abandon(self, topic: Topic, member: Topic, count: int) -> list[Call]:
        """Cancels requests once their handlers run."""
        calls: list[Call] = []
        while len(calls) < count:
            held = await self.hold(topic, member, min(HELD, count - len(calls)))
            for request, _ in held:
                self.driver.cancel(request)
            for request, call in held:
                assert (await request.outcome).kind == "canceled", request
                calls.append(call)
        return calls

    async def resume(self, calls: list[Call]) -> None:
        """Has handlers echo, which must not have been canceled."""
        for call in calls:
            self.driver.begin("answer", call.id, call.content)
        assert {await call.end for call in calls} == {"resumed"}

    async def stop_with_short_timeout(self, node: Node) -> None:
        """For a node with a short `close_timeout`, which C reports as an error if it has run out."""
        self._nodes.remove(node)
        outcome = await self.driver.begin("stop", node.name).outcome
        assert outcome.kind == "ok" or outcome.code == Code.TIMEOUT, outcome

    async def close(self) -> None:
        await asyncio.gather(*(self.driver.do("stop", node.name) for node in self._nodes))
        # Nothing may wait for a closed node.
        for command in list(self.driver.commands.values()):
            await command.ok()
        for call in list(self.driver.calls.values()):
            await call.end


Scenario = Callable[[World], Coroutine[Any, Any, None]]
SCENARIOS: list[Scenario] = []


def scenario(function: Scenario) -> Scenario:
    SCENARIOS.append(function)
    return function


@scenario
async def messages_begun_in_order_arrive_in_order(world: World) -> None:
    writer, reader = await world.pair()
    queue = await world.queue(reader)
    # A large message takes longer to send, so small ones could overtake it. Together they are fewer bytes than the
    # writer keeps for a reader that stands still: 16 times MAX_PAYLOAD.
    sent = [content.ljust(0 if n % 40 else 5_000) for n, content in enumerate(numbered(0, TIMES * CAPACITY))]
    await world.driver.do("broadcast", writer.name, *sent)
    got = messages(await world.driver.items("read", queue, len(sent)))
    assert [message.content for message in got] == sent
    assert [(message.author, message.number) for message in got] == [(writer.node.id, n) for n in range(len(sent))]


@scenario
async def messages_have_any_bytes_up_to_the_limit(world: World) -> None:
    writer, reader = await world.pair()
    queue = await world.queue(reader)
    largest = bytes(range(256)) * (MAX_PAYLOAD // 256)
    sent = [b"", largest, b"\0\xff\n", b"same", b"same"]
    for _ in range(TIMES):
        await world.driver.begin("broadcast", writer.name, largest + b"!").fails(Code.TOO_LARGE, str(MAX_PAYLOAD))
        await world.driver.do("broadcast", writer.name, *sent)
        assert contents(await world.driver.items("read", queue, len(sent))) == sent


@scenario
async def messages_that_a_slow_reader_loses_are_counted(world: World) -> None:
    writer, reader = await world.pair(f"event_capacity={CAPACITY}")
    quick, slow = await world.queue(reader), await world.queue(reader)
    total, step = TIMES * CAPACITY, CAPACITY // 4
    for first in range(0, total, step):
        await world.driver.do("broadcast", writer.name, *numbered(first, step))
        assert contents(await world.driver.items("read", quick, step)) == numbered(first, step)
    await world.driver.do("close", reader.name)
    (kind, lost), *rest = await world.driver.items("read", slow, total)
    assert 0 < len(rest) <= CAPACITY and contents(rest) == numbered(total - len(rest), len(rest))
    # The count includes the events that are no messages.
    assert kind == "lagged" and int(lost) >= total - len(rest), (kind, lost)


@scenario
async def cursors_go_on_after_each_restart(world: World) -> None:
    options = (f"log.path={world.folder / 'log'}", f"event_capacity={CAPACITY}")
    ticket, count = await world.driver.do("create"), CAPACITY + 1
    cursor, read = 0, []
    for turn in range(TIMES + 1):
        topic = await world.join(await world.node(*options), ticket)
        if turn > 0:
            got = messages(await world.driver.items("read", await world.queue(topic, cursor), count))
            assert [message.content for message in got] == numbered((turn - 1) * count, count)
            cursor = got[-1].cursor
            read += got
        if turn < TIMES:
            await world.driver.do("broadcast", topic.name, *numbered(turn * count, count))
            await world.driver.do("stop", topic.node.name)
    for start, expected in ((0, read), (read[99].cursor, read[100:]), (cursor, [])):
        stored = await world.queue(topic, start, "stored")
        assert messages(await world.driver.items("read", stored, len(read) + 1)) == expected
    paged: list[Message] = []
    while page := messages(await world.driver.items("page", topic.name, paged[0].cursor if paged else "", CAPACITY)):
        assert len(page) == min(CAPACITY, len(read) - len(paged))
        paged = page + paged
    assert paged == read


@scenario
async def cursors_lose_nothing_for_a_slow_reader(world: World) -> None:
    writer, reader = await world.pair(f"log.path={world.folder / 'log'}", f"event_capacity={CAPACITY}")
    await world.driver.begin("subscribe", "none", writer.name, 0).fails(Code.INVALID_ARGUMENT, "log.path")
    queues = [await world.queue(reader, 0), await world.queue(reader, 0)]
    sent = numbered(0, TIMES * CAPACITY)
    await world.driver.do("broadcast", writer.name, *sent)
    for queue in queues:
        assert contents(await world.driver.items("read", queue, len(sent))) == sent


@scenario
async def confirmations_count_the_members_that_store(world: World) -> None:
    author, reader = await world.pair()
    await world.queue(reader)
    confirm = partial(world.driver.begin, "confirm", author.name)
    await confirm(b"delivered", 0, NO_TIMEOUT).ok()
    await world.meet(author, await world.node(f"log.path={world.folder / 'job'}", "delivery.publish_only=true"))
    await confirm(b"not stored", "", 1000).fails(Code.TIMEOUT)
    keeper = await world.meet(author, await world.node(f"log.path={world.folder / 'first'}"))
    await confirm(b"stored", "", NO_TIMEOUT).ok()
    assert contents(await world.driver.items("page", keeper.name, "", 1)) == [b"stored"]
    await confirm(b"stored once", 2, 1000).fails(Code.TIMEOUT)
    twice = confirm(b"stored twice", 2, NO_TIMEOUT)
    await world.meet(author, await world.node(f"log.path={world.folder / 'second'}"))
    await twice.ok()
    await confirm(b"past the limit", 9, NO_TIMEOUT).fails(Code.INVALID_ARGUMENT, "at most 8")
    waiting = confirm(b"at the limit", 8, NO_TIMEOUT)
    await confirm(b"meanwhile", 2, NO_TIMEOUT).ok()
    await world.driver.do("close", author.name)
    await waiting.fails(Code.CLOSED)


@scenario
async def requests_that_are_answered_or_refused_free_their_capacity(world: World) -> None:
    client, server = await world.pair(handler="plain")
    sent = numbered(0, TIMES * OPEN_REQUESTS)
    await asyncio.gather(*(world.echoes(client, server, content) for content in sent))
    refused = [b"refuse-" + content for content in sent]
    await asyncio.gather(*(world.ask(client, server, text).is_refused("handler", text.decode()) for text in refused))
    assert sorted(call.content for call in world.calls) == sorted(sent + refused), "each is handled once"
    assert {call.author for call in world.calls} == {client.node.id}


@scenario
async def the_text_of_a_handlers_failure_stays_on_its_node(world: World) -> None:
    client, server = await world.pair()
    for kind in ("plain", "cancelable"):
        await world.driver.do("handle", server.name, kind)
        password = f"hunter2-{kind}"
        call, request = world.expect(b"report"), world.ask(client, server, b"report")
        await world.driver.do("fail", (await call).id, password)
        await request.is_refused("handler")
        assert password not in request.outcome.result().text

        # A page logs to the browser's console.
        while not world.is_page and password.encode() not in world.driver.diagnostics:
            await asyncio.sleep(0.05)
        await world.ask(client, server, b"refuse-on-purpose").is_refused("handler", "refuse-on-purpose")


@scenario
async def requests_have_any_bytes_up_to_the_limit(world: World) -> None:
    client, server = await world.pair(handler="cancelable")
    largest = bytes(range(256)) * (MAX_PAYLOAD // 256)
    for _ in range(TIMES):
        await world.ask(client, server, largest + b"!").fails(Code.TOO_LARGE, str(MAX_PAYLOAD))
        await world.ask(client, server, b"double" + largest[6:]).fails(Code.REFUSED, str(MAX_PAYLOAD))
        for content in (b"", largest):
            await world.echoes(client, server, content)


@scenario
async def requests_fail_with_their_reason_until_there_is_a_handler(world: World) -> None:
    client, server = await world.pair()
    stranger = await world.node()
    await asyncio.gather(
        world.ask(client, server, b"").fails(Code.UNSUPPORTED),
        world.ask(client, stranger, b"").fails(Code.NOT_A_MEMBER),
        world.ask(client, client, b"").fails(Code.INVALID_ARGUMENT, "this node itself"),
    )
    for _ in range(TIMES):
        await world.driver.do("handle", server.name, "plain")
        await world.resume(await world.abandon(client, server, 1))
        await world.driver.do("handle", server.name, "cancelable")
        (cancelable,) = await world.abandon(client, server, 1)
        assert await cancelable.end == "canceled"
        await world.echoes(client, server, b"ping")


@scenario
async def any_member_that_serves_gets_its_share(world: World) -> None:
    client, _bystander = await world.pair()
    workers = [await world.meet(client, await world.node(), handler=kind) for kind in ("plain", "cancelable")]
    answered = {worker.node.id: 0 for worker in workers}
    sent: list[bytes] = []
    while min(answered.values()) < TIMES:
        sent.append(bytes(range(len(sent) % 257)))
        member, content = (await world.ask_any(client, sent[-1]).ok()).split(",")
        assert bytes.fromhex(content) == sent[-1]
        answered[member] += 1
    await world.ask_any(client, b"refuse-it").fails(Code.REFUSED, "refuse-it")
    await world.ask_any(client, bytes(MAX_PAYLOAD + 1)).fails(Code.TOO_LARGE, str(MAX_PAYLOAD))
    assert [call.content for call in world.calls] == [*sent, b"refuse-it"], "each is handled once"


@scenario
async def any_member_is_asked_again_after_its_handler_answers_busy(world: World) -> None:
    client, server = await world.pair()
    for kind in ("plain", "cancelable"):
        await world.driver.do("handle", server.name, kind)
        for _ in range(2 * RUNNING_HANDLERS // HELD):
            held = await world.hold(client, server)
            await asyncio.gather(*(world.driver.do("busy", call.id) for _, call in held))
            await asyncio.gather(*(request.fails(Code.BUSY) for request, _ in held))
        declined, request = world.expect(b"job"), world.ask_any(client, b"job")
        await world.driver.do("busy", (await declined).id)
        assert await request.ok() == f"{server.node.id},{b'job'.hex()}"


@scenario
async def any_member_is_awaited_until_the_call_ends(world: World) -> None:
    client, server = await world.pair()
    canceled, waiting = world.ask_any(client, b"canceled"), world.ask_any(client, b"job")
    await world.ask_any(client, b"expired", 100).fails(Code.UNSUPPORTED)
    world.driver.cancel(canceled)
    assert (await canceled.outcome).kind == "canceled"
    await world.driver.do("handle", server.name, "plain")
    assert await waiting.ok() == f"{server.node.id},{b'job'.hex()}"
    # A member does not ask itself.
    closed = world.ask_any(server, b"closed")
    await world.echoes(client, server, b"ping")
    await world.driver.do("close", server.name)
    await closed.fails(Code.CLOSED)
    assert [call.content for call in world.calls] == [b"job", b"ping"]


@scenario
async def cancellation_reaches_handlers_that_opt_in(world: World) -> None:
    client, server = await world.pair(handler="cancelable")
    ((waiting, open_call),) = await world.hold(client, server, 1)
    calls = await world.abandon(client, server, TIMES * OPEN_REQUESTS)
    assert {await call.end for call in calls} == {"canceled"}
    await world.resume([open_call])
    assert bytes.fromhex(await waiting.ok()) == open_call.content


@scenario
async def cancellation_by_a_timeout_reaches_them_too(world: World) -> None:
    client, server = await world.pair(handler="cancelable")
    # A request that times out early never reaches a handler, so the timeout grows until enough have.
    timeout = 20
    while len(world.calls) < TIMES * HELD:
        before = len(world.calls)
        ends = await asyncio.gather(*(world.ask(client, server, b"hold", timeout).outcome for _ in range(HELD)))
        # A member that is slow to notice the timeouts is busy.
        assert {end.code for end in ends} <= {Code.TIMEOUT, Code.BUSY}, ends
        timeout *= 1 if len(world.calls) > before else 2
    assert {await call.end for call in list(world.calls)} == {"canceled"}


@scenario
async def cancellation_leaves_other_handlers_running_up_to_a_limit(world: World) -> None:
    client, server = await world.pair(handler="plain")
    running = await world.abandon(client, server, RUNNING_HANDLERS)
    for _ in range(TIMES):
        handled = len(world.calls)
        await asyncio.gather(*(world.ask(client, server, b"more").fails(Code.BUSY) for _ in range(OPEN_REQUESTS)))
        assert len(world.calls) == handled, "BUSY promises that no handler has run"
        await world.resume(running[:OPEN_REQUESTS])
        running = running[OPEN_REQUESTS:] + await world.abandon(client, server, OPEN_REQUESTS)
    await world.resume(running)


@scenario
async def cancellation_of_a_read_loses_no_message(world: World) -> None:
    writer, reader = await world.pair()
    queue = await world.queue(reader)
    total, items = TIMES * CAPACITY, []
    for first in range(0, total, 4):
        reading = world.driver.begin("read", queue, total + 1)
        await world.driver.do("broadcast", writer.name, *numbered(first, 4))
        if first % 8:
            # The cancellation then falls between the messages.
            await reading.until(partial(bool, reading.items))
        world.driver.cancel(reading)
        assert (await reading.outcome).kind == "canceled", reading
        items += reading.items
    if len(items) < total:
        items += await world.driver.items("read", queue, total - len(items))
    assert contents(items) == numbered(0, total)


async def sees(watch: Command, members: dict[str, tuple[str, str]]) -> None:
    await watch.until(lambda: present(watch.items) == members)


@scenario
async def members_are_described_at_the_join_and_after_it(world: World) -> None:
    began, watcher = time.time(), await world.alone()
    watch = world.driver.begin("watch", watcher.name)
    node, ticket = await world.node(), await world.driver.do("create")
    for nick, status, text in (("x" * 65, "", "nick"), ("", "x" * 1025, "status")):
        await world.driver.begin("join", "none", node.name, ticket, nick, status, "").fails(Code.INVALID_ARGUMENT, text)
    member = await world.meet(watcher, node, "Zoë", "idle")
    await sees(watch, {node.id: ("Zoë", "idle")})
    assert began - 1 <= int(watch.items[-1][4]) / 1000 <= time.time() + 1
    for turn in range(TIMES):
        card = (str(turn) * 64, str(turn) * 1024)
        await world.driver.begin("describe", member.name, card[0] + "!", "").fails(Code.INVALID_ARGUMENT, "nick")
        await world.driver.do("describe", member.name, *card)
        await sees(watch, {node.id: card})
    while present(await world.driver.items("members", watcher.name)) != {node.id: card}:
        await asyncio.sleep(0.05)


@scenario
async def members_come_and_go(world: World) -> None:
    watcher = await world.alone()
    watch = world.driver.begin("watch", watcher.name)
    for turn in range(TIMES):
        member = await world.meet(watcher, await world.node(), f"nick-{turn}")
        await sees(watch, {member.node.id: (f"nick-{turn}", "")})
        await world.driver.do(*(("close", member.name) if turn % 2 else ("stop", member.node.name)))
        await sees(watch, {})


@scenario
async def members_that_are_there_come_first_for_a_late_subscriber(world: World) -> None:
    # Its queues have room for one of them.
    watcher = await world.alone("event_capacity=1")
    members = [await world.meet(watcher, await world.node(), "nick") for _ in range(3)]
    there = {member.node.id: ("nick", "") for member in members}
    watches = [world.driver.begin("watch", watcher.name)]
    await sees(watches[0], there)
    for turn in range(TIMES):
        # One subscriber begins while nothing changes, and one while a change is on its way.
        watches.append(world.driver.begin("watch", watcher.name))
        await sees(watches[-1], there)
        member = members[turn % len(members)]
        await world.driver.do("describe", member.name, "nick", turn)
        there[member.node.id] = ("nick", str(turn))
        await asyncio.sleep(0.02 * turn)
        watches.append(world.driver.begin("watch", watcher.name))
        await asyncio.gather(*(sees(watch, there) for watch in watches))
    await world.driver.do("close", members[0].name)
    del there[members[0].node.id]
    await asyncio.gather(*(sees(watch, there) for watch in watches))


@scenario
async def closing_drains_open_requests(world: World) -> None:
    ours, theirs = await world.node(), await world.node()
    for _ in range(TIMES):
        client = await world.join(ours, await world.driver.do("create"))
        server = await world.meet(client, theirs, handler="cancelable")
        held = await world.hold(client, server)
        closing = world.driver.begin("close", server.name)
        # Closing has begun once the member takes no new requests.
        while (probe := await world.ask(client, server, b"ping").outcome).kind == "ok":
            pass
        assert probe.code in (Code.UNSUPPORTED, Code.NOT_A_MEMBER), probe
        assert not closing.outcome.done()
        await world.resume([call for _, call in held])
        for request, call in held:
            assert bytes.fromhex(await request.ok()) == call.content
        await closing.ok()


@scenario
async def closing_ends_every_wait(world: World) -> None:
    theirs = await world.node()
    for turn in range(TIMES):
        client = await world.alone()
        server = await world.meet(client, theirs, handler="cancelable")
        reading = world.driver.begin("read", await world.queue(client), 1)
        held = await world.hold(client, server)
        for _ in range(2):
            await world.driver.do(*(("close", client.name) if turn % 2 else ("stop", client.node.name)))
        await reading.ok()
        assert reading.items == []
        for request, call in held:
            await request.fails(Code.CLOSED)
            assert await call.end == "canceled"
        await world.ask(client, server, b"").fails(Code.CLOSED)
        for verb, *words in (["broadcast", "21"], ["members"], ["watch"], ["handle", "plain"]):
            await world.driver.begin(verb, client.name, *words).fails(Code.CLOSED)


@scenario
async def closing_reports_a_log_that_the_disk_refuses(world: World) -> None:
    if sys.platform != "linux":
        return
    ticket = await world.driver.do("create")
    limits = resource.prlimit(world.driver.pid, resource.RLIMIT_FSIZE)
    for turn in range(TIMES):
        path = world.folder / f"log{turn}"
        topic = await world.join(await world.node(f"log.path={path}"), ticket)
        close = ("close", topic.name) if turn % 2 else ("stop", topic.node.name)
        # The journal takes the message. The redo log adds the index to it, which exceeds the limit.
        content = (b"%d" % turn).ljust(3750)
        resource.prlimit(world.driver.pid, resource.RLIMIT_FSIZE, (4096, limits[1]))
        try:
            await world.driver.do("broadcast", topic.name, content)
            outcome = await world.driver.begin(*close).outcome
            assert outcome.code == Code.SYSTEM and f"{path} cannot be written" in outcome.text, outcome
            await world.driver.do(*close)
        finally:
            resource.prlimit(world.driver.pid, resource.RLIMIT_FSIZE, limits)
        topic = await world.join(await world.node(f"log.path={path}"), ticket)
        assert contents(await world.driver.items("page", topic.name, "", 2)) == [content]
        await world.driver.do("stop", topic.node.name)


@scenario
async def a_log_is_one_file_when_close_returns(world: World) -> None:
    ticket, path = await world.driver.do("create"), world.folder / "log0"
    for turn in range(TIMES):
        # No disk is fast enough for this limit.
        topic = await world.join(await world.node(f"log.path={path}", "close_timeout=0s"), ticket)
        assert contents(await world.driver.items("page", topic.name, "", TIMES)) == numbered(0, turn)
        await world.driver.do("broadcast", topic.name, *numbered(turn, 1))
        # C also says that the rest of the topic goes on closing.
        await world.driver.begin(*(("close", topic.name) if turn % 2 else ("stop", topic.node.name))).outcome
        assert list(world.folder.iterdir()) == [path]
        path = path.rename(world.folder / f"log{turn + 1}")


@scenario
async def a_backup_is_a_closed_log_and_the_topic_runs_on(world: World) -> None:
    do, begin, (path, copy) = world.driver.do, world.driver.begin, (str(world.folder / it) for it in ("log", "copy"))
    ticket = await do("create")
    topic = await world.join(await world.node(f"log.path={path}"), ticket)
    for turn in range(TIMES):
        await do("broadcast", topic.name, *numbered(3 * turn, 3))
        await do("backup", topic.name, copy)
    await do("broadcast", topic.name, b"later")
    assert [file.name for file in world.folder.iterdir() if not file.name.startswith("log")] == ["copy"]
    await begin("backup", topic.name, path).fails(Code.INVALID_ARGUMENT, "path")
    await begin("backup", topic.name, str(world.folder / "absent/copy")).fails(Code.SYSTEM, "absent")
    await begin("backup", (await world.alone()).name, copy).fails(Code.INVALID_ARGUMENT, "log.path")
    await do("stop", topic.node.name)
    await begin("backup", topic.name, copy).fails(Code.CLOSED)
    restored = await world.join(await world.node(f"log.path={copy}"), ticket)
    assert contents(await world.driver.items("page", restored.name, "", 4 * TIMES)) == numbered(0, 3 * TIMES)


@scenario
async def a_keepers_log_has_its_saved_limits_unless_the_program_gives_others(world: World) -> None:
    do = world.driver.do
    ticket = KEEPERS_LOG.with_suffix(".ticket").read_text().strip()

    async def old_messages_left(*limits: str) -> int:
        path = shutil.copy(KEEPERS_LOG, world.folder / next(_names))
        topic = await world.join(await world.node(f"log.path={path}", *limits), ticket)
        # Downtime counts only once the node has met a member. This one fetches no message that it could give back.
        witness = await world.meet(topic, await world.node("delivery.publish_only=true"))
        for _ in range(TIMES):
            await do("confirm", witness.name, b"new", 1, NO_TIMEOUT)

        page = await world.driver.items("page", topic.name, "", 4 * TIMES)
        for node in witness.node, topic.node:
            await do("stop", node.name)
        return sum(content != b"new" for content in contents([item for item in page if item[0] == "message"]))

    assert await old_messages_left() == 10
    assert await old_messages_left("log.size=1MiB") == 10
    assert await old_messages_left("log.keep=91d") == 0


@scenario
async def members_have_a_path_and_strangers_none(world: World) -> None:
    (first, second), stranger = await world.pair(), await world.node()
    relayed, milliseconds = (await world.driver.do("path", first.node.name, second.node.id)).split(",")
    assert relayed == str(world.is_page).lower() and 0 <= float(milliseconds) < NO_TIMEOUT
    assert await world.driver.do("path", first.node.name, stranger.id) == "none"


@scenario
async def an_invitation_admits_one_lasting_key_with_its_role(world: World) -> None:
    do, begin, node = world.driver.do, world.driver.begin, await world.keyed()
    owner = Topic(next(_names), node)
    await do("create_topic", owner.name, node.name)
    used, canceled = [await do("invite", owner.name, READER, NO_TIMEOUT) for _ in range(2)]
    await do("revoke", owner.name, canceled)
    await begin("invite", owner.name, READER, 999).fails(Code.INVALID_ARGUMENT, "expires")
    await begin("join", "", (await world.node()).name, used, "", "", "").fails(Code.INVALID_ARGUMENT, "lasting key")
    reader = await world.join(await world.keyed("state_dir"), used)
    for invitation, cause in (used, "used"), (canceled, "canceled"):
        await begin("join", "", (await world.keyed()).name, invitation, "", "", "").is_refused(
            f"invitation_{cause}", cause
        )
    await begin("broadcast", reader.name, b"no").is_refused("read_only", "reader")
    await begin("remove", reader.name, node.id).is_refused("not_admin", "admins")
    read = begin("read", await world.queue(reader), 1)
    await do("broadcast", owner.name, b"hello")
    await read.ok()
    assert contents(read.items) == [b"hello"]
    await begin("access", (await world.alone()).name, "").fails(Code.INVALID_ARGUMENT, "not managed")


@scenario
async def an_admin_admits_keys_and_removes_one_which_is_told(world: World) -> None:
    do, begin, node = world.driver.do, world.driver.begin, await world.keyed()
    owner = await world.join(node, await do("managed", node.id))
    admin = await world.join(await world.keyed(), await do("invite", owner.name, ADMIN, NO_TIMEOUT))
    lost, absent = await world.keyed(), await world.keyed()
    await do("grant", admin.name, WRITER, lost.id, absent.id)
    writer = await world.meet(owner, lost)
    # If the owner lacked the message, collecting it would raise the version once more.
    await do("confirm", writer.name, b"before", 2, NO_TIMEOUT)
    changed, told = begin("access", owner.name, 2), begin("access", writer.name, 3)
    await do("remove", admin.name, lost.id)
    for found in await changed.ok(), await do("access", admin.name, ""):
        version, signer, has_conflict, *keys = found.split(",")
        assert (version, signer, has_conflict) == ("3", node.id, "false")
        assert set(keys) == {f"{node.id}={ADMIN}", f"{admin.node.id}={ADMIN}", f"{absent.id}={WRITER}", lost.id}
    await told.is_refused("removed", "removed")
    await begin("broadcast", writer.name, b"after").is_refused("removed", "removed")
    await do("stop", node.name)
    await begin("remove", admin.name, absent.id).fails(Code.NOT_A_MEMBER, "owner")


@scenario
async def a_stolen_key_keeps_only_the_messages_that_the_owner_has(world: World) -> None:
    do, node = world.driver.do, await world.keyed()
    owner = await world.join(node, await do("managed", node.id))
    thief = await world.join(await world.keyed("state_dir"), await do("invite", owner.name, WRITER, NO_TIMEOUT))
    await do("confirm", thief.name, b"before", 1, NO_TIMEOUT)
    keeper = await world.join(await world.keyed(), await do("invite", owner.name, WRITER, NO_TIMEOUT))
    ticket = await do("ticket", keeper.name)
    await do("close", owner.name)
    thief = await world.join(thief.node, ticket)
    await do("confirm", thief.name, b"forged", 1, NO_TIMEOUT)
    for member in thief, keeper:
        await do("close", member.name)
    owner = await world.join(node, ticket)
    await do("stolen", owner.name, thief.node.id)
    keeper = await world.meet(owner, keeper.node)
    await do("broadcast", keeper.name, b"after")
    items = await world.driver.items("read", await world.queue(owner, 0), 2)
    assert contents([item for item in items if item[0] == "message"]) == [b"before", b"after"]
    assert thief.node.id in (await do("access", keeper.name, "")).split(",")


@scenario
async def values_reach_a_newcomer_and_a_watch(world: World) -> None:
    do, begin, items = world.driver.do, world.driver.begin, world.driver.items
    began, (first, second) = time.time(), await world.pair()
    await world.queue(second)
    odd, binary = "küche/<b> \n\N{FIRE}".encode(), bytes(range(256))
    # These writes wait for the first catch-up, and still take effect in the order of their calls.
    await do("set", first.name, b"kitchen/temp", "", NO_TIMEOUT, *numbered(0, 100))
    for key, content in (odd, binary), (b"cellar/temp", b""), (b"__proto__", b"plain"), (b"cellar/leak", b"dry"):
        await do("set", first.name, key, "", NO_TIMEOUT, content)
    await do("delete", first.name, b"cellar/leak", 0, NO_TIMEOUT)
    held = {b"kitchen/temp": b"99", odd: binary, b"cellar/temp": b"", b"__proto__": b"plain"}
    assert table(await items("values", first.name, b"#", "")) == held
    assert table(await items("values", second.name, b"#", NO_TIMEOUT)) == held
    assert await items("get", second.name, b"cellar/leak") == []
    ((key_word, content_word, author, sent_at, replayed),) = await items("get", second.name, odd)
    assert (key_word, content_word, author, replayed) == (odd.hex(), binary.hex(), first.node.id, "false")
    assert began - 1 <= int(sent_at) / 1000 <= time.time() + 1

    late = await world.meet(first, await world.node())
    temperatures: dict[bytes, bytes | None] = {b"kitchen/temp": b"99", b"cellar/temp": b""}
    assert table(await items("values", late.name, b"+/temp", NO_TIMEOUT)) == temperatures
    watch = begin("follow", late.name, b"+/temp")
    await watch.until(lambda: table(watch.items) == temperatures)
    await do("set", second.name, b"kitchen/light", "", NO_TIMEOUT, b"on")
    await do("set", second.name, b"kitchen/temp", "", NO_TIMEOUT, *numbered(100, 100))
    await do("delete", late.name, b"cellar/temp", "", NO_TIMEOUT)
    await watch.until(lambda: table(watch.items) == {b"kitchen/temp": b"199", b"cellar/temp": None})
    seen = [int(bytes.fromhex(item[1])) for item in watch.items if item[0] == b"kitchen/temp".hex()]
    assert seen == sorted(set(seen)), seen
    await do("close", late.name)
    await watch.ok()
    await begin("get", late.name, b"kitchen/temp").fails(Code.CLOSED)
    await begin("set", late.name, b"kitchen/temp", "", NO_TIMEOUT, b"").fails(Code.CLOSED)


@scenario
async def values_beyond_a_limit_are_refused_and_nothing_is_lost(world: World) -> None:
    do, begin, items = world.driver.do, world.driver.begin, world.driver.items
    alone = await world.alone()
    await begin("set", alone.name, b"key", "", 1000, b"early").fails(Code.TIMEOUT, "nothing was written")
    await begin("values", alone.name, b"#", 100).fails(Code.TIMEOUT)
    assert await items("values", alone.name, b"#", "") == []

    topic = await world.meet(alone, await world.node("values.size=100KiB"))
    longest, largest = MAX_KEY * b"k", bytes(MAX_VALUE)
    await do("set", topic.name, longest, "", NO_TIMEOUT, largest)
    for key, stores, content, code, told in (
        (b"key", "", largest + b"!", Code.TOO_LARGE, "content: 65537 bytes, the limit of a value is 65536 bytes"),
        (b"key", "", largest, Code.REFUSED, "bytes, the limit is 102400 bytes"),
        (longest + b"k", "", b"", Code.INVALID_ARGUMENT, "key: 256 bytes, 1 to 255 are allowed"),
        (b"", "", b"", Code.INVALID_ARGUMENT, "key: 0 bytes, 1 to 255 are allowed"),
        (b"a/+", "", b"", Code.INVALID_ARGUMENT, 'key: "a/+" has + or #'),
        (b"key", "9", b"", Code.INVALID_ARGUMENT, "stores: 9, at most 8 are allowed"),
    ):
        for _ in range(TIMES):
            await begin("set", topic.name, key, stores, NO_TIMEOUT, content).fails(code, told)
    for key, told in (b"a\0b", "NUL"), (b"a\xffb", "UTF-8"):
        outcome = await begin("set", topic.name, key, "", NO_TIMEOUT, b"").outcome
        assert outcome.text == "impossible" or (outcome.code and "key: " in outcome.text and told in outcome.text), (
            outcome
        )
    await begin("get", topic.name, b"#").fails(Code.INVALID_ARGUMENT, "key: ")
    await begin("delete", topic.name, b"#", "", NO_TIMEOUT).fails(Code.INVALID_ARGUMENT, "key: ")
    for wrong, told in (b"#/a", 'filter: "#/a" is given'), (longest + b"k", "filter: 256 bytes, 1 to 255"):
        await begin("values", topic.name, wrong, NO_TIMEOUT).fails(Code.INVALID_ARGUMENT, told)
        await begin("follow", topic.name, wrong).fails(Code.INVALID_ARGUMENT, told)

    # No member has a log. A write that waits for a keeper holds up no later one.
    unconfirmed = begin("set", topic.name, b"key", 1, 1000, b"unconfirmed")
    await unconfirmed.fails(Code.TIMEOUT, "this node has the write", is_written=True)
    watch, waiting = begin("follow", topic.name, b"waits"), begin("set", topic.name, b"waits", 1, NO_TIMEOUT, b"")
    await watch.until(lambda: bool(watch.items))
    await do("set", topic.name, b"waits", 0, NO_TIMEOUT, b"later")
    held = {longest: largest, b"key": b"unconfirmed", b"waits": b"later"}
    assert table(await items("values", alone.name, b"#", NO_TIMEOUT)) == held
    await do("close", topic.name)
    await waiting.fails(Code.CLOSED)


@scenario
async def a_leaf_gets_only_the_values_of_its_filters(world: World) -> None:
    do, begin = world.driver.do, world.driver.begin
    host, _other = await world.pair()
    for key in b"0/a", b"15/a", b"16/a":
        await do("set", host.name, key, "", NO_TIMEOUT, b"1")
    keys = "values.keys=" + ",".join(f"{number}/#" for number in range(16))
    await begin("node", "none", f"{keys},16/#").fails(
        Code.INVALID_ARGUMENT, "values.keys: 17 filters are given, 16 are"
    )
    for option in keys, "log.outbox=true":
        join = begin("join", "none", (await world.node(option)).name, await do("create"), "", "", "")
        await join.fails(Code.INVALID_ARGUMENT, "needs delivery.publish_only=true")
    leaf = await world.meet(host, await world.node(keys, "log.outbox=true", "delivery.publish_only=true"))
    assert table(await world.driver.items("values", leaf.name, b"#", NO_TIMEOUT)) == {b"0/a": b"1", b"15/a": b"1"}
    for _ in range(TIMES):
        await begin("values", leaf.name, b"16/a", NO_TIMEOUT).fails(Code.INVALID_ARGUMENT, "values.keys")
        await begin("follow", leaf.name, b"16/a").fails(Code.INVALID_ARGUMENT, "values.keys")


@scenario
async def a_watch_tells_present_values_from_changes(world: World) -> None:
    do, begin = world.driver.do, world.driver.begin
    writer, _other = await world.pair()
    await do("set", writer.name, b"old", "", NO_TIMEOUT, b"1")
    # The newcomer's watch mostly begins before its first catch-up, and the writer's begins with the value.
    newcomer = await world.join(await world.node(), await do("ticket", writer.name))
    watches = [begin("follow", topic.name, b"#") for topic in (newcomer, writer)]
    for watch in watches:
        await watch.until(partial(bool, watch.items))
    for topic in newcomer, writer:
        await do("values", topic.name, b"#", NO_TIMEOUT)
    await do("set", writer.name, b"old", "", NO_TIMEOUT, b"2")
    await do("set", newcomer.name, b"new", "", NO_TIMEOUT, b"3")
    for watch in watches:
        await watch.until(partial(lambda items: len(items) == 3, watch.items))
        flags = {bytes.fromhex(content): replayed for _, content, _, _, replayed in watch.items}
        assert flags == {b"1": "true", b"2": "false", b"3": "false"}
    for _ in range(TIMES):
        ((_, content, _, _, replayed),) = await world.driver.items("first", writer.name, b"old")
        assert (bytes.fromhex(content), replayed) == (b"2", "true")


@scenario
async def a_port_that_is_taken_is_no_error_of_the_disk(world: World) -> None:
    if world.is_page:
        raise Refused("bind_addresses")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        await world.driver.begin("node", "none", f"bind_addresses=127.0.0.1:{port}").fails(Code.BIND)
        testnet = world.driver.begin("testnet", port)
        if (await testnet.outcome).text != "impossible":
            await testnet.fails(Code.BIND, str(port))


@scenario
async def a_log_that_another_process_has_locked_is_told_from_other_errors(world: World) -> None:
    path, ticket = world.folder / "log", await world.driver.do("create")
    node = await world.node(f"log.path={path}")
    await world.driver.do("close", (await world.join(node, ticket)).name)
    with path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        refused = world.driver.begin("join", "none", node.name, ticket, "", "", "")
        await refused.fails(Code.INVALID_ARGUMENT, "another process", is_log_locked=True)
    await world.join(node, ticket)


@scenario
async def a_join_takes_options_a_schedule_and_a_timeout(world: World) -> None:
    do, half_hour, change = world.driver.do, 1_800_000, 1_000_000_000_000
    writer, outsider = Topic(next(_names), await world.node()), await world.node()
    reader = Topic(next(_names), await world.node("values.size=1KiB"))
    begins = await do("join_with", writer.name, writer.node.name, await do("create"), MAX_PAYLOAD, "", change, "new")
    assert int(begins) == change - change % half_hour + half_hour
    ticket = await do("ticket", writer.name)
    excluded = world.driver.begin("join_with", "none", outsider.name, ticket, MAX_PAYLOAD, 500, change, "other")
    await do("join_with", reader.name, reader.node.name, ticket, MAX_PAYLOAD // 2, NO_TIMEOUT, change, "new")
    assert (await do("about", reader.name)).split(",")[2] == str(MAX_PAYLOAD // 2)
    await excluded.fails(Code.TIMEOUT)
    # The node's other options stay.
    await world.driver.begin("set", reader.name, b"key", "", NO_TIMEOUT, bytes(1024)).is_refused(
        "table_full", "1024 bytes"
    )

    # A message above the reader's own limit is missing for it.
    queue = await world.queue(reader)
    await do("joined", writer.name)
    await do("broadcast", writer.name, b"0", b"1")
    items = await world.driver.items("read", queue, 2)
    await do("broadcast", writer.name, bytes(MAX_PAYLOAD), b"3")
    missed, last = await world.driver.items("read", queue, 1)
    assert contents([*items, last]) == [b"0", b"1", b"3"]
    assert missed == ["missed", "1", writer.node.id, "2", last[5]]


@scenario
async def a_dialed_peer_comes_and_goes_as_a_neighbor(world: World) -> None:
    do, begin, topic_id = world.driver.do, world.driver.begin, "ab" * 32
    first, second = [Topic(next(_names), await world.node()) for _ in range(2)]
    # Neither can read the other's records, so only the address makes them meet.
    for topic, secret in (first, "one"), (second, "other"):
        await do("join_id", topic.name, topic.node.name, topic_id, secret)
    assert (await do("about", first.name)).startswith(f"{topic_id},1,")
    observing = begin("observe", await world.queue(first))
    await do("dial", first.name, second.node.name)
    neighborhood = [["state", "true"], ["up", second.node.id]]
    for item in neighborhood:
        await has(observing, *item)

    # A later queue begins with the present state. Closing it ends only that queue.
    later = await world.queue(first)
    drained = begin("drain", later)
    assert await drained.ok() == "impossible" or drained.items[:2] == neighborhood, drained
    await do("unsubscribe", later)
    await do("observe", later)

    assert await do("is_closed", second.node.name) == "false"
    await do("stop", second.node.name)
    assert await do("is_closed", second.node.name) == "true"
    await has(observing, "down", second.node.id)
    await observing.until(lambda: [item for item in observing.items if item[0] == "state"][-1] == ["state", "false"])


@scenario
async def two_nodes_with_one_key_are_both_told(world: World) -> None:
    ticket, key = await world.driver.do("create"), secrets.token_bytes(32)
    first = await world.join(await world.node(key=key), ticket)
    if world.is_page:
        await world.driver.begin("keyed", "none", "", key).fails(Code.INVALID_ARGUMENT, "another tab or node uses it")
        raise Refused("a key that is in use")
    for twin in first, await world.join(await world.node(key=key), ticket):
        await has(world.driver.begin("observe", await world.queue(twin)), "key_in_use")


@scenario
async def a_request_is_taken_from_a_queue_or_lost_when_its_node_closes(world: World) -> None:
    client, server = await world.pair("close_timeout=200ms")
    serving, request = world.driver.begin("serve", server.name), world.ask_any(client, b"job")
    if await serving.ok() == "impossible":
        await world.driver.do("handle", server.name, "plain")
    assert await request.ok() == f"{server.node.id},{b'job'.hex()}"

    await world.driver.do("handle", server.name, "cancelable")
    ((request, _),) = await world.hold(client, server, 1)
    await world.stop_with_short_timeout(server.node)
    await request.fails(Code.LOST)


@scenario
async def a_message_says_who_sent_it_when_and_to_whom(world: World) -> None:
    do, began = world.driver.do, time.time()
    writer, reader = await world.pair()
    queue, sessions = await world.queue(reader), set()
    for verb, is_neighbors_only in ("broadcast", "false"), ("to_neighbors", "true"):
        await do(verb, writer.name, b"hello")
        ((*_, session, sent_at, peer, signed, _replayed, late, direct, neighbors_only),) = await world.driver.items(
            "read", queue, 1
        )
        assert (peer, signed, late, neighbors_only) == (writer.node.id, "true", "false", is_neighbors_only)
        assert began - 1 <= int(sent_at) / 1000 <= time.time() + 1
        sessions.add(int(session))
    assert direct == "true" and len(sessions) == 1 and min(sessions) > 0
    newcomer = await world.meet(writer, await world.node("delivery.history=1"))
    ((*_, replayed, _late, _direct, _neighbors_only),) = await world.driver.items(
        "read", await world.queue(newcomer), 1
    )
    assert replayed == "true"
    await has(world.driver.begin("observe", await world.queue(newcomer)), "history_end")


@scenario
async def a_topic_says_what_it_is_and_who_has_a_message(world: World) -> None:
    do = world.driver.do
    writer, reader = await world.pair()
    # A member without a log confirms only if its program reads.
    await world.queue(reader)
    assert list(present(await world.driver.items("holders", writer.name, b"hello"))) == [reader.node.id]
    # A page's statistics are a snapshot, which may be a moment old.
    while (about := (await do("about", writer.name)).split(","))[4] == "0":
        await asyncio.sleep(0.05)
    topic_id, protocol, max_size, is_joined, _sent, lookups, *neighbors = about
    assert (protocol, max_size, is_joined, neighbors) == ("2", str(MAX_PAYLOAD), "true", [reader.node.id])
    assert len(topic_id) == 64 and int(lookups) >= 0 and (await do("about", reader.name)).startswith(topic_id)


@scenario
async def a_name_and_a_secret_make_a_topic(world: World) -> None:
    do, node = world.driver.do, await world.node()
    ids = []
    for name, secret in ("team", "secret"), ("team", "secret"), ("team", "other"):
        topic = next(_names)
        await do("join_name", topic, node.name, name, secret)
        ids.append((await do("about", topic)).split(",")[0])
    assert ids[0] == ids[1] != ids[2]
    assert await do("inspect", await do("ticket", topic)) == "team,,false"
    derived = await world.join(node, await do("derive", "team", "secret"))
    assert (await do("about", derived.name)).split(",")[0] == ids[0]
    assert await do("inspect", await do("managed", node.id)) == f",{node.id},false"


@scenario
async def an_empty_secret_is_refused_and_a_public_topic_has_a_ticket(world: World) -> None:
    driver, node = world.driver, await world.node()
    await driver.begin("join_name", next(_names), node.name, "lobby", "").fails(Code.INVALID_ARGUMENT, "it is empty")
    await driver.begin("derive", "lobby", "").fails(Code.INVALID_ARGUMENT, "it is empty")

    ticket = await driver.do("public", "lobby")
    assert await driver.do("inspect", ticket) == "lobby,,false"
    public = await world.join(node, ticket)
    assert (await driver.do("about", public.name)).split(",")[0] == LOBBY

    in_version_1 = await world.node("protocol=v1")
    await driver.do("join_name", next(_names), in_version_1.name, "lobby", "")


@scenario
async def a_node_pauses_and_resumes_and_syncs_with_a_member(world: World) -> None:
    do, topic = world.driver.do, await world.alone()
    assert await do("sync", topic.node.name, 100) == "false"
    for change, flags in (
        ("network", "false,false"),
        ("pause", "true,false"),
        ("suspend", "true,true"),
        ("resume", "false,false"),
    ):
        assert await do("mode", topic.node.name, change) == f"{flags},1"
    first, second = await world.pair()
    await world.queue(second)
    await do("broadcast", first.name, b"hello")
    assert await do("sync", first.node.name, NO_TIMEOUT) == "true"


@scenario
async def a_sync_report_says_why_the_call_ended(world: World) -> None:
    do, topic = world.driver.do, await world.alone()
    assert await do("sync_report", topic.node.name, 100) == "timed_out,false"
    await world.queue(await world.meet(topic, await world.node()))
    await do("broadcast", topic.name, b"hello")
    assert await do("sync_report", topic.node.name, NO_TIMEOUT) == "complete,false"
    await do("stop", topic.node.name)
    await world.driver.begin("sync_report", topic.node.name, NO_TIMEOUT).fails(Code.CLOSED)


@scenario
async def a_sync_report_names_a_loss_once(world: World) -> None:
    do = world.driver.do
    topic, _keeper = await world.pair(f"log.path={world.folder / 'log'}", f"delivery.max_payload={MAX_PAYLOAD // 2}")
    await do("broadcast", topic.name, bytes(MAX_PAYLOAD))
    assert await do("sync_report", topic.node.name, NO_TIMEOUT) == "messages_lost,true"
    assert await do("sync_report", topic.node.name, NO_TIMEOUT) == "complete,true"


@scenario
async def a_sync_fails_after_a_loss(world: World) -> None:
    do = world.driver.do
    topic, _keeper = await world.pair(f"log.path={world.folder / 'log'}", f"delivery.max_payload={MAX_PAYLOAD // 2}")
    await do("broadcast", topic.name, bytes(MAX_PAYLOAD))
    await world.driver.begin("sync", topic.node.name, NO_TIMEOUT).fails(Code.LOST, "may be lost")
    assert await do("sync", topic.node.name, NO_TIMEOUT) == "true"


@scenario
async def a_confirmation_that_times_out_names_the_keeper_that_has_declined(world: World) -> None:
    topic, keeper = await world.pair(f"log.path={world.folder / 'log'}", f"delivery.max_payload={MAX_PAYLOAD // 2}")
    # On a busy machine, a short call ends before the keeper has answered.
    for limit in 500, 5000, 50_000:
        confirming = world.driver.begin("confirm", topic.name, bytes(MAX_PAYLOAD), 1, limit)
        await confirming.fails(Code.TIMEOUT)
        if f"the keeper {keeper.node.id} has declined" in confirming.outcome.result().text:
            return
    raise AssertionError(f"no keeper is named: {confirming.outcome.result()}")


@scenario
async def deleting_a_log_deletes_its_messages_and_values(world: World) -> None:
    do, items, ticket = world.driver.do, world.driver.items, await world.driver.do("create")
    node = await world.node(f"log.path={world.folder / 'log'}")
    topic = await world.join(node, ticket)
    await do("broadcast", topic.name, *numbered(0, 3))
    await do("set", topic.name, b"key", "", NO_TIMEOUT, b"value")
    await do("flush", topic.name)
    last = await world.queue(topic, await do("cursor", topic.name, 1), "stored")
    assert contents(await items("read", last, 3)) == [b"2"]
    await do("delete_log", topic.name)
    topic = await world.join(node, ticket)
    assert await items("page", topic.name, "", 3) == await items("get", topic.name, b"key") == []
    await world.driver.begin("flush", (await world.alone()).name).fails(Code.INVALID_ARGUMENT, "log.path")


@scenario
async def a_folder_keeps_the_id_and_has_one_node_at_a_time(world: World) -> None:
    do, begin, folder = world.driver.do, world.driver.begin, world.folder / "new" / "data"
    options = (f"dir={folder}", "log.path=messages")
    first = await world.node(*options)
    await world.join(first, await do("create"))
    assert len((folder / "key").read_bytes()) == 32
    assert (folder / "messages").is_file() and (folder / "state").is_dir()
    for _ in range(TIMES):
        await begin("node", "", f"dir={folder}").fails(Code.INVALID_ARGUMENT, "dir: ", is_log_locked=True)
    await begin("keyed", "", f"dir={folder}", b"").fails(Code.INVALID_ARGUMENT, "dir: ", is_log_locked=True)

    await do("mode", first.name, "suspend")
    extension = await world.node(*options)
    await do("stop", extension.name)
    await do("stop", first.name)
    explicit = await world.node(*options, key=b"")
    await do("stop", explicit.name)
    assert first.id == extension.id != explicit.id

    (folder / "key").write_bytes(b"damaged")
    await begin("node", "", f"dir={folder}").fails(Code.INVALID_ARGUMENT, "7 bytes")
    assert (folder / "key").read_bytes() == b"damaged"


@scenario
async def a_reader_resumes_after_its_last_commit(world: World) -> None:
    do, items, ticket = world.driver.do, world.driver.items, await world.driver.do("create")
    for run in range(TIMES):
        node = await world.node(f"dir={world.folder}", "log.path=messages", "log.reader=printer")
        topic = await world.join(node, ticket)
        await do("broadcast", topic.name, *numbered(2 * run, 2))
        first, _uncommitted = got = messages(await items("read", await world.queue(topic), 2))
        assert [message.content for message in got] == numbered(run, 2)
        await do("commit", topic.name, first.cursor)

        assert contents(await items("read", await world.queue(topic), 1)) == numbered(run + 1, 1)
        assert contents(await items("read", await world.queue(topic, 0), 1)) == numbered(0, 1)
        await do("stop", node.name)


@scenario
async def a_commit_names_what_is_wrong(world: World) -> None:
    do, begin, ticket = world.driver.do, world.driver.begin, await world.driver.do("create")
    node = await world.node(f"log.path={world.folder / 'log'}", "log.reader=printer")
    topic = await world.join(node, ticket)
    await do("broadcast", topic.name, b"old")
    cursor = int(await do("cursor", topic.name, 0))
    for _ in range(TIMES):
        await begin("commit", topic.name, cursor + 1).fails(Code.INVALID_ARGUMENT, "no cursor of this log")
    await begin("commit", (await world.alone()).name, 0).fails(Code.INVALID_ARGUMENT, "log.reader")
    await begin("node", "", "log.reader=a/b").fails(Code.INVALID_ARGUMENT, "log.reader")
    without_log = await world.node("log.reader=printer")
    await begin("join", "", without_log.name, ticket, "", "", "").fails(Code.INVALID_ARGUMENT, "log.path")

    await do("commit", topic.name, cursor)
    await do("delete_log", topic.name)
    await begin("commit", topic.name, cursor).fails(Code.CLOSED)
    topic = await world.join(node, ticket)
    await do("broadcast", topic.name, b"new")
    lagged, *rest = await world.driver.items("read", await world.queue(topic), 1)
    assert (lagged[0], contents(rest)) == ("lagged", [b"new"])


@scenario
async def any_member_is_chosen_by_its_nick_and_awaited_for_a_time(world: World) -> None:
    client = await world.alone()
    ask = partial(world.driver.begin, "any_with", client.name, b"job", NO_TIMEOUT)
    workers = {nick: await world.meet(client, await world.node(), nick, handler="plain") for nick in ("gpu", "cpu")}
    for _ in range(TIMES):
        for nick, worker in workers.items():
            assert await ask(nick, "").ok() == f"{worker.node.id},{b'job'.hex()}"
    await ask("nobody", 0).fails(Code.UNSUPPORTED, "nick")
    await ask("x" * 65, "").fails(Code.INVALID_ARGUMENT, "nick")


@scenario
async def members_have_names_and_invitations_have_handles(world: World) -> None:
    do, begin, items, node = world.driver.do, world.driver.begin, world.driver.items, await world.keyed()
    owner = await world.join(node, await do("managed", node.id))
    await begin("invite_named", owner.name, ADMIN, NO_TIMEOUT, "x" * 65).fails(Code.INVALID_ARGUMENT, "name")
    named = await do("invite_named", owner.name, ADMIN, NO_TIMEOUT, "Zoë\N{FIRE}")
    nameless = await do("invite", owner.name, READER, 2 * NO_TIMEOUT)
    assert await do("inspect", named) == f",{node.id},true"
    first, second = sorted(await items("invitations", owner.name), key=lambda item: int(item[4]))
    assert (first[1:4], second[1:4]) == ([str(ADMIN), "Zoë\N{FIRE}", node.id], [str(READER), "", node.id])
    assert NO_TIMEOUT / 2 < int(first[4]) <= NO_TIMEOUT < int(second[4]) <= 2 * NO_TIMEOUT
    admin = await world.join(await world.keyed(), named)
    await begin("revoke_handle", admin.name, "wrong").fails(Code.INVALID_ARGUMENT, "handle")
    await do("revoke_handle", admin.name, second[0])
    assert await items("invitations", admin.name) == []
    await begin("join", "", (await world.keyed()).name, nameless, "", "", "").fails(Code.REFUSED, "canceled")

    absent = await world.keyed()
    await do("grant_named", owner.name, WRITER, absent.id, "x" * 64)
    await do("remove", owner.name, absent.id)
    assert sorted(await items("names", owner.name)) == sorted([[admin.node.id, "Zoë\N{FIRE}"], [absent.id, "x" * 64]])
    await do("grant_named", owner.name, ADMIN, admin.node.id, "")
    assert await items("names", owner.name) == [[absent.id, "x" * 64]]


@scenario
async def a_removal_reports_what_it_has_collected(world: World) -> None:
    do, begin, node = world.driver.do, world.driver.begin, await world.keyed()
    owner = await world.join(node, await do("managed", node.id))
    absent, stolen, stranger = await world.keyed(), await world.keyed(), await world.node()
    await do("grant", owner.name, WRITER, absent.id, stolen.id)
    # An owner that is alone cannot ask a keeper, and needs none for a stolen key.
    assert await do("remove_with", owner.name, absent.id, REACHABLE, 100) == "0,true"
    assert await do("remove_with", owner.name, stolen.id, OWNER_ONLY, NO_TIMEOUT) == "0,false"
    await begin("remove_with", owner.name, node.id, REACHABLE, 0).fails(Code.INVALID_ARGUMENT, "key")

    keeper = await world.join(await world.keyed(), await do("invite", owner.name, READER, NO_TIMEOUT))
    writer = await world.join(await world.keyed("state_dir"), await do("invite", owner.name, WRITER, NO_TIMEOUT))
    for content in numbered(0, 3):
        await do("confirm", writer.name, content, 2, NO_TIMEOUT)
    await begin("collect", owner.name, writer.node.id, "").is_refused("key_not_removed")
    assert await do("remove_with", owner.name, writer.node.id, REACHABLE, NO_TIMEOUT) == "3,false"
    assert await do("collect", owner.name, writer.node.id, stranger.id) == f"3,false,{stranger.id}"
    assert await do("collect", owner.name, writer.node.id, keeper.node.id) == "3,false"


@scenario
async def a_shared_folder_keeps_the_access_list(world: World) -> None:
    do, begin, node = world.driver.do, world.driver.begin, await world.keyed()
    owner = await world.join(node, await do("managed", node.id))
    invitation, guest = await do("invite", owner.name, READER, NO_TIMEOUT), await world.node(key=b"")
    await begin("join_access", "none", guest.name, invitation, "", "").fails(Code.INVALID_ARGUMENT, "access list")
    folder = world.folder / "lists"
    await do("join_access", next(_names), guest.name, invitation, folder, "")
    assert list(folder.iterdir())


@scenario
async def a_chosen_member_restores_a_lost_access_list(world: World) -> None:
    do, released = world.driver.do, json.loads((RELEASED_TOPIC / "managed.json").read_text())
    for path in RELEASED_TOPIC / "owner.log", *RELEASED_TOPIC.glob("writer.log*"):
        shutil.copy(path, world.folder)
    owner, writer = [
        await world.node(f"log.path={world.folder / name}.log", "log.keep=36500d", key=bytes([byte]) * 32)
        for name, byte in (("owner", 1), ("writer", 2))
    ]
    ticket = await do("ticket", (await world.join(writer, released["ticket"])).name)
    lost = await world.join(owner, ticket)
    await world.driver.begin("invite", lost.name, READER, NO_TIMEOUT).is_refused("list_missing", "access list")
    await do("close", lost.name)
    restored = next(_names)
    await do("join_access", restored, owner.name, ticket, "", writer.id)
    version, *keys = (await do("access", restored, released["version"] - 1)).split(",")
    assert int(version) >= released["version"] and released["removed"][0] in keys
