"""A member in the benchmark of weak links, as a process that answers lines of JSON. PYTHONPATH selects its build.

usage: weak_members.py dtt|tcp
"""

from __future__ import annotations

import json
import logging
import os
import socket
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from members import spawn

PORT = 4001
CLOSED_NETWORK = (
    "relays=disabled,address_lookups=disabled,port_mapping=false,proxy=disabled,dht.bootstrap=127.0.0.1:1,dht.retries=0"
)
#: No call may end by its own timeout. The benchmark gives up earlier.
TIMEOUT = 3600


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

    def start(self, address: str) -> str:
        """Returns the node's id."""
        options = f"{CLOSED_NETWORK},bind_addresses={address}:{PORT}"
        self.node = self.dtt.blocking.Node(self.dtt.NodeConfig().with_options(options)).start()
        return str(self.node.id)

    def join(self, ticket: str | None, log: str | None, history: int | None = None) -> None:
        invitation = self.dtt.Ticket(ticket) if ticket else self.dtt.Ticket.create()
        options = f"timeouts.broadcast_timeout={TIMEOUT}s"
        self.topic = self.node.join(invitation, log=log, history=history, options=options)
        self.topic.on_request(lambda request: b"ok")
        spawn(self._count, self.topic.events())

    def invite(self) -> str:
        return str(self.topic.ticket(addresses=True))

    def meet(self, addresses: dict[str, str]) -> None:
        """Dials these members, by node id, and waits for a first neighbor."""
        for node_id, address in addresses.items():
            self.topic.join_peers(self.dtt.NodeAddr(self.dtt.NodeId(node_id), ip_addresses=[f"{address}:{PORT}"]))
        self.topic.joined(60)

    def progress(self) -> dict[str, Any]:
        return {"is_working": self.is_working, "failure": self.failure, "events": self.events.copy()}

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

    def _count(self, events: Iterable[object]) -> None:
        for event in events:
            self.events[type(event).__name__] += event.count if isinstance(event, self.dtt.Missed) else 1

    def _begin_together(self, call: Callable[[int], object], count: int) -> None:
        def job() -> None:
            with ThreadPoolExecutor(count) as pool:
                list(pool.map(call, range(count)))

        self._begin(job)

    def _begin(self, job: Callable[[], None]) -> None:
        def work() -> None:
            try:
                job()
            except Exception as error:
                self.failure = type(error).__name__
            self.is_working = False

        self.is_working = True
        spawn(work)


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
