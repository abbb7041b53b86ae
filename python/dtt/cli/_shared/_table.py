"""The cells of the tables that list members. Other people choose their texts, and a spreadsheet may open the table."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable

from dtt.cli._shared._printable import printable

#: Where a spreadsheet may begin a cell. Many split a line at commas or semicolons too.
_CELL_START = "(^|[,;])"

#: What a spreadsheet would compute, also in the wide signs of East Asian scripts. Spaces and quotes may get lost before that.
#: Apostrophes count too, so that :func:`unguarded` can tell a text's own from the added one.
_FORMULA = r"""(?=[\s"']*[-+=@\uff0d\uff0b\uff1d\uff20].)"""


def line(texts: Iterable[str]) -> str:
    """A row, with tabs between its cells."""
    return "\t".join(map(cell, texts))


def cell(text: str, is_quoted: bool = False) -> str:
    """A text that neither a terminal nor a spreadsheet acts on. ``is_quoted`` asks for quotes even where CSV needs none."""
    # The writer would quote an empty text, to tell its row from an empty line.
    if not text:
        return ""

    guarded = re.sub(_CELL_START + _FORMULA, r"\1'", printable(text))
    written = io.StringIO()
    writer = csv.writer(written, csv.excel_tab, quoting=csv.QUOTE_ALL if is_quoted else csv.QUOTE_MINIMAL)
    writer.writerow([guarded])
    return written.getvalue().removesuffix(csv.excel_tab.lineterminator)


def unguarded(text: str) -> str:
    """A text that a CSV reader has found in a table, without the apostrophes that :func:`cell` adds."""
    return re.sub(f"{_CELL_START}'{_FORMULA}", r"\1", text)
