"""The commands that manage a topic: create, invite, accept, cancel, grant, remove, collect, leave and list."""

from __future__ import annotations

import argparse
import contextlib
import functools
import re
import time
import unicodedata
from collections.abc import Callable, Generator
from datetime import datetime, timedelta, timezone

import dtt
from dtt import blocking
from dtt.cli import NOBODY, REFUSED, Failed, _content, _ids, _options, _session, _system
from dtt.cli._peek import printable

ROLES = ("reader", "writer", "admin")

#: The most keys of one grant, and of a list, removed ones included.
MAX_GRANT, MAX_KEYS = 256, 1024


def run(options: argparse.Namespace) -> int:
    """Runs one of them."""
    if options.command == "create":
        print(dtt.Ticket.managed(_options.key(options.key_file).id, options.name))
        return 0
    keys, handle = _keys(options), _handle(options)
    keepers = [_ids.named("--from", keeper) for keeper in getattr(options, "keepers", ())]
    source = options.source if handle is None else "--ticket-file"
    ticket = _options.ticket(source, options.ticket_file)
    if ticket.owner is None:
        raise dtt.InvalidArgumentError(f"{source}: the topic is not managed; dtt create makes one that is")
    _session.exit_on_signals()
    target, wait = _session.Target(options, (ticket, None)), options.wait
    own = target.key
    assert own is not None
    with _joined(target, ticket, own, options) as topic:
        deadline = time.monotonic() + wait
        match options.command:
            case "invite":
                print(_session.patiently(lambda: topic.invite(options.role, options.expires, name=options.name), wait))
            case "accept":
                print(topic.ticket(addresses=True))
            case "cancel" if handle is not None:
                _session.patiently(lambda: topic.cancel_invitation_by_handle(handle), wait)
            case "cancel":
                _session.patiently(lambda: topic.cancel_invitation(ticket), wait)
            case "grant":
                _grant(topic, keys, options.role, options.name, wait)
            case "remove":
                _remove(topic, keys | _named(topic.access(), options.names), own, options.stolen, wait)
            case "collect":
                (key,) = keys
                _report(key, _session.patiently(lambda: topic.collect_history(key, keepers), wait), topic.access())
            case "leave":
                _leave(topic, own, wait)
            case "list" if options.invitations:
                _list_invitations(_session.patiently(topic.invitations, wait), options.json)
            case _:
                _list(topic.access(), options.names, options.json)
        # An owner that keeps running spreads the list by itself.
        if (
            own == ticket.owner
            and options.command in ("grant", "remove", "collect")
            and isinstance(topic, blocking.Topic)
        ):
            _spread(topic, max(0, deadline - time.monotonic()))
    return 0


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
    return _ids.listed(options.ids, options.ids_file, may_be_empty=bool(getattr(options, "names", None)))


@contextlib.contextmanager
def _joined(
    target: _session.Target, ticket: dtt.Ticket, own: dtt.NodeId, options: argparse.Namespace
) -> Generator[_session.Topic, None, None]:
    """The topic, once it has a neighbor. Joining by an invitation waits until the owner has admitted this key."""
    # Joining by the invitation would use it.
    if options.command == "cancel" and options.handle is None:
        ticket = ticket._identify()[0]
    deadline = time.monotonic() + options.wait
    source = None if options.list_from is None else _ids.named("--list-from", options.list_from)
    is_alone_enough = own == ticket.owner and source in (None, own)

    def time_left() -> float | None:
        """Without a limit, a join gives an invitation 15 s. The owner needs no other member."""
        return None if is_alone_enough else max(1, deadline - time.monotonic())

    with contextlib.ExitStack() as stack:
        topic: _session.Topic
        join: Callable[..., object]
        if (shared := target.shared(options.log)) is not None:
            topic = stack.enter_context(contextlib.closing(shared))
            if source is not None:
                raise OSError("--list-from: a running command holds this key; stop that command first")
            join = functools.partial(shared.accept, ticket)
        else:
            node = stack.enter_context(blocking.Node(target.config))
            files: dtt.JoinOptions = {"log": options.log, "access_dir": target.access_dir, "access_source": source}
            topic = _session.join(node, ticket._identify()[0], None, **files)
            join = functools.partial(_session.join, node, ticket, None, **files)
        try:
            if options.command == "accept" and own in topic.access().members:
                _raise_role(topic, own, join, time_left)
            elif options.command == "accept" or shared is None:
                _session.patiently(lambda: join(timeout=time_left()), options.wait)
            elif (limit := time_left()) is not None:
                shared.joined(limit)
        except dtt.TimeoutError as error:
            raise Failed(NOBODY, f"nobody is there (--wait): {error}") from None
        yield topic


def _raise_role(
    topic: _session.Topic, own: dtt.NodeId, accept: Callable[..., object], time_left: Callable[[], float | None]
) -> None:
    """A key that is on the list needs neither the owner nor any other member to join."""
    role = topic.access().members[own]
    accept(timeout=None)
    if topic.access().members[own] == role and not topic.is_joined and (limit := time_left()) is not None:
        with contextlib.suppress(dtt.TimeoutError):
            topic.joined(limit)
            accept(timeout=None)
    if topic.access().members[own] == role:
        _options.tell(
            f"this key is on the list already, and its role stays {role}; "
            "an invitation is used only if it gives a higher role and the owner can be reached"
        )


def _grant(topic: _session.Topic, keys: dict[dtt.NodeId, str], role: dtt.Role, name: str | None, wait: float) -> None:
    access = topic.access()

    def objection(key: dtt.NodeId) -> str | None:
        if key in access.removed:
            return "was removed for good"
        present = access.members.get(key, role)
        return f"is {present}, and a role cannot be lowered" if ROLES.index(present) > ROLES.index(role) else None

    _check(keys, objection)
    known = {*access.members, *access.removed}
    if (total := len((known | keys.keys()) - {access.owner})) > MAX_KEYS and keys.keys() - known:
        raise Failed(REFUSED, f"the list would have {total} keys, the limit is {MAX_KEYS}, removed ones included")
    _change(list(keys), MAX_GRANT, lambda some: topic.grant(some, role, name=name), wait)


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


def _leave(topic: _session.Topic, own: dtt.NodeId, wait: float) -> None:
    """The library gives other members 10 s to take this key's messages, which may be less than ``wait``."""
    deadline = time.monotonic() + wait
    while True:
        try:
            return _session.patiently(lambda: topic.remove(own), wait)
        except dtt.TimeoutError as error:
            if time.monotonic() >= deadline:
                raise Failed(NOBODY, f"{error}, so this key is still a member (--wait)") from None


def _remove(topic: _session.Topic, keys: dict[dtt.NodeId, str], own: dtt.NodeId, is_stolen: bool, wait: float) -> None:
    access = topic.access()

    def objection(key: dtt.NodeId) -> str | None:
        if key == own and is_stolen:
            return "is this command's key; another admin has to remove it with --stolen"
        if key == access.owner:
            return "is the owner, which cannot be removed"
        return None if key in access.members or key in access.removed else "is not on the list"

    _check(keys, objection)
    others = [key for key in keys if key != own]
    history: dtt.KeptHistory = "owner_only" if is_stolen else "reachable"

    def remove(some: list[dtt.NodeId]) -> object:
        return topic.remove_with(some[0], history, 0) if is_stolen else topic.remove(some[0])

    # No removal waits for the messages of an earlier one.
    _change(others, 1, remove, wait)
    deadline = time.monotonic() + wait
    for key in others:
        try:
            _report(key, topic.remove_with(key, history, max(0, deadline - time.monotonic())), access)
        except (dtt.NotAMemberError, dtt.LostError, dtt.RefusedError) as error:
            _options.tell(f"{_shown(key, access)} is removed; how many of its messages stay is unknown: {error}")
    # An admin that has removed itself can remove nobody else.
    if own in keys:
        _leave(topic, own, wait)


def _report(key: dtt.NodeId, removal: dtt.Removal, access: dtt.AccessList) -> None:
    pending = " so far; the owner goes on collecting them while it runs (--wait)" if removal.is_pending else ""
    _options.tell(f"{_shown(key, access)} is removed; messages that stay: {removal.kept}{pending}")
    for keeper in sorted(removal.unanswered):
        _options.tell(f"the keeper {_shown(keeper, access)} did not answer; dtt collect takes its messages later")


def _shown(key: dtt.NodeId, access: dtt.AccessList) -> str:
    return f"{key} ({printable(access.names[key])})" if key in access.names else str(key)


def _check(keys: dict[dtt.NodeId, str], objection: Callable[[dtt.NodeId], str | None]) -> None:
    """The owner takes a long list in several changes, so all keys are checked before the first."""
    problems = [f"{where}: {key} {problem}" for key, where in keys.items() if (problem := objection(key)) is not None]
    for problem in problems:
        _options.tell(problem)
    if problems:
        raise Failed(REFUSED, "nothing was changed")


def _change(keys: list[dtt.NodeId], step: int, change: Callable[[list[dtt.NodeId]], object], wait: float) -> None:
    for done in range(0, len(keys), step):
        try:
            _session.patiently(functools.partial(change, keys[done : done + step]), wait)
        except (dtt.DttError, OSError, Failed):
            if done:
                _options.tell(f"{done} of {len(keys)} keys are done, up to {keys[done - 1]}; repeat the command")
            raise


def _spread(topic: blocking.Topic, wait: float) -> None:
    """The owner leaves in a moment. A member that answers it now has installed the list, and passes it on."""
    if not any(member.since for _ in _session.attempts(wait) for member in topic.members()):
        _options.tell("the change is stored, but no member has it until this owner runs again (--wait)")


def _list(access: dtt.AccessList, with_names: bool, as_json: bool) -> None:
    if access.has_conflict:
        _options.tell("the owner has signed conflicting lists; it merges them when it meets a member")
    roles = {**access.members, access.owner: "owner", **dict.fromkeys(sorted(access.removed), "removed")}
    for key, role in roles.items():
        _print({"id": str(key), "role": role, **({"name": access.names.get(key)} if with_names else {})}, as_json)


def _list_invitations(invitations: list[dtt.OpenInvitation], as_json: bool) -> None:
    now = datetime.now(timezone.utc)
    for one in invitations:
        expires = (now + timedelta(seconds=one.expires_in)).isoformat(timespec="seconds")
        _print(
            {"handle": one.handle, "role": one.role, "expires": expires, "issuer": str(one.issuer), "name": one.name},
            as_json,
        )


def _print(fields: dict[str, str | None], as_json: bool) -> None:
    if as_json:
        _content.write_json(dict(fields))
    else:
        print(*(printable(field or "") for field in fields.values()), sep="\t")
