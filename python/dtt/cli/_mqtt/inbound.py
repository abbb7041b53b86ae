"""Copies the topic's messages to the broker."""

from __future__ import annotations

import time

import dtt
from dtt.cli._mqtt import names
from dtt.cli._mqtt.broker import POLL_INTERVAL, Broker, Pending
from dtt.cli._mqtt.connection import WINDOW
from dtt.cli._mqtt.message import decode
from dtt.cli._mqtt.site import Site

#: In seconds: how often a cursor is saved that has passed only this site's messages, and the limit of one ``sync``.
CHECKPOINT_INTERVAL = 5
SYNC_TIMEOUT = 10


class Inbound:
    def __init__(self, site: Site, broker: Broker) -> None:
        self._site = site
        self._broker = broker
        self._cursor = site.state.cursor
        self._events = site.topic.events(after=self._cursor)
        self._received = 0
        #: The Unix time at which the last catch-up began, and how many messages have come that were sent before it.
        self._backlog_end = 0.0
        self._backlog_received = 0

    def run(self) -> None:
        saved_at = time.monotonic()
        for first in self._events:
            batch = [first]
            while len(batch) < WINDOW and (event := self._events.get_nowait()) is not None:
                batch.append(event)

            received = self._received
            self._forward(batch)

            if self._received > received or time.monotonic() - saved_at >= CHECKPOINT_INTERVAL:
                self._site.state.save_cursor(self._cursor)
                saved_at = time.monotonic()

        self._site.state.save_cursor(self._cursor)

    def stop(self) -> None:
        self._events.close()

    def catch_up(self) -> None:
        """Returns when the broker has the messages that the reachable members had."""
        self._backlog_end = time.time()
        while self._site.topic.is_joined:
            received = self._backlog_received
            outcome = self._site.node.sync_report(SYNC_TIMEOUT).outcome
            if outcome == "messages_lost":
                self._site.warnings.add("messages of this site are lost", "no other member has taken them (log.size)")
            # `sync` also waits for confirmations, which a member with a full disk never gives. New messages are no
            # reason to wait on, since they may never end.
            if outcome != "timed_out" or self._backlog_received == received:
                break

        end = self._site.topic.cursor_before(0)
        while self._has_unread(end):
            self._site.sleep(POLL_INTERVAL)

    def _has_unread(self, end: int) -> bool:
        """Comparing cursors would not do, since a log may end with a gap, which has none."""
        with self._site.topic.stored_after(self._cursor) as rest:
            for entry in rest:
                if isinstance(entry, dtt.Received) and entry.cursor is not None:
                    return entry.cursor <= end
        return False

    def _forward(self, batch: list[dtt.Event]) -> None:
        warnings = self._site.warnings
        cursor = self._cursor
        entering: list[Pending] = []

        for event in batch:
            if isinstance(event, dtt.Missed):
                warnings.add("messages are missing", f"{event.count} of the member {event.author.short()}")
            elif isinstance(event, dtt.Lagged):
                warnings.add("messages may be lost or repeated", "a log was trimmed, damaged or replaced")
            elif isinstance(event, dtt.Received):
                cursor = event.cursor or cursor
                if (pending := self._admit(event)) is not None:
                    entering.append(pending)

        if entering:
            self._broker.publish(entering)
        self._cursor = cursor

    def _admit(self, event: dtt.Received) -> Pending | None:
        site = self._site
        if event.author is None or event.sent_at is None or event.author == site.node.id:
            return None

        self._received += 1
        sent_at = event.sent_at.timestamp()
        if sent_at < self._backlog_end:
            self._backlog_received += 1

        try:
            message = decode(event.content)
        except ValueError as error:
            site.warnings.add("a message is not a valid MQTT message", f"from {event.author.short()}: {error}")
            return None

        if not names.is_selected(site.settings.inbound, message.name):
            return None

        # A new log fetches the topic's whole history, whose commands must not run again.
        if sent_at < site.state.first_start:
            if not message.retain:
                site.warnings.add("a message from before this site's first start is skipped", names.shown(message.name))
            return None

        if event.late:
            site.warnings.add("a missing message has come late, maybe out of order", names.shown(message.name))
        if message.retain or site.settings.max_age is None:
            return Pending(message)
        return Pending(message, stale_at=sent_at + site.settings.max_age)
