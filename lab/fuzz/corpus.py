#!/usr/bin/env python3
"""Reads and writes the committed inputs of the fuzz targets.

corpus/TARGET.txt has one input on each line: its bytes in Base64, and optionally a space and a name. Minimizing keeps every
input that has a name.
"""

import argparse
import base64
import hashlib
import subprocess
import tempfile
from pathlib import Path

CORPUS = Path(__file__).with_name("corpus")
#: The name of each input, or the empty string.
Inputs = dict[bytes, str]


def read(target: str) -> Inputs:
    lines = (CORPUS / f"{target}.txt").read_text().splitlines()
    return {base64.b64decode(data, validate=True): name for data, _, name in (line.partition(" ") for line in lines)}


def write(target: str, inputs: Inputs) -> None:
    ordered = sorted(inputs.items(), key=lambda entry: (not entry[1], entry[1], entry[0]))
    lines = [f"{base64.b64encode(data).decode()} {name}".rstrip() + "\n" for data, name in ordered]
    (CORPUS / f"{target}.txt").write_text("".join(lines))


def unpack(inputs: Inputs, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for data, name in inputs.items():
        (folder / (name or hashlib.sha1(data).hexdigest())).write_bytes(data)


def add(target: str, file: Path) -> None:
    inputs = read(target) if (CORPUS / f"{target}.txt").exists() else {}
    if file.name in inputs.values():
        raise SystemExit(f"{target} has an input named {file.name}")
    write(target, inputs | {file.read_bytes(): file.name})


def minimize(target: str, program: Path, found: Path) -> None:
    """Keeps the named inputs, and of the others and of those in `found` what adds coverage."""
    inputs = read(target)
    named = {data: name for data, name in inputs.items() if name}
    with tempfile.TemporaryDirectory() as folder:
        kept, committed = Path(folder, "kept"), Path(folder, "committed")
        unpack(named, kept)
        unpack(inputs, committed)
        subprocess.run([program, "-merge=1", kept, committed, found], check=True)
        write(target, {file.read_bytes(): "" for file in kept.iterdir()} | named)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    for name, purpose, paths in [
        ("add", "commit a file as an input with its name", ["file"]),
        ("unpack", "write a file for each input", ["folder"]),
        ("minimize", "what `make fuzz MINIMIZE=1` runs", ["program", "found"]),
    ]:
        command = commands.add_parser(name, help=purpose)
        command.add_argument("target")
        for path in paths:
            command.add_argument(path, type=Path)
    arguments = parser.parse_args()
    if arguments.command == "add":
        add(arguments.target, arguments.file)
    elif arguments.command == "unpack":
        unpack(read(arguments.target), arguments.folder)
    else:
        minimize(arguments.target, arguments.program, arguments.found)


if __name__ == "__main__":
    main()
