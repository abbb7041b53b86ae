"""A native member that echoes requests, and evaluates the lines of its input: member.py BOOTSTRAP OPTIONS TICKET.

Without a ticket it makes a topic, and with the word "managed" a managed one.
"""

import dataclasses
import json
import sys
import time

import dtt
from dtt import blocking

bootstrap, options, ticket = sys.argv[1:]
config = dtt.Testnet.node_config_for(bootstrap).with_options(options)
# The page may be gone before this member closes.
config = config.with_options("delivery.confirm_on_close=false")
if ticket == "managed":
    config = dataclasses.replace(config, secret_key=dtt.SecretKey.generate())
    ticket = str(dtt.Ticket.managed(config.secret_key.id))


def receive():
    return next(event.content for event in events if isinstance(event, dtt.Received)).decode()


def until(holds):
    while not holds():
        time.sleep(0.02)


with blocking.Node(config) as node:
    until(lambda: node.address.relay_urls or config.relays == "disabled")
    topic = node.join(
        dtt.Ticket(ticket) if ticket else dtt.Ticket.create(), nick="python", on_request=lambda it: it.content
    )
    events = topic.events()
    for line in sys.stdin:
        print(json.dumps(eval(line), default=str))
