"""One network connection to the broker. Each has its own client, so nothing is resent or acknowledged on a later one."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import math
import socket
import ssl
import threading
import time
from collections.abc import Callable
from typing import Any

from dtt.cli import REFUSED, Failed
from dtt.cli._mqtt import names
from dtt.cli._mqtt.message import MARK, Message, check_properties
from dtt.cli._mqtt.settings import Settings

try:
    from paho.mqtt import client as paho
    from paho.mqtt import properties as paho_properties
    from paho.mqtt.enums import CallbackAPIVersion, MQTTErrorCode
    from paho.mqtt.packettypes import PacketTypes
    from paho.mqtt.reasoncodes import ReasonCode
    from paho.mqtt.subscribeoptions import SubscribeOptions
except ImportError:
    raise Failed(1, "dtt mqtt needs paho-mqtt 2: in dtt's clone, run pip install './python[mqtt]'") from None

#: How many messages may be unacknowledged in each direction. A kill repeats about that many.
WINDOW = 20

#: In seconds: how long the broker queues messages for an absent bridge, and how long it may take to answer.
SESSION_EXPIRY = 7 * 86_400
TIMEOUT = 30

_MAX_PACKET_SIZE = 2**28 - 1
_MAX_EXPIRY = 2**32 - 1

#: The refusals that a later attempt may not get.
_TRANSIENT = ("Unspecified error", "Server unavailable", "Server busy", "Quota exceeded", "Connection rate exceeded")

#: The module has no type annotations.
_properties: Any = paho_properties
_unpack_strictly = _properties.Properties.unpack


def _unpack(properties: Any, buffer: bytes) -> Any:
    """paho disconnects over properties that brokers pass on, such as a string with U+FEFF. The broker would then send
    that message again forever, and paho has no hook for it."""
    try:
        return _unpack_strictly(properties, buffer)
    except Exception as error:
        if properties.packetType != PacketTypes.PUBLISH:
            raise
        vars(properties)["defect"] = str(error)
        length, prefix = _properties.VariableByteIntegers.decode(buffer)
        return properties, prefix + length


_properties.Properties.unpack = _unpack


class Disconnected(Exception):
    """The connection has ended or was not made, and another attempt may succeed."""


class Oversized(Exception):
    """The broker has said that it takes no packet of this size."""


@dataclasses.dataclass(frozen=True)
class Arrival:
    """A message from the broker."""

    message: Message
    mark: str | None
    """The message's fingerprint when a bridge published it. None if it comes from another client."""
    subscriptions: list[int]
    defect: str | None
    """Why its properties are left out."""
    connection: Connection
    packet_id: int


class _Client(paho.Client):
    on_end: Callable[[str], None]

    def loop_forever(self, timeout: float = 1.0, retry_first_connection: bool = False) -> MQTTErrorCode:
        """The body of paho's thread, whose end by an exception no callback reports."""
        try:
            code = super().loop_forever(timeout, retry_first_connection)
            self.on_end(paho.error_string(code))
        except Exception as error:
            code = MQTTErrorCode.MQTT_ERR_UNKNOWN
            self.on_end(repr(error))
        return code


class Connection:
    def __init__(self, settings: Settings, client_id: str, on_arrival: Callable[[Arrival], None]) -> None:
        """``on_arrival`` runs in paho's thread, and must not wait."""
        self._settings = settings
        self._on_arrival = on_arrival
        self._changed = threading.Condition()
        #: By packet identifier, and that of CONNECT under 0.
        self._answers: dict[int, ReasonCode] = {}
        self._features: object = None
        self._end: str | None = None
        self._arrivals = 0

        client = _Client(
            CallbackAPIVersion.VERSION2, client_id, protocol=paho.MQTTv5, reconnect_on_failure=False, manual_ack=True
        )
        client.on_socket_open = _disable_nagle
        client.on_connect = self._on_connect
        client.on_message = self._on_message
        client.on_publish = self._on_answer
        client.on_subscribe = client.on_unsubscribe = self._on_answers
        client.on_disconnect = self._on_disconnect
        client.on_end = self._on_end
        client.username_pw_set(settings.username, settings.password)
        if settings.tls is not None:
            client.tls_set_context(settings.tls)  # pyright: ignore[reportUnknownMemberType]
        self._client: _Client | None = client

    @property
    def is_open(self) -> bool:
        return self._end is None

    @property
    def window(self) -> int:
        return min(WINDOW, self._feature("ReceiveMaximum", WINDOW))

    def check(self) -> None:
        self._open_client()

    def resume_session(self, will: Message) -> None:
        properties = _properties.Properties(PacketTypes.CONNECT)
        properties.SessionExpiryInterval = SESSION_EXPIRY
        properties.ReceiveMaximum = WINDOW
        self._open_client().will_set(will.name, will.payload, will.qos, will.retain)
        self._connect(clean_start=False, properties=properties)

    def start_clean(self) -> None:
        self._connect(clean_start=True)

    def subscribe(self, filter: str, identifier: int) -> None:
        """Asks for the new messages of other clients."""
        properties = _properties.Properties(PacketTypes.SUBSCRIBE)
        if self._feature("SubscriptionIdentifierAvailable", 1):
            properties.SubscriptionIdentifier = identifier

        never = SubscribeOptions.RETAIN_DO_NOT_SEND
        options = SubscribeOptions(1, noLocal=True, retainAsPublished=True, retainHandling=never)
        self._subscribe(filter, options, properties)

    def observe(self, filter: str) -> None:
        """Asks for the retained messages, and all new ones."""
        self._subscribe(filter, SubscribeOptions(0, retainAsPublished=True), None)

    def unsubscribe(self, filter: str) -> None:
        _, packet_id = self._open_client().unsubscribe(filter)
        self.answer(packet_id)

    def round_trip(self) -> None:
        """Returns when all has arrived that either side has sent before. paho has no call for a ping."""
        self.unsubscribe(names.LINK)

    def publish(self, message: Message) -> int:
        """Returns the argument for :meth:`answer`."""
        properties = _marked_properties(message)
        rest = 2 + len(message.name.encode()) + 2 * message.qos + len(properties.pack()) + len(message.payload)
        size = 1 + math.ceil(rest.bit_length() / 7) + rest
        if size > (limit := self._feature("MaximumPacketSize", _MAX_PACKET_SIZE)):
            raise Oversized(f"its packet has {size} bytes, at most {limit} are possible")

        return self._open_client().publish(message.name, message.payload, message.qos, message.retain, properties).mid

    def answer(self, packet_id: int | None) -> ReasonCode:
        with self._changed:
            # The answer may be behind a long backlog of messages.
            arrivals = None
            while arrivals != self._arrivals:
                arrivals = self._arrivals
                if self._changed.wait_for(lambda: packet_id in self._answers or not self.is_open, TIMEOUT):
                    break

            if packet_id is not None and packet_id in self._answers:
                return self._answers.pop(packet_id)

            self._on_end(f"no answer within {TIMEOUT} s")
            raise Disconnected(self._end)

    def acknowledge(self, arrival: Arrival) -> None:
        with contextlib.suppress(Disconnected):
            self._open_client().ack(arrival.packet_id, arrival.message.qos)

    def restart(self, cause: str) -> None:
        """Ends the connection without its will, once the broker has the acknowledgments."""
        with contextlib.suppress(Disconnected):
            self.round_trip()
            with self._changed:
                self._open_client().disconnect()
                self._on_end(cause)

    def close(self) -> None:
        if (client := self._client) is None:
            return

        # paho closes its internal sockets only when the client is freed, which a reference cycle would delay.
        self._client = None
        code = client.disconnect(ReasonCode(PacketTypes.DISCONNECT, "Disconnect with will message"))
        with self._changed:
            if code == MQTTErrorCode.MQTT_ERR_SUCCESS:
                self._changed.wait_for(lambda: not self.is_open, 1)
            self._on_end("the connection is closed")

    def _open_client(self) -> _Client:
        if (client := self._client) is None or not self.is_open:
            raise Disconnected(self._end or "the connection is closed")
        return client

    def _feature(self, name: str, default: int) -> int:
        return getattr(self._features, name, default)

    def _connect(self, **session: Any) -> None:
        client = self._open_client()
        broker = f"the broker {self._settings.url}"
        try:
            client.connect(self._settings.host, self._settings.port, keepalive=TIMEOUT, **session)
        except ssl.SSLCertVerificationError as error:
            raise Failed(1, f"the certificate of {broker} is not trusted: {error.verify_message} (--ca-file)") from None
        except OSError as error:
            raise Disconnected(error.strerror or str(error)) from None

        client.loop_start()
        try:
            reason = self.answer(0)
        except Disconnected as error:
            raise Disconnected(f"{error}; does this port need mqtts://, or lack MQTT 5?") from None

        if str(reason) in _TRANSIENT:
            raise Disconnected(str(reason))
        if str(reason) == "Unsupported protocol version":
            raise Failed(1, f"{broker} does not support MQTT 5")
        if str(reason) in ("QoS not supported", "Retain not supported"):
            raise Failed(1, f"{broker} lacks a feature that the bridge needs: {reason}")
        if reason.is_failure:
            raise Failed(REFUSED, f"{broker} refuses the bridge: {reason} (--username, --password-file)")

    def _subscribe(self, filter: str, options: Any, properties: Any) -> None:
        _, packet_id = self._open_client().subscribe(filter, options=options, properties=properties)
        reason = self.answer(packet_id)
        if reason.is_failure or reason.value < options.QoS:
            raise Failed(REFUSED, f"the broker refuses the subscription to {names.shown(filter)}: {reason}")

    def _on_connect(self, client: object, data: object, _flags: object, reason: ReasonCode, features: object) -> None:
        self._features = features
        self._on_answer(client, data, 0, reason, None)

    def _on_answers(self, client: object, data: object, packet_id: int, reasons: list[ReasonCode], _: object) -> None:
        self._on_answer(client, data, packet_id, reasons[0], None)

    def _on_answer(self, _client: object, _data: object, packet_id: int, reason: ReasonCode, _: object) -> None:
        with self._changed:
            self._answers[packet_id] = reason
            self._changed.notify_all()

    def _on_disconnect(self, _client: object, _data: object, _flags: object, reason: ReasonCode, _: object) -> None:
        # Otherwise, the end of paho's thread says more.
        if reason.is_failure and str(reason) != "Unspecified error":
            self._on_end(str(reason))

    def _on_end(self, reason: str) -> None:
        with self._changed:
            self._end = self._end or reason.rstrip(".")
            self._changed.notify_all()

    def _on_message(self, _client: object, _data: object, packet: paho.MQTTMessage) -> None:
        # Those that were still under way must not mix with the next connection's.
        if not self.is_open:
            return

        self._arrivals += 1
        given: dict[str, Any] = vars(packet.properties)
        properties: dict[str, Any] = {}
        defect = None
        try:
            properties = _header_fields(given)
        except ValueError as error:
            defect = str(error)

        lifetime = given.get("MessageExpiryInterval")
        expires_at = None if lifetime is None else time.time() + lifetime
        message = Message(packet.topic, bytes(packet.payload), packet.qos, bool(packet.retain), expires_at, properties)

        # A client may copy a request's properties into its response, so a mark counts only on its own message.
        marks = (text for key, text in given.get("UserProperty", ()) if key == MARK)
        mark = next((text for text in marks if text.startswith(message.checksum)), None)
        subscriptions: list[int] = [] if "defect" in given else given.get("SubscriptionIdentifier", [])
        self._on_arrival(Arrival(message, mark, subscriptions, defect, self, packet.mid))


def _disable_nagle(_client: object, _data: object, opened: Any) -> None:
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def _header_fields(given: dict[str, Any]) -> dict[str, Any]:
    if "defect" in given:
        raise ValueError(given["defect"])

    fields = {"utf8": bool(given.get("PayloadFormatIndicator")), "user_properties": given.get("UserProperty", [])}
    if "ContentType" in given:
        fields["content_type"] = given["ContentType"]
    if "ResponseTopic" in given:
        fields["response_topic"] = given["ResponseTopic"]
    if "CorrelationData" in given:
        fields["correlation_data"] = base64.b64encode(given["CorrelationData"])
    return check_properties(fields)


def _marked_properties(message: Message) -> Any:
    fields = message.properties
    properties = _properties.Properties(PacketTypes.PUBLISH)
    properties.UserProperty = [*fields.get("user_properties", ()), (MARK, message.fingerprint)]

    if message.expires_at is not None:
        properties.MessageExpiryInterval = min(max(1, math.ceil(message.expires_at - time.time())), _MAX_EXPIRY)
    if "utf8" in fields:
        properties.PayloadFormatIndicator = 1
    if "content_type" in fields:
        properties.ContentType = fields["content_type"]
    if "response_topic" in fields:
        properties.ResponseTopic = fields["response_topic"]
    if "correlation_data" in fields:
        properties.CorrelationData = base64.b64decode(fields["correlation_data"])
    return properties
