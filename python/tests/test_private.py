"""Private topics: who speaks, tickets, the history, and large payloads."""

from __future__ import annotations

import asyncio
import copy
import pickle
from collections.abc import AsyncIterable
from datetime import UTC, datetime, timedelta

import pytest
from conftest import PATIENCE, pair

import dtt
from dtt import blocking

TEXT = str(dtt.Ticket.create("Book club"))


async def messages(events: AsyncIterable[dtt.Event], count: int) -> list[dtt.Received]:
    """The next messages."""
    found: list[dtt.Received] = []
    async for event in events:
        if isinstance(event, dtt.Received):
            found.append(event)
            if len(found) == count:
                return found
    raise AssertionError(f"the topic closed after {found}")


def test_messages_have_an_author_a_number_and_a_time(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        async with pair(testnet, "author") as (a, b):
            for _ in range(2):
                await a.broadcast(b"the same")
            [author] = b.neighbors
            heard = await messages(b, 2)
            assert [(one.content, one.author, one.number) for one in heard] == [
                (b"the same", author, 0),
                (b"the same", author, 1),
            ]
            for one in heard:
                assert one.sent_at is not None
                assert one.sent_at.tzinfo is UTC
                assert abs(datetime.now(UTC) - one.sent_at) < timedelta(seconds=PATIENCE)
                assert (one.delivered_from, one.signed, one.replayed) == (author, True, False)
            assert heard[0].session == heard[1].session
            assert heard[0].session is not None
            assert pickle.loads(pickle.dumps(heard)) == heard
            assert a.protocol == "v2"
            assert b.stats().messages_refused.total == 0

    asyncio.run(main())


def test_topics_of_version_1_have_no_author_and_no_ticket(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        async with dtt.Node(testnet.node_config()) as one, dtt.Node(testnet.node_config()) as two:
            v1 = dtt.TopicConfig(protocol="v1", dht=testnet.node_config().topics.dht)
            # By its name, and by its id.
            async with one.join("old", secret="s", config=v1) as a, two.join(dtt.TopicId("old"), secret="s") as b:
                await asyncio.gather(a.joined(PATIENCE), b.joined(PATIENCE))
                await a.broadcast(b"hello")
                [heard] = await messages(b, 1)
                assert (heard.author, heard.session, heard.number, heard.sent_at) == (None, None, None, None)
                assert (heard.signed, heard.replayed) == (False, False)
                assert heard.delivered_from == one.id
                assert (a.protocol, b.protocol, a.id, b.max_message_size) == ("v1", "v1", dtt.TopicId("old"), 4057)
                with pytest.raises(ValueError, match="protocol: v1, but only topics of v2 have tickets"):
                    a.ticket()

    asyncio.run(main())


def test_a_ticket_lets_a_third_one_in(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        async with pair(testnet, "by ticket") as (a, b), dtt.Node(testnet.node_config()) as third:
            ticket = dtt.Ticket(str(a.ticket()))
            assert ticket == b.ticket() == dtt.Ticket.from_secret("by ticket", b"s")
            assert ticket.name == "by ticket"
            with_addresses = a.ticket(addresses=True)
            assert len(str(with_addresses)) > len(str(ticket))
            async with third.join(with_addresses) as c:
                await c.joined(PATIENCE)
                await c.broadcast(b"let in")
                for topic in (a, b):
                    assert [(one.content, one.author) for one in await messages(topic, 1)] == [(b"let in", third.id)]

    asyncio.run(main())


def test_a_new_ticket_is_a_topic_of_its_own(testnet: dtt.Testnet) -> None:
    ticket = dtt.Ticket.create("Book club")
    config = testnet.node_config()
    with blocking.Node(config) as one, blocking.Node(config) as two:
        with one.join(ticket) as a, two.join(ticket, timeout=PATIENCE) as b:
            assert a.id == b.id
            assert a.ticket().name == "Book club"
            assert dtt.Ticket.create("Book club") != ticket


@pytest.mark.parametrize("history", [2, timedelta(minutes=5)])
def test_whoever_comes_late_gets_the_history(testnet: dtt.Testnet, history: int | timedelta) -> None:
    async def main() -> None:
        async with pair(testnet, f"history {history}") as (a, b), dtt.Node(testnet.node_config()) as late:
            for n in range(3):
                await a.broadcast(b"%d" % n)
            await messages(b, 3)
            # Latency makes a message look younger, and one that looks younger than the join comes in any case.
            await asyncio.sleep(2)
            async with late.join(a.ticket(), history=history) as topic:
                expected = [b"1", b"2"] if history == 2 else [b"0", b"1", b"2"]
                heard: list[dtt.Received] = []
                ended = False
                # If the answer is late, the end comes before the messages.
                while len(heard) < len(expected) or not ended:
                    event = await anext(topic)
                    ended = ended or event == dtt.HistoryEnd()
                    if isinstance(event, dtt.Received):
                        heard.append(event)
                assert [one.content for one in heard] == expected
                assert all(one.replayed for one in heard)
                assert topic.stats().replayed == len(expected)
                later = topic.events(timeout=PATIENCE)
                while await anext(later) != dtt.HistoryEnd():
                    pass
                await a.broadcast(b"new")
                assert [(one.content, one.replayed) for one in await messages(topic, 1)] == [(b"new", False)]

    asyncio.run(main())


def test_a_payload_of_a_mebibyte_arrives(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        async with pair(testnet, "large") as (a, b):
            payload = bytes(range(256)) * 4096
            assert a.max_message_size == len(payload) == 2**20
            await a.broadcast(payload)
            [heard] = await messages(b, 1)
            assert heard.content == payload
            assert b.stats().payloads_fetched == 1
            assert b.stats().payload_bytes_expected == 0
            assert a.stats().payloads_served >= 1

    asyncio.run(main())


def test_what_a_member_cannot_have_is_told(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        small = dtt.TopicConfig(dht=testnet.node_config().topics.dht, delivery=dtt.DeliveryConfig(max_payload=10_000))
        async with dtt.Node(testnet.node_config()) as one, dtt.Node(testnet.node_config()) as two:
            async with one.join("missed", secret="s") as a, two.join("missed", secret="s", config=small) as b:
                await asyncio.gather(a.joined(PATIENCE), b.joined(PATIENCE))
                first = await a.post(b"first")
                for content in (bytes(20_000), b"last"):
                    await a.broadcast(content)
                told: list[object] = []
                async for event in b:
                    if isinstance(event, dtt.Received):
                        told.append(event.content)
                    elif isinstance(event, dtt.Missed):
                        told.append(event)
                    if b"last" in told:
                        break
                assert told == [b"first", dtt.Missed(one.id, 1, 1, first.session), b"last"]
                assert b.stats().missed == 1

    asyncio.run(main())


@pytest.mark.parametrize(
    ("make", "kind", "told"),
    [
        (lambda: dtt.Ticket("hello"), ValueError, 'ticket: it does not begin with "dtt"'),
        (lambda: dtt.Ticket(TEXT[:-1]), ValueError, "ticket: "),
        (lambda: dtt.Ticket(TEXT[:20]), ValueError, "ticket: 20 characters, at least 66 are needed"),
        (lambda: dtt.Ticket(TEXT[:40] + ("b" if TEXT[40] == "a" else "a") + TEXT[41:]), ValueError, "the checksum"),
        (lambda: dtt.Ticket(TEXT.encode()), TypeError, "ticket: str is needed, not bytes"),  # type: ignore[arg-type]
        (lambda: dtt.Ticket.create(256 * "x"), ValueError, "name: 256 bytes, the limit is 255 bytes"),
        (lambda: dtt.Ticket.create("a\nb"), ValueError, "name: .* is a control character"),
        (lambda: dtt.Ticket.create(5), TypeError, "name: str is needed, not int"),  # type: ignore[arg-type]
        (lambda: dtt.Ticket.from_secret("x", None), TypeError, "secret: "),  # type: ignore[arg-type]
    ],
)
def test_what_is_no_ticket_is_told_and_not_shown(make: object, kind: type[Exception], told: str) -> None:
    assert callable(make)
    with pytest.raises(kind, match=told) as raised:
        make()
    assert TEXT[3:20] not in str(raised.value)


def test_a_ticket_is_shown_to_those_who_ask_for_its_text_alone() -> None:
    ticket = dtt.Ticket(f" {TEXT.upper()}\n")
    assert (str(ticket), ticket.name, repr(ticket)) == (TEXT, "Book club", "<Ticket>")
    assert hash(ticket) == hash(dtt.Ticket(TEXT))
    assert copy.deepcopy(ticket) is copy.copy(ticket) is ticket
    with pytest.raises(TypeError, match="pickle"):
        pickle.dumps(ticket)
