"""The parts of ``dtt mqtt`` that need no broker."""

from __future__ import annotations

import base64
import json
import os
import random
import time
from typing import Any

import pytest

import dtt
from dtt import cli
from dtt.cli._mqtt import message, names, settings, throttle

HEADER = {
    "mqtt": 1,
    "topic": "a/ü",
    "qos": 0,
    "retain": True,
    "expires_at": 1.5,
    "utf8": True,
    "content_type": "text/plain",
    "response_topic": "b",
    "correlation_data": "AP8=",
    "user_properties": [["k", "v"]],
}


def decode(**fields: object) -> message.Message:
    return message.decode(json.dumps(HEADER | fields).encode() + b"\n\n\xff")


def test_the_format() -> None:
    assert message.encode(message.Message("a", b"1")) == b'{"mqtt":1,"topic":"a"}\n1'

    line, _, payload = message.encode(decode(later="ignored")).partition(b"\n")
    assert json.loads(line) == HEADER
    assert payload == b"\n\xff"

    with pytest.raises(ValueError, match="not version 1"):
        decode(mqtt=2)


@pytest.mark.parametrize("field", ["topic", "content_type", "response_topic", "correlation_data"])
def test_the_longest_field(field: str) -> None:
    def text(size: int) -> str:
        return base64.b64encode(bytes(size)).decode() if field == "correlation_data" else "x" * size

    assert text(65_535).encode() in message.encode(decode(**{field: text(65_535)}))
    with pytest.raises(ValueError, match=f"{field} has 65536 bytes, at most 65535"):
        decode(**{field: text(65_536)})


def test_fuzzed_content_is_refused_or_survives_a_round_trip() -> None:
    chance = random.Random(1)
    odd: list[Any] = [None, True, -1, 2, 10**400, float("nan"), "", "#", "\0", "\ud800", "\U0001ffff", "ü", [], {}]
    odd += [[[one, "v"]] for one in odd] + [[one] for one in odd]
    accepted = 0

    for _ in range(1000 * int(os.environ.get("DTT_CYCLES", "20"))):
        content = bytearray(json.dumps(HEADER | {chance.choice(list(HEADER)): chance.choice(odd)}).encode() + b"\nx")
        for _ in range(chance.randrange(3)):
            place = chance.randrange(len(content))
            content[place : place + chance.randrange(4)] = chance.randbytes(chance.randrange(2))

        try:
            decoded = message.decode(bytes(content))
        except ValueError:
            continue
        accepted += 1
        assert message.decode(message.encode(decoded)).fingerprint == decoded.fingerprint

    assert accepted


@pytest.mark.parametrize(
    ("filter", "selected", "others"),
    [
        ("#", ["a", "/", "a/$b"], ["$SYS/a", "dtt/link"]),
        ("a/#", ["a", "a/", "a/b/c"], ["ab", "A/b", "/a"]),
        ("+/b", ["a/b", "/b"], ["b", "a/b/", "$a/b"]),
        ("a/+/#", ["a/b", "a//c"], ["a"]),
        ("$SYS/#", ["$SYS/a"], ["a"]),
    ],
)
def test_filters(filter: str, selected: list[str], others: list[str]) -> None:
    assert [name for name in selected + others if names.is_selected([filter], name)] == selected


def read(*flags: str) -> settings.Settings:
    required = ["mqtt", "--ticket-file", "ticket", "--dir", "bridge", "--broker", "mqtt://broker.invalid"]
    return settings.read(cli.parser().parse_args([*required, *flags]))


@pytest.mark.parametrize(
    ("url", "address"), [("mqtt://a", ("a", 1883)), ("MQTTS://a/", ("a", 8883)), ("mqtt://[::1]:65535", ("::1", 65535))]
)
def test_addresses(url: str, address: tuple[str, int]) -> None:
    given = read("--in=#", "--broker", url)
    assert (given.host, given.port) == address


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        ("", "--out, --in or --both is needed"),
        ("--in=", "--in '': the filter is empty"),
        ("--out=a#", "whole level"),
        ("--both=#/a", "only at the end"),
        ("--out=$share/a/b", "shared subscription"),
        *((f"--in=# --broker={url}", "PORT 1 to 65535") for url in ("a", "ws://a", "mqtt://a:0", "mqtt://a:65536")),
        ("--in=# --broker=mqtt://me:sesame@a", "not in the URL"),
        ("--in=# --password-file=file", "--username is needed"),
        ("--in=# --ca-file=file", "must begin with mqtts://"),
        (f"--in=# --broker=mqtts://a --ca-file={os.devnull}", "no PEM certificates"),
    ],
)
def test_wrong_options(flags: str, error: str) -> None:
    with pytest.raises(dtt.InvalidArgumentError, match=error) as raised:
        read(*flags.split())
    assert "sesame" not in str(raised.value)


def test_a_flood_of_warnings_is_counted(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    warnings = throttle.Warnings()
    now = 0
    monkeypatch.setattr(time, "monotonic", lambda: now)
    for now in range(61):
        warnings.add("kind", str(now))
    assert capsys.readouterr().err == "dtt: kind: 0\ndtt: kind: 60 (and 59 more)\n"
