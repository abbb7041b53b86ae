"""Reads which public names the engine and each language declare, from their sources."""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path

#: The text of a member's parameters, by `Scope.member`. A name outside of any type has the empty scope.
Declarations = dict[str, str]

_COMMENT_OR_STRING = re.compile(r'//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"', re.DOTALL)
_TYPE = re.compile(r"\b(?:class|struct|interface|protocol|extension|enum(?: class)?) (\w+)")
_END_OF_HEAD = re.compile(r"\n\n(?!\s*\{)")
_CLOSING = {"{": "}", "(": ")"}


def _read(root: Path, *patterns: str) -> str:
    return "\n\n".join(path.read_text(encoding="utf-8") for pattern in patterns for path in sorted(root.glob(pattern)))


def _code(text: str) -> str:
    """The text without its comments, and without strings that are more than a word."""
    return _COMMENT_OR_STRING.sub(lambda found: found[0] if re.fullmatch(r'"\w+"', found[0]) else "", text)


def _end(text: str, start: int) -> int:
    """The place of the bracket that closes the one at `start`."""
    depth = 0
    for bracket in re.compile(f"[{text[start]}{_CLOSING[text[start]]}]").finditer(text, start):
        depth += 1 if bracket[0] == text[start] else -1
        if depth == 0:
            return bracket.start()
    return len(text)


def _blank_blocks(text: str) -> str:
    """The text with spaces inside all braces, so that every place stays the same."""
    parts, at = [], 0
    while (start := text.find("{", at)) >= 0:
        end = _end(text, start)
        parts += [text[at : start + 1], " " * (end - start - 1)]
        at = end
    return "".join(parts) + text[at:]


def _types(code: str) -> Iterator[tuple[str, str, str]]:
    """The name, the head and the body of each type."""
    for found in _TYPE.finditer(code):
        at = found.end()
        while at < len(code) and code[at] not in "{;" and not _END_OF_HEAD.match(code, at):
            at = _end(code, at) + 1 if code[at] == "(" else at + 1
        body = code[at + 1 : _end(code, at)] if code.startswith("{", at) else ""
        yield found[1], code[found.end() : at], body


def _add(found: Declarations, scope: str, pattern: str, text: str, original: str | None = None) -> None:
    """Adds each match's last group. `original` has the parameters, if `text` has blanked them."""
    original = original or text
    for match in re.finditer(pattern, text, re.MULTILINE):
        opening = re.compile(r"[^(\n{=]*\(").match(original, match.end())
        parameters = original[opening.end() : _end(original, opening.end() - 1)] if opening else ""
        found[f"{scope}.{match[match.lastindex or 0]}"] += f" {parameters}"


_HIDDEN = re.compile(r"#\[doc\(hidden\)\]\s*(?:#\[[^\n]*\s*)*pub ")


def engine_exports(root: Path) -> set[str]:
    """What dtt-core exports by name, unless its reference hides it."""
    statements = re.findall(r"^pub use [^;]*", _HIDDEN.sub("", _code(_read(root, "dtt-core/src/lib.rs"))), re.MULTILINE)
    return {name for statement in statements for name in re.findall(r"(\w+)(?=\s*(?:[,}]|\Z))", statement)}


def engine_members(root: Path, name: str, source: str) -> set[str]:
    """The public methods, fields and variants of a type, in the files of dtt-core/src whose path begins with `source`."""
    folder = root / "dtt-core/src"
    paths = [path for path in folder.rglob("*.rs") if path.relative_to(folder).as_posix().startswith(source)]
    code = _HIDDEN.sub("", _code("\n".join(path.read_text(encoding="utf-8") for path in paths)))
    members: set[str] = set()
    for kind, body in re.findall(rf"^(impl|pub struct|pub enum) {name} \{{$(.*?)^\}}", code, re.MULTILINE | re.DOTALL):
        if kind == "pub enum":
            members.update(re.findall(r"^    ([A-Z]\w*)", body, re.MULTILINE))
            members.update(re.findall(r"^        ([a-z_]+):", body, re.MULTILINE))
        else:
            members.update(re.findall(r"^    pub (?:(?:async |const )*fn )?(\w+)[(<:]", body, re.MULTILINE))
    return members


def python(root: Path, *, is_blocking: bool = False) -> Declarations:
    """The classes that the package exports, with what they inherit. `dtt.blocking` has a `Node` and a `Topic` of its own."""
    package = root / "python/dtt"
    paths = [package / "_dtt.pyi", *sorted(package.glob("_*.py")), *([package / "blocking.py"] if is_blocking else [])]
    classes: dict[str, ast.ClassDef] = {}
    for path in paths:
        classes |= {it.name: it for it in ast.parse(path.read_bytes()).body if isinstance(it, ast.ClassDef)}
    exported = re.findall(r'^    "(\w+)",$', _read(package, "__init__.py"), re.MULTILINE)
    found: Declarations = defaultdict(str, {f".{name}": "" for name in exported})

    def add(scope: str, definition: ast.ClassDef) -> None:
        for statement in definition.body:
            if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
                found[f"{scope}.{statement.name}"] += f" {ast.unparse(statement.args)}"
            elif isinstance(statement, ast.AnnAssign):
                found[f"{scope}.{ast.unparse(statement.target)}"] += ""
        for base in definition.bases:
            name = ast.unparse(base).split("[")[0]
            if name in classes:
                add(scope, classes[name])

    for name in classes.keys() & exported:
        add(name, classes[name])
    return found


def c(root: Path) -> Declarations:
    found: Declarations = defaultdict(str)
    _add(found, "", r"\b(dtt_\w+)(?=\()|^    (DTT_\w+) =|^#define (DTT_\w+)", _code(_read(root, "include/dtt.h")))
    return found


def cpp(root: Path) -> Declarations:
    """It has the constants of C, but none of its functions."""
    found: Declarations = defaultdict(str, {name: "" for name in c(root) if name.isupper()})
    code = _code(_read(root, "include/dtt.hpp"))
    _add(found, "", r"^inline [^(=\n]*?(\w+)(?=\()", code)
    for name, _, body in _types(code):
        found[f".{name}"] += ""
        public = _blank_blocks(body).split("private:")[0]
        _add(found, name, r"(\w+)(?=\(|;| =|\{\})", public, body)
    return found


def _kotlin_types(root: Path) -> Iterator[tuple[str, str]]:
    code = _code(
        _read(root, "bindings/kotlin/src/main/kotlin/dtt/*.kt", "bindings/kotlin/src/generated/kotlin/dtt/*.kt")
    )
    return ((name, head + body) for name, head, body in _types(code))


#: Nested classes, and the entries of enumerations.
_KOTLIN_CASE = r"(?:class|object) (\w+)|^ +([A-Z][A-Z_0-9]+)(?=[(,;])"
_KOTLIN_PROPERTY = r"(?:(?:public|override)[a-z ]* val |va[lr] `)(\w+)"


def kotlin(root: Path) -> Declarations:
    found: Declarations = defaultdict(str)
    for name, text in _kotlin_types(root):
        found[f".{name}"] += ""
        _add(found, name, rf"(?:public|override)[a-z ]* fun (\w+)|{_KOTLIN_PROPERTY}|{_KOTLIN_CASE}", text)
    return found


def java(root: Path) -> Declarations:
    """Java can call nothing that suspends, or that has an unsigned number or Kotlin's `Duration`."""
    found: Declarations = defaultdict(str)
    is_callable = r"(?![^\n=]*\b(?:ULong|UInt|Millis)\b)"
    for name, text in _kotlin_types(root):
        scope = name.removesuffix("ForJava")
        found[f".{scope}"] += ""
        named = re.sub(r'@JvmName\("(\w+)"\)[^{=]*?fun \w+', r"java fun \1", text)
        _add(
            found,
            scope,
            rf"java fun (\w+)|(?:public|override)(?: operator)? fun (\w+){is_callable}|{_KOTLIN_CASE}",
            named,
        )
        for field in re.findall(rf"{_KOTLIN_PROPERTY}\b{is_callable}", text):
            found[f"{scope}.{getter(field)}"] += ""
    return found


def getter(field: str) -> str:
    """Java's name for a property of Kotlin."""
    return field if re.match(r"is[A-Z]", field) else f"get{field[0].upper()}{field[1:]}"


def swift(root: Path) -> Declarations:
    found: Declarations = defaultdict(str)
    for name, _, body in _types(_code(_read(root, "bindings/swift/Sources/Dtt*/*.swift"))):
        found[f".{name}"] += ""
        member = (
            r"public (?:static )?(?:func|var|let) `?(\w+)|public (init)|^ *case `?(\w+)|^    var (\w+): \w+ \{ get \}"
        )
        _add(found, name, member, body)
    return found


def go(root: Path) -> Declarations:
    found: Declarations = defaultdict(str)
    paths = [path for path in sorted(root.glob("go/*.go")) if not path.name.endswith("_test.go")]
    code = _code("\n".join(path.read_text(encoding="utf-8") for path in paths))
    _add(found, "", r"^(?:func|type|var) ([A-Z]\w*)|^\t([A-Z]\w*) +\w+ = ", code)
    for scope, method in re.findall(r"^func \(\w+ \*?(\w+)\) (.*)", code, re.MULTILINE):
        _add(found, scope, r"^([A-Z]\w*)", method)
    for struct in re.finditer(r"^type (\w+) struct ?\{", code, re.MULTILINE):
        _add(found, struct[1], r"^\s*([A-Z]\w*)", code[struct.end() : _end(code, struct.end() - 1)])
    return found


def _typescript(root: Path, index: str) -> Declarations:
    """What an index exports of `node/lib`. Events and error codes are literals."""
    code = _code(_read(root, "node/lib/*.ts").replace(_read(root, "node/lib/binding.ts"), ""))
    results = "\n\n".join(
        re.findall(r"^export interface .*?^\}", _code(_read(root, "node/lib/binding.ts")), re.MULTILINE | re.DOTALL)
    )
    exported = set(re.findall(r"\w+", " ".join(re.findall(r"\{[^}]*\}", _code(_read(root, index))))))
    found: Declarations = defaultdict(str, {f".{name}": "" for name in exported})
    for name, _, body in _types(f"{code}\n\n{results}"):
        if name in exported:
            _add(found, name, r"^  (?:static |async |get |readonly )*(\w+)(?=\??[(:<])", _blank_blocks(body), body)
    for kind, fields in re.findall(r"type: '(\w+)'(.*)", _read(root, "node/lib/event-types.ts")):
        found[f"Event.{kind}"] += fields
    _add(found, "", r"'(DTT_\w+)'", _read(root, "node/lib/codes.ts"))
    return found


def node(root: Path) -> Declarations:
    return _typescript(root, "node/lib/index.ts")


def browser(root: Path) -> Declarations:
    """The classes are those of Node.js, without the calls that a page always refuses."""
    found = _typescript(root, "bindings/web/lib/index.ts")
    for refused in re.findall(r"^  (\w+) = noLog;", _read(root, "bindings/web/lib/remote-topic.ts"), re.MULTILINE):
        del found[f"Topic.{refused}"]
    return found


def _both_pythons(root: Path) -> Declarations:
    """What both `dtt` and `dtt.blocking` have."""
    blocking = python(root, is_blocking=True)
    found: Declarations = {}
    for name, parameters in python(root).items():
        if name in blocking:
            found[name] = " ".join(set(re.findall(r"\w+", parameters)) & set(re.findall(r"\w+", blocking[name])))
    return found


LANGUAGES: dict[str, Callable[[Path], Declarations]] = {
    "python": _both_pythons,
    "c": c,
    "cpp": cpp,
    "kotlin": kotlin,
    "java": java,
    "swift": swift,
    "go": go,
    "node": node,
    "browser": browser,
}
