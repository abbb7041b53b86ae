#!/usr/bin/env python3
"""Wrote the folder `first-bridges`, with two folders of the first MQTT bridge. It needs mosquitto, mosquitto's clients and paho-mqtt.

- `skipped` is a new site's. Its log has another site's large retained message `devices`, which this release neither published
  there nor noted. The site has then sent the retained message `own`, and got the message `theirs`.
- `refilled` has sent the retained message `state`, and has refilled its emptied broker. This release marked that message like one
  from another site. refilled.json has the message as the broker then retained it.

usage: PYTHONPATH=target/released/0.1.9/site write_first_bridges.py FOLDER
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import dtt

PORTS = {"other": "19013", "skipped": "19014", "refilled": "19015"}
DTT = [sys.executable, "-m", "dtt"]


@contextlib.contextmanager
def running(command: list[str], ready: str) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            wait_for(process, ready)
            yield process
        finally:
            process.terminate()
            process.communicate()


def wait_for(process: subprocess.Popen[str], text: str) -> None:
    assert process.stdout is not None
    assert any(text in line for line in process.stdout), process.args


def broker(site: str) -> contextlib.AbstractContextManager[object]:
    return running(["mosquitto", "-p", PORTS[site]], " running\n")


def bridge(site: str, ticket: str, direction: str) -> contextlib.AbstractContextManager[object]:
    words = f"mqtt --ticket-file {ticket} --dir {site} --broker mqtt://127.0.0.1:{PORTS[site]} {direction} # --no-lan"
    return running([*DTT, *words.split()], "connected to")


def listening(site: str) -> contextlib.AbstractContextManager[subprocess.Popen[str]]:
    return running(["mosquitto_sub", "-p", PORTS[site], "-v", "-t", "#"], "dtt/link")


def publish(site: str, name: str, payload: str, *flags: str) -> None:
    subprocess.run(["mosquitto_pub", "-p", PORTS[site], "-q", "1", "-t", name, "-s", *flags], input=payload.encode(), check=True)


def wait_until_stored(site: str, ticket: str, text: bytes) -> None:
    while text not in subprocess.run([*DTT, "log", "export", "--log", f"{site}/messages", "--ticket-file", ticket], capture_output=True).stdout:
        time.sleep(0.5)


def write_skipped() -> None:
    ticket = "skipped.ticket"
    Path(ticket).write_text(f"{dtt.Ticket.create()}\n")
    with broker("other"), broker("skipped"), bridge("other", ticket, "--both"):
        publish("other", "devices", "x" * 200_000, "--retain")
        publish("other", "drain", "drained")
        wait_until_stored("other", ticket, b"drained")
        with bridge("skipped", ticket, "--both"), listening("other") as there, listening("skipped") as here:
            publish("skipped", "own", "x", "--retain")
            wait_for(there, "own x")
            publish("other", "theirs", "x")
            wait_for(here, "theirs x")
            wait_until_stored("skipped", ticket, b"devices")
        retained = subprocess.run(["mosquitto_sub", "-p", PORTS["skipped"], "-t", "devices", "-W", "2"], capture_output=True)
        assert retained.stdout == b"", "the large message was not skipped"
    shutil.rmtree("other")


def write_refilled() -> None:
    ticket = "refilled.ticket"
    Path(ticket).write_text(f"{dtt.Ticket.create()}\n")
    with contextlib.ExitStack() as first_broker:
        first_broker.enter_context(broker("refilled"))
        with bridge("refilled", ticket, "--out"):
            publish("refilled", "state", "x", "--retain")
            publish("refilled", "drain", "drained")
            wait_until_stored("refilled", ticket, b"drained")
            first_broker.close()
            with broker("refilled"):
                words = f"mosquitto_sub -p {PORTS['refilled']} -V 5 -t state -C 1 -F %j".split()
                message = json.loads(subprocess.check_output(words))
    listed = {"name": message["topic"], "payload": message["payload"], "user_properties": message["properties"]["user-properties"]}
    Path("refilled.json").write_text(json.dumps(listed, indent=1) + "\n")


def main(folder: Path) -> None:
    folder.mkdir()
    os.chdir(folder)
    os.umask(0o077)
    with dtt.Testnet() as testnet:
        os.environ.update(DTT_BOOTSTRAP=",".join(testnet.bootstrap), DTT_CONFIG="log.keep=36500d")
        write_skipped()
        write_refilled()


main(Path(sys.argv[1]) / "first-bridges")
