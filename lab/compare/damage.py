"""Damages the index of a log and none of its messages. A log is a redb database, and this module reads only small ones."""

from __future__ import annotations

import struct
from pathlib import Path

PAGE_SIZE = 4096
#: Offsets in the file's header: the byte whose lowest bit selects the current commit, the number of a region's header pages,
#: and each commit's root of the table of tables.
FLAGS = 9
REGION_HEADER_PAGES = 16
ROOTS = (72, 200)
#: The offset of the root page's number in a table's definition. The byte before it says whether the table has a root.
TABLE_ROOT = 10
LEAF = 1


def _page_offset(data: bytes, pointer: int) -> int:
    """Where the page begins whose number is stored at `pointer`."""
    (number,) = struct.unpack_from("<Q", data, pointer)
    (header_pages,) = struct.unpack_from("<I", data, REGION_HEADER_PAGES)
    index = number & 0xFFFFF
    order = number >> 59
    return int(PAGE_SIZE * (1 + header_pages + (index << order)))


def _definitions(data: bytes) -> dict[bytes, int]:
    """The offset of each table's definition, by the table's name."""
    page = _page_offset(data, ROOTS[data[FLAGS] & 1])
    kind, count = struct.unpack_from("<BxH", data, page)
    if kind != LEAF:
        raise ValueError("the log's list of tables is not a single page")

    # A leaf lists where each key ends and where each value ends. The keys and then the values follow that list.
    ends = struct.unpack_from(f"<{2 * count}I", data, page + 4)
    starts = [page + offset for offset in (4 + 8 * count, *ends)]
    return {data[starts[entry] : starts[entry + 1]]: starts[count + entry] for entry in range(count)}


def erase_root_page(log: Path, table: str) -> None:
    data = log.read_bytes()
    pointer = _definitions(data)[table.encode()] + TABLE_ROOT
    if not data[pointer - 1]:
        raise ValueError(f"the log's table {table} is empty")

    with log.open("r+b") as file:
        file.seek(_page_offset(data, pointer))
        file.write(bytes(PAGE_SIZE))
