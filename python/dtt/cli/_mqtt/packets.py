"""The packets PUBLISH and PUBACK of MQTT 5.0 (sections 3.3 and 3.4).

paho handles all other packets. With these two, paho disconnects over a PUBACK code that it does not know, and over
properties that brokers pass on, such as a string with U+FEFF. It also rebuilds its table of properties for each packet.
"""

from __future__ import annotations

import base64
import math
import time
from dataclasses import dataclass
from typing import Any

from dtt.cli._mqtt.message import MARK, Message, check_properties

#: The parts of a packet's first byte.
TYPE_MASK = 0xF0
PUBLISH = 0x30
PUBACK = 0x40
RETAIN = 0x01

#: Reason codes from this one up are refusals.
FIRST_REFUSAL = 0x80

_PAYLOAD_FORMAT = 1
_EXPIRY = 2
_TEXT_FIELDS = {3: "content_type", 8: "response_topic"}
_CORRELATION_DATA = 9
_SUBSCRIPTION = 11
_USER_PROPERTY = 38

_MAX_EXPIRY = 2**32 - 1


@dataclass(frozen=True)
class Publication:
    """A PUBLISH packet from the broker."""

    message: Message
    mark: str | None
    """The message's fingerprint when a bridge published it. None if it comes from another client."""
    subscriptions: list[int]
    defect: str | None
    """Why its properties are left out."""
    packet_id: int


class _Reader:
    """Reads MQTT's data types. Raises ValueError at the end of the data."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._offset = 0

    def remaining(self) -> int:
        return len(self._data) - self._offset

    def take(self, size: int) -> bytes:
        part = self._data[self._offset : self._offset + size]
        if len(part) < size:
            raise ValueError("the packet ends too early")
        self._offset += size
        return part

    def integer(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big")

    def variable_integer(self) -> int:
        value = 0
        for shift in (0, 7, 14, 21):
            [byte] = self.take(1)
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
        raise ValueError("a variable byte integer has more than four bytes")

    def binary(self) -> bytes:
        return self.take(self.integer(2))

    def text(self) -> str:
        """Invalid UTF-8 becomes surrogates, which the check of the properties refuses."""
        return self.binary().decode(errors="surrogateescape")


def name_of(body: bytes) -> str:
    """The name in a PUBLISH packet."""
    return _Reader(body).text()


def decode_publish(first_byte: int, body: bytes) -> Publication:
    """Raises ValueError, unless only the properties are invalid."""
    reader = _Reader(body)
    qos = min(first_byte >> 1 & 3, 1)
    name = reader.binary().decode()
    packet_id = reader.integer(2) if qos else 0
    encoded_properties = reader.take(reader.variable_integer())
    payload = reader.take(reader.remaining())

    fields: dict[str, Any] = {"subscriptions": [], "user_properties": []}
    properties: dict[str, Any] = {}
    defect = None
    try:
        _read_properties(_Reader(encoded_properties), fields)
        properties = check_properties(fields)
    except ValueError as error:
        defect = str(error)

    message = Message(name, payload, qos, bool(first_byte & RETAIN), fields.get("expires_at"), properties)

    # A client may copy a request's properties into its response, so a mark counts only on its own message.
    marks = (text for key, text in fields["user_properties"] if key == MARK)
    mark = next((text for text in marks if text.startswith(message.checksum)), None)
    return Publication(message, mark, fields["subscriptions"], defect, packet_id)


def _read_properties(reader: _Reader, fields: dict[str, Any]) -> None:
    while reader.remaining():
        identifier = reader.variable_integer()
        if identifier == _SUBSCRIPTION:
            fields["subscriptions"].append(reader.variable_integer())
        elif identifier == _USER_PROPERTY:
            fields["user_properties"].append((reader.text(), reader.text()))
        elif identifier == _PAYLOAD_FORMAT:
            fields["utf8"] = bool(reader.integer(1))
        elif identifier == _EXPIRY:
            fields["expires_at"] = time.time() + reader.integer(4)
        elif identifier == _CORRELATION_DATA:
            fields["correlation_data"] = base64.b64encode(reader.binary())
        elif identifier in _TEXT_FIELDS:
            fields[_TEXT_FIELDS[identifier]] = reader.text()
        else:
            raise ValueError(f"the property {identifier} is unexpected")


def encode_publish(message: Message, packet_id: int, is_marked: bool) -> bytes:
    properties = _encode_properties(message, is_marked)
    header = _binary(message.name.encode())
    if message.qos:
        header += packet_id.to_bytes(2, "big")
    header += _variable_integer(len(properties)) + properties

    first_byte = PUBLISH | message.qos << 1 | message.retain
    return bytes([first_byte]) + _variable_integer(len(header) + len(message.payload)) + header + message.payload


def _encode_properties(message: Message, is_marked: bool) -> bytes:
    fields = message.properties
    encoded: list[tuple[int, bytes]] = []
    if "utf8" in fields:
        encoded.append((_PAYLOAD_FORMAT, b"\x01"))
    if message.expires_at is not None:
        lifetime = min(max(1, math.ceil(message.expires_at - time.time())), _MAX_EXPIRY)
        encoded.append((_EXPIRY, lifetime.to_bytes(4, "big")))
    for identifier, field in _TEXT_FIELDS.items():
        if field in fields:
            encoded.append((identifier, _binary(fields[field].encode())))
    if "correlation_data" in fields:
        encoded.append((_CORRELATION_DATA, _binary(base64.b64decode(fields["correlation_data"]))))

    pairs: list[tuple[str, str]] = list(fields.get("user_properties", ()))
    if is_marked:
        pairs.append((MARK, message.fingerprint))
    for key, text in pairs:
        encoded.append((_USER_PROPERTY, _binary(key.encode()) + _binary(text.encode())))

    return b"".join(bytes([identifier]) + value for identifier, value in encoded)


def decode_puback(body: bytes) -> tuple[int, int]:
    """Returns the packet identifier and the reason code. Raises ValueError."""
    reader = _Reader(body)
    packet_id = reader.integer(2)
    code = reader.integer(1) if reader.remaining() else 0
    return packet_id, code


def encode_puback(packet_id: int) -> bytes:
    return bytes([PUBACK, 2]) + packet_id.to_bytes(2, "big")


def _binary(data: bytes) -> bytes:
    return len(data).to_bytes(2, "big") + data


def _variable_integer(value: int) -> bytes:
    encoded = bytearray()
    while value >= 0x80:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)
