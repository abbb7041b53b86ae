import os
import dtt
from dtt.blocking import Node                           # dtt.Node is the same for asyncio

secret = os.environ["SECRET"]                           # everyone with the same secret joins the same topic
with dtt.Testnet() as dht, Node(dht.node_config()) as ada, Node(dht.node_config()) as bob:
    hers = ada.join("home", secret=secret)
    hers.broadcast("door open")
    his = bob.join("home", secret=secret, history=10)   # asks for the last 10 messages
    for event in his.events(timeout=60):
        if isinstance(event, dtt.Received):
            print(event.content.decode())               # prints: door open
            break
