#!/usr/bin/env python3
"""Lets the generated Kotlin records print, compare and hash without the native library: plain_records.py FILE.

UniFFI implements those methods by calls into Rust. An Android app's previews and local unit tests run on the
developer's computer, for which the AAR has no native library.
"""

import re
import sys
from pathlib import Path

# The result of each type's `toString`. RecordTexts.kt has `describe`.
TEXTS = {"NodeAddress": "describe(this)", "NodeId": "hex", "Relays": "describe(this)", "TopicId": "hex"}

# The fields that comparisons ignore, as `compared` does in dtt-ffi/src/mobile.
IGNORED = {("Message", "direct"), ("Value", "replayed")}

NATIVE_METHOD = re.compile(
    r"// The local Rust [^\n]*\s*override fun (?P<method>\w+)\(.*?FfiConverterType(?P<type>\w+)\.lower.*?^    \}",
    re.MULTILINE | re.DOTALL,
)
FIELD = re.compile(r"^ *val `(\w+)`: ([\w.]+)", re.MULTILINE)


def compared_fields(source: str, record: str) -> list[tuple[str, bool]]:
    """The name of each field that counts, and whether it is an array, which Kotlin would compare by identity."""
    start = source.index(f"\ndata class {record} ")
    end = source.index("\n)", start)
    fields = FIELD.findall(source[start:end])
    return [(name, kind == "kotlin.ByteArray") for name, kind in fields if (record, name) not in IGNORED]


def plain_method(native: re.Match[str]) -> str:
    record = native["type"]
    if native["method"] == "toString":
        return f"override fun toString(): String = {TEXTS[record]}"

    fields = compared_fields(native.string, record)
    if native["method"] == "hashCode":
        parts = [f"{name}.contentHashCode()" if is_array else name for name, is_array in fields]
        return f"override fun hashCode(): Int = java.util.Objects.hash({', '.join(parts)})"

    if native["method"] != "equals":
        sys.exit(f"plain_records.py: {record}.{native['method']} has no implementation in Kotlin")
    conditions = [f"other is {record}"]
    for name, is_array in fields:
        conditions.append(f"{name}.contentEquals(other.{name})" if is_array else f"{name} == other.{name}")
    return "override fun equals(other: Any?): Boolean = " + " &&\n        ".join(conditions)


def main() -> None:
    path = Path(sys.argv[1])
    source = NATIVE_METHOD.sub(plain_method, path.read_text())
    # The generator's next version may write these methods in another way.
    if remaining := re.findall(r"UniffiLib\.\w+_uniffi_trait_\w+", source):
        sys.exit(f"plain_records.py: records still call {remaining}")
    path.write_text(source)


main()
