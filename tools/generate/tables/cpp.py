"""The typed setters in include/dtt.hpp, between two marks, and a test that calls each of them."""

from model import ROOT, Option, Tables
from text import comment

HEADER = "include/dtt.hpp"
BEGIN = "    // Made from the table of options by `make options`: begin\n"
END = "    // Made from the table of options by `make options`: end\n"
TEST_HEAD = """\
// Calls every setter of dtt::config. Made from the table of options by `make options`: do not edit.
static void every_setter(dtt::config &config) {
"""

_STRING = ("const std::string &value", "value")
_LIST = ("const std::vector<std::string> &value", 'detail::list("{key}", value)')
#: For each kind: a setter's parameter, and its value as text.
KINDS = {
    "address": _STRING,
    "choice": _STRING,
    "count": ("std::uint32_t value", "std::to_string(value)"),
    "filters": _LIST,
    "flag": ("bool value", 'value ? "true" : "false"'),
    "hosts": _LIST,
    "ids": _LIST,
    "name": _STRING,
    "path": _STRING,
    "port": ("std::uint16_t value", "std::to_string(value)"),
    "proxy": _STRING,
    "relays": _STRING,
    "size": ("std::size_t value", "std::to_string(value)"),
    "sockets": _LIST,
    "time": ("duration value", "detail::time(value)"),
}
_NODE_ID = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c"
#: For each kind: an argument of the test, and the text that the option then has.
SAMPLES = {
    "address": ('"192.0.2.1"', "192.0.2.1"),
    "count": ("17", "17"),
    "filters": ('{"settings/7", "all/#"}', "settings/7,all/#"),
    "hosts": ('{"192.0.2.1:1", "router.example:2"}', "192.0.2.1:1,router.example:2"),
    "ids": (f'{{"{_NODE_ID}"}}', _NODE_ID),
    "name": ('"printer"', "printer"),
    "path": ('"/tmp/dtt"', "/tmp/dtt"),
    "port": ("17", "17"),
    "proxy": ('"http://proxy.example:3128"', "http://proxy.example:3128"),
    "relays": ('"https://relay.example"', "https://relay.example"),
    "sockets": ('{"127.0.0.1:7", "[::1]:8"}', "127.0.0.1:7,[::1]:8"),
    "time": ("7777ms", "7777ms"),
}


def files(tables: Tables) -> dict[str, str]:
    before, rest = (ROOT / HEADER).read_text(encoding="utf-8").split(BEGIN)
    _, after = rest.split(END)
    return {
        HEADER: before + BEGIN + "".join(map(setter, tables.options)) + END + after,
        "dtt-ffi/tests/cpp/setters.hpp": TEST_HEAD + "".join(map(check, tables.options)) + "}\n",
    }


def name(option: Option) -> str:
    return option.key.replace(".", "_")


def setter(option: Option) -> str:
    parameter, value = KINDS[option.kind]
    doc = option.full_doc + (f" One of {option.limits}." if option.choice else "")
    body = f'return set("{option.key}", {value.format(key=option.key)});'
    return comment("    //", doc) + f"    config &{name(option)}({parameter}) {{ {body} }}\n"


def check(option: Option) -> str:
    if option.choice:
        shown = next(word for word in option.choice.texts if word != option.default)
        argument = f'"{shown}"'
    elif option.kind == "flag":
        argument = shown = "false" if option.default == "true" else "true"
    elif option.kind == "size":
        argument = shown = "7777" if (option.least or 0) > 777 else "777"
    else:
        argument, shown = SAMPLES[option.kind]
    return f'    CHECK(config.{name(option)}({argument}).get("{option.key}") == "{shown}");\n'
