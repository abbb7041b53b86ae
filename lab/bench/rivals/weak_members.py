"""A member in the benchmark of weak links, as a process that answers lines of JSON. PYTHONPATH selects its build.

usage: weak_members.py dtt|tcp
"""

from __future__ import annotations

import json
import logging
import os
import socket
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from members import spawn

PORT = 4001
COMMON_OPTIONS = "address_lookups=disabled,port_mapping=false,proxy=disabled"
#: No call may end by its own timeout. The benchmark gives up earlier.
TIMEOUT = 3600
#: The bytes of a chat's message, and of a request during the chat.
TEXT_SIZE = 200


def message_name(message: Any) -> str:
    """The same text for a `MessageId` and for the `Received` of that message."""
    return f"{message.author}/{message.session}/{message.number}"


class Dtt:
    """Each public method is a command. A job runs in the background, and `progress` tells how far it is."""

    def __init__(self) -> None:
        # The members for TCP have no build.
        import dtt
        import dtt.blocking

        self.dtt = dtt
        self.events: Counter[str] = Counter()
        self.is_working = False
        self.failure = ""
        # Both map a message's id to a time on the clock that all processes share.
        self.published: dict[str, float] = {}
        self.received: dict[str, float] = {}
        self.chat_has_ended = threading.Event()
        self.request_seconds: float | None = None

    def start(self, address: str, services: str) -> str:
        """Returns the node's id. `services` has the options for relays and the DHT."""
        options = f"{COMMON_OPTIONS},{services},bind_addresses={address}:{PORT}"
        self.node = self.dtt.blocking.Node(self.dtt.NodeConfig().with_options(options)).start()
        return str(self.node.id)

    def join(self, ticket: str | None, log: str | None, history: int | None = None) -> None:
        invitation = self.dtt.Ticket(ticket) if ticket else self.dtt.Ticket.create()
        options = f"timeouts.broadcast_timeout={TIMEOUT}s"
        self.topic = self.node.join(invitation, log=log, history=history, options=options)
        self.topic.on_request(lambda request: b"ok")
        spawn(self._count, self.topic.events())

    def invite(self, needs_relay: bool) -> str:
        # A ticket names the node's relay only after the node has connected to it.
        while needs_relay and not self.node.address.relay_urls:
            time.sleep(0.1)
        return str(self.topic.ticket(addresses=True))

    def meet(self, addresses: dict[str, str]) -> None:
        """Dials these members, by node id, and waits for a first neighbor."""
        for node_id, address in addresses.items():
            self.topic.join_peers(self.dtt.NodeAddr(self.dtt.NodeId(node_id), ip_addresses=[f"{address}:{PORT}"]))
        self.topic.joined(60)

    def progress(self) -> dict[str, Any]:
        return {"is_working": self.is_working, "failure": self.failure, "events": self.events.copy()}

    def await_neighbor(self) -> None:
        self._begin(lambda: self.topic.joined(TIMEOUT))

    def neighbors(self) -> dict[str, int]:
        paths = [self.node.path(neighbor) for neighbor in self.topic.neighbors]
        return {"all": len(paths), "relayed": sum(path.relayed for path in paths if path)}

    def messages(self) -> dict[str, dict[str, float]]:
        return {"published": self.published.copy(), "received": self.received.copy()}

    def has_received(self, ids: list[str]) -> bool:
        return all(message in self.received for message in ids)

    def post(self, count: int, size: int) -> list[str]:
        """Returns the ids of the messages."""
        return [self._post(size) for _ in range(count)]

    def begin_chat(self, delay: float, interval: float) -> None:
        def chat() -> None:
            pause = delay
            while not self.chat_has_ended.wait(pause):
                self._post(TEXT_SIZE)
                pause = interval

        spawn(self._note_failure, chat)

    def end_chat(self) -> None:
        self.chat_has_ended.set()

    def begin_request(self, node_id: str) -> None:
        """Sends one small request beside the job. `request_time` tells whether it has been answered."""

        def request() -> None:
            began = time.monotonic()
            self.topic.request(self.dtt.NodeId(node_id), os.urandom(TEXT_SIZE), TIMEOUT)
            self.request_seconds = time.monotonic() - began

        spawn(self._note_failure, request)

    def request_time(self) -> float | None:
        return self.request_seconds

    def suspend(self) -> None:
        self.node.suspend()

    def sync(self, seconds: float) -> str:
        """Returns the outcome."""
        return self.node.sync_report(seconds).outcome

    def publish(self, count: int, size: int, then: str = "") -> None:
        def job() -> None:
            messages = [self.topic.post(os.urandom(size)) for _ in range(count)]
            if then == "confirm":
                for message in messages:
                    self.topic.confirm(message, timeout=TIMEOUT)
            elif then == "close":
                self.node.close()

        self._begin(job)

    def set(self, count: int, size: int) -> None:
        def write(number: int) -> None:
            self.topic.set(f"key{number}", os.urandom(size), stores=1, timeout=TIMEOUT)

        self._begin_together(write, count)

    def request(self, node_id: str, count: int, size: int) -> None:
        member = self.dtt.NodeId(node_id)
        self._begin_together(lambda _: self.topic.request(member, os.urandom(size), TIMEOUT), count)

    def _post(self, size: int) -> str:
        began = time.monotonic()
        message = message_name(self.topic.post(os.urandom(size)))
        self.published[message] = began
        return message

    def _count(self, events: Iterable[object]) -> None:
        for event in events:
            if isinstance(event, self.dtt.Received):
                self.received[message_name(event)] = time.monotonic()
            self.events[type(event).__name__] += event.count if isinstance(event, self.dtt.Missed) else 1

    def _begin_together(self, call: Callable[[int], object], count: int) -> None:
        def job() -> None:
            with ThreadPoolExecutor(count) as pool:
                list(pool.map(call, range(count)))

        self._begin(job)

    def _begin(self, job: Callable[[], None]) -> None:
        def work() -> None:
            self._note_failure(job)
            self.is_working = False

        self.is_working = True
        spawn(work)

    def _note_failure(self, job: Callable[[], None]) -> None:
        try:
            job()
        except Exception as error:
            self.failure = f"{type(error).__name__} ({error})"


class Tcp:
    """One end of one connection."""

    def __init__(self) -> None:
        self.socket = socket.socket()
        # The machine's default varies. The other benchmarks use CUBIC too.
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
        self.ended: float | None = None

    def listen(self, address: str, size: int) -> None:
        self.socket.bind((address, PORT))
        self.socket.listen()
        spawn(self._receive, size)

    def connect(self, address: str) -> None:
        self.socket.connect((address, PORT))

    def send(self, size: int) -> float:
        """Returns when the transfer began, by a clock that all processes share."""
        began = time.monotonic()
        spawn(self.socket.sendall, bytes(size))
        return began

    def end(self) -> float | None:
        """When the last byte came."""
        return self.ended

    def _receive(self, size: int) -> None:
        connection, _ = self.socket.accept()
        if len(connection.makefile("rb").read(size)) == size:
            self.ended = time.monotonic()


def main() -> None:
    # Weak links provoke warnings, which would bury the table.
    logging.disable()
    member = Tcp() if sys.argv[1] == "tcp" else Dtt()
    for line in sys.stdin:
        command = json.loads(line)
        print(json.dumps(getattr(member, command.pop("do"))(**command)), flush=True)


if __name__ == "__main__":
    main()
