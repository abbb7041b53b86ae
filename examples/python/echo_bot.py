"""A bot that answers the first `!echo TEXT` that somebody types into `dtt chat`.

usage: echo_bot.py        It joins the topic "echo" with the secret in $SECRET, and waits for that line.
"""

import asyncio
import json
import os
import uuid
from typing import Any

import dtt


def parse(content: bytes) -> Any:
    try:
        return json.loads(content)
    except ValueError, RecursionError:
        # The message is a file, or comes from another program.
        return None


async def bot() -> None:
    async with dtt.Node() as node, node.join("echo", secret=os.environ["SECRET"]) as topic:
        async for event in topic:
            if not isinstance(event, dtt.Received):
                continue
            match parse(event.content):
                case {"text": str(text)} if text.startswith("!echo "):
                    answer = {"nick": "bot", "text": text.removeprefix("!echo "), "id": uuid.uuid4().hex}
                    await topic.broadcast(json.dumps(answer).encode())
                    return
                case _:
                    pass


if __name__ == "__main__":
    asyncio.run(bot())
