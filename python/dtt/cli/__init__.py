"""The command ``dtt``: its entry point. command.md and services.md in docs/reference are its manual.

Each folder has one group of commands. A group declares its arguments in a module of their own, so that a start imports
only the command that runs.
"""

from __future__ import annotations

import argparse
import os
import re
import sys
from collections.abc import Callable, Sequence
from typing import Any

import dtt
from dtt import _logging
from dtt.cli._chat import _arguments as _chat_arguments
from dtt.cli._chat._arguments import CHAT, CHAT_EXAMPLE, run_chat
from dtt.cli._keeper import _arguments as _keeper_arguments
from dtt.cli._mqtt import arguments as _mqtt_arguments
from dtt.cli._network import _arguments as _network_arguments
from dtt.cli._network._arguments import PEEK, PEEK_EXAMPLE, TESTNET, TESTNET_EXAMPLE, run_peek, run_testnet
from dtt.cli._scripts import _arguments as _script_arguments
from dtt.cli._scripts import _identity
from dtt.cli._scripts._identity import ID, ID_EXAMPLE, TICKET, TICKET_EXAMPLE, run_id, run_ticket
from dtt.cli._shared import _diagnostics, _notices, _options, _system, _warnings
from dtt.cli._shared._exit import (
    BROKEN_PIPE,
    HUNG_UP,
    INTERRUPTED,
    MISSING,
    NO_ANSWER,
    NOBODY,
    REFUSED,
    TERMINATED,
    TROUBLE,
    Failed,
    exit_code,
)
from dtt.cli._shared._streams import prepare as prepare_streams

__all__ = [
    "BROKEN_PIPE",
    "CHAT",
    "CHAT_EXAMPLE",
    "HUNG_UP",
    "ID",
    "ID_EXAMPLE",
    "INTERRUPTED",
    "MISSING",
    "NOBODY",
    "NO_ANSWER",
    "PEEK",
    "PEEK_EXAMPLE",
    "REFUSED",
    "TERMINATED",
    "TESTNET",
    "TESTNET_EXAMPLE",
    "TICKET",
    "TICKET_EXAMPLE",
    "TROUBLE",
    "Failed",
    "exit_code",
    "main",
    "parser",
    "prepare_streams",
    "run_chat",
    "run_id",
    "run_peek",
    "run_testnet",
    "run_ticket",
]


#: The commands that scripts start again and again. Declaring the arguments of all others would slow each start.
_FREQUENT: dict[str, Callable[[Any], None]] = {
    "pub": _script_arguments.add_pub,
    "sub": _script_arguments.add_sub,
    "request": _script_arguments.add_request,
    "set": _script_arguments.add_values,
    "get": _script_arguments.add_values,
    "delete": _script_arguments.add_values,
}


def parser(command: str = "") -> argparse.ArgumentParser:
    """The command line, or a part of it that has ``command``."""
    main = _options.Parser(prog="dtt", usage="dtt COMMAND [OPTION ...]")
    main.add_argument("--version", action="version", version=f"dtt {dtt.__version__}")
    commands = main.add_subparsers(dest="command", required=True, metavar="COMMAND", prog="dtt")
    if command in _FREQUENT:
        _FREQUENT[command](commands)
        return main

    _chat_arguments.add_chat(commands)
    _script_arguments.add_pub(commands)
    _script_arguments.add_sub(commands)
    _script_arguments.add_values(commands)
    _script_arguments.add_members(commands)
    _script_arguments.add_request(commands)
    _script_arguments.add_reply(commands)
    _keeper_arguments.add_keep(commands)
    _mqtt_arguments.add_mqtt(commands)
    _keeper_arguments.add_status(commands)
    _script_arguments.add_access(commands)
    _network_arguments.add_gateway(commands)
    _script_arguments.add_log(commands)
    _network_arguments.add_doctor(commands)
    _identity.add_ticket(commands)
    _network_arguments.add_testnet(commands)
    _network_arguments.add_peek(commands)
    _identity.add_id(commands)
    return main


def _command_first(arguments: Sequence[str]) -> list[str]:
    """People also write ``-v`` before the command."""
    for place, argument in enumerate(arguments):
        if re.fullmatch("-v+|--verbose", argument) is None:
            return [argument, *arguments[:place], *arguments[place + 1 :]]
    return list(arguments)


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the command and returns its exit code: 0, 1 for an error, 2 for wrong use, or one of those above."""
    arguments = _command_first(sys.argv[1:] if arguments is None else arguments)
    command = next(iter(arguments), "")
    # A closed stream must not pass for an empty message, or swallow messages.
    prepare_streams(closed_is_error=command in ("pub", "sub", "request", "set", "get"))
    commands = parser(command)
    options, others = commands.parse_known_args(arguments)
    if others:
        hint = "" if others[0].startswith("-") else getattr(options, "hint", "; a name with spaces needs quotes")
        commands.error(f"unrecognized arguments: {' '.join(others)}{hint}")
    run: Callable[[argparse.Namespace], Any] = options.run
    try:
        with _diagnostics.printing(getattr(options, "verbose", 0)), _warnings.explaining(options):
            try:
                return int(run(options) or 0)
            finally:
                # The engine's last lines still need this block's handler and filters.
                _logging.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except (Failed, dtt.DttError, OSError) as error:
        if isinstance(error, OSError) and _system.has_no_reader(error):
            # The reader of our output has ended, as `head` does. Python would report that again at its end.
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
            return BROKEN_PIPE
        _notices.tell(str(error))
        return exit_code(error)
