"""The command lines of the commands for scripts and services."""

from __future__ import annotations

import argparse
import importlib
from collections.abc import Callable
from typing import Any

from dtt.cli import _options


def add_commands(commands: Any) -> None:
    """Adds pub, sub, those of values, members, request, reply, keep, status, those of managed topics, gateway, log and
    doctor."""
    for add in (_pub, _sub, _values, _members, _request, _reply, _keep, _status, _access, _gateway, _log, _doctor):
        add(commands)


def _runs(module: str) -> Callable[[argparse.Namespace], Any]:
    """Imports a command's module only when it runs."""
    return lambda options: importlib.import_module(f"dtt.cli._{module}").run(options)


def _on_topic(
    commands: Any, name: str, help: str, description: str, example: str, word: str | None = None
) -> argparse.ArgumentParser:
    parser = _options.command(commands, name, help, description, example)
    _options.add_topic(parser, word)
    _options.add_network(parser, relay=True)
    _options.add_key(parser)
    parser.set_defaults(run=_runs(name))
    return parser


def _add_time(parser: argparse.ArgumentParser, option: str, help: str, default: float | None = 30) -> None:
    shown = "no limit" if default is None else default
    parser.add_argument(
        option, metavar="SECONDS", type=_options.wait, default=default, help=f"{help} (default: {shown})"
    )


def _add_message(parser: argparse.ArgumentParser, group: Any) -> None:
    group.add_argument("-m", "--message", metavar="TEXT", help="the content (default: all of the standard input)")
    parser.set_defaults(
        hint="; the content comes by --message or the standard input, and a name with spaces needs quotes"
    )


def _add_stores(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--stores",
        metavar="COUNT",
        type=_options.whole_number(0, 8),
        default=0,
        help="succeed only if so many other members have it in their logs",
    )


def _pub(commands: Any) -> None:
    description = """\
Sends messages to all members of a topic. It succeeds only if another member has confirmed each message, or if the unconfirmed
ones are in the log of --log. Otherwise it exits with 3."""
    example = """\
  dtt pub --ticket-file ticket -m "the build is done"
  dtt pub --ticket-file ticket --lines --log outbox"""
    parser = _on_topic(commands, "pub", "send a message", description, example)
    source = parser.add_mutually_exclusive_group()
    _add_message(parser, source)
    source.add_argument("-l", "--lines", action="store_true", help="each line of the input is a message")
    parser.add_argument(
        "--log", metavar="FILE", type=_options.file, help="keeps the messages for members who come later"
    )
    _add_stores(parser)
    _add_time(parser, "--wait", "how long to wait for a member, and then for each confirmation")


def _sub(commands: Any) -> None:
    description = """\
Prints the messages of a topic, each followed by a line feed. With --log and --resume it goes on where it stopped printing,
and prints what was published meanwhile. --json shows a cursor for each message, after which --after goes on."""
    example = """\
  dtt sub --ticket-file ticket
  dtt sub --ticket-file ticket --log inbox --resume --until-caught-up
  dtt sub --ticket-file ticket --json --log inbox --after 0 --count 10"""
    parser = _on_topic(commands, "sub", "print messages", description, example)
    form = parser.add_mutually_exclusive_group()
    form.add_argument("--json", action="store_true", help="a line of JSON for each message")
    form.add_argument("--raw", action="store_true", help="no line feed after a message")
    parser.add_argument("--count", metavar="COUNT", type=_options.whole_number(1), help="exit after so many messages")
    parser.add_argument("--log", metavar="FILE", type=_options.file, help="where the messages are kept")
    start = parser.add_mutually_exclusive_group()
    start.add_argument(
        "--after",
        metavar="CURSOR",
        type=_options.cursor,
        help="begin after this cursor of the log; 0 for all",
    )
    start.add_argument(
        "--history", metavar="COUNT", type=_options.whole_number(0), help="begin with so many earlier messages"
    )
    start.add_argument("--resume", action="store_true", help="begin after the last message printed with this flag")
    parser.add_argument(
        "--until-caught-up", action="store_true", help="exit once the messages that members hold are printed"
    )
    _add_time(parser, "--wait", "exit with 3 if no message comes for so long", None)


def _values(commands: Any) -> None:
    outcome = """\
It succeeds only if another member has confirmed that, or if the write is in the log of --log. Otherwise it exits with 3."""
    description = f"Gives a key a new value on every member of a topic.\n{outcome}"
    example = "  dtt set --ticket-file ticket kitchen/temp -m 21.5"
    setting = _on_topic(commands, "set", "give a key a value", description, example, "KEY")
    _add_message(setting, setting)
    description = f"Deletes a key's value on every member of a topic.\n{outcome}"
    example = """\
  dtt delete --ticket-file ticket cellar/leak
  dtt delete --ticket-file ticket --filter 'cellar/#'"""
    deleting = _on_topic(commands, "delete", "delete a key's value", description, example, "KEY")
    deleting.add_argument("--filter", help="in place of KEY: delete every key that matches, and print how many")
    for parser in setting, deleting:
        _add_stores(parser)
        _add_time(parser, "--wait", "how long to wait for a member, and then for its confirmation")
    description = """\
Catches up with the other members, and prints each value whose key matches FILTER: key and content, with a tab between them.
In a filter, + matches one level, and a final # zero or more. The default is #. It exits with 3 if nobody is there, and with 6
if FILTER is a key that has no value."""
    example = """\
  dtt get --ticket-file ticket "+/temp"
  dtt get --ticket-file ticket "kitchen/#" --watch --json"""
    getting = _on_topic(commands, "get", "print values", description, example, "[FILTER]")
    getting.add_argument("--watch", action="store_true", help="print values as they arrive and change, until Ctrl-C")
    form = getting.add_mutually_exclusive_group()
    form.add_argument("--json", action="store_true", help="a line of JSON for each value")
    form.add_argument("--raw", action="store_true", help="only the content, as it is")
    _add_time(getting, "--wait", "how long catching up may take; 0 reads the log alone")
    for parser in setting, deleting, getting:
        parser.add_argument("--log", metavar="FILE", type=_options.file, help="where this member keeps its values")
        parser.set_defaults(run=_runs("values"))


def _members(commands: Any) -> None:
    description = "Lists the members of a topic that are there now: id, nick and status, with tabs between them."
    parser = _on_topic(commands, "members", "list who is there", description, "  dtt members --ticket-file ticket")
    parser.add_argument("--json", action="store_true", help="a line of JSON for each member")
    _add_time(parser, "--wait", "how long to wait for a first member")


def _request(commands: Any) -> None:
    description = """\
Sends a request to one member, and prints its answer. It exits with 3 if nobody took the request, with 4 if the member refused
it or failed, and with 5 if no answer came although the member may have acted."""
    example = "  dtt request --ticket-file ticket --to printer -m status"
    parser = _on_topic(commands, "request", "ask one member", description, example)
    _add_message(parser, parser)
    parser.add_argument(
        "--to", metavar="MEMBER", type=_options.name, help="an id or a nick (default: any member that takes requests)"
    )
    _add_time(parser, "--wait", "how long to wait for a neighbor, and then for a member that takes the request")
    _add_time(parser, "--timeout", "how long the answer may take")
    parser.add_argument("--show-member", action="store_true", help="tell who answered, on the standard error output")


def _reply(commands: Any) -> None:
    description = """\
Runs COMMAND for each request, without a shell, until Ctrl-C or SIGTERM. The request is its standard input, $DTT_AUTHOR is the id
of the member that asks, and its standard output is the answer. Another exit code than 0 refuses the request."""
    example = "  dtt reply --ticket-file ticket --nick shouter -- tr a-z A-Z"
    parser = _on_topic(commands, "reply", "answer requests with a program", description, example)
    parser.usage = "%(prog)s [NAME] [OPTION ...] -- COMMAND [ARGUMENT ...]"
    parser.add_argument("--nick", help="the name by which requests can choose this member")
    parser.add_argument(
        "--jobs",
        metavar="COUNT",
        type=_options.whole_number(1, 512),
        default=16,
        help="how many commands run at once (default: 16)",
    )
    parser.add_argument(
        "--no-queue", action="store_true", help="answer BUSY while all --jobs run, so that another member is asked"
    )
    _add_time(parser, "--timeout", "how long a command may run before it is killed")
    parser.set_defaults(program=[], hint="; the command comes after --, and a name with spaces needs quotes")


def _keep(commands: Any) -> None:
    description = """\
Stays in the topics of some tickets until Ctrl-C or SIGTERM. It stores their messages, and gives them to members that were away.
It takes up added and deleted ticket files while it runs, and exits with 4 if it was removed from all its topics.
FOLDER/invitations gets the tickets with this member's addresses: whoever joins with one meets the others without the DHT."""
    example = "  dtt keep --dir keeper --port 4433 family.ticket work.ticket"
    parser = _options.command(commands, "keep", "an always-on member that stores messages", description, example)
    parser.add_argument(
        "tickets", metavar="TICKETS", nargs="+", type=_options.file, help="a file with a ticket, or a folder of them"
    )
    parser.add_argument(
        "--dir",
        metavar="FOLDER",
        type=_options.file,
        required=True,
        help="where the log, the key and the invitations are kept",
    )
    parser.add_argument(
        "--port", metavar="PORT", type=_options.whole_number(1, 65535), help="the UDP port (default: any that is free)"
    )
    parser.add_argument("--nick", default="keeper", help="how others see this member (default: keeper)")
    _options.add_network(parser, relay=True)
    _options.add_key(parser)
    parser.add_argument(
        "--admin",
        metavar="ID",
        action="append",
        default=[],
        help="an admin of the managed topics that this keeper owns; may be repeated",
    )
    parser.add_argument(
        "--http",
        metavar="ADDRESS",
        type=_options.listen_address,
        help="serve /healthz and /metrics at HOST:PORT, or at PORT of 127.0.0.1 (default: nowhere)",
    )
    parser.set_defaults(run=_runs("keep"))


def _status(commands: Any) -> None:
    description = """\
Shows how each topic of a running keep, sub, reply or chat is. It exits with 0 if all is well, with 7 if there is trouble, and
with 3 if no such command is running."""
    parser = _options.command(commands, "status", "how a running command is", description, "  dtt status --dir keeper")
    holder = parser.add_mutually_exclusive_group(required=True)
    holder.add_argument("--dir", metavar="FOLDER", type=_options.file, help="the folder of a keeper")
    holder.add_argument("--log", metavar="FILE", type=_options.file, help="the log of a running command")
    holder.add_argument("--key-file", metavar="FILE", type=_options.file, help="the key of a running command")
    parser.add_argument("--json", action="store_true", help="as JSON")
    parser.set_defaults(run=_runs("status"), hint="")


def _access(commands: Any) -> None:
    def add(name: str, help: str, example: str) -> argparse.ArgumentParser:
        description = f"{help.capitalize()}. The exit code is 4 if that is refused, and 3 if nobody answers."
        parser = _options.command(commands, name, help, description, f"  dtt {name} --key-file key {example}")
        _options.add_key(parser)
        source = "--invitation-file" if name in ("accept", "cancel") else "--ticket-file"
        sources = parser.add_mutually_exclusive_group(required=True)
        sources.add_argument(source, dest="ticket_file", metavar="FILE", type=_options.file, help="names the topic")
        if name == "cancel":
            sources.add_argument("--ticket-file", metavar="FILE", type=_options.file, help="the topic of a HANDLE")
        parser.add_argument("--log", metavar="FILE", type=_options.file, help="this member's log; the owner needs it")
        parser.add_argument(
            "--list-from", metavar="ID", help="the member to trust, if the log has lost its access list"
        )
        _options.add_network(parser, relay=True)
        _add_time(parser, "--wait", "how long to wait for a first member, and then for the owner")
        parser.set_defaults(run=_runs("access"), source=source)
        return parser

    description = "Prints the ticket of a new managed topic. It admits only the owner, and whom the owner adds."
    create = _options.command(
        commands, "create", "a new managed topic", description, "  dtt create --key-file key >ticket"
    )
    create.add_argument("name", metavar="NAME", type=_options.name, nargs="?", help="a name for people to see")
    create.add_argument(
        "--key-file", metavar="FILE", type=_options.file, required=True, help="the owner's key, made if it is not there"
    )
    create.set_defaults(run=_runs("access"))
    invite = add("invite", "print an invitation that admits one key", "--ticket-file ticket --role reader >invitation")
    invite.add_argument(
        "--expires", metavar="SECONDS", type=_options.expiry, default=86_400, help="or with a unit, as 2d (default: 1d)"
    )
    add("accept", "use an invitation, and print the topic's ticket", "--invitation-file invitation >ticket")
    cancel = add("cancel", "make an invitation worthless", "--invitation-file invitation")
    cancel.add_argument("handle", metavar="HANDLE", nargs="?", help="as dtt list --invitations shows it")
    grant = add("grant", "admit keys, or raise their role", "--ticket-file ticket --role writer --ids-file ids")
    remove = add("remove", "remove keys for good", "--ticket-file ticket ID")
    for parser in invite, grant:
        parser.add_argument("--role", choices=("reader", "writer", "admin"), required=True, help="what they may do")
        parser.add_argument("--name", help="what the list calls them, in at most 64 bytes; all members can see it")
    remove.add_argument(
        "--name", dest="names", metavar="NAME", action="append", default=[], help="the only member with this name"
    )
    for parser in grant, remove:
        parser.add_argument("ids", metavar="ID", nargs="*", help="as dtt id and dtt list show it; - reads the input")
        parser.add_argument("--ids-file", metavar="FILE", type=_options.file, help="a list of ids; # begins a comment")
    remove.add_argument("--stolen", action="store_true", help="keep only those of their messages that the owner has")
    collect = add("collect", "keep more messages of a removed key", "--ticket-file ticket ID --from KEEPER")
    collect.add_argument("id", metavar="ID", help="the removed key")
    collect.add_argument(
        "--from",
        dest="keepers",
        metavar="KEEPER",
        action="append",
        default=[],
        help="a keeper's id (default: the known ones)",
    )
    add("leave", "remove this key for good; its messages stay", "--ticket-file ticket")
    listing = add("list", "list who has access", "--ticket-file ticket --names")
    shown = listing.add_mutually_exclusive_group()
    shown.add_argument("--names", action="store_true", help="with the name of each key")
    shown.add_argument("--invitations", action="store_true", help="the open invitations instead; for admins")
    listing.add_argument("--json", action="store_true", help="as JSON")


def _gateway(commands: Any) -> None:
    description = "Lets web pages use the DHT over HTTP. It has no secret. The first line of its output is its URL."
    parser = _options.command(commands, "gateway", "the DHT for web pages", description, "  dtt gateway --port 8470")
    parser.add_argument("--bind", metavar="ADDRESS", default="127.0.0.1", help="where it listens (default: 127.0.0.1)")
    parser.add_argument("--port", type=_options.whole_number(0, 65535), default=8470, help="0 is any (default: 8470)")
    parser.add_argument(
        "--rate",
        metavar="COUNT",
        type=_options.whole_number(1),
        default=300,
        help="requests a minute from one address (default: 300)",
    )
    parser.add_argument("--behind-proxy", action="store_true", help="take that address from X-Forwarded-For")
    _options.add_network(parser, relay=False)
    parser.set_defaults(run=_runs("gateway"))


def _log(commands: Any) -> None:
    description = "Reads a log without a network, and leaves it as it is. A running command may be using the log."
    examples = {
        "export": "  dtt log export --ticket-file ticket --log keeper/messages",
        "check": "  dtt log check --ticket-file ticket --log keeper/messages",
        "backup": "  dtt log backup --ticket-file ticket --log keeper/messages --to backup",
    }
    log = _options.command(commands, "log", "export, check or back up a log", description, "\n".join(examples.values()))
    actions = log.add_subparsers(dest="action", required=True, metavar="ACTION")
    for action, help in (
        ("export", "print each message and value as a line of JSON"),
        ("check", "read every message and value, and count"),
        ("backup", "write a consistent copy of the log"),
    ):
        parser = _options.command(actions, action, help, description, examples[action])
        _options.add_topic(parser)
        parser.add_argument("--log", metavar="FILE", type=_options.file, help="the log (default: that of dtt chat)")
        if action == "check":
            parser.add_argument(
                "--damage-only", action="store_true", help="do not fail over messages that never reached the log"
            )
            parser.add_argument("--json", action="store_true", help="as JSON")
        if action == "backup":
            parser.add_argument(
                "--to", metavar="FILE", type=_options.file, required=True, help="the copy; it is replaced"
            )
    log.set_defaults(run=_runs("log"))


def _doctor(commands: Any) -> None:
    description = """\
Tries UDP, each DHT router, IPv6, port mapping and each relay, finds out the kind of NAT, and says what to do about failures. It
exits with 1 if the DHT cannot be reached. Its output has this machine's outside address, and no secret."""
    parser = _options.command(commands, "doctor", "what works on this network", description, "  dtt doctor --json")
    _options.add_network(parser, relay=False)
    _options.add_relay(parser)
    parser.add_argument("--json", action="store_true", help="as JSON")
    parser.set_defaults(run=_runs("doctor"), hint="")
