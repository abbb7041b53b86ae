"""``dtt doctor``."""

from __future__ import annotations

import argparse
import asyncio
import json

import dtt
from dtt import _dtt, _wait
from dtt.cli._shared import _configs, _offline
from dtt.cli._shared._printable import printable

MARKS = {True: "ok", False: "FAIL", None: "-"}

#: No check of one machine finds another ticket, another clock or the other side's firewall.
NEXT_STEP = "If members still do not meet, run both with -v, and compare their topic ids, times and addresses."


def run(options: argparse.Namespace) -> int:
    """Prints each check. Returns 0 if a node could find others through the DHT, or is to do without it."""
    config = _configs.network(options)
    if options.no_internet:
        config = _offline.without_internet(config)

    checks = asyncio.run(_wait.result(_dtt.diagnose(config)))
    if options.json:
        keys = ("name", "target", "works", "detail", "advice")
        found = [dict(zip(keys, check, strict=True)) for check in checks]
        print(json.dumps({"version": dtt.__version__, "checks": found}))
    else:
        print(f"dtt {dtt.__version__}")
        for name, target, works, detail, advice in checks:
            print(printable(f"{MARKS[works]:4}  {name}{f' {target}' if target else ''}: {detail}"))
            if advice:
                print(f"      to do: {advice}")
        print(NEXT_STEP)

    if options.no_internet:
        return 1 if any(works is False for _, _, works, _, _ in checks) else 0
    return 0 if any(name == "dht" and works for name, _, works, _, _ in checks) else 1
