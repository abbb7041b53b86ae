#!/usr/bin/env python3
"""Runs a test of a team app beside a testnet and Pia, a member in Python.

usage: member.py COMMAND ...

The command finds the testnet in DTT_BOOTSTRAP. DTT_PEER has the ticket of a control topic, on which the test sends
requests of the form "VERB ARGUMENT". Each verb is a method of `Member`, and is answered when it is done.
"""

import asyncio
import contextlib
import os
import sys
import tempfile
import uuid

import dtt

LINK_PREFIX = "dttteam://join#"
TITLE_KEY = "settings/title"


class Member:
    """Its verbs act on the team that it has entered last."""

    topic: dtt.Topic

    def __init__(self, node: dtt.Node, folder: str) -> None:
        self.node = node
        self.folder = folder

    async def create(self, messages: str) -> None:
        """Creates a team whose history has this many messages: "old 1", "old 2" and so on."""
        self.topic = await self.node.create_topic(log=self._new_log())
        await self.topic.grant([self.node.id], "admin", name="Pia")
        for number in range(1, int(messages) + 1):
            await self.say(f"old {number}")

    async def accept(self, link: str) -> None:
        if not link.startswith(LINK_PREFIX):
            raise dtt.RefusedError("that is no link of the app")
        self.topic = await self.node.accept(link.removeprefix(LINK_PREFIX), log=self._new_log())

    async def invite(self, name: str) -> str:
        return LINK_PREFIX + str(await self.topic.invite("writer", name=name))

    async def ticket(self, _: str) -> str:
        return str(self.topic.ticket(addresses=True))

    async def await_alone(self, _: str) -> None:
        """Waits until the list has no other member."""
        access = self.topic.access()
        while len(access.members) > 1:
            access = await self.topic.access_after(access.version)

    async def remove(self, name: str) -> None:
        access = self.topic.access()
        (key,) = (key for key in access.members if access.names.get(key) == name)
        await self.topic.remove(key)

    async def say(self, text: str) -> None:
        await self.topic.broadcast(text.encode())

    async def title(self, title: str) -> None:
        await self.topic.set(TITLE_KEY, title.encode())

    async def await_message(self, text: str) -> str:
        """Returns the name of the message's author."""
        with self.topic.events(after=None) as events:
            async for event in events:
                if isinstance(event, dtt.Received) and event.author and event.content == text.encode():
                    return self.topic.access().names[event.author]
        raise dtt.RefusedError("the topic has closed")

    async def await_title(self, title: str) -> None:
        async for value in self.topic.watch(TITLE_KEY):
            if value.content == title.encode():
                return
        raise dtt.RefusedError("the topic has closed")

    async def await_removal(self, _: str) -> None:
        with contextlib.suppress(dtt.RefusedError):
            while True:
                await self.topic.access_after(self.topic.access().version)

    def _new_log(self) -> str:
        return f"{self.folder}/{uuid.uuid4()}.log"


async def main(command: list[str], testnet: dtt.Testnet, folder: str) -> int:
    async with dtt.Node(testnet.node_config(), secret_key=dtt.SecretKey.generate()) as node:
        member = Member(node, folder)

        async def obey(request: dtt.Request) -> bytes:
            verb, _, argument = request.content.decode().partition(" ")
            answer: str | None = await getattr(member, verb)(argument)
            return (answer or "").encode()

        control = await node.join(dtt.Ticket.create(), on_request=obey)
        environment = {"DTT_BOOTSTRAP": ",".join(testnet.bootstrap), "DTT_PEER": str(control.ticket(addresses=True))}
        test = await asyncio.create_subprocess_exec(*command, env=os.environ | environment)
        return await test.wait()


if __name__ == "__main__":
    with dtt.Testnet() as net, tempfile.TemporaryDirectory() as temporary:
        sys.exit(asyncio.run(main(sys.argv[1:], net, temporary)))
