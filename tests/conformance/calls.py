#!/usr/bin/env python3
"""Holds calls.ini against the engine, the languages and the conformance suite, and writes the manual's page of names."""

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

PAGE = "docs/languages/names.md"
#: The page is generated from this line on.
MARKER = "<!-- Generated from tests/conformance/calls.ini by calls.py: do not edit below. -->\n"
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
    #: For each type, the pattern of its names in each language.
    patterns: dict[str, dict[str, str]]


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
    patterns_by_type = {}
    for title in ini.sections():
        type, _, members = title.partition(".")
        if not members:
            continue
        patterns = by_language(ini["patterns"]) | by_language(ini[type])
        patterns_by_type[type] = {language: patterns[language] for language in TITLES if language in patterns}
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
    return Table(rows, sources, " ".join(ini["outside"].values()).split(), patterns_by_type)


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
    scenarios = (root / "tests/conformance/scenarios.py").read_text(encoding="utf-8")
    for verbs in re.findall(r'^ +\[(?:verb @ \()?((?:"\w+"(?: \| )?)+)', driver, re.MULTILINE):
        for verb in verbs.split(" | "):
            if verb not in scenarios:
                yield f"no scenario gives the command {verb}"
    used = set(re.findall(r"(?:\.|::|\{ )(\w+)", driver))
    codes = set(re.findall(r"Code\.(\w+)", scenarios))
    for row in table.rows:
        is_expected_error = row.type == "ErrorKind" and snake(row.member).upper() in codes
        if row.has_names() and row.in_suite and row.in_suite not in used and not is_expected_error:
            yield f"the conformance suite does not use {row.type}.{row.member}"


def by_pattern(patterns: Mapping[str, str], language: str, type: str, member: str) -> Name | Hole:
    pattern = patterns.get(language, patterns["node"])
    return cell(pattern, pattern, spellings(type, member))


def java_getter(type: str, member: str) -> Name:
    """The general rule covers these names too."""
    return Name(type, spellings(type, member)["getter"], "")


def exceptions(table: Table, row: Row) -> dict[str, Name | Hole]:
    """The cells that the spelling rule of the row's type does not give."""
    found = {}
    for language, entry in row.cells.items():
        regular = by_pattern(table.patterns[row.type], language, row.type, row.member)
        if language == "browser" and entry == row.cells["node"]:
            continue
        if language == "java" and entry == java_getter(row.type, row.member):
            continue
        if entry != regular:
            found[language] = entry
    return found


def own_rule(table: Table, type: str, placeholder: str) -> dict[str, Name | Hole]:
    """How a type spells a name, in the languages in which it departs from the general rule."""
    patterns = table.patterns[type]
    general = table.patterns[FUNCTIONS]
    differing = [language for language in patterns if patterns[language] != general.get(language)]
    rule = {language: by_pattern(patterns, language, type, placeholder) for language in differing}
    return {language: entry for language, entry in rule.items() if entry != java_getter(type, placeholder)}


def listing(type: str, cells: Mapping[str, Name | Hole], reasons: list[str]) -> str:
    """Names each spelling once, after the languages that have it. Adds the reasons of holes to `reasons`."""
    languages: dict[str, list[str]] = {}
    for language, entry in cells.items():
        if isinstance(entry, Name):
            is_own_type = entry.scope in (type, snake(type))
            shown = f"`{Name('', entry.member, entry.parameter) if is_own_type else entry}`"
        else:
            if entry.reason not in reasons:
                reasons.append(entry.reason)
            shown = f"note {reasons.index(entry.reason) + 1}"
        languages.setdefault(shown, []).append(TITLES[language])
    parts = []
    for shown, titles in languages.items():
        is_everywhere = {*titles, TITLES["browser"]} == set(TITLES.values())
        parts.append(f"{'all' if is_everywhere else ', '.join(titles)}: {shown}")
    return "; ".join(parts)


def page(table: Table) -> str:
    reasons: list[str] = []
    lines = []
    for type in table.patterns:
        rows = [row for row in table.rows if row.type == type]
        lines += [f"\n## {'Functions' if type == FUNCTIONS else f'`{type}`'}\n"]
        lines += ["| Rust | other languages |", "|---|---|"]
        # Members that every language treats alike share a line.
        members: dict[str, list[str]] = {}
        for row in rows:
            first = next(it for it in rows if it.cells == row.cells)
            is_variant = first is not row and row.has_names() and exceptions(table, row) != exceptions(table, first)
            cells = f"as `{first.member}`" if is_variant else listing(type, exceptions(table, row), reasons)
            members.setdefault(cells, []).append(f"`{row.member}`")
        placeholder = "AnyName" if rows[0].member[0].isupper() else "any_name"
        if rule := own_rule(table, type, placeholder):
            lines.append(f"| *rule for `{placeholder}`* | {listing(type, rule, reasons)} |")
        if regular := members.pop("", None):
            lines.append(f"| {', '.join(regular)} | by the rule |")
        lines += [f"| {', '.join(names)} | {cells} |" for cells, names in members.items()]
    lines += ["\n## Notes\n", *(f"{number}. {reason}" for number, reason in enumerate(reasons, 1))]
    return "\n".join(lines) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only compare the page")
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[2], help="the checkout")
    options = parser.parse_args()
    root, table = options.root, read_table(options.root)
    problems = [*engine_problems(root, table), *language_problems(root, table), *suite_problems(root, table)]

    present = (root / PAGE).read_text(encoding="utf-8")
    wanted = present.partition(MARKER)[0] + MARKER + page(table)
    if not options.check:
        (root / PAGE).write_text(wanted, encoding="utf-8")
    elif present != wanted:
        problems.append(f"{PAGE} is stale: run tests/conformance/calls.py")

    untested = sum(row.has_names() and not row.in_suite for row in table.rows)
    print(*problems, f"{len(table.rows)} rows, {untested} that no scenario can use", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
