"""A client of each system that retains values, as a process that answers lines of JSON. usage: value_members.py SYSTEM"""

from __future__ import annotations

import asyncio
import importlib
import json
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Protocol

from members import PATIENCE, spawn


def writes(keys: int, count: int, size: int) -> Iterator[tuple[str, bytes]]:
    for number in range(count):
        yield f"house/sensor{number % keys}", str(number).encode().ljust(size, b".")


class Client(Protocol):
    def start(self, address: str, contact: str, log: str | None) -> str:
        """Returns what later clients need to join."""

    def write(self, keys: int, count: int, size: int) -> None: ...

    def read(self, keys: int) -> int:
        """Gets the newest value of each key. Returns how many have come."""


class Dtt:
    def start(self, address: str, contact: str, log: str | None) -> str:
        dtt, blocking = importlib.import_module("dtt"), importlib.import_module("dtt.blocking")
        options = f"relays=disabled,address_lookups=disabled,port_mapping=false,bind_addresses={address}:0"
        # The members meet by a ticket, and the DHT stays on loopback.
        self.testnet = dtt.Testnet(2).__enter__()
        self.node = blocking.Node(self.testnet.node_config().with_options(options))
        self.began = time.perf_counter()
        self.topic = self.node.join(dtt.Ticket(contact) if contact else dtt.Ticket.create(), log=log)
        self.delays: dict[str, list[float]] = {"change": [], "message": []}
        return str(self.topic.ticket(addresses=True))

    def write(self, keys: int, count: int, size: int) -> None:
        for key, content in writes(keys, count, size):
            self.topic.set(key, content)

    def read(self, keys: int) -> int:
        return len(self.topic.values("#", timeout=PATIENCE))

    def seconds_since_join(self) -> float:
        return time.perf_counter() - self.began

    def listen(self) -> None:
        def note(kind: str, items: Iterator[Any]) -> None:
            for item in items:
                if content := getattr(item, "content", None):
                    self.delays[kind].append((time.time_ns() - int(content)) / 1e6)

        spawn(note, "change", self.topic.watch("time"))
        spawn(note, "message", self.topic.events())

    def send_times(self, count: int) -> None:
        for _ in range(count):
            for send in (self.topic.broadcast, lambda content: self.topic.set("time", content)):
                send(str(time.time_ns()).encode())
                time.sleep(0.2)

    def take_delays(self) -> dict[str, list[float]]:
        return self.delays

    def close(self) -> None:
        self.node.close()


class Nats:
    """A bucket of JetStream's key-value store."""

    def start(self, address: str, contact: str, log: str | None) -> str:
        self.run = asyncio.new_event_loop().run_until_complete
        stream = self.run(importlib.import_module("nats").connect(contact or address)).jetstream()
        self.bucket = self.run(stream.key_value("house") if contact else stream.create_key_value(bucket="house"))
        return address

    def write(self, keys: int, count: int, size: int) -> None:
        for key, content in writes(keys, count, size):
            self.run(self.bucket.put(key, content))

    def read(self, keys: int) -> int:
        watcher, count = self.run(self.bucket.watchall()), 0
        while self.run(watcher.updates(PATIENCE)) is not None:
            count += 1
        return count


class Mqtt:
    """Retained messages."""

    def start(self, address: str, contact: str, log: str | None) -> str:
        mqtt = importlib.import_module("paho.mqtt.client")
        self.client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
        self.client.connect(contact or address)
        self.client.loop_start()
        return address

    def write(self, keys: int, count: int, size: int) -> None:
        for key, content in writes(keys, count, size):
            self.client.publish(key, content, qos=1, retain=True).wait_for_publish()

    def read(self, keys: int) -> int:
        # MQTT does not say when the retained messages end, so the reader has to know their number.
        arrived = threading.Semaphore(0)
        self.client.on_message = lambda *_: arrived.release()
        self.client.subscribe("#")
        return sum(arrived.acquire(timeout=5) for _ in range(keys))


CLIENTS: dict[str, Callable[[], Client]] = {"dtt": Dtt, "NATS": Nats, "mosquitto": Mqtt}

if __name__ == "__main__":
    client = CLIENTS[sys.argv[1]]()
    for line in sys.stdin:
        command = json.loads(line)
        print(json.dumps(getattr(client, command.pop("do"))(**command)), flush=True)
