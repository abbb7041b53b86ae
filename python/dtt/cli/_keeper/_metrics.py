"""``dtt keep --http``: a health check, the statistics for Prometheus, and the route of the status page."""

from __future__ import annotations

import ast
import contextlib
import dataclasses
import functools
import inspect
import itertools
import math
import socket
import socketserver
import sys
import threading
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import urlsplit

import dtt
from dtt import _stats, blocking
from dtt.cli._keeper._contacts.table import HOUR
from dtt.cli._keeper._kept import Kept
from dtt.cli._keeper._page import assets, hosts, render
from dtt.cli._shared import _health
from dtt.cli._shared._exit import Failed

try:
    from prometheus_client.core import CollectorRegistry, CounterMetricFamily, GaugeMetricFamily, Metric
    from prometheus_client.exposition import choose_encoder
    from prometheus_client.process_collector import ProcessCollector
    from prometheus_client.registry import Collector
except ImportError:
    raise Failed(1, "--http needs prometheus_client: install the package with its extra [metrics]") from None

#: The counts that can fall. All other counts are counters, and times are gauges.
GAUGES = frozenset(
    "held_back log_bytes payload_bytes_come payload_bytes_expected neighbors subscribers queue_depth stored_bytes "
    "store_failing value_keys value_bytes unconfirmed_messages unconfirmed_bytes missed "
    "topics known_addresses routing_table".split()
)

#: How many connections are served at once, and how long each may be silent, in seconds.
MAX_CONNECTIONS, TIMEOUT = 64, 10

Topics = Callable[[], Sequence[Kept]]


@contextlib.contextmanager
def serving(address: tuple[str, int], node: blocking.Node, topics: Topics, has_page: bool) -> Generator[str]:
    """Serves in threads of its own. Gives the server's URL."""
    try:
        server = _Server(address, node, topics, has_page)
    except OSError as error:
        raise OSError(f"--http {address[0]}:{address[1]}: {error.strerror or error}") from None
    with server:
        threading.Thread(target=server.serve_forever, name="dtt-http", daemon=True).start()
        host, port = server.socket.getsockname()[:2]
        try:
            yield f"http://[{host}]:{port}" if ":" in host else f"http://{host}:{port}"
        finally:
            server.shutdown()


class _Statistics(Collector):
    """Each field of the generated classes of statistics is a metric, so a new statistic needs no change here."""

    def __init__(self, node: blocking.Node, topics: Topics) -> None:
        self._node, self._topics = node, topics

    def collect(self) -> Iterator[Metric]:
        yield from _families("dtt_node", dtt.NodeStats(), [], [([], self._node.stats())])
        # Names that differ only in what cannot be shown would be one series twice.
        topics = {served.name: served for served in self._topics()}
        rows = [([name], served.topic.stats()) for name, served in topics.items() if served.topic is not None]
        yield from _families("dtt_topic", dtt.TopicStats(), ["topic"], rows)
        healthy = GaugeMetricFamily("dtt_topic_healthy", "1 if dtt status shows no trouble, or 0.", labels=["topic"])
        for name, served in topics.items():
            healthy.add_metric([name], not _health.check(served, self._node).trouble)
        yield healthy

        description = "Members that the status page shows as silent. NaN if the keeper cannot tell."
        silent = GaugeMetricFamily("dtt_topic_silent_members", description, labels=["topic"])
        for name, served in topics.items():
            silent.add_metric([name], _count_silent(served))
        yield silent

        # A keeper without a topic has no series with that label, so no alert on those could fire.
        is_healthy = not _complaints(self._topics(), self._node)
        yield GaugeMetricFamily("dtt_healthy", "1 if dtt status exits with 0, or 0.", value=is_healthy)


def _count_silent(served: Kept) -> float:
    """An unknown count must not pass for 0."""
    now = int(time.time())
    members = served.members(now)
    if members is None:
        return math.nan

    count = len(members.silent(now - HOUR, now))
    return count if count or members.problem is None else math.nan


def _complaints(topics: Sequence[Kept], node: blocking.Node) -> list[str]:
    """The reasons may quote paths, so only ``dtt status`` shows them."""
    if not topics:
        return ["no topic"]
    return [f"{served.name}: trouble" for served in topics if _health.check(served, node).trouble]


def _families(prefix: str, blank: Any, labels: list[str], rows: list[tuple[list[str], Any]]) -> Iterator[Metric]:
    """``blank`` has the default of each field: 0 for a count, None for a time, and a group's own blank."""
    for field in dataclasses.fields(blank):
        name, default = f"{prefix}_{field.name}", getattr(blank, field.name)
        values = [(row, getattr(stats, field.name)) for row, stats in rows]
        if dataclasses.is_dataclass(default):
            yield from _families(name, default, labels, values)
            continue
        kind = GaugeMetricFamily if default is None or field.name in GAUGES else CounterMetricFamily
        description = _DESCRIPTIONS.get((blank.__class__.__name__, field.name), field.name)
        family = kind(f"{name}_seconds" if default is None else name, description, labels=labels)
        for row, value in values:
            if value is not None:
                family.add_metric(row, value)
        yield family


def _descriptions() -> Iterator[tuple[tuple[str, str], str]]:
    """The docstring of each statistic, by its class and its name. Only the source has them."""
    try:
        module = ast.parse(inspect.getsource(_stats))
    except OSError:
        return
    for definition in (node for node in module.body if isinstance(node, ast.ClassDef)):
        for pair in itertools.pairwise(definition.body):
            match pair:
                case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                    yield (definition.name, name), " ".join(text.replace("``", "").split())
                case _:
                    pass


_DESCRIPTIONS = dict(_descriptions())


class _Server(socketserver.ThreadingTCPServer):
    # On Windows, the option would let another process take the port over.
    allow_reuse_address = sys.platform != "win32"
    daemon_threads = True
    request_queue_size = MAX_CONNECTIONS

    def __init__(self, address: tuple[str, int], node: blocking.Node, topics: Topics, has_page: bool) -> None:
        self.address_family = socket.getaddrinfo(*address, type=socket.SOCK_STREAM)[0][0]
        self.node, self.topics = node, topics
        self.host = address[0]
        self.has_page = has_page
        self.registry = CollectorRegistry(auto_describe=False)
        self.registry.register(_Statistics(node, topics))
        ProcessCollector(registry=self.registry)
        self._slots = threading.Semaphore(MAX_CONNECTIONS)
        super().__init__(address, functools.partial(_Handler, self))

    def verify_request(self, request: object, client_address: object) -> bool:
        return self._slots.acquire(blocking=False)

    def finish_request(self, request: Any, client_address: Any) -> None:
        # A client may leave at any time, and the node may be closing.
        try:
            with contextlib.suppress(OSError, dtt.ClosedError):
                super().finish_request(request, client_address)
        finally:
            self._slots.release()


class _Handler(BaseHTTPRequestHandler):
    timeout = TIMEOUT

    def __init__(self, keeper: _Server, *arguments: Any) -> None:
        self._keeper = keeper
        super().__init__(*arguments)

    def do_GET(self) -> None:
        try:
            target = urlsplit(self.path)
        except ValueError:
            self.send_error(HTTPStatus.BAD_REQUEST)
            return

        keeper, path = self._keeper, target.path or "/"
        # A proxy may send a whole URL, whose host then replaces the header.
        named_hosts = [target.netloc] if target.scheme else self.headers.get_all("Host", [])
        is_page = keeper.has_page and path == "/"
        status, kind, body = HTTPStatus.NOT_FOUND, "text/plain; charset=utf-8", b"there are /healthz and /metrics\n"
        if path == "/metrics":
            encode, kind = choose_encoder(self.headers.get("Accept", ""))
            status, body = HTTPStatus.OK, encode(keeper.registry)
        elif path == "/healthz":
            complaints = _complaints(keeper.topics(), keeper.node)
            status = HTTPStatus.SERVICE_UNAVAILABLE if complaints else HTTPStatus.OK
            body = "".join(f"{line}\n" for line in complaints or ["ok"]).encode()
        elif is_page and not hosts.is_allowed(named_hosts, keeper.host):
            status, body = HTTPStatus.FORBIDDEN, hosts.REFUSAL
        elif is_page:
            status, kind = HTTPStatus.OK, "text/html; charset=utf-8"
            body = render.page(keeper.node, keeper.topics(), shows_all=target.query == "all").encode(errors="replace")
        self.send_response(status)
        if is_page:
            self.send_header("Content-Security-Policy", assets.POLICY)
            self.send_header("Cache-Control", "no-store")
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Content-Type-Options", "nosniff")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, format: str, *args: object) -> None:
        """Scrapes would fill the keeper's error output."""
