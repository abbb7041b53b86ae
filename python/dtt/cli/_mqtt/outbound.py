"""Copies the broker's messages to the topic."""

from __future__ import annotations

import itertools
import threading
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

import dtt
from dtt.cli._mqtt import names, packets
from dtt.cli._mqtt.connection import WINDOW, Connection
from dtt.cli._mqtt.library import topic_matches_sub
from dtt.cli._mqtt.message import UNTRACKED, Message, encode
from dtt.cli._mqtt.site import Site
from dtt.cli._mqtt.table import fits_key
from dtt.cli._shared import _health
from dtt.cli._shared._exit import REFUSED, Failed

#: The memory for waiting messages. QoS 0 has no flow control, and mosquitto 2.0.11 exceeds the window of QoS 1.
MAX_QUEUED_BYTES = 32 << 20
MESSAGE_OVERHEAD = 1024

#: The pause before a write is tried again, in seconds.
RETRY_INTERVAL = 1

_NOT_TRACKED = (dtt.TooLargeError, dtt.InvalidArgumentError, dtt.RefusedError)


class Arrival(NamedTuple):
    publication: packets.Publication
    connection: Connection


class Outbound:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._changed = threading.Condition()
        self._queue: deque[Arrival] = deque()
        self._queued_bytes = 0
        #: A connection whose further messages are left unacknowledged, so that the next one gets them again.
        self._overflowed: Connection | None = None
        #: Held while messages are sent and acknowledged.
        self.lock = threading.RLock()

    def put(self, connection: Connection, first_byte: int, body: bytes) -> None:
        arrival = Arrival(packets.decode_publish(first_byte, body), connection)
        message = arrival.publication.message
        with self._changed:
            if self._queued_bytes < MAX_QUEUED_BYTES and arrival.connection is not self._overflowed:
                self._queue.append(arrival)
                self._queued_bytes += _size(message)
                self._changed.notify()
            elif message.qos == 0:
                self._site.drop("out", "a message of QoS 0 is dropped, since too many wait", names.shown(message.name))
            elif arrival.connection.is_open:
                self._overflowed = arrival.connection

    def run(self) -> None:
        while not self._site.stopping.is_set():
            self._forward()
            with self._changed:
                self._changed.wait_for(lambda: self._queue or self._site.stopping.is_set())

    def stop(self) -> None:
        with self._changed:
            self._changed.notify()

    def catch_up(self, session: Connection) -> None:
        """Returns when all is sent that the broker had queued. A broker with a backlog keeps the window full."""
        with self.lock:
            session.round_trip()
            while self._forward() == WINDOW:
                self._site.sleep(0)
                session.round_trip()
            session.check()

    def send(self, messages: Sequence[Message]) -> None:
        """Returns when the messages of QoS 1 and the retained ones would survive a loss of power."""
        if not messages:
            return

        self._wait_for_access()
        for message in messages:
            self._write(message)

        if any(message.qos or message.retain for message in messages):
            self._retry(self._site.topic.flush)
        self._site.state.note_sent(messages)

    def _forward(self) -> int:
        """Sends and acknowledges up to a window of messages, and returns their number."""
        with self.lock:
            with self._changed:
                batch = [self._queue.popleft() for _ in range(min(WINDOW, len(self._queue)))]
                self._queued_bytes -= sum(_size(arrival.publication.message) for arrival in batch)

            leaving = [publication for publication, _ in batch if self._may_leave(publication)]
            for publication in leaving:
                if publication.defect is not None:
                    detail = f"{names.shown(publication.message.name)}: {publication.defect}"
                    self._site.warnings.add("a message is sent without its properties", detail)
            self.send([publication.message for publication in leaving])

            for connection, arrivals in itertools.groupby(batch, lambda arrival: arrival.connection):
                connection.acknowledge(arrival.publication for arrival in arrivals)

            if self._overflowed is not None and not self._queue:
                self._overflowed.restart("it has sent more messages than fit into memory")
            return len(batch)

    def _may_leave(self, publication: packets.Publication) -> bool:
        name = publication.message.name
        if publication.mark is not None or not names.is_selected(self._site.settings.outbound, name):
            return False

        # A broker may send a copy for each matching subscription. That of the oldest one counts, since a newer
        # subscription may not have existed when the message was queued.
        subscriptions = self._site.state.subscriptions
        oldest = min(id for filter, id in subscriptions.items() if topic_matches_sub(filter, name))
        return min(publication.subscriptions, default=oldest) <= oldest

    def _wait_for_access(self) -> None:
        while True:
            role, problem = _health.standing(self._site.topic, self._site.node.id)
            if role == "reader":
                raise Failed(REFUSED, "--out and --both need the role writer, but this key is a reader")
            if problem is None:
                return
            self._site.sleep(RETRY_INTERVAL)

    def _write(self, message: Message) -> None:
        try:
            message = self._site.settings.prefix.leaving(message)
        except ValueError as error:
            self._site.drop("out", "an oversized message is dropped", f"{names.shown(message.name)}: {error}")
            return

        content = encode(message)
        # The value comes first, so that it is older than any write by which another site reacts to the message.
        if message.retain and fits_key(message.name):
            self._track(message.name, content)

        try:
            self._retry(lambda: self._site.topic.broadcast(content))
            self._site.counts.add("out", "forwarded")
        except dtt.TooLargeError as error:
            self._site.drop("out", "an oversized message is dropped", f"{names.shown(message.name)}: {error}")

    def _track(self, name: str, content: bytes) -> None:
        topic = self._site.topic
        try:
            self._retry(lambda: topic.set(name, content))
        except _NOT_TRACKED:
            # The empty value tells the bridges to take the message from their logs.
            try:
                self._retry(lambda: topic.set(name, UNTRACKED))
            except _NOT_TRACKED as error:
                self._site.warnings.add("a retained message will not be repaired", f"{names.shown(name)}: {error}")

    def _retry(self, write: Callable[[], object]) -> None:
        while True:
            try:
                write()
                return
            except (dtt.TimeoutError, dtt.StorageError) as error:
                self._site.warnings.add("messages wait in the broker", str(error))
                self._site.sleep(RETRY_INTERVAL)


def _size(message: Message) -> int:
    return len(message.name) + len(message.payload) + len(str(message.properties)) + MESSAGE_OVERHEAD
