"""What the commands for scripts share: running a job alone or through a holder, and holding a key."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import functools
import math
import os
import threading
from collections.abc import Callable, Generator
from typing import Any, Unpack

import dtt
from dtt import blocking
from dtt.cli._shared import (
    _configs,
    _files,
    _health,
    _isolation,
    _limits,
    _nodes,
    _notices,
    _offline,
    _outbox,
    _signals,
)
from dtt.cli._shared._console import Console, Terminal
from dtt.cli._shared._control import client, record, wire
from dtt.cli._shared._control.record import Busy, Subject
from dtt.cli._shared._control.server import Holder
from dtt.cli._shared._health import Served
from dtt.cli._shared._job import Host, Job, patiently, reporting_removal


def access(options: argparse.Namespace) -> tuple[str | dtt.Ticket, bytes | None]:
    """A name with its secret, or a ticket. Warns if a topic of protocol version 1 has no secret."""
    name, secret = _configs.named_topic(options)
    if secret == b"" and not options.public:
        _notices.tell("no secret: whoever knows the topic's name finds you and can talk (--secret-file)")
    return name, secret


def join(
    node: blocking.Node, name: str | dtt.Ticket, secret: bytes | None, **options: Unpack[dtt.JoinOptions]
) -> blocking.Topic:
    """Joins by a ticket, or by a name and a secret."""
    try:
        if isinstance(name, dtt.Ticket):
            topic = node.join(name, **options)
        else:
            topic = node.join(name, secret=secret or b"", **options)
    except dtt.InvalidArgumentError as error:
        if str(error).startswith("log.path: not set"):
            raise dtt.InvalidArgumentError(str(error).replace("log.path:", "--log is", 1)) from None
        # A log that is damaged or in use is no wrong use of the command.
        if str(error).startswith("log.path: "):
            problem = f"the log {str(error).removeprefix('log.path: ')}"
            if not isinstance(error, dtt.LogLockedError):
                raise OSError(problem) from None
            raise _outbox.LogInUse(problem + _holder_of(options.get("log") or node.config.topics.log.path)) from None
        raise

    _isolation.log_reasons(topic)
    return topic


def _holder_of(log: str | os.PathLike[str] | None) -> str:
    with contextlib.suppress(OSError):
        if log is not None and (contact := record.find(Subject.of_log(log))) is not None:
            return f": {contact.record}"
    return ""


def require_v2(options: argparse.Namespace, config: dtt.NodeConfig) -> None:
    """Topics of version 1 have no list of members, no requests and no log."""
    if config.topics.protocol == "v1":
        raise dtt.InvalidArgumentError(f"protocol: v1 is given, dtt {options.command} needs v2")


class Target:
    """The topic and the options of the command line. Their files are read once, since they may be pipes."""

    def __init__(self, options: argparse.Namespace, topic: tuple[str | dtt.Ticket, bytes | None] | None = None) -> None:
        self._options, self._access = options, topic or access(options)
        self.config = _configs.node(options, topic=self._access[0])
        if self.config.topics.delivery.publish_only:
            self.config = self.config.with_options("log.outbox=true")
        self.access_dir = _configs.access_dir(options, self._access[0])
        self.is_managed = _configs.is_managed(self._access[0])
        self.log: str | os.PathLike[str] | None = getattr(options, "log", None) or self.config.topics.log.path or None
        self.config = _limits.restore_for_log(self.log, options, self.config)
        self._is_log_of_keeper = _limits.is_of_keeper(self.log)
        if options.command != "sub" and topic is None:
            require_v2(options, self.config)
        self._subject = key_subject(options, self.config)
        self._has_run = False

    @property
    def key(self) -> dtt.NodeId | None:
        return key.id if isinstance(key := self.config.secret_key, dtt.SecretKey) else None

    def ensure_key(self) -> None:
        """Fixes the key of this run, if no file names one."""
        if self.config.secret_key is None:
            self.config = dataclasses.replace(self.config, secret_key=dtt.SecretKey.generate())

    def follow_only(self, filter: str) -> None:
        """Limits this run's node to the values of one filter, unless a log or other commands need the others too."""
        topics = self.config.topics
        is_shared = self.log is not None or self._subject is not None
        if is_shared or topics.values.keys or filter == "#" or not topics.delivery.publish_only:
            return

        # The job refuses a wrong filter, and names the right argument.
        with contextlib.suppress(dtt.InvalidArgumentError):
            values = dataclasses.replace(topics.values, keys=(filter,))
            self.config = dataclasses.replace(self.config, topics=dataclasses.replace(topics, values=values))

    def run(self, job: Job, console: Console | None = None, is_lasting: bool = False) -> Any:
        """Runs a job in the process that holds the key. If none does, this process holds the key meanwhile.

        ``is_lasting`` says that the job may never end.
        """
        # A job that goes on after its holder has ended must not fail because that holder is slow to exit.
        limit = math.inf if self._has_run else max(job.wait, wire.SILENCE)
        self._has_run = True
        return client.retrying(functools.partial(self._try, job, console or Terminal(), is_lasting), limit)

    def run_alone(self, job: Job, **options: Unpack[dtt.JoinOptions]) -> Any:
        """Runs a job that needs its own options of the topic, so that it cannot go through a holder."""
        with self._open(self._claimed(is_lasting=False), job.may_leave, options) as (host, share):
            share(None)
            return job.run(host, Terminal())

    @contextlib.contextmanager
    def hold(
        self, **options: Unpack[dtt.JoinOptions]
    ) -> Generator[tuple[blocking.Topic, Callable[[_health.Echo | None], None]]]:
        """Joins the topic for a command that keeps running. Later commands can use it once the function was called."""
        with self._open(self._claimed(is_lasting=True), False, options) as (host, share):
            with warning_unless_listed(host.topic, host.node.id):
                yield host.topic, share

    @functools.cached_property
    def _ticket(self) -> dtt.Ticket:
        name, secret = self._access
        return name if isinstance(name, dtt.Ticket) else _offline.identify(name, secret)[0]

    def _try(self, job: Job, console: Console, is_lasting: bool) -> Any:
        takes_turns = job.takes_turns and self.log is not None
        if self._subject is not None and (connection := client.connect(self._subject)) is not None:
            log = None if self.log is None else _files.identity(self.log)
            request = ("run", self._ticket, log, type(job).__name__, dataclasses.asdict(job))
            try:
                return connection.ask(*request, console=console, code_if_lost=job.code_if_lost)
            except Busy:
                # The holder may have the turn at this log. Asking for the next turn makes it release the key.
                if not takes_turns:
                    raise
        if takes_turns:
            return self._run_by_turns(job, console)
        with self._host(job, is_lasting) as host:
            return job.run(host, console)

    def _run_by_turns(self, job: Job, console: Console) -> Any:
        assert self.log is not None
        # Only its author can wait for a message's confirmation, so all turns at a log have one key.
        self.ensure_key()
        has_begun = False

        def turn() -> contextlib.AbstractContextManager[Host]:
            return self._host(job, is_lasting=False, waits=has_begun)

        with contextlib.closing(_outbox.Outbox(self.log, turn, job.wait)) as outbox:
            outbox.acquire()
            has_begun = True
            return job.run(outbox, console)

    @contextlib.contextmanager
    def _host(self, job: Job, is_lasting: bool, waits: bool = False) -> Generator[Host]:
        """A node of this process. If another one holds the key, this raises Busy, or ``waits`` for the key."""
        holder = Holder(self._options.command, is_lasting)
        if self._subject is not None:
            claim = functools.partial(holder.try_claim, self._subject)
            if waits:
                client.retrying(claim)
            else:
                claim()
        with self._open(holder, job.may_leave, {}) as (host, share), contextlib.ExitStack() as stack:
            if is_lasting or self._subject is not None:
                share(None)
            if is_lasting:
                stack.enter_context(warning_unless_listed(host.topic, host.node.id))
            yield host

    def _claimed(self, is_lasting: bool) -> Holder:
        return claim_key(self._options, self.config, is_lasting)

    @contextlib.contextmanager
    def _open(
        self, holder: Holder, may_leave: bool, options: dtt.JoinOptions
    ) -> Generator[tuple[Host, Callable[[_health.Echo | None], None]]]:
        with contextlib.closing(holder), _nodes.BlockingNode(self.config) as node, holder.serving():
            topic = self._join(node, {"log": self.log, **options})
            log = None if topic.protocol == "v1" else self.log

            def share(echo: _health.Echo | None) -> None:
                holder.offer(node, [Served(label(self._access[0]), topic, log, echo=echo)])

            with contextlib.nullcontext() if may_leave else reporting_removal(topic):
                yield Host(node, topic, log), share

    def _join(self, node: blocking.Node, options: dtt.JoinOptions) -> blocking.Topic:
        if self._is_log_of_keeper:
            _limits.save_none(node)
        options = {"options": _limits.given(self._options, self.config), **options, "access_dir": self.access_dir}
        # The ticket may be an invitation, which needs the owner.
        if (wait := getattr(self._options, "wait", None)) is None:
            return join(node, *self._access, **options)
        return patiently(lambda: join(node, *self._access, **options), wait)


def label(name: str | dtt.Ticket) -> str:
    """What ``dtt status`` calls a topic."""
    return name if isinstance(name, str) else name.name or "topic"


def key_subject(options: argparse.Namespace, config: dtt.NodeConfig) -> Subject | None:
    if options.key_file is None or not isinstance(config.secret_key, dtt.SecretKey):
        return None
    return Subject.of_key(config.secret_key.id, options.key_file)


def claim_key(options: argparse.Namespace, config: dtt.NodeConfig, is_lasting: bool = True) -> Holder:
    """Comes before the node starts, which would take the relay connection from another process with its key."""
    holder = Holder(options.command, is_lasting)
    if (subject := key_subject(options, config)) is not None:
        holder.claim(subject)
    return holder


@contextlib.contextmanager
def warning_unless_listed(topic: blocking.Topic | dtt.Topic, key: dtt.NodeId) -> Generator[None]:
    """To a key that is not on the list, a managed topic only looks quiet."""

    def warn() -> None:
        problem = _health.standing(topic, key)[1]
        if problem == _health.NOT_LISTED:
            _notices.tell(f"{problem}; its id is {key}")
        elif problem == _health.NO_LIST:
            _notices.tell(problem)

    timer = threading.Timer(_health.LISTING_TIME, warn)
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def exit_on_signals(is_service: bool = False) -> _signals.Handler:
    """Lets Ctrl-C, SIGTERM and SIGHUP unwind the command."""
    return _signals.Handler(is_service)
