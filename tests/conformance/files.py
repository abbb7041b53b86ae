"""A file goes from a path to a folder, and the sender sees what no keeper has stored yet."""

from __future__ import annotations

import random
from dataclasses import dataclass
from pathlib import Path

from protocol import Code
from scenarios import NO_TIMEOUT, Scenario, Topic, World

PIECE = 256 << 10
MAX_NOTE = 1024
MESSAGE_NOTE = 256

#: The other scenarios lower this limit below the size of a piece.
PAYLOAD = "delivery.max_payload=1MiB"

FILES: list[Scenario] = []


def scenario(function: Scenario) -> Scenario:
    FILES.append(function)
    return function


@dataclass(frozen=True)
class Row:
    author: str
    number: int
    note: bytes
    size: int
    published: int
    stored: int


async def _unconfirmed(world: World, topic: Topic, limit: int = 100) -> list[Row]:
    items = await world.driver.items("unconfirmed", topic.name, limit)
    assert all(int(item[1]) > 0 for item in items), items
    return [
        Row(author, int(number), bytes.fromhex(note), int(size), int(published), int(stored))
        for author, _, number, note, size, published, stored in items
    ]


def _log(world: World, name: str) -> tuple[str, str]:
    return f"log.path={world.folder / name}", PAYLOAD


def _original(world: World, size: int) -> Path:
    path = world.folder / f"original-ä-{size}"
    path.write_bytes(random.Random(size).randbytes(size))
    return path


@scenario
async def files_aside_unconfirmed_lists_the_messages_of_a_node_without_a_log(world: World) -> None:
    topic, long = await world.alone(), bytes(range(256)) * 20
    assert await _unconfirmed(world, topic) == []

    await world.driver.do("broadcast", topic.name, b"first", b"", long)
    author = topic.node.id
    rows = [
        Row(author, 0, b"first", 5, 5, 0),
        Row(author, 1, b"", 0, 0, 0),
        Row(author, 2, long[:MESSAGE_NOTE], len(long), len(long), 0),
    ]
    for limit in 100, 2, 0:
        assert await _unconfirmed(world, topic, limit) == rows[:limit]

    await world.driver.do("close", topic.name)
    await world.driver.begin("unconfirmed", topic.name, 100).fails(Code.CLOSED)


@scenario
async def files_that_were_sent_offline_are_listed_and_then_arrive_whole(world: World) -> None:
    do, sender = world.driver.do, await world.alone(*_log(world, "sender"))
    size, note = 2 * PIECE + 7, b"\0\xff../note"
    video, empty = _original(world, size), _original(world, 0)
    for _ in range(2):
        await do("send_file", sender.name, video, note)
    await do("broadcast", sender.name, b"form")
    await do("send_file", sender.name, empty, b"")

    author = sender.node.id
    rows = [Row(author, 0, note, size, size, 0), Row(author, 3, b"form", 4, 4, 0), Row(author, 4, b"", 0, 0, 0)]
    assert await _unconfirmed(world, sender) == rows

    reader, folder = await world.meet(sender, await world.node(*_log(world, "reader"))), world.folder / "in/ö"
    first, second, last, form, only = await world.driver.items(
        "save", await world.queue(reader, 0), reader.name, folder, 5
    )
    assert first == ["piece", note.hex(), str(size), str(PIECE), ""], first
    assert second == ["piece", note.hex(), str(size), str(2 * PIECE), ""], second
    assert last[:4] == ["piece", note.hex(), str(size), str(size)], last
    assert (form, only[:4]) == (["none"], ["piece", "", "0", "0"]), (form, only)
    for item, original in (last, video), (only, empty):
        assert Path(item[4]).parent == folder and Path(item[4]).read_bytes() == original.read_bytes(), item

    assert await do("sync", sender.node.name, NO_TIMEOUT) == "true"
    assert await _unconfirmed(world, sender) == []


@scenario
async def files_that_cannot_be_sent_publish_nothing(world: World) -> None:
    begin, video = world.driver.begin, _original(world, 3 * PIECE)
    topic = await world.alone(*_log(world, "small"), "log.size=1MiB")
    await begin("send_file", topic.name, video, b"").fails(Code.SYSTEM, "log.size")
    await begin("send_file", topic.name, world.folder / "missing", b"").fails(Code.INVALID_ARGUMENT, "missing")
    await begin("send_file", topic.name, world.folder, b"").fails(Code.INVALID_ARGUMENT, "no regular file")
    await begin("send_file", topic.name, video, bytes(MAX_NOTE + 1)).fails(Code.INVALID_ARGUMENT, "note")
    assert await _unconfirmed(world, topic) == []

    await begin("send_file", (await world.alone()).name, video, b"").fails(Code.INVALID_ARGUMENT, "log.path")
    narrow = await world.alone(f"log.path={world.folder / 'narrow'}")
    await begin("send_file", narrow.name, video, b"").fails(Code.INVALID_ARGUMENT, "a piece of this file")


@scenario
async def files_are_saved_by_a_second_attempt_if_the_folder_was_unusable(world: World) -> None:
    topic, photo = await world.alone(*_log(world, "log")), _original(world, 100)
    await world.driver.do("send_file", topic.name, photo, b"photo")
    await world.driver.begin("save", await world.queue(topic, 0), topic.name, photo, 1).fails(Code.SYSTEM, "folder")

    (saved,) = await world.driver.items("save", await world.queue(topic, 0), topic.name, world.folder / "in", 1)
    assert Path(saved[4]).read_bytes() == photo.read_bytes()
