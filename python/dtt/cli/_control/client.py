"""A later command's end of the control socket."""

from __future__ import annotations

import builtins
import contextlib
import os
import threading
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import dtt
from dtt.cli import _files
from dtt.cli._control import record, wire
from dtt.cli._control.record import Record, Subject
from dtt.cli._health import Health


class HolderLost(OSError):
    """The holder has ended or hangs. A call that was under way may have taken effect."""


class HolderEnded(HolderLost):
    """The holder's end of the connection is closed."""


class Connection:
    """Makes one call at a time."""

    def __init__(self, holder: Record, kind: str) -> None:
        self.holder, self.kind = holder, kind
        with self._watching(), contextlib.ExitStack() as on_failure:
            self._channel = wire.Channel.connect(holder.address)
            on_failure.callback(self._channel.close)
            self._channel.authenticate(holder.secret, is_holder=False)
            on_failure.pop_all()
        try:
            self.call("hello", wire.VERSION)
        except BaseException:
            self.close()
            raise

    def call(self, name: str, /, *arguments: object, **keywords: object) -> Any:
        with self._watching():
            self._channel.send(name, arguments, keywords)
            outcome, value = self._channel.receive()
            while outcome == "working":
                outcome, value = self._channel.receive()
        if outcome == "error":
            raise wire.error_of(*value)
        return value

    def status(self) -> tuple[dtt.NodeId, list[Health]]:
        node, topics = self.call("status")
        return node, topics

    def close(self) -> None:
        self._channel.close()

    @contextlib.contextmanager
    def _watching(self) -> Generator[None, None, None]:
        who = f"{self.holder}, which holds this {self.kind},"
        try:
            yield
        except (TimeoutError, BlockingIOError):
            raise HolderLost(f"{who} has not answered for {wire.SILENCE} s") from None
        except wire.Malformed as error:
            raise HolderLost(f"{who} cannot be understood: {error}") from None
        except (OSError, EOFError):
            raise HolderEnded(f"{who} has ended") from None


def connect(subject: Subject) -> Connection | None:
    """A connection to the process that holds a key or a log, if there is one."""
    for holder in record.read(subject):
        with contextlib.suppress(HolderEnded):
            return Connection(holder, subject.kind)
    return None


class RemoteTopic:
    """A topic of the holder, with the calls of :class:`dtt.blocking.Topic` that commands make. Threads may share it."""

    def __init__(self, first: Connection, topic: dtt.TopicId, log: str | os.PathLike[str] | None) -> None:
        """Takes the connection over. Fails if the holder is not in the topic, or has another log."""
        self._holder, self._kind = first.holder, first.kind
        self._choice = (first.kind, str(topic), None if log is None else os.path.realpath(log))
        self._lock = threading.Lock()
        self._idle = [first]
        self._is_closed = False
        self._lost: HolderLost | None = None
        try:
            self.max_message_size: int = first.call("open", *self._choice)
        except BaseException:
            first.close()
            raise

    def close(self) -> None:
        """Leaves the holder's topic open."""
        with self._lock:
            self._is_closed = True
            while self._idle:
                self._idle.pop().close()

    @property
    def neighbors(self) -> builtins.set[dtt.NodeId]:
        return set(self._call("neighbors"))

    @property
    def is_joined(self) -> bool:
        return bool(self._call("is_joined"))

    def joined(self, timeout: float) -> None:
        self._call("joined", timeout)

    def members(self) -> list[dtt.Member]:
        return list(self._call("members"))

    def broadcast(self, content: bytes) -> dtt.MessageId | None:
        sent: dtt.MessageId | None = self._call("broadcast", content)
        return sent

    def confirm(self, message: dtt.MessageId, stores: int, timeout: float) -> None:
        self._call("confirm", message, stores, timeout)

    def set(self, key: str, content: bytes, *, stores: int, timeout: float) -> None:
        self._call("set", key, content, stores=stores, timeout=timeout)

    def delete(self, key: str, *, stores: int, timeout: float) -> None:
        self._call("delete", key, stores=stores, timeout=timeout)

    def get(self, key: str) -> dtt.Value | None:
        value: dtt.Value | None = self._call("get", key)
        return value

    def values(self, filter: str, *, timeout: float, wait: bool) -> dict[str, dtt.Value]:
        return dict(self._call("values", filter, timeout=timeout, wait=wait))

    @contextlib.contextmanager
    def watch(self, filter: str, timeout: float) -> Generator[Iterator[dtt.Value], None, None]:
        with self._connection() as connection:
            connection.call("watch", filter, timeout)
            # Unlike a generator, this goes on after a TimeoutError.
            yield iter(lambda: connection.call("next_value"), None)

    def request(self, member: dtt.NodeId, content: bytes, timeout: float) -> bytes:
        return bytes(self._request("request", member, content, timeout))

    def request_any(self, content: bytes, timeout: float, *, nick: str | None, wait: float) -> dtt.MemberResponse:
        response: dtt.MemberResponse = self._request("request_any", content, timeout, nick=nick, wait=wait)
        return response

    def access(self) -> dtt.AccessList:
        access: dtt.AccessList = self._call("access")
        return access

    def ticket(self, *, addresses: bool) -> dtt.Ticket:
        ticket: dtt.Ticket = self._call("ticket", addresses=addresses)
        return ticket

    def accept(self, invitation: dtt.Ticket, timeout: float | None) -> None:
        self._call("accept", invitation, timeout)

    def invite(self, role: dtt.Role, expires: float, *, name: str | None) -> dtt.Ticket:
        invitation: dtt.Ticket = self._call("invite", role, expires, name=name)
        return invitation

    def invitations(self) -> list[dtt.OpenInvitation]:
        return list(self._call("invitations"))

    def cancel_invitation(self, invitation: dtt.Ticket) -> None:
        self._call("cancel_invitation", invitation)

    def cancel_invitation_by_handle(self, handle: str) -> None:
        self._call("cancel_invitation_by_handle", handle)

    def grant(self, keys: list[dtt.NodeId], role: dtt.Role, *, name: str | None) -> None:
        self._call("grant", keys, role, name=name)

    def remove(self, member: dtt.NodeId) -> None:
        self._call("remove", member)

    def remove_with(self, member: dtt.NodeId, history: dtt.KeptHistory, timeout: float) -> dtt.Removal:
        removal: dtt.Removal = self._call("remove_with", member, history, timeout)
        return removal

    def collect_history(self, member: dtt.NodeId, keepers: list[dtt.NodeId]) -> dtt.Removal:
        removal: dtt.Removal = self._call("collect_history", member, keepers)
        return removal

    def check_log(self) -> tuple[int, int, int, int, int, list[str]]:
        messages, size, missing, trimmed, values, problems = self._call("check_log")
        return messages, size, missing, trimmed, values, problems

    def backup(self, path: Path) -> None:
        with self._connection() as connection:
            _files.replace(path, iter(lambda: connection.call("backup"), b""), 0o600)
        _files.sync_name(path)

    def flush(self) -> None:
        self._call("flush")

    def cursor_before(self, count: int) -> int:
        return int(self._call("cursor_before", count))

    @contextlib.contextmanager
    def stored_after(self, cursor: int = 0) -> Generator[Iterator[dtt.Event], None, None]:
        def entries() -> Iterator[dtt.Event]:
            page = connection.call("read", cursor)
            while page:
                yield from page
                page = connection.call("read", None)

        with self._connection() as connection:
            yield entries()

    def _request(self, name: str, *arguments: object, **keywords: object) -> Any:
        try:
            return self._call(name, *arguments, **keywords)
        except (HolderLost, dtt.ClosedError) as error:
            raise dtt.LostError(str(error)) from None

    def _call(self, name: str, /, *arguments: object, **keywords: object) -> Any:
        with self._connection() as connection:
            return connection.call(name, *arguments, **keywords)

    @contextlib.contextmanager
    def _connection(self) -> Generator[Connection, None, None]:
        """A connection that no other thread uses. It is used again, unless a call on it was cut off."""
        with self._lock:
            if self._lost is not None:
                raise self._lost
            connection = self._idle.pop() if self._idle else None
        is_whole = False
        try:
            if connection is None:
                connection = Connection(self._holder, self._kind)
                connection.call("open", *self._choice)
            yield connection
            is_whole = True
        except dtt.DttError:
            is_whole = True
            raise
        except HolderLost as error:
            self._lost = error
            raise
        finally:
            with self._lock:
                if connection is not None and is_whole and not self._is_closed:
                    self._idle.append(connection)
                elif connection is not None:
                    connection.close()
