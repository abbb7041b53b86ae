"""A WSGI service that publishes the body of each request. Each worker process is a member of its own.

The topic's secret comes from the environment variable SECRET.

usage: gunicorn --workers 2 --threads 8 --config python:wsgi_service wsgi_service:app
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

from dtt import blocking

topic: blocking.Topic


def post_worker_init(worker: Any) -> None:
    """gunicorn calls this in each worker after the fork, also with --preload."""
    global topic
    # The node closes when the worker exits.
    worker.node = blocking.Node().start()
    topic = worker.node.join("orders", secret=os.environ["SECRET"])


def app(environ: dict[str, Any], start_response: Callable[[str, list[tuple[str, str]]], object]) -> list[bytes]:
    # Threads can share a topic.
    topic.broadcast(environ["wsgi.input"].read())
    start_response("202 Accepted", [])
    return []
