"""The member of breadth.py that uses dtt.blocking. orders.py describes what it does."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator

from orders import PAGE, Order

import dtt
from dtt import blocking


def messages_among(events: Iterable[dtt.Event]) -> Iterator[dtt.Received]:
    for event in events:
        if isinstance(event, dtt.Received):
            yield event
        elif isinstance(event, dtt.Lagged | dtt.Missed):
            raise ValueError(f"messages were lost: {event}")


class Member:
    def create(self, _: Order) -> str:
        return str(dtt.Ticket.create())

    def open(self, order: Order) -> str:
        config = dtt.NodeConfig().with_options(order.text)
        self.node = blocking.Node(config).start()
        return str(self.node.id)

    def join(self, order: Order) -> str:
        self.topic = self.node.join(dtt.Ticket(order.text))
        return str(self.topic.ticket(addresses=True))

    def joined(self, _: Order) -> None:
        self.topic.joined()

    def subscribe(self, _: Order) -> None:
        self.messages = messages_among(self.topic.events())

    def flush(self, _: Order) -> None:
        self.topic.flush()

    def close(self, _: Order) -> None:
        self.node.close()

    def expect(self, order: Order, number: int) -> dtt.Received:
        message = next(self.messages)
        order.check(number, message.content)
        return message

    def send(self, order: Order) -> None:
        for number in order.numbers:
            self.topic.broadcast(order.content(number))

    def receive(self, order: Order) -> None:
        for number in order.numbers:
            self.expect(order, number)

    def ping(self, order: Order) -> None:
        for number in order.numbers:
            self.topic.broadcast(order.content(number))
            self.expect(order, number)

    def pong(self, order: Order) -> None:
        for number in order.numbers:
            self.expect(order, number)
            self.topic.broadcast(order.content(number))

    def confirm(self, order: Order) -> None:
        for number in order.numbers:
            posted = self.topic.post(order.content(number))
            self.topic.confirm(posted, stores=1)

    def consume(self, order: Order) -> None:
        for number in order.numbers:
            message = self.expect(order, number)
            self.topic.commit(message.cursor)

    def read_stored(self, order: Order) -> None:
        stored = messages_among(self.topic.stored_after())
        order.check_run((message.content for message in stored), len(order.numbers))

    def read_page(self, order: Order) -> None:
        for _ in order.numbers:
            page = messages_among(self.topic.stored_before(None, PAGE))
            order.check_run((message.content for message in page), PAGE)

    def backup(self, order: Order) -> None:
        self.topic.backup(order.text)

    def set(self, order: Order) -> None:
        for number in order.numbers:
            self.topic.set(order.key(number), order.content(number))

    def get(self, order: Order) -> None:
        for number in order.numbers:
            value = self.topic.get(order.key(number))
            order.check(number, value.content if value else None)

    def find(self, order: Order) -> None:
        for number in order.numbers:
            (value,) = self.topic.values(order.key(number)).values()
            order.check(number, value.content)

    def list(self, order: Order) -> None:
        unseen = set(order.numbers)
        for key, value in self.topic.values(f"{order.text}/#").items():
            order.tick_off(unseen, key, value.content)
        if unseen:
            raise ValueError(f"{len(unseen)} values are missing")

    def watch(self, order: Order) -> None:
        unseen = set(order.numbers)
        with self.topic.watch(f"{order.text}/#") as changes:
            while unseen:
                value = next(changes)
                order.tick_off(unseen, value.key, value.content)

    def serve(self, _: Order) -> None:
        self.topic.on_request(lambda request: request.content)

    def request(self, order: Order) -> None:
        member = dtt.NodeId(order.text)
        for number in order.numbers:
            answer = self.topic.request(member, order.content(number))
            order.check(number, answer)

    def members(self, order: Order) -> None:
        expected = dtt.NodeId(order.text)
        for _ in order.numbers:
            (member,) = self.topic.members()
            if member.id != expected:
                raise ValueError("the list has a wrong member")

    def send_file(self, order: Order) -> None:
        self.topic.send_file(order.text)

    def save_file(self, order: Order) -> str:
        while True:
            saved = self.topic.save_piece(next(self.messages), order.text)
            if saved and saved.path:
                return str(saved.path)


def main() -> None:
    member = Member()
    for line in sys.stdin:
        order = Order(line)
        result = getattr(member, order.name)(order)
        print(result or "", flush=True)


if __name__ == "__main__":
    main()
