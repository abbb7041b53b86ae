"""Copies the topic's messages to the broker."""

from __future__ import annotations

import functools
import time
from typing import NamedTuple

import dtt
from dtt.cli._mqtt import names
from dtt.cli._mqtt.broker import POLL_INTERVAL, Broker, Pending
from dtt.cli._mqtt.connection import WINDOW
from dtt.cli._mqtt.message import decode
from dtt.cli._mqtt.outdated import Outdated
from dtt.cli._mqtt.progress import Progress
from dtt.cli._mqtt.site import Site

#: In seconds: how often a cursor is saved that has passed no entering message, and the limit of one ``sync``.
CHECKPOINT_INTERVAL = 5
SYNC_TIMEOUT = 10


class _Entering(NamedTuple):
    event: dtt.Received
    pending: Pending


class Inbound:
    def __init__(self, site: Site, broker: Broker, progress: Progress) -> None:
        self._site = site
        self._broker = broker
        self._cursor = site.state.cursor
        self._events = site.topic.events(after=self._cursor)
        self._progress = progress
        self._outdated = Outdated(site)
        self._saved_at = time.monotonic()
        #: The Unix time at which the last catch-up began, and how many messages have come that were sent before it.
        self._backlog_end = 0.0
        self._backlog_received = 0

    def run(self) -> None:
        self._index_old_log()
        for first in self._events:
            batch = [first]
            while len(batch) < WINDOW and (event := self._events.get_nowait()) is not None:
                batch.append(event)

            self._forward(batch)
            if time.monotonic() - self._saved_at >= CHECKPOINT_INTERVAL:
                self._save(self._cursor)

        self._save(self._cursor)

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

    def _index_old_log(self) -> None:
        """Version 0.1.9 did not note where its log has large retained messages, so such a log is read once."""
        site = self._site
        if self._cursor and not site.state.progress.get("indexed"):
            cursor = 0
            with site.topic.stored_after() as entries:
                for entry in entries:
                    site.sleep(0)
                    if isinstance(entry, dtt.Received):
                        site.table.index(entry, after=cursor)
                        cursor = entry.cursor or cursor
        site.state.progress.set("indexed", True)

    def _save(self, cursor: int) -> None:
        self._site.state.save_cursor(cursor)
        self._saved_at = time.monotonic()

    def _forward(self, batch: list[dtt.Event]) -> None:
        warnings = self._site.warnings
        cursor = self._cursor
        entering: list[_Entering] = []

        for event in batch:
            if isinstance(event, dtt.Missed):
                warnings.add("messages are missing", f"{event.count} of the member {event.author.short()}")
            elif isinstance(event, dtt.Lagged):
                warnings.add("messages may be lost or repeated", "a log was trimmed, damaged or replaced")
                self._progress.expect_replay()
            elif isinstance(event, dtt.Received):
                self._site.table.index(event, after=cursor)
                cursor = event.cursor or cursor
                if (pending := self._admit(event)) is not None:
                    entering.append(_Entering(event, pending))

        if entering:
            self._publish(entering, cursor)
        self._cursor = cursor

    def _publish(self, entering: list[_Entering], cursor: int) -> None:
        at_most_once = [each.event for each in entering if not each.pending.message.may_repeat]
        if at_most_once:
            # A stop during the broker's outage must not lose these messages.
            self._broker.link()
            self._progress.save_attempt(at_most_once)

        self._broker.publish(each.pending for each in entering)
        self._broker.publish(self._outdated.take_corrections())
        self._progress.note(each.event for each in entering)
        self._save(cursor)

    def _admit(self, event: dtt.Received) -> Pending | None:
        site = self._site
        if event.author is None or event.sent_at is None or event.author == site.node.id:
            return None

        sent_at = event.sent_at.timestamp()
        if sent_at < self._backlog_end:
            self._backlog_received += 1

        try:
            message = site.settings.prefix.entering(decode(event.content))
        except ValueError as error:
            site.drop("in", "a message is not a valid MQTT message", f"from {event.author.short()}: {error}")
            return None

        if message is None or not names.is_selected(site.settings.inbound, message.name):
            return None

        # A new log fetches the topic's whole history, whose commands must not run again.
        if sent_at < site.state.first_start:
            if not message.retain:
                site.drop("in", "a message from before this site's first start is skipped", names.shown(message.name))
            return None

        if self._progress.was_handled(event):
            site.drop("in", "a message that this site has published before is skipped", names.shown(message.name))
            return None

        if not message.may_repeat and self._progress.was_attempted(event):
            site.drop("in", "a message of QoS 0 may be lost with the bridge's last run", names.shown(message.name))
            return None

        if event.late:
            site.warnings.add("a missing message has come late, maybe out of order", names.shown(message.name))
        return Pending(message, functools.partial(self._outdated.revise, message, sent_at))
