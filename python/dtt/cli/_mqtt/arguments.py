"""The command line of ``dtt mqtt``."""

from __future__ import annotations

from typing import Any

from dtt.cli._keeper._arguments import add_keeper
from dtt.cli._shared import _options


def add_mqtt(commands: Any) -> None:
    description = """\
Bridge this site's MQTT 5 broker to those of other sites, until Ctrl-C or SIGTERM (experimental). Each site runs one bridge with
the same ticket. At least one filter is needed, and each kind may be repeated. The exit code is 4 if the broker or the topic
refuses the bridge."""
    example = 'dtt mqtt --ticket-file ticket --dir bridge --broker mqtt://localhost --both "#"'
    parser = _options.command(commands, "mqtt", description, example)
    _options.section(parser, "topic").add_argument(
        "--ticket-file", metavar="FILE", type=_options.file, required=True, help="the ticket that the sites share"
    )
    parser.add_argument("--broker", metavar="URL", required=True, help="mqtt://HOST[:PORT], or mqtts:// for TLS")

    directions = {
        "--out": "MQTT topics to send to the other sites",
        "--in": "MQTT topics to take from the other sites",
        "--both": "the same as --out and --in together",
    }
    for flag, help in directions.items():
        parser.add_argument(flag, metavar="FILTER", action="append", default=[], help=help)

    parser.add_argument(
        "--prefix",
        metavar="PREFIX",
        help="add PREFIX/ to the topics that leave; only topics with it enter, and lose it",
    )
    parser.add_argument(
        "--refill",
        metavar="FILTER",
        action="append",
        default=[],
        help="this site's own retained topics to write back after the broker has lost them (default: none)",
    )
    parser.add_argument(
        "--no-refill",
        metavar="FILTER",
        action="append",
        default=[],
        help="retained topics never to write back, whichever site they come from",
    )
    parser.add_argument("--username", metavar="NAME", help="the bridge's user at the broker")
    _options.add_password(parser)
    parser.add_argument(
        "--ca-file",
        metavar="FILE",
        type=_options.file,
        help="certificates to trust for mqtts:// (default: the system's)",
    )
    parser.add_argument(
        "--cert-file", metavar="FILE", type=_options.file, help="the bridge's client certificate for mqtts://"
    )
    parser.add_argument(
        "--cert-key-file", metavar="FILE", type=_options.file, help="that certificate's key (default: in --cert-file)"
    )
    parser.add_argument(
        "--max-age",
        metavar="SECONDS",
        type=_options.expiry,
        help="drop arriving messages that are older, except a topic's latest retained one (default: no limit)",
    )
    add_keeper(parser, "mqtt")
    parser.set_defaults(run=_options.runs("_mqtt.command"), hint="; each filter needs its own --in, --out or --both")
