"""The members of one build, which PYTHONPATH selects. It uses only calls that 0.1.8 has.

Starting Python and importing dtt costs more than most members do afterward. So this program imports dtt once, and forks a
member for each connection. A member answers each line of JSON with one line. The program ends when its input ends.

usage: member.py SOCKET
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import logging
import os
import resource
import select
import socketserver
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import dtt
from dtt import blocking

CLONE_NEWNET = 0x40000000


def label_of(content: bytes) -> str:
    """A message is a label, padded with spaces."""
    return content.rstrip().decode()


def versions_of(values: dict[str, dtt.Value]) -> dict[str, int]:
    return {key: int(value.content or b"0") for key, value in values.items()}


class BackgroundReader(threading.Thread):
    """A subscriber that reads on while its program makes other calls."""

    def __init__(self, events: dtt.Events) -> None:
        super().__init__(daemon=True)
        self.events = events
        self.pause = 0.0
        self.labels: list[str] = []
        self.missed = 0
        self.has_lagged = False
        self.history_ended = threading.Event()

    def run(self) -> None:
        for event in self.events:
            if isinstance(event, dtt.Received):
                self.labels.append(label_of(event.content))
                time.sleep(self.pause)
            elif isinstance(event, dtt.Missed):
                self.missed += event.count
            elif isinstance(event, dtt.Lagged):
                self.has_lagged = True
            elif isinstance(event, dtt.HistoryEnd):
                self.history_ended.set()
        self.history_ended.set()


class Program:
    """Each method is a command."""

    node: blocking.Node
    topic: blocking.Topic
    events: dtt.Events
    reader: BackgroundReader
    last_message: dtt.MessageId

    def __init__(self) -> None:
        self.cursor: int | None = None
        self.stored_labels: list[str] = []

    def enter(self, namespace: str) -> int:
        """Moves this process to its host, and returns the process id."""
        with open(f"/run/netns/{namespace}") as file:
            if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), f"cannot enter {namespace}")
        return os.getpid()

    def create_ticket(self) -> str:
        return str(dtt.Ticket.create())

    def start_node(self, options: str, key: str | None) -> dict[str, Any]:
        secret_key = dtt.SecretKey(bytes.fromhex(key)) if key else None
        config = dtt.NodeConfig(secret_key=secret_key).with_options(options)
        # The stories time `close`, and close authors that are alone. Before 0.2.0, closing waits for no acknowledgment.
        if hasattr(config.topics.delivery, "confirm_on_close"):
            config = config.with_options("delivery.confirm_on_close=false")
        self.node = blocking.Node(config).start()
        return {"node_id": str(self.node.id), "addresses": list(self.node.address.ip_addresses)}

    def join(self, ticket: str, role: str, timeout: float) -> None:
        self.topic = self.node.join(dtt.Ticket(ticket))
        self.cursor = None
        self.stored_labels = []
        if role == "server":
            self.topic.on_request(lambda request: request.content.rstrip())
            # Since 0.2.0, a full member without a log confirms only if its program subscribes.
            options = self.node.config.topics
            if not options.log.path and not options.delivery.publish_only:
                self.topic.events().close()
        elif role == "reader":
            self.events = self.topic.events(timeout)
        elif role == "phone":
            self.reader = BackgroundReader(self.topic.events())

    def pause(self) -> None:
        self.node.pause()

    def suspend(self) -> None:
        self.node.suspend()

    def resume(self) -> None:
        self.node.resume()

    def close(self) -> None:
        self.node.close()

    def invite(self) -> str:
        return str(self.topic.ticket(addresses=True))

    def join_peers(self, node_id: str, addresses: list[str]) -> None:
        self.topic.join_peers(dtt.NodeAddr(dtt.NodeId(node_id), ip_addresses=addresses))

    def joined(self, timeout: float) -> None:
        self.topic.joined(timeout)

    def publish(self, labels: list[str], size: int) -> None:
        for label in labels:
            self.last_message = self.topic.post(label.ljust(size).encode())

    def confirm(self, timeout: float) -> None:
        self.topic.confirm(self.last_message, timeout=timeout)

    def sync(self, timeout: float) -> str:
        return self.node.sync_report(timeout).outcome

    def set(self, key: str, version: int, size: int, stores: int | None, timeout: float) -> None:
        self.topic.set(key, str(version).ljust(size), stores=stores, timeout=timeout)

    def values(self, keys: str, timeout: float) -> dict[str, int]:
        return versions_of(self.topic.values(keys, timeout=timeout))

    def local_values(self) -> dict[str, int]:
        return versions_of(self.topic.values(wait=False))

    def request(self, node_id: str, timeout: float) -> None:
        self.topic.request(dtt.NodeId(node_id), b"ping", timeout)

    def request_together(self, node_id: str, count: int, size: int, timeout: float) -> list[str]:
        """Sends the requests at once, and returns the names of their errors."""
        member, content = dtt.NodeId(node_id), b"ping".ljust(size)
        with ThreadPoolExecutor(count) as pool:
            requests = [pool.submit(self.topic.request, member, content, timeout) for _ in range(count)]
        return [type(request.exception()).__name__ for request in requests if request.exception()]

    def subscribe(self) -> None:
        """Gives a server the background reader that a phone has from the start."""
        self.reader = BackgroundReader(self.topic.events())
        self.reader.start()

    def read_so_far(self) -> tuple[int, int]:
        """How many messages the background reader has received, and how many it was told to have missed."""
        return len(set(self.reader.labels)), self.reader.missed

    def read(self, pause: float) -> list[str]:
        """The subscriber's messages, up to the end of the history or of a closed topic's queue."""
        labels = []
        for event in self.events:
            if isinstance(event, dtt.HistoryEnd):
                break
            if isinstance(event, dtt.Received):
                labels.append(label_of(event.content))
                time.sleep(pause)
        return labels

    def read_in_background(self, pause: float) -> None:
        """Starts the reader, or changes its pace."""
        self.reader.pause = pause
        if self.reader.ident is None:
            self.reader.start()

    def finish_reading(self, timeout: float) -> tuple[list[str], int, bool] | None:
        """The messages, how many were missed, and whether `Lagged` came. None means that the history has not ended."""
        if not self.reader.history_ended.wait(timeout):
            return None
        return self.reader.labels, self.reader.missed, self.reader.has_lagged

    def stored(self) -> list[str]:
        """The messages that the log has had in this run. Each call reads only the new ones."""
        for event in self.topic.stored_after(self.cursor):
            if isinstance(event, dtt.Received):
                self.stored_labels.append(label_of(event.content))
                self.cursor = event.cursor
        return self.stored_labels

    def backup(self, path: str) -> None:
        self.topic.backup(path)

    def fill_disk(self) -> None:
        """Makes every write fail. On a small file system, megabytes of messages would first have to fill the log's free pages."""
        resource.setrlimit(resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))

    def free_disk(self) -> None:
        resource.setrlimit(resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        # An interrupted campaign takes no more answers.
        with contextlib.suppress(ConnectionError):
            self.answer_commands()

    def answer_commands(self) -> None:
        program = Program()
        for line in self.rfile:
            command, arguments = json.loads(line)
            try:
                answer = {"result": getattr(program, command)(**arguments)}
            except dtt.DttError as error:
                answer = {"error": type(error).__name__, "reason": str(error)}
            except Exception as error:
                answer = {"bug": repr(error)}
            self.wfile.write(json.dumps(answer).encode() + b"\n")


class Server(socketserver.ForkingMixIn, socketserver.UnixStreamServer):
    max_children = request_queue_size = 4096


def main() -> None:
    # The stories provoke warnings, which would bury the campaign's report.
    logging.disable()
    with Server(sys.argv[1], Handler) as server:
        print("ready", flush=True)
        while sys.stdin.fileno() not in select.select([server.fileno(), sys.stdin.fileno()], [], [])[0]:
            server.handle_request()
            server.collect_children()


if __name__ == "__main__":
    main()
