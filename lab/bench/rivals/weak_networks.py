"""The networks of the benchmark of weak links. Each consists of namespaces without a way out."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass

from hosts import HERE, World
from members import NET
from weak_cases import Case

NARROW_LINK = HERE.parents[2] / "tools/lab/narrow-link"
#: The rate of every link that is not weak.
FAST_MBIT = 1000
NO_SERVICES = "relays=disabled,dht.bootstrap=127.0.0.1:1,dht.retries=0"


@dataclass(frozen=True)
class Place:
    """Where one process runs."""

    #: The namespace whose device `net0` carries the process's packets.
    namespace: str
    bind_address: str
    #: The words before a command that run it here.
    prefix: tuple[str, ...]


def _place_in(namespace: str, bind_address: str) -> Place:
    return Place(namespace, bind_address, ("ip", "netns", "exec", namespace))


def _nft(namespace: str, rules: str) -> None:
    subprocess.run(["ip", "netns", "exec", namespace, "nft", "-f", "-"], input=rules, text=True, check=True)


def _drop(namespace: str, table: str, hook: str, match: str) -> None:
    chain = f"chain dropping {{ type filter hook {hook} priority 0; {match} drop; }}"
    _nft(namespace, f"table ip {table} {{\n{chain}\n}}\n")


class Network:
    """The places of a case: the team's, the phone's, and the two ends of TCP."""

    def __init__(self, case: Case, world: World) -> None:
        self.case = case
        #: dtt's options for relays and the DHT.
        self.services = NO_SERVICES
        self.has_relays = case.network in ("nat", "relay")
        places = self._wire_switch(world) if case.network == "open" else self._wire_homes(world)
        self.team = places[: case.members - 1]
        self.phone = places[case.members - 1]
        self.tcp_ends = places[case.members :]

    def narrow(self, place: Place) -> None:
        subprocess.run([NARROW_LINK, place.namespace, str(self.case.rate), str(self.case.queue)], check=True)

    def cut_phone_off(self) -> None:
        """The receivers drop the packets, so no sender gets an error. This works only on the open network."""
        _drop(self.phone.namespace, "outage", "input", 'iifname "net0"')
        for place in self.team:
            _drop(place.namespace, "outage", "input", f"ip saddr {self.phone.bind_address}")

    def reconnect_phone(self) -> None:
        for place in [*self.team, self.phone]:
            _nft(place.namespace, "delete table ip outage")

    def _wire_switch(self, world: World) -> list[Place]:
        lab = world.lab(self.case.members + 2, self.case.rtt // 2, self.case.loss, FAST_MBIT)
        namespaces = lab.readline().split()
        return [_place_in(namespace, f"{NET}{number}") for number, namespace in enumerate(namespaces, 1)]

    def _wire_homes(self, world: World) -> list[Place]:
        members = self.case.members
        services, routers = world.wire_homes(members + 2, "ipv4")
        if self.has_relays:
            self.services = services
        places = [_place_in(namespace, "0.0.0.0") for namespace in world.spaces]

        # The first keeper and the ends of TCP need public addresses, so they run on their routers, without the firewall.
        # They enter the host's namespace first, because only that has the names of the relays and of the DHT.
        for index in (0, members, members + 1):
            router = routers[index]
            _nft(router, "flush ruleset")
            prefix = (*places[index].prefix, "nsenter", f"--net=/run/netns/{router}")
            places[index] = Place(router, f"{NET}{index + 1}", prefix)

        # The phone still reaches the DHT and learns its public address, so it keeps trying to punch holes.
        if self.case.network == "relay":
            _drop(routers[members - 1], "direct", "forward", f"ip daddr {NET}0/24")
        if self.case.loss:
            for router in routers:
                _drop(router, "loss", "prerouting", f'iifname "net0" numgen random mod 100 < {self.case.loss}')
        return places
