"""Names and comments in the styles of the languages."""

import re
import textwrap
from collections.abc import Callable

from model import Record

#: The most characters of a comment's line, without its indentation and its mark.
WIDTH = 110


def wrapped(text: str, width: int = WIDTH) -> list[str]:
    return textwrap.wrap(" ".join(text.split()), width, break_long_words=False, break_on_hyphens=False)


def comment(mark: str, text: str, width: int = WIDTH) -> str:
    """Lines that each begin with `mark`, which includes the indentation."""
    return "".join(f"{mark} {line}\n" for line in wrapped(text, width))


def camel(name: str) -> str:
    return re.sub(r"_(.)", lambda found: found[1].upper(), name)


def pascal(name: str) -> str:
    return camel(f"_{name}")


def with_code(text: str, shown: Callable[[str], str]) -> str:
    """Replaces each piece of code, with its backticks, by what `shown` makes of it."""
    return re.sub(r"`([^`]*)`", lambda found: shown(found[1]), text)


def doc_lines(record: Record, shown: Callable[[str], str]) -> list[str]:
    """A record's documentation in the engine's lines. Each of them but the first begins with a space."""
    return [with_code(line.removeprefix(" ").rstrip(), shown) for line in record.doc.splitlines()]
