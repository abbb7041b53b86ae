"""``dtt gateway``: passes signed DHT items between web pages and the DHT."""

from __future__ import annotations

import argparse
import asyncio
import ipaddress
import re
import time
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import dtt
from dtt import _dtt, _wait
from dtt.cli._shared import _configs, _session
from dtt.cli._shared._exit import Failed

try:
    from aiohttp import web
except ImportError:
    raise Failed(1, "dtt gateway needs aiohttp: install the package with its extra [gateway]") from None

#: A signature, a sequence number, a length and the largest value.
MAX_BODY = 64 + 8 + 2 + 996
#: Lookups and stores that wait for the DHT's budgets, and clients whose rates are remembered.
MAX_OPEN, MAX_CLIENTS = 256, 65_536
#: Seconds for a request's body.
BODY_TIMEOUT = 10
METHODS = "GET", "PUT", "OPTIONS"
HEADERS = {
    "Access-Control-Allow-Origin": "*",
    "Access-Control-Allow-Methods": "GET, PUT",
    "Access-Control-Max-Age": "7200",
    "Cache-Control": "no-store",
}


Address = ipaddress.IPv4Address | ipaddress.IPv6Address
#: A key and a salt.
Slot = tuple[bytes, bytes]


def forwarded_client(header: str) -> Address | None:
    """The client in ``X-Forwarded-For``: an address, perhaps with a port, brackets or quotes."""
    # Only the last entry is the proxy's own word.
    entry = header.rpartition(",")[2].strip().strip('"')
    if entry.startswith("["):
        entry = entry[1:].partition("]")[0]
    elif entry.count(":") == 1:
        entry = entry.partition(":")[0]
    try:
        return ipaddress.ip_address(entry)
    except ValueError:
        # Such as "unknown" or "unix:".
        return None


class Rates:
    """A token bucket for each client, which holds a minute's requests."""

    def __init__(self, per_minute: int) -> None:
        self.per_minute = per_minute
        self._buckets: OrderedDict[bytes, tuple[float, float]] = OrderedDict()

    def admits(self, address: Address, now: float) -> bool:
        # A host has a whole /64.
        key = (getattr(address, "ipv4_mapped", None) or address).packed[:8]
        tokens, then = self._buckets.pop(key, (self.per_minute, now))
        tokens = min(self.per_minute, tokens + (now - then) * self.per_minute / 60)
        self._buckets[key] = tokens - (tokens >= 1), now
        if len(self._buckets) > MAX_CLIENTS:
            self._buckets.popitem(last=False)
        return tokens >= 1


@dataclass
class _Lookup:
    task: asyncio.Future[bytes]
    readers: int = 0


class Lookups:
    """Gives all concurrent readers of a slot the result of one lookup."""

    def __init__(self, look_up: Callable[[Slot], Awaitable[bytes]]) -> None:
        self._look_up = look_up
        self._running: dict[Slot, _Lookup] = {}

    async def read(self, slot: Slot) -> bytes:
        lookup = self._running.get(slot)
        if lookup is None or lookup.task.done():
            lookup = self._running[slot] = _Lookup(asyncio.ensure_future(self._look_up(slot)))
        lookup.readers += 1
        try:
            return await asyncio.shield(lookup.task)
        finally:
            lookup.readers -= 1
            if lookup.readers == 0:
                lookup.task.cancel()
                if self._running.get(slot) is lookup:
                    del self._running[slot]

    def stored(self, slot: Slot) -> None:
        """A lookup that began before a store may miss its item, so later readers do not join it."""
        self._running.pop(slot, None)


class Gateway:
    def __init__(self, config: dtt.DhtConfig, per_minute: int, is_behind_proxy: bool) -> None:
        self._dht, self._rates, self._is_behind_proxy = _dtt.Gateway(config), Rates(per_minute), is_behind_proxy
        self._open = asyncio.Semaphore(MAX_OPEN)
        self._lookups = Lookups(lambda slot: self._ask(lambda: self._dht.get(*slot)))

    def application(self) -> web.Application:
        application = web.Application(client_max_size=MAX_BODY + 1)
        for method in METHODS:
            application.router.add_route(method, "/v1/items/{key:[0-9a-f]{64}}", self._respond)
        application.router.add_route("*", "/{other:.*}", _refuse)
        application.on_response_prepare.append(_add_headers)
        return application

    async def _respond(self, request: web.Request) -> web.Response:
        if request.method == "OPTIONS":
            return web.Response(status=204)
        try:
            return web.Response(body=await self._pass_on(request), content_type="application/octet-stream")
        except (ValueError, OverflowError) as error:
            raise web.HTTPBadRequest(text=str(error)) from None
        except dtt.TimeoutError as error:
            raise web.HTTPGatewayTimeout(text=str(error)) from None
        except dtt.DttError as error:
            raise web.HTTPBadGateway(text=str(error)) from None
        except TimeoutError:
            raise web.HTTPRequestTimeout(text=f"the body has not come within {BODY_TIMEOUT} s") from None

    async def _pass_on(self, request: web.Request) -> bytes:
        header = ",".join(request.headers.getall("X-Forwarded-For", [])) if self._is_behind_proxy else ""
        client = forwarded_client(header) or ipaddress.ip_address(request.remote or "::")
        if not self._rates.admits(client, time.monotonic()):
            raise web.HTTPTooManyRequests(text=f"the limit is {self._rates.per_minute} requests a minute (--rate)")
        if (size := request.content_length or 0) > MAX_BODY:
            raise web.HTTPRequestEntityTooLarge(MAX_BODY, size, text=f"item: {size} bytes, the limit is {MAX_BODY}")
        key, salt = bytes.fromhex(request.match_info["key"]), bytes.fromhex(request.query.get("salt", ""))
        cas = int(request.query["cas"]) if "cas" in request.query else None
        body = await asyncio.wait_for(request.read(), BODY_TIMEOUT)
        if request.method == "GET":
            return await self._lookups.read((key, salt))
        await self._ask(lambda: self._dht.put(key, salt, cas, body))
        self._lookups.stored((key, salt))
        return b""

    async def _ask[T](self, begin: Callable[[], _dtt.Call[T]]) -> T:
        if self._open.locked():
            raise web.HTTPServiceUnavailable(text=f"{MAX_OPEN} requests wait for the DHT, which is the limit")
        async with self._open:
            return await _wait.result(begin())


async def _refuse(request: web.Request) -> web.Response:
    # A page can read the refusal of a PUT only if its preflight has passed.
    if request.method == "OPTIONS":
        return web.Response(status=204)
    if re.fullmatch("/v1/items/[0-9a-f]{64}", request.path):
        raise web.HTTPMethodNotAllowed(request.method, METHODS)
    raise web.HTTPNotFound(text="the gateway's paths are /v1/items/KEY; a proxy has to remove its own prefix")


async def _add_headers(_: web.Request, response: web.StreamResponse) -> None:
    response.headers.update(HEADERS)


async def _serve(options: argparse.Namespace) -> None:
    gateway = Gateway(_configs.topics(options).dht, options.rate, options.behind_proxy)
    runner = web.AppRunner(gateway.application(), access_log=None, handler_cancellation=True, shutdown_timeout=1)
    await runner.setup()
    try:
        await web.TCPSite(runner, options.bind, options.port).start()
        host, port = runner.addresses[0][:2]
        print(f"http://[{host}]:{port}" if ":" in host else f"http://{host}:{port}", flush=True)
        await asyncio.Event().wait()
    finally:
        await runner.cleanup()


def run(options: argparse.Namespace) -> int:
    """Serves until a signal comes."""
    _session.exit_on_signals(is_service=True)
    asyncio.run(_serve(options))
    return 0
