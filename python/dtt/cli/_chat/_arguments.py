"""The command line of ``dtt chat``."""

from __future__ import annotations

import argparse
from typing import Any

from dtt.cli._shared import _configs, _options

CHAT = """\
Chat with the members of a topic, starting with its last messages. "/send PATH" sends a file, "/who" lists the members, and
Ctrl-D quits.

With piped input or --json, each line waits for another member. If none comes within --wait, the exit code is 3."""
CHAT_EXAMPLE = "dtt chat --ticket-file ticket --nick ann"


def add_chat(commands: Any) -> None:
    chat = _options.command(commands, "chat", CHAT, CHAT_EXAMPLE)
    _options.add_topic(chat)
    chat.add_argument("--nick", help="your display name (default: the beginning of your id)")
    _options.add_network(chat, relay=True)
    _options.add_key(chat)
    chat.add_argument(
        "--history",
        metavar="COUNT",
        type=int,
        help=f"how many earlier messages to show (default: delivery.history in $DTT_CONFIG, or {_configs.HISTORY})",
    )
    chat.add_argument(
        "--log",
        metavar="FILE",
        type=_options.file,
        help="the chat's log (default: one for each topic, in the state folder)",
    )
    chat.add_argument("--no-log", dest="log", action="store_const", const="", help="do not keep messages on disk")
    chat.add_argument(
        "--save-to", metavar="FOLDER", type=_options.file, help="where to save received files (default: nowhere)"
    )
    chat.add_argument("--json", action="store_true", help="print events as lines of JSON")
    chat.add_argument(
        "--wait",
        metavar="SECONDS",
        type=_options.wait,
        default=60.0,
        help="how long a piped line waits for another member (default: 60)",
    )
    chat.set_defaults(run=run_chat)


def run_chat(options: argparse.Namespace) -> int:
    import asyncio

    from dtt.cli._chat import _chat

    return asyncio.run(_chat.run(options))
