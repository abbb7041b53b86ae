"""A relay that a node knows only from a peer's address. The suite rust/unlocked and the network lab use real relays."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

from aiohttp import web
from conftest import PATIENCE

import dtt

# The first bytes of frames in iroh's relay protocol.
CHALLENGE, CONFIRMATION, PING, PONG = b"\x00", b"\x02", b"\x09", b"\x0a"


class Relay:
    """Admits every client, forwards nothing, and records the requests."""

    def __init__(self, probe_status: int) -> None:
        self.url = ""
        self.probe_status = probe_status
        self.probes = 0
        self.authorizations: list[str | None] = []

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path != "/relay":
            self.probes += 1
            return web.Response(status=self.probe_status)

        self.authorizations.append(request.headers.get("Authorization"))
        client = web.WebSocketResponse(protocols=["iroh-relay-v2"])
        with contextlib.suppress(ConnectionError):
            await client.prepare(request)
            await client.send_bytes(CHALLENGE + bytes(16))
            await client.receive()
            await client.send_bytes(CONFIRMATION)
            async for frame in client:
                if isinstance(frame.data, bytes) and frame.data.startswith(PING):
                    await client.send_bytes(PONG + frame.data[1:])
        return client


@contextlib.asynccontextmanager
async def running_relay(probe_status: int) -> AsyncIterator[Relay]:
    relay = Relay(probe_status)
    runner = web.ServerRunner(web.Server(relay.handle), shutdown_timeout=1)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        relay.url = f"http://127.0.0.1:{runner.addresses[0][1]}/"
        yield relay
    finally:
        await runner.cleanup()


async def until(holds: Callable[[], object]) -> None:
    async def poll() -> None:
        while not holds():
            await asyncio.sleep(0.02)

    await asyncio.wait_for(poll(), PATIENCE)


def test_a_peers_relay_gets_its_token_in_a_header_and_is_never_probed(testnet: dtt.Testnet) -> None:
    async def main() -> None:
        # The guest's own relay fails, so the guest keeps looking for a home relay.
        async with running_relay(200) as theirs, running_relay(503) as own:
            config = testnet.node_config(relays=[f"{theirs.url}?token=se%2Bsame"])
            async with dtt.Node(config) as host, host.join(dtt.Ticket.create()) as topic:
                await until(lambda: theirs.authorizations)
                ticket = topic.ticket(addresses=True)

            async with dtt.Node(testnet.node_config(relays=[own.url])) as guest:
                await until(lambda: own.probes)
                theirs.authorizations.clear()
                theirs.probes = 0

                # A topic without a reference closes, perhaps before its first dial.
                async with guest.join(ticket):
                    await until(lambda: theirs.authorizations)
                    assert set(theirs.authorizations) == {"Bearer se+same"}

                    # A resumed node begins with a round of probes, in which each relay is tried three times.
                    await guest.suspend()
                    own.probes = 0
                    await guest.resume()
                    await until(lambda: own.probes >= 3)
                    assert theirs.probes == 0

    asyncio.run(main())
