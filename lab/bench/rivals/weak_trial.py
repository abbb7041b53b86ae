"""What all jobs of the benchmark of weak links share: the team, the phone, and the TCP connection beside them."""

from __future__ import annotations

import abc
import sys
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from hosts import HERE, Host, World
from weak_cases import Case
from weak_networks import Network, Place

#: A new log first searches for other keepers, and the members exchange their neighbors. That takes less time than this.
SETTLE_TIME = 7
POLL_INTERVAL = 0.1


@dataclass(frozen=True)
class Measurement:
    seconds: float
    tcp_seconds: float
    #: The bytes that a weak link has carried in the payload's direction, over the payload's size.
    copies: float
    #: False results, errors and unfinished work.
    faults: list[str]
    remark: str = ""

    @property
    def ratio(self) -> float:
        return self.seconds / self.tcp_seconds

    @property
    def is_slow(self) -> bool:
        return self.seconds > 1.3 * self.tcp_seconds + 2


def wait_until(is_done: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_INTERVAL)
    return True


class Trial(abc.ABC):
    """One case on one build. The team consists of the keepers and then the readers, without the phone."""

    def __init__(self, case: Case, world: World, folder: Path) -> None:
        self.case = case
        self.world = world
        self.folder = folder
        self.network = Network(case, world)
        self.places: dict[Host, Place] = {}
        self.node_ids: dict[Host, str] = {}
        self.phone_log = str(folder / "phone") if case.log == "yes" else None

    @abc.abstractmethod
    def measure(self) -> Measurement:
        """Lets the phone join the team, and runs the job."""

    def set_up(self, build: Path, release: Path | None) -> None:
        """Starts all nodes. The team meets over fast links, and the phone joins nothing yet."""
        team_package = release if self.case.old == "team" else build
        phone_package = release if self.case.old == "phone" else build
        self.team = [self.start_host(place, "dtt", team_package) for place in self.network.team]
        self.phone = self.start_host(self.network.phone, "dtt", phone_package)
        self.members = [*self.team, self.phone]
        for member in self.members:
            address = self.places[member].bind_address
            self.node_ids[member] = member.ask("start", address=address, services=self.network.services)

        self.keeper = self.team[0]
        self.keeper.ask("join", ticket=None, log=str(self.folder / "keeper"))
        self.ticket: str = self.keeper.ask("invite", needs_relay=self.network.has_relays)
        for number, member in enumerate(self.team[1:], 2):
            log = str(self.folder / f"keeper{number}") if number <= self.case.keepers else None
            member.ask("join", ticket=self.ticket, log=log)
            member.ask("meet", addresses={})

    def start_host(self, place: Place, system: str, package: Path | None = None) -> Host:
        program = ["env", f"PYTHONPATH={package or ''}", sys.executable, "-B", HERE / "weak_members.py", system]
        host = self.world.start(*place.prefix, *program)
        self.places[host] = place
        return host

    def narrow(self, host: Host) -> None:
        self.network.narrow(self.places[host])

    def publish(self, author: Host, then: str = "") -> None:
        author.ask("publish", count=self.case.count, size=self.case.size, then=then)

    def carried_bytes(self, host: Host) -> int:
        """Of this host's weak link, in the payload's direction."""
        return host.bytes_sent("down0" if self.case.is_download else "up0")

    def events(self, host: Host) -> Counter[str]:
        return Counter(host.ask("progress")["events"])

    def reported_losses(self) -> list[str]:
        events = sum(map(self.events, self.members), Counter[str]())
        return [f"{events[name]} {name}" for name in ("Missed", "Lagged") if events[name]]

    def failures(self) -> list[str]:
        """The errors that the members' calls have raised."""
        failures = [member.ask("progress")["failure"] for member in self.members]
        return [failure for failure in failures if failure]

    def begin_tcp(self) -> Callable[[], float]:
        """Returns a function that waits for the transfer, and gives its seconds."""
        sender, receiver = (self.start_host(place, "tcp") for place in self.network.tcp_ends)
        address = self.places[receiver].bind_address
        receiver.ask("listen", address=address, size=self.case.payload)
        sender.ask("connect", address=address)
        self.narrow(receiver if self.case.is_download else sender)
        began: float = sender.ask("send", size=self.case.payload)

        def seconds() -> float:
            if not wait_until(lambda: receiver.ask("end") is not None, self.case.patience):
                raise TimeoutError("TCP has not finished")
            return float(receiver.ask("end")) - began

        return seconds
