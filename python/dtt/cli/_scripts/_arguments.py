"""The command lines of the commands for scripts."""

from __future__ import annotations

import argparse
from typing import Any

from dtt.cli._shared import _help, _options, _since


def _on_topic(
    commands: Any, name: str, description: str, example: str, word: str | None = None
) -> argparse.ArgumentParser:
    parser = _options.command(commands, name, description, example)
    _options.add_topic(parser, word)
    _options.add_network(parser, relay=True)
    _options.add_key(parser)
    parser.set_defaults(run=_options.runs(f"_scripts._{name}"))
    return parser


def _add_time(parser: argparse.ArgumentParser, option: str, help: str, default: float | None = 30) -> None:
    shown = "no limit" if default is None else default
    parser.add_argument(
        option, metavar="SECONDS", type=_options.wait, default=default, help=f"{help} (default: {shown})"
    )


def _add_message(parser: argparse.ArgumentParser, group: Any) -> None:
    group.add_argument("-m", "--message", metavar="TEXT", help="the content (default: all of stdin)")
    parser.set_defaults(
        hint="; the content comes by --message or the standard input, and a name with spaces needs quotes"
    )


def _add_stores(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--stores",
        metavar="COUNT",
        type=_options.whole_number(0, 8),
        default=0,
        help="require confirmations from COUNT keepers",
    )


def add_pub(commands: Any) -> None:
    description = """\
Publish messages to all members of a topic. The exit code is 0 if each message was confirmed by another member or is stored in
--log, and otherwise 3."""
    example = 'dtt pub --ticket-file ticket -m "the build is done"'
    parser = _on_topic(commands, "pub", description, example)
    source = parser.add_mutually_exclusive_group()
    _add_message(parser, source)
    source.add_argument("-l", "--lines", action="store_true", help="send each line of stdin as a message")
    source.add_argument("--file", metavar="FILE", type=_options.file, help="send a file in pieces; needs --log")
    parser.add_argument("--log", metavar="FILE", type=_options.file, help="write the messages to this log first")
    _add_stores(parser)
    _add_time(parser, "--wait", "how long to wait for a member, and then for each confirmation")


def add_sub(commands: Any) -> None:
    description = """\
Print a topic's messages, one per line. With --log, continue where the last run stopped, unless a flag says where to begin."""
    example = "dtt sub --ticket-file ticket"
    parser = _on_topic(commands, "sub", description, example)
    form = parser.add_mutually_exclusive_group()
    form.add_argument("--json", action="store_true", help="print a line of JSON for each message")
    form.add_argument("--raw", action="store_true", help="no line feed after a message")
    parser.add_argument("--count", metavar="COUNT", type=_options.whole_number(1), help="exit after COUNT messages")
    parser.add_argument("--log", metavar="FILE", type=_options.file, help="store the messages in this log")
    parser.add_argument("--save", metavar="FOLDER", type=_options.file, help="save files there, and print their paths")
    start = parser.add_mutually_exclusive_group()
    start.add_argument(
        "--after",
        metavar="CURSOR",
        type=_options.cursor,
        help="begin after this cursor of the log; 0 for all",
    )
    history = parser.add_mutually_exclusive_group()
    history.add_argument(
        "--since", metavar="TIME", type=_since.parse, help="print what was sent since: 2h, or '2027-01-31 08:00'"
    )
    history.add_argument(
        "--history", metavar="COUNT", type=_options.whole_number(0), help="begin with COUNT earlier messages"
    )
    start.add_argument("--resume", action="store_true", help="let --since or --history apply to the first run only")
    parser.add_argument("--until-caught-up", action="store_true", help="exit after catching up with the other members")
    _add_time(parser, "--wait", "exit with 3 if no message comes within this time", None)


def add_values(commands: Any) -> None:
    outcome = """\
The exit code is 0 if the write was confirmed by another member or is stored in --log, and otherwise 3."""
    description = f"Set a key's value on every member of a topic.\n{outcome}"
    example = "dtt set --ticket-file ticket kitchen/temp -m 21.5"
    setting = _on_topic(commands, "set", description, example, "KEY")
    _add_message(setting, setting)
    description = f"Delete a key's value on every member of a topic.\n{outcome}"
    example = "dtt delete --ticket-file ticket cellar/leak"
    deleting = _on_topic(commands, "delete", description, example, "KEY")
    deleting.add_argument("--filter", help="in place of KEY: delete every key that matches, and print how many")
    for parser in setting, deleting:
        _add_stores(parser)
        _add_time(parser, "--wait", "how long to wait for a member, and then for its confirmation")
    description = """\
Catch up with the other members, and print the key and content of each value that matches FILTER (default: #). In a filter, +
matches one level, and a final # zero or more. The exit code is 3 if no member is online, and 6 if FILTER is a key without a
value."""
    example = 'dtt get --ticket-file ticket "+/temp"'
    getting = _on_topic(commands, "get", description, example, "[FILTER]")
    getting.add_argument("--watch", action="store_true", help="print values as they arrive and change, until Ctrl-C")
    form = getting.add_mutually_exclusive_group()
    form.add_argument("--json", action="store_true", help="print a line of JSON for each value")
    form.add_argument("--raw", action="store_true", help="print only the content, unchanged")
    _add_time(getting, "--wait", "how long catching up may take; 0 reads the log alone")
    for parser in setting, deleting, getting:
        parser.add_argument("--log", metavar="FILE", type=_options.file, help="store the values in this log")
        parser.set_defaults(run=_options.runs("_scripts._values"))


def add_members(commands: Any) -> None:
    description = "List the members that are online: id, nick and status, separated by tabs."
    parser = _on_topic(commands, "members", description, "dtt members --ticket-file ticket")
    parser.add_argument("--json", action="store_true", help="print a line of JSON for each member")
    _add_time(parser, "--wait", "how long to wait for a first member")


def add_request(commands: Any) -> None:
    description = """\
Send a request to one member, and print its answer. The exit code is 3 if no member took the request, 4 if the member refused it
or failed, and 5 if no answer came, although the member may have acted."""
    example = "dtt request --ticket-file ticket --to printer -m status"
    parser = _on_topic(commands, "request", description, example)
    _add_message(parser, parser)
    parser.add_argument(
        "--to", metavar="MEMBER", type=_options.name, help="an id or a nick (default: any member that takes requests)"
    )
    _add_time(parser, "--wait", "how long to wait for a neighbor, and then for a member that takes the request")
    _add_time(parser, "--timeout", "how long the answer may take")
    parser.add_argument("--show-member", action="store_true", help="print the responder's id to stderr")


def add_reply(commands: Any) -> None:
    description = """\
Run COMMAND for each request, without a shell, until Ctrl-C or SIGTERM. The request is its stdin, $DTT_AUTHOR is the caller's id,
and its stdout is the answer. A nonzero exit code refuses the request."""
    example = "dtt reply --ticket-file ticket --nick shouter -- tr a-z A-Z"
    parser = _on_topic(commands, "reply", description, example)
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


def add_access(commands: Any) -> None:
    def add(name: str, example: str) -> argparse.ArgumentParser:
        summary = _help.SUMMARIES[name].capitalize()
        description = f"{summary}. The exit code is 4 if that is refused, and 3 if nobody answers."
        parser = _options.command(commands, name, description, f"dtt {name} --key-file key {example}")
        _options.add_key(parser, required=True)
        shared = _options.section(parser, "topic")
        source = "--invitation-file" if name in ("accept", "cancel") else "--ticket-file"
        sources = shared.add_mutually_exclusive_group(required=True)
        sources.add_argument(
            source, dest="ticket_file", metavar="FILE", type=_options.file, help="the file that names the topic"
        )
        if name == "cancel":
            sources.add_argument("--ticket-file", metavar="FILE", type=_options.file, help="the topic of a HANDLE")
        shared.add_argument("--log", metavar="FILE", type=_options.file, help="this member's log; the owner needs it")
        shared.add_argument(
            "--list-from", metavar="ID", help="the member to trust, if the log has lost its access list"
        )
        _options.add_network(parser, relay=True)
        _add_time(shared, "--wait", "how long to wait for a first member, and then for the owner")
        parser.set_defaults(run=_options.runs("_scripts._access"), source=source)
        return parser

    description = "Print the ticket of a new managed topic, which admits only listed keys: 1,024 in its whole life."
    create = _options.command(commands, "create", description, "dtt create --key-file key >ticket")
    create.add_argument("name", metavar="NAME", type=_options.name, nargs="?", help="the topic's display name")
    create.add_argument(
        "--key-file", metavar="FILE", type=_options.file, required=True, help="the owner's key; created if missing"
    )
    create.set_defaults(run=_options.runs("_scripts._access"))
    invite = add("invite", "--ticket-file ticket --role reader >invitation")
    invite.add_argument(
        "--expires", metavar="SECONDS", type=_options.expiry, default=86_400, help="lifetime, such as 2d (default: 1d)"
    )
    add("accept", "--invitation-file invitation >ticket")
    cancel = add("cancel", "--invitation-file invitation")
    cancel.add_argument("handle", metavar="HANDLE", nargs="?", help="as dtt list --invitations shows it")
    grant = add("grant", "--ticket-file ticket --role writer --ids-file ids")
    remove = add("remove", "--ticket-file ticket ID")
    for parser in invite, grant:
        parser.add_argument("--role", choices=("reader", "writer", "admin"), required=True, help="the role to give")
        parser.add_argument("--name", help="a name in the access list, up to 64 bytes, visible to all members")
    remove.add_argument(
        "--name", dest="names", metavar="NAME", action="append", default=[], help="select a member by name"
    )
    for parser in grant, remove:
        parser.add_argument("ids", metavar="ID", nargs="*", help="as dtt id and dtt list show it; - reads stdin")
        parser.add_argument(
            "--ids-file",
            metavar="FILE",
            type=_options.file,
            help="a list of ids, or the output of dtt list; # begins a comment",
        )
    remove.add_argument("--stolen", action="store_true", help="keep only those of their messages that the owner has")
    collect = add("collect", "--ticket-file ticket ID --from KEEPER")
    collect.add_argument("id", metavar="ID", help="the removed key")
    collect.add_argument(
        "--from",
        dest="keepers",
        metavar="KEEPER",
        action="append",
        default=[],
        help="a keeper's id (default: the known ones)",
    )
    add("leave", "--ticket-file ticket")
    listing = add("list", "--ticket-file ticket --names")
    shown = listing.add_mutually_exclusive_group()
    shown.add_argument("--names", action="store_true", help="add each key's name")
    shown.add_argument("--invitations", action="store_true", help="list the open invitations (admins only)")
    listing.add_argument("--json", action="store_true", help="print JSON")


def add_log(commands: Any) -> None:
    description = "The log is read offline and is not changed. A running command may be using it."
    examples = {
        "export": "dtt log export --ticket-file ticket --log keeper/messages",
        "check": "dtt log check --ticket-file ticket --log keeper/messages",
        "backup": "dtt log backup --ticket-file ticket --log keeper/messages --to backup",
    }
    log = _options.command(commands, "log", f"Export, check or back up a log. {description}", examples["check"])
    actions = log.add_subparsers(dest="action", required=True, metavar="ACTION", prog="dtt log")
    for action, help in (
        ("export", "print each message and value as a line of JSON"),
        ("check", "verify and count all messages and values"),
        ("backup", "write a consistent copy of the log"),
    ):
        parser = _options.command(
            actions, action, f"{help[0].upper()}{help[1:]}. {description}", examples[action], help
        )
        _options.add_topic(parser)
        parser.add_argument("--log", metavar="FILE", type=_options.file, help="the log (default: that of dtt chat)")
        if action == "check":
            parser.add_argument("--damage-only", action="store_true", help="ignore messages that never reached the log")
            parser.add_argument(
                "--allow-empty", action="store_true", help="succeed if the log has nothing of the topic"
            )
            parser.add_argument("--json", action="store_true", help="print JSON")
        if action == "backup":
            parser.add_argument(
                "--to", metavar="FILE", type=_options.file, required=True, help="the file to write or replace"
            )
    log.set_defaults(run=_options.runs("_scripts._log"))
