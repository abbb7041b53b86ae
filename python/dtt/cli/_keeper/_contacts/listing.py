"""The output of ``dtt status --members``."""

from __future__ import annotations

import argparse
from datetime import UTC, datetime
from typing import Any

from dtt.cli._keeper._contacts.table import Members, Row
from dtt.cli._shared import _amounts, _content, _files, _notices, _table
from dtt.cli._shared._exit import TROUBLE, Failed
from dtt.cli._shared._printable import printable


def describe(name: str, members: Members | None) -> dict[str, object]:
    """One topic of a keeper's answer."""
    if members is None:
        return {"name": name, "members": None}

    rows = [vars(row) for row in members.rows]
    return {"name": name, "members": rows, "expected": sorted(members.expected or ()), "problem": members.problem}


def show(answer: dict[str, Any], options: argparse.Namespace) -> int:
    """Prints a keeper's answer, and returns the exit code."""
    now = answer["now"]
    topics = [(topic["name"], _select(topic, options, now)) for topic in answer["topics"]]
    if options.json:
        listed = [{"name": name, "members": [_as_json(row) for row in rows]} for name, rows in topics]
        _content.write_json({"id": str(answer["id"]), "topics": listed})
    else:
        print("".join(f"{_line(name, row, now)}\n" for name, rows in topics for row in rows), end="", flush=True)

    # To a script, a missing list must not look like one without silent members.
    if not topics:
        raise Failed(TROUBLE, "it is in no topic")
    if unknown := [topic["name"] for topic in answer["topics"] if topic["members"] is None]:
        raise Failed(TROUBLE, f"the members of {', '.join(unknown)} are unknown; dtt status shows the problem")

    problems = [f"{topic['name']}: {topic['problem']}" for topic in answer["topics"] if topic["problem"]]
    for problem in problems:
        if printable(problem) not in answer["warnings"]:
            _notices.tell(printable(problem))

    has_silent = any(rows for _, rows in topics)
    return TROUBLE if options.silent is not None and (has_silent or problems) else 0


def _select(topic: dict[str, Any], options: argparse.Namespace, now: int) -> list[Row]:
    members: list[dict[str, Any]] = topic["members"] or []
    rows = [Row(**fields) for fields in members]
    if options.skip_once:
        rows = [row for row in rows if row.connected or not row.came_once]
    if options.silent is not None:
        expected = frozenset[str](topic["expected"]) if topic.get("expected") else None
        rows = Members(rows, expected).silent(options.silent.timestamp(), now)
    return rows


def _line(topic: str, row: Row, now: int) -> str:
    state = "connected" if row.connected else "not connected"
    facts = f"last seen: {_amounts.ago(row.last_seen, now)}, last message: {_amounts.ago(row.last_message, now)}"
    if row.came_once and not row.connected:
        facts += ", came once"

    # Anyone can take any nick, so a nick must not pass for a name from the access list.
    is_nick = not row.name and bool(row.nick)
    name = _table.cell(_files.without_secrets(row.name or row.nick or "-"), is_quoted=is_nick)
    return "\t".join((_table.cell(topic), _table.cell(row.id), name, state, facts))


def _as_json(row: Row) -> dict[str, object]:
    return {**vars(row), "last_seen": _iso(row.last_seen), "last_message": _iso(row.last_message)}


def _iso(time: int | None) -> str | None:
    return None if time is None else datetime.fromtimestamp(time, UTC).isoformat()
