"""Arguments that several commands have, and the files that they name."""

from __future__ import annotations

import argparse
import contextlib
import importlib
import json
import os
import re
from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any, NoReturn

import dtt
from dtt import _dtt
from dtt._checks import seconds
from dtt.cli._shared import _files, _help, _notices, _system

#: The libraries that draw. The commands also work without them.
EXTRA = "the package with the extra [cli], or rich and prompt_toolkit,"

#: A file of more bytes is not taken for a ticket that was given as NAME.
MAX_TICKET_FILE = 1 << 16


class Parser(argparse.ArgumentParser):
    """A parser whose errors quote no ticket or token."""

    def error(self, message: str) -> NoReturn:
        super().error(_files.without_secrets(message))

    def format_help(self, formatter: argparse.HelpFormatter | None = None) -> str:
        return _help.overview() if self.prog == "dtt" else super().format_help(formatter)

    def _parse_optional(self, arg_string: str) -> Any:
        """A text with a space is no option, but argparse would take ``-m "-very cold"`` for ``-v``."""
        if arg_string.startswith("-v") and " " in arg_string:
            return None
        return super()._parse_optional(arg_string)

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:  # pyright: ignore[reportIncompatibleMethodOverride]
        if self.get_default("word") is not None:
            return self._parse_words(args, namespace)
        # With an optional NAME before "--", argparse would take the program for the name.
        if self.get_default("program") is None or "--" not in args:
            return super().parse_known_args(args, namespace)
        place = args.index("--")
        options, others = super().parse_known_args(args[:place], namespace)
        options.program = args[place + 1 :]
        return options, others

    def _parse_words(self, args: Any, namespace: Any) -> Any:
        """argparse takes only the first run of positional arguments, but options may stand between them."""
        place = args.index("--") if "--" in args else len(args)
        options, others = super().parse_known_args(args[:place], namespace)
        options.words = [*options.words, *(one for one in others if not one.startswith("-")), *args[place + 1 :]]
        return options, [one for one in others if one.startswith("-")]


def command(commands: Any, name: str, description: str, example: str, help: str = "") -> argparse.ArgumentParser:
    """A command, whose help has a description and an example."""
    made: argparse.ArgumentParser = commands.add_parser(
        name,
        help=help or _help.SUMMARIES[name],
        description=description,
        epilog=_help.EXAMPLE + example,
        formatter_class=_help.Formatter,
        add_help=False,
        # With shortened options, --secret would mean --secret-file, and the error would show the secret.
        allow_abbrev=False,
    )
    # A command's own options come before these sections.
    for title in "topic", "node":
        made.add_argument_group(title)
    general = made.add_argument_group("general")
    general.add_argument(
        "-v",
        "--verbose",
        action="count",
        # A default of `dtt log check` would replace the count of `dtt log -v check`.
        default=argparse.SUPPRESS,
        help="print diagnostics to stderr; -vv prints more",
    )
    general.add_argument("-h", "--help", action="help", help="show this help")
    return made


def runs(module: str) -> Callable[[argparse.Namespace], Any]:
    """Imports a command's module only when it runs."""
    return lambda options: importlib.import_module(f"dtt.cli.{module}").run(options)


def section(parser: argparse.ArgumentParser, title: str) -> Any:
    """A part of a command's help, for options that many commands share."""
    return next(group for group in parser._action_groups if group.title == title)


def file(text: str) -> str:
    """A path. ``-`` is the standard input, and shells leave the ``~`` in ``--key-file=~/key`` to the program."""
    warn_of_variable(text)
    if text == "-" and not os.path.lexists(text):
        return _system.STDIN
    try:
        return _dtt.expand_home(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def warn_of_variable(path: str) -> None:
    if (found := re.search(r"(?:^|[/\\])(\$[A-Z_]+\b|\$\{\w+\}|%[A-Za-z_]+%)", path)) is not None:
        _notices.tell(
            f"{_files.shown(path)}: {found[1]} is taken literally; write ~ for the home directory, or the whole path"
        )


def name(text: str) -> str:
    """A topic's name. The engine takes an empty name, but on a command line that is a variable that was not set."""
    if not text:
        raise argparse.ArgumentTypeError("the name is empty, at least 1 character is needed")
    return text


#: Characters that people copy together with a ticket or a number: spaces, a byte order mark, quotes.
AROUND = " \t\r\n\ufeff\u200b\u00a0\"'`<>\u201c\u201d\u201e\u2018\u2019\u00ab\u00bb"


def _ticket_or_name(text: str) -> str | dtt.Ticket:
    """A topic's name, or a ticket. A long text that begins like a ticket has to be one. Otherwise a ticket with a
    typing error would be the name of an empty topic."""
    bare = text.strip(AROUND)
    if not (bare.lower().startswith("dtt") and len(bare) >= 50) and _files.A_TICKET.search(text) is None:
        return name(text)
    try:
        return _parse_ticket(bare)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def add_topic(parser: argparse.ArgumentParser, word: str | None = None) -> None:
    """The topic: a name with a secret, or a ticket. ``word`` is a further argument: see :func:`word_after_topic`."""
    help = "the topic's name, or a ticket (visible to other users of this machine)"
    shared = section(parser, "topic")
    if word is None:
        shared.add_argument("name", metavar="NAME", nargs="?", type=_ticket_or_name, help=help)
    else:
        parser.usage = f"%(prog)s [NAME] {word} [OPTION ...]"
        shared.add_argument("words", metavar="NAME", nargs="*", help=f"{help}; --ticket-file takes its place")
        parser.set_defaults(word=word)
    _add_file(shared, "ticket", "a ticket, in place of NAME and the secret")
    add_secret(shared)


def word_after_topic(options: argparse.Namespace) -> str:
    """Takes NAME from the arguments, unless a file names the topic, and returns the key or the filter after it."""
    words: list[str] = list(options.words)
    try:
        options.name = _ticket_or_name(words.pop(0)) if words and options.ticket_file is None else None
    except argparse.ArgumentTypeError as error:
        raise dtt.InvalidArgumentError(f"NAME: {error}") from None
    if len(words) > 1:
        hint = "; the content comes by --message or the standard input" if options.command == "set" else ""
        raise dtt.InvalidArgumentError(f"{len(words)} arguments follow the topic, 1 is possible{hint}")
    if getattr(options, "filter", None) is not None:
        if words:
            raise dtt.InvalidArgumentError("--filter: KEY is given as well, but one of them is enough")
    elif not words and options.command != "get":
        raise dtt.InvalidArgumentError("KEY is needed, after NAME or with --ticket-file")
    if words and _files.A_TICKET.search(words[0]) is not None:
        raise dtt.InvalidArgumentError(f"{options.word.strip('[]')}: a ticket is given, and the topic is named already")
    return words[0] if words else "#"


def topic(options: argparse.Namespace) -> tuple[str | dtt.Ticket, bytes | None]:
    """A name with its secret, or a ticket. The secret may be empty: see :func:`in_version_2`."""
    if options.ticket_file is not None:
        if options.name is not None:
            raise dtt.InvalidArgumentError("--ticket-file: NAME is given as well, but one of them is enough")
        found = ticket("--ticket-file", options.ticket_file)
    elif options.name is None:
        raise dtt.InvalidArgumentError("NAME or --ticket-file is needed")
    elif isinstance(options.name, str):
        if options.secret_file is None and _holds_ticket(options.name):
            path = _files.shown(options.name)
            raise dtt.InvalidArgumentError(
                f"NAME: the file {path} holds a ticket, but as a name it means another topic; "
                f"write --ticket-file {path}"
            )
        _notices.tell_hidden("NAME", options.name)
        return options.name, given_secret(options) or b""
    else:
        found = options.name
    if options.secret_file is not None:
        raise dtt.InvalidArgumentError("--secret-file: a ticket needs no secret")
    if options.public:
        raise dtt.InvalidArgumentError("--public: a ticket is given, but this option is for a NAME")
    return found, None


def given_secret(options: argparse.Namespace) -> bytes | None:
    """The secret in ``--secret-file``, if that option is given."""
    if options.public and options.secret_file is not None:
        raise dtt.InvalidArgumentError("--public: --secret-file is given as well, but a public topic has no secret")
    return secret(options.secret_file)


def in_version_2(
    options: argparse.Namespace, name: str | dtt.Ticket, secret: bytes | None
) -> tuple[str | dtt.Ticket, bytes | None]:
    """In protocol version 2, a name without a secret needs ``--public``, and then stands for a ticket."""
    if isinstance(name, dtt.Ticket) or secret:
        return name, secret
    if options.public:
        return dtt.Ticket.public_topic(name), None

    remedy = "if whoever knows NAME should be able to join, give --public"
    if options.secret_file is None:
        raise dtt.InvalidArgumentError(f"--secret-file is needed with NAME; {remedy}")
    path = _files.shown(options.secret_file)
    raise dtt.InvalidArgumentError(f"--secret-file {path}: the file is empty; {remedy} instead")


def _holds_ticket(name: str) -> bool:
    path = os.path.expanduser(name)
    try:
        # Reading a pipe or a device might never end.
        if not os.path.isfile(path) or os.path.getsize(path) > MAX_TICKET_FILE:
            return False
        _parse_ticket(_text(path))
    except OSError, ValueError:
        return False
    return True


def ticket(option: str, path: str) -> dtt.Ticket:
    """The ticket in a file."""
    with naming(option, path):
        text = _text(path)
        if not text.strip():
            raise ValueError("the file is empty")
        return _parse_ticket(text)


def _parse_ticket(text: str) -> dtt.Ticket:
    """A ticket as ``dtt ticket`` prints it, with or without ``--json``."""
    ticket = json_fields(text).get("ticket")
    return dtt.Ticket(ticket if isinstance(ticket, str) else text)


def json_fields(text: str) -> dict[str, object]:
    """The fields of a JSON object. Any other text has none."""
    fields: dict[str, object] = {}
    if text.lstrip().startswith("{"):
        with contextlib.suppress(ValueError, RecursionError):
            fields = json.loads(text)
    return fields


def file_text(option: str, path: str) -> str:
    """The text in a file."""
    with naming(option, path):
        return _text(path)


def _text(path: str) -> str:
    text = _files.text(_system.read(path))
    if text is None:
        raise ValueError("the file is neither UTF-8 nor UTF-16 text")
    return text


def folder(path: str | None) -> Path | None:
    """A folder that exists."""
    if path is not None and not Path(path).is_dir():
        raise dtt.InvalidArgumentError(f"--save-to {_files.shown(path)}: there is no such folder")
    return None if path is None else Path(path)


def seconds_of(unit: str) -> float:
    """Asks the parser of options, so that flags take the same units."""
    length = _dtt.parse_time(f"1{unit}")
    if length is None:
        raise ValueError(f"{unit!r} is no unit of time")
    return length


def wait(text: str, least: int = 0) -> float:
    """A time in seconds, or with its unit, as options have it."""
    with_unit = re.fullmatch(r"(.*[0-9.])\s*([a-zA-Z]+)", text.strip())
    try:
        limit = _dtt.parse_time(text.strip())
        if limit is None:
            # Flags also take `.5s` and `1e3`. `nan` and `inf` are refused below, by the limits.
            limit = float(text) if with_unit is None else float(with_unit[1]) * seconds_of(with_unit[2])
    except ValueError:
        raise argparse.ArgumentTypeError(
            f"a number of seconds is needed, or a time as 30s or 5min, not {text!r}"
        ) from None
    try:
        return seconds("the time", limit, least)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def expiry(text: str) -> float:
    """The lifetime of an invitation or a message."""
    return wait(text, least=1)


def whole_number(least: int, most: int = 2**63 - 1) -> Callable[[str], int]:
    """The type of an option that is a number within limits."""

    def parse(text: str) -> int:
        digits = text.strip(AROUND)
        if re.fullmatch("[0-9]{1,20}", digits) is None or not least <= int(digits) <= most:
            raise argparse.ArgumentTypeError(f"{text!r} is given, {least} to {most} are possible")
        return int(digits)

    return parse


#: The type of an option that is a cursor.
cursor = whole_number(0, 2**64 - 1)


def listen_address(text: str) -> tuple[str, int]:
    """A host and a TCP port. A bare port is one of the loopback interface."""
    host, _, port = text.strip().rpartition(":")
    if ":" in host and not (host.startswith("[") and host.endswith("]")):
        raise argparse.ArgumentTypeError(f"{text!r} is given, PORT, HOST:PORT or [IPV6]:PORT is needed")
    return host.strip("[]") or "127.0.0.1", whole_number(0, 65535)(port)


def add_network(parser: argparse.ArgumentParser, relay: bool) -> None:
    shared = section(parser, "node")
    shared.add_argument(
        "--config",
        metavar="FILE",
        type=file,
        help="read options from FILE, one key=value per line (see docs/options.md); $DTT_CONFIG overrides it",
    )
    shared.add_argument(
        "--bootstrap",
        metavar="HOST:PORT,...",
        default=os.environ.get("DTT_BOOTSTRAP"),
        help="the DHT's bootstrap nodes (default: $DTT_BOOTSTRAP, or the public ones); with 127.0.0.1, no relay is used",
    )
    if relay:
        add_relay(parser)
        shared.add_argument("--no-lan", action="store_true", help="do not look for members on the local network")
        shared.add_argument(
            "--no-state", action="store_true", help="do not save or use addresses and access lists between runs"
        )
        add_no_internet(parser)


def add_no_internet(parser: argparse.ArgumentParser) -> None:
    help = "use no DHT, relay or address service"
    section(parser, "node").add_argument("--no-internet", action="store_true", help=help)


def add_relay(parser: argparse.ArgumentParser) -> None:
    section(parser, "node").add_argument(
        "--relay", metavar="URL", action="append", help='a relay server, or "none" (default: the public ones)'
    )


class _InFile(argparse.Action):
    """Refuses a secret on the command line, and does not show it."""

    def __call__(self, parser: argparse.ArgumentParser, *_: object) -> None:
        parser.error(
            f"--{self.dest}: there is no such option, since other users can read the command line; "
            f"write the {self.dest} to a file and give its name with --{self.dest}-file"
        )


def _add_file(parser: Any, what: str, text: str) -> None:
    parser.add_argument(
        f"--{what}-file", metavar="FILE", type=file, help=f"a file with {text}; trailing newlines are ignored"
    )
    parser.add_argument(f"--{what}", action=_InFile, nargs="?", help=argparse.SUPPRESS)


def add_secret(parser: argparse.ArgumentParser) -> None:
    _add_file(parser, "secret", "the topic's secret")
    parser.add_argument("--public", action="store_true", help="the topic has no secret: whoever knows NAME can join")


def add_password(parser: argparse.ArgumentParser) -> None:
    _add_file(parser, "password", "the password of --username")


def add_key(parser: argparse.ArgumentParser, required: bool = False) -> None:
    section(parser, "node").add_argument(
        "--key-file", metavar="FILE", type=file, required=required, help="the node's secret key; created if missing"
    )


@contextlib.contextmanager
def naming(option: str, path: str) -> Generator[None]:
    """Adds the file and its option to an error."""
    where = f"{option} {_files.shown(path)}"
    try:
        yield
    except OSError as error:
        raise OSError(f"{where}: {error.strerror or error}") from None
    except ValueError as error:
        raise dtt.InvalidArgumentError(f"{where}: {str(error).removeprefix('secret_key: ')}") from None


def secret(path: str | None) -> bytes | None:
    """The secret in a file. There is no option for the secret itself: others could read it in the list of processes."""
    if path is None:
        return None
    with naming("--secret-file", path):
        content = _system.read(path)
    option, as_it_is = f"--secret-file {_files.shown(path)}", content.removesuffix(b"\n").removesuffix(b"\r")
    text = _files.text(content)
    if text is None:
        # Random bytes are a good secret, and hardly ever look like this.
        if not any(byte < 32 and byte not in b"\t\r\n" for byte in content):
            _notices.tell(
                f"{option}: the file is not UTF-8, so its bytes are the secret; the same text in UTF-8 is another one"
            )
        return as_it_is
    if text and text.encode() != as_it_is:
        _notices.tell(f"{option}: the secret is the file's text; its encoding and its line ends do not count")
    if _files.A_TICKET.search(text) is not None:
        _notices.tell(
            f"{option}: the file has a ticket, which as a secret names another topic; did you mean --ticket-file?"
        )
    _notices.tell_hidden(option, text)
    return text.encode()
