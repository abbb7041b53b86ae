"""The holder's end of the control socket."""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import importlib
import os
import secrets
import shutil
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from multiprocessing.connection import Listener
from pathlib import Path
from typing import Any

import dtt
from dtt import _wait
from dtt._node import BaseNode
from dtt.cli._shared import _files, _health, _job, _notices
from dtt.cli._shared._control import client, record, wire
from dtt.cli._shared._control.record import Busy, Claim, Record, Subject
from dtt.cli._shared._control.scope import Scope
from dtt.cli._shared._exit import Failed, exit_code
from dtt.cli._shared._health import Served


class Stage(enum.Enum):
    STARTING = "is starting"
    SERVING = "is running"
    #: The holder's own work is done, and it waits for the jobs that have begun.
    DRAINING = "is ending"
    STOPPED = "is closing its node"


class Holder:
    """Serves later commands."""

    def __init__(self, command: str, is_lasting: bool = True) -> None:
        """A holder that is not lasting ends by itself soon. What it cannot share waits for that, and does not fail."""
        self.node: BaseNode | None = None
        self.topics: Sequence[Served] = ()
        #: Gives the fields that the command adds to the answer for ``dtt status``.
        self.further_status: Callable[[], dict[str, object]] = dict
        #: Gives the topics for ``dtt status``. A keeper adds what its files say at that moment.
        self.present_topics: Callable[[], Sequence[Served]] = lambda: self.topics
        #: Takes the Unix time, and gives the topics for ``dtt status --members``.
        self.list_members: Callable[[int], list[dict[str, object]]] | None = None
        self._command, self._is_lasting = command, is_lasting
        self._name = f"process {os.getpid()} (dtt {command})"
        self._secret = secrets.token_hex(32)
        self._claimed: set[Subject] = set()
        self._resources = contextlib.ExitStack()
        self._lock = threading.Lock()
        self._stage = Stage.STARTING
        self._sessions: set[_Session] = set()

    def try_claim(self, subject: Subject) -> None:
        """Tells later commands that this process holds a key or a log. Raises Busy if another process does."""
        if subject in self._claimed:
            return
        with contextlib.ExitStack() as resources:
            record.lock_key(subject, resources)
            problem = self._announce(subject, resources)
            self._resources.push(resources.pop_all())
        self._claimed.add(subject)
        # The command's own work does not depend on it.
        if problem is not None and self._is_lasting:
            _notices.tell(f"other commands cannot share this {subject.kind}: {problem}")

    def claim(self, subject: Subject) -> None:
        """Like :meth:`try_claim`, but waits for a holder that ends soon, and fails if the holder is a lasting one."""

        def attempt() -> None:
            try:
                self.try_claim(subject)
            except Busy:
                if (connection := client.connect(subject)) is not None:
                    connection.ask("claim")
                raise

        client.retrying(attempt)

    def offer(self, node: BaseNode, topics: Sequence[Served]) -> None:
        """Names the topics that later commands can use from now on."""
        for served in topics:
            if served.log is not None and served.topic is not None:
                self.claim(Subject.of_log(served.log))
        # After an upgrade of the package, a later import would mix two versions.
        for module in _job.MODULES:
            importlib.import_module(f"dtt.cli._scripts.{module}")
        self.topics, self.node, self._stage = topics, node, Stage.SERVING

    @contextlib.contextmanager
    def serving(self) -> Generator[None]:
        """Surrounds the holder's own work. Afterward, the jobs that have begun finish, unless a signal ends the holder."""
        try:
            yield
        except Exception:
            self._drain()
            raise
        else:
            self._drain()
        finally:
            self._stop()

    def close(self) -> None:
        """Releases the key and the log. That comes after the node has closed."""
        self._stop()
        self._resources.close()

    def _drain(self) -> None:
        with self._lock:
            self._stage = Stage.DRAINING
        # A command that is suspended, or whose output nobody reads, must not keep this one forever.
        while any(session.stalled_for() < wire.SILENCE for session in self._sessions.copy()):
            time.sleep(0.02)

    def _stop(self) -> None:
        with self._lock:
            self._stage = Stage.STOPPED
            for session in self._sessions:
                session.scope.cancel()

    def _announce(self, subject: Subject, resources: contextlib.ExitStack) -> str | None:
        """Writes a record, and listens beside it. Returns the reason if no place takes one."""
        problem = None
        for place in _places(subject, resources):
            try:
                claim = Claim(place, subject)
                resources.callback(claim.close)
                address = self._listen(place, subject, resources)
                claim.write(Record(subject.name, os.getpid(), self._command, address, self._secret))
                return None
            except Busy:
                raise
            except OSError as error:
                problem = problem or f"{_files.shown(place)}: {error.strerror or error}"
        return problem or "there is no folder for it"

    def _listen(self, place: Path, subject: Subject, resources: contextlib.ExitStack) -> str:
        listener, address = _bind(place, resources)
        closed = threading.Event()
        resources.callback(_close, listener, closed)
        if sys.platform != "win32":
            os.chmod(address, 0o600)
        threading.Thread(target=self._accept, args=(listener, subject, closed), name="dtt-control", daemon=True).start()
        return address

    def _accept(self, listener: Listener, subject: Subject, closed: threading.Event) -> None:
        while not closed.is_set():
            try:
                channel = wire.Channel(listener.accept())
            except OSError:
                # The process may be out of descriptors for a while.
                closed.wait(wire.HEARTBEAT)
                continue
            if closed.is_set():
                channel.close()
            else:
                threading.Thread(target=self._serve, args=(channel, subject), name="dtt-job", daemon=True).start()

    def _serve(self, channel: wire.Channel, subject: Subject) -> None:
        with contextlib.closing(channel), contextlib.suppress(OSError, EOFError):
            channel.authenticate(self._secret, is_holder=True)
            if channel.receive() != list(wire.HELLO):
                channel.send("error", ["OSError", self._other_version()])
                return
            channel.send("result", None)
            request = channel.receive()
            with contextlib.closing(_Session(channel)) as session:
                try:
                    session.send(*self._outcome(session, subject, request))
                finally:
                    with self._lock:
                        self._sessions.discard(session)

    def _outcome(self, session: _Session, subject: Subject, request: Any) -> tuple[str, object]:
        try:
            return "result", self._answer(session, subject, request)
        except Busy as busy:
            return "busy", str(busy)
        except Exception as error:
            return "failed", [exit_code(error), str(error)]

    def _answer(self, session: _Session, subject: Subject, request: Any) -> object:
        match request:
            case ["claim"]:
                raise self._refusal(subject, "")
            case ["status"]:
                node = self._admit(session, subject, Stage.SERVING, Stage.DRAINING)
                present = self.present_topics()
                topics = [dataclasses.asdict(_health.check(served, node)) for served in present]
                warnings = _health.warnings(present)
                return {"id": node.id, "topics": topics, "warnings": warnings, **self.further_status()}
            case ["members"]:
                return self._members(self._admit(session, subject, Stage.SERVING, Stage.DRAINING))
            case ["copy"] if subject.kind == "log":
                self._admit(session, subject, Stage.SERVING, Stage.DRAINING)
                self._copy_log(session, subject)
                return None
            case ["run", dtt.Ticket() as ticket, log, str(kind), fields] if subject.kind == "key":
                node = self._admit(session, subject, Stage.SERVING)
                served = self._choose(subject, ticket, log)
                try:
                    job = _job.Job.KINDS[kind](**fields)
                except KeyError, TypeError:
                    raise OSError(self._other_version()) from None
                return self._run(session, node, served, ticket, job)
            case _:
                raise OSError(self._other_version())

    def _members(self, node: BaseNode) -> dict[str, object]:
        if self.list_members is None:
            raise dtt.InvalidArgumentError(f"--members: only dtt keep has this list, and this is {self._name}")

        now = int(time.time())
        warnings = _health.warnings(self.present_topics())
        return {"id": node.id, "now": now, "topics": self.list_members(now), "warnings": warnings}

    def _admit(self, session: _Session, subject: Subject, *stages: Stage) -> BaseNode:
        with self._lock:
            if self._stage not in stages or self.node is None:
                raise Busy(f"{self._name} uses this {subject.kind}, and {self._stage.value}")
            self._sessions.add(session)
            return self.node

    def _choose(self, subject: Subject, ticket: dtt.Ticket, log: list[Any] | None) -> Served:
        """The ticket's topic. If the holder has failed to join it, the job fails as it would alone."""
        topic_id = ticket._identify()[1]
        for served in self.topics:
            if served.topic is not None and served.topic.id == topic_id:
                if log is not None and (served.log is None or not _files.is_same(log, _files.identity(served.log))):
                    how = (
                        "without a log" if served.log is None else f"with the log {_files.shown(os.fspath(served.log))}"
                    )
                    raise self._refusal(subject, f" {how}, so no other --log is possible")
                return served
        for served in self.topics:
            if served.failure is not None and served.failure.topic == topic_id:
                raise Failed(exit_code(served.failure.error), str(served.failure.error))
        raise self._refusal(subject, ", and is not in this topic")

    def _run(self, session: _Session, node: BaseNode, served: Served, ticket: dtt.Ticket, job: _job.Job) -> object:
        assert served.topic is not None
        session.send("begun", None)
        host = _job.Host(
            node,
            session.scope.topic(served.topic),
            served.log,
            stays=self._is_lasting,
            echo=served.echo,
            is_ending=lambda: self._stage is not Stage.SERVING,
            track=session.scope.track,
            holders_topic=served.topic,
            is_keeper=served.is_kept,
        )
        if host.topic.closed:
            with _job.reporting_removal(host.topic):
                raise dtt.ClosedError("the topic is closed")
        if ticket != ticket._identify()[0]:
            _job.patiently(lambda: host.join(ticket), job.wait)
        with contextlib.nullcontext() if job.may_leave else _job.reporting_removal(host.topic):
            return job.run(host, session)

    def _copy_log(self, session: _Session, subject: Subject) -> None:
        """The copy has all topics of the file, so any open one can write it."""
        for served in self.topics:
            if served.log is not None and served.topic is not None and not served.topic.closed:
                with session.file() as path:
                    _wait.block(session.scope.topic(served.topic)._native.copy_log(path))
                return
        raise Busy(f"{self._name} uses this {subject.kind}, and has no open topic")

    def _refusal(self, subject: Subject, why: str) -> OSError:
        stays = self._is_lasting and self._stage in (Stage.STARTING, Stage.SERVING)
        return (OSError if stays else Busy)(f"{self._name} uses this {subject.kind}{why}")

    def _other_version(self) -> str:
        return f"{self._name} runs another version of dtt; restart it"


class _Session:
    """One request of a later command. It is the console of that command's job."""

    def __init__(self, channel: wire.Channel) -> None:
        self.scope = Scope()
        self.safe_count = 0
        self._channel = channel
        self._sending = threading.Lock()
        self._waiting_since: float | None = None
        self._closed = threading.Event()
        self._heartbeat = threading.Thread(target=self._beat, name="dtt-heartbeat", daemon=True)
        self._heartbeat.start()

    def read(self, limit: int) -> list[bytes] | None:
        self.send("read", [limit])
        with self._waiting():
            batch: list[bytes] | None = self._channel.receive(is_patient=True)[0]
        return batch

    def write(self, content: bytes) -> None:
        self.send("write", [content])

    def print(self, line: str) -> None:
        self.send("print", [line])

    def tell(self, what: str) -> None:
        self.send("tell", [what])

    def check_reader(self) -> None:
        self.send("check_reader", [])

    @contextlib.contextmanager
    def file(self) -> Generator[str]:
        """A file that the later command has made."""
        self.send("file", None)
        with contextlib.ExitStack() as stack:
            with self._waiting():
                path = stack.enter_context(self._channel.receive_file())
            yield path

    def send(self, kind: str, value: object) -> None:
        self.scope.check()
        with self._waiting(), self._sending:
            self._channel.send(kind, value)

    def stalled_for(self) -> float:
        """How long the job has been waiting for the later command, in seconds."""
        since = self._waiting_since
        return 0 if since is None else time.monotonic() - since

    def close(self) -> None:
        self.scope.cancel()
        self._closed.set()
        self._heartbeat.join()

    @contextlib.contextmanager
    def _waiting(self) -> Generator[None]:
        self._waiting_since = time.monotonic()
        try:
            yield
        finally:
            self._waiting_since = None

    def _beat(self) -> None:
        """A heartbeat that cannot be sent shows that the later command has gone."""
        try:
            while not self._closed.wait(wire.HEARTBEAT):
                with self._sending:
                    self._channel.send("working", self.safe_count)
        except OSError:
            self.scope.cancel()


def _places(subject: Subject, resources: contextlib.ExitStack) -> Iterator[Path]:
    yield from subject.places()
    # A sandbox may leave nothing else writable. Only Linux lets later commands find the record there.
    if sys.platform == "linux":
        try:
            folder = _temporary_folder(resources)
        except OSError:
            return
        yield folder / subject.record_name()


def _temporary_folder(resources: contextlib.ExitStack) -> Path:
    folder = tempfile.mkdtemp(prefix="dtt-")
    resources.callback(shutil.rmtree, folder, ignore_errors=True)
    return Path(folder)


def _bind(place: Path, resources: contextlib.ExitStack) -> tuple[Listener, str]:
    if sys.platform == "win32":
        address = rf"\\.\pipe\dtt-{secrets.token_hex(16)}"
        return Listener(address, "AF_PIPE"), address
    path = Path(f"{place}.sock")
    # The path may be too long, and some file systems have no sockets.
    with contextlib.suppress(OSError):
        if path.is_socket():
            path.unlink()
        return Listener(resources.enter_context(wire.short_path(str(path))), "AF_UNIX", backlog=128), str(path)
    address = str(_temporary_folder(resources) / "control.sock")
    return Listener(address, "AF_UNIX", backlog=128), address


def _close(listener: Listener, closed: threading.Event) -> None:
    closed.set()
    # Closing does not wake the thread that accepts, but a connection does.
    with contextlib.suppress(OSError):
        wire.Channel.connect(str(listener.address)).close()
    with contextlib.suppress(OSError):
        listener.close()
