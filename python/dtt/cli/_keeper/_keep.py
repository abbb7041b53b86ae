"""``dtt keep``, and the keeper that ``dtt mqtt`` runs too."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import os
import time
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import dtt
from dtt import blocking
from dtt.cli._keeper._contacts import listing, saving
from dtt.cli._keeper._contacts.expected import Lists
from dtt.cli._keeper._contacts.recorder import Recorder
from dtt.cli._keeper._kept import Kept, shown
from dtt.cli._keeper._tickets import Content, TicketFiles
from dtt.cli._shared import _configs, _files, _health, _ids, _limits, _nodes, _notices, _session
from dtt.cli._shared._control.record import Subject
from dtt.cli._shared._control.server import Holder
from dtt.cli._shared._exit import REFUSED, Failed

#: How often the ticket files, the topics' health and the node's addresses are looked at, in seconds.
POLL_INTERVAL = 1

#: How long after a failed join the next one is tried, in seconds.
RETRY_INTERVAL = 30


def run(options: argparse.Namespace) -> int:
    """Stays in some topics and stores their messages, until a signal comes or all topics have removed this key."""
    if options.page and options.http is None:
        raise dtt.InvalidArgumentError("--page needs --http ADDRESS")

    files = TicketFiles(options.tickets)
    admins = {_ids.named("--admin", admin) for admin in options.admin}
    with running(options, admins) as keeper, contextlib.ExitStack() as stack:
        url = None
        if options.http is not None:
            from dtt.cli._keeper import _metrics

            server = _metrics.serving(options.http, keeper.node, keeper.present, options.page)
            url = stack.enter_context(server)
        keeper.start(files.read(), files.is_named)
        count = len(keeper.topics())
        _notices.tell(f"keeping {count} topic{'' if count == 1 else 's'} as {keeper.node.id}")
        if url is not None:
            _notices.tell(f"serving /healthz and /metrics at {url}")
        if options.page:
            _notices.tell(f"serving the status page at {url}/")
        _notices.tell(f"the limits of each topic are {' and '.join(_limits.settings(keeper.node.config))}")
        while keeper.report():
            time.sleep(POLL_INTERVAL)
            keeper.update(files.read())
        raise Failed(REFUSED, "no topic admits this keeper anymore")


@contextlib.contextmanager
def running(options: argparse.Namespace, admins: set[dtt.NodeId]) -> Generator[Keeper]:
    """A keeper in the folder of ``--dir``, in no topic yet. A signal unwinds the block."""
    folder = Path(options.dir)
    _session.exit_on_signals(is_service=True)
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    (folder / _limits.INVITATIONS).mkdir(mode=0o700, exist_ok=True)
    config = _config(options, folder)
    with contextlib.ExitStack() as stack:
        holder = stack.enter_context(contextlib.closing(_session.claim_key(options, config)))
        limits = _limits.choose(folder, options, config)
        try:
            node = stack.enter_context(_nodes.BlockingNode(_limits.apply(limits.known, config)))
        except dtt.BindError as error:
            if options.port is None:
                raise
            raise dtt.BindError(f"--port {options.port}: {error}") from None
        _limits.save_none(node)
        stack.enter_context(holder.serving())
        # `dtt status --dir` looks here, also if `log.path` is elsewhere.
        holder.claim(Subject.of_log(folder / _limits.LOG))
        keeper = Keeper(node, holder, options, admins, limits)
        stack.callback(keeper.report_deleted)
        stack.callback(keeper.stop_recording)
        yield keeper


@dataclass
class _Entry:
    """What has become of one ticket file."""

    ticket: dtt.Ticket | None = None
    """The last one that the file had. A file that is being rewritten does not end its topic."""
    file_error: Exception | None = None
    topic: blocking.Topic | None = None
    join_error: Exception | None = None
    tried_at: float = 0
    told: list[str] = field(default_factory=list[str])
    """The trouble that the error output has shown."""
    invitation: str | None = field(default=None, repr=False)
    """What its file in the folder of invitations has."""
    invitation_error: str | None = None


class Keeper:
    def __init__(
        self,
        node: blocking.Node,
        holder: Holder,
        options: argparse.Namespace,
        admins: set[dtt.NodeId],
        limits: _limits.Choice,
    ) -> None:
        self.node = node
        self.holder = holder
        self.folder = Path(options.dir)
        #: Trouble of the command that runs this keeper. It is reported with that of the topics.
        self.problem: str | None = None
        #: What the members see as this node's status while its log can be written.
        self.status = ""
        #: The topics as of the last look at the ticket files, by their names. Other threads read it.
        self._offered: dict[str, Kept] = {}
        self._options = options
        self._admins = admins
        self._limits = limits
        self._has_saved_limits = False
        self._invitations = self.folder / _limits.INVITATIONS
        self._log = node.config.topics.log.path or self.folder / _limits.LOG
        self._entries: dict[str, _Entry] = {}
        self._statuses: dict[dtt.TopicId, str] = {}
        self._recorders: dict[dtt.TopicId, Recorder] = {}
        #: As after a restore or an upgrade from 0.1.9. Members that only read or set values leave no message in the log.
        self._lacks_contacts = os.path.exists(self._log) and not os.path.exists(self.folder / saving.FOLDER)

        self._lists: Lists | None = None
        #: The warnings about those lists that the error output has shown.
        self._told: set[str] = set()
        if options.command == "keep":
            self._lists = Lists(self.folder, str(node.id))
            holder.present_topics = self.present
            holder.list_members = lambda now: [listing.describe(it.name, it.members(now)) for it in self.present()]

    def start(self, files: Mapping[str, Content], is_named: Callable[[str], bool]) -> None:
        """Joins the first topics. What would only be trouble later is an error now, unless it concerns a file in a folder
        and leaves another topic to keep."""
        owners = [content.owner for content in files.values() if isinstance(content, dtt.Ticket)]
        if self._admins and self.node.id not in owners:
            raise dtt.InvalidArgumentError(f"--admin: this keeper, {self.node.id}, owns none of the topics")
        self._follow(files)
        for name, entry in self._entries.items():
            if self.topics() and not is_named(name):
                continue
            # One topic that has removed this key must not keep the others from being stored.
            if entry.join_error is not None and not isinstance(entry.join_error, dtt.RefusedError):
                raise entry.join_error

        self._lacks_contacts = False
        self._offer()

    def update(self, files: Mapping[str, Content]) -> None:
        """Follows the ticket files, and renews what ``dtt status`` shows."""
        self._follow(files)
        self._offer()
        for recorder in self._recorders.values():
            recorder.save_if_due()

    def stop_recording(self) -> None:
        """Saves the members' last contacts."""
        for recorder in self._recorders.values():
            recorder.close()

    def present(self) -> list[Kept]:
        """Any thread may call this. An operator checks a list right after saving it, so the lists are read now."""
        offered = self._offered
        if self._lists is None:
            return list(offered.values())
        lists = self._lists.read(offered.keys())
        return [kept.with_list(lists[name]) for name, kept in offered.items()]

    def _offer(self) -> None:
        self._offered = {name: self._served(name, entry) for name, entry in self._entries.items()}
        self.holder.offer(self.node, list(self._offered.values()))

    def _follow(self, files: Mapping[str, Content]) -> None:
        """Joins the topics of new tickets, and leaves those that no file names anymore."""
        before = self.topics()
        for name in self._entries.keys() - files.keys():
            del self._entries[name]
            _notices.tell(f"{shown(name)}: the ticket is gone; its messages stay in the log")
            with contextlib.suppress(OSError):
                (self._invitations / name).unlink()
        for name, content in files.items():
            entry = self._entries.setdefault(name, _Entry())
            entry.file_error = content if isinstance(content, Exception) else None
            if isinstance(content, dtt.Ticket) and (content != entry.ticket or _is_due(entry)):
                self._join(entry, content)
            self._invite(name, entry)
        self.report_deleted()
        for id in before.keys() - self.topics().keys():
            self._statuses.pop(id, None)
            if id in self._recorders:
                self._recorders.pop(id).close()
            try:
                before[id].close()
            except dtt.StorageError as error:
                _notices.tell(str(error))

    def topics(self) -> dict[dtt.TopicId, blocking.Topic]:
        """Several files may name one topic."""
        return {entry.topic.id: entry.topic for entry in self._entries.values() if entry.topic is not None}

    def report(self) -> bool:
        """Tells the operator and the members of new trouble. Returns False if every topic has refused this key."""
        topics = self.present()
        warnings = {warning for served in topics for warning in served.expected.reports(served.name)}
        for warning in sorted(warnings - self._told):
            _notices.tell(shown(warning))
        self._told = warnings

        refusals: list[bool] = []
        for (name, entry), served in zip(self._entries.items(), topics, strict=True):
            health = _health.check(served, self.node)
            if served.contacts is not None:
                served.contacts.read_log_if_due(health.stored_bytes)

            trouble = health.trouble
            if entry.ticket is not None:
                refusals.append(_health.REMOVED in trouble or isinstance(entry.join_error, dtt.RefusedError))
            if entry.topic is not None:
                # Other trouble would show paths to the members.
                self._set_status(entry.topic, _health.LOG_FAILING if _health.LOG_FAILING in trouble else self.status)
            if time.monotonic() - entry.tried_at < _health.LISTING_TIME and _health.NOT_LISTED in trouble:
                continue
            if trouble != entry.told:
                _notices.tell(f"{shown(name)}: {'; '.join(trouble) or 'ok again'}")
                entry.told = trouble
        return not (refusals and all(refusals))

    def report_deleted(self) -> None:
        """A start may delete messages long after the join, since downtime counts only once a member is there."""
        for name, entry in self._entries.items():
            if entry.topic is not None:
                _limits.report_deleted(shown(name), entry.topic, self.node.config)

    def _served(self, name: str, entry: _Entry) -> Kept:
        problem = entry.file_error or entry.join_error or self.problem or entry.invitation_error
        if problem is None and self.node.config.topics.delivery.publish_only:
            problem = _health.STORES_NOTHING
        failure = None
        if entry.ticket is not None and entry.join_error is not None:
            failure = _health.JoinFailure(entry.ticket._identify()[1], entry.join_error)
        problems = ([] if problem is None else [str(problem)]) + self._limits.problems
        warnings = tuple(map(shown, self._limits.warnings))
        reasons = shown("; ".join(problems)) or None
        is_kept = not self.node.config.topics.delivery.publish_only
        contacts = None if entry.topic is None else self._recorders.get(entry.topic.id)
        return Kept(
            shown(name),
            entry.topic,
            self._log,
            reasons,
            failure=failure,
            is_kept=is_kept,
            warnings=warnings,
            contacts=contacts,
        )

    def _join(self, entry: _Entry, ticket: dtt.Ticket) -> None:
        entry.ticket, entry.tried_at = ticket, time.monotonic()
        entry.topic = entry.join_error = entry.invitation = None
        try:
            nick, shared = self._options.nick, _configs.access_dir(self._options, ticket)
            # In the node's options, a default limit would count as unset, and yield to a higher one in the log.
            limits = ",".join(_limits.settings(self.node.config))
            entry.topic = topic = _session.join(
                self.node, ticket, None, nick=nick, log=self._log, access_dir=shared, options=limits
            )
            if self._options.command == "keep":
                self._record_contacts(topic)
                if not self.node.config.topics.delivery.publish_only:
                    # A topic closes at once if it has removed this key. The health check reports that.
                    with contextlib.suppress(dtt.ClosedError):
                        topic._native.mark_as_keeper()
            if not self._has_saved_limits:
                self._limits.save(topic)
                self._has_saved_limits = True
            if self._admins and ticket.owner == self.node.id and not topic._native.lacks_access_list():
                # A restart with the same command line must not fail over an admin that was removed since.
                topic.grant(self._admins - topic.access().removed, "admin")
        except (dtt.DttError, OSError) as error:
            entry.join_error = error

    def _record_contacts(self, topic: blocking.Topic) -> None:
        """A topic has one recorder, however many files name it."""
        if topic.id in self._recorders and self._recorders[topic.id].topic.closed:
            self._recorders.pop(topic.id).close()
        if topic.id not in self._recorders:
            # A topic closes at once if it has removed this key. The health check reports that.
            with contextlib.suppress(dtt.ClosedError):
                has_run_before = self._lacks_contacts or topic._native.cursor_at_join() != 0
                self._recorders[topic.id] = Recorder(topic, self.node.id, self.folder, has_run_before)

    def _invite(self, name: str, entry: _Entry) -> None:
        """Writes the ticket with this node's addresses. It is a secret, so it goes to a file and not to the output."""
        if entry.topic is None or entry.topic.closed:
            return
        # The relay, the public address and other keepers become known later, and may change.
        invitation = f"{entry.topic.ticket(addresses=True)}\n"
        if invitation == entry.invitation:
            return
        try:
            _files.replace(self._invitations / name, invitation.encode(), 0o600)
            entry.invitation, entry.invitation_error = invitation, None
        except OSError as error:
            entry.invitation_error = f"its file in {self._invitations} cannot be written: {error.strerror}"

    def _set_status(self, topic: blocking.Topic, status: str) -> None:
        if self._statuses.get(topic.id, "") != status:
            self._statuses[topic.id] = status
            with contextlib.suppress(dtt.ClosedError):
                topic.set_status(status.encode())


def _is_due(entry: _Entry) -> bool:
    """A refusal is final, but the owner may come back and the disk may recover."""
    is_transient = entry.join_error is not None and not isinstance(entry.join_error, dtt.RefusedError)
    return is_transient and time.monotonic() - entry.tried_at >= RETRY_INTERVAL


def _config(options: argparse.Namespace, folder: Path) -> dtt.NodeConfig:
    # Invitations name the node by its id, so the key has to outlive a restart.
    options.key_file = options.key_file or str(folder / "key")
    config = _configs.node(options, state_dir=folder / "state")
    _session.require_v2(options, config)
    if options.port is None:
        return config
    hosts = [address.rpartition(":")[0] for address in config.bind_addresses] or ["0.0.0.0"]
    return dataclasses.replace(config, bind_addresses=[f"{host}:{options.port}" for host in hosts])
