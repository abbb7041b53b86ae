"""A device of each system that fleet.py measures."""

from __future__ import annotations

import asyncio
import functools
import importlib
import os
import ssl
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from members import NET

#: Seconds that a job or a confirmation may take.
LIMIT = 30
PAYLOAD = 100
LEAF = "delivery.publish_only=true"

#: Waits for the next message, or for the next change of a value.
Receive = Callable[[], Awaitable[object]]


class Device(Protocol):
    async def start(self, contact: str, options: str) -> None: ...

    async def publish(self) -> None:
        """Returns when the message is confirmed."""

    async def write(self, key: str) -> None:
        """The same for a retained value."""

    async def finish(self) -> None:
        """Publishes once, waits until that is safe, and disconnects."""


class Client(Device, Protocol):
    """A device that can do all everyday jobs."""

    async def connect(self, contact: str) -> None:
        """Starts, and returns when the server is connected."""

    async def close(self) -> None: ...

    async def publish_many(self, count: int) -> None:
        """Waits for confirmations only after the last message."""

    async def subscribe(self) -> Receive:
        """To new messages only."""

    async def watch(self, key: str) -> Receive:
        """Returns when it has the present value."""

    async def answer_requests(self) -> object:
        """Returns the address for `request`."""

    async def request(self, address: object) -> None: ...

    async def replay(self, contact: str, count: int) -> None:
        """Starts, and reads so many of the newest stored messages."""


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

    async def connect(self, contact: str) -> None:
        await self.start(contact, LEAF)
        await self.topic.joined(LIMIT)

    async def close(self) -> None:
        await self.node.close()

    async def publish_many(self, count: int) -> None:
        for _ in range(count - 1):
            await self.topic.broadcast(os.urandom(PAYLOAD))
        await self.publish()

    async def subscribe(self) -> Receive:
        dtt = importlib.import_module("dtt")
        events = self.topic.events()

        async def receive() -> None:
            while True:
                event = await anext(events)
                if isinstance(event, dtt.Received) and not event.replayed:
                    return

        return receive

    async def watch(self, key: str) -> Receive:
        values = self.topic.watch(key)
        await anext(values)
        return lambda: anext(values)

    async def answer_requests(self) -> object:
        async def echo(request: Any) -> object:
            return request.content

        self.topic.on_request(echo)
        return self.node.id

    async def request(self, address: object) -> None:
        await self.topic.request(address, os.urandom(PAYLOAD))

    async def replay(self, contact: str, count: int) -> None:
        dtt = importlib.import_module("dtt")
        await self.start(contact, f"{LEAF},delivery.history={count}")
        events = self.topic.events()

        received = 0
        while received < count:
            event = await anext(events)
            if isinstance(event, dtt.HistoryEnd):
                raise ValueError(f"the history has {received} messages in place of {count}")
            if isinstance(event, dtt.Received):
                received += 1


@functools.cache
def tls_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations("cert.pem")
    context.check_hostname = False
    return context


class JetStream:
    async def start(self, contact: str, _: str) -> None:
        await self.connect(contact)

    async def create_streams(self) -> None:
        await self.stream.add_stream(name="fleet", subjects=["readings"])
        await self.stream.create_key_value(bucket="values")

    async def publish(self) -> None:
        await self.stream.publish("readings", os.urandom(PAYLOAD))

    async def write(self, key: str) -> None:
        # The bucket's `put` does the same, but needs a request to look the bucket up first.
        await self.stream.publish(f"$KV.values.{key}", os.urandom(PAYLOAD))

    async def finish(self) -> None:
        await self.publish()
        await self.close()

    async def connect(self, contact: str) -> None:
        self.client = await importlib.import_module("nats").connect(f"tls://{contact}:4222", tls=tls_context())
        self.stream = self.client.jetstream(timeout=LIMIT)

    async def close(self) -> None:
        await self.client.close()

    async def publish_many(self, count: int) -> None:
        confirmations = [await self.stream.publish_async("readings", os.urandom(PAYLOAD)) for _ in range(count)]
        await asyncio.gather(*confirmations)

    async def subscribe(self) -> Receive:
        messages = await self.stream.subscribe("readings", ordered_consumer=True, deliver_policy="new")
        return lambda: messages.next_msg(LIMIT)

    async def watch(self, key: str) -> Receive:
        bucket = await self.stream.key_value("values")
        watcher = await bucket.watch(key)

        async def receive() -> None:
            # None marks the end of the initial values.
            while await watcher.updates(LIMIT) is None:
                pass

        await receive()
        return receive

    async def answer_requests(self) -> object:
        async def echo(request: Any) -> None:
            await request.respond(request.data)

        await self.client.subscribe("echo", cb=echo)
        await self.client.flush()
        return "echo"

    async def request(self, address: object) -> None:
        await self.client.request(address, os.urandom(PAYLOAD), LIMIT)

    async def replay(self, contact: str, count: int) -> None:
        api = importlib.import_module("nats.js.api")
        await self.connect(contact)

        info = await self.stream.stream_info("fleet")
        config = api.ConsumerConfig(deliver_policy="by_start_sequence", opt_start_seq=info.state.last_seq - count + 1)
        messages = await self.stream.subscribe("readings", ordered_consumer=True, config=config)
        for _ in range(count):
            await messages.next_msg(LIMIT)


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
