"""The member of breadth.py that uses NATS, with asyncio. It obeys those of the orders in orders.py that have a counterpart.

The options of ``open`` are the server's address, followed by any of these words, with commas between them:

- ``log``: the member creates a stream and two buckets, and its messages go through the stream.
- ``reader``: the member reads the stream as a durable consumer.
"""

from __future__ import annotations

import asyncio
import functools
import importlib
import logging
import ssl
import uuid
from pathlib import Path
from typing import Any

from orders import Order, obey_in_loop

#: The name of the subject, the stream and the buckets. Each run has a server of its own.
NAME = "breadth"
#: breadth.py ends a member that takes too long, so the client's own timeouts, of a few seconds, must not come first.
TIMEOUT = 600


@functools.cache
def tls_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations("cert.pem")
    context.check_hostname = False
    return context


async def echo(request: Any) -> None:
    await request.respond(request.data)


async def next_change(watcher: Any) -> Any:
    """Skips the ``None`` that marks the end of a bucket's initial entries."""
    while True:
        change = await watcher.updates(TIMEOUT)
        if change is not None:
            return change


class Member:
    async def create(self, _: Order) -> str:
        return NAME

    async def open(self, order: Order) -> str:
        address, *self.options = order.text.split(",")
        nats = importlib.import_module("nats")
        # A member of dtt does not get its own messages back either.
        self.client = await nats.connect(f"tls://{address}", tls=tls_context(), no_echo=True)
        self.stream = self.client.jetstream(timeout=TIMEOUT)
        self.opened_table: Any = None
        return uuid.uuid4().hex

    async def join(self, _: Order) -> str:
        if "log" in self.options:
            await self.stream.add_stream(name=NAME, subjects=[NAME])
            await self.stream.create_key_value(bucket=NAME)
            await self.stream.create_object_store(NAME)
        return NAME

    async def joined(self, _: Order) -> None:
        await self.client.flush(TIMEOUT)

    async def subscribe(self, _: Order) -> None:
        if "reader" in self.options:
            self.messages = await self.stream.subscribe(NAME, durable="reader", manual_ack=True)
        else:
            self.messages = await self.client.subscribe(NAME)
        await self.client.flush(TIMEOUT)

    async def flush(self, _: Order) -> None:
        """A client cannot make the server flush its disk, so this only waits until the server has all that was sent."""
        await self.client.flush(TIMEOUT)

    async def close(self, _: Order) -> None:
        await self.client.close()

    async def expect(self, order: Order, number: int) -> Any:
        message = await self.messages.next_msg(TIMEOUT)
        order.check(number, message.data)
        return message

    async def send(self, order: Order) -> None:
        publisher = self.stream if "log" in self.options else self.client
        for number in order.numbers:
            await publisher.publish(NAME, order.content(number))

    async def receive(self, order: Order) -> None:
        for number in order.numbers:
            await self.expect(order, number)

    async def ping(self, order: Order) -> None:
        for number in order.numbers:
            await self.client.publish(NAME, order.content(number))
            await self.expect(order, number)

    async def pong(self, order: Order) -> None:
        for number in order.numbers:
            await self.expect(order, number)
            await self.client.publish(NAME, order.content(number))

    async def confirm(self, order: Order) -> None:
        for number in order.numbers:
            await self.stream.publish(NAME, order.content(number))

    async def consume(self, order: Order) -> None:
        for number in order.numbers:
            message = await self.expect(order, number)
            await message.ack_sync(TIMEOUT)

    async def read_stored(self, order: Order) -> None:
        self.messages = await self.stream.subscribe(NAME, ordered_consumer=True)
        await self.receive(order)
        await self.messages.unsubscribe()

    async def table(self) -> Any:
        """The bucket of values. Looking it up takes a request, so that is done once."""
        if self.opened_table is None:
            self.opened_table = await self.stream.key_value(NAME)
        return self.opened_table

    async def set(self, order: Order) -> None:
        table = await self.table()
        for number in order.numbers:
            await table.put(f"{order.text}.{number}", order.content(number))

    async def find(self, order: Order) -> None:
        table = await self.table()
        for number in order.numbers:
            entry = await table.get(f"{order.text}.{number}")
            order.check(number, entry.value)

    async def watch(self, order: Order) -> None:
        table = await self.table()
        watcher = await table.watch(f"{order.text}.>")
        unseen = set(order.numbers)
        while unseen:
            entry = await next_change(watcher)
            order.tick_off(unseen, entry.key.replace(".", "/"), entry.value)
        await watcher.stop()

    async def list(self, order: Order) -> None:
        """A watch is the only way to read many values of a bucket at once."""
        await self.watch(order)

    async def serve(self, _: Order) -> None:
        await self.client.subscribe("echo", cb=echo)
        await self.client.flush(TIMEOUT)

    async def request(self, order: Order) -> None:
        for number in order.numbers:
            answer = await self.client.request("echo", order.content(number), TIMEOUT)
            order.check(number, answer.data)

    async def send_file(self, order: Order) -> None:
        """Stores the file as an object, and then tells the subscriber its name."""
        path = Path(order.text)
        objects = await self.stream.object_store(NAME)
        with path.open("rb") as file:
            await objects.put(path.name, file)
        await self.client.publish(NAME, path.name.encode())

    async def save_file(self, order: Order) -> str:
        notice = await self.messages.next_msg(TIMEOUT)
        path = Path(order.text, notice.data.decode())
        objects = await self.stream.object_store(NAME)
        with path.open("wb") as file:
            await objects.get(path.name, writeinto=file)
        return str(path)


if __name__ == "__main__":
    # nats-py makes asyncio warn whenever a TLS connection closes.
    logging.getLogger("asyncio").setLevel(logging.ERROR)
    asyncio.run(obey_in_loop(Member()))
