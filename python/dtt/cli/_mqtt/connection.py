"""One network connection to the broker. Each has its own client, so nothing is resent or acknowledged on a later one."""

from __future__ import annotations

import contextlib
import socket
import ssl
import threading
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from dtt.cli._mqtt import names, packets
from dtt.cli._mqtt.client import Client
from dtt.cli._mqtt.library import (
    CallbackAPIVersion,
    MQTTErrorCode,
    PacketTypes,
    ReasonCode,
    SubscribeOptions,
    paho,
    paho_properties,
)
from dtt.cli._mqtt.message import MARK, Message
from dtt.cli._mqtt.settings import Settings
from dtt.cli._shared._exit import REFUSED, Failed

#: How many messages may be unacknowledged in each direction. A kill repeats about that many.
WINDOW = 20

#: In seconds: how long the broker queues messages for an absent bridge, and how long it may take to answer.
SESSION_EXPIRY = 7 * 86_400
TIMEOUT = 30

_MAX_PACKET_SIZE = 2**28 - 1

#: No connection subscribes to this filter.
_UNUSED_FILTER = f"{names.LINK}/ping"

#: The settings of mosquitto that lead to a reason code in PUBACK.
_SETTINGS = {0x87: "acl_file", 0x95: "message_size_limit", 0x97: "max_queued_messages"}

#: The refusals that a later attempt may not get.
_TRANSIENT = ("Unspecified error", "Server unavailable", "Server busy", "Quota exceeded", "Connection rate exceeded")

#: The module has no type annotations.
_properties: Any = paho_properties

#: Takes the first byte and the body of a PUBLISH packet. It runs in paho's thread, and must not wait.
OnPacket = Callable[["Connection", int, bytes], None]


class Disconnected(Exception):
    """The connection has ended or was not made, and another attempt may succeed."""


class Oversized(Exception):
    """The broker has said that it takes no packet of this size."""


class Connection:
    def __init__(self, settings: Settings, client_id: str, on_packet: OnPacket) -> None:
        self._settings = settings
        self._on_packet = on_packet
        self._changed = threading.Condition()
        #: The reason codes by packet identifier, and that of CONNECT under 0.
        self._answers: dict[int, list[int]] = {}
        #: Whether the broker still had this client's session.
        self.was_resumed = False
        self._features: object = None
        self._end: str | None = None
        self._arrivals = 0

        client = Client(CallbackAPIVersion.VERSION2, client_id, protocol=paho.MQTTv5, reconnect_on_failure=False)
        client.on_socket_open = _disable_nagle
        client.on_connect = self._on_connect
        client.on_publish_packet = self._on_publish_packet
        client.on_puback = self._on_answer
        client.on_subscribe = client.on_unsubscribe = self._on_answers
        client.on_disconnect = self._on_disconnect
        client.on_end = self._on_end
        client.username_pw_set(settings.username, settings.password)
        if settings.tls is not None:
            client.tls_set_context(settings.tls.context)  # pyright: ignore[reportUnknownMemberType]
        self._client: Client | None = client

    @property
    def is_open(self) -> bool:
        return self._end is None

    @property
    def window(self) -> int:
        return min(WINDOW, self._feature("ReceiveMaximum", WINDOW))

    @property
    def session_expiry(self) -> int:
        """The seconds that the broker has granted in its answer to :meth:`resume_session`."""
        return self._feature("SessionExpiryInterval", SESSION_EXPIRY)

    def check(self) -> None:
        self._open_client()

    def resume_session(self, will: Message) -> None:
        properties = _properties.Properties(PacketTypes.CONNECT)
        properties.SessionExpiryInterval = SESSION_EXPIRY
        properties.ReceiveMaximum = WINDOW
        self._connect(will, clean_start=False, properties=properties)

    def start_clean(self, will: Message | None = None) -> None:
        self._connect(will, clean_start=True)

    def subscribe(self, filter: str, identifier: int) -> None:
        """Asks for the new messages of other clients."""
        properties = _properties.Properties(PacketTypes.SUBSCRIBE)
        if self._feature("SubscriptionIdentifierAvailable", 1):
            properties.SubscriptionIdentifier = identifier

        never = SubscribeOptions.RETAIN_DO_NOT_SEND
        options = SubscribeOptions(1, noLocal=True, retainAsPublished=True, retainHandling=never)
        self._subscribe([filter], options, properties)

    def observe(self, filters: Sequence[str], qos: int = 0) -> None:
        """Asks for the retained messages, and all new ones."""
        self._subscribe(filters, SubscribeOptions(qos, retainAsPublished=True), None)

    def unsubscribe(self, filters: Sequence[str]) -> None:
        _, packet_id = self._open_client().unsubscribe(list(filters))
        self._answer(packet_id)

    def round_trip(self) -> None:
        """Returns when all has arrived that either side has sent before."""
        self._answer(self.start_round_trip())

    def start_round_trip(self) -> int | None:
        """Returns the argument for :meth:`is_answered`. paho has no call for a ping."""
        _, packet_id = self._open_client().unsubscribe(_UNUSED_FILTER)
        return packet_id

    def encode(self, message: Message, is_marked: bool = True) -> tuple[int, bytes]:
        """Returns the argument for :meth:`refusal`, and the packet for :meth:`write`."""
        packet_id = self._open_client().new_packet_id()
        packet = packets.encode_publish(message, packet_id, is_marked)
        if len(packet) > (limit := self._feature("MaximumPacketSize", _MAX_PACKET_SIZE)):
            raise Oversized(
                f"its packet has {len(packet)} bytes, at most {limit} are possible (mosquitto's max_packet_size)"
            )

        # Identifiers are reused, and a broker may have answered an earlier packet twice.
        self.forget(packet_id)
        return packet_id, packet

    def write(self, encoded: Iterable[bytes]) -> None:
        if joined := b"".join(encoded):
            self._open_client().write(joined)

    def is_answered(self, packet_id: int | None) -> bool:
        return packet_id in self._answers

    def forget(self, packet_id: int | None) -> None:
        """Discards an answer that nobody waits for, before its identifier is used again."""
        if packet_id is not None:
            self._answers.pop(packet_id, None)

    def refusal(self, packet_id: int) -> str | None:
        """Waits for the answer to a message of QoS 1. Returns None if the broker has taken the message."""
        code = self._answer(packet_id)[0]
        if code < packets.FIRST_REFUSAL:
            return None
        return f"{_reason(code)} (mosquitto's {_SETTINGS[code]})" if code in _SETTINGS else _reason(code)

    def acknowledge(self, publications: Iterable[packets.Publication]) -> None:
        with contextlib.suppress(Disconnected):
            self.write(packets.encode_puback(each.packet_id) for each in publications if each.message.qos)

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

    def _open_client(self) -> Client:
        if (client := self._client) is None or not self.is_open:
            raise Disconnected(self._end or "the connection is closed")
        return client

    def _feature(self, name: str, default: int) -> int:
        return getattr(self._features, name, default)

    def _answer(self, packet_id: int | None) -> list[int]:
        def is_decided() -> bool:
            return packet_id in self._answers or not self.is_open

        with self._changed:
            arrivals = self._arrivals
            waited = TIMEOUT
            if not self._changed.wait_for(is_decided, TIMEOUT) and arrivals != self._arrivals:
                # The answer may be behind a long backlog of messages. But messages may never end, so this wait is the last.
                self._changed.wait_for(is_decided, TIMEOUT)
                waited += TIMEOUT

            if packet_id is not None and packet_id in self._answers:
                return self._answers.pop(packet_id)

            self._on_end(f"no answer within {waited} s")
            raise Disconnected(self._end)

    def _connect(self, will: Message | None, **session: Any) -> None:
        client = self._open_client()
        if will is not None:
            properties = _properties.Properties(PacketTypes.WILLMESSAGE)
            properties.UserProperty = [(MARK, will.fingerprint)]
            client.will_set(will.name, will.payload, will.qos, will.retain, properties)

        broker = f"the broker {self._settings.url}"
        try:
            client.connect(self._settings.host, self._settings.port, keepalive=TIMEOUT, **session)
        except ssl.SSLCertVerificationError as error:
            raise Failed(1, f"the certificate of {broker} is not trusted: {error.verify_message} (--ca-file)") from None
        except OSError as error:
            raise Disconnected(error.strerror or str(error)) from None

        client.loop_start()
        try:
            reason = ReasonCode(PacketTypes.CONNACK, identifier=self._answer(0)[0])
        except Disconnected as error:
            needed = "mqtts://" if self._settings.tls is None else "a client certificate that it trusts (--cert-file)"
            raise Disconnected(f"{error}; does this port need {needed}, or lack MQTT 5?") from None

        if str(reason) in _TRANSIENT:
            raise Disconnected(str(reason))
        if str(reason) == "Unsupported protocol version":
            raise Failed(1, f"{broker} does not support MQTT 5")
        if str(reason) in ("QoS not supported", "Retain not supported"):
            raise Failed(1, f"{broker} lacks a feature that the bridge needs: {reason}")
        if reason.is_failure:
            raise Failed(REFUSED, f"{broker} refuses the bridge: {reason} (--username, --password-file)")

    def _subscribe(self, filters: Sequence[str], options: Any, properties: Any) -> None:
        _, packet_id = self._open_client().subscribe([(filter, options) for filter in filters], properties=properties)
        for filter, code in zip(filters, self._answer(packet_id), strict=False):
            if code >= packets.FIRST_REFUSAL or code < options.QoS:
                reason = ReasonCode(PacketTypes.SUBACK, identifier=code)
                raise Failed(REFUSED, f"the broker refuses the subscription to {names.shown(filter)}: {reason}")

    def _on_connect(
        self, _client: object, _data: object, flags: paho.ConnectFlags, reason: ReasonCode, features: object
    ) -> None:
        self._features = features
        self.was_resumed = flags.session_present
        self._on_answer(0, reason.value)

    def _on_answers(self, _client: object, _data: object, packet_id: int, reasons: list[ReasonCode], _: object) -> None:
        self._on_answer(packet_id, *(reason.value for reason in reasons))

    def _on_answer(self, packet_id: int, *codes: int) -> None:
        with self._changed:
            self._answers[packet_id] = list(codes)
            self._changed.notify_all()

    def _on_disconnect(self, _client: object, _data: object, _flags: object, reason: ReasonCode, _: object) -> None:
        # Otherwise, the end of paho's thread says more.
        if reason.is_failure and str(reason) != "Unspecified error":
            self._on_end(str(reason))

    def _on_end(self, reason: str) -> None:
        with self._changed:
            self._end = self._end or reason.rstrip(".")
            self._changed.notify_all()

    def _on_publish_packet(self, first_byte: int, body: bytes) -> None:
        # Those that were still under way must not mix with the next connection's.
        if not self.is_open:
            return

        self._arrivals += 1
        self._on_packet(self, first_byte, body)


def _disable_nagle(_client: object, _data: object, opened: Any) -> None:
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def _reason(code: int) -> str:
    """Brokers also put the codes of other packets into PUBACK, and codes of their own."""
    for packet_type in (PacketTypes.PUBACK, PacketTypes.DISCONNECT):
        with contextlib.suppress(KeyError, ValueError):
            return str(ReasonCode(packet_type, identifier=code))
    return f"reason code {code}"
