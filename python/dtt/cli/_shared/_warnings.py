"""Puts the engine's warnings into the command's terms."""

from __future__ import annotations

import argparse
import contextlib
import logging
from collections.abc import Generator

from dtt.cli._shared import _notices

#: What the engine says if the names of the DHT's routers do not resolve, and if no packet reaches the DHT.
_NO_DHT = ("no bootstrap name resolves", "no DHT node answers")

#: Every command but the chat reports this itself.
_REMOVED = "this node was removed from the topic"


@contextlib.contextmanager
def explaining(options: argparse.Namespace) -> Generator[None]:
    is_told = False

    def explain(record: logging.LogRecord) -> bool:
        nonlocal is_told
        if record.levelno < logging.WARNING:
            return True
        if not hasattr(options, "no_internet") or not any(text in record.getMessage() for text in _NO_DHT):
            return True
        # The doctor's checks say the same.
        if not is_told and not options.no_internet and options.command != "doctor":
            is_told = True
            _notices.tell(_without_dht(options))
        return False

    def is_news(record: logging.LogRecord) -> bool:
        return options.command == "chat" or not record.getMessage().startswith(_REMOVED)

    topics = logging.getLogger("dtt.topic")
    topics.addFilter(is_news)
    logger = logging.getLogger("dtt.dht")
    logger.addFilter(explain)
    try:
        yield
    finally:
        logger.removeFilter(explain)
        topics.removeFilter(is_news)


def _without_dht(options: argparse.Namespace) -> str:
    cause = "no node of --bootstrap can be reached" if options.bootstrap else "the internet's DHT cannot be reached"
    near = "" if options.no_lan else "on the local network, "
    return (
        f"{cause}, so only members {near}in the ticket and from earlier runs can be found; "
        "--no-internet looks only for those, and dtt doctor tests the network"
    )
