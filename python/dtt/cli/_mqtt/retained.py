"""Makes the broker's retained messages and the topic's table agree."""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Iterable
from dataclasses import dataclass, replace

import dtt
from dtt.cli._mqtt import names
from dtt.cli._mqtt.broker import Broker
from dtt.cli._mqtt.connection import WINDOW, Disconnected
from dtt.cli._mqtt.inbound import Inbound
from dtt.cli._mqtt.link import Link, retained_qos
from dtt.cli._mqtt.message import Message, deletion
from dtt.cli._mqtt.mirror import Retained
from dtt.cli._mqtt.outbound import Outbound
from dtt.cli._mqtt.site import Site
from dtt.cli._mqtt.table import Edit, fits_key

#: How long a difference must last, in seconds. Most are ended by a message that is under way.
SETTLE_TIME = 2


class Direction(enum.Enum):
    TO_TOPIC = 1
    TO_BROKER = 2
    #: This site's own message gets no mark, so that it can leave again with another ticket.
    BACK_TO_BROKER = 3


@dataclass(frozen=True)
class Repair:
    """It is void once the topic's edit or the retained message has changed."""

    direction: Direction
    message: Message
    edit: Edit | None
    retained: Retained | None


class Reconciler:
    def __init__(self, site: Site, broker: Broker, outbound: Outbound, inbound: Inbound) -> None:
        self._site = site
        self._broker = broker
        self._outbound = outbound
        self._inbound = inbound
        self._authors: dict[str, dtt.NodeId] = {}

    def run(self) -> None:
        while True:
            link = self._broker.link()
            # A new watch begins with all values, as a new mirror does with all retained messages.
            with contextlib.suppress(Disconnected), self._site.topic.watch() as watch:
                keys = {key for key, _ in self._site.state.logged.items()}
                while True:
                    while (value := watch.get_nowait()) is not None:
                        keys.add(value.key)
                        self._note_author(value)

                    changed = {name for key in keys if (name := self._selected_name(key)) is not None}
                    self._reconcile(link, changed | link.mirror.take_changed())
                    keys = self._site.table.take_indexed()

    def _selected_name(self, key: str) -> str | None:
        settings = self._site.settings
        name = settings.prefix.name(key)
        return name if name is not None and names.is_selected(settings.filters, name) else None

    def _note_author(self, value: dtt.Value) -> None:
        if (name := self._selected_name(value.key)) is None:
            return
        if self._authors.setdefault(name, value.author) != value.author:
            self._site.warn_of_conflict(name)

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

        repairs = self._still_needed(link, repairs)
        leaving = [repair.message.name for repair in repairs if repair.direction is Direction.TO_TOPIC]
        qos = retained_qos(self._site, leaving)

        for start in range(0, len(repairs), WINDOW):
            self._site.sleep(0)
            self._apply(link, repairs[start : start + WINDOW], qos)

    def _apply(self, link: Link, repairs: list[Repair], qos: dict[str, int]) -> None:
        with self._outbound.lock:
            leaving = self._due(link, repairs, Direction.TO_TOPIC)
            self._outbound.send([replace(message, qos=qos.get(message.name, 1)) for message in leaving])

        with self._broker.lock:
            self._broker.restore(self._due(link, repairs, Direction.TO_BROKER))
            self._broker.restore(self._due(link, repairs, Direction.BACK_TO_BROKER), is_marked=False)

    def _due(self, link: Link, repairs: list[Repair], direction: Direction) -> list[Message]:
        link.observer.round_trip()
        chosen = (repair for repair in repairs if repair.direction is direction)
        return [repair.message for repair in self._still_needed(link, chosen)]

    def _still_needed(self, link: Link, repairs: Iterable[Repair]) -> list[Repair]:
        needed: list[Repair] = []
        for earlier in repairs:
            repair = self._plan(link, earlier.message.name)
            if repair is not None and repair.edit == earlier.edit and repair.retained is earlier.retained:
                needed.append(repair)
        return needed

    def _plan(self, link: Link, name: str) -> Repair | None:
        site = self._site
        if not names.is_selected(site.settings.filters, name):
            return None

        edit = site.table.latest(name)
        retained = link.mirror.get(name)
        local = None if retained is None else retained.local

        if edit is not None and edit.message.fingerprint == (retained or deletion(name)).fingerprint:
            # It must not pass for a new message when the value changes.
            if local is not None:
                site.state.note_sent([local])
            return None

        if local is not None and not site.state.was_sent(local) and not local.is_expired():
            return Repair(Direction.TO_TOPIC, local, edit, retained)

        if edit is None or not self._may_write(link, edit, retained):
            return None
        if not edit.message.is_expired():
            # Without the mark, a message that no longer leaves would pass for a new local edit.
            may_leave = names.is_selected(site.settings.outbound, name)
            is_own = may_leave and edit.author == site.node.id and site.state.was_sent(edit.message)
            return Repair(Direction.BACK_TO_BROKER if is_own else Direction.TO_BROKER, edit.message, edit, retained)

        # The expired message has replaced an earlier one, which this broker may still have.
        if retained is not None and retained.fingerprint != deletion(name).fingerprint:
            return Repair(Direction.TO_BROKER, deletion(name), edit, retained)
        return None

    def _may_write(self, link: Link, edit: Edit, retained: Retained | None) -> bool:
        """Whether the topic's edit may replace what the broker has."""
        site = self._site
        name = edit.message.name
        is_own = edit.author == site.node.id
        if not is_own and not names.is_selected(site.settings.inbound, name):
            return False

        if retained is None:
            return link.mirror.is_complete and self._may_fill(name, is_own)

        # Without a value, nothing proves that the log's message is the latest.
        if not fits_key(site.settings.prefix.key(name)):
            return False
        if retained.edited_at is None:
            return True

        if not is_own:
            site.warn_of_conflict(name)
        # A local edit that has left the site has already lost against this one in the table.
        return retained.local is not None or retained.edited_at < edit.sent_at

    def _may_fill(self, name: str, is_own: bool) -> bool:
        """Whether the topic's edit goes to a broker that lacks the name."""
        site = self._site
        # A device that has died with its broker has sent no will, so its last word is still "online".
        if is_own and not names.is_selected(site.settings.refill, name):
            return False
        is_refill = is_own or site.state.held.get(name, False)
        return not (is_refill and names.is_selected(site.settings.no_refill, name))
