"""Draws a story from a seed: a network, members with their options, and the steps that they take.

The members first work undisturbed. Then one to four events happen, and after each event the members work again. Members, habits
and events are drawn separately, so that a campaign reaches combinations that nobody has thought of.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, TypeVar

T = TypeVar("T")
Role = Literal["server", "sensor", "device", "reader", "phone"]
#: How a member learns of the servers: by a ticket that names the first one or all, by `join_peers`, or from the DHT alone.
Contact = Literal["first", "all", "join_peers", "dht"]

#: The keys of the topic's values. A member with `values.keys` follows only the first one.
KEYS = ("settings/pump", "settings/door")
#: A keeper with a new log first searches for other keepers, which takes about this many seconds.
SEARCH_TIME = 6
#: A large history exceeds the 8 MiB that a subscriber reads ahead.
LARGE_HISTORY = {"count": 56, "size": 250_000}


@dataclass(frozen=True)
class Member:
    """Servers, devices and phones keep running. A sensor makes short runs to publish, and a reader makes short runs to read."""

    name: str
    role: Role
    contact: Contact
    has_log: bool = False
    is_leaf: bool = False
    has_filter: bool = False
    has_state_dir: bool = False
    #: The servers in its `delivery.keepers`.
    keepers: tuple[str, ...] = ()
    options: tuple[str, ...] = ()

    @property
    def is_keeper(self) -> bool:
        return self.has_log and not self.is_leaf


@dataclass(frozen=True)
class Step:
    member: str
    action: str
    arguments: Mapping[str, Any]

    def __str__(self) -> str:
        arguments = [f"{name}={value}" for name, value in self.arguments.items()]
        return " ".join([self.member, self.action, *arguments])


@dataclass
class Story:
    seed: int
    has_dht: bool
    delay_ms: int
    mbit: int
    members: dict[str, Member] = field(default_factory=dict)
    #: Each chapter but the first begins with an event or with the recovery from one.
    chapters: list[list[Step]] = field(default_factory=list)
    events: list[str] = field(default_factory=list)
    #: Describes the phone's link, if that link is weak.
    weak_link: str = ""

    def with_role(self, role: Role) -> list[Member]:
        return [member for member in self.members.values() if member.role == role]

    def __str__(self) -> str:
        network = f"{'a' if self.has_dht else 'no'} DHT, {self.delay_ms} ms, {self.mbit} Mbit/s"
        if self.weak_link:
            network += f", the phone at {self.weak_link}"
        return f"{', '.join(self.members)}; {network}; {', '.join(self.events)}"


def draw(seed: int) -> Story:
    return _Generator(seed).generate()


class Draft:
    """A story while it is drawn."""

    random: random.Random
    story: Story

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick(self, weights: Mapping[T, float]) -> T:
        return self.random.choices(list(weights), list(weights.values()))[0]

    def add(self, member: Member, action: str, **arguments: object) -> None:
        self.story.chapters[-1].append(Step(member.name, action, arguments))


class _Generator(Draft):
    """Tracks what the steps so far have done, so that each further step is possible."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.server_kind = self.pick({"keeper": 16, "peer": 3, "leaf": 1})
        self.has_keepers = self.server_kind == "keeper"
        # A large history costs more processor time than all other steps together.
        self.has_large_history = self.has_keepers and self.chance(0.1)
        mbit = 100 if self.has_large_history else self.random.choice([1, 1, 100])
        self.story = Story(seed, has_dht=self.chance(0.3), delay_ms=self.random.choice([5, 25, 50]), mbit=mbit)
        self.running: set[str] = set()
        self.full: set[str] = set()
        self.with_lasting_key: set[str] = set()

    def generate(self) -> Story:
        self.draw_members()
        self.story.chapters.append([])
        self.set_up()
        self.work()

        event_count = 1 if self.has_large_history else self.pick({1: 4, 2: 5, 3: 1})
        for _ in range(event_count):
            self.story.chapters.append([])
            self.draw_event()
            self.work()

        if self.story.with_role("sensor") and self.chance(0.35):
            self.story.chapters.append([])
            self.replace_all_disks()
            self.work()

        self.story.chapters.append([])
        self.finish()
        return self.story

    # --- Members

    def draw_members(self) -> None:
        server_count = 1 if self.has_large_history else self.pick({1: 4 if self.has_keepers else 1, 2: 5})
        for number in range(1, server_count + 1):
            name = f"{self.server_kind}{number}"
            is_leaf = self.server_kind == "leaf"
            self.story.members[name] = Member(name, "server", "first", has_log=self.has_keepers, is_leaf=is_leaf)
            self.with_lasting_key.add(name)

        groups: dict[tuple[Role, ...], float]
        if self.has_large_history:
            groups = {("reader",): 3, ("sensor", "reader"): 1}
        elif self.has_keepers:
            groups = {("sensor",): 7, ("sensor", "sensor"): 1, ("sensor", "device"): 2, ("sensor", "reader"): 1}
            groups |= {("device", "reader"): 5, ("device", "device", "reader"): 2, ("sensor", "device", "reader"): 1}
        else:
            groups = {("device",): 2, ("device", "reader"): 2, ("device", "device"): 1}

        for role in self.pick(groups):
            member = self.draw_client(role)
            self.story.members[member.name] = member
            if self.chance(0.25):
                self.with_lasting_key.add(member.name)

    def draw_client(self, role: Role) -> Member:
        contacts: dict[Contact, float] = {"first": 5, "all": 3, "join_peers": 1 if self.has_keepers else 12}
        if self.story.has_dht:
            contacts["dht"] = 3

        keepers: list[str] = []
        if self.has_keepers and self.chance(0.2):
            servers = [server.name for server in self.story.with_role("server")]
            keepers = self.random.sample(servers, self.random.randint(1, len(servers)))

        options = ["light=true"] if self.chance(0.1) else []
        if role == "sensor":
            has_log = is_leaf = True
            options.append("log.outbox=true")
        elif role == "device":
            is_leaf = self.chance(0.3 if self.server_kind == "peer" else 0.9)
            has_log = is_leaf and self.chance(0.2)
        else:
            is_leaf = False
            has_log = self.chance(0.85)
            options.append("delivery.history=1000")
            if has_log and self.chance(0.7 if self.has_large_history else 0.15):
                options.append("log.size=2MiB" if self.has_large_history else "log.size=32KiB")

        return Member(
            name=f"{role}{len(self.story.with_role(role)) + 1}",
            role=role,
            contact=self.pick(contacts),
            has_log=has_log,
            is_leaf=is_leaf,
            has_filter=is_leaf and self.chance(0.7 if role == "device" else 0.2),
            has_state_dir=self.chance(0.4),
            keepers=tuple(keepers),
            options=tuple(options),
        )

    def running_servers(self) -> list[Member]:
        return [server for server in self.story.with_role("server") if server.name in self.running]

    def is_served(self, member: Member) -> bool:
        """Whether a server works that this member accepts. Without one, a call is right to time out."""
        working = {server.name for server in self.running_servers()} - self.full
        return bool(working.intersection(member.keepers) if member.keepers else working)

    # --- What members do

    def start(self, member: Member, is_online: bool = True) -> None:
        self.add(member, "start", lasting_key=member.name in self.with_lasting_key, online=is_online)
        self.running.add(member.name)
        if is_online and member.contact == "join_peers":
            for server in self.story.with_role("server"):
                self.add(member, "join_peers", peer=server.name)

    def stop(self, member: Member, action: str = "close") -> None:
        self.add(member, action)
        self.running.remove(member.name)
        self.full.discard(member.name)

    def call(self, member: Member, action: str, **arguments: object) -> None:
        """A call that waits for other members."""
        self.add(member, action, served=self.is_served(member), **arguments)

    def set_up(self) -> None:
        first, *others = self.story.with_role("server")
        self.start(first)
        self.add(first, "invite", contact="first")
        for server in others:
            self.start(server)
            self.call(server, "joined")
        self.add([first, *others][-1], "invite", contact="all")

        history = LARGE_HISTORY if self.has_large_history else {"count": 5, "size": self.pick({100: 3, 10_000: 1})}
        self.add(first, "publish", **history)
        self.add(first, "wait", seconds=SEARCH_TIME)
        for device in self.story.with_role("device"):
            self.start(device)

        # A server without a log can write only after it has met another member.
        for key in KEYS:
            self.call(first, "set", key=key, stores=None)

    def work(self) -> None:
        # Devices come first, so that their calls include the time of a failover.
        for device in self.story.with_role("device"):
            self.use_device(device)
        for sensor in self.story.with_role("sensor"):
            self.run_sensor(sensor)
        for reader in self.story.with_role("reader"):
            self.run_reader(reader)

    def is_undisturbed(self) -> bool:
        return not self.story.events

    def use_device(self, device: Member) -> None:
        if self.is_served(device):
            self.call(device, "joined")
        actions = ["values", "sync", "set", "request", "confirm"]
        for action in self.random.sample(actions, 3 if self.is_served(device) else 1):
            if self.server_kind == "leaf" and action in ("set", "confirm"):
                # A leaf confirms nothing, so this call and every later sync would time out.
                continue
            if action == "set":
                self.call(device, "set", key=KEYS[0], stores=int(self.has_keepers))
            elif action == "confirm":
                self.add(device, "publish", count=1, size=100)
                self.call(device, "confirm" if self.has_keepers else "sync")
            else:
                self.call(device, action)

    def run_sensor(self, sensor: Member) -> None:
        """Some runs of one program. Runs without a network may come first, and leave a backlog."""
        size = self.pick({100: 3, 20_000: 2})
        if self.chance(0.4):
            self.run_offline(sensor)

        run_count = self.random.choice([2, 4, 8] if self.is_undisturbed() else [1, 1, 3])
        waits_for_neighbor = self.chance(0.7)
        last_call = self.pick({"confirm": 6 if self.is_undisturbed() else 1, "sync": 4, "": 1})
        count = self.pick({1: 4, 3: 1, 0: int(last_call == "sync")})
        ending = self.pick({"close": 9, "kill": 1})
        for _ in range(run_count if self.is_served(sensor) else 1):
            self.start(sensor)
            if waits_for_neighbor and self.is_served(sensor):
                self.call(sensor, "joined")
            self.add(sensor, "publish", count=count, size=size)
            if last_call:
                self.call(sensor, last_call)
            self.stop(sensor, ending)

    def run_offline(self, sensor: Member) -> None:
        for _ in range(self.random.choice([1, 3])):
            self.start(sensor, is_online=False)
            self.add(sensor, "publish", count=1, size=100)
            self.stop(sensor)

    def run_reader(self, reader: Member) -> None:
        if self.has_large_history and self.is_undisturbed():
            return

        if self.is_undisturbed() and self.chance(0.35):
            for _ in range(12):
                self.start(reader)
                self.call(reader, "sync")
                self.stop(reader)
            return

        if self.chance(0.6):
            self.add(reader, "replace_disk")
        self.start(reader)
        for device in self.story.with_role("device"):
            if self.chance(0.7):
                self.add(reader, "join_peers", peer=device.name)

        reads_after_closing = self.chance(0.3)
        if not reads_after_closing:
            self.call(reader, "read", pause=1 if self.has_large_history else 0)
        for action in self.random.sample(["values", "sync"], 2):
            self.call(reader, action)
        self.stop(reader)
        if reads_after_closing:
            self.call(reader, "read", pause=0)

    def finish(self) -> None:
        """Gives every message a last chance to arrive. While one server runs, another may be gone for good."""
        for server in self.story.with_role("server"):
            if server.name in self.full:
                self.add(server, "free_disk")
                self.full.remove(server.name)
            if server.name not in self.running and (not self.running_servers() or self.chance(0.5)):
                self.start_again(server)

        for device in self.story.with_role("device"):
            self.call(device, "sync")
            self.call(device, "values")
        for sensor in self.story.with_role("sensor"):
            self.start(sensor)
            self.call(sensor, "sync")
            self.stop(sensor)

    # --- Events

    def draw_event(self) -> None:
        events: dict[tuple[Callable[[Member], None], Member], float] = {}
        running = self.running_servers()
        sensors = self.story.with_role("sensor")

        for server in self.story.with_role("server"):
            if server not in running:
                events[self.start_again, server] = 2
                continue
            # Most tickets name the first server, so its trouble matters most.
            weight = 1 if server == running[0] else 0.3
            events[self.restart, server] = weight * (1 if self.has_keepers else 6)
            if self.has_large_history:
                continue
            events[self.outage, server] = weight * (2 if sensors else 8)
            if self.has_keepers and server.name not in self.full:
                events[self.replace_disk, server] = weight * (4 if sensors else 1)
                events[self.restore_backup, server] = weight * (2 if sensors else 1)
                events[self.fill_disk, server] = weight * (5 if len(running) > 1 and sensors else 1)

        for sensor in sensors:
            events[self.change_key, sensor] = 2
            events[self.damage_index, sensor] = 2
        for device in self.story.with_role("device"):
            events[self.restart, device] = 10 if self.server_kind == "leaf" else 1

        event, member = self.pick(events)
        self.story.events.append(f"{event.__name__} {member.name}")
        event(member)

    def outage(self, member: Member) -> None:
        self.stop(member, self.pick({"close": 3, "kill": 1}))
        self.add(member, "wait", seconds=1)

    def start_again(self, member: Member) -> None:
        self.start(member)
        self.add(member, "wait", seconds=SEARCH_TIME)

    def restart(self, member: Member) -> None:
        self.outage(member)
        self.start_again(member)

    def replace_disk(self, keeper: Member) -> None:
        self.outage(keeper)
        self.add(keeper, "replace_disk")
        self.start_again(keeper)

    def replace_all_disks(self) -> None:
        """Keepers refill each other, which hides whether outboxes do. It is a story's last event, since it erases the history."""
        self.story.events.append("replace_all_disks")
        for keeper in self.running_servers():
            self.stop(keeper)
        for keeper in self.story.with_role("server"):
            self.add(keeper, "replace_disk")
            self.start_again(keeper)

    def restore_backup(self, keeper: Member) -> None:
        self.add(keeper, "backup")
        self.work()
        self.outage(keeper)
        self.add(keeper, "restore_backup")
        self.start_again(keeper)

    def fill_disk(self, keeper: Member) -> None:
        self.add(keeper, "fill_disk")
        self.full.add(keeper.name)

    def change_key(self, sensor: Member) -> None:
        """The sensor takes a lasting key, or gives its key up."""
        self.with_lasting_key ^= {sensor.name}

    def damage_index(self, sensor: Member) -> None:
        # A run that closes in order moves the redo log into the index, so there is a page to damage.
        self.run_offline(sensor)
        self.add(sensor, "damage_index")
