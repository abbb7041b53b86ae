"""``dtt doctor``. Routers and relays on a real network are in the network lab."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from test_cli import DTT, PATIENT, dtt_command, free_port

import dtt


def test_each_router_and_relay_is_tried(testnet: dtt.Testnet) -> None:
    living, dead = testnet.bootstrap[0], f"127.0.0.1:{free_port()}"
    relay = f"http://127.0.0.1:{free_port()}"
    arguments = ["--bootstrap", f"{living},{dead}", "--relay", f"{relay}/?token=sesame"]
    done = dtt_command("doctor", "--json", *arguments, DTT_CONFIG=PATIENT)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    report = json.loads(done.stdout)
    works = {(check["name"], check["target"]): check["works"] for check in report["checks"]}
    assert works[("udp", None)] and works[("dht", None)] and works[("router", living)]
    assert (works[("router", dead)], works[("relay", relay)], works[("port_mapping", None)]) == (None, False, None)
    assert all((check["advice"] is not None) == (check["works"] is False) for check in report["checks"])
    assert report["version"] == dtt.__version__ and "sesame" not in done.stdout


def test_without_a_dht_it_fails_and_says_what_to_do() -> None:
    done = dtt_command("doctor", "--bootstrap", f"127.0.0.1:{free_port()}")
    assert done.returncode == 1
    assert "FAIL  udp: no router answers\n      to do: allow outbound UDP" in done.stdout
    assert "-     relay: turned off" in done.stdout


def test_nothing_harmless_fails(testnet: dtt.Testnet) -> None:
    for flags in [], ["--no-internet"]:
        done = dtt_command("doctor", "--bootstrap", testnet.bootstrap[0], *flags, DTT_CONFIG=PATIENT)
        assert (done.returncode, done.stderr) == (0, ""), done.stdout
        assert "FAIL" not in done.stdout and " UTC" in done.stdout
        assert (testnet.bootstrap[0] in done.stdout) == (not flags)


def test_wrong_options_are_named_and_passwords_are_not_shown(tmp_path: Path) -> None:
    for option, problem in [
        (f"ca_file={tmp_path / 'none.pem'}", "none.pem cannot be read"),
        ("proxy=http://ann:sesame@127.0.0.1:1", "proxy: a user or a password is given"),
    ]:
        done = dtt_command("doctor", "--bootstrap", "127.0.0.1:1", DTT_CONFIG=option)
        assert done.returncode == 2 and problem in done.stderr and "sesame" not in done.stderr, done.stderr


@pytest.mark.skipif(os.geteuid() != 0 or sys.platform != "linux", reason="only root on Linux can make a closed network")
def test_without_the_internet_a_command_says_what_still_works() -> None:
    closed = ["unshare", "-n", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    with subprocess.Popen([*closed, *DTT, "sub", str(dtt.Ticket.create())], stderr=subprocess.PIPE, text=True) as sub:
        assert sub.stderr is not None
        line = sub.stderr.readline()
        sub.terminate()
    assert line.startswith("dtt: the internet's DHT cannot be reached, so only members on the local network")
    assert "--no-internet" in line
