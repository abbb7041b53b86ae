"""``dtt ticket`` and ``dtt id``, with their command lines."""

from __future__ import annotations

import argparse
import json
import sys
from typing import Any

import dtt
from dtt.cli._shared import _ids, _key_file, _notices, _options, _streams

TICKET = """\
Print the ticket of a new topic. Keep it secret: whoever has it can join. With --secret-file, print the ticket of the topic with
that name and secret, and with --public that of the topic without a secret."""
TICKET_EXAMPLE = 'dtt ticket "Book club"'
ID = "Print the id of the key in --key-file. Without that option, print the id of a new key that is not saved."
ID_EXAMPLE = "dtt id --key-file node.key"


def add_ticket(commands: Any) -> None:
    ticket = _options.command(commands, "ticket", TICKET, TICKET_EXAMPLE)
    ticket.add_argument("name", metavar="NAME", type=_options.name, nargs="?", help="the topic's name")
    _options.add_secret(ticket)
    ticket.add_argument("--json", action="store_true", help="print JSON")
    ticket.set_defaults(run=run_ticket)


def add_id(commands: Any) -> None:
    ids = _options.command(commands, "id", ID, ID_EXAMPLE)
    _options.add_key(ids)
    shown = ids.add_mutually_exclusive_group()
    shown.add_argument("--checksum", action="store_true", help="append a checksum that detects typos")
    shown.add_argument(
        "--topic", metavar="NAME", type=_options.name, help="print the id of this topic in protocol version 1"
    )
    ids.add_argument("--json", action="store_true", help="print JSON")
    ids.set_defaults(run=run_id)


def run_ticket(options: argparse.Namespace) -> int:
    _streams.make_output_private()
    secret = _options.given_secret(options)
    if secret is None and not options.public:
        ticket = dtt.Ticket.create(options.name)
        if options.name is not None:
            print("dtt: this is a new topic; with --secret-file it is the one of that secret", file=sys.stderr)
    elif options.name is None:
        option = "--public" if options.public else "--secret-file"
        raise dtt.InvalidArgumentError(f"{option}: NAME is needed as well")
    else:
        _notices.tell_hidden("NAME", options.name)
        topic, secret = _options.in_version_2(options, options.name, secret)
        ticket = topic if isinstance(topic, dtt.Ticket) else dtt.Ticket.from_secret(topic, secret or b"")
    print(json.dumps({"ticket": str(ticket)}) if options.json else ticket)
    return 0


def run_id(options: argparse.Namespace) -> int:
    if options.topic is not None:
        what, value = "topic", str(dtt.TopicId(options.topic))
    else:
        key = _key_file.key(options.key_file).id
        what, value = "id", _ids.with_checksum(key) if options.checksum else str(key)
    print(json.dumps({what: value}) if options.json else value)
    return 0
