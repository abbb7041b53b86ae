"""A keeper or many devices, as a process that answers lines of JSON. usage: fleet_members.py SYSTEM"""

from __future__ import annotations

import asyncio
import importlib
import json
import os
import resource
import ssl
import statistics
import sys
import time
from typing import Any, Protocol

from members import NET

#: Seconds that a job or a confirmation may take.
LIMIT = 30
PAYLOAD = 100


class Device(Protocol):
    async def start(self, contact: str, options: str) -> None: ...

    async def publish(self) -> None:
        """Returns when the message is confirmed."""

    async def write(self, key: str) -> None:
        """The same for a retained value."""

    async def finish(self) -> None:
        """Publishes once, waits until that is safe, and disconnects."""


def node_config(address: str, options: str) -> Any:
    offline = f"relays=disabled,address_lookups=disabled,port_mapping=false,bind_addresses={address}:0"
    config = importlib.import_module("dtt").NodeConfig().with_options(f"{offline},dht.bootstrap={NET}3:6881,dht.port=0")
    return config.with_options(options) if options else config


class Dtt:
    async def start(self, contact: str, options: str) -> None:
        dtt = importlib.import_module("dtt")
        self.node = await dtt.Node(node_config(f"{NET}2", options)).__aenter__()
        self.topic = await self.node.join(dtt.Ticket(contact))

    async def publish(self) -> None:
        await self.topic.confirm(await self.topic.broadcast(os.urandom(PAYLOAD)), stores=1, timeout=LIMIT)

    async def write(self, key: str) -> None:
        await self.topic.set(key, os.urandom(PAYLOAD), stores=1, timeout=LIMIT)

    async def finish(self) -> None:
        await self.topic.broadcast(os.urandom(PAYLOAD))
        is_synced = await self.node.sync(LIMIT)
        await self.node.close()
        if not is_synced:
            raise TimeoutError


def tls_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations("cert.pem")
    context.check_hostname = False
    return context


class JetStream:
    async def start(self, contact: str, _: str) -> None:
        self.client = await importlib.import_module("nats").connect(f"tls://{contact}:4222", tls=tls_context())
        self.stream = self.client.jetstream(timeout=LIMIT)
        await self.stream.add_stream(name="fleet", subjects=["readings.>"])

    async def publish(self) -> None:
        await self.write("all")

    async def write(self, key: str) -> None:
        await self.stream.publish(f"readings.{key}", os.urandom(PAYLOAD))

    async def finish(self) -> None:
        await self.publish()
        await self.client.close()


class Mqtt:
    async def start(self, contact: str, _: str) -> None:
        mqtt = importlib.import_module("paho.mqtt.client")
        self.client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
        self.client.tls_set_context(tls_context())
        await asyncio.to_thread(self.client.connect, contact, 8883)
        self.client.loop_start()

    async def send(self, topic: str, retain: bool) -> None:
        sent = self.client.publish(topic, os.urandom(PAYLOAD), qos=1, retain=retain)
        await asyncio.to_thread(sent.wait_for_publish, LIMIT)
        if not sent.is_published():
            raise TimeoutError

    async def publish(self) -> None:
        await self.send("readings", False)

    async def write(self, key: str) -> None:
        await self.send(key, True)

    async def finish(self) -> None:
        await self.publish()
        self.client.disconnect()


class Commands:
    def __init__(self, kind: type[Device]) -> None:
        self.kind = kind
        self.devices: list[Device] = []

    async def serve_dht(self) -> None:
        dtt = importlib.import_module("dtt")
        config = node_config(f"{NET}3", "dht.bootstrap=none,dht.server_mode=true,dht.port=6881")
        self.node = await dtt.Node(config).__aenter__()
        self.topic = await self.node.join(dtt.Ticket.create())

    async def keep(self, log: str) -> str:
        dtt = importlib.import_module("dtt")
        self.node = await dtt.Node(node_config(f"{NET}1", "")).__aenter__()
        self.topic = await self.node.join(dtt.Ticket.create(), log=log)
        return str(self.topic.ticket(addresses=True))

    async def start(self, count: int, contact: str, options: str) -> None:
        self.devices = [self.kind() for _ in range(count)]
        await asyncio.gather(*(device.start(contact, options) for device in self.devices))

    async def add(self, count: int, contact: str, options: str) -> None:
        """Starts further devices, ten at a time. Each has one message confirmed."""
        starting = asyncio.Semaphore(10)

        async def start(device: Device) -> None:
            async with starting:
                await device.start(contact, options)
                await device.publish()
            self.devices.append(device)

        await asyncio.gather(*(start(self.kind()) for _ in range(count)))

    async def time_readings(self, count: int, seconds: float) -> float:
        """The median of the milliseconds until a message is confirmed. The devices take turns."""

        async def reading(number: int) -> float:
            await asyncio.sleep(seconds * number / count)
            began = time.monotonic()
            await self.devices[number % len(self.devices)].publish()
            return (time.monotonic() - began) * 1e3

        return statistics.median(await asyncio.gather(*map(reading, range(count))))

    async def publish_in_loops(self, count: int, seconds: float) -> float:
        """The confirmed messages a second of so many devices, each of which waits for one message at a time."""
        began = time.monotonic()

        async def loop(device: Device) -> int:
            confirmed = 0
            while time.monotonic() < began + seconds:
                await device.publish()
                confirmed += 1
            return confirmed

        return sum(await asyncio.gather(*map(loop, self.devices[:count]))) / (time.monotonic() - began)

    async def run_jobs(self, count: int, contact: str, options: str) -> int:
        """Returns how many have succeeded."""

        async def job(device: Device) -> None:
            await device.start(contact, options)
            await device.finish()

        results = await asyncio.gather(*(job(self.kind()) for _ in range(count)), return_exceptions=True)
        for result in results:
            if isinstance(result, BaseException) and not isinstance(result, TimeoutError):
                raise result
        return results.count(None)

    async def report(self, seconds: float, as_values: bool) -> None:
        """Each device has one reading confirmed, evenly spread over this time."""

        async def reading(number: int, device: Device) -> None:
            await asyncio.sleep(seconds * number / len(self.devices))
            await (device.write(f"sensor/{number}") if as_values else device.publish())

        await asyncio.gather(asyncio.sleep(seconds), *(reading(*each) for each in enumerate(self.devices)))

    async def settle(self, count: int, contact: str, quiet: float, limit: float) -> tuple[float, int]:
        """The seconds until the last loss of a neighbor before a quiet time, or the limit. Also the number of those losses."""
        dtt = importlib.import_module("dtt")
        members = [Dtt() for _ in range(count)]
        began = time.monotonic()
        await asyncio.gather(*(member.start(contact, "") for member in members))
        queues = [member.topic.events() for member in members]
        changed_at, lost = time.monotonic(), 0
        while time.monotonic() < min(changed_at + quiet, began + limit):
            await asyncio.sleep(1)
            new = sum(isinstance(event, dtt.NeighborDown) for queue in queues for event in iter(queue.get_nowait, None))
            lost += new
            if new or not all(member.topic.neighbors for member in members):
                changed_at = time.monotonic()
        return changed_at - began, lost


async def main() -> None:
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    kinds: dict[str, type[Device]] = {"dtt": Dtt, "mosquitto": Mqtt, "nats": JetStream}
    commands = Commands(kinds[sys.argv[1]])
    while line := await asyncio.to_thread(sys.stdin.readline):
        command = json.loads(line)
        print(json.dumps(await getattr(commands, command.pop("do"))(**command)), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
