"""The member of breadth.py that uses dtt with asyncio. orders.py describes what it does."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterable, AsyncIterator

from orders import PAGE, Order, obey_in_loop

import dtt


async def messages_among(events: AsyncIterable[dtt.Event]) -> AsyncIterator[dtt.Received]:
    async for event in events:
        if isinstance(event, dtt.Received):
            yield event
        elif isinstance(event, dtt.Lagged | dtt.Missed):
            raise ValueError(f"messages were lost: {event}")


async def echo(request: dtt.Request) -> bytes:
    return request.content


class Member:
    async def create(self, _: Order) -> str:
        return str(dtt.Ticket.create())

    async def open(self, order: Order) -> str:
        config = dtt.NodeConfig().with_options(order.text)
        self.node = await dtt.Node(config).start()
        return str(self.node.id)

    async def join(self, order: Order) -> str:
        self.topic = await self.node.join(dtt.Ticket(order.text))
        return str(self.topic.ticket(addresses=True))

    async def joined(self, _: Order) -> None:
        await self.topic.joined()

    async def subscribe(self, _: Order) -> None:
        self.messages = messages_among(self.topic.events())

    async def flush(self, _: Order) -> None:
        await self.topic.flush()

    async def close(self, _: Order) -> None:
        await self.node.close()

    async def expect(self, order: Order, number: int) -> dtt.Received:
        message = await anext(self.messages)
        order.check(number, message.content)
        return message

    async def send(self, order: Order) -> None:
        for number in order.numbers:
            await self.topic.broadcast(order.content(number))

    async def receive(self, order: Order) -> None:
        for number in order.numbers:
            await self.expect(order, number)

    async def ping(self, order: Order) -> None:
        for number in order.numbers:
            await self.topic.broadcast(order.content(number))
            await self.expect(order, number)

    async def pong(self, order: Order) -> None:
        for number in order.numbers:
            await self.expect(order, number)
            await self.topic.broadcast(order.content(number))

    async def confirm(self, order: Order) -> None:
        for number in order.numbers:
            posted = await self.topic.post(order.content(number))
            await self.topic.confirm(posted, stores=1)

    async def consume(self, order: Order) -> None:
        for number in order.numbers:
            message = await self.expect(order, number)
            await self.topic.commit(message.cursor)

    async def read_stored(self, order: Order) -> None:
        number = order.first
        async for message in messages_among(self.topic.stored_after()):
            order.check(number, message.content)
            number += 1
        if number != order.numbers.stop:
            raise ValueError(f"the log ends before the content {number}")

    async def read_page(self, order: Order) -> None:
        for _ in order.numbers:
            page = await self.topic.stored_before(None, PAGE)
            order.check_run((event.content for event in page if isinstance(event, dtt.Received)), PAGE)

    async def backup(self, order: Order) -> None:
        await self.topic.backup(order.text)

    async def set(self, order: Order) -> None:
        for number in order.numbers:
            await self.topic.set(order.key(number), order.content(number))

    async def get(self, order: Order) -> None:
        for number in order.numbers:
            value = self.topic.get(order.key(number))
            order.check(number, value.content if value else None)

    async def find(self, order: Order) -> None:
        for number in order.numbers:
            found = await self.topic.values(order.key(number))
            (value,) = found.values()
            order.check(number, value.content)

    async def list(self, order: Order) -> None:
        unseen = set(order.numbers)
        found = await self.topic.values(f"{order.text}/#")
        for key, value in found.items():
            order.tick_off(unseen, key, value.content)
        if unseen:
            raise ValueError(f"{len(unseen)} values are missing")

    async def watch(self, order: Order) -> None:
        unseen = set(order.numbers)
        async with self.topic.watch(f"{order.text}/#") as changes:
            while unseen:
                value = await anext(changes)
                order.tick_off(unseen, value.key, value.content)

    async def serve(self, _: Order) -> None:
        self.topic.on_request(echo)

    async def request(self, order: Order) -> None:
        member = dtt.NodeId(order.text)
        for number in order.numbers:
            answer = await self.topic.request(member, order.content(number))
            order.check(number, answer)

    async def members(self, order: Order) -> None:
        expected = dtt.NodeId(order.text)
        for _ in order.numbers:
            (member,) = await self.topic.members()
            if member.id != expected:
                raise ValueError("the list has a wrong member")

    async def send_file(self, order: Order) -> None:
        await self.topic.send_file(order.text)

    async def save_file(self, order: Order) -> str:
        while True:
            piece = await anext(self.messages)
            saved = await self.topic.save_piece(piece, order.text)
            if saved and saved.path:
                return str(saved.path)


if __name__ == "__main__":
    asyncio.run(obey_in_loop(Member()))
