"""MQTT's rules for strings, topic names and filters."""

from __future__ import annotations

import re
from collections.abc import Iterable

from dtt.cli._mqtt.library import topic_matches_sub

#: The most bytes of a string or of binary data in a packet.
MAX_BYTES = 65_535

#: Where a bridge tells its own site whether it has a neighbor. No filter selects it.
LINK = "dtt/link"

#: The beginnings of the names for each site's state, and of the keys for its progress. No filter selects them either.
SITES = "dtt/sites/"
PROGRESS = "$dtt/progress/"

#: The nick of a bridge without ``--nick``.
_DEFAULT_NICK = "mqtt"

# A broker may disconnect a client that sends one of these (MQTT 5.0, 1.5.4).
_PLANE_ENDS = "".join(chr(plane << 16 | end) for plane in range(17) for end in (0xFFFE, 0xFFFF))
_FORBIDDEN = re.compile(rf"[\x00-\x1f\x7f-\x9f\ud800-\udfff\ufdd0-\ufdef{_PLANE_ENDS}]")


def check_string(what: str, text: object) -> str:
    if not isinstance(text, str):
        raise ValueError(f"{what} is not a string")
    if (found := _FORBIDDEN.search(text)) is not None:
        raise ValueError(f"{what} has the character U+{ord(found[0]):04X}")
    if (size := len(text.encode())) > MAX_BYTES:
        raise ValueError(f"{what} has {size} bytes, at most {MAX_BYTES} are possible")
    return text


def check_name(what: str, text: object) -> str:
    name = check_string(what, text)
    if not name or "+" in name or "#" in name:
        raise ValueError(f"{what} is empty or has a wildcard")
    return name


def check_filter(text: str) -> None:
    if not check_string("the filter", text):
        raise ValueError("the filter is empty")
    if text.startswith("$share/"):
        raise ValueError("a shared subscription gets no retained messages")
    if "#" in text[:-1]:
        raise ValueError("# is possible only at the end")

    for level in text.split("/"):
        if len(level) > 1 and ("+" in level or "#" in level):
            raise ValueError("+ and # must fill a whole level, as in cabin/#")


def of_site(nick: str, short_id: str) -> str:
    """The name that has a site's state."""
    try:
        return SITES + check_name("the nick", short_id if nick == _DEFAULT_NICK else nick)
    except ValueError:
        return SITES + short_id


def is_reserved(name: str) -> bool:
    return name == LINK or name.startswith((SITES, PROGRESS))


def is_selected(filters: Iterable[str], name: str) -> bool:
    return not is_reserved(name) and any(topic_matches_sub(filter, name) for filter in filters)


def shown(name: str) -> str:
    """A name for a warning: short, and without control characters."""
    return repr(name if len(name) <= 80 else f"{name[:80]}...")
