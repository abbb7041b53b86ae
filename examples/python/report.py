"""A job that publishes its result, and exits with 0 only if a keeper has stored it.

usage: report.py TICKET-FILE TEXT [SECONDS]        SECONDS is how long it waits for a keeper: 30 by default

Make a ticket, and leave a keeper running:     dtt ticket > jobs.ticket; dtt keep --dir keeper jobs.ticket
"""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

from chat import node_config

import dtt


async def report(ticket: dtt.Ticket, text: str, seconds: float) -> None:
    # Without this option, two jobs could confirm each other's messages and then both exit.
    config = node_config().with_options("delivery.publish_only=true")
    async with dtt.Node(config) as node, node.join(ticket) as topic:
        await topic.joined(seconds)
        sent = await topic.broadcast(text.encode())
        assert sent is not None, "only messages of protocol version 1 have no id"
        await topic.confirm(sent, stores=1, timeout=seconds)


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    ticket = dtt.Ticket(Path(sys.argv[1]).read_text())
    try:
        asyncio.run(report(ticket, sys.argv[2], float(sys.argv[3]) if sys.argv[3:] else 30))
    except dtt.TimeoutError as error:
        sys.exit(f"no keeper has confirmed the report: {error}")
