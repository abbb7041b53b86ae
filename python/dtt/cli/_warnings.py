"""Puts the engine's warnings about a missing internet connection into the command's terms."""

from __future__ import annotations

import argparse
import contextlib
import logging
from collections.abc import Generator

from dtt.cli import _options

#: What the engine says if the names of the DHT's routers do not resolve, and if no packet reaches the DHT.
_NO_DHT = ("no bootstrap name resolves", "no DHT node answers")


@contextlib.contextmanager
def explaining(options: argparse.Namespace) -> Generator[None, None, None]:
    is_told = False

    def explain(record: logging.LogRecord) -> bool:
        nonlocal is_told
        if not hasattr(options, "no_internet") or not any(text in record.getMessage() for text in _NO_DHT):
            return True
        if not is_told and not options.no_internet:
            is_told = True
            _options.tell(_without_dht(options))
        return False

    logger = logging.getLogger("dtt.dht")
    logger.addFilter(explain)
    try:
        yield
    finally:
        logger.removeFilter(explain)


def _without_dht(options: argparse.Namespace) -> str:
    cause = "no node of --bootstrap can be reached" if options.bootstrap else "the internet's DHT cannot be reached"
    near = "" if options.no_lan else "on the local network, "
    return (
        f"{cause}, so only members {near}in the ticket and from earlier runs can be found; "
        "--no-internet looks only for those, and dtt doctor tests the network"
    )
