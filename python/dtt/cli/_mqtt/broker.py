"""Stays connected to the site's broker, and publishes there."""

from __future__ import annotations

import contextlib
import math
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from dtt.cli._mqtt import names
from dtt.cli._mqtt.connection import Arrival, Connection, Disconnected, Oversized
from dtt.cli._mqtt.message import Message
from dtt.cli._mqtt.mirror import Mirror
from dtt.cli._mqtt.site import Site

#: In seconds: how often the connections are looked at, and the longest pause between two attempts to connect.
POLL_INTERVAL = 0.2
MAX_BACKOFF = 3

#: A message counts as refused when so many connections in a row have ended while only it was unacknowledged.
MAX_DISCONNECTS = 3

ONLINE = Message(names.LINK, b"online", retain=True)
OFFLINE = Message(names.LINK, b"offline", retain=True)


@dataclass(frozen=True)
class Link:
    """Two connections that begin and end together."""

    session: Connection
    """It carries the messages in both directions."""
    observer: Connection
    """It fills the mirror. Unlike the session, it also gets the bridge's own messages, in the broker's order."""
    mirror: Mirror

    def check(self) -> None:
        self.session.check()
        self.observer.check()


@dataclass
class Pending:
    """A message on its way to the broker."""

    message: Message
    stale_at: float = math.inf
    """The Unix time at which it exceeds ``--max-age``."""
    disconnects: int = 0


class Broker:
    def __init__(self, site: Site, on_arrival: Callable[[Arrival], None]) -> None:
        self._site = site
        self._on_arrival = on_arrival
        self._link: Link | None = None
        self._closing = threading.Event()
        self._backoff = POLL_INTERVAL
        #: The fingerprints of the messages that the broker has refused by disconnecting.
        self._disconnecting: set[str] = set()
        #: Held while messages are published.
        self.lock = threading.RLock()
        self.problem: str | None = not_connected(site.settings.url)

    def run(self) -> None:
        while True:
            try:
                self._serve()
            except Disconnected as error:
                self.problem = f"the broker {self._site.settings.url} cannot be reached: {error}"

            self._site.sleep(self._backoff)
            self._backoff = min(2 * self._backoff, MAX_BACKOFF)

    def stop(self) -> None:
        self._closing.set()

    def link(self) -> Link:
        """Waits until the broker is connected."""
        while (link := self._link) is None or not (link.session.is_open and link.observer.is_open):
            self._site.sleep(POLL_INTERVAL)
        return link

    def publish(self, messages: Iterable[Pending]) -> None:
        """Returns when each message is acknowledged, refused or stale, however many connections that takes."""
        queue = deque(messages)
        with self.lock:
            while queue:
                self._publish_window(self.link().session, queue)

    def restore(self, messages: Iterable[Message]) -> None:
        """Publishes retained state. Each new connection needs that, so a message that ends connections is left out."""
        self.publish(Pending(message) for message in messages if message.fingerprint not in self._disconnecting)

    def report_link(self) -> None:
        """Keeps the retained message of ``dtt/link`` true. The will does that when the bridge is gone."""
        reported = None
        while True:
            link = self.link()
            message = ONLINE if self._site.topic.is_joined else OFFLINE
            if reported != (link, message):
                self.restore([message])
                reported = (link, message)
            self._site.sleep(POLL_INTERVAL)

    def _serve(self) -> None:
        settings = self._site.settings
        client_id = f"dtt-{self._site.node.id.short()}"
        mirror = Mirror(settings.outbound)
        session = Connection(settings, client_id, self._on_arrival)
        observer = Connection(settings, f"{client_id}-watch", mirror.note)

        with contextlib.closing(session), contextlib.closing(observer):
            session.resume_session(will=OFFLINE)
            self._subscribe(session)

            observer.start_clean()
            for filter in settings.filters:
                observer.observe(filter)

            self._link = Link(session, observer, mirror)
            self._backoff = POLL_INTERVAL
            self.problem = None

            try:
                while not self._closing.wait(POLL_INTERVAL):
                    self._link.check()
            except Disconnected as error:
                # It is a problem only if the next attempt fails.
                self._site.warnings.add("reconnecting to the broker", str(error))

    def _subscribe(self, session: Connection) -> None:
        state = self._site.state
        for filter, identifier in state.subscriptions.items():
            session.subscribe(filter, identifier)

        for filter in state.obsolete:
            session.unsubscribe(filter)
        state.forget_obsolete()

    def _publish_window(self, session: Connection, queue: deque[Pending]) -> None:
        """Takes messages from the queue, and puts back those that a disconnect leaves in doubt."""
        # After a disconnect they go one by one, which shows whether one of them is its cause.
        window = 1 if queue[0].disconnects else session.window
        in_flight: deque[tuple[int, Pending]] = deque()
        try:
            while queue and len(in_flight) < window:
                if (packet_id := self._send(session, queue[0])) is not None:
                    in_flight.append((packet_id, queue[0]))
                queue.popleft()

            # QoS 0 has no acknowledgment.
            if any(pending.message.qos == 0 for _, pending in in_flight):
                session.round_trip()

            while in_flight:
                packet_id, pending = in_flight[0]
                if (reason := session.answer(packet_id)).is_failure:
                    self._warn_of_refusal(pending.message, reason)
                in_flight.popleft()
        except Disconnected as error:
            for _, pending in reversed(in_flight):
                pending.disconnects += 1
                if pending.disconnects > MAX_DISCONNECTS:
                    self._disconnecting.add(pending.message.fingerprint)
                    self._warn_of_refusal(pending.message, f"the connection ends each time ({error})")
                else:
                    queue.appendleft(pending)

    def _send(self, session: Connection, pending: Pending) -> int | None:
        message = pending.message
        if message.is_expired():
            self._site.warnings.add("an expired message is dropped", names.shown(message.name))
            return None
        if pending.stale_at < time.time():
            self._site.warnings.add("a message older than --max-age is dropped", names.shown(message.name))
            return None

        try:
            return session.publish(message)
        except Oversized as error:
            self._warn_of_refusal(message, error)
            return None

    def _warn_of_refusal(self, message: Message, reason: object) -> None:
        self._site.warnings.add("the broker refuses a message", f"{names.shown(message.name)}: {reason}")


def not_connected(url: str) -> str:
    return f"the broker {url} has not answered yet"
