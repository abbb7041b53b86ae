"""A keeper or many devices, as a process that answers lines of JSON. usage: fleet_members.py SYSTEM"""

from __future__ import annotations

import asyncio
import importlib
import json
import logging
import resource
import statistics
import sys
import time

from fleet_devices import Client, Device, Dtt, JetStream, Mqtt, node_config
from fleet_jobs import JOBS, Clients
from members import NET

CLIENTS: dict[str, type[Client]] = {"dtt": Dtt, "nats": JetStream}
DEVICES: dict[str, type[Device]] = {**CLIENTS, "mosquitto": Mqtt}


class Commands:
    def __init__(self, system: str) -> None:
        self.system = system
        self.kind = DEVICES[system]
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

    async def create_streams(self, contact: str) -> None:
        client = JetStream()
        await client.connect(contact)
        await client.create_streams()
        await client.close()

    async def prepare_job(self, name: str, contact: str) -> None:
        self.job = JOBS[name]
        self.clients = Clients(CLIENTS[self.system], contact)
        self.step = await self.job.prepare(self.clients)

    async def time_job(self) -> float:
        """The milliseconds of all steps, without the pauses."""
        seconds = 0.0
        for _ in range(self.job.steps):
            began = time.monotonic()
            await self.step()
            seconds += time.monotonic() - began
            await asyncio.sleep(self.job.pause)
        return seconds * 1e3

    async def end_job(self) -> None:
        await self.clients.close()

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
    # nats-py makes asyncio warn whenever a TLS connection closes.
    logging.getLogger("asyncio").setLevel(logging.ERROR)

    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    commands = Commands(sys.argv[1])
    while line := await asyncio.to_thread(sys.stdin.readline):
        command = json.loads(line)
        print(json.dumps(await getattr(commands, command.pop("do"))(**command)), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
