"""The command ``dtt``: its command line, and its exit codes. docs/reference/command.md is its manual."""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import sys
from collections.abc import Callable, Sequence
from typing import Any

import dtt
from dtt.cli import _arguments, _ids, _old, _options, _system, _warnings
from dtt.cli._streams import prepare as prepare_streams

#: The exit code after Ctrl-C, as in shells.
INTERRUPTED = 130

#: The exit codes after SIGTERM, and after the end of the terminal, as in shells.
TERMINATED, HUNG_UP = 143, 129

#: The exit code if the reader of the output has exited: what shells report for SIGPIPE.
BROKEN_PIPE = 141

#: The exit code if nobody came in time to take a message or a request.
NOBODY = 3

#: The exit codes if a request was refused, and if it got no answer although it may have run.
REFUSED, NO_ANSWER = 4, 5

#: The exit code if messages are missing from the output, or a key has no value.
MISSING = 6

#: The exit code if ``dtt status`` shows trouble.
TROUBLE = 7


class Failed(Exception):
    """Ends the command with a message and an exit code."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


def exit_code(error: Exception) -> int:
    """The code of a command that an error ends."""
    if isinstance(error, Failed):
        return error.code
    codes = {dtt.InvalidArgumentError: 2, dtt.NotAMemberError: NOBODY, dtt.RefusedError: REFUSED}
    return next((code for kind, code in codes.items() if isinstance(error, kind)), 1)


def parser() -> argparse.ArgumentParser:
    """The command line."""
    main = _options.Parser(prog="dtt", description="Programs find each other by a name and a secret, and talk.")
    main.add_argument("--version", action="version", version=f"dtt {dtt.__version__}")
    commands = main.add_subparsers(dest="command", required=True, metavar="COMMAND")

    chat = _options.command(commands, "chat", "a terminal chat with everyone on a topic", CHAT, CHAT_EXAMPLE)
    _options.add_topic(chat)
    chat.add_argument("--nick", help="how others see you (default: the beginning of your id)")
    _options.add_network(chat, relay=True)
    _options.add_key(chat)
    chat.add_argument(
        "--history",
        metavar="COUNT",
        type=int,
        help="how many of the last messages are shown that were sent before you came "
        f"(default: delivery.history in $DTT_CONFIG, or {_options.HISTORY})",
    )
    chat.add_argument(
        "--log",
        metavar="FILE",
        type=_options.file,
        help="where the chat's messages are kept, so that the next chat has them (default: a log for each topic in "
        "this user's state folder)",
    )
    chat.add_argument("--no-log", dest="log", action="store_const", const="", help="do not keep messages on disk")
    chat.add_argument(
        "--save-to", metavar="FOLDER", type=_options.file, help="where files of others are saved (default: nowhere)"
    )
    chat.add_argument("--json", action="store_true", help="events as lines of JSON; lines of the input are sent")
    chat.add_argument(
        "--wait",
        metavar="SECONDS",
        type=_options.wait,
        default=60.0,
        help="how long a line of the input waits until someone is there to hear it (default: 60)",
    )
    chat.set_defaults(run=run_chat)

    _arguments.add_commands(commands)

    ticket = _options.command(
        commands, "ticket", "a new ticket, which lets others into a topic", TICKET, TICKET_EXAMPLE
    )
    ticket.add_argument("name", metavar="NAME", type=_options.name, nargs="?", help="a name for people to see")
    _options.add_secret(ticket)
    ticket.add_argument("--json", action="store_true", help="as JSON")
    ticket.set_defaults(run=run_ticket)

    testnet = _options.command(
        commands, "testnet", "a DHT on this machine, for trying things, until Ctrl-C", TESTNET, TESTNET_EXAMPLE
    )
    testnet.add_argument("nodes", metavar="NODES", type=int, nargs="?", default=16, help="2 to 256 (default: 16)")
    testnet.add_argument(
        "--port",
        metavar="PORT",
        type=int,
        help="the UDP port of the first node, 1 to 65535 (default: any that is free)",
    )
    testnet.add_argument("--json", action="store_true", help="the bootstrap list as JSON")
    testnet.set_defaults(run=run_testnet)

    peek = _options.command(commands, "peek", "what the slots of a topic hold right now", PEEK, PEEK_EXAMPLE)
    _options.add_topic(peek)
    _options.add_network(peek, relay=False)
    peek.add_argument("--json", action="store_true", help="as JSON")
    peek.set_defaults(run=run_peek)

    ids = _options.command(commands, "id", "a node's id, and the key file that it is made of", ID, ID_EXAMPLE)
    _options.add_key(ids)
    shown = ids.add_mutually_exclusive_group()
    shown.add_argument("--checksum", action="store_true", help="with a checksum, so that a typing error is noticed")
    shown.add_argument(
        "--topic", metavar="NAME", type=_options.name, help="show the id of this topic of version 1 instead"
    )
    ids.add_argument("--json", action="store_true", help="as JSON")
    ids.set_defaults(run=run_id)
    return main


CHAT = """\
Talks with everyone who joins a topic of the same name with the same secret, or with the same ticket. It sends what you type,
"/send PATH" sends a file, and "/who" lists the members. Ctrl-D, Ctrl-C or SIGTERM ends it, and it tells its neighbors. The next
chat on the topic begins with the last lines, also those that others wrote meanwhile.

If the input is a file or a pipe, or with --json, each line waits until someone is there to hear it. If nobody comes within
--wait, the command does not send the line and ends with code 3. At a terminal no line waits, and the chat tells you that
nobody hears you."""
CHAT_EXAMPLE = """\
  dtt chat my-topic --secret-file secret
  dtt chat --ticket-file ticket --save-to Downloads
  echo "the build is done" | dtt chat my-topic --secret-file secret --wait 30"""
TICKET = """\
Prints a ticket of a new topic. Whoever has the ticket can join, and nobody else can: it is a secret. With --secret-file it is the
ticket of the topic with this name and secret."""
TICKET_EXAMPLE = """\
  dtt ticket "Book club"
  dtt ticket my-topic --secret-file secret"""
TESTNET = """\
Runs a DHT on 127.0.0.1 until Ctrl-C or SIGTERM. The first line of the output is its bootstrap list, for --bootstrap and
$DTT_BOOTSTRAP. With --port the first node's address is known beforehand, and is enough as a list."""
TESTNET_EXAMPLE = """\
  dtt testnet --port 7000
  DTT_BOOTSTRAP=127.0.0.1:7000 dtt chat my-topic        # in two other terminals"""
PEEK = """\
Reads the records that the DHT holds for a topic now, without joining it."""
PEEK_EXAMPLE = """\
  dtt peek my-topic --secret-file secret"""
ID = """\
Shows the id that a node has with a key file, which is made if it is not there. Without a file the id is of a new key that is
kept nowhere. With --topic it is the id that a topic of protocol version 1 has, for programs that speak that version."""
ID_EXAMPLE = """\
  dtt id --key-file node.key
  dtt id --topic my-topic"""


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the command and returns its exit code: 0, 1 for an error, 2 for wrong use, or one of those above."""
    arguments = sys.argv[1:] if arguments is None else arguments
    # A closed stream must not pass for an empty message, or swallow messages.
    prepare_streams(closed_is_error=next(iter(arguments), "") in ("pub", "sub", "request", "set", "get"))
    commands = parser()
    options, others = commands.parse_known_args(_old.in_full(arguments))
    if others:
        hint = "" if others[0].startswith("-") else getattr(options, "hint", "; a name with spaces needs quotes")
        commands.error(f"unrecognized arguments: {' '.join(others)}{hint}")
    run: Callable[[argparse.Namespace], Any] = options.run
    try:
        with _warnings.explaining(options):
            return int(run(options) or 0)
    except KeyboardInterrupt:
        return INTERRUPTED
    except (Failed, dtt.DttError, OSError) as error:
        if isinstance(error, OSError) and _system.has_no_reader(error):
            # The reader of our output has ended, as `head` does. Python would report that again at its end.
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
            return BROKEN_PIPE
        _options.tell(str(error))
        return exit_code(error)


def run_chat(options: argparse.Namespace) -> int:
    from dtt.cli import _chat

    return asyncio.run(_chat.run(options))


def run_peek(options: argparse.Namespace) -> int:
    from dtt.cli import _peek

    return asyncio.run(_peek.run(options))


def run_testnet(options: argparse.Namespace) -> int:
    from dtt.cli import _testnet

    return _testnet.run(options)


def run_ticket(options: argparse.Namespace) -> int:
    secret = _options.secret(options.secret_file)
    if secret is None:
        ticket = dtt.Ticket.create(options.name)
        if options.name is not None:
            print("dtt: this is a new topic; with --secret-file it is the one of that secret", file=sys.stderr)
    elif options.name is None:
        raise dtt.InvalidArgumentError("--secret-file: NAME is needed as well")
    else:
        _options.tell_hidden("NAME", options.name)
        ticket = dtt.Ticket.from_secret(options.name, secret)
    print(json.dumps({"ticket": str(ticket)}) if options.json else ticket)
    return 0


def run_id(options: argparse.Namespace) -> int:
    if options.topic is not None:
        what, value = "topic", str(dtt.TopicId(options.topic))
    else:
        key = _options.key(options.key_file).id
        what, value = "id", _ids.with_checksum(key) if options.checksum else str(key)
    print(json.dumps({what: value}) if options.json else value)
    return 0
