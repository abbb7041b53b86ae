"""A chat: run it twice with the same topic and secret.

usage: chat.py TOPIC SECRET        (with DTT_BOOTSTRAP set, on a testnet; DTT_CONFIG sets options)
"""

from __future__ import annotations

import asyncio
import os
import re
import sys
import threading

import dtt


def node_config() -> dtt.NodeConfig:
    """The public network, or the testnet that DTT_BOOTSTRAP names and nothing else, with the options in DTT_CONFIG."""
    bootstrap = os.environ.get("DTT_BOOTSTRAP")
    config = dtt.Testnet.node_config_for(bootstrap) if bootstrap else dtt.NodeConfig()
    return config.with_options(os.environ.get("DTT_CONFIG", ""))


#: Control characters, line separators, direction controls and surrogates. str.isprintable() would also reject the joiners
#: that Persian and many emoji need.
CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")


def printable(text: str, keep: str = "") -> str:
    """What somebody else has written, without the characters that could control a terminal."""
    return CONTROLS.sub(lambda found: found[0] if found[0] in keep else "\ufffd", text)


def read_lines() -> asyncio.Queue[str]:
    """The lines that are typed, and an empty one at their end. A thread of its own reads them, so that Ctrl-C need not wait."""
    lines: asyncio.Queue[str] = asyncio.Queue()
    loop = asyncio.get_running_loop()

    def read() -> None:
        # Not sys.stdin itself: a thread that waits in it would lock it when the program ends.
        with open(sys.stdin.fileno(), encoding="utf-8-sig", errors="replace", closefd=False) as typed:
            while line := typed.readline():
                loop.call_soon_threadsafe(lines.put_nowait, line)
        loop.call_soon_threadsafe(lines.put_nowait, "")

    threading.Thread(target=read, daemon=True).start()
    return lines


async def listen(topic: dtt.Topic) -> None:
    async for event in topic:
        match event:
            case dtt.Received(content=content):
                print(printable(content.decode(errors="replace")))
            case dtt.NeighborUp(peer=peer):
                print("* met", peer.short())
            case dtt.NeighborDown(peer=peer):
                print("* lost", peer.short())
            case dtt.Missed(author=author, count=count):
                print("*", count, "messages are missing of", author.short())
            case dtt.Lagged(missed=missed):
                print("* too slow:", "some" if missed is None else missed, "events are missing")
            case dtt.KeyInUse():
                print("* another process uses this key")
            case dtt.StateChanged(state=state):
                print("*", state)
            case _:
                pass


async def main(name: str, secret: str) -> None:
    # Leaving an empty room is no error, although nobody has heard the last line.
    config = node_config().with_options("delivery.confirm_on_close=false")
    async with dtt.Node(config) as node, node.join(name, secret=secret, history=10) as topic:
        print("I am", node.id.short())
        listening = asyncio.create_task(listen(topic))
        lines = read_lines()
        while line := await lines.get():
            try:
                await topic.broadcast(f"{node.id.short()}: {line.strip()}".encode())
            except dtt.DttError as error:
                print("not sent:", error, file=sys.stderr)
        listening.cancel()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: chat.py TOPIC SECRET")
    asyncio.run(main(sys.argv[1], sys.argv[2]))
