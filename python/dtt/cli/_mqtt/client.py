"""paho's client, adapted to leave PUBLISH and PUBACK to ``packets``. All uses of paho's private names are here."""

from __future__ import annotations

from collections.abc import Callable

from dtt.cli._mqtt import packets
from dtt.cli._mqtt.library import MQTTErrorCode, paho

_READ_SIZE = 64 << 10


class Client(paho.Client):
    on_end: Callable[[str], None]
    on_publish_packet: Callable[[int, bytes], None]
    on_puback: Callable[[int, int], None]

    _unread = memoryview(b"")

    def new_packet_id(self) -> int:
        return self._mid_generate()

    def write(self, encoded: bytes) -> None:
        """Sends whole packets, of which paho keeps no record."""
        self._packet_queue(command=0, packet=encoded, mid=0, qos=0)

    def loop_forever(self, timeout: float = 1.0, retry_first_connection: bool = False) -> MQTTErrorCode:
        """The body of paho's thread, whose end by an exception no callback reports."""
        try:
            code = super().loop_forever(timeout, retry_first_connection)
            self.on_end(paho.error_string(code))
        except Exception as error:
            code = MQTTErrorCode.MQTT_ERR_UNKNOWN
            self.on_end(repr(error))
        return code

    def loop_read(self, max_packets: int = 1) -> MQTTErrorCode:
        """Handles all that one read of the socket gives. By itself, paho makes four system calls for each packet."""
        try:
            self._unread = memoryview(super()._sock_recv(_READ_SIZE))
        except BlockingIOError:
            return MQTTErrorCode.MQTT_ERR_SUCCESS
        except OSError as error:
            self.on_end(error.strerror or str(error))

        if not self._unread:
            return self._loop_rc_handle(MQTTErrorCode.MQTT_ERR_CONN_LOST)

        code = MQTTErrorCode.MQTT_ERR_SUCCESS
        while self._unread and code == MQTTErrorCode.MQTT_ERR_SUCCESS:
            code = super().loop_read(max_packets)
        return code

    def _sock_recv(self, bufsize: int) -> bytes:
        if not self._unread:
            raise BlockingIOError
        part = bytes(self._unread[:bufsize])
        self._unread = self._unread[bufsize:]
        return part

    def _packet_handle(self) -> MQTTErrorCode:
        first_byte = self._in_packet["command"]
        body = bytes(self._in_packet["packet"])
        if first_byte & packets.TYPE_MASK == packets.PUBLISH:
            self.on_publish_packet(first_byte, body)
        elif first_byte & packets.TYPE_MASK == packets.PUBACK:
            self.on_puback(*packets.decode_puback(body))
        else:
            return super()._packet_handle()
        return MQTTErrorCode.MQTT_ERR_SUCCESS
