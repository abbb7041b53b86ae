"""A record in the log that says whose contacts have last followed that log.

Cursors cannot tell that. A new keeper has none yet, and a keeper that began with a copy of another keeper's log has
nearly the same ones as that keeper.
"""

from __future__ import annotations

import secrets

import dtt
from dtt import _wait, blocking

RECORD = "contacts"


def new_token() -> str:
    return secrets.token_hex(8)


def name(keeper: dtt.NodeId, token: str | None) -> bytes:
    """The token alone would be the same in a copy of the keeper's whole folder."""
    return f"{keeper} {token}".encode()


def read(topic: blocking.Topic) -> bytes | None:
    return _wait.block(topic._native.log_record(RECORD))


def write(topic: blocking.Topic, follower: bytes) -> None:
    _wait.block(topic._native.set_log_record(RECORD, follower))
