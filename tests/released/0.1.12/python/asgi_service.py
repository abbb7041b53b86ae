"""An ASGI service that publishes the body of each request. FastAPI takes the same `lifespan` argument as Starlette.

The topic's secret comes from the environment variable SECRET.

usage: uvicorn --workers 2 asgi_service:app
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import AsyncGenerator

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

import dtt


@contextlib.asynccontextmanager
async def lifespan(_: Starlette) -> AsyncGenerator[dict[str, dtt.Topic]]:
    """Runs in each worker process, so each worker is a member of its own."""
    async with dtt.Node() as node, node.join("orders", secret=os.environ["SECRET"]) as topic:
        yield {"topic": topic}


async def order(request: Request) -> Response:
    await request.state.topic.broadcast(await request.body())
    return Response(status_code=202)


app = Starlette(routes=[Route("/", order, methods=["POST"])], lifespan=lifespan)
