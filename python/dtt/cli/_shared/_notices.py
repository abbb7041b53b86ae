"""Hints and errors on the standard error output."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from dtt.cli._shared import _files

if TYPE_CHECKING:
    pass


def tell(what: str) -> None:
    """Prints a hint or an error."""
    print(f"dtt: {_files.without_secrets(what)}", file=sys.stderr, flush=True)


def tell_hidden(where: str, text: str) -> None:
    """Warns of invisible characters in a text. Others who type the text would be in another topic."""
    if (found := _files.hidden(text)) is not None:
        tell(f"{where}: it has {found}; that counts, so whoever writes it in another way is in another topic")
