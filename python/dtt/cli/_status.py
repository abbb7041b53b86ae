"""``dtt status``."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
from pathlib import Path

from dtt.cli import NOBODY, TROUBLE, Failed, _content, _files, _keep, _options, _session
from dtt.cli._control import client, record
from dtt.cli._health import Health
from dtt.cli._peek import printable


def run(options: argparse.Namespace) -> int:
    """Asks the command that holds a key or a log how its topics are."""
    _session.exit_on_signals()
    if options.key_file is not None:
        subject = record.Subject.of_key(_options.existing_key(options.key_file).id, options.key_file)
    else:
        subject = record.Subject.of_log(options.log if options.dir is None else Path(options.dir, _keep.LOG))
    connection = client.connect(subject)
    if connection is None:
        record.check_readable(subject)
        raise Failed(
            NOBODY, f"no command is running with {_files.shown(options.key_file or options.dir or options.log)}"
        )
    with contextlib.closing(connection):
        holder, (node, topics) = connection.holder, connection.status()
    if options.json:
        found = [dataclasses.asdict(health) for health in topics]
        _content.write_json({"pid": holder.pid, "command": holder.command, "id": str(node), "topics": found})
    else:
        print(printable(f"{holder} runs as {node}"), *map(_line, topics), sep="\n", flush=True)
    if not topics:
        raise Failed(TROUBLE, "it is in no topic")
    return TROUBLE if any(health.trouble for health in topics) else 0


def _line(health: Health) -> str:
    facts = [f"neighbors: {health.neighbors}", f"stored bytes: {health.stored_bytes}"]
    if health.stored_oldest is not None:
        facts.append(f"oldest message: {_age(health.stored_oldest)}")
    if health.role is not None:
        facts.append(f"role: {health.role}")
    return "\t".join(map(printable, (health.name, "; ".join(health.trouble) or "ok", ", ".join(facts))))


def _age(seconds: float) -> str:
    unit = next((unit for unit in ("d", "h", "min") if seconds >= 2 * _options.UNITS[unit]), "s")
    return f"{seconds // _options.UNITS[unit]:.0f} {unit}"
