"""The commands that manage a topic: create, invite, accept, cancel, grant, remove and list."""

from __future__ import annotations

import argparse

import dtt
from dtt import blocking
from dtt.cli import _content, _options, _session


def run(options: argparse.Namespace) -> int:
    """Runs one of them."""
    if options.command == "create":
        print(dtt.Ticket.managed(_options.key(options.key_file).id, options.name))
        return 0
    ticket = _options.ticket(options.source, options.ticket_file)
    if ticket.owner is None:
        raise dtt.InvalidArgumentError(f"{options.source}: the topic is not managed; dtt create makes one that is")
    options.ids = [dtt.NodeId(key) for key in getattr(options, "ids", [])]
    _session.exit_on_signals()
    with blocking.Node(_options.node(options, topic=ticket)) as node:
        # Joining by the invitation would use it, if this key is not listed.
        topic = _session.join(
            node, ticket._identify()[0] if options.command == "cancel" else ticket, None, log=options.log
        )
        if node.id != ticket.owner:
            _session.wait_for_neighbor(topic, options.wait)
        _execute(topic, ticket, options)
        if node.id == ticket.owner and options.command in ("grant", "remove"):
            _spread(topic, options.wait)
    return 0


def _execute(topic: blocking.Topic, ticket: dtt.Ticket, options: argparse.Namespace) -> None:
    match options.command:
        case "invite":
            print(topic.invite(options.role, options.expires))
        case "accept":
            print(topic.ticket(addresses=True))
        case "cancel":
            topic.cancel_invitation(ticket)
        case "grant":
            topic.grant(options.ids, options.role)
        case "remove":
            for key in options.ids:
                topic.remove(key)
        case _:
            _list(topic.access(), options.json)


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
