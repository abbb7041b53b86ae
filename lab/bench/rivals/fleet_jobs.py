"""A broker's everyday jobs. Each function prepares one job, and returns the step that is measured."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial

from fleet_devices import Client

Step = Callable[[], Awaitable[object]]

FLEET = 100
BULK = 10_000
TAIL = 10
KEY = "setting"
#: Seconds for the traffic of a fleet's joins to end.
SETTLING = 10


class Clients:
    """Those that stay connected until their job ends."""

    def __init__(self, kind: type[Client], contact: str) -> None:
        self.kind = kind
        self.contact = contact
        self.connected: list[Client] = []

    async def add(self) -> Client:
        client = self.kind()
        await client.connect(self.contact)
        self.connected.append(client)
        return client

    async def add_publisher(self) -> Client:
        """A client's first message begins its session, which is not to be measured."""
        client = await self.add()
        await client.publish()
        return client

    async def close(self) -> None:
        await asyncio.gather(*(client.close() for client in self.connected))


async def confirm(clients: Clients) -> Step:
    sensor = await clients.add_publisher()
    return sensor.publish


async def put(clients: Clients) -> Step:
    writer = await clients.add()
    await writer.write(KEY)
    return partial(writer.write, KEY)


async def request(clients: Clients) -> Step:
    caller = await clients.add()
    responder = await clients.add()
    address = await responder.answer_requests()
    await caller.request(address)
    return partial(caller.request, address)


async def bulk(clients: Clients) -> Step:
    author = await clients.add_publisher()
    return partial(author.publish_many, BULK)


async def replay(count: int, clients: Clients) -> Step:
    author = await clients.add()
    await author.publish_many(count)

    async def step() -> None:
        reader = clients.kind()
        await reader.replay(clients.contact, count)
        await reader.close()

    return step


async def report(clients: Clients) -> Step:
    async def step() -> None:
        sensor = clients.kind()
        await sensor.connect(clients.contact)
        await sensor.publish()
        await sensor.close()

    return step


async def fan_in(clients: Clients) -> Step:
    sensors = itertools.cycle([await clients.add_publisher() for _ in range(FLEET)])
    dashboard = await clients.add()
    receive = await dashboard.subscribe()

    await asyncio.sleep(SETTLING)
    return lambda: asyncio.gather(next(sensors).publish(), receive())


async def setting(clients: Clients) -> Step:
    write = await put(clients)
    devices = [await clients.add() for _ in range(FLEET)]
    watches = [await device.watch(KEY) for device in devices]

    await asyncio.sleep(SETTLING)
    return lambda: asyncio.gather(write(), *(receive() for receive in watches))


async def fan_out(clients: Clients) -> Step:
    author = await clients.add_publisher()
    devices = [await clients.add() for _ in range(FLEET)]
    subscriptions = [await device.subscribe() for device in devices]

    await asyncio.sleep(SETTLING)
    return lambda: asyncio.gather(author.publish(), *(receive() for receive in subscriptions))


@dataclass(frozen=True)
class Job:
    description: str
    prepare: Callable[[Clients], Awaitable[Step]]
    steps: int = 1
    #: The messages or devices by which the cost of a step is divided.
    units: int = 1
    #: Seconds after each step.
    pause: float = 0


JOBS = {
    "confirm": Job("a confirmed message, in a loop", confirm, steps=1000),
    "rare": Job("a confirmed message, 3 a second", confirm, steps=20, pause=0.33),
    "put": Job("a confirmed value, in a loop", put, steps=1000),
    "request": Job("to another device, in a loop", request, steps=1000),
    "bulk": Job(f"publish {BULK:,} and confirm, for each", bulk, units=BULK),
    "replay": Job(f"a new reader reads {BULK:,}, for each", partial(replay, BULK), units=BULK),
    "tail": Job(f"connect, read the last {TAIL}, close", partial(replay, TAIL), steps=5),
    "report": Job("connect, publish, confirm, close", report, steps=10),
    "fan-in": Job(f"{FLEET} devices to a dashboard, 20 a second", fan_in, steps=200, pause=0.05),
    "setting": Job(f"a value to {FLEET} devices, for each", setting, steps=10, units=FLEET, pause=0.5),
    "fan-out": Job(f"a message to {FLEET} devices, for each", fan_out, steps=10, units=FLEET, pause=0.5),
}
