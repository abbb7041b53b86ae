#!/usr/bin/env python3
"""Wrote the folder `nodes`, with two folders of the option `dir`. Each has a key, a saved peer, and a log with the positions of two readers.

The node `closed` has closed. The node `killed` was killed after its last commit, so only a side file has the position of `archive`.
nodes.json has what was written.

This release has new code that encrypts a log, and its bridge saves more of its progress. So this script also runs the scripts of
earlier releases, which wrote the other files beside that folder. They need mosquitto, mosquitto's clients and paho-mqtt.

usage: PYTHONPATH=target/released/0.1.12/site write_nodes.py FOLDER
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import dtt
from dtt import blocking

PATIENCE = 200
NO_DHT = "127.0.0.1:1"
#: Tests bind it again. It is below the ports that the system and other tests choose.
PORT = 19_012
AUTHOR_KEY = b"\x01" * 32
MESSAGES = [f"message {number}" for number in range(6)]
#: How many messages each reader has committed.
READERS = {"printer": 2, "archive": 5}
EARLIER_SCRIPTS = ["0.1.0-5/data/write_logs.py", "0.1.6/data/write_values.py", "0.1.10/data/write_services.py"]


def join(node: blocking.Node, ticket: str, reader: str) -> blocking.Topic:
    return node.join(dtt.Ticket(ticket), log="notes.log", options=f"log.reader={reader},log.keep=36500d")


def read(folder: str, ticket: str, reader: str, ending: str) -> None:
    with blocking.Node(dtt.Testnet.node_config_for(NO_DHT), dir=folder) as node, join(node, ticket, reader) as topic:
        topic.joined(PATIENCE)
        messages = (event for event in topic.events(PATIENCE) if isinstance(event, dtt.Received))
        cursors = [next(messages).cursor for _ in MESSAGES]
        topic.commit(cursors[READERS[reader] - 1])
        if ending == "killed":
            os.kill(os.getpid(), signal.SIGKILL)


def write_nodes(folder: Path) -> None:
    folder.mkdir()
    ticket = str(dtt.Ticket.create())
    config = dtt.Testnet.node_config_for(NO_DHT)
    with blocking.Node(config, secret_key=AUTHOR_KEY, bind_addresses=[f"127.0.0.1:{PORT}"]) as author:
        topic = author.join(dtt.Ticket(ticket))
        for message in MESSAGES:
            topic.broadcast(message)
        with_address = str(topic.ticket(addresses=True))
        for name in ("closed", "killed"):
            read(str(folder / name), with_address, "printer", "closed")
            ended = subprocess.run([sys.executable, __file__, folder / name, with_address, "archive", name], check=False)
            assert ended.returncode == (-signal.SIGKILL if name == "killed" else 0)

    ids = {name: str(dtt.SecretKey((folder / name / "key").read_bytes()).id) for name in ("closed", "killed")}
    listed = {"written_at": int(time.time()), "port": PORT, "ticket": ticket, "ids": ids, "messages": MESSAGES, "readers": READERS}
    (folder / "nodes.json").write_text(json.dumps(listed, indent=1) + "\n")


def main(folder: Path) -> None:
    for script in EARLIER_SCRIPTS:
        subprocess.check_call([sys.executable, Path(__file__).parents[2] / script, folder])
    write_nodes(folder / "nodes")


if len(sys.argv) == 2:
    main(Path(sys.argv[1]))
else:
    read(*sys.argv[1:])
