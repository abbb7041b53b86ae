"""The obvious program loses no message in silence: not when it closes, not when it restarts, and not when its handler fails."""

from __future__ import annotations

from protocol import Code, Command
from scenarios import (
    CAPACITY,
    MAX_PAYLOAD,
    NO_TIMEOUT,
    PATIENT,
    TIMES,
    Scenario,
    Topic,
    World,
    contents,
    messages,
    numbered,
)

#: The error of `close` names this option as a remedy.
REMEDY = "confirm_on_close"

#: The place of the flag `REPLAYED` in a message's item.
REPLAYED = 9

LOSSES: list[Scenario] = []


def scenario(function: Scenario) -> Scenario:
    LOSSES.append(function)
    return function


def _closing(topic: Topic, turn: int) -> tuple[str, str]:
    """The command that closes the topic or its node, by turns."""
    return ("close", topic.name) if turn % 2 else ("stop", topic.node.name)


async def _waiting_close(world: World, topic: Topic, turn: int) -> Command:
    """Begins to close, and returns once the topic takes no further message."""
    closing = world.driver.begin(*_closing(topic, turn))
    while (probe := await world.driver.begin("broadcast", topic.name, b"probe").outcome).kind == "ok":
        pass
    assert probe.code == Code.CLOSED, probe
    return closing


@scenario
async def close_delivers_the_message_of_a_job_that_has_just_joined(world: World) -> None:
    do, reader = world.driver.do, await world.alone()
    queue, ticket = await world.queue(reader), await do("ticket", reader.name)
    for turn, content in enumerate(numbered(0, TIMES)):
        job = await world.join(await world.node(base=()), ticket)
        await do("broadcast", job.name, content)
        await do(*_closing(job, turn))
        assert contents(await world.driver.items("read", queue, 1)) == [content]


@scenario
async def close_waits_for_a_keeper_that_comes_later(world: World) -> None:
    do = world.driver.do
    for turn in range(2):
        keepers_node = await world.node(f"log.path={world.folder / str(turn)}")
        job = await world.join(await world.node(base=(PATIENT,)), await do("create"))
        ticket = await do("ticket", job.name)
        await do("broadcast", job.name, b"last words")
        closing = await _waiting_close(world, job, turn)
        assert not closing.outcome.done()

        keeper = await world.join(keepers_node, ticket)
        await closing.ok()
        assert contents(await world.driver.items("read", await world.queue(keeper, 0), 1)) == [b"last words"]


@scenario
async def close_fails_once_if_no_member_has_acknowledged(world: World) -> None:
    do, begin = world.driver.do, world.driver.begin
    for turn in range(2):
        job = await world.join(await world.node("close_timeout=1s", base=()), await do("create"))
        await do("broadcast", job.name, b"unheard")
        await begin(*_closing(job, turn)).fails(Code.TIMEOUT, REMEDY)
        await begin("broadcast", job.name, b"closed").fails(Code.CLOSED)
        # C may still say that the rest of closing goes on.
        again = await begin(*_closing(job, turn)).outcome
        assert REMEDY not in again.text, again
        await world.stop_with_short_timeout(job.node)


@scenario
async def close_does_not_wait_if_nothing_can_be_lost_or_the_program_does_not_care(world: World) -> None:
    do = world.driver.do
    for verb, options in (
        ("to_neighbors", ()),
        ("broadcast", ("delivery.confirm_on_close=false",)),
        ("broadcast", (f"log.path={world.folder / 'log'}",)),
    ):
        topic = await world.join(await world.node(*options, base=(PATIENT,)), await do("create"))
        await do(verb, topic.name, b"unheard")
        await do("close", topic.name)


@scenario
async def close_stops_waiting_when_the_topic_is_joined_again(world: World) -> None:
    do = world.driver.do
    node, ticket = await world.node(base=(PATIENT,)), await do("create")
    topic = await world.join(node, ticket)
    await do("broadcast", topic.name, b"unheard")
    closing = await _waiting_close(world, topic, turn=1)
    await world.join(node, ticket)
    await closing.fails(Code.TIMEOUT, REMEDY)


@scenario
async def close_wakes_a_suspended_node_to_deliver(world: World) -> None:
    do = world.driver.do
    for turn in range(2):
        keepers_node = await world.node(f"log.path={world.folder / str(turn)}")
        phone = await world.join(await world.node(base=(PATIENT,)), await do("create"))
        ticket = await do("ticket", phone.name)
        await do("broadcast", phone.name, b"last words")
        await do("mode", phone.node.name, "suspend")

        keeper = await world.join(keepers_node, ticket)
        await do(*_closing(phone, turn))
        assert contents(await world.driver.items("read", await world.queue(keeper, 0), 1)) == [b"last words"]


async def _next_run(world: World, writer: Topic, log: str, *options: str) -> Topic:
    """Starts a program with this log."""
    return await world.meet(writer, await world.node(f"log.path={world.folder / log}", *options))


async def _store(world: World, writer: Topic, sent: list[bytes]) -> None:
    """Publishes, and waits until a log has each message."""
    for content in sent:
        await world.driver.do("confirm", writer.name, content, 1, NO_TIMEOUT)


async def _first_run(world: World, writer: Topic, log: str, sent: list[bytes], *options: str) -> None:
    """A program subscribes, and ends with these messages unread in its log."""
    reader = await _next_run(world, writer, log, *options)
    await world.queue(reader)
    await _store(world, writer, sent)
    await world.driver.do("stop", reader.node.name)


@scenario
async def resuming_skips_no_message_that_the_program_has_not_taken(world: World) -> None:
    do, writer = world.driver.do, await world.alone()
    await _first_run(world, writer, "log", numbered(0, CAPACITY))
    last = -1
    for run in range(4):
        # Many more messages wait than the program takes, so a binding that prefetches has them all.
        reader = await _next_run(world, writer, "log")
        items = await world.driver.items("read", await world.queue(reader), 3)
        first = int(contents(items)[0])
        assert first in (last, last + 1), f"{first} follows {last}, of which only the last may come again"
        assert contents(items) == numbered(first, 3)
        assert {item[REPLAYED] for item in items} == {"true"}
        last = first + 2
        await do(*_closing(reader, run))


@scenario
async def resuming_gives_the_first_subscriber_what_others_published_during_the_downtime(world: World) -> None:
    do, items, writer = world.driver.do, world.driver.items, await world.alone()
    reader = await _next_run(world, writer, "log")
    await _store(world, writer, [b"of a run without a subscriber"])
    await do("stop", reader.node.name)

    reader = await _next_run(world, writer, "log")
    await world.queue(reader)
    await do("broadcast", reader.name, b"own")
    await do("stop", reader.node.name)

    await do("broadcast", writer.name, b"downtime")
    reader = await _next_run(world, writer, "log")
    first = await world.queue(reader)
    got = await items("read", first, 1)
    assert contents(got) == [b"downtime"] and got[0][REPLAYED] == "true", got

    later = await world.queue(reader)
    await do("broadcast", writer.name, b"live")
    for queue in first, later:
        assert contents(await items("read", queue, 1)) == [b"live"]


async def _consume(world: World, topic: Topic, style: str, failing: bytes, last: bytes) -> Command | None:
    """Runs a consumer until its handler has had the last message. Gives nothing if the language lacks this style."""
    consumer = world.driver.begin("consume", topic.name, style, failing)

    def is_impossible() -> bool:
        return consumer.outcome.done() and consumer.outcome.result().text == "impossible"

    await consumer.until(lambda: is_impossible() or last in contents(consumer.items))
    assert style == "callback" or not is_impossible()
    return None if is_impossible() else consumer


@scenario
async def a_failed_handler_of_a_named_reader_gets_its_message_again(world: World) -> None:
    do = world.driver.do
    for style in "loop", "callback":
        topic = await world.alone(f"log.path={world.folder / style}", "log.reader=printer")
        await do("broadcast", topic.name, *numbered(0, 5))
        failed = await _consume(world, topic, style, failing=b"2", last=b"2")
        if failed is None:
            continue
        if style == "loop":
            await failed.ok()

        again = await _consume(world, topic, "loop", failing=b"none", last=b"4")
        assert again and contents(again.items) == numbered(2, 3)
        await do("close", topic.name)
        await failed.ok()
        assert contents(failed.items) == numbered(0, 3), "the exception ends the subscription"


@scenario
async def a_failed_handler_in_a_loop_gets_its_message_in_the_next_run(world: World) -> None:
    writer = await world.alone()
    await _first_run(world, writer, "log", numbered(0, 5))
    for turn, (first, failing) in enumerate(((0, 2), (2, 2), (2, 4))):
        reader = await _next_run(world, writer, "log")
        consumer = world.driver.begin("consume", reader.name, "loop", b"%d" % failing)
        await consumer.ok()
        assert contents(consumer.items) == numbered(first, failing - first + 1)
        await world.driver.do(*_closing(reader, turn))


@scenario
async def a_failed_handler_in_a_callback_is_followed_by_the_next_message(world: World) -> None:
    do, writer = world.driver.do, await world.alone()
    await _first_run(world, writer, "log", numbered(0, 5))
    reader = await _next_run(world, writer, "log")
    consumer = await _consume(world, reader, "callback", failing=b"2", last=b"4")
    if consumer is None:
        return
    assert contents(consumer.items) == numbered(0, 5)
    await do("stop", reader.node.name)

    reader = await _next_run(world, writer, "log")
    await do("broadcast", writer.name, b"5")
    # The log may have closed before the last call returned.
    assert contents(await world.driver.items("read", await world.queue(reader), 1)) in ([b"4"], [b"5"])


@scenario
async def a_gap_is_reported_before_the_messages_behind_it_in_each_run(world: World) -> None:
    do, items, writer = world.driver.do, world.driver.items, await world.alone()
    small = f"delivery.max_payload={MAX_PAYLOAD // 2}"
    for log, options in ("resuming", (small,)), ("named", (small, "log.reader=printer")):
        reader = await _next_run(world, writer, log, *options)
        await world.queue(reader)
        await do("broadcast", writer.name, bytes(MAX_PAYLOAD))
        await _store(world, writer, [b"behind " + log.encode()])
        await do("stop", reader.node.name)

        reader = await _next_run(world, writer, log, *options)
        report, *rest = await items("read", await world.queue(reader), 1)
        assert report[:3] == ["missed", "1", writer.node.id] and len(contents(rest)) == 1, (report, rest)
        await do("stop", reader.node.name)


@scenario
async def a_gap_is_reported_first_while_the_log_trims(world: World) -> None:
    do, large = world.driver.do, [bytes(MAX_PAYLOAD // 4)] * 16
    topic = await world.alone(f"log.path={world.folder / 'log'}", "log.size=64KiB", "log.reader=printer")
    await do("broadcast", topic.name, *large, *large)
    for _ in range(TIMES):
        publishing = world.driver.begin("broadcast", topic.name, *large)
        queue = await world.queue(topic)
        *reports, first = await world.driver.items("read", queue, 1)
        missed = sum(int(report[1]) for report in reports if report[0] == "missed")
        has_lagged = any(report[0] == "lagged" for report in reports)
        assert has_lagged or missed == messages([first])[0].number, (reports, first[:4])
        await do("unsubscribe", queue)
        await publishing.ok()
