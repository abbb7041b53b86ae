"""Guarantee M5 of spec/mqtt.md: what a bridge survives, and what ends it."""

from __future__ import annotations

import socket
import ssl
import subprocess
from pathlib import Path
from unittest import mock

import pytest
from conftest import PATIENCE
from mqtt_proxy import interpose
from mqtt_sites import Sites, content, heard, start

from dtt.cli._mqtt.tls import Tls

pytestmark = pytest.mark.mqtt


def test_no_message_of_the_topic_stops_the_bridge(sites: Sites) -> None:
    home = sites.add("home", "--both", "#", "--in", "$SYS/x", config="max_packet_size 5000\nmessage_size_limit 2000")
    start(home)
    at_home = home.listen()
    member = sites.member()

    invalid = [b"hello", b"\xff", b"[" * 3000, content("a/#"), content("a\x01b"), content("a", response_topic="+")]
    for bad in invalid * 50:
        member.broadcast(bad)
    member.set("plain", "21.5")

    # mosquitto announces only its first limit, and disconnects a client whose name has more than 200 levels.
    refused = [content("a", b"x" * 5000), content("a", b"x" * 2001), content("$SYS/x")]
    refused += [content("a/" * 300), content("a/" * 300, qos=0)]
    member.broadcast(content("dtt/link", b"forged"))
    for number, bad in enumerate(refused):
        member.broadcast(bad)
        member.broadcast(content(f"good/{number}"))

    at_home.wait_for("good/4")
    assert list(dict.fromkeys(heard(at_home))) == [f"good/{number} x" for number in range(5)]
    assert not at_home.count("forged")

    home.bridge.wait_for("a value is not a retained MQTT message: 'plain'")
    home.bridge.stop()
    assert home.bridge.count("at most 5000 are possible") == 1
    assert 2 <= home.bridge.count("not a valid MQTT message") < 10


def test_a_value_that_ends_connections_is_given_up(sites: Sites) -> None:
    home = sites.add("home", "--in", "#")
    start(home)
    member = sites.member()
    member.set("/" * 250, content("/" * 250, retain=True))
    home.bridge.wait_for("the connection ends each time")

    member.set("good", content("good", retain=True))
    home.wait_until_retained({"good": "x"})
    assert home.broker.count("-watch (") == 1 + 4


def test_no_message_of_the_broker_stops_the_bridge(sites: Sites) -> None:
    cabin, home = sites.pair()
    at_home = home.listen(format="%t %l")

    largest = (1 << 20) - len(content("big", b""))
    cabin.publish("big", b"x" * largest)
    cabin.publish("big", b"x" * (largest + 1))
    cabin.publish("odd", "x", "-D", "publish", "user-property", "key", "\ufeffvalue")
    cabin.publish("end", "x")

    at_home.wait_for("end")
    assert heard(at_home) == [f"big {largest}", "odd 1", "end 1"]
    assert cabin.bridge.count("an oversized message is dropped: 'big'") == 1
    assert cabin.bridge.count("a message is sent without its properties: 'odd'") == 1


def test_a_retained_message_beyond_the_table_is_delivered_and_not_undone(sites: Sites) -> None:
    cabin = sites.add("cabin", "--both", "#")
    home = sites.add("home", "--both", "#")
    cabin.launch(options="values.size=70KiB").wait_for("connected to")
    start(home)

    largest = (64 << 10) - len(content("fits", b"", retain=True))
    tracked = {"fits": "x" * largest, "n" * 255: "x"}
    untracked = {"over": "x" * (largest + 1), "n" * 256: "x", "full": "x" * 10_000}
    for name, payload in (tracked | untracked).items():
        cabin.retain(name, "old")
        cabin.retain(name, payload)
    home.wait_until_retained(tracked | untracked)

    home.empty_broker()
    home.wait_until_retained(tracked | untracked)
    assert cabin.retained() == tracked | untracked


def test_tls_passwords_and_an_access_list(sites: Sites) -> None:
    folder = sites.folder
    request = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker -keyout key -out cert"
    )
    subprocess.run([*request.split(), "-addext", "subjectAltName=IP:127.0.0.1"], cwd=folder, check=True)
    subprocess.run(["mosquitto_passwd", "-c", "-b", "users", "bridge", "sésame"], cwd=folder, check=True)
    (folder / "acl").write_text("user bridge\ntopic readwrite open/#\ntopic write dtt/link\n")
    (folder / "right").write_text("sésame\r\n", encoding="utf-16")
    (folder / "wrong").write_text("sésame2")

    port = sites.reserve_port()
    files = {"certfile": "cert", "keyfile": "key", "password_file": "users", "acl_file": "acl"}
    config = f"listener {port} 127.0.0.1\n" + "".join(f"{key} {folder / name}\n" for key, name in files.items())
    home = sites.add("home", "--both", "#", "--username", "bridge", "--password-file", folder / "wrong", config=config)

    home.url = f"mqtt://127.0.0.1:{port}"
    home.launch().wait_for("does this port need mqtts://")
    home.bridge.stop()

    home.url = f"mqtts://127.0.0.1:{port}"
    assert home.launch().wait() == 1
    assert home.bridge.count("is not trusted: self")

    home.flags += ["--ca-file", folder / "cert", "-vv"]
    assert home.launch().wait() == 4
    assert home.bridge.count("refuses the bridge: Not authorized")
    assert not home.bridge.count("sésame")

    home.flags += ["--password-file", folder / "right"]
    start(home)
    at_home = home.listen()
    member = sites.member()
    member.broadcast(content("closed/x"))
    member.broadcast(content("open/x"))
    at_home.wait_for("open/x")
    home.bridge.wait_for("the broker refuses a message: 'closed/x': Not authorized")
    home.drain("open/drain")

    # The access list does not allow the sites' states.
    home.bridge.wait_for("refuses a topic of the bridge itself: 'dtt/sites/")
    at_home.wait_for("dtt/link online")
    assert home.status().returncode == 0


def test_a_client_certificate(sites: Sites) -> None:
    folder = sites.folder
    for owner in ("broker", "bridge", "renewed"):
        request = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={owner}"
        request += f" -keyout {owner}.key -out {owner}.crt -addext subjectAltName=IP:127.0.0.1"
        subprocess.run(request.split(), cwd=folder, check=True)
    subprocess.run(
        "openssl pkey -in bridge.key -aes128 -passout pass:sesame -out locked.key".split(), cwd=folder, check=True
    )

    port = sites.reserve_port()
    config = f"listener {port} 127.0.0.1\nrequire_certificate true\nuse_identity_as_username true\n"
    config += f"certfile {folder}/broker.crt\nkeyfile {folder}/broker.key\ncafile {folder}/bridge.crt"
    home = sites.add("home", "--out", "#", "--ca-file", folder / "broker.crt", config=config)
    home.url = f"mqtts://127.0.0.1:{port}"
    home.launch().wait_for("--cert-file")
    home.bridge.stop()

    home.flags += ["--cert-file", folder / "bridge.crt", "--cert-key-file", folder / "locked.key"]
    assert home.launch().wait() == 2
    assert home.bridge.count("the key has a passphrase")

    home.flags[-1] = folder / "bridge.key"
    start(home)
    home.publish("large", "x" * 200_000)
    home.drain()

    # This file is also the broker's list of trusted certificates.
    home.broker.stop()
    (folder / "renewed.crt").replace(folder / "bridge.crt")
    home.bridge.wait_for("the earlier one is used")
    (folder / "renewed.key").replace(folder / "bridge.key")
    home.start_broker()
    home.broker.wait_for("u'renewed'")


def test_only_a_renewed_certificate_reloads_those_of_the_system(tmp_path: Path) -> None:
    def issue(name: str) -> Path:
        request = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
        subprocess.run(f"{request} -keyout {name}.key -out {name}.crt".split(), cwd=tmp_path, check=True)
        return tmp_path / f"{name}.crt"

    certificate, renewed = issue("bridge"), issue("renewed")
    with mock.patch.object(ssl, "create_default_context", wraps=ssl.create_default_context) as load:
        tls = Tls(None, str(certificate), str(certificate.with_suffix(".key")))
        tls.renew()
        renewed.replace(certificate)
        with pytest.raises(ValueError, match="its key"):
            tls.renew()
        assert load.call_count == 1

        renewed.with_suffix(".key").replace(certificate.with_suffix(".key"))
        tls.renew()
        tls.renew()
        assert load.call_count == 2


def test_a_shortened_session_causes_a_warning(sites: Sites) -> None:
    def grant_an_hour(packet: bytes) -> bytes:
        is_connack = packet[0] == 0x20
        return b"\x20\x08" + packet[2:4] + b"\x05\x11" + (3600).to_bytes(4, "big") if is_connack else packet

    home = sites.add("home", "--out", "#")
    start(home)
    home.bridge.stop()
    assert not home.bridge.count("shortened")

    interpose(sites, home, from_broker=grant_an_hour)
    start(home)
    assert "shortened the bridge's session: 3600 s in place of 604800 s" in home.status().stdout


@pytest.mark.parametrize(
    ("answers", "code", "cause"),
    [
        (["20020001"], 1, "does not support MQTT 5"),
        (["2003000000", "900400010087"], 4, "refuses the subscription to 'a/#': Not authorized"),
    ],
)
def test_refusals_that_mosquitto_does_not_give(sites: Sites, answers: list[str], code: int, cause: str) -> None:
    home = sites.add("home", "--out", "a/#")
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE)
        home.url = f"mqtt://127.0.0.1:{server.getsockname()[1]}"
        home.launch()

        with server.accept()[0] as client:
            for answer in answers:
                client.recv(1000)
                client.sendall(bytes.fromhex(answer))
            assert home.bridge.wait() == code

    assert cause in home.bridge.lines()[-1]


@pytest.mark.parametrize("config", ["max_qos 0", "retain_available false"])
def test_a_broker_that_lacks_a_feature(sites: Sites, config: str) -> None:
    home = sites.add("home", "--in", "#", config=config)
    assert home.launch().wait() == 1
    assert home.bridge.count("lacks a feature")


def test_a_damaged_state_and_a_missing_extra_are_named(sites: Sites) -> None:
    home = sites.add("home", "--in", "#")
    assert home.launch("import sys\nsys.modules['paho'] = None").wait() == 1
    assert home.bridge.lines() == ["dtt: dtt mqtt needs paho-mqtt 2: in dtt's clone, run pip install './python[mqtt]'"]

    start(home)
    home.bridge.stop()
    [state] = home.folder.glob("mqtt-*")
    state.write_bytes(b"x" * 5000)
    assert home.launch().wait() == 1
    assert home.bridge.count(f"{state} cannot be opened")
