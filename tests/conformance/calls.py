#!/usr/bin/env python3
"""Checks calls.ini against the engine, the languages and the conformance suite, or writes its lists of names."""

from __future__ import annotations

import argparse
import configparser
import fnmatch
import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import declarations

TITLES = {
    "python": "Python",
    "c": "C",
    "cpp": "C++",
    "kotlin": "Kotlin",
    "java": "Java",
    "swift": "Swift",
    "go": "Go",
    "node": "Node.js",
    "browser": "browser",
}
FUNCTIONS = "functions"


@dataclass(frozen=True)
class Name:
    """What a language has for a row. The scope is empty outside of any type."""

    scope: str
    member: str
    parameter: str

    def __str__(self) -> str:
        return ".".join(filter(None, [self.scope, self.member])) + (f"({self.parameter})" if self.parameter else "")


@dataclass(frozen=True)
class Hole:
    """A language has nothing for a row."""

    reason: str


@dataclass(frozen=True)
class Row:
    type: str
    member: str
    cells: dict[str, Name | Hole]
    #: The form of it that Rust's driver uses, or None if no scenario can.
    in_suite: str | None

    def has_names(self) -> bool:
        return any(isinstance(entry, Name) for entry in self.cells.values())


@dataclass(frozen=True)
class Table:
    rows: list[Row]
    #: Where each type is defined.
    sources: dict[str, str]
    #: The patterns of the exports that have no rows.
    outside: list[str]


def snake(name: str) -> str:
    return re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower()


def spellings(type: str, member: str) -> dict[str, str]:
    words = snake(member).split("_")
    camel = words[0] + "".join(word.title() for word in words[1:])
    return {
        "Type": type,
        "type": snake(type),
        "Name": member,
        "snake": snake(member),
        "UPPER": snake(member).upper(),
        "camel": camel,
        "getter": declarations.getter(camel),
        "Pascal": "".join(word.upper() if word in ("id", "dht") else word.title() for word in words),
    }


def by_language(section: Mapping[str, str]) -> dict[str, str]:
    entries = {language: text for languages, text in section.items() for language in languages.split()}
    if unknown := entries.keys() - {*TITLES, "others", "suite", "source"}:
        sys.exit(f"calls.ini: {', '.join(unknown)} is no language")
    return entries


def cell(text: str, pattern: str, words: dict[str, str]) -> Name | Hole:
    if text.startswith("none: "):
        return Hole(text.removeprefix("none: "))
    name, _, parameter = text.format_map(words).removesuffix(")").partition("(")
    scope, dot, member = name.rpartition(".")
    if not dot and not member.startswith(("dtt_", "DTT_")):
        scope = pattern.format_map(words).partition(".")[0]
    return Name(scope, member, parameter)


def read_table(root: Path) -> Table:
    ini = configparser.ConfigParser(interpolation=None, delimiters=("=",))
    ini.read(root / "tests/conformance/calls.ini", encoding="utf-8")
    rows = []
    for title in ini.sections():
        type, _, members = title.partition(".")
        if not members:
            continue
        patterns = by_language(ini["patterns"]) | by_language(ini[type])
        entries = by_language(ini[title])
        for member in members.split():
            cells = {}
            for language in TITLES:
                like = "node" if language == "browser" and language not in entries | patterns else language
                text = entries.get(like, entries.get("others", patterns.get(like, "")))
                cells[language] = cell(text, patterns.get(like, ""), spellings(type, member))
            in_suite = entries.get("suite", member)
            rows.append(Row(type, member, cells, None if in_suite.startswith("none: ") else in_suite))
    sources = {title: ini[title]["source"] for title in ini.sections() if "source" in ini[title]}
    return Table(rows, sources, " ".join(ini["outside"].values()).split())


def engine_problems(root: Path, table: Table) -> Iterator[str]:
    exports = declarations.engine_exports(root) - table.sources.keys()
    members = {FUNCTIONS: {name for name in exports if not any(fnmatch.fnmatchcase(name, it) for it in table.outside)}}
    members |= {type: declarations.engine_members(root, type, source) for type, source in table.sources.items()}
    for type, declared in members.items():
        listed = {row.member for row in table.rows if row.type == type}
        for member in sorted(declared - listed):
            yield f"the engine has {type}.{member}, which the table lacks"
        for member in sorted(listed - declared):
            yield f"the table has {type}.{member}, which the engine lacks"


def language_problems(root: Path, table: Table) -> Iterator[str]:
    for language, read in declarations.LANGUAGES.items():
        declared = read(root)
        for row in table.rows:
            name = row.cells[language]
            if isinstance(name, Hole):
                continue
            parameters = declared.get(f"{name.scope}.{name.member}")
            if parameters is None or name.parameter not in ["", *re.findall(r"\w+", parameters)]:
                yield f"{TITLES[language]} lacks {name}, its form of {row.type}.{row.member}"


def suite_problems(root: Path, table: Table) -> Iterator[str]:
    """All drivers take the same commands, and Rust's uses the engine's names. So it stands for all of them."""
    driver = (root / "tests/conformance/drivers/driver.rs").read_text(encoding="utf-8")
    files = ("scenarios.py", "losses.py", "files.py", "endings.py")
    scenarios = "".join((root / "tests/conformance" / name).read_text(encoding="utf-8") for name in files)
    for verbs in re.findall(r'^ +\[(?:verb @ \()?((?:"\w+"(?: \| )?)+)', driver, re.MULTILINE):
        for verb in verbs.split(" | "):
            if verb not in scenarios:
                yield f"no scenario gives the command {verb}"
    used = set(re.findall(r"(?:\.|::|\{ )(\w+)", driver))
    for fields in re.findall(r"::\w+ \{ ([\w, ]+) \}", driver):
        used.update(fields.split(", "))
    codes = set(re.findall(r"Code\.(\w+)", scenarios))
    for row in table.rows:
        is_expected_error = row.type == "ErrorKind" and snake(row.member).upper() in codes
        if row.has_names() and row.in_suite and row.in_suite not in used and not is_expected_error:
            yield f"the conformance suite does not use {row.type}.{row.member}"


def shown(entry: Name | Hole) -> str:
    return f"`{entry}`" if isinstance(entry, Name) else f"None. {entry.reason}"


def page(table: Table, language: str) -> str:
    title = TITLES[language]
    lines = [f"# All names: {title}\n", "`call(x)` stands for the argument `x` of that call."]
    for type in dict.fromkeys(row.type for row in table.rows):
        heading = "Functions" if type == FUNCTIONS else f"`{type}`"
        lines += [f"\n## {heading}\n", f"| Rust | {title} |", "|---|---|"]
        # Members that have the same form in this language share a line.
        members: dict[str, list[str]] = {}
        for row in table.rows:
            if row.type == type:
                members.setdefault(shown(row.cells[language]), []).append(f"`{row.member}`")
        lines += [f"| {', '.join(names)} | {form} |" for form, names in members.items()]
    return "\n".join(lines) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--check", action="store_true", help="check the table (the default)")
    action.add_argument("--pages", type=Path, metavar="FOLDER", help="write a Markdown page for each language")
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[2], help="the checkout")
    options = parser.parse_args()
    root, table = options.root, read_table(options.root)
    if options.pages:
        options.pages.mkdir(parents=True, exist_ok=True)
        for language in TITLES:
            (options.pages / f"{language}.md").write_text(page(table, language), encoding="utf-8")
        return 0

    problems = [*engine_problems(root, table), *language_problems(root, table), *suite_problems(root, table)]
    untested = sum(row.has_names() and not row.in_suite for row in table.rows)
    print(*problems, f"{len(table.rows)} rows, {untested} that no scenario can use", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
