"""``dtt status``."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

import dtt
from dtt.cli._keeper._contacts import listing
from dtt.cli._shared import _amounts, _content, _files, _key_file, _limits, _notices, _session
from dtt.cli._shared._control import client, record, wire
from dtt.cli._shared._exit import NOBODY, TROUBLE, Failed
from dtt.cli._shared._health import Health
from dtt.cli._shared._printable import printable


def run(options: argparse.Namespace) -> int:
    """Asks the command that holds a key or a log how its topics are."""
    if not options.members and (options.silent is not None or options.skip_once):
        raise dtt.InvalidArgumentError("--silent and --skip-once need --members")

    _session.exit_on_signals()
    if options.key_file is not None:
        subject = record.Subject.of_key(_key_file.existing_key(options.key_file).id, options.key_file)
    else:
        subject = record.Subject.of_log(options.log if options.dir is None else Path(options.dir, _limits.LOG))

    def ask() -> tuple[record.Record, Any]:
        if (connection := client.connect(subject)) is None:
            named = options.key_file or options.dir or options.log
            raise Failed(NOBODY, f"no command is running with {_files.shown(named)}")
        return connection.holder, connection.ask("members" if options.members else "status")

    holder, status = client.retrying(ask, wire.SILENCE)
    warnings: list[str] = status["warnings"]
    for warning in warnings:
        _notices.tell(printable(warning))
    if options.members:
        return listing.show(status, options)

    topics = [Health(**fields) for fields in status["topics"]]
    if options.json:
        about = {"pid": holder.pid, "command": holder.command, "id": str(status["id"])}
        if "bridge" in status:
            about["bridge"] = status["bridge"]
        _content.write_json({**about, "topics": status["topics"], "warnings": warnings})
    else:
        print(printable(f"{holder} runs as {status['id']}"), *map(_line, topics), sep="\n", flush=True)
        if "bridge" in status:
            print(*map(printable, _bridge_lines(status["bridge"])), sep="\n", flush=True)
    if not topics:
        raise Failed(TROUBLE, "it is in no topic")
    return TROUBLE if any(health.trouble for health in topics) else 0


def _line(health: Health) -> str:
    facts = [f"neighbors: {health.neighbors}", f"stored bytes: {health.stored_bytes}"]
    if health.stored_oldest is not None:
        facts.append(f"oldest message: {_amounts.age(health.stored_oldest)}")
    if health.missed:
        facts.append(f"missed messages: {health.missed}")
    if health.role is not None:
        facts.append(f"role: {health.role}")
    return "\t".join(map(printable, (health.name, "; ".join(health.trouble) or "ok", ", ".join(facts))))


def _bridge_lines(bridge: dict[str, Any]) -> list[str]:
    """The counts and warnings of ``dtt mqtt``."""
    lines: list[str] = []
    for direction in ("out", "in"):
        counts = ", ".join(f"{count} {outcome}" for outcome, count in bridge[direction].items())
        lines.append(f"messages {direction}: {counts}")

    for warning in bridge["warnings"]:
        when = f"count: {warning['count']}, last: {_amounts.age(warning['age'])} ago"
        lines.append(f"warning: {warning['kind']}: {warning['detail']} ({when})")
    return lines
