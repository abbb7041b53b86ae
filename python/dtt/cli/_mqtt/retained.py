"""Makes the broker's retained messages and the topic's table agree."""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Iterable
from dataclasses import dataclass

import dtt
from dtt.cli._mqtt import names
from dtt.cli._mqtt.broker import Broker, Link
from dtt.cli._mqtt.connection import WINDOW, Disconnected
from dtt.cli._mqtt.inbound import Inbound
from dtt.cli._mqtt.message import Message, decode, deletion
from dtt.cli._mqtt.mirror import Retained
from dtt.cli._mqtt.outbound import Outbound
from dtt.cli._mqtt.site import Site

#: How long a difference must last, in seconds. Most are ended by a message that is under way.
SETTLE_TIME = 2


class Direction(enum.Enum):
    TO_TOPIC = 1
    TO_BROKER = 2


@dataclass(frozen=True)
class Repair:
    """It is void once the value or the retained message has changed."""

    direction: Direction
    message: Message
    value: dtt.Value | None
    retained: Retained | None


class Reconciler:
    def __init__(self, site: Site, broker: Broker, outbound: Outbound, inbound: Inbound) -> None:
        self._site = site
        self._broker = broker
        self._outbound = outbound
        self._inbound = inbound

    def run(self) -> None:
        while True:
            link = self._broker.link()
            # A new watch begins with all values, as a new mirror does with all retained messages.
            with contextlib.suppress(Disconnected), self._site.topic.watch() as watch:
                link.observer.round_trip()
                while True:
                    changed = {value.key for value in iter(watch.get_nowait, None)}
                    self._reconcile(link, changed | link.mirror.take_changed())

    def _reconcile(self, link: Link, changed: set[str]) -> None:
        """A name that changes meanwhile is left to the next call."""
        repairs = [repair for name in sorted(changed) if (repair := self._plan(link, name)) is not None]
        self._site.sleep(SETTLE_TIME)
        link.check()

        repairs = self._still_needed(link, repairs)
        if not repairs:
            return

        # A repair must not overtake the messages that lead to the same state.
        self._outbound.catch_up(link.session)
        self._inbound.catch_up()

        for start in range(0, len(repairs), WINDOW):
            self._site.sleep(0)
            self._apply(link, repairs[start : start + WINDOW])

    def _apply(self, link: Link, repairs: list[Repair]) -> None:
        with self._outbound.lock:
            self._outbound.send(self._due(link, repairs, Direction.TO_TOPIC))

        with self._broker.lock:
            self._broker.restore(self._due(link, repairs, Direction.TO_BROKER))

    def _due(self, link: Link, repairs: list[Repair], direction: Direction) -> list[Message]:
        link.observer.round_trip()
        chosen = (repair for repair in repairs if repair.direction is direction)
        return [repair.message for repair in self._still_needed(link, chosen)]

    def _still_needed(self, link: Link, repairs: Iterable[Repair]) -> list[Repair]:
        needed: list[Repair] = []
        for earlier in repairs:
            repair = self._plan(link, earlier.message.name)
            if repair is not None and repair.value == earlier.value and repair.retained is earlier.retained:
                needed.append(repair)
        return needed

    def _plan(self, link: Link, name: str) -> Repair | None:
        site = self._site
        if not names.is_selected(site.settings.filters, name):
            return None

        value = self._value(name)
        wanted = self._wanted(value)
        retained = link.mirror.get(name)
        local = None if retained is None else retained.local

        if wanted is not None and wanted.fingerprint == (retained or deletion(name)).fingerprint:
            # It must not pass for a new message when the value changes.
            if local is not None:
                site.state.note_sent([local])
            return None

        if local is not None and not site.state.was_sent(local) and not local.is_expired():
            return Repair(Direction.TO_TOPIC, local, value, retained)

        if value is None or wanted is None:
            return None
        if value.author != site.node.id and not names.is_selected(site.settings.inbound, name):
            return None
        if not wanted.is_expired():
            return Repair(Direction.TO_BROKER, wanted, value, retained)

        # The expired message has replaced an earlier one, which this broker may still have.
        if retained is not None and retained.fingerprint != deletion(name).fingerprint:
            return Repair(Direction.TO_BROKER, deletion(name), value, retained)
        return None

    def _value(self, name: str) -> dtt.Value | None:
        try:
            return self._site.topic.get(name)
        except (dtt.InvalidArgumentError, dtt.TooLargeError):
            # The name is too long for a key.
            return None

    def _wanted(self, value: dtt.Value | None) -> Message | None:
        if value is None or not value.content:
            return None

        try:
            message = decode(value.content)
            if message.name != value.key or not message.retain:
                raise ValueError("its topic is not its key, or retain is not true")
        except ValueError as error:
            self._site.warnings.add("a value is not a retained MQTT message", f"{names.shown(value.key)}: {error}")
            return None
        return message
