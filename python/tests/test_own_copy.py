"""The results after which a program may delete its own copy of a message (docs/concepts/confirming.md)."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually

import dtt
from dtt import blocking

ACCEPTED = b"small"
DECLINED = bytes(6000)


@contextlib.contextmanager
def swarm(
    testnet: dtt.Testnet, folder: Path, *, names_keeper: bool
) -> Iterator[tuple[blocking.Node, blocking.Topic, blocking.Topic]]:
    """A publisher's node, its topic, and the topic of a keeper that takes 4 KiB at most. A third member has no log."""
    ticket = dtt.Ticket.create()
    config = testnet.node_config()
    with contextlib.ExitStack() as stack:
        keeper = stack.enter_context(blocking.Node(config.with_options("delivery.max_payload=4KiB")))
        kept = stack.enter_context(keeper.join(ticket, log=folder / "keeper.log"))
        reader = stack.enter_context(blocking.Node(config))
        read = stack.enter_context(reader.join(kept.ticket(addresses=True), timeout=PATIENCE))
        stack.enter_context(read.events())

        if names_keeper:
            config = config.with_options(f"delivery.keepers={keeper.id}")
        publisher = stack.enter_context(blocking.Node(config))
        topic = stack.enter_context(publisher.join(kept.ticket(addresses=True)))
        eventually(lambda: len(topic.neighbors) == 2, "the publisher has met both members")
        yield publisher, topic, kept


def stored(topic: blocking.Topic) -> list[bytes]:
    with topic.stored_after(0) as entries:
        return [entry.content for entry in entries if isinstance(entry, dtt.Received)]


def test_keeper_answered_does_not_mean_stored_but_confirm_does(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with swarm(testnet, tmp_path, names_keeper=False) as (node, topic, kept):
        topic.confirm(topic.post(ACCEPTED), stores=1, timeout=PATIENCE)
        assert stored(kept) == [ACCEPTED]

        declined = topic.post(DECLINED)
        assert node.sync_report(PATIENCE) == dtt.SyncReport("complete", keeper_answered=True)
        with pytest.raises(dtt.TimeoutError):
            topic.confirm(declined, stores=1, timeout=1)
        assert stored(kept) == [ACCEPTED]


def test_with_a_named_keeper_a_complete_sync_means_stored(testnet: dtt.Testnet, tmp_path: Path) -> None:
    with swarm(testnet, tmp_path, names_keeper=True) as (node, topic, kept):
        topic.post(ACCEPTED)
        assert node.sync_report(PATIENCE).outcome == "complete"
        assert stored(kept) == [ACCEPTED]

        topic.post(DECLINED)
        assert node.sync_report(PATIENCE).outcome == "messages_lost"
        assert node.sync_report(PATIENCE).outcome == "complete", "a later call does not cover the lost message"
        assert stored(kept) == [ACCEPTED]
