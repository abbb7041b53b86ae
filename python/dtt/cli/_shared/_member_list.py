"""Reads a list of members: typed ids, the output of ``dtt list``, or a spreadsheet's version of either.

Each line is read by itself, so that a stray quote cannot swallow the lines after it.
"""

from __future__ import annotations

import csv
import itertools
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, cast

import dtt
from dtt import _dtt
from dtt.cli._shared import _formula_errors, _ids, _options, _table

ROLES = ("owner", "admin", "writer", "reader", "removed")

_LINE_END = re.compile(r"\r\n|[\r\n]")

#: So many rows after the title row show which columns have ids.
_SAMPLE_ROWS = 100

#: The titles of the three columns, also with a word in front, as in "Device ID".
_ID_TITLE = re.compile(r"(\w+[ _-]|device|node|member)?(id|key)s?")
_ROLE_TITLE = re.compile(r"(\w+[ _-])?(role|rolle|rôle|rol|ruolo)")
_NAME_TITLE = re.compile(r"(\w+[ _-]|device|host)?(name|nom|nombre|nome|naam)")

#: Other usual titles of the first column, and of a later one. Nobody types them in place of an id, or as a name.
_FIRST_TITLE = re.compile(r"(\w+ )?(device|node|member|sensor)s|device|node|member|sensor|geräte?|kennung")
_LATER_TITLE = re.compile(r"label|description|location|site|room|(note|comment)s?|bezeichnung|beschreibung|standort")

#: What people type in place of an id that they do not have yet, and an id that a spreadsheet has made a number of.
_PLACEHOLDER = re.compile(
    r"\W*|tb[acd]|to ?do|n/?a|none|null|unknown|pending|missing|later|new|x+"
    r"|(no|needs?|lost|missing|unknown|without|keine?) (id|key)"
    r"|[\d.,]+e\+\d+"
)

#: A role as ``dtt list`` spells it, as a word anywhere after the id.
_ROLE_WORD = re.compile(rf"""[\s,;]["']?({"|".join(ROLES)})["']?(?=[\s,;]|$)""")

#: An id that was cut off, perhaps with an ellipsis or a checksum.
_SHORT_ID = re.compile(r"[0-9a-f]{8,}(\.+|…|-[0-9a-f]{8})?")


class Line(NamedTuple):
    number: int
    text: str


@dataclass(frozen=True)
class Row:
    """A line with a member. A typed line may have several."""

    number: int
    ids: Sequence[str]
    role: str = ""
    """One of :data:`ROLES`, or empty."""
    name: str = ""
    further_id: str | None = None
    """An id amid the other text, as when two lines have become one."""
    may_be_removed: bool = False
    """Whether the row has no role, but its other text says "removed"."""
    loose_role: str = ""
    """A role without its own column, as in "ID,dora,removed". That keeps a key out, but does not end an alarm."""
    loose_words: Sequence[str] = ()
    """The words after the id, if neither a role nor a title row shows that they are a name."""

    def keys(self) -> list[dtt.NodeId]:
        """Raises ValueError."""
        for text in self.ids:
            if not _bare(text):
                raise ValueError("the id is empty")
            if _formula_errors.begins(text):
                raise ValueError(f"{text[: _ids.SHOWN]!r} is no id, but the result of a formula that has failed")
        return [_ids.parse(text) for text in self.ids]

    def partial_id(self) -> str | None:
        """A word that may be the remains of a further id, or else a serial number."""
        return next((it for it in self.loose_words if _has_part_of_id(it) or _SHORT_ID.fullmatch(_bare(it))), None)


@dataclass
class MemberList:
    rows: list[Row] = field(default_factory=list[Row])
    errors: list[Line] = field(default_factory=list[Line])
    """Why a line cannot be read. :meth:`Row.keys` finds the wrong ids."""
    doubts: list[Line] = field(default_factory=list[Line])
    """Why a member may be missing, although the rows can be used."""
    warnings: list[Line] = field(default_factory=list[Line])


@dataclass(frozen=True)
class _Columns:
    """What a title row says."""

    titles: list[str]
    separator: str | None
    id: int
    role: int | None
    names: list[int]


def decode(content: bytes) -> MemberList:
    """Reads a file. Raises ValueError if the file is no text."""
    text, encoding, has_invalid_bytes = _dtt.decode_text(content, guess=True)
    is_utf_16 = encoding.startswith("UTF-16")
    if is_utf_16 and has_invalid_bytes:
        raise ValueError("the file begins as UTF-16 text, but is damaged")
    if not is_utf_16 and "\0" in text:
        raise ValueError("the file is neither UTF-8 nor UTF-16 text; save it as CSV in UTF-8")

    found = read(text)
    remedy = "if a name looks wrong, save the file in UTF-8"
    if not encoding.startswith("UTF-"):
        problem = f"the text is not UTF-8, so it is read as {encoding}; {remedy}"
        found.warnings.append(Line(_first_line_with(r"[^\0-\x7f]", text), problem))
    elif has_invalid_bytes:
        problem = f"the file begins as UTF-8 text, but this line is not UTF-8; {remedy}"
        found.warnings.append(Line(_first_line_with("\ufffd", text), problem))
    return found


def _first_line_with(pattern: str, text: str) -> int:
    before = re.split(pattern, text, maxsplit=1)[0]
    return len(_LINE_END.findall(before)) + 1


def read(text: str, is_argument: bool = False) -> MemberList:
    found = MemberList()
    # Old Windows programs end a text with Ctrl-Z.
    numbered = enumerate(_LINE_END.split(text.replace("\x1a", " ")), 1)
    lines = [Line(number, line) for number, line in numbered if not _is_empty(line)]
    content = [line for line in lines if not _is_comment(line.text)]

    # A single word, or an argument of one line, is a wrong id rather than a title.
    has_columns = not is_argument and re.search("[\t,;]", text) is not None
    title = _find_title(content, found) if len(lines) > 1 or has_columns else None
    columns = None
    if title is not None:
        lines = [line for line in lines if line.number > title.number and line.text != title.text]
        try:
            columns = _columns(title.text, [line.text for line in content if line.number > title.number])
        except ValueError as error:
            found.errors.append(Line(title.number, str(error)))
            return found

    for line in lines:
        try:
            if not _is_comment(line.text):
                found.rows.append(_row(line, columns, found.warnings))
            elif columns is not None and _may_begin_with_a_name(line.text, columns):
                raise ValueError("the line may be a comment or a member; delete it, or remove its first #")
        except ValueError as error:
            found.errors.append(Line(line.number, str(error)))
    return found


def _is_empty(line: str) -> bool:
    """A spreadsheet saves an empty row as its separators, and may name the separator in a line of its own."""
    bare = _ids.visible(line).strip(f"{_options.AROUND},;")
    return not bare.strip() or re.fullmatch("sep=.?", bare) is not None


def _is_comment(line: str) -> bool:
    bare = _ids.visible(line).strip().lstrip(f"{_options.AROUND},;")
    return bare.startswith("#") and not _formula_errors.begins(bare)


def _may_begin_with_a_name(comment: str, columns: _Columns) -> bool:
    """A name such as "#3" looks like a comment in the first column."""
    cells = _cells(comment, columns.separator)
    if not 0 < columns.id < len(cells) or not _bare(cells[0]):
        return False
    return _is_like_id(cells[columns.id]) or _lacks_id(cells[columns.id])


def _find_title(lines: list[Line], found: MemberList) -> Line | None:
    """The title row, above the first id. A member whose id is missing or mangled must not pass for a title."""
    head = list(itertools.takewhile(lambda line: not _has_part_of_id(line.text), lines))
    titles = [line for line in head if _is_title(_bare_cells(line.text))]
    if titles:
        for line in head[: head.index(titles[0])]:
            cells = _bare_cells(line.text)
            if any(cell in ROLES for cell in cells):
                found.errors.append(Line(line.number, "the line has a role, but no id"))
            elif _lacks_id(cells[0]):
                found.errors.append(Line(line.number, "the line stands above the title row, and has no id"))
            else:
                found.warnings.append(Line(line.number, "the line is skipped, since it stands above the title row"))
        return titles[0]

    if not head or len(lines) == 1 or not _may_be_title(_bare_cells(head[0].text)):
        return None
    if not _has_usual_title(head[0].text):
        doubt = "the line may be a title row, or a member without an id; name a column ID, or give the member its id"
        found.doubts.append(Line(head[0].number, doubt))
    return head[0]


def _is_title(cells: list[str]) -> bool:
    begins_with_id = _ID_TITLE.fullmatch(cells[0]) is not None and not _lacks_id(cells[0])
    return begins_with_id or not {"id", "role", "name"}.isdisjoint(cells)


def _may_be_title(cells: list[str]) -> bool:
    """Titles in other words or languages. A later one may have a digit, or be "Owner"."""
    has_role = not {"writer", "reader", "removed"}.isdisjoint(cells)
    return not (_lacks_id(cells[0]) or re.search(r"[\d{]", cells[0]) or has_role)


def _has_usual_title(line: str) -> bool:
    cells = _bare_cells(line)
    if _FIRST_TITLE.fullmatch(cells[0]) or _FIRST_TITLE.fullmatch(_bare(line)):
        return True

    # A member may be called "door key" or "no name".
    titles = [cell for cell in cells if not (cell.endswith("key") or cell.startswith("no "))]
    patterns = (_ID_TITLE, _ROLE_TITLE, _NAME_TITLE, _LATER_TITLE)
    return any(pattern.fullmatch(title) for title in titles for pattern in patterns)


def _lacks_id(cell: str) -> bool:
    return _PLACEHOLDER.fullmatch(_bare(cell)) is not None or cell.startswith("#")


def _bare_cells(line: str, separator: str | None = None) -> list[str]:
    try:
        return [_bare(cell) for cell in _cells(line, separator or _commonest_separator(line))]
    except ValueError:
        return [""]


def _columns(title: str, lines: list[str]) -> _Columns:
    titles = _bare_cells(title)
    separator = _commonest_separator(title)
    role = next((place for place, text in enumerate(titles) if _ROLE_TITLE.fullmatch(text)), None)
    names = [place for place, text in enumerate(titles) if _NAME_TITLE.fullmatch(text)]

    # A column "Asset ID" may have other numbers, so the first rows have to confirm the title.
    rows = [_bare_cells(line, separator) for line in lines[:_SAMPLE_ROWS] if separator is None or separator in line]
    with_ids = [place for place in range(len(titles)) if any(_is_like_id(_cell(cells, place)) for cells in rows)]
    titled = [place for place in with_ids if _ID_TITLE.fullmatch(titles[place])]
    exact = [place for place in titled if titles[place] == "id"]
    candidates = exact or titled or with_ids or [titles.index("id") if "id" in titles else 0]

    # As in a list without titles, further ids do not count if a role or a name stands before them.
    is_first_alone = candidates[0] == 0 and 1 not in candidates
    if len(candidates) > 1 and not is_first_alone:
        raise ValueError("several columns have ids; give only the right one the title ID")
    return _Columns(titles, separator, candidates[0], role, [place for place in names if place != candidates[0]])


def _row(line: Line, columns: _Columns | None, warnings: list[Line]) -> Row:
    if fields := _options.json_fields(line.text.lstrip(_options.AROUND)):
        return _json_row(line.number, fields)
    if columns is not None and _follows(line.text, columns):
        return _titled_row(line, columns, warnings)
    return _plain_row(line)


def _json_row(number: int, fields: dict[str, object]) -> Row:
    topics = fields.get("topics")
    first_topic = cast("list[object]", topics)[0] if isinstance(topics, list) and topics else None
    if isinstance(first_topic, dict) and "members" in first_topic:
        remedy = "list the members' ids, as dtt status --members | cut -f 2 prints them"
        raise ValueError(f"this is the output of dtt status, whose id is the keeper's own; {remedy}")

    # JSON can spell surrogates, which cannot be printed.
    name = str(fields.get("name") or "").encode(errors="replace").decode()
    ids = _words(str(fields.get("id") or ""))
    return Row(number, ids or [""], _role(str(fields.get("role"))), name)


def _follows(line: str, columns: _Columns) -> bool:
    """A line in another form may have been appended to a spreadsheet's file."""
    cells = _cells(line, columns.separator)
    if columns.separator is None:
        has_role = columns.role is None or bool(_role(_cell(cells, columns.role)))
        return _commonest_separator(line) is None and len(cells) == len(columns.titles) and has_role
    if columns.id > 0:
        return columns.separator in line

    is_indented = not cells[0] and _is_like_id(_cell(cells, 1)) and line.startswith("\t")
    has_untitled_role = columns.role is None and len(cells) > len(columns.titles) and _bare(cells[1]) in ROLES
    return _separator_after_id(line.lstrip(" ")) == columns.separator and not (is_indented or has_untitled_role)


def _titled_row(line: Line, columns: _Columns, warnings: list[Line]) -> Row:
    cells = _cells(line.text, columns.separator)
    width = len(columns.titles)
    others = [cell for place, cell in enumerate(cells) if cell and place not in (columns.id, columns.role)]

    if columns.role is None:
        # As in a list without titles, the role follows the id. In a later column, "removed" may mean anything.
        following = next((place for place in range(columns.id + 1, len(cells)) if cells[place]), len(cells))
        has_role = following not in columns.names and _bare(_cell(cells, following)) in ROLES
        role_cell = cells[following] if has_role else ""
        if has_role:
            others.remove(role_cell)
    else:
        role_cell = _cell(cells, columns.role)

    if columns.names:
        # A name with an unquoted separator continues beyond the last column.
        rest = cells[width:] if width - 1 in columns.names else []
        others = [*(_cell(cells, place) for place in columns.names), *rest]
    name = " ".join(filter(None, others))

    role = _role(role_cell)
    if role_cell and not role:
        shown = repr(role_cell[: _ids.SHOWN])
        warnings.append(
            Line(line.number, f"{shown} is no role, so the member counts; the roles are {', '.join(ROLES)}")
        )
        name = name or role_cell

    # A line that was appended to a file without a last line end begins in the last column.
    last_cells = [cell for place, cell in enumerate(cells) if place >= width - 1 and place != columns.id]
    may_be_two_lines = len(cells) > width or re.search(r"\S[0-9a-fA-F]{64}", cells[-1]) is not None
    further_id = _further_id(last_cells) if may_be_two_lines else None
    may_be_removed = not role and _says_removed(line.text)
    return Row(line.number, [_cell(cells, columns.id)], role, name, further_id, may_be_removed)


def _plain_row(line: Line) -> Row:
    """An id, and optionally a role and a name. Or only ids."""
    words = _words(line.text)
    ids = list(itertools.takewhile(_is_like_id, words))
    if len(ids) > 1:
        # With spaces or tabs before a role, the further ids may be columns about something else, such as a gateway.
        are_joined = all(id in line.text.split()[0] for id in ids)
        role = _role(_cell(words, len(ids))) if are_joined else ""
        return Row(line.number, ids if role else words, role, loose_role=_loose_role(line.text))

    # A spreadsheet may have empty columns on the left.
    text = re.sub(r'^([\s,;]|"")+', "", line.text) if ids else line.text.lstrip(" ")
    id, *rest = _cells(text, _separator_after_id(text))
    rest = [cell for cell in rest if cell]

    # A comment may follow any field.
    role = _role(_cell(rest, 0))
    if role and _bare(rest[0]) == role:
        del rest[0]
    further_id = _further_id(rest) if len(words) > 1 else None

    # Spaces and commas may be mixed.
    first_role = role or _role(_cell(words, 1))
    loose_words = [] if first_role else words[1:]
    return Row(
        line.number,
        ids or [id],
        role,
        " ".join(rest),
        further_id,
        may_be_removed=bool(loose_words) and _says_removed(line.text),
        loose_role=first_role or _loose_role(line.text),
        loose_words=loose_words,
    )


def _words(line: str) -> list[str]:
    return [word for word in re.split(r"[\s,;]+", line.partition("#")[0]) if _bare(word)]


def _loose_role(line: str) -> str:
    """The first role in a line, unless the text before that role has spaces. 0.1.11 has found a role in this way."""
    text = _ids.visible(line).partition("#")[0]
    found = _ROLE_WORD.search(text)
    return found[1] if found and len(text[: found.start()].split()) == 1 else ""


def _says_removed(line: str) -> bool:
    return re.search(r"\bremoved\b", _bare(line)) is not None


def _further_id(cells: list[str]) -> str | None:
    """An id that has its own cell, or follows other text without a space. A note may mention an id in other ways."""
    for cell in itertools.takewhile(lambda cell: not cell.startswith("#"), cells):
        if found := re.search(r"(?:^|\w)([0-9a-f]{64})(?![0-9a-f])", _bare(cell)):
            return found[1]
    return None


def _separator_after_id(line: str) -> str | None:
    """The name may be any text, so only the sign after the id tells the separator."""
    found = re.match(r"[^\s,;]* *([\t,;])", line)
    return None if found is None else found[1]


def _commonest_separator(line: str) -> str | None:
    separator = max("\t;,", key=line.count)
    return separator if separator in line else None


def _cells(line: str, separator: str | None) -> list[str]:
    if separator is None:
        return line.split()
    try:
        cells = next(csv.reader([line], delimiter=separator, skipinitialspace=True))
    except csv.Error as error:
        raise ValueError(str(error)) from None

    # A spreadsheet that has not split the line saves all of it as one quoted cell.
    if len(cells) == 1:
        cells = cells[0].split(separator)
    return [_table.unguarded(cell.strip()).strip() for cell in cells]


def _cell(cells: list[str], place: int) -> str:
    return cells[place] if place < len(cells) else ""


def _role(cell: str) -> str:
    role = _bare(cell.partition("#")[0])
    return role if role in ROLES else ""


def _has_part_of_id(line: str) -> bool:
    return re.search("[0-9a-fA-F]{16}", _ids.visible(line)) is not None


def _is_like_id(cell: str) -> bool:
    """Also true for an id with a typing error, but not for a name such as a serial number or a UUID."""
    if len(cell) < 48 or cell.startswith("#"):
        return False
    bare = _bare(cell)
    digits = len(bare) - len(re.sub("[0-9a-f]+", "", bare))
    return digits >= max(48, 0.8 * len(bare))


def _bare(cell: str) -> str:
    return _ids.visible(cell).strip(_options.AROUND).lower()
