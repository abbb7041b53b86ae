"""The UDP port that DHT queries leave from, for a node and for ``dtt doctor``."""

from __future__ import annotations

import contextlib
import json
import socket
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import PATIENCE
from test_cli import PATIENT, dtt_command, free_port

import dtt
from dtt import blocking


@pytest.fixture
def silent() -> Iterator[socket.socket]:
    """A UDP socket that never answers."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as bound:
        bound.bind(("127.0.0.1", 0))
        bound.settimeout(PATIENCE)
        yield bound


def address_of(router: socket.socket) -> str:
    return f"127.0.0.1:{router.getsockname()[1]}"


def port_of_first_query(router: socket.socket, port: int | str) -> int:
    config = dtt.Testnet.node_config_for([address_of(router)]).with_options(f"dht.port={port}")
    with blocking.Node(config) as node, node.join(dtt.Ticket.create()):
        _, (_, source) = router.recvfrom(2048)
    return int(source)


def dht_check(bootstrap: str, options: str) -> Any:
    done = dtt_command("doctor", "--json", "--bootstrap", bootstrap, DTT_CONFIG=f"{PATIENT},{options}")
    return next(check for check in json.loads(done.stdout)["checks"] if check["name"] == "dht")


def test_by_default_a_node_avoids_bittorrents_port(silent: socket.socket) -> None:
    assert port_of_first_query(silent, "default") != 6881


def test_a_node_uses_the_configured_port(silent: socket.socket) -> None:
    port = free_port()
    assert port_of_first_query(silent, port) == port


def test_the_doctor_uses_the_configured_port_and_names_it(silent: socket.socket) -> None:
    port = free_port()
    check = dht_check(address_of(silent), f"dht.port={port}")

    sources = set()
    silent.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            _, (_, source) = silent.recvfrom(2048)
            sources.add(source)

    assert port in sources
    assert check["works"] is False
    assert f"port {port}" in check["detail"]
    assert "unset dht.port" in check["advice"]


def test_the_doctor_says_that_the_port_is_in_use(testnet: dtt.Testnet, silent: socket.socket) -> None:
    port = silent.getsockname()[1]
    check = dht_check(testnet.bootstrap[0], f"dht.port={port}")
    assert check["works"]
    assert f"port {port} (dht.port) is in use" in check["detail"]


def test_the_doctor_leaves_a_servers_port_alone(testnet: dtt.Testnet, silent: socket.socket) -> None:
    check = dht_check(testnet.bootstrap[0], f"dht.port={silent.getsockname()[1]},dht.server_mode=true")
    assert check["works"]
    assert "dht.port" not in check["detail"]
