"""The commands that manage a topic: create, invite, accept, cancel, grant, remove and list."""

from __future__ import annotations

import argparse
import contextlib
import functools
import time
from collections.abc import Callable, Generator

import dtt
from dtt import blocking
from dtt.cli import NOBODY, REFUSED, Failed, _content, _ids, _options, _session, _system

ROLES = ("reader", "writer", "admin")

#: The most keys of one grant, and of a list, removed ones included.
MAX_GRANT, MAX_KEYS = 256, 1024


def run(options: argparse.Namespace) -> int:
    """Runs one of them."""
    if options.command == "create":
        print(dtt.Ticket.managed(_options.key(options.key_file).id, options.name))
        return 0
    keys = _keys(options)
    ticket = _options.ticket(options.source, options.ticket_file)
    if ticket.owner is None:
        raise dtt.InvalidArgumentError(f"{options.source}: the topic is not managed; dtt create makes one that is")
    _session.exit_on_signals()
    target = _session.Target(options, (ticket, None))
    with _joined(target, ticket, options) as topic:
        match options.command:
            case "invite":
                print(_session.patiently(lambda: topic.invite(options.role, options.expires), options.wait))
            case "accept":
                print(topic.ticket(addresses=True))
            case "cancel":
                _session.patiently(lambda: topic.cancel_invitation(ticket), options.wait)
            case "grant":
                _grant(topic, keys, options.role, options.wait)
            case "remove":
                _remove(topic, keys, target.key, options.wait)
            case _:
                _list(topic.access(), options.json)
        # An owner that keeps running spreads the list by itself.
        if target.key == ticket.owner and keys and isinstance(topic, blocking.Topic):
            _spread(topic, options.wait)
    return 0


def _keys(options: argparse.Namespace) -> dict[dtt.NodeId, str]:
    if options.command not in ("grant", "remove"):
        return {}
    files = [options.ids_file, options.ticket_file, options.key_file, options.config]
    if files.count(_system.STDIN) + options.ids.count("-") > 1:
        raise dtt.InvalidArgumentError("the standard input is named twice, but can be read only once")
    return _ids.listed(options.ids, options.ids_file)


@contextlib.contextmanager
def _joined(
    target: _session.Target, ticket: dtt.Ticket, options: argparse.Namespace
) -> Generator[_session.Topic, None, None]:
    """The topic, once it has a neighbor. Joining by an invitation waits until the owner has admitted this key."""
    # Joining by the invitation would use it, if this key is not listed.
    ticket = ticket._identify()[0] if options.command == "cancel" else ticket
    deadline = time.monotonic() + options.wait

    def time_left() -> float | None:
        """Without a limit, a join gives an invitation 15 s. The owner needs no other member."""
        return None if target.key == ticket.owner else max(1, deadline - time.monotonic())

    with contextlib.ExitStack() as stack:
        topic: _session.Topic
        try:
            if (shared := target.shared(options.log)) is not None:
                topic = stack.enter_context(contextlib.closing(shared))
                if options.command == "accept":
                    accept = functools.partial(shared.accept, ticket)
                    _session.patiently(lambda: accept(time_left()), options.wait)
                elif (limit := time_left()) is not None:
                    shared.joined(limit)
            else:
                node = stack.enter_context(blocking.Node(target.config))
                join = functools.partial(_session.join, node, ticket, None, log=options.log)
                topic = _session.patiently(lambda: join(timeout=time_left()), options.wait)
        except dtt.TimeoutError as error:
            raise Failed(NOBODY, f"nobody is there (--wait): {error}") from None
        yield topic


def _grant(topic: _session.Topic, keys: dict[dtt.NodeId, str], role: dtt.Role, wait: float) -> None:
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
    _change(list(keys), MAX_GRANT, lambda some: topic.grant(some, role), wait)


def _remove(topic: _session.Topic, keys: dict[dtt.NodeId, str], own: dtt.NodeId | None, wait: float) -> None:
    access = topic.access()

    def objection(key: dtt.NodeId) -> str | None:
        if key == access.owner:
            return "is the owner, which cannot be removed"
        return None if key in access.members or key in access.removed else "is not on the list"

    _check(keys, objection)
    # An admin that has removed itself can remove nobody else.
    _change(sorted(keys, key=lambda key: key == own), 1, lambda some: topic.remove(some[0]), wait)


def _check(keys: dict[dtt.NodeId, str], objection: Callable[[dtt.NodeId], str | None]) -> None:
    """The owner takes a long list in several changes, so all keys are checked before the first."""
    problems = [f"{where}: {key} {problem}" for key, where in keys.items() if (problem := objection(key)) is not None]
    for problem in problems:
        _options.tell(problem)
    if problems:
        raise Failed(REFUSED, "nothing was changed")


def _change(keys: list[dtt.NodeId], step: int, change: Callable[[list[dtt.NodeId]], None], wait: float) -> None:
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


def _list(access: dtt.AccessList, as_json: bool) -> None:
    if access.has_conflict:
        _options.tell("the owner has signed conflicting lists; it merges them when it meets a member")
    roles = {**access.members, access.owner: "owner", **dict.fromkeys(sorted(access.removed), "removed")}
    for key, role in roles.items():
        if as_json:
            _content.write_json({"id": str(key), "role": role})
        else:
            print(key, role, sep="\t")
