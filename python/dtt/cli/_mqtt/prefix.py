"""Translates between the names in this site's broker and those in the topic."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable

from dtt.cli._mqtt import names
from dtt.cli._mqtt.message import Message


@dataclasses.dataclass(frozen=True)
class Prefix:
    text: str = ""
    """It is empty, or ends with a slash."""

    def key(self, name: str) -> str:
        """What the topic calls a local name."""
        return self.text + name

    def name(self, key: str) -> str | None:
        """The local name, or None if the key is not below the prefix."""
        if not key.startswith(self.text):
            return None
        return key.removeprefix(self.text) or None

    def leaving(self, message: Message) -> Message:
        """Raises ValueError if a name becomes too long."""
        return self._renamed(message, lambda name: names.check_string("the name with --prefix", self.key(name)))

    def entering(self, message: Message) -> Message | None:
        if self.name(message.name) is None:
            return None
        return self._renamed(message, lambda key: self.name(key) or key)

    def _renamed(self, message: Message, rename: Callable[[str], str]) -> Message:
        if not self.text:
            return message

        # A response crosses the same bridge in the other direction.
        properties = dict(message.properties)
        if "response_topic" in properties:
            properties["response_topic"] = rename(properties["response_topic"])
        return dataclasses.replace(message, name=rename(message.name), properties=properties)
