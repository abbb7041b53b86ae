"""The native member of the web chat. It prints the topic's ticket, answers whoever writes for the first time, and feeds
the page's dashboard.

usage: greeter.py BOOTSTRAP OPTIONS
"""

import contextlib
import json
import sys
import threading
import time

import dtt
from dtt import blocking


def report(topic: blocking.Topic) -> None:
    while not topic.closed:
        stats = topic.stats()
        readings = {
            "python/clock": time.strftime("%H:%M:%S"),
            "python/cpu": f"{time.process_time():.1f} s",
            "python/neighbors": str(len(topic.neighbors)),
            "chat/lines": str(stats.received),
        }
        # Without a log, the first write waits for another member.
        with contextlib.suppress(dtt.TimeoutError, dtt.ClosedError):
            for key, reading in readings.items():
                topic.set(key, reading.encode())
        time.sleep(1)


config = dtt.Testnet.node_config_for(sys.argv[1]).with_options(sys.argv[2])
# The room may be empty, so closing waits for nobody.
with blocking.Node(config.with_options("delivery.confirm_on_close=false")) as node:
    topic = node.join(dtt.Ticket.create("Demo"), nick="Python")
    print(topic.ticket(), flush=True)
    threading.Thread(target=report, args=(topic,), daemon=True).start()
    greeted: set[dtt.NodeId | None] = set()
    for event in topic:
        if isinstance(event, dtt.Received) and event.author not in greeted:
            greeted.add(event.author)
            text = "Hello! I am a Python process on the same topic."
            topic.broadcast(json.dumps({"nick": "Python", "text": text, "id": str(event.author)}).encode())
