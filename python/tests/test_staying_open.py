"""Python's row of the table in docs/concepts/topics.md. test_resources.py tests what a forgotten node does."""

import gc
import time

import dtt
from dtt import blocking


def test_a_subscriber_and_a_callback_keep_a_topic_open_and_a_handler_does_not(testnet: dtt.Testnet) -> None:
    with blocking.Node(testnet.node_config()) as node:
        events = node.join(dtt.Ticket.create()).events()
        node.join(dtt.Ticket.create()).subscribe(lambda _: None)
        node.join(dtt.Ticket.create()).on_request(lambda _: b"")

        deadline = time.monotonic() + 120
        while node.stats().topics > 2 and time.monotonic() < deadline:
            gc.collect()
            time.sleep(0.05)
        assert node.stats().topics == 2
        events.close()
