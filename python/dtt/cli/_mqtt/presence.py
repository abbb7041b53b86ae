"""Publishes the state of each site as ``dtt/sites/NICK``."""

from __future__ import annotations

import dtt
from dtt.cli._mqtt import names
from dtt.cli._mqtt.broker import POLL_INTERVAL, Broker
from dtt.cli._mqtt.message import availability
from dtt.cli._mqtt.site import Site

#: A bridge's status as a member. The other bridges compare these texts, so they must not change.
ONLINE = "broker online"
OFFLINE = "broker offline"


class Presence:
    def __init__(self, site: Site, broker: Broker) -> None:
        self._site = site
        self._broker = broker
        self._bridges: dict[dtt.NodeId, dtt.Member] = {}

    def run(self) -> None:
        site = self._site
        link = None
        reported: dict[str, bool] = {}
        with site.topic.member_changes() as changes:
            while True:
                if (current := self._broker.link()) is not link:
                    link = current
                    reported = {}

                while (change := changes.get_nowait()) is not None:
                    self._note(change)

                # Deleting a topic retires only a site that is gone. The state of any other site is published again.
                reported = {name: state for name, state in reported.items() if site.state.sites.get(name)}
                states = self._states()
                for name, is_online in sorted(states.items() - reported.items()):
                    site.state.sites.set(name, True)
                    self._broker.restore([availability(name, is_online)])
                reported = states
                site.sleep(POLL_INTERVAL)

    def _note(self, change: dtt.Event) -> None:
        if not isinstance(change, dtt.MemberJoined | dtt.MemberChanged | dtt.MemberLeft):
            return

        member = change.member
        self._bridges.pop(member.id, None)
        if isinstance(change, dtt.MemberLeft) or member.status not in (ONLINE.encode(), OFFLINE.encode()):
            return

        if _name(member) in (self._site.state_name, *map(_name, self._bridges.values())):
            self._site.warnings.add("two sites have the same --nick", names.shown(member.nick))
        self._bridges[member.id] = member

    def _states(self) -> dict[str, bool]:
        """Whether each site that this one has ever met is online."""
        states = {name: False for name, _ in self._site.state.sites.items()}
        for member in self._bridges.values():
            name = _name(member)
            states[name] = states.get(name, False) or member.status == ONLINE.encode()
        states[self._site.state_name] = True
        return states


def _name(member: dtt.Member) -> str:
    return names.of_site(member.nick, member.id.short())
