"""The parts of ``dtt mqtt`` that need no broker."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import random
import time
from typing import Any
from unittest import mock

import pytest
from paho.mqtt import properties as paho_properties
from paho.mqtt.packettypes import PacketTypes

import dtt
from dtt import cli
from dtt.cli._mqtt import message, names, packets, progress, settings, throttle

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
        ("#", ["a", "/", "a/$b"], ["$SYS/a", "dtt/link", "dtt/sites/a"]),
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
        ("--in=# --no-refill=a#", "--no-refill 'a#'"),
        ("--in=# --refill=a#", "--refill 'a#'"),
        *((f"--in=# --prefix={prefix}", "--prefix .* is empty or has a wildcard") for prefix in ("", "/", "a/#", "+")),
        *((f"--in=# --prefix={prefix}", "--prefix .* reserved") for prefix in ("$a", "dtt/sites")),
        ("--in=# --cert-file=file", "must begin with mqtts://"),
        ("--in=# --cert-key-file=file", "--cert-file is needed"),
        ("--in=# --broker=mqtts://a --cert-file=absent", "--cert-file absent: No such file"),
        (f"--in=# --broker=mqtts://a --cert-file={os.devnull}", "a PEM certificate and its key"),
        ("--in=# --ca-file=file", "must begin with mqtts://"),
        (f"--in=# --broker=mqtts://a --ca-file={os.devnull}", "no PEM certificates"),
    ],
)
def test_wrong_options(flags: str, error: str) -> None:
    with pytest.raises(dtt.InvalidArgumentError, match=error) as raised:
        read(*flags.split())
    assert "sesame" not in str(raised.value)


@pytest.mark.parametrize("text", ["cabin", "cabin/"])
def test_a_prefix_is_whole_levels(text: str) -> None:
    prefix = read("--in=#", "--prefix", text).prefix
    assert [prefix.name(key) for key in ("cabin/a", "cabin/", "cabin", "cabinet/a")] == ["a", None, None, None]
    assert len(prefix.leaving(message.Message("x" * 65_529, b"")).name) == 65_535
    with pytest.raises(ValueError, match="--prefix has 65536 bytes, at most 65535"):
        prefix.leaving(message.Message("x" * 65_530, b""))


@pytest.mark.parametrize(
    ("nick", "level"), [("Hütte", "Hütte"), ("mqtt", "id"), ("", "id"), ("a#", "id"), ("a\n", "id")]
)
def test_the_name_of_a_site(nick: str, level: str) -> None:
    assert names.of_site(nick, "id") == f"dtt/sites/{level}"


def publish_body(text: str) -> bytes:
    """A PUBLISH packet without its fixed header, with properties that paho has encoded."""
    untyped: Any = paho_properties
    properties = untyped.Properties(PacketTypes.PUBLISH)
    properties.PayloadFormatIndicator = 1
    properties.MessageExpiryInterval = 60
    properties.ContentType = text
    properties.ResponseTopic = "b"
    properties.CorrelationData = b"\0\xff"
    properties.UserProperty = [("k", "v")]
    return b"\0\x01a\x01\x02" + bytes(properties.pack()) + b"payload"


@pytest.mark.parametrize("size", [0, 101, 102, 16_357, 16_358, 65_535])
def test_packets_agree_with_paho(size: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: 1000)
    body = publish_body("x" * size)
    publication = packets.decode_publish(0x33, body)
    header = HEADER | {"topic": "a", "qos": 1, "expires_at": 1060, "content_type": "x" * size}
    assert publication.message == message.decode(json.dumps(header).encode() + b"\npayload")
    assert publication.packet_id == 258

    untyped: Any = paho_properties
    length = untyped.VariableByteIntegers.encode(len(body))
    assert packets.encode_publish(publication.message, 258, is_marked=False) == b"\x33" + length + body


def test_fuzzed_packets_and_records_are_decoded_or_refused() -> None:
    chance = random.Random(1)
    body = publish_body("text")
    record = b'{"serial":1,"authors":{"a":[1.5,2,3]}}'
    accepted = set()

    def damaged(original: bytes, alphabet: bytes) -> bytes:
        place = chance.randrange(len(original))
        inserted = bytes(chance.choices(alphabet, k=chance.randrange(4)))
        return original[:place] + inserted + original[place + chance.randrange(8) :]

    for _ in range(200 * int(os.environ.get("DTT_CYCLES", "20"))):
        with contextlib.suppress(ValueError):
            packets.decode_puback(chance.randbytes(chance.randrange(5)))
            accepted.add("PUBACK")
        with contextlib.suppress(ValueError):
            progress.decode_record(b'{"mqtt":1,"topic":"a"}\n' + damaged(record, b'[]{}",:9e'))
            accepted.add("record")

        try:
            decoded = packets.decode_publish(0x33, damaged(body, bytes(range(256)))).message
        except ValueError:
            continue
        accepted.add("PUBLISH")
        again = packets.decode_publish(0x33, packets.encode_publish(decoded, 1, is_marked=True)[2:])
        assert again.mark == again.message.fingerprint == decoded.fingerprint

    assert accepted == {"PUBACK", "PUBLISH", "record"}


def test_a_flood_of_warnings_is_counted(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    warnings = throttle.Warnings()
    now = 0
    monkeypatch.setattr(time, "monotonic", lambda: now)
    for now in range(61):
        warnings.add("kind", str(now))
    assert capsys.readouterr().err == "dtt: kind: 0\ndtt: kind: 60 (and 59 more)\n"


def test_progress_is_recorded_once_a_minute_and_promptly_after_a_pause() -> None:
    arrivals = [*range(0, 120, 5), 500]
    recorded_at: list[int] = []
    now = 0

    def sleep(seconds: int) -> None:
        nonlocal now
        now += seconds
        while arrivals and arrivals[0] < now:
            tracker.note([mock.Mock(author="a", late=False, sent_at=None, session=1, number=arrivals.pop(0))])
        if now > 1000:
            raise TimeoutError

    site = mock.Mock(sleep=sleep)
    site.state.progress.get = lambda _, default: default
    site.topic.get.return_value = None
    site.topic.set = lambda *_: recorded_at.append(now)
    tracker = progress.Progress(site)
    with pytest.raises(TimeoutError):
        tracker.run()
    assert recorded_at == [1, 61, 121, 501]
