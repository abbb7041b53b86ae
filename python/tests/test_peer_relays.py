"""What a node sends to its own relays, to those of peers and to the address service.

The suite rust/unlocked and the network lab use real relays.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

import pytest
from aiohttp import web
from conftest import PATIENCE

import dtt

# The first bytes of frames in iroh's relay protocol.
CHALLENGE, CONFIRMATION, PING, PONG = b"\x00", b"\x02", b"\x09", b"\x0a"
#: A frame with one datagram or with several: its first byte from the sender, and toward the receiver. An id follows that byte.
FORWARDED = {b"\x04": b"\x06", b"\x05": b"\x07"}


class Relay:
    """Admits every client, forwards datagrams, and records the requests."""

    def __init__(self, probe_status: int) -> None:
        self.url = ""
        self.probe_status = probe_status
        self.probes = 0
        self.authorizations: list[str | None] = []
        self.clients: dict[bytes, web.WebSocketResponse] = {}

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path != "/relay":
            self.probes += 1
            return web.Response(status=self.probe_status)

        self.authorizations.append(request.headers.get("Authorization"))
        client = web.WebSocketResponse(protocols=["iroh-relay-v2"])
        with contextlib.suppress(ConnectionError):
            await client.prepare(request)
            await client.send_bytes(CHALLENGE + bytes(16))
            proof = (await client.receive()).data
            if not isinstance(proof, bytes):
                return client
            sender = proof[1:33]
            await client.send_bytes(CONFIRMATION)
            self.clients[sender] = client
            async for frame in client:
                if isinstance(frame.data, bytes):
                    await self._take(sender, frame.data[:1], frame.data[1:])
        return client

    async def _take(self, sender: bytes, kind: bytes, content: bytes) -> None:
        if kind == PING:
            await self.clients[sender].send_bytes(PONG + content)
        elif kind in FORWARDED and (receiver := self.clients.get(content[:32])) is not None:
            await receiver.send_bytes(FORWARDED[kind] + sender + content[32:])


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


@contextlib.asynccontextmanager
async def recording_proxy(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[list[str]]:
    """Takes the HTTPS requests of the nodes that start from now on, passes none on, and gives the hosts that they are for."""
    hosts: list[str] = []

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        hosts.extend((await reader.readline()).decode().split()[1:2])
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as server:
        for name in "http_proxy", "https_proxy", "all_proxy", "no_proxy":
            monkeypatch.delenv(name, raising=False)
            monkeypatch.delenv(name.upper(), raising=False)
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        yield hosts


@pytest.mark.parametrize("address_hints", ["auto", "off"])
def test_members_with_their_own_relay_meet_without_the_address_service(
    testnet: dtt.Testnet, monkeypatch: pytest.MonkeyPatch, address_hints: str
) -> None:
    async def main() -> None:
        async with recording_proxy(monkeypatch) as hosts, running_relay(200) as relay:
            config = testnet.node_config(relays=[relay.url], address_lookups="default")
            config = config.with_options(f"address_hints={address_hints}")
            ticket = dtt.Ticket.create()
            async with dtt.Node(config) as ann, dtt.Node(config) as bob, ann.join(ticket), bob.join(ticket) as topic:
                await topic.joined(PATIENCE)
                await until(lambda: len(relay.clients) == 2)
            assert hosts == []

    asyncio.run(main())


def test_a_node_with_its_own_relay_can_ask_for_the_address_service(
    testnet: dtt.Testnet, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with recording_proxy(monkeypatch) as hosts, running_relay(200) as relay:
            async with dtt.Node(testnet.node_config(relays=[relay.url], address_lookups="always")):
                await until(lambda: hosts)
            assert set(hosts) == {"dns.iroh.link:443"}

    asyncio.run(main())
