"""``dtt keep``."""

from __future__ import annotations

import argparse
import dataclasses
import time
from pathlib import Path

import dtt
from dtt import blocking
from dtt.cli import _files, _options, _session

#: How often the node's addresses are compared with those in the invitations, in seconds.
LOOK = 5


def run(options: argparse.Namespace) -> int:
    """Stays in some topics and stores their messages, until a signal comes."""
    tickets, folder = _tickets(options.tickets), Path(options.dir)
    _session.exit_on_signals(is_service=True)
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    invitations = folder / "invitations"
    invitations.mkdir(mode=0o700, exist_ok=True)
    config = _config(options, folder)
    log = config.topics.log.path or folder / "messages"
    with blocking.Node(config) as node:
        topics = {
            name: _session.join(node, ticket, None, nick=options.nick, log=log) for name, ticket in tickets.items()
        }
        owned = [topic for name, topic in topics.items() if tickets[name].owner == node.id]
        if options.admin and not owned:
            raise dtt.InvalidArgumentError(f"--admin: this keeper, {node.id}, owns none of the topics")
        for topic in owned:
            # A restart with the same command line must not fail over an admin that was removed since.
            topic.grant(set(map(dtt.NodeId, options.admin)) - topic.access().removed, "admin")
        address = node.address
        _invite(invitations, topics)
        count = len({topic.id for topic in topics.values()})
        _options.tell(f"keeping {count} topic{'' if count == 1 else 's'} as {node.id}")
        while True:
            time.sleep(LOOK)
            # The relay and the public address become known later, and may change.
            if (now := node.address) != address:
                try:
                    _invite(invitations, topics)
                    address = now
                except OSError as error:
                    _options.tell(f"the invitations are out of date: {error}")


def _tickets(paths: list[str]) -> dict[str, dtt.Ticket]:
    """The tickets in these files and folders, by the names of their files."""
    tickets: dict[str, dtt.Ticket] = {}
    for given in map(Path, paths):
        if _files.A_TICKET.search(str(given)):
            raise dtt.InvalidArgumentError("TICKETS: a ticket is given; write it to a file, and give the file's name")
        for path in sorted(given.glob("[!.]*")) if given.is_dir() else [given]:
            ticket = _options.ticket("TICKETS", str(path))
            if tickets.setdefault(path.name, ticket) != ticket:
                raise dtt.InvalidArgumentError(f"TICKETS: two files have the name {_files.shown(path.name)}")
    if not tickets:
        raise dtt.InvalidArgumentError("TICKETS: the folders are empty, at least 1 ticket is needed")
    return tickets


def _config(options: argparse.Namespace, folder: Path) -> dtt.NodeConfig:
    # Invitations name the node by its id, so the key has to outlive a restart.
    options.key_file = options.key_file or str(folder / "key")
    config = _options.node(options, state_dir=folder / "state")
    _session.require_v2(options, config)
    if options.port is None:
        return config
    hosts = [address.rpartition(":")[0] for address in config.bind_addresses] or ["0.0.0.0"]
    return dataclasses.replace(config, bind_addresses=[f"{host}:{options.port}" for host in hosts])


def _invite(folder: Path, topics: dict[str, blocking.Topic]) -> None:
    """Writes tickets with this node's addresses. They are secrets, so they go to files and not to the output."""
    for name, topic in topics.items():
        _files.replace(folder / name, f"{topic.ticket(addresses=True)}\n".encode(), 0o600)
