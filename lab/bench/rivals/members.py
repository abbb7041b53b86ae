"""A member of each system, as a process that answers lines of JSON. usage: members.py SYSTEM"""

from __future__ import annotations

import ctypes
import importlib
import json
import os
import queue
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable, Iterable
from ctypes import c_size_t, c_uint64, c_void_p
from functools import partial
from typing import Any

#: The kind of a message (D for data, R for a request, A for its answer), and when it was sent.
HEAD = struct.Struct("<cQ")
NET = "10.77.0."
PATIENCE = 170


def spawn(function: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


def message(kind: bytes, size: int) -> bytes:
    return HEAD.pack(kind, time.time_ns()).ljust(size, b".")


def offline_options(address: str) -> str:
    """dtt's options for a node that uses only this address and the DHT of the first host."""
    no_services = "relays=disabled,address_lookups=disabled,port_mapping=false"
    return f"{no_services},bind_addresses={address}:0,dht.bootstrap={NET}1:6881,dht.port=0"


class Member:
    """The commands. A subclass has ``start``, which returns what later members need to join, ``publish`` and ``ask``."""

    publish: Callable[[bytes], object]
    ask: Callable[[bytes], object]

    def __init__(self) -> None:
        self.heard: list[tuple[int, int]] = []

    def hear(self, data: bytes) -> None:
        self.heard.append((HEAD.unpack_from(data)[1], time.time_ns()))

    def send(self, size: int, count: int, gap: float = 0) -> None:
        began = time.time()
        for number in range(count):
            if gap:
                time.sleep(max(0, began + number * gap - time.time()))
            self.publish(message(b"D", size))

    def request(self, size: int) -> float:
        data, began = message(b"R", size), time.perf_counter()
        self.ask(data)
        return time.perf_counter() - began

    def count(self) -> int:
        return len(self.heard)

    def take(self) -> list[tuple[int, int]]:
        heard, self.heard = self.heard, []
        return heard


class Mallinfo(ctypes.Structure):
    """glibc's ``struct mallinfo2``."""

    _fields_ = (
        ("before", c_size_t * 4),
        ("mapped", c_size_t),
        ("fast", c_size_t * 2),
        ("used", c_size_t),
        ("after", c_size_t * 2),
    )


class Dtt(Member):
    """The library in $LIBDTT."""

    RECEIVED, NEIGHBOR_UP = 1, 2
    LOG_DEBUG = 4

    def __init__(self, options: str = "") -> None:
        super().__init__()
        self.options, self.lib = options, ctypes.CDLL(os.environ["LIBDTT"])
        self.lib.dtt_event_data.restype = self.lib.dtt_event_peer.restype = c_void_p
        self.neighbor = b""

    def node(self, address: str, options: str = "", key: bytes = b"") -> c_void_p:
        config = self.make("dtt_config_new")
        for text in offline_options(address), self.options, options:
            self.call("dtt_config_set_all", config, text.encode())
        if key:
            self.call("dtt_config_set_secret_key", config, key, c_size_t(32))
        return self.make("dtt_node_spawn", config)

    def start(self, address: str, others: list[str], options: str = "") -> str:
        self.address, self.first = address, (node := self.node(address, options))
        if others:
            self.topic = self.make("dtt_node_join_ticket", node, others[0].encode(), None)
            self.call("dtt_topic_wait_joined", self.topic, c_uint64(30_000))
        else:
            self.topic = self.make("dtt_node_join", node, b"speed", c_size_t(5), os.urandom(8), c_size_t(8), None)
        self.callback = ctypes.CFUNCTYPE(None, c_void_p, c_void_p)(self.answer)
        self.call("dtt_topic_on_request", self.topic, self.callback, None, None)
        if "log.path" in options:
            spawn(self.read, self.make("dtt_topic_subscribe_after", self.topic, c_uint64(0)))
        else:
            spawn(self.read, self.make("dtt_topic_subscribe", self.topic))
        return ctypes.string_at(self.make("dtt_topic_ticket", self.topic, True)).decode()

    def join_again(self, node: c_void_p) -> c_void_p:
        """The topic of this member on another node, which finds it through the DHT."""
        ticket = self.make("dtt_topic_ticket", self.topic, False)
        return self.make("dtt_node_join_ticket", node, ticket, None)

    def crowd(self, count: int, options: str = "") -> None:
        """More members in this process. Their packets to each other cross the loopback device."""
        for _ in range(count):
            self.join_again(self.node(self.address, options))
            time.sleep(0.5)

    def job(self) -> None:
        """What ``dtt pub`` does."""
        topic = self.join_again(node := self.node(self.address, "delivery.publish_only=true"))
        self.call("dtt_topic_wait_joined", topic, limit := c_uint64(30_000))
        data, author, session, number = message(b"D", 16), ctypes.create_string_buffer(32), c_uint64(), c_uint64()
        self.call("dtt_topic_post", topic, data, c_size_t(16), author, ctypes.byref(session), ctypes.byref(number))
        self.call("dtt_topic_confirm", topic, author, c_size_t(32), session, number, c_size_t(0), limit)
        self.call("dtt_node_close", node)

    def keyed_nodes(self, address: str, count: int, options: str) -> list[str]:
        """Starts nodes with lasting keys, and returns their ids. Each has its number for ``{}`` in the options."""
        self.nodes = [self.node(address, options.format(number), os.urandom(32)) for number in range(count)]
        ids = [ctypes.create_string_buffer(32) for _ in self.nodes]
        for node, place in zip(self.nodes, ids, strict=True):
            self.call("dtt_node_id", node, place)
        return [place.raw.hex() for place in ids]

    def found(self, ids: list[str]) -> str:
        """A topic that the first of these owns and the others write to, or an ordinary one. Returns its ticket."""
        keys = bytes.fromhex("".join(ids))
        ticket = self.make("dtt_ticket_managed", keys, c_size_t(32)) if ids else self.make("dtt_ticket_create", None)
        self.topic = self.make("dtt_node_join_ticket", self.nodes[0], ticket, None)
        if ids:
            self.call("dtt_topic_grant", self.topic, keys[32:], c_size_t(len(ids) - 1), 1)
        return ctypes.string_at(self.make("dtt_topic_ticket", self.topic, True)).decode()

    def join_all(self, ticket: str) -> str:
        """Joins with the nodes of :meth:`keyed_nodes`. Returns a ticket with the last one's address."""
        self.topics = []
        for node in self.nodes:
            self.topic = self.make("dtt_node_join_ticket", node, ticket.encode(), None)
            self.call("dtt_topic_wait_joined", self.topic, c_uint64(30_000))
            self.topics.append(self.topic)
        spawn(self.read, self.make("dtt_topic_subscribe", self.topic))
        return ctypes.string_at(self.make("dtt_topic_ticket", self.topic, True)).decode()

    def remove(self, key: str) -> None:
        self.call("dtt_topic_remove", self.topic, bytes.fromhex(key), c_size_t(32))

    def wait_for_access(self, after: int) -> None:
        for topic in self.topics:
            self.call("dtt_topic_wait_access", topic, c_uint64(after), c_uint64(30_000))

    def join_by_name(self, count: int) -> None:
        for number in range(count):
            self.make("dtt_node_join", self.first, b"%4d" % number, c_size_t(4), b"secret", c_size_t(6), None)

    def begin_logging(self) -> None:
        self.lines: list[bytes] = []
        signature = ctypes.CFUNCTYPE(None, c_void_p, ctypes.c_int32, ctypes.c_char_p, ctypes.c_char_p)
        self.logger = signature(lambda _userdata, _level, _target, line: self.lines.append(line))
        self.call("dtt_log_set_callback", self.LOG_DEBUG, self.logger, None, None)

    def close(self) -> None:
        self.call("dtt_node_close", self.first)

    def count_lines(self, text: str) -> int:
        return sum(text.encode() in line for line in self.lines)

    def allocated_mib(self) -> float:
        mallinfo = ctypes.CDLL(None).mallinfo2
        mallinfo.restype = Mallinfo
        heap = mallinfo()
        return float(heap.mapped + heap.used) / 2**20

    def call(self, name: str, *arguments: object) -> None:
        if status := getattr(self.lib, name)(*arguments, None):
            raise RuntimeError(f"{name}: status {status}")

    def make(self, name: str, *arguments: object) -> c_void_p:
        self.call(name, *arguments, ctypes.byref(made := c_void_p()))
        return made

    def read(self, events: c_void_p) -> None:
        """Until the topic closes, as that of a removed member does."""
        size, forever, event = c_size_t(), c_uint64(-1), c_void_p()
        while not self.lib.dtt_events_recv(events, forever, ctypes.byref(event), None):
            kind = self.lib.dtt_event_kind(event)
            if kind == self.RECEIVED:
                self.hear(ctypes.string_at(self.lib.dtt_event_data(event, ctypes.byref(size)), size.value))
            elif kind == self.NEIGHBOR_UP:
                self.neighbor = ctypes.string_at(self.lib.dtt_event_peer(event), 32)
            self.lib.dtt_event_free(event)

    def publish(self, data: bytes) -> None:
        self.call("dtt_topic_broadcast", self.topic, data, c_size_t(len(data)))

    def ask(self, data: bytes) -> None:
        limit = c_uint64(1000 * PATIENCE)
        self.make("dtt_topic_request", self.topic, self.neighbor, c_size_t(32), data, c_size_t(len(data)), limit)

    def answer(self, _: int | None, request: int) -> None:
        self.call("dtt_request_answer", c_void_p(request), b"", c_size_t(0))


class Zenoh(Member):
    """Peers over QUIC, with the certificate in the working folder."""

    def start(self, address: str, others: list[str], options: str = "") -> str:
        zenoh, listen = importlib.import_module("zenoh"), f"quic/{address}:7000"
        tls = {
            "root_ca_certificate": "cert.pem",
            "listen_certificate": "cert.pem",
            "listen_private_key": "key.pem",
            "verify_name_on_connect": False,
        }
        patient = {"queue": {"congestion_control": {"block": {"wait_before_close": PATIENCE * 10**6}}}}
        config = {
            "mode": "peer",
            "listen": {"endpoints": [listen]},
            "connect": {"endpoints": others},
            "scouting": {"multicast": {"enabled": False}, "gossip": {"enabled": False}},
            "transport": {"shared_memory": {"enabled": False}, "link": {"tls": tls, "tx": patient}},
        }
        self.session = zenoh.open(zenoh.Config.from_json5(json.dumps(config)))
        self.how = {"congestion_control": zenoh.CongestionControl.BLOCK, "allowed_destination": zenoh.Locality.REMOTE}
        self.publish = self.session.declare_publisher("speed", **self.how).put
        self.queryable = self.session.declare_queryable("ask", lambda query: query.reply("ask", b""))
        spawn(self.read, self.session.declare_subscriber("speed"))
        return listen

    def read(self, samples: Iterable[Any]) -> None:
        for sample in samples:
            self.hear(sample.payload.to_bytes())

    def ask(self, data: bytes) -> None:
        if not self.session.get("ask", payload=data, timeout=PATIENCE, **self.how).recv().ok:
            raise RuntimeError("the request has failed")


class Tcp(Member):
    """A connection to each other member."""

    def __init__(self, congestion: bytes) -> None:
        super().__init__()
        self.congestion = congestion
        self.links: list[socket.socket] = []
        self.answers: queue.SimpleQueue[None] = queue.SimpleQueue()

    def start(self, address: str, others: list[str], options: str = "", port: int = 7000) -> str:
        server = self.open()
        server.bind((address, port))
        server.listen()
        spawn(self.accept, server)
        for other in others:
            spawn(self.connect, other, port)
        while len(self.links) < len(others):
            time.sleep(0.01)
        return address

    def open(self) -> socket.socket:
        made = socket.socket()
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, self.congestion)
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return made

    def accept(self, server: socket.socket) -> None:
        while True:
            spawn(self.read, server.accept()[0])

    def connect(self, other: str, port: int) -> None:
        (link := self.open()).connect((other, port))
        self.read(link)

    def read(self, link: socket.socket) -> None:
        self.links.append(link)
        stream = link.makefile("rb", 1 << 16)
        while size := stream.read(4):
            data = stream.read(int.from_bytes(size, "little"))
            if data.startswith(b"D"):
                self.hear(data)
            elif data.startswith(b"R"):
                self.publish(b"A")
            else:
                self.answers.put(None)

    def publish(self, data: bytes) -> None:
        for link in self.links:
            link.sendall(len(data).to_bytes(4, "little") + data)

    def ask(self, data: bytes) -> None:
        self.publish(data)
        self.answers.get()


MEMBERS: dict[str, Callable[[], Member]] = {
    "dht": partial(Dtt, "dht.bootstrap=none,dht.server_mode=true,dht.port=6881"),
    "dht-node": partial(Dtt, "dht.server_mode=true,dht.port=6881"),
    "dtt": Dtt,
    "dtt-bbr": partial(Dtt, "bbr=true"),
    "zenoh": Zenoh,
    "tcp": partial(Tcp, b"cubic"),
    "tcp-bbr": partial(Tcp, b"bbr"),
}

if __name__ == "__main__":
    member = MEMBERS[sys.argv[1]]()
    for line in sys.stdin:
        command = json.loads(line)
        print(json.dumps(getattr(member, command.pop("do"))(**command)), flush=True)
