"""Who is in a topic, with name and status, and who comes and goes."""

from __future__ import annotations

import asyncio
import copy
import pickle
import time
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from conftest import PATIENCE

import dtt
from dtt import blocking


def test_members_come_change_and_go(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        begin = datetime.now(UTC)
        async with dtt.Node(testnet.node_config()) as one, dtt.Node(testnet.node_config()) as two:
            async with one.join("members", secret="s", nick="Ada") as hers:
                seen: list[dtt.Event] = []
                async with two.join("members", secret="s", nick="Bob", status=b"idle") as his:
                    await asyncio.gather(hers.joined(PATIENCE), his.joined(PATIENCE))
                    with hers.subscribe(seen.append):
                        bob = await _other(hers)
                        assert (bob.id, bob.nick, bob.status) == (two.id, "Bob", b"idle")
                        assert bob.since is not None
                        assert abs(bob.since - begin) < timedelta(seconds=2 * PATIENCE)
                        ada = await _other(his)
                        assert (ada.id, ada.nick, ada.status) == (one.id, "Ada", b"")
                        await his.set_status(bytearray(b"rendering 17"))
                        await his.set_nick("Bo")

                        async def until(kind: type, nick: str, status: bytes) -> None:
                            while not any(isinstance(event, kind) and _is(event, nick, status) for event in seen):
                                await asyncio.sleep(0.01)

                        await asyncio.wait_for(until(dtt.MemberChanged, "Bo", b"rendering 17"), PATIENCE)
                        await his.close()
                        await asyncio.wait_for(until(dtt.MemberLeft, "Bo", b"rendering 17"), PATIENCE)
                        assert await hers.members() == []
                        async with two.join("members", secret="s", nick="Bob again"):
                            await asyncio.wait_for(until(dtt.MemberJoined, "Bob again", b""), PATIENCE)

    asyncio.run(main())


async def _other(topic: dtt.Topic) -> dtt.Member:
    """The only other member, once it has said who it is. On a busy machine, the list may come before that."""
    while True:
        [member] = await topic.members()
        if member.since is not None:
            return member


def _is(event: Any, nick: str, status: bytes) -> bool:
    return (event.member.nick, event.member.status) == (nick, status)


def test_members_without_a_loop(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as one, blocking.Node(testnet.node_config()) as two:
        with one.join("blocking members", secret="s") as hers, two.join("blocking members", secret="s") as his:
            hers.joined(PATIENCE)
            his.set_nick("Bob")
            his.set_status(b"here")
            deadline = time.monotonic() + PATIENCE
            while [(member.nick, member.status) for member in hers.members()] != [("Bob", b"here")]:
                assert time.monotonic() < deadline
                time.sleep(0.05)
            # A member can be asked as it stands in the list.
            with pytest.raises(dtt.UnsupportedError):
                hers.request(hers.members()[0], b"")


def test_what_a_member_may_say(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as node:
        for options, kind, told in (
            ({"nick": 33 * "é"}, ValueError, "nick: 66 bytes, at most 64 are allowed"),
            ({"nick": b"Ada"}, TypeError, "nick: str is needed, not bytes"),
            ({"status": bytes(1025)}, ValueError, "status: 1025 bytes, at most 1024 are allowed"),
            ({"status": 5}, TypeError, "status: str or a bytes-like object is needed, not int"),
        ):
            with pytest.raises(kind, match=told):
                node.join("said", secret="s", **options)
        with node.join("said", secret="s") as topic:
            with pytest.raises(ValueError, match="nick: 66 bytes"):
                topic.set_nick(33 * "é")
            with pytest.raises(TypeError, match="status: str or a bytes-like object is needed, not NoneType"):
                topic.set_status(None)  # type: ignore[arg-type]
        old = dtt.TopicConfig(protocol="v1", dht=testnet.node_config().topics.dht)
        with node.join("said", secret="s", config=old) as topic:
            with pytest.raises(ValueError, match="protocol: v1"):
                topic.members()


def test_members_and_their_events_are_values() -> None:
    key = dtt.SecretKey(bytes(range(32)))
    member = dtt.Member(key.id, "Ada", b"idle", datetime(2026, 1, 2, tzinfo=UTC))
    for value in (member, dtt.MemberLeft(member), dtt.Request(key.id, b"?")):
        assert pickle.loads(pickle.dumps(value)) == copy.copy(value) == value
        assert hash(value) == hash(copy.deepcopy(value))
    match dtt.MemberJoined(member):
        case dtt.MemberJoined(member=dtt.Member(nick=nick)):
            assert nick == "Ada"


def test_pydantic_writes_and_reads_members() -> None:
    pydantic = pytest.importorskip("pydantic", reason="pydantic is installed by tools/test/python")
    adapter = pydantic.TypeAdapter(list[dtt.Member])
    members = [dtt.Member(dtt.SecretKey.generate().id, "Ada", b"idle", datetime(2026, 1, 2, tzinfo=UTC))]
    assert adapter.validate_json(adapter.dump_json(members)) == members
