"""The command lines of ``dtt gateway``, ``dtt doctor``, ``dtt testnet`` and ``dtt peek``."""

from __future__ import annotations

import argparse
from typing import Any

from dtt.cli._shared import _options

TESTNET = """\
Run a DHT on 127.0.0.1 until Ctrl-C or SIGTERM. The first line of the output is the list for --bootstrap or $DTT_BOOTSTRAP. With
--port, 127.0.0.1:PORT is enough."""
TESTNET_EXAMPLE = "dtt testnet --port 7000"
PEEK = "Print a topic's records in the DHT, without joining the topic."
PEEK_EXAMPLE = "dtt peek --ticket-file ticket"


def add_gateway(commands: Any) -> None:
    description = "Serve the DHT to web pages over HTTP. The first line of the output is the gateway's URL."
    parser = _options.command(commands, "gateway", description, "dtt gateway --port 8470")
    parser.add_argument(
        "--bind", metavar="ADDRESS", default="127.0.0.1", help="the address to listen on (default: 127.0.0.1)"
    )
    parser.add_argument(
        "--port", type=_options.whole_number(0, 65535), default=8470, help="the TCP port, or 0 for any (default: 8470)"
    )
    parser.add_argument(
        "--rate",
        metavar="COUNT",
        type=_options.whole_number(1),
        default=300,
        help="the limit of requests per minute from one address (default: 300)",
    )
    parser.add_argument("--behind-proxy", action="store_true", help="take that address from X-Forwarded-For")
    _options.add_network(parser, relay=False)
    parser.set_defaults(run=_options.runs("_network._gateway"))


def add_doctor(commands: Any) -> None:
    description = """\
Test UDP, the DHT, the NAT, IPv6, port mapping and each relay, and suggest remedies. The exit code is 1 if the DHT cannot be
reached. The output has this machine's public address, and no secret."""
    parser = _options.command(commands, "doctor", description, "dtt doctor --json")
    _options.add_network(parser, relay=False)
    _options.add_relay(parser)
    _options.add_no_internet(parser)
    parser.add_argument("--json", action="store_true", help="print JSON")
    parser.set_defaults(run=_options.runs("_network._doctor"), hint="")


def add_testnet(commands: Any) -> None:
    testnet = _options.command(commands, "testnet", TESTNET, TESTNET_EXAMPLE)
    testnet.add_argument("nodes", metavar="NODES", type=int, nargs="?", default=16, help="2 to 256 (default: 16)")
    testnet.add_argument(
        "--port",
        metavar="PORT",
        type=int,
        help="the UDP port of the first node, 1 to 65535 (default: any that is free)",
    )
    testnet.add_argument("--json", action="store_true", help="the bootstrap list as JSON")
    testnet.set_defaults(run=run_testnet)


def add_peek(commands: Any) -> None:
    peek = _options.command(commands, "peek", PEEK, PEEK_EXAMPLE)
    _options.add_topic(peek)
    _options.add_network(peek, relay=False)
    peek.add_argument("--json", action="store_true", help="print JSON")
    peek.set_defaults(run=run_peek)


def run_peek(options: argparse.Namespace) -> int:
    import asyncio

    from dtt.cli._network import _peek

    return asyncio.run(_peek.run(options))


def run_testnet(options: argparse.Namespace) -> int:
    from dtt.cli._network import _testnet

    return _testnet.run(options)
