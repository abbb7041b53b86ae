"""An MQTT message, and its format as a message or a value of dtt."""

from __future__ import annotations

import base64
import functools
import hashlib
import json
import time
from dataclasses import dataclass, field
from typing import Any, cast

from dtt.cli._mqtt import names

VERSION = 1

#: The value of a name whose retained message does not fit into the table.
UNTRACKED = b""

#: The name of the user property with which a bridge marks what it publishes.
MARK = "dtt"

_SORTED_JSON = json.JSONEncoder(sort_keys=True)
_COMPACT_JSON = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))


@dataclass(frozen=True)
class Message:
    name: str
    payload: bytes
    qos: int = 1
    retain: bool = False
    expires_at: float | None = None
    """A Unix time."""
    properties: dict[str, Any] = field(default_factory=dict[str, Any])
    """The other properties of MQTT 5, as the header has them."""

    @property
    def may_repeat(self) -> bool:
        """QoS 0 means at most once. A retained message is state, however, and has to arrive."""
        return self.qos > 0 or self.retain

    def is_expired(self) -> bool:
        return self.expires_at is not None and self.expires_at <= time.time()

    @functools.cached_property
    def checksum(self) -> str:
        return hashlib.sha256(self.name.encode() + b"\0" + self.payload).hexdigest()[:16]

    @functools.cached_property
    def fingerprint(self) -> str:
        """Equal for messages that leave a broker with the same retained state. It begins with the checksum."""
        if not self.payload:
            return self.checksum

        rest = _SORTED_JSON.encode([self.properties, self.expires_at is None])
        return self.checksum + hashlib.sha256(rest.encode()).hexdigest()[:8]


def deletion(name: str) -> Message:
    return Message(name, b"", retain=True)


def availability(name: str, is_online: bool) -> Message:
    return Message(name, b"online" if is_online else b"offline", retain=True)


def encode(message: Message) -> bytes:
    header: dict[str, object] = {"mqtt": VERSION, "topic": message.name}
    if message.qos == 0:
        header["qos"] = 0
    if message.retain:
        header["retain"] = True
    if message.expires_at is not None:
        header["expires_at"] = round(message.expires_at, 3)

    line = _COMPACT_JSON.encode(header | message.properties)
    return line.encode() + b"\n" + message.payload


def decode(content: bytes) -> Message:
    """Raises ValueError, whose text quotes nothing of the content."""
    line, _, payload = content.partition(b"\n")
    header = _header(line)
    name = names.check_name("topic", header.get("topic"))

    qos = header.get("qos", 1)
    if type(qos) is not int or qos not in (0, 1):
        raise ValueError("qos is neither 0 nor 1")

    expires_at = header.get("expires_at")
    if expires_at is not None and (type(expires_at) not in (int, float) or not 0 <= expires_at < 2**53):
        raise ValueError("expires_at is not a Unix time")

    return Message(name, payload, qos, _flag(header, "retain"), expires_at, check_properties(header))


def check_properties(header: dict[str, Any]) -> dict[str, Any]:
    """The properties among a header's fields. Raises ValueError."""
    found: dict[str, Any] = {}
    if _flag(header, "utf8"):
        found["utf8"] = True
    if "content_type" in header:
        found["content_type"] = names.check_string("content_type", header["content_type"])
    if "response_topic" in header:
        found["response_topic"] = names.check_name("response_topic", header["response_topic"])
    if "correlation_data" in header:
        found["correlation_data"] = _binary(header["correlation_data"])
    if pairs := _pairs(header.get("user_properties", [])):
        found["user_properties"] = pairs

    # A bridge of 0.1.12 cannot read such properties back, and so would not find the mark among them.
    if found and "\ufeff" in json.dumps(found, ensure_ascii=False):
        raise ValueError("a property has the character U+FEFF")
    return found


def _header(line: bytes) -> dict[str, Any]:
    try:
        header: dict[str, Any] = json.loads(line.decode())
        version = header["mqtt"]
    except ValueError, RecursionError, TypeError, KeyError:
        raise ValueError('its first line is not a JSON object with the field "mqtt"') from None

    if type(version) is not int or version != VERSION:
        raise ValueError(f"its format is not version {VERSION}")
    return header


def _flag(header: dict[str, Any], key: str) -> bool:
    flag = header.get(key, False)
    if not isinstance(flag, bool):
        raise ValueError(f"{key} is neither true nor false")
    return flag


def _binary(text: Any) -> str:
    try:
        data = base64.b64decode(text, validate=True)
    except ValueError, TypeError:
        raise ValueError("correlation_data is not Base64") from None

    if len(data) > names.MAX_BYTES:
        raise ValueError(f"correlation_data has {len(data)} bytes, at most {names.MAX_BYTES} are possible")
    return base64.b64encode(data).decode()


def _pairs(given: object) -> list[tuple[str, str]]:
    pairs: list[tuple[str, str]] = []
    for pair in _items(given):
        texts = [names.check_string("a user property", text) for text in _items(pair)]
        if len(texts) != 2:
            raise ValueError("user_properties is not a list of pairs")
        if texts[0] != MARK:
            pairs.append((texts[0], texts[1]))
    return pairs


def _items(given: object) -> list[object]:
    if not isinstance(given, list | tuple):
        raise ValueError("user_properties is not a list of pairs")
    return list(cast("list[object]", given))
