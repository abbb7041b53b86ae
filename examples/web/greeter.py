"""The native member of the web chat. It prints the topic's ticket, and answers whoever writes for the first time.

usage: greeter.py BOOTSTRAP OPTIONS
"""

import json
import sys

import dtt
from dtt import blocking

with blocking.Node(dtt.Testnet.node_config_for(sys.argv[1]).with_options(sys.argv[2])) as node:
    topic = node.join(dtt.Ticket.create("Demo"), nick="Python")
    print(topic.ticket(), flush=True)
    greeted: set[dtt.NodeId | None] = set()
    for event in topic:
        if isinstance(event, dtt.Received) and event.author not in greeted:
            greeted.add(event.author)
            text = "Hello! I am a Python process on the same topic."
            topic.broadcast(json.dumps({"nick": "Python", "text": text, "id": str(event.author)}).encode())
