"""Options as people write them in files: with comments, quotes, and FALSE."""

from __future__ import annotations

import contextlib
import re

from dtt import _dtt

#: A value or an item of a list in quotes, or a comment. As in a shell, neither begins in the middle of a word.
_MARKED = re.compile(r"""(?:^|(?<=[=,]))\s*(["'])(?P<quoted>.*?)\1(?=\s*(?:,|$)|\s+\#)|(?:^|\s)\#.*""")

_BOOLEAN = re.compile(r"(?:^|(?<=,))\s*[a-z._]+\s*=\s*(?i:true|false)\s*(?=,|$)")


def plain(text: str) -> str:
    """The same options in the form that :meth:`dtt.NodeConfig.with_options` reads."""
    lines = text.removeprefix("\ufeff").split("\n")
    return "\n".join(_BOOLEAN.sub(_lowercase, _MARKED.sub(r"\g<quoted>", line)) for line in lines)


def _lowercase(option: re.Match[str]) -> str:
    # A folder may have the name TRUE.
    with contextlib.suppress(ValueError):
        if all(isinstance(value, bool) for value in _dtt.parse_options(option[0].lower()).values()):
            return option[0].lower()
    return option[0]
