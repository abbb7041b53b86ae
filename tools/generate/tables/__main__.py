"""Writes the options, statistics and errors of every language and of the manual, from docs/tables.json."""

import argparse
import sys
from collections.abc import Callable

import c
import cpp
import go
import mobile
import node
import pages
import python
from model import ROOT, Tables, load

#: Each target returns the texts of its files by their paths.
TARGETS: dict[str, Callable[[Tables], dict[str, str]]] = {
    "c": c.files,
    "cpp": cpp.files,
    "go": go.files,
    "mobile": mobile.files,
    "node": node.files,
    "pages": pages.files,
    "python": python.files,
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 tools/generate/tables", description=__doc__)
    parser.add_argument("--check", action="store_true", help="only compare")
    parser.add_argument("--only", choices=TARGETS, help="one target")
    parser.add_argument("--except", dest="excepted", choices=TARGETS, help="all other targets; go needs gofmt")
    arguments = parser.parse_args()
    tables = load()
    status = 0
    for name, files in TARGETS.items():
        if name == arguments.excepted or arguments.only not in (None, name):
            continue
        for path, text in files(tables).items():
            file = ROOT / path
            # An unchanged file keeps its time, so that nothing is compiled again.
            if file.exists() and file.read_bytes() == text.encode():
                continue
            if arguments.check:
                print(f"{path} is not what the tables say: run `make options` and commit it", file=sys.stderr)
                status = 1
            else:
                file.write_bytes(text.encode())
    return status


if __name__ == "__main__":
    sys.exit(main())
