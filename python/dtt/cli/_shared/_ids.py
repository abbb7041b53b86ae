"""Ids as people pass them on: with a checksum, and pasted."""

from __future__ import annotations

import hashlib
import re
import unicodedata

import dtt
from dtt.cli._shared import _files, _options

#: How many characters of a wrong id an error shows.
SHOWN = 80


def with_checksum(key: dtt.NodeId) -> str:
    """About half of all ids with one wrong digit are valid keys. In this form, they are not."""
    return f"{key}-{hashlib.sha256(b'dtt id' + bytes(key)).hexdigest()[:8]}"


def parse(text: str) -> dtt.NodeId:
    """An id in either form. The ValueError quotes the text."""
    bare = visible(text).strip(_options.AROUND).lower()
    # Word processors replace a hyphen with a dash.
    digits, *checksum = re.split("[-\u2010-\u2015]", bare, maxsplit=1)
    shown = repr(_files.without_secrets(bare)[:SHOWN])
    try:
        key = dtt.NodeId(digits)
    except ValueError:
        if re.fullmatch("[0-9a-f]{64}", digits):
            raise ValueError(f"{shown} is no valid key; a digit is wrong") from None
        raise ValueError(f"{shown} is no id; 64 hexadecimal digits are needed") from None
    if checksum and f"{key}-{checksum[0]}" != with_checksum(key):
        raise ValueError(f"the checksum of {shown} does not match; a digit is wrong")
    return key


def named(option: str, text: str) -> dtt.NodeId:
    """The id that an option names."""
    try:
        return parse(text)
    except ValueError as error:
        raise dtt.InvalidArgumentError(f"{option}: {error}") from None


def visible(text: str) -> str:
    """The text without the invisible characters that come with pasting."""
    return text if text.isascii() else "".join(sign for sign in text if unicodedata.category(sign) != "Cf")
