"""Writes the page. All text of other people passes through :func:`_text`."""

from __future__ import annotations

import collections
import dataclasses
import html
import time
from collections.abc import Sequence
from datetime import timedelta

from dtt import blocking
from dtt.cli._keeper._contacts.table import HOUR, HOURS, Members, Row
from dtt.cli._keeper._kept import Kept
from dtt.cli._keeper._page import assets
from dtt.cli._shared import _amounts, _files, _health
from dtt.cli._shared._printable import printable

#: How many members of each topic are shown, unless the reader asks for all.
MAX_ROWS = 100

#: The states of a member, in the order of the table. A member is silent after an hour.
STATES = ("silent", "away", "connected")


def page(node: blocking.Node, topics: Sequence[Kept], shows_all: bool) -> str:
    now = int(time.time())
    summaries: list[str] = []
    tables: list[str] = []
    for served in topics:
        members = served.members(now) or Members([])
        summaries.append(_summary(node, served, members, now))
        if members.rows:
            tables.append(_members(served.name, members, now, shows_all))

    sections = "".join(summaries + tables) or '<section class="trouble">This keeper is in no topic.</section>'
    return f"""<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>dtt keeper {node.id.short()}</title>
<style>{assets.STYLE}</style>
<p id="stale" class="trouble" role="alert" hidden>The keeper does not answer. This page is out of date.</p>
<main>
<h1>dtt keeper <code>{node.id.short()}</code></h1>
<p class="faint">Updated {_utc(now)}</p>
{sections}
</main>
<script>{assets.SCRIPT}</script>
</html>
"""


def _summary(node: blocking.Node, served: Kept, members: Members, now: int) -> str:
    if served.problem is not None:
        # The reason may quote paths, or the content of a ticket file.
        served = dataclasses.replace(served, problem="there is a problem; dtt status shows the reason")
    health = _health.check(served, node)
    verdict = "trouble" if health.trouble else "ok"
    heading = f'<h2>{_text(served.name)}: <span class="{verdict}">{verdict}</span></h2>'
    heading += "".join(f'<p class="trouble">{_text(trouble)}</p>' for trouble in health.trouble)
    if served.contacts is None:
        return f"<section>{heading}</section>"

    if members.problem is not None:
        heading += '<p class="trouble">A silent device may be missing here; dtt status --members shows the reason.</p>'

    counts = collections.Counter(_states(members, now).values())
    totals = ", ".join(f'<span class="{state}">{counts[state]:,} {state}</span>' for state in STATES if counts[state])

    limits = node.config.topics.log
    keep = limits.keep.total_seconds() if isinstance(limits.keep, timedelta) else limits.keep
    oldest = "none" if health.stored_oldest is None else _amounts.age(health.stored_oldest)
    return f"""<section>{heading}
<p>Members: {totals or "none yet"}</p>
<div class="columns">
<div>
<p>Log size: {_amounts.size(health.stored_bytes)} of {_amounts.size(limits.size)}</p>
{_gauge(health.stored_bytes, limits.size)}
<p>Oldest message: {oldest}, kept for {_amounts.age(keep)}</p>
{_gauge(health.stored_oldest or 0, keep)}
</div>
<div>{_chart(served.contacts.table.stored_by_hour(now))}</div>
</div>
</section>"""


def _gauge(value: float, limit: float) -> str:
    share = value / limit if value < limit else 1
    return f'<svg class="gauge" aria-hidden="true"><rect width="{share:.1%}" height="100%"/></svg>'


def _chart(stored: dict[int, int]) -> str:
    peak = max(stored.values())
    bars = ""
    for place, (hour, count) in enumerate(stored.items()):
        # An hour with few messages has to look different from one with none.
        height = max(100 * count // peak, 2) if count else 0
        title = f"<title>{count:,} in the hour from {_utc(hour * HOUR)}</title>"
        bars += f'<rect x="{place}.1" y="{100 - height}" width=".8" height="{height}">{title}</rect>'

    return f"""<p>Messages stored in {HOURS} hours: {sum(stored.values()):,}</p>
<svg class="chart" viewBox="0 0 {HOURS} 100" preserveAspectRatio="none" aria-label="Messages by hour">{bars}</svg>
<div class="axis"><span>{HOURS} h ago</span><span>peak: {peak:,} an hour</span><span>now</span></div>"""


def _members(topic: str, members: Members, now: int, shows_all: bool) -> str:
    rows = members.rows
    states = _states(members, now)
    watched = "A member" if members.expected is None else "An expected device"

    # The ids of finished jobs must not push a silent device out of view.
    ordered = sorted(rows, key=lambda row: (STATES.index(states[row.id]), row.came_once))
    shown = ordered if shows_all else ordered[:MAX_ROWS]
    link = f'<p>These are the first {MAX_ROWS}. <a href="?all">Show all {len(rows):,}</a></p>'
    return f"""<section><h2>Members of {_text(topic)}</h2>
<p class="faint">{watched} is silent if this keeper has not seen it for an hour.</p>
{link if len(shown) < len(rows) else ""}
<table>
<thead><tr><th>Member</th><th>State</th><th>Last seen</th><th>Last message</th></tr></thead>
<tbody>{"".join(_member(row, states[row.id], now) for row in shown)}</tbody>
</table>
</section>"""


def _member(row: Row, state: str, now: int) -> str:
    who = f'<code title="{row.id}">{row.id[:10]}</code>'
    if row.name:
        who += f" <b>{_text(row.name)}</b>"
    elif row.nick:
        who += f" <q>{_text(row.nick)}</q>"

    remark = ' <span class="faint">came once</span>' if row.came_once and not row.connected else ""
    seen = "now" if row.connected else _amounts.ago(row.last_seen, now)
    cells = (who, f'<span class="{state}">{state}</span>{remark}', seen, _amounts.ago(row.last_message, now))
    return f"<tr><td>{'</td><td>'.join(cells)}</td></tr>\n"


def _states(members: Members, now: int) -> dict[str, str]:
    states = {row.id: "connected" if row.connected else "away" for row in members.rows}
    return states | {row.id: "silent" for row in members.silent(now - HOUR, now)}


def _utc(at: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(at))


def _text(text: str) -> str:
    """``bdi`` keeps right-to-left text from reordering what stands beside it."""
    return f"<bdi>{html.escape(printable(_files.without_secrets(text)))}</bdi>"
