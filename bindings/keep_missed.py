#!/usr/bin/env python3
"""Keeps the released shape of the event `Missed` in the generated files: keep_missed.py KOTLIN SWIFT.

Programs construct, destructure and compare it by author, first and count. So in Kotlin its session becomes a property outside of
the constructor. A case of a Swift enumeration has no such place, so there the session is read and dropped, and
`Events.withSessions` asks the queue for it.
"""

import re
import sys
from pathlib import Path

# A documentation comment, which ends at its first `*/`.
COMMENT = r"/\*\*(?:(?!\*/).)*\*/"

KOTLIN = [
    (
        rf"(val `count`: kotlin\.ULong),\s*({COMMENT})\s*val `session`: kotlin\.ULong(\) : Event\(\)\s*\{{)",
        r"\1\3\n        \2\n        var `session`: kotlin.ULong = 0uL\n            @JvmSynthetic internal set\n",
    ),
    (
        r"(-> Event\.Missed\((?:\s*\w+\.read\(buf\),){3})\s*(\w+\.read\(buf\)),(\s*\))",
        r"\1\3.also { it.`session` = \2 }",
    ),
]
SWIFT = [
    (rf"(\*/count: UInt64),\s*{COMMENT}session: UInt64", r"\1"),
    (
        r"case 4: return (\.missed\([^\n]*), session: (try [^\n]*)\n\s*\)",
        r"case 4:\n            let missed: Event = \1)\n            _ = \2\n            return missed",
    ),
    (
        r"case let \.missed\(author,first,count,session\):(.*?)write\(session, ",
        r"case let .missed(author,first,count):\1write(UInt64(0), ",
    ),
]


def edit(path: Path, edits: list[tuple[str, str]]) -> None:
    text = path.read_text()
    for pattern, replacement in edits:
        text, count = re.subn(pattern, replacement, text, flags=re.DOTALL)
        # The generator's next version may write enumerations in another way.
        if count != 1:
            sys.exit(f"keep_missed.py: {path.name} has {count} matches of {pattern}")
    path.write_text(text)


edit(Path(sys.argv[1]), KOTLIN)
edit(Path(sys.argv[2]), SWIFT)
