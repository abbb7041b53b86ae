"""A topic with a log: it goes on where the program stopped, and gets what was said meanwhile."""

from __future__ import annotations

import asyncio
import errno
import logging
import resource
import subprocess
import sys
from datetime import timedelta
from itertools import islice
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually, run_program

import dtt
from dtt import blocking


async def _hear(events: dtt.Events, count: int) -> list[dtt.Received]:
    heard: list[dtt.Received] = []
    async for event in events:
        if isinstance(event, dtt.Received):
            heard.append(event)
            if len(heard) == count:
                break
    return heard


def test_a_program_goes_on_where_it_stopped(testnet: dtt.Testnet, tmp_path: Path) -> None:
    async def main() -> None:
        async with dtt.Node(testnet.node_config()) as one, dtt.Node(testnet.node_config()) as two:
            async with one.join("log", secret="s", log=tmp_path / "one", keep=timedelta(days=1)) as hers:
                async with two.join("log", secret="s", log=str(tmp_path / "two")) as his:
                    await asyncio.gather(hers.joined(PATIENCE), his.joined(PATIENCE))
                    ids = [await hers.broadcast(b"%d" % n) for n in range(5)]
                    heard = await _hear(his.events(PATIENCE, after=None), 5)
                    assert [event.content for event in heard] == [b"0", b"1", b"2", b"3", b"4"]
                    assert [(event.author, event.session, event.number) for event in heard] == ids
                    first = heard[0]
                    assert [member.id for member in await hers.holders(first)] == [two.id]
                    assert await hers.holders(dtt.MessageId(one.id, 1, 1)) == []
                await hers.broadcast(b"while he was away")
                async with two.join("log", secret="s", log=tmp_path / "two") as his:
                    missed, new = [], his.events(PATIENCE, after=heard[-1].cursor)
                    missed = await _hear(new, 1)
                    assert (missed[0].content, missed[0].replayed) == (b"while he was away", True)
                    again = await _hear(his.events(PATIENCE, after=first.cursor), 5)
                    assert [event.content for event in again] == [b"1", b"2", b"3", b"4", b"while he was away"]

    asyncio.run(main())


def test_a_trimmed_log_is_read_in_both_directions_and_deleted(testnet: dtt.Testnet, tmp_path: Path) -> None:
    config = dtt.TopicConfig(log=dtt.LogConfig(path=str(tmp_path / "log"), size=20_000))

    async def write() -> dtt.MessageId | None:
        async with dtt.Node(testnet.node_config()) as node, node.join("trimmed", secret="s", config=config) as topic:
            sent = [await topic.broadcast(bytes(1000)) for _ in range(40)]
            await topic.flush()
            assert topic.stats().stored_bytes > 0
            assert [
                entry.number for entry in await topic.stored_before(count=1) if isinstance(entry, dtt.Received)
            ] == [39]
            return sent[-1]

    last = asyncio.run(write())
    assert last is not None
    with blocking.Node(testnet.node_config()) as node:
        topic = node.join("trimmed", secret="s", config=config)
        entries = list(topic.stored_after())
        messages = [entry for entry in entries if isinstance(entry, dtt.Received) and not entry.late]
        assert isinstance(missed := entries[0], dtt.Missed)
        assert missed == dtt.Missed(last.author, 0, missed.count, last.session)
        assert [message.number for message in messages] == list(range(40 - len(messages), 40))
        paged: list[dtt.Received] = []
        cursor = None
        while page := [entry for entry in topic.stored_before(cursor, 4) if isinstance(entry, dtt.Received)]:
            paged, cursor = page + paged, page[0].cursor
        assert paged == messages
        assert len(paged) > 4
        topic.delete_log()
        assert topic.closed
        assert list(node.join("trimmed", secret="s", config=config).stored_after()) == []
        with pytest.raises(dtt.InvalidArgumentError, match=r"log\.path: "):
            node.join("no log", secret="s").flush()


def test_a_log_without_a_loop_and_what_is_refused(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with blocking.Node(testnet.node_config()) as node:
        with node.join("blocking log", secret="s", log=tmp_path / "log") as topic:
            sent = topic.broadcast(b"hello")
            assert sent is not None
            event = next(event for event in topic.events(PATIENCE, after=None) if isinstance(event, dtt.Received))
            assert (event.author, event.session, event.number) == sent
            assert event.cursor
            assert topic.holders(sent) == []
        with node.join("no log", secret="s") as topic, pytest.raises(dtt.InvalidArgumentError, match=r"log\.path: "):
            topic.events(after=None)
        with pytest.raises(dtt.InvalidArgumentError, match=r"log\.path: .*No such file"):
            node.join("folder", secret="s", log=tmp_path / "none" / "log")
        with pytest.raises(TypeError, match="keep: "):
            node.join("keep", secret="s", keep=10)
        config = dtt.TopicConfig(protocol="v1")
        with node.join("old", secret="s", config=config) as topic:
            assert topic.broadcast(b"hello") is None


@pytest.mark.skipif(sys.platform != "linux", reason="it replaces fsync through LD_PRELOAD")
@pytest.mark.parametrize(("error", "is_fatal"), [("EIO", True), ("EINVAL", False)])
def test_the_directory_of_a_new_log_is_synced(tmp_path: Path, error: str, is_fatal: bool) -> None:
    shim = f"""
#include <errno.h>
#include <sys/stat.h>
int fsync(int descriptor) {{
    struct stat file;
    fstat(descriptor, &file);
    errno = {error};
    return file.st_ino == {tmp_path.stat().st_ino}u ? -1 : 0;
}}"""
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", tmp_path / "shim.so"], input=shim.encode(), check=True)
    program = """
import sys, dtt.blocking
with dtt.Testnet(2) as testnet, dtt.blocking.Node(testnet.node_config()) as node:
    node.join(dtt.Ticket.create(), log=sys.argv[1])"""
    done = run_program(program, str(tmp_path / "log"), LD_PRELOAD=str(tmp_path / "shim.so"))
    assert (done.returncode != 0, "Input/output error" in done.stderr) == (is_fatal, is_fatal), done.stderr


def test_a_disk_that_is_full_at_the_join_is_a_storage_error_too(testnet: dtt.Testnet, tmp_path: Path) -> None:
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    with blocking.Node(testnet.node_config()) as node:
        try:
            resource.setrlimit(resource.RLIMIT_FSIZE, (4096, limits[1]))
            with pytest.raises(dtt.StorageError) as full:
                node.join(dtt.Ticket.create(), log=tmp_path / "log")
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        assert (full.value.errno, isinstance(full.value, dtt.InvalidArgumentError)) == (errno.EFBIG, True)
        with pytest.raises(dtt.InvalidArgumentError) as mistyped:
            node.join(dtt.Ticket.create(), log=tmp_path / "no folder" / "log")
        assert not isinstance(mistyped.value, dtt.StorageError)


def test_a_full_disk_is_an_error_and_loses_nothing(
    testnet: dtt.Testnet, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    path, large, accepted = tmp_path / "log", bytes(64 << 10), 0
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)

    def fill(topic: blocking.Topic) -> None:
        nonlocal accepted
        for _ in range(1000):
            topic.broadcast(large)
            accepted += 1

    with blocking.Node(testnet.node_config()) as node:
        with node.join("full disk", secret="s", log=path) as topic:
            try:
                resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1]))
                with pytest.raises(dtt.StorageError, match=r"the log .*log cannot be written: ") as raised:
                    fill(topic)
                assert not isinstance(raised.value, dtt.BindError)
                eventually(lambda: "cannot be written" in caplog.text, "the full disk is told")
            finally:
                resource.setrlimit(resource.RLIMIT_FSIZE, limits)
            topic.broadcast(b"after")
        told = [record for record in caplog.records if "cannot be written" in record.getMessage()]
        assert [record.levelno for record in told] == [logging.WARNING]
        with node.join("full disk", secret="s", log=path) as topic:
            events = (event for event in topic.events(PATIENCE, after=None) if isinstance(event, dtt.Received))
            heard = [(event.number, len(event.content)) for event in islice(events, accepted + 1)]
    assert accepted > 0
    assert heard == list(enumerate([*[len(large)] * accepted, len(b"after")]))
