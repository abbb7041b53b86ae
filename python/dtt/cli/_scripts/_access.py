"""The commands that manage a topic: create, invite, accept, cancel, grant, remove, collect, leave and list."""

from __future__ import annotations

import argparse
import contextlib
import functools
import re
import time
import unicodedata
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

import dtt
from dtt import _wait, blocking
from dtt.cli._scripts import _given_ids
from dtt.cli._shared import _content, _ids, _job, _key_file, _options, _session, _streams, _system, _table
from dtt.cli._shared._console import Console
from dtt.cli._shared._exit import NOBODY, REFUSED, Failed
from dtt.cli._shared._job import Host, Job, Turns, patiently
from dtt.cli._shared._printable import printable

ROLES = ("reader", "writer", "admin")

#: The most keys of one grant, and of a list, removed ones included.
MAX_GRANT, MAX_KEYS = 256, 1024


def run(options: argparse.Namespace) -> int:
    """Runs one of them."""
    if options.command in ("create", "invite", "accept"):
        _streams.make_output_private()
    if options.command == "create":
        print(dtt.Ticket.managed(_key_file.key(options.key_file).id, options.name))
        return 0
    keys, handle = _keys(options), _handle(options)
    keepers = [_ids.named("--from", keeper) for keeper in getattr(options, "keepers", ())]
    source = options.source if handle is None else "--ticket-file"
    ticket = _options.ticket(source, options.ticket_file)
    if ticket.owner is None:
        raise dtt.InvalidArgumentError(f"{source}: the topic is not managed; dtt create makes one that is")
    list_from = None if options.list_from is None else _ids.named("--list-from", options.list_from)
    _session.exit_on_signals()
    # The job decides whether an invitation is used.
    target = _session.Target(options, (ticket._identify()[0], None))
    job = Manage(
        options.wait,
        options.command,
        ticket,
        list(keys.items()),
        keepers,
        handle,
        list_from,
        {name: value for name, value in vars(options).items() if name in _FLAGS},
    )
    if list_from is None:
        target.run(job)
    else:
        target.run_alone(job, access_source=list_from)
    return 0


#: The options that a job takes as they are.
_FLAGS = ("role", "expires", "name", "names", "stolen", "invitations", "json")


@dataclass(frozen=True)
class Manage(Job):
    command: str
    ticket: dtt.Ticket
    keys: list[tuple[dtt.NodeId, str]]
    """Each with where it stands on the command line."""
    keepers: list[dtt.NodeId]
    handle: str | None
    list_from: dtt.NodeId | None
    flags: dict[str, Any]

    may_leave = True

    def run(self, turns: Turns, console: Console) -> None:
        host = turns.acquire()
        self._join(host, console)
        deadline = time.monotonic() + self.wait
        self._execute(host, console)
        # An owner that keeps running spreads the list by itself.
        if host.node.id == self.ticket.owner and self.command in ("grant", "remove", "collect") and not host.stays:
            _spread(host.topic, max(0, deadline - time.monotonic()), console)

    def _join(self, host: Host, console: Console) -> None:
        """Waits for a neighbor. Joining by an invitation waits until the owner has admitted this key."""
        own, deadline = host.node.id, time.monotonic() + self.wait
        is_alone_enough = own == self.ticket.owner and self.list_from in (None, own)
        # Joining by the invitation would use it.
        ticket = self.ticket._identify()[0] if self.command == "cancel" and self.handle is None else self.ticket

        def time_left() -> float | None:
            """Without a limit, a join gives an invitation 15 s. The owner needs no other member."""
            return None if is_alone_enough else max(1, deadline - time.monotonic())

        try:
            if self.command == "accept" and own in host.topic.access().members:
                _raise_role(host, ticket, time_left, console)
            else:
                patiently(lambda: host.join(ticket, time_left()), self.wait)
        except dtt.TimeoutError as error:
            raise host.nobody(error) from None

    def _execute(self, host: Host, console: Console) -> None:
        topic, flags, wait, handle = host.topic, self.flags, self.wait, self.handle
        keys = dict(self.keys)
        match self.command:
            case "invite":
                invite = functools.partial(topic.invite, flags["role"], flags["expires"], name=flags["name"])
                console.print(str(patiently(invite, wait)))
            case "accept":
                console.print(str(topic.ticket(addresses=True)))
            case "cancel" if handle is not None:
                patiently(lambda: topic.cancel_invitation_by_handle(handle), wait)
            case "cancel":
                patiently(lambda: topic.cancel_invitation(self.ticket), wait)
            case "grant":
                _grant(topic, keys, flags["role"], flags["name"], wait, console)
            case "remove":
                _Removal(host, flags["stolen"], wait, console).run(keys, flags["names"])
            case "collect":
                (key,) = keys
                removal = patiently(lambda: topic.collect_history(key, self.keepers), wait)
                _report(key, removal, topic.access(), console)
            case "leave":
                _leave(lambda: topic.remove(host.node.id), wait)
            case "list" if flags["invitations"]:
                _list_invitations(patiently(topic.invitations, wait), flags["json"], console)
            case _:
                _list(topic.access(), flags["names"], flags["json"], console)


def _handle(options: argparse.Namespace) -> str | None:
    if options.command != "cancel" or options.handle is None:
        return None
    # The text is not shown, since it may be the invitation itself.
    if re.fullmatch("[0-9a-fA-F]{16}", handle := str(options.handle).strip(_options.AROUND)) is None:
        raise dtt.InvalidArgumentError("HANDLE: 16 hexadecimal digits are needed, as dtt list --invitations shows them")
    return handle


def _keys(options: argparse.Namespace) -> dict[dtt.NodeId, str]:
    if options.command == "collect":
        return {_ids.named("ID", options.id): "ID"}
    if options.command not in ("grant", "remove"):
        return {}
    files = [options.ids_file, options.ticket_file, options.key_file, options.config]
    if files.count(_system.STDIN) + options.ids.count("-") > 1:
        raise dtt.InvalidArgumentError("the standard input is named twice, but can be read only once")
    if options.command == "grant":
        # The list of one topic must not admit its removed keys to another one.
        return _given_ids.listed(options.ids, options.ids_file, skipped_roles=("owner", "removed"))
    return _given_ids.listed(options.ids, options.ids_file, may_be_empty=bool(options.names))


def _raise_role(host: Host, invitation: dtt.Ticket, time_left: Callable[[], float | None], console: Console) -> None:
    """A key that is on the list needs neither the owner nor any other member to join."""
    topic, own = host.topic, host.node.id
    role = topic.access().members[own]
    host.join(invitation)
    if topic.access().members[own] == role and not topic.is_joined and (limit := time_left()) is not None:
        with contextlib.suppress(dtt.TimeoutError):
            topic.joined(limit)
            host.join(invitation)
    if topic.access().members[own] == role:
        console.tell(
            f"this key is on the list already, and its role stays {role}; "
            "an invitation is used only if it gives a higher role and the owner can be reached"
        )


def _grant(
    topic: blocking.Topic, keys: dict[dtt.NodeId, str], role: dtt.Role, name: str | None, wait: float, console: Console
) -> None:
    access = topic.access()

    def objection(key: dtt.NodeId) -> str | None:
        if key in access.removed:
            return "was removed for good"
        present = access.members.get(key, role)
        return f"is {present}, and a role cannot be lowered" if ROLES.index(present) > ROLES.index(role) else None

    _check(keys, objection, console)
    known = {*access.members, *access.removed}
    if (total := len((known | keys.keys()) - {access.owner})) > MAX_KEYS and keys.keys() - known:
        raise Failed(REFUSED, f"the list would have {total} keys, the limit is {MAX_KEYS}, removed ones included")
    _change(list(keys), MAX_GRANT, lambda some: topic.grant(some, role, name=name), wait, console)


def _named(access: dtt.AccessList, names: list[str]) -> dict[dtt.NodeId, str]:
    """The key of each name. Removed keys count only if no member has the name, so that a removal can be repeated."""
    found: dict[dtt.NodeId, str] = {}
    for name in names:
        where, wanted = f"--name {name!r}", unicodedata.normalize("NFC", name)
        keys = [key for key, own in access.names.items() if unicodedata.normalize("NFC", own) == wanted]
        members = [key for key in keys if key in access.members]
        if not keys:
            raise Failed(REFUSED, f"{where}: no key has this name, and nothing was changed; see dtt list --names")
        if len(members) > 1:
            ids = ", ".join(map(str, members))
            raise Failed(REFUSED, f"{where}: {len(members)} members have this name, and nothing was changed: {ids}")
        found |= dict.fromkeys(members or keys, where)
    return found


def _leave(remove_own_key: Callable[[], object], wait: float) -> None:
    """The library gives other members 10 s to take this key's messages, which may be less than ``wait``."""
    deadline = time.monotonic() + wait
    while True:
        try:
            patiently(remove_own_key, wait)
            return
        except dtt.TimeoutError as error:
            if time.monotonic() >= deadline:
                raise Failed(NOBODY, f"{error}, so this key is still a member (--wait)") from None


class _Removal:
    """A removal cannot be undone, so it relies on the owner's list, and never on this node's copy."""

    def __init__(self, host: Host, is_stolen: bool, wait: float, console: Console) -> None:
        self._topic, self._own = host.topic, host.node.id
        self._is_stolen, self._wait, self._console = is_stolen, wait, console

    def run(self, ids: dict[dtt.NodeId, str], names: list[str]) -> None:
        access = patiently(self._owner_access, self._wait)
        named = {key: name for name in names for key in _named(access, [name])}
        keys = _named(access, names) | ids
        _check(keys, functools.partial(self._objection, access), self._console)

        def remove(key: dtt.NodeId) -> None:
            if key in ids:
                _wait.block(self._topic._native.remove_at_version(key, self._is_stolen, None))
            else:
                self._remove_named(key, named[key])

        others = [key for key in keys if key != self._own]
        # No removal waits for the messages of an earlier one.
        _change(others, 1, lambda some: remove(some[0]), self._wait, self._console)
        self._report(others, access)
        # An admin that has removed itself can remove nobody else.
        if self._own in keys:
            _leave(lambda: remove(self._own), self._wait)

    def _owner_access(self) -> dtt.AccessList:
        return dtt.AccessList(*_wait.block(self._topic._native.owner_access()))

    def _objection(self, access: dtt.AccessList, key: dtt.NodeId) -> str | None:
        if key == self._own and self._is_stolen:
            return "is this command's key; another admin has to remove it with --stolen"
        if key == access.owner:
            return "is the owner, which cannot be removed"
        return None if key in access.members or key in access.removed else "is not on the list"

    def _remove_named(self, key: dtt.NodeId, name: str) -> None:
        """The owner takes the change only if its list is still the one in which the key has this name."""
        access = self._owner_access()
        while key in _named(access, [name]):
            try:
                return _wait.block(self._topic._native.remove_at_version(key, self._is_stolen, access.version))
            except dtt.RefusedError:
                version = access.version
                access = self._owner_access()
                if access.version == version:
                    raise
        raise Failed(REFUSED, f"--name {name!r}: the name has just gone to another key, so neither key was removed")

    def _report(self, keys: list[dtt.NodeId], access: dtt.AccessList) -> None:
        history: dtt.KeptHistory = "owner_only" if self._is_stolen else "reachable"
        deadline = time.monotonic() + self._wait
        for key in keys:
            try:
                removal = self._topic.remove_with(key, history, max(0, deadline - time.monotonic()))
            except (dtt.NotAMemberError, dtt.LostError, dtt.RefusedError) as error:
                unknown = f"how many of its messages stay is unknown: {error}"
                self._console.tell(f"{_shown(key, access)} is removed; {unknown}")
            else:
                _report(key, removal, access, self._console)


def _report(key: dtt.NodeId, removal: dtt.Removal, access: dtt.AccessList, console: Console) -> None:
    pending = " so far; the owner goes on collecting them while it runs (--wait)" if removal.is_pending else ""
    console.tell(f"{_shown(key, access)} is removed; messages that stay: {removal.kept}{pending}")
    for keeper in sorted(removal.unanswered):
        console.tell(f"the keeper {_shown(keeper, access)} did not answer; dtt collect takes its messages later")


def _shown(key: dtt.NodeId, access: dtt.AccessList) -> str:
    return f"{key} ({printable(access.names[key])})" if key in access.names else str(key)


def _check(keys: dict[dtt.NodeId, str], objection: Callable[[dtt.NodeId], str | None], console: Console) -> None:
    """The owner takes a long list in several changes, so all keys are checked before the first."""
    problems = [f"{where}: {key} {problem}" for key, where in keys.items() if (problem := objection(key)) is not None]
    for problem in problems:
        console.tell(problem)
    if problems:
        raise Failed(REFUSED, "nothing was changed")


def _change(
    keys: list[dtt.NodeId], step: int, change: Callable[[list[dtt.NodeId]], object], wait: float, console: Console
) -> None:
    for done in range(0, len(keys), step):
        try:
            patiently(functools.partial(change, keys[done : done + step]), wait)
        except dtt.DttError, OSError, Failed:
            if done:
                console.tell(f"{done} of {len(keys)} keys are done, up to {keys[done - 1]}; repeat the command")
            raise


def _spread(topic: blocking.Topic, wait: float, console: Console) -> None:
    """The owner leaves in a moment. A member that answers it now has installed the list, and passes it on."""
    if not any(member.since for _ in _job.attempts(wait) for member in topic.members()):
        console.tell("the change is stored, but no member has it until this owner runs again (--wait)")


def _list(access: dtt.AccessList, with_names: bool, as_json: bool, console: Console) -> None:
    if access.has_conflict:
        console.tell("the owner has signed conflicting lists; it merges them when it meets a member")
    roles = {**access.members, access.owner: "owner", **dict.fromkeys(sorted(access.removed), "removed")}
    for key, role in roles.items():
        name = {"name": access.names.get(key)} if with_names else {}
        _print({"id": str(key), "role": role, **name}, as_json, console)


def _list_invitations(invitations: list[dtt.OpenInvitation], as_json: bool, console: Console) -> None:
    now = datetime.now(UTC)
    for one in invitations:
        expires = (now + timedelta(seconds=one.expires_in)).isoformat(timespec="seconds")
        fields = {
            "handle": one.handle,
            "role": one.role,
            "expires": expires,
            "issuer": str(one.issuer),
            "name": one.name,
        }
        _print(fields, as_json, console)


def _print(fields: dict[str, str | None], as_json: bool, console: Console) -> None:
    if as_json:
        console.write(_content.json_line(fields))
    else:
        console.print(_table.line(field or "" for field in fields.values()))
