#!/usr/bin/env python3
"""Keeps the generated names that applications must not use out of an API reference.

usage: hide_internals.py kotlin        filters the generated Kotlin source, from the standard input to the standard output
       hide_internals.py swift         does the same for a symbol graph
"""

from __future__ import annotations

import json
import re
import sys

INTERNAL = re.compile(
    r"(Raw|FfiConverter|[Uu]niffi|RustBuffer|ForeignBytes).*|.*Impl|LogListener|NoHandle|Disposable|InternalException"
)
KOTLIN_TYPE = re.compile(
    r"^(?:public )?(?!private|internal)((?:\w+ )*(?:class|interface|object|typealias) (\w+))", re.MULTILINE
)


def kotlin(source: str) -> str:
    """Dokka leaves out what is declared as internal."""
    # The free functions follow the last converter, and only their names are in backticks there.
    types, converter, functions = source.rpartition("\npublic object FfiConverter")
    source = types + converter + re.sub(r"((?:suspend )?fun `)", r"internal \1", functions)
    source = re.sub(r"^(?:public )?((?:inline )?fun )", r"internal \1", source, flags=re.MULTILINE)
    return KOTLIN_TYPE.sub(lambda found: f"internal {found[1]}" if INTERNAL.fullmatch(found[2]) else found[0], source)


def swift(text: str) -> str:
    graph = json.loads(text)
    hidden = {
        symbol["identifier"]["precise"]
        for symbol in graph["symbols"]
        if INTERNAL.fullmatch(symbol["pathComponents"][0]) or symbol["kind"]["identifier"] == "swift.func"
    }
    graph["symbols"] = [symbol for symbol in graph["symbols"] if symbol["identifier"]["precise"] not in hidden]
    graph["relationships"] = [
        link for link in graph["relationships"] if hidden.isdisjoint((link["source"], link["target"]))
    ]
    return json.dumps(graph)


if __name__ == "__main__":
    if sys.argv[1:] not in (["kotlin"], ["swift"]):
        sys.exit(__doc__)
    print((kotlin if sys.argv[1] == "kotlin" else swift)(sys.stdin.read()))
