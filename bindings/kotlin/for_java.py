#!/usr/bin/env python3
"""Adds to the generated Kotlin file what Java needs: for_java.py FILE.

Java cannot call a getter of an unsigned number or of Kotlin's `Duration`, since the compiler gives it a name with a hyphen. So
each gets another one. Records of options get a builder. Extensions that a Java program would look for become members. Kotlin
programs do not see any of this (`HIDDEN`), except the builders.
"""

import re
import sys
from pathlib import Path

# No Kotlin is as new as this, so Kotlin finds no such function. Java does not look at it.
HIDDEN = '@SinceKotlin("99.0") @JvmName("{}")'

# The type in Kotlin: that in Java, how to get it, and how to take it.
TYPES = {
    "kotlin.ULong": ("Long", "toLong()", "toULong()"),
    "kotlin.UInt": ("Long", "toLong()", 'toUInt("{}")'),
    "kotlin.UShort": ("Int", "toInt()", 'toUShort("{}")'),
    "Millis": ("java.time.Duration", "toJavaDuration()", "toKotlinDuration()"),
}

# Java programs can catch only what a function says that it throws.
FAILS = "@Throws(DttException::class)"

# What stands in extensions for Kotlin: in which class, its name in Java, and the rest of the function.
MEMBERS = {
    "Message": ["getText(): String = text"],
    "NodeConfig": ["withOptions(text: String): NodeConfig = withOptions(text)"],
    "NodeId": ["getBytes(): ByteArray = bytes", "getShort(): String = short"],
    "TopicId": ["getBytes(): ByteArray = bytes"],
    # Java has no default arguments, and programs were written before a value had `replayed`.
    "Value": ["copy(key: String, content: ByteArray?, author: NodeId, sentAt: java.time.Instant): Value = Value(key, content, author, sentAt, replayed)"],
}
STATICS = {
    "NodeId": ["of(bytes: ByteArray): NodeId = of(bytes)", "ofSecretKey(key: SecretKey): NodeId = ofSecretKey(key)"],
    "TopicId": ["of(bytes: ByteArray): TopicId = of(bytes)", "ofName(name: String): TopicId = ofName(name)"],
}

RECORD = re.compile(
    r"^(?P<indent> *)data class (?P<name>\w+) ?\((?P<fields>.*?)\n?\)(?: : \w+\(\))?\s*\{(?P<body>.*?)^(?P=indent)    companion object$",
    re.MULTILINE | re.DOTALL,
)
FIELD = re.compile(r"^ *val `(\w+)`: ([\w.<>]+)(\??)", re.MULTILINE)


def hidden(signature: str) -> str:
    """A function that only Java sees. Its name in Kotlin is not that of an extension, which it may call."""
    name, rest = signature.split("(", 1)
    fails = f" {FAILS}" if name in ("of", "ofSecretKey", "withOptions") else ""
    return f"{HIDDEN.format(name)}{fails} fun {name}ForJava({rest}"


def getter(name: str, kind: str, optional: str) -> str:
    java, get, _ = TYPES[kind]
    return hidden(f"get{name[0].upper()}{name[1:]}(): {java}{optional} = {name}{optional}.{get}")


def setter(name: str, kind: str) -> list[str]:
    java, _, take = TYPES.get(kind, (kind, "", ""))
    taken = f"value.{take.format(name)}" if take else "value"
    lines = [f"fun {name}(value: {java}): Builder = apply {{ record = record.copy({name} = {taken}) }}"]
    if kind.endswith("Config"):
        change = f"(record.{name} ?: {kind}()).toBuilder().also(change::accept).build()"
        lines += [
            f"/** Changes single options of [{kind}] and keeps the others. */",
            f"fun {name}(change: java.util.function.Consumer<{kind}.Builder>): Builder = {name}({change})",
        ]
    return lines


def with_java(record: re.Match[str]) -> str:
    name, fields = record["name"], FIELD.findall(record["fields"])
    lines = [getter(*field) for field in fields if field[1] in TYPES]
    lines += [hidden(member) for member in MEMBERS.get(name, [])]
    statics = [f"@JvmStatic {hidden(member)}" for member in STATICS.get(name, [])]
    if name.endswith("Config"):
        lines += ["/** A builder that begins with these options. */", "fun toBuilder(): Builder = Builder(this)", ""]
        lines += ["/** Sets options one after another. What is not set keeps its default. */"]
        lines += [f"class Builder internal constructor(private var record: {name}) {{"]
        for field, kind, _ in fields:
            lines += [f"    {line}" for line in [f"/** See [{name}.{field}]. */", *setter(field, kind)]]
        lines += ["", "    /** The options. */", f"    fun build(): {name} = record", "}"]
        statics += ["/** A builder that begins with the defaults. */", f"@JvmStatic fun builder(): Builder = Builder({name}())"]
    if not lines and not statics:
        return record[0]
    if statics:
        lines += ["", "companion object {", *(f"    {line}" for line in statics), "}"]
    else:
        lines += ["", "companion object"]
    indent = record["indent"] + "    "
    text = "\n".join(f"{indent}{line}".rstrip() for line in lines)
    return record[0].removesuffix(f"{indent}companion object") + text


def main() -> None:
    path = Path(sys.argv[1])
    text, count = RECORD.subn(with_java, path.read_text())
    # The generator's next version may write records in another way.
    if count != text.count("data class "):
        sys.exit(f"for_java.py: {count} records are understood, of {text.count('data class ')}")
    text = text.replace("data class Value (", "data class Value @JvmOverloads constructor(", 1)
    text = text.replace('@file:Suppress("', '@file:Suppress("NEWER_VERSION_IN_SINCE_KOTLIN", "', 1)
    path.write_text(text.replace("\nimport ", "\nimport kotlin.time.toJavaDuration\nimport kotlin.time.toKotlinDuration\nimport ", 1))


main()
