"""Decides what becomes of an entering message that is stale, or older than a local edit."""

from __future__ import annotations

import functools
import time
from dataclasses import replace

from dtt.cli._mqtt import names
from dtt.cli._mqtt.broker import Pending
from dtt.cli._mqtt.message import Message, deletion
from dtt.cli._mqtt.mirror import Mirror
from dtt.cli._mqtt.site import Site


class Outdated:
    """A message of QoS 1 has to arrive, but must not replace a newer local edit. So it arrives without the retain flag."""

    def __init__(self, site: Site) -> None:
        self._site = site
        #: The names whose last entering retained message has lost its flag.
        self._unretained: set[str] = set()

    def revise(self, message: Message, sent_at: float, mirror: Mirror) -> Message | None:
        """Returns what the broker gets in place of the message."""
        site = self._site
        max_age = site.settings.max_age
        is_stale = max_age is not None and sent_at + max_age < time.time()
        is_obsolete = is_stale and (not message.retain or self._is_replaced(message, sent_at))
        loses = message.retain and self._loses_to_local_edit(message, sent_at, mirror)
        if is_obsolete or (is_stale and loses):
            site.drop("in", "a message older than --max-age is dropped", names.shown(message.name))
            return None

        if not loses:
            if message.retain:
                self._unretained.discard(message.name)
            return message

        if message.qos == 0:
            site.drop("in", "a message of QoS 0 is dropped, since this site has a newer one", names.shown(message.name))
            return None

        site.warnings.add("a message is not retained, since this site has a newer one", names.shown(message.name))
        self._unretained.add(message.name)
        return replace(message, retain=False)

    def take_corrections(self) -> list[Pending]:
        """Subscribers take the last message of a name for its state, so they have to get the retained one again."""
        unretained = sorted(self._unretained)
        self._unretained.clear()
        # The content is looked up only when it is published, since a client may edit the name until then.
        return [Pending(deletion(name), functools.partial(self._correction, name)) for name in unretained]

    def _correction(self, name: str, mirror: Mirror) -> Message | None:
        retained = mirror.get(name)
        if retained is not None:
            state = retained.message
        else:
            # Whether anything but a deletion returns to a broker that lacks the name is for the refill to decide.
            edit = self._site.table.latest(name)
            is_deleted = edit is not None and not edit.message.payload
            state = deletion(name) if is_deleted else None

        if state is None or state.is_expired():
            return None
        return replace(state, qos=1, retain=False)

    def _is_replaced(self, message: Message, sent_at: float) -> bool:
        table = self._site.table
        if table.fetched_at < sent_at and self._site.topic.is_joined:
            table.fetch()

        # A message's own value is written before the message, so a later value belongs to another one.
        value = table.value(message.name)
        if value is None or value.sent_at.timestamp() < sent_at:
            return False
        if value.sent_at.timestamp() > sent_at:
            return True

        latest = table.latest(message.name)
        return latest is not None and latest.message.fingerprint != message.fingerprint

    def _loses_to_local_edit(self, message: Message, sent_at: float, mirror: Mirror) -> bool:
        site = self._site
        retained = mirror.get(message.name)
        if retained is not None:
            if retained.edited_at is None:
                return False
            site.warn_of_conflict(message.name)
            if retained.local is None or not site.state.was_sent(retained.local):
                return retained.edited_at >= sent_at

        # Once the local edit is in the table, the table decides, so that all sites choose the same winner. The
        # table also has the deletions from before this connection, which the broker cannot show.
        value = site.table.value(message.name)
        return value is not None and value.author == site.node.id and value.sent_at.timestamp() >= sent_at
