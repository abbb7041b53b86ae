"""The holder's end of the control socket."""

from __future__ import annotations

import asyncio
import contextlib
import os
import secrets
import shutil
import sys
import tempfile
import threading
import time
from collections.abc import Awaitable, Callable, Sequence
from multiprocessing.connection import Listener
from pathlib import Path
from typing import Any, BinaryIO

import dtt
from dtt import _wait
from dtt._node import BaseNode
from dtt._topic import Arguments
from dtt.cli import _files, _health, _options, _snapshot
from dtt.cli._control import wire
from dtt.cli._control.record import Claim, InUse, Record, Subject
from dtt.cli._health import Served

#: How long a holder that ends by itself waits for the commands that use it, in seconds.
LINGER = 5

#: The methods of a topic that a client calls as they are.
TOPIC_CALLS = (
    "confirm joined members request request_any invite invitations cancel_invitation cancel_invitation_by_handle grant "
    "remove remove_with collect_history flush set delete values"
).split()

#: A page of a log ends after so many entries, or bytes.
PAGE_ENTRIES, PAGE_BYTES = 256, 1 << 20

#: Follows the log's name in that of the folder in which a backup waits for the client to fetch it.
BACKUP_FOLDER = ".dtt-backup-"


class Holder:
    """Serves later commands. A call that comes before :meth:`offer` waits for it."""

    def __init__(self, command: str) -> None:
        self.command = command
        self.node: BaseNode | None = None
        self.topics: Sequence[Served] = ()
        self._secret = secrets.token_hex(32)
        self._claimed: set[Subject] = set()
        self._swept: set[Subject] = set()
        self._address: str | None = None
        self._resources = contextlib.ExitStack()
        self._clients: set[threading.Thread] = set()
        self._is_closed = False

    def claim(self, subject: Subject) -> None:
        """Tells later commands that this process holds a key or a log. Raises InUse if another process does."""
        if subject in self._claimed:
            return
        self._claimed.add(subject)
        try:
            claim = Claim(subject)
            self._resources.callback(claim.close)
            self._address = self._address or self._listen(claim.path)
            claim.write(Record(subject.name, os.getpid(), self.command, self._address, self._secret))
        except InUse:
            raise
        except OSError as error:
            # The command's own work does not depend on it.
            _options.tell(f"other commands cannot share this {subject.kind}: {error}")

    def offer(self, node: BaseNode, topics: Sequence[Served]) -> None:
        """Names the topics that later commands can use from now on."""
        for served in topics:
            if served.log is not None and served.topic is not None:
                subject = Subject.of_log(served.log)
                if subject not in self._swept:
                    self._swept.add(subject)
                    _remove_stale_backups(Path(subject.name))
                self.claim(subject)
        self.topics, self.node = topics, node

    def close(self, linger: bool = False) -> None:
        """Takes no further clients. With ``linger``, the present ones get some time to finish."""
        self._is_closed = True
        self._resources.close()
        deadline = time.monotonic() + (LINGER if linger else 0)
        for client in list(self._clients):
            client.join(max(0, deadline - time.monotonic()))

    def _listen(self, record: Path) -> str:
        listener = self._bind(record)
        self._resources.callback(_close, listener)
        address = str(listener.address)
        if sys.platform != "win32":
            os.chmod(address, 0o600)
        threading.Thread(target=self._accept, args=(listener,), name="dtt-control", daemon=True).start()
        return address

    def _bind(self, record: Path) -> Listener:
        if sys.platform == "win32":
            return Listener(rf"\\.\pipe\dtt-{secrets.token_hex(16)}", "AF_PIPE")
        path = Path(f"{record}.sock")
        # A socket's path has about 100 bytes at most, and some file systems have no sockets.
        with contextlib.suppress(OSError):
            if path.is_socket():
                path.unlink()
            return Listener(str(path), "AF_UNIX", backlog=128)
        folder = tempfile.mkdtemp(prefix="dtt-")
        self._resources.callback(shutil.rmtree, folder, ignore_errors=True)
        return Listener(os.path.join(folder, "control.sock"), "AF_UNIX", backlog=128)

    def _accept(self, listener: Listener) -> None:
        while not self._is_closed:
            try:
                channel = wire.Channel(listener.accept())
            except OSError:
                # The process may be out of descriptors for a while.
                time.sleep(wire.HEARTBEAT)
                continue
            if self._is_closed:
                channel.close()
            else:
                threading.Thread(target=self._serve, args=(channel,), name="dtt-control-client", daemon=True).start()

    def _serve(self, channel: wire.Channel) -> None:
        with contextlib.closing(channel), contextlib.suppress(OSError, EOFError, ValueError, TypeError):
            channel.authenticate(self._secret, is_holder=True)
            self._clients.add(threading.current_thread())
            try:
                with (
                    contextlib.closing(asyncio.new_event_loop()) as loop,
                    contextlib.closing(_Session(self)) as session,
                ):
                    while True:
                        name, arguments, keywords = channel.receive(is_patient=True)
                        loop.run_until_complete(_answer(channel, session.call(name, arguments, keywords)))
            finally:
                self._clients.discard(threading.current_thread())


def _remove_stale_backups(log: Path) -> None:
    """A holder that is killed during a backup leaves the copy behind."""
    for folder in _snapshot.side_files(log, BACKUP_FOLDER):
        shutil.rmtree(folder, ignore_errors=True)


def _close(listener: Listener) -> None:
    # Closing does not wake the thread that accepts, but a connection does.
    with contextlib.suppress(OSError):
        wire.Channel.connect(str(listener.address)).close()
    with contextlib.suppress(OSError):
        listener.close()


async def _answer(channel: wire.Channel, call: Awaitable[object]) -> None:
    """A heartbeat that cannot be sent shows that the client has gone, which cancels its call."""
    task = asyncio.ensure_future(call)
    try:
        while not (await asyncio.wait([task], timeout=wire.HEARTBEAT))[0]:
            channel.send("working", None)
    finally:
        task.cancel()
        await asyncio.wait([task])
    try:
        result = task.result()
    except Exception as error:
        channel.send("error", wire.describe(error))
    else:
        channel.send("result", result)


class _Session:
    """The calls of one connection. All but ``status`` need a topic, which ``open`` chooses."""

    def __init__(self, holder: Holder) -> None:
        self._holder = holder
        self._served: Served | None = None
        self._entries: dtt.Events | None = None
        self._watch: dtt.Watch | None = None
        self._copy: BinaryIO | None = None
        self._backup = contextlib.ExitStack()

    def close(self) -> None:
        self._backup.close()
        for reader in self._entries, self._watch:
            if reader is not None:
                reader.close()

    async def call(self, name: str, arguments: list[Any], keywords: dict[str, Any]) -> object:
        while (node := self._holder.node) is None:
            await asyncio.sleep(0.02)
        if name == "hello":
            if arguments != [wire.VERSION]:
                raise InUse(f"{self._name()} runs another version of dtt; restart it")
            return None
        if name == "status":
            return [node.id, [_health.check(served, node.id) for served in self._holder.topics]]
        if name == "open":
            return self._open(*arguments)
        if (served := self._served) is None or served.topic is None:
            raise OSError("no topic is open")
        # A blocking call could not be canceled.
        topic = dtt.Topic(served.topic._native, node, None)
        calls: dict[str, Callable[..., object]] = {
            "access": topic.access,
            "ticket": topic.ticket,
            "get": topic.get,
            "cursor_before": topic.cursor_before,
            "neighbors": lambda: topic.neighbors,
            "is_joined": lambda: topic.is_joined,
        }
        if name in calls:
            return calls[name](*arguments, **keywords)
        if name in TOPIC_CALLS:
            return await getattr(topic, name)(*arguments, **keywords)
        if name == "broadcast":
            return await _broadcast(topic, served, *arguments)
        if name == "accept":
            await _accept(node, served, *arguments)
            return None
        if name == "read":
            return await self._read(topic, *arguments)
        if name == "watch":
            self._watch = topic.watch(*arguments)
            return None
        if name == "next_value" and self._watch is not None:
            return await anext(self._watch, None)
        if name == "check_log":
            return await _wait.result(topic._native.check_log())
        if name == "backup":
            return await self._next_of_backup(topic, served)
        raise OSError(f"{self._name()} knows no call {name!r}")

    def _name(self) -> str:
        return f"process {os.getpid()} (dtt {self._holder.command})"

    def _open(self, kind: str, topic_id: str, log: str | None) -> int:
        """Returns the topic's limit on messages."""
        for served in self._holder.topics:
            if served.topic is not None and str(served.topic.id) == topic_id:
                own = None if served.log is None else os.path.realpath(served.log)
                if log not in (None, own):
                    how = "without a log" if own is None else f"with the log {_files.shown(own)}"
                    raise InUse(f"{self._name()} uses this {kind} {how}, so no other --log is possible")
                self._served = served
                return served.topic.max_message_size
        raise InUse(f"{self._name()} uses this {kind}, and is not in this topic")

    async def _next_of_backup(self, topic: dtt.Topic, served: Served) -> bytes:
        """The next piece of a backup, which the first call makes. An empty piece is the end. The client writes the file,
        since the holder may run as another user, or in a sandbox."""
        if self._copy is None:
            # The temporary folder may be in memory, and smaller than the log.
            log = Path(os.path.realpath(served.log or ""))
            folder = tempfile.mkdtemp(prefix=log.name + BACKUP_FOLDER, dir=log.parent)
            self._backup.callback(shutil.rmtree, folder, ignore_errors=True)
            await topic.backup(Path(folder, "log"))
            self._copy = self._backup.enter_context(Path(folder, "log").open("rb"))
        piece = self._copy.read(PAGE_BYTES)
        if not piece:
            self._copy = None
            self._backup.close()
        return piece

    async def _read(self, topic: dtt.Topic, after: int | None) -> list[dtt.Event]:
        """The first page of the log after a cursor, or without one the next page. An empty page is the end."""
        if after is not None or self._entries is None:
            self.close()
            self._entries = topic.stored_after(after)
        page: list[dtt.Event] = []
        size = 0
        async for entry in self._entries:
            page.append(entry)
            size += len(entry.content) if isinstance(entry, dtt.Received) else 0
            if len(page) == PAGE_ENTRIES or size >= PAGE_BYTES:
                break
        return page


async def _broadcast(topic: dtt.Topic, served: Served, content: bytes) -> dtt.MessageId | None:
    sent = await topic.broadcast(content)
    if sent is not None and served.echo is not None:
        while not served.echo(sent, content):
            await asyncio.sleep(0.02)
    return sent


async def _accept(node: BaseNode, served: Served, invitation: dtt.Ticket, timeout: float | None) -> None:
    """Joining an open topic again only redeems the invitation."""
    arguments = Arguments(node.config.topics, invitation, None, {"log": served.log, "timeout": timeout})
    await _wait.result(arguments.begin(node._running()))
